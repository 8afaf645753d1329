//! The decisions of the active controller, as pure functions: an image goes in, records and a response come out.
//! Nothing here waits, reads a clock, or writes.

pub mod acls;
pub mod alter_configs;
pub mod alter_partition;
pub mod assign_directories;
pub mod assignment;
pub mod authorize;
pub mod controller_listing;
pub mod create_partitions;
pub mod create_topics;
pub mod delete_topics;
pub mod elect_leaders;
pub mod elections;
pub mod failed_directories;
pub mod features;
pub mod mutation_quota;
pub mod named_users;
pub(crate) mod partition;
pub mod producer_ids;
pub mod quotas;
pub mod reassign;
pub mod review;
pub mod scram;
pub mod shut_down;
#[cfg(any(test, feature = "testkit"))]
pub mod testkit;
pub mod tokens;
pub(crate) mod topic_name;
pub mod trigger_alter_partition;
pub mod unregister;

use std::collections::BTreeMap;

use kafka_common::{ApiError, KafkaError};
#[cfg(doc)]
use metadata_core::codec::STRING_BYTES_MAX;
use metadata_core::image::MetadataImage;
use metadata_core::log::RECORDS_PER_BATCH_MAX;
use metadata_core::record::{MetadataRecord, VersionedRecord, record_version};

/// Records to write, and the response once they are written. They are written in one append if they fit
/// ([`RECORDS_PER_BATCH_MAX`]), otherwise in several: changes that must be atomic are kept below that.
#[derive(Debug, Clone, PartialEq)]
pub struct ControllerResult<A> {
    /// The records; empty if nothing needs to be written.
    pub records: Vec<MetadataRecord>,
    /// The response.
    pub answer: A,
}

impl<A> ControllerResult<A> {
    /// A response for which nothing is written.
    pub fn answer(answer: A) -> Self {
        Self { records: Vec::new(), answer }
    }
}

/// Decides about each item of a request. A refused one does not affect the others; items that are listed twice are both
/// refused; and if the records don't fit into one append, nothing is done.
pub(crate) fn decide_each<T, K: Ord, A>(
    wanted: &[T],
    key: impl Fn(&T) -> K,
    decide: impl Fn(&T) -> Result<(Vec<MetadataRecord>, A), ApiError>,
) -> ControllerResult<Vec<Result<A, ApiError>>> {
    let mut occurrences: BTreeMap<K, usize> = BTreeMap::new();
    for item in wanted {
        *occurrences.entry(key(item)).or_default() += 1;
    }

    let mut decided = ControllerResult::answer(Vec::with_capacity(wanted.len()));
    for item in wanted {
        let outcome = match occurrences.get(&key(item)) {
            Some(1) => decide(item),
            _ => Err(ApiError::new(KafkaError::InvalidRequest, "this is in the request twice")),
        };
        let outcome = outcome.and_then(|(records, answer)| check_texts(&records).map(|()| (records, answer)));
        let outcome = match outcome {
            Ok((records, answer)) => {
                if let Err(refused) = check_record_count(decided.records.len() + records.len()) {
                    return ControllerResult::answer(wanted.iter().map(|_| Err(refused.clone())).collect());
                }
                decided.records.extend(records);
                Ok(answer)
            }
            Err(refused) => Err(refused),
        };
        decided.answer.push(outcome);
    }
    decided
}

/// Checks that this many records can be written at once.
///
/// # Errors
/// POLICY_VIOLATION: there are more than [`RECORDS_PER_BATCH_MAX`] (Kafka: `MAX_RECORDS_PER_USER_OP`).
pub(crate) fn check_record_count(records: usize) -> Result<(), ApiError> {
    if records <= RECORDS_PER_BATCH_MAX {
        return Ok(());
    }
    let why = format!("this takes more than {RECORDS_PER_BATCH_MAX} records: split it into smaller requests");
    Err(ApiError::new(KafkaError::PolicyViolation, why))
}

/// Checks that the log can hold the strings in these records: a client can send longer ones, and joining two valid
/// strings can make one that is too long.
///
/// # Errors
/// INVALID_REQUEST: a string has more than [`STRING_BYTES_MAX`] bytes.
pub(crate) fn check_texts(records: &[MetadataRecord]) -> Result<(), ApiError> {
    let mut bytes = Vec::new();
    for record in records {
        bytes.clear();
        if let Err(error) = record.encode_body(record.highest_version(), &mut bytes) {
            let why = format!("the metadata log can't hold it: {error}");
            return Err(ApiError::new(KafkaError::InvalidRequest, why));
        }
    }
    Ok(())
}

/// The records in the versions that belong to the image's metadata version.
pub fn versioned(records: Vec<MetadataRecord>, image: &MetadataImage) -> Vec<VersionedRecord> {
    let version = image.metadata_version_or_lowest();
    let versioned = |record: MetadataRecord| {
        let version = record_version(&record, version);
        VersionedRecord::new(record, version)
    };
    records.into_iter().map(versioned).collect()
}

#[cfg(test)]
mod tests;
