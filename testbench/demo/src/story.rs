//! What the demo does in dual-write: it makes changes, shows them in ZooKeeper, and compares both sides.

use std::collections::BTreeMap;
use std::time::Instant;

use controller_engine::change::{
    AclBinding, AclOperation, AclPatternType, AclPermission, AclResourceType, ConfigTarget, CredentialMechanism,
    MetadataChange, QuotaOwner, SaltedPassword, Secret,
};
use controller_engine::control::ProgressReporter;
use controller_engine::{ComparisonDetail, Controller, CopyReport, StatusReport, VerifyReport};
use data_directory::random_ids::generate_bytes;
use diagnostics::Failure;
use stand_ins::seed::{RecordCounts, SeedManifest};
use terminal::{Shell, ShownProgress, show_while};
use zk_session::{ReadOutcome, ZkConnector, ZkRead};

/// Bytes of a znode to show at most.
const SHOWN_MAX: usize = 110;
/// The seed of the random changes.
const RANDOM_SEED: u64 = 1;
/// The topic that the demo creates.
const TOPIC: &str = "demo.orders";

/// The results of the demo.
pub(super) struct StoryReport {
    pub(super) status: StatusReport,
    pub(super) verified: VerifyReport,
    /// Records that the copy created from the seed.
    pub(super) copied: u64,
    /// Record counts that differ from those that the seed expects.
    pub(super) miscounted: Vec<String>,
    pub(super) changes: u64,
    pub(super) changes_per_second: f64,
}

pub(super) async fn run_story(
    controller: &Controller,
    connector: &dyn ZkConnector,
    seeded: &SeedManifest,
    random: u64,
    shell: &Shell,
) -> Result<StoryReport, Failure> {
    shell.print_line("");
    shell.print_line("changes on the KRaft side, and what ZooKeeper holds a moment later:");
    let session = connector.connect().await?;
    let mut changes = 0;
    for (change, path) in build_named_changes()? {
        let made = controller.change(&change).await?;
        let start = Instant::now();
        wait_for_arrival(controller, made.last_offset).await?;
        let arrived = start.elapsed();
        changes += made.changes;
        shell.print_line(format_args!(
            "  {} (in ZooKeeper {} ms later)",
            made.summary.unwrap_or_default(),
            arrived.as_millis()
        ));
        if let Some(path) = path {
            let read = session.multi_read(vec![ZkRead::Data(path.to_owned())]).await?;
            shell.print_line(format_args!("      {path} = {}", shown(read.first())));
        }
    }
    let start = Instant::now();
    let (reporter, reports) = ProgressReporter::new();
    let entrance = controller.open_log_entrance().await?;
    let making = random_changes::make_random(&entrance, random, RANDOM_SEED, &reporter);
    let made = show_while(making, reports, ShownProgress::new(shell, "change", "changes")).await?;
    wait_for_arrival(controller, made.last_offset).await?;
    let seconds = start.elapsed().as_secs_f64();
    let changes_per_second = if seconds > 0.0 { made.changes as f64 / seconds } else { 0.0 };
    changes += made.changes;
    shell.print_line(format_args!(
        "  {} random changes ({} records) in both places after {:.0} ms",
        made.changes,
        made.records,
        seconds * 1000.0
    ));
    if let Err(error) = session.close().await {
        tracing::debug!("the session was not closed: {error}");
    }

    let (reporter, reports) = ProgressReporter::new();
    let comparing = controller.verify(ComparisonDetail { differences_max: 100, secrets: false }, &reporter);
    let verified = show_while(comparing, reports, ShownProgress::new(shell, "compare", "znodes")).await?;
    let status = controller.read_status().await;
    let copy = status.copy.clone().unwrap_or_default();
    let copied = copied_records(&copy);
    Ok(StoryReport {
        miscounted: miscounted(&copy, &seeded.expected_records),
        status,
        verified,
        copied,
        changes,
        changes_per_second,
    })
}

