//! Client quotas (KIP-546, `ClientQuotaControlManager`).

use std::collections::BTreeMap;
use std::net::IpAddr;

use kafka_common::{ApiError, KafkaError};
use metadata_core::image::{MetadataImage, QuotaEntity, QuotaValue};
use metadata_core::record::{ClientQuotaRecord, MetadataRecord, QuotaEntityData};

use super::ControllerResult;
use super::review::DecisionReview;

/// The requested changes of one entity's quotas.
#[derive(Debug, Clone, PartialEq)]
pub struct QuotaAlteration {
    /// Type and name of each part of the entity; `None` for the default of the type.
    pub entity: Vec<(String, Option<String>)>,
    /// The new values by quota name; `None` removes a quota.
    pub ops: Vec<(String, Option<f64>)>,
}

/// The result for each entity, in the order of the request.
pub(crate) type QuotaResults = Vec<Result<(), ApiError>>;

/// How far a value may be above a whole number, because clients calculate with fractions.
const ROUNDING_TOLERANCE: f64 = 1e-6;

/// The values that a quota accepts (`QuotaConfigs`).
#[derive(Debug, Clone, Copy, PartialEq)]
enum QuotaValueType {
    /// Any number above 0.
    Fractions,
    /// Whole numbers above 0 up to this one, inclusive.
    WholeUpTo(f64),
}

/// The values that quota `key` accepts; `None` if there is no such quota for an address, or for users and client ids.
fn quota_value_type(is_address: bool, key: &str) -> Option<QuotaValueType> {
    match key {
        "connection_creation_rate" if is_address => Some(QuotaValueType::WholeUpTo(2_147_483_647.0)),
        "producer_byte_rate" | "consumer_byte_rate" if !is_address => Some(QuotaValueType::WholeUpTo(i64::MAX as f64)),
        "request_percentage" | "controller_mutation_rate" if !is_address => Some(QuotaValueType::Fractions),
        _ => None,
    }
}

fn invalid<T>(why: impl Into<String>) -> Result<T, ApiError> {
    Err(ApiError::new(KafkaError::InvalidRequest, why))
}

/// Decides about all entities of a request. A refused one does not affect the others.
pub fn alter(
    image: &MetadataImage,
    wanted: &[QuotaAlteration],
    review: &dyn DecisionReview,
) -> ControllerResult<QuotaResults> {
    super::decide_each(wanted, entity_of, |alteration| {
        let records = alter_entity(image, alteration)?;
        review.admit(&records)?;
        Ok((records, ()))
    })
}

fn entity_of(alteration: &QuotaAlteration) -> QuotaEntity {
    QuotaEntity::of(alteration.entity.iter().map(|(kind, name)| (kind.as_str(), name.as_deref())))
}

fn alter_entity(image: &MetadataImage, wanted: &QuotaAlteration) -> Result<Vec<MetadataRecord>, ApiError> {
    let entity = entity_of(wanted);
    let is_address = check_entity(wanted, &entity)?;
    let present = image.quotas().get(&entity);

    let mut seen: BTreeMap<&str, Option<f64>> = BTreeMap::new();
    for (key, value) in &wanted.ops {
        if seen.insert(key, *value).is_some() {
            return invalid(format!("quota {key} is in the request twice"));
        }
    }

    let mut records = Vec::new();
    for (key, value) in seen {
        let current = present.and_then(|present| present.get(key)).copied();
        let Some(value) = value else {
            if current.is_some() {
                records.push(quota_record(&entity, key, None));
            }
            continue;
        };
        check_value(is_address, key, value)?;
        if current != Some(QuotaValue(value)) {
            records.push(quota_record(&entity, key, Some(value)));
        }
    }
    Ok(records)
}

/// Checks that the entity is valid, and returns whether it is an IP address.
fn check_entity(wanted: &QuotaAlteration, entity: &QuotaEntity) -> Result<bool, ApiError> {
    if entity.0.len() != wanted.entity.len() {
        return invalid("an entity contains the same type twice");
    }
    if entity.0.is_empty() {
        return invalid("the entity is empty: specify a user, a client id or an address, or the default of one");
    }
    for (kind, name) in &entity.0 {
        if !matches!(&**kind, "user" | "client-id" | "ip") {
            return invalid(format!("{kind:?} is not an entity type: use user, client-id or ip"));
        }
        if name.as_deref() == Some("") {
            return invalid(format!("the {kind} is empty"));
        }
    }

    let Some(address) = entity.0.get("ip") else { return Ok(false) };
    if entity.0.len() > 1 {
        return invalid("an address can't be combined with a user or a client id");
    }
    match address.as_deref().map(str::parse::<IpAddr>) {
        // Kafka resolves host names. A controller must not wait for that.
        Some(Err(_)) => {
            invalid(format!("{:?} is not an address: write it as 10.0.0.1", address.as_deref().unwrap_or_default()))
        }
        _ => Ok(true),
    }
}

fn check_value(is_address: bool, key: &str, value: f64) -> Result<(), ApiError> {
    let Some(value_type) = quota_value_type(is_address, key) else {
        return invalid(format!("there is no quota {key:?} for it"));
    };
    if !value.is_finite() || value <= 0.0 {
        return invalid(format!("quota {key} can't be {value}: use a number above 0"));
    }
    match value_type {
        QuotaValueType::WholeUpTo(max) if value.fract() > ROUNDING_TOLERANCE || value > max => {
            invalid(format!("quota {key} can't be {value}: use a whole number up to {max}"))
        }
        _ => Ok(()),
    }
}

fn quota_record(entity: &QuotaEntity, key: &str, value: Option<f64>) -> MetadataRecord {
    let part = |(kind, name): (&std::sync::Arc<str>, &Option<std::sync::Arc<str>>)| QuotaEntityData {
        entity_type: kind.to_string(),
        entity_name: name.as_ref().map(|name| name.to_string()),
        ..QuotaEntityData::default()
    };
    ClientQuotaRecord {
        entity: entity.0.iter().map(part).collect(),
        key: key.to_owned(),
        value: value.unwrap_or_default(),
        remove: value.is_none(),
        ..ClientQuotaRecord::default()
    }
    .into()
}

#[cfg(test)]
mod tests;
