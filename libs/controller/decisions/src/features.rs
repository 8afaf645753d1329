//! Finalized features (KIP-584, `FeatureControlManager`). A cluster of Kafka 3.9 has one, `metadata.version`. It can
//! only be upgraded, and not during a migration, which `migration::gate` enforces.

use std::collections::BTreeMap;

use kafka_common::{ApiError, KafkaError};
use metadata_core::id::NodeId;
use metadata_core::image::MetadataImage;
use metadata_core::metadata_version::{MetadataVersion, MetadataVersionRange};
use metadata_core::record::{FeatureLevelRecord, ZkMigrationState};

use super::ControllerResult;
use super::review::DecisionReview;

/// The requested change of a feature.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FeatureUpdate {
    /// Its name.
    pub name: String,
    /// Its new level.
    pub level: i16,
    /// Whether an upgrade or a downgrade was requested; `None` if the code is unknown.
    pub direction: Option<UpgradeType>,
}

/// The direction of a change, as the client specifies it (`FeatureUpdate.UpgradeType`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UpgradeType {
    /// An upgrade.
    Up,
    /// A downgrade, even if metadata is lost.
    Down,
}

/// The result for each feature, in the order of the request.
pub(crate) type FeatureUpdateResults = Vec<Result<(), ApiError>>;

/// The `metadata.version` range of each other controller; `None` if it has not announced one.
pub(crate) type OtherControllers = BTreeMap<NodeId, Option<MetadataVersionRange>>;

/// Decides about all features of a request. `supported` is this controller's own range.
pub fn update(
    image: &MetadataImage,
    supported: MetadataVersionRange,
    others: &OtherControllers,
    wanted: &[FeatureUpdate],
    review: &dyn DecisionReview,
) -> ControllerResult<FeatureUpdateResults> {
    let mut decided = ControllerResult::answer(Vec::with_capacity(wanted.len()));
    for update in wanted {
        let outcome = check(image, supported, others, update).and_then(|changes_level| {
            if changes_level {
                let record = FeatureLevelRecord {
                    name: update.name.clone(),
                    feature_level: update.level,
                    ..FeatureLevelRecord::default()
                };
                let record = record.into();
                review.admit(std::slice::from_ref(&record))?;
                decided.records.push(record);
            }
            Ok(())
        });
        decided.answer.push(outcome);
    }
    decided
}

/// Checks a change. Returns whether there is anything to write.
fn check(
    image: &MetadataImage,
    supported: MetadataVersionRange,
    others: &OtherControllers,
    wanted: &FeatureUpdate,
) -> Result<bool, ApiError> {
    let FeatureUpdate { name, level, direction } = wanted;
    let refuse = |why: String| Err(ApiError::new(KafkaError::InvalidUpdateVersion, why));
    if name != MetadataVersion::FEATURE_NAME {
        return refuse(format!("there is no feature {name:?}, only {}", MetadataVersion::FEATURE_NAME));
    }
    let Some(version) = MetadataVersion::from_level(*level).filter(|version| supported.contains(*version)) else {
        return refuse(format!("level {level} is not supported by this controller, only {supported}"));
    };

    let current = image.metadata_version_or_lowest();
    match direction {
        None => return refuse("neither an upgrade nor a downgrade was requested".to_owned()),
        // An upgrade can't be undone, so it must not happen by mistake.
        Some(UpgradeType::Down) if version > current => {
            return refuse(format!(
                "metadata.version is {current}: {version} would be an upgrade, but a downgrade was requested"
            ));
        }
        _ => {}
    }
    if matches!(image.zk_migration_state(), ZkMigrationState::PreMigration | ZkMigrationState::Migration) {
        return refuse("metadata.version can't change during the migration: finalize first".to_owned());
    }
    if version < current {
        return refuse(format!(
            "metadata.version is {current} and can't be downgraded: metadata that {version} does not support would be lost"
        ));
    }

    for (id, broker) in image.cluster().brokers() {
        let range = broker.features.get(MetadataVersion::FEATURE_NAME);
        if range.is_none_or(|range| !(range.min..=range.max).contains(level)) {
            return refuse(format!("broker {id} does not support {version}: upgrade it first"));
        }
    }
    if version == current {
        return Ok(false);
    }
    // A controller that can't read the records would drop out of the quorum.
    for (id, range) in others {
        let Some(range) = range else {
            return refuse(format!(
                "controller {id} has not announced what it supports: check that it runs, or remove it"
            ));
        };
        if !range.contains(version) {
            return refuse(format!("controller {id} does not support {version}: upgrade it first"));
        }
    }
    Ok(true)
}

#[cfg(test)]
mod tests;