/// A change of each kind, with the znode that shows it. None of these znodes holds a secret.
pub(super) fn build_named_changes() -> Result<Vec<(MetadataChange, Option<&'static str>)>, Failure> {
    let one = |key: &str, value: &str| BTreeMap::from([(key.to_owned(), Secret::new(value))]);
    let topic = || ConfigTarget::Topic(TOPIC.to_owned());
    let quota = |key: &str, value| BTreeMap::from([(key.to_owned(), value)]);
    let reader = QuotaOwner { user: Some(Some("demo-reader".to_owned())), ..QuotaOwner::default() };
    let acl = AclBinding {
        resource_type: AclResourceType::Topic,
        resource_name: TOPIC.to_owned(),
        pattern_type: AclPatternType::Literal,
        principal: "User:demo-reader".to_owned(),
        host: "*".to_owned(),
        operation: AclOperation::Read,
        permission: AclPermission::Allow,
    };
    let mut salt = vec![0; 24];
    let mut password = [0; 16];
    generate_bytes(&mut salt)?;
    generate_bytes(&mut password)?;
    // The password is random and not kept: it only matters that a credential arrives.
    let password: String = password.iter().map(|byte| format!("{byte:02x}")).collect();
    let password = SaltedPassword::derive(CredentialMechanism::Sha256, &password, salt, 4096);
    let create = MetadataChange::CreateTopic {
        name: TOPIC.to_owned(),
        partitions: 3,
        replication_factor: 3,
        configs: one("retention.ms", "86400000"),
    };
    Ok(vec![
        (create, Some("/brokers/topics/demo.orders")),
        (
            MetadataChange::AddPartitions { name: TOPIC.to_owned(), total: 4 },
            Some("/brokers/topics/demo.orders/partitions/3/state"),
        ),
        (
            MetadataChange::SetConfigs { resource: topic(), values: one("cleanup.policy", "compact") },
            Some("/config/topics/demo.orders"),
        ),
        (
            MetadataChange::SetConfigs { resource: ConfigTarget::Broker(1), values: one("log.cleaner.threads", "2") },
            Some("/config/brokers/1"),
        ),
        (
            MetadataChange::SetQuotas { owner: reader, values: quota("consumer_byte_rate", 1_048_576.0) },
            Some("/config/users/demo-reader"),
        ),
        (MetadataChange::AddAcl(acl), Some("/kafka-acl/Topic/demo.orders")),
        (
            MetadataChange::SetScram {
                user: "demo-writer".to_owned(),
                mechanism: CredentialMechanism::Sha256,
                password,
            },
            None,
        ),
    ])
}

/// Waits until ZooKeeper has the record at `offset` (inclusive).
async fn wait_for_arrival(controller: &Controller, offset: i64) -> Result<(), Failure> {
    let mut status = controller.watch();
    loop {
        {
            let now = status.borrow_and_update();
            if now.lag_records().is_some() && now.dual_write.acknowledged.end_offset.0 > offset {
                return Ok(());
            }
            if let Some(failure) = controller_engine::explain_stop(&now) {
                return Err(failure);
            }
        }
        if status.changed().await.is_err() {
            return Err(controller.wait_until_ended().await);
        }
    }
}

fn shown(read: Option<&ReadOutcome>) -> String {
    let Some(ReadOutcome::Data(node)) = read else { return "(absent)".to_owned() };
    let text = String::from_utf8_lossy(&node.data);
    match text.char_indices().nth(SHOWN_MAX) {
        Some((end, _)) => format!("{}... ({} bytes)", text.get(..end).unwrap_or_default(), node.data.len()),
        None => text.into_owned(),
    }
}

