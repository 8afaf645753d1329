//! Access control entries (`AclControlManager`).

use std::collections::BTreeSet;

use kafka_common::{ApiError, KafkaError, KafkaPrincipal};
use metadata_core::id::AclId;
use metadata_core::image::{AccessControlEntry, MetadataImage, ResourcePattern};
use metadata_core::record::{MetadataRecord, RemoveAccessControlEntryRecord};

use super::ControllerResult;
use super::authorize::{CLUSTER_NAME, Operation, PatternType, PermissionType, ResourceType, WILDCARD};
use super::review::DecisionReview;

/// Kafka's code for "any" in filters.
const ANY: i8 = 1;
/// Kafka's code in filters for all patterns that match a name, whatever their type.
const MATCH: i8 = 2;

fn invalid<T>(why: impl Into<String>) -> Result<T, ApiError> {
    Err(ApiError::new(KafkaError::InvalidRequest, why))
}

/// Checks that an entry is valid.
///
/// # Errors
/// INVALID_REQUEST: an invalid code; a resource without a name; a cluster other than this one; an invalid principal,
/// which would keep brokers in ZooKeeper mode from reading any entry of the resource.
pub fn check(entry: &AccessControlEntry) -> Result<(), ApiError> {
    let pattern = &entry.pattern;
    let Some(resource_type) = ResourceType::from_code(pattern.resource_type) else {
        return invalid(format!("{} is not a resource type", pattern.resource_type));
    };
    if PatternType::from_code(pattern.pattern_type).is_none() {
        return invalid(format!("{} is not a valid pattern type for an entry", pattern.pattern_type));
    }
    if Operation::from_code(entry.operation).is_none() {
        return invalid(format!("{} is not an operation", entry.operation));
    }
    if PermissionType::from_code(entry.permission_type).is_none() {
        return invalid(format!("{} is not a permission type", entry.permission_type));
    }
    if pattern.name.is_empty() {
        return invalid("the resource has no name");
    }
    if resource_type == ResourceType::Cluster && &*pattern.name != CLUSTER_NAME {
        return invalid(format!("the only cluster is {CLUSTER_NAME}"));
    }
    if entry.host.is_empty() {
        return invalid(format!("the host is empty: name one, or {WILDCARD} for all"));
    }
    entry.principal.parse::<KafkaPrincipal>().map(drop).or_else(|error| invalid(error.to_string()))
}

/// The result for each entry, in the order of the request.
pub(crate) type AclCreationResults = Vec<Result<(), ApiError>>;

/// Adds entries; each has an unused id. An entry that exists already is not added again.
pub fn create(
    image: &MetadataImage,
    entries: &[(AclId, AccessControlEntry)],
    review: &dyn DecisionReview,
) -> ControllerResult<AclCreationResults> {
    let mut added: BTreeSet<&AccessControlEntry> = BTreeSet::new();
    let mut decided = ControllerResult::answer(Vec::with_capacity(entries.len()));
    for (id, entry) in entries {
        let outcome = check(entry).and_then(|()| {
            let exists = image.acls().entries_for_pattern(&entry.pattern).any(|(_, present)| present.as_ref() == entry);
            if exists || added.contains(entry) {
                return Ok(());
            }
            let record = entry.to_record(*id).into();
            super::check_texts(std::slice::from_ref(&record))?;
            super::check_record_count(decided.records.len() + 1)?;
            review.admit(std::slice::from_ref(&record))?;
            added.insert(entry);
            decided.records.push(record);
            Ok(())
        });
        decided.answer.push(outcome);
    }
    decided
}

/// Selects entries to delete (Kafka: `AclBindingFilter`). The codes are Kafka's; 1 means any.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AclFilter {
    /// The resource's type.
    pub resource_type: i8,
    /// The resource's name; `None` for any.
    pub resource_name: Option<String>,
    /// The pattern's type; 2 for all patterns that match the name.
    pub pattern_type: i8,
    /// The principal; `None` for any.
    pub principal: Option<String>,
    /// The host; `None` for any.
    pub host: Option<String>,
    /// The operation.
    pub operation: i8,
    /// The permission.
    pub permission_type: i8,
}

