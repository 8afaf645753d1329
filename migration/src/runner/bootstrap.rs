//! The first records of a log.

use metadata_core::error::{Error, ErrorKind, Result};
use metadata_core::leadership::KraftLeadership;
use metadata_core::log::{AppendRequest, MetadataLog, in_transaction};
use metadata_core::metadata_version::MetadataVersion;
use metadata_core::record::{FeatureLevelRecord, VersionedRecord, ZkMigrationState};
use metadata_core::store::TransactionPart;

/// Writes the first records of a log as one append, `state` among them (Kafka: `ActivationRecordsGenerator`).
pub(super) async fn bootstrap(
    log: &dyn MetadataLog,
    leadership: KraftLeadership,
    version: MetadataVersion,
    state: ZkMigrationState,
) -> Result<()> {
    if state == ZkMigrationState::PreMigration && !version.supports_zk_migration_start() {
        return Err(Error::not_applied(
            ErrorKind::Invalid,
            format!(
                "metadata.version {version} has no transactions, so a failed copy could not be undone; choose {} or newer",
                MetadataVersion::V3_6_IV1
            ),
        ));
    }
    let expected = log.end().await?.end_offset;
    let records = first_records(version, state);
    // One append contains the whole transaction, so the log never has an open one.
    log.append(AppendRequest { epoch: leadership.epoch, expected: Some(expected), txn: TransactionPart::None, records })
        .await
        .map(drop)
}

/// The record that sets `metadata.version`. From 3.6-IV1 on it is followed by the migration state, and both are wrapped
/// in a transaction, as Kafka writes them.
fn first_records(version: MetadataVersion, state: ZkMigrationState) -> Vec<VersionedRecord> {
    let level = FeatureLevelRecord {
        name: MetadataVersion::FEATURE_NAME.to_owned(),
        feature_level: version.level(),
        ..FeatureLevelRecord::default()
    };
    let level = VersionedRecord::new(level, 0);
    if !version.supports_zk_migration_start() {
        return vec![level];
    }
    in_transaction("Bootstrap records", vec![level, VersionedRecord::new(state.to_record(), 0)])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_without_transactions_gets_no_state_which_reads_as_none() {
        let names = |version, state| -> Vec<_> {
            first_records(version, state).iter().map(|record| record.record.name()).collect()
        };
        let before = MetadataVersion::from_level(MetadataVersion::V3_6_IV1.level() - 1).unwrap();
        assert_eq!(names(before, ZkMigrationState::None), ["FEATURE_LEVEL_RECORD"]);
        for state in [ZkMigrationState::None, ZkMigrationState::PreMigration] {
            assert_eq!(
                names(MetadataVersion::V3_6_IV1, state),
                [
                    "BEGIN_TRANSACTION_RECORD",
                    "FEATURE_LEVEL_RECORD",
                    "ZK_MIGRATION_STATE_RECORD",
                    "END_TRANSACTION_RECORD"
                ]
            );
        }
    }
}