/// The record counts that the seed expects, by Kafka's record names.
fn expected(counts: &RecordCounts) -> BTreeMap<&'static str, u64> {
    BTreeMap::from([
        ("TOPIC_RECORD", counts.topic_record),
        ("PARTITION_RECORD", counts.partition_record),
        ("CONFIG_RECORD", counts.config_record),
        ("CLIENT_QUOTA_RECORD", counts.client_quota_record),
        ("USER_SCRAM_CREDENTIAL_RECORD", counts.user_scram_credential_record),
        ("ACCESS_CONTROL_ENTRY_RECORD", counts.access_control_entry_record),
        ("DELEGATION_TOKEN_RECORD", counts.delegation_token_record),
        ("PRODUCER_IDS_RECORD", counts.producer_ids_record),
    ])
}

/// The record that marks the copy as complete.
const STATE_RECORD: &str = "ZK_MIGRATION_STATE_RECORD";

fn copied_records(copy: &CopyReport) -> u64 {
    copy.by_type.iter().filter(|(name, _)| *name != STATE_RECORD).map(|(_, count)| count).sum()
}

fn miscounted(copy: &CopyReport, counts: &RecordCounts) -> Vec<String> {
    let expected = expected(counts);
    let found = |name: &str| copy.by_type.get(name).copied().unwrap_or_default();
    let wrong = expected
        .iter()
        .filter(|(name, count)| found(name) != **count)
        .map(|(name, count)| format!("the copy has {} {name}, the seed expects {count}", found(name)));
    let unexpected = copy
        .by_type
        .iter()
        .filter(|(name, _)| *name != STATE_RECORD && !expected.contains_key(name.as_str()))
        .map(|(name, count)| format!("the copy has {count} {name}, the seed expects none"));
    wrong.chain(unexpected).collect()
}

#[cfg(test)]
mod tests {
    use metadata_core::record::{MetadataRecord, VersionedRecord};

    use super::*;

    fn copy(by_type: &[(&str, u64)]) -> CopyReport {
        let by_type = by_type.iter().map(|(name, count)| ((*name).to_owned(), *count)).collect();
        CopyReport { by_type, ..CopyReport::default() }
    }

    #[test]
    fn counts_are_held_against_the_seeds_own_account() {
        let counts = RecordCounts { topic_record: 2, partition_record: 4, ..RecordCounts::default() };
        let right = copy(&[("TOPIC_RECORD", 2), ("PARTITION_RECORD", 4), (STATE_RECORD, 1)]);
        assert_eq!(miscounted(&right, &counts), Vec::<String>::new());
        assert_eq!(copied_records(&right), counts.total());
        let wrong = copy(&[("TOPIC_RECORD", 1), ("PARTITION_RECORD", 4), ("NO_OP_RECORD", 3)]);
        let told = miscounted(&wrong, &counts);
        assert_eq!(told.len(), 2, "{told:?}");
        assert!(told[0].contains("1 TOPIC_RECORD") && told[1].contains("3 NO_OP_RECORD"), "{told:?}");
    }

    #[test]
    fn the_names_are_those_that_a_copy_counts_by() {
        let names: Vec<&str> = [
            MetadataRecord::Topic(Default::default()),
            MetadataRecord::Partition(Default::default()),
            MetadataRecord::Config(Default::default()),
            MetadataRecord::ClientQuota(Default::default()),
            MetadataRecord::UserScramCredential(Default::default()),
            MetadataRecord::AccessControlEntry(Default::default()),
            MetadataRecord::DelegationToken(Default::default()),
            MetadataRecord::ProducerIds(Default::default()),
        ]
        .iter()
        .map(|record| VersionedRecord::new(record.clone(), 0).record.name())
        .collect();
        let counts = expected(&RecordCounts::default());
        assert!(names.iter().all(|name| counts.contains_key(name)) && names.len() == counts.len(), "{names:?}");
        assert_eq!(MetadataRecord::ZkMigrationState(Default::default()).name(), STATE_RECORD);
    }

    #[test]
    fn no_znode_that_is_shown_holds_a_secret() {
        for (change, path) in build_named_changes().unwrap() {
            assert!(!matches!(change, MetadataChange::SetScram { .. }) || path.is_none());
        }
    }
}