impl AclFilter {
    fn check(&self) -> Result<(), ApiError> {
        let is_valid_code = |code: i8, known: bool| code == ANY || known;
        if !is_valid_code(self.resource_type, ResourceType::from_code(self.resource_type).is_some()) {
            return invalid(format!("{} is not a resource type", self.resource_type));
        }
        if !is_valid_code(
            self.pattern_type,
            self.pattern_type == MATCH || PatternType::from_code(self.pattern_type).is_some(),
        ) {
            return invalid(format!("{} is not a pattern type", self.pattern_type));
        }
        if !is_valid_code(self.operation, Operation::from_code(self.operation).is_some()) {
            return invalid(format!("{} is not an operation", self.operation));
        }
        if !is_valid_code(self.permission_type, PermissionType::from_code(self.permission_type).is_some()) {
            return invalid(format!("{} is not a permission type", self.permission_type));
        }
        Ok(())
    }

    /// Whether the filter matches this entry.
    pub fn matches(&self, entry: &AccessControlEntry) -> bool {
        let matches_code = |wanted: i8, present: i8| wanted == ANY || wanted == present;
        let matches_text =
            |wanted: &Option<String>, present: &str| wanted.as_ref().is_none_or(|wanted| wanted == present);
        let matches_resource =
            matches_code(self.resource_type, entry.pattern.resource_type) && self.matches_pattern(&entry.pattern);
        let matches_client =
            || matches_text(&self.principal, &entry.principal) && matches_text(&self.host, &entry.host);
        let matches_right =
            matches_code(self.operation, entry.operation) && matches_code(self.permission_type, entry.permission_type);
        matches_resource && matches_right && matches_client()
    }

    fn matches_pattern(&self, pattern: &ResourcePattern) -> bool {
        let has_name = |name: &str| *pattern.name == *name;
        match (&self.resource_name, self.pattern_type) {
            (None, ANY | MATCH) => true,
            (None, wanted) => wanted == pattern.pattern_type,
            (Some(name), ANY) => has_name(name),
            (Some(name), MATCH) => match PatternType::from_code(pattern.pattern_type) {
                Some(PatternType::Literal) => has_name(name) || &*pattern.name == WILDCARD,
                Some(PatternType::Prefixed) => name.starts_with(&*pattern.name),
                None => false,
            },
            (Some(name), wanted) => wanted == pattern.pattern_type && has_name(name),
        }
    }
}

/// The entries that a filter matches.
///
/// # Errors
/// INVALID_REQUEST: an invalid code.
pub fn find<'a>(
    image: &'a MetadataImage,
    filter: &AclFilter,
) -> Result<Vec<(AclId, &'a AccessControlEntry)>, ApiError> {
    filter.check()?;
    let matching = image.acls().iter().filter(|(_, entry)| filter.matches(entry));
    Ok(matching.map(|(id, entry)| (id, entry.as_ref())).collect())
}

/// The entries that each filter deleted, in the order of the request.
pub(crate) type AclDeletionResults = Vec<Result<Vec<AccessControlEntry>, ApiError>>;

/// Deletes the entries that the filters match.
pub fn delete(
    image: &MetadataImage,
    filters: &[AclFilter],
    review: &dyn DecisionReview,
) -> ControllerResult<AclDeletionResults> {
    let mut deleted: BTreeSet<AclId> = BTreeSet::new();
    let mut decided = ControllerResult::answer(Vec::with_capacity(filters.len()));
    for filter in filters {
        let outcome = find(image, filter).and_then(|matching| {
            super::check_record_count(decided.records.len() + matching.len())?;
            let removal = |id| RemoveAccessControlEntryRecord { id, ..RemoveAccessControlEntryRecord::default() };
            let records: Vec<MetadataRecord> = matching.iter().map(|(id, _)| removal(*id).into()).collect();
            review.admit(&records)?;
            for ((id, _), record) in matching.iter().zip(records) {
                // Several filters may match the same entry, which must be removed only once.
                if deleted.insert(*id) {
                    decided.records.push(record);
                }
            }
            Ok(matching.into_iter().map(|(_, entry)| entry.clone()).collect())
        });
        decided.answer.push(outcome);
    }
    decided
}

#[cfg(test)]
mod tests;
