//! Makes an operator's changes, by the same rules and in the same way as any client's.

use std::collections::BTreeSet;
use std::time::Instant;

use broker_service::serve::AdminOptions;
use broker_service::write::{MetadataWriteError, MetadataWriter, WriteRequest};
use control_protocol::{ChangeReport, explain_store_error};
use data_directory::random_ids::generate_uuid;
use decisions::elections::ClusterFitness;
use decisions::review::DecisionReview;
use diagnostics::{Failure, OperatorAction};
use kafka_common::{ApiError, KafkaError};
use metadata_core::error::{Error, WriteOutcome};
use metadata_core::id::{KRaftLeaderEpoch, NodeId};
use metadata_core::image::MetadataImage;
use metadata_core::log::MetadataLog;
use migration::gate::{GateError, LogPhase};

use crate::change::{ChangeContext, MetadataChange, decide, with_all_brokers};

/// The epoch in which this controller may append, provided that the log may be changed.
pub(crate) async fn check_ready(log: &dyn MetadataLog) -> Result<KRaftLeaderEpoch, Failure> {
    let leader = log.wait_for_leadership(None).await.map_err(explain_store_error)?;
    if !leader.active {
        let who = match leader.leader {
            Some(id) => format!("controller {id}"),
            None => "no controller".to_owned(),
        };
        return Err(Failure::failed("this controller can't make changes")
            .why(format!("{who} leads the metadata quorum"))
            .next("run this on the active controller"));
    }

    match LogPhase::of(&log.image()) {
        LogPhase::None | LogPhase::Migration | LogPhase::PostMigration => Ok(leader.epoch),
        LogPhase::Empty | LogPhase::PreMigration => Err(Failure::blocked("no change can be made yet")
            .why("ZooKeeper's metadata is not copied yet, and the brokers' controller is still the one in ZooKeeper")
            .next_by(OperatorAction::ShowStatus, "wait until the log is in state MIGRATION")),
    }
}

/// What decides a change, apart from the metadata in the log.
#[derive(Debug, Clone, Default)]
pub(crate) struct ChangeRules {
    /// The settings by which clients' requests are answered.
    pub(crate) admin: AdminOptions,
    /// Whether brokers are served here. In a rehearsal none are, and all known ones count as registered.
    pub(crate) serves: bool,
}

pub(crate) fn gate_failure(error: GateError) -> Failure {
    let failure = Failure::blocked("no change can be made now").because(&error);
    match error {
        GateError::Refused { .. } => {
            failure.next_by(OperatorAction::ShowStatus, "wait until the log is in state MIGRATION")
        }
        _ => failure
            .next_by(OperatorAction::ShowStatus, "see why ZooKeeper is behind, and try again when it has caught up"),
    }
}

/// Makes one change. Returns when it is committed. `alive` returns the live brokers in ZooKeeper mode.
pub(crate) async fn apply_change(
    writer: &MetadataWriter,
    rules: &ChangeRules,
    alive: impl Fn(&MetadataImage) -> BTreeSet<NodeId>,
    change: &MetadataChange,
) -> Result<ChangeReport, Failure> {
    let fresh_id = generate_uuid()?;
    let start = Instant::now();
    let decide = |image: &MetadataImage, review: &dyn DecisionReview| {
        let live_brokers = alive(image);
        let known = if rules.serves { image.clone() } else { with_all_brokers(image, &live_brokers) };
        let fitness = ClusterFitness { image: &known, in_zookeeper: Some(&live_brokers) };
        let context = ChangeContext { fitness, rules: &rules.admin, serves: rules.serves, fresh_id };
        Ok(decide(change, &context, review))
    };

    let written =
        writer.try_write(WriteRequest::new(change.write_class(), None), decide).await.map_err(write_failure)?;
    Ok(ChangeReport {
        changes: u64::from(written.records > 0),
        records: written.records as u64,
        last_offset: written.end.end_offset.0 - 1,
        summary: Some(written.answer.map_err(refusal_failure)?),
        append_seconds: start.elapsed().as_secs_f64(),
    })
}

/// The failure for a change that the rules refuse, with the next step.
fn refusal_failure(refused: ApiError) -> Failure {
    let next = match refused.error {
        KafkaError::UnknownTopicOrPartition | KafkaError::ResourceNotFound => "check the names",
        KafkaError::TopicAlreadyExists | KafkaError::InvalidTopicException => "choose another name",
        KafkaError::InvalidReplicationFactor
        | KafkaError::InvalidReplicaAssignment
        | KafkaError::BrokerIdNotRegistered => "name brokers that are registered",
        KafkaError::RequestTimedOut => "try again once that is resolved",
        KafkaError::ElectionNotNeeded => "there is nothing to do",
        KafkaError::PreferredLeaderNotAvailable | KafkaError::EligibleLeadersNotAvailable => {
            "start its broker and wait until it has caught up, then try again"
        }
        KafkaError::PolicyViolation => "change it as the reason says",
        KafkaError::TopicDeletionDisabled | KafkaError::SecurityDisabled => {
            "set it in the file of every controller, and restart them"
        }
        _ => "correct the request",
    };
    Failure::failed("the change is refused").why(refused.message).next(next).field("kafka_error", refused.error.name())
}

fn write_failure(why: MetadataWriteError) -> Failure {
    match why {
        MetadataWriteError::HeldBack(error) => gate_failure(error),
        MetadataWriteError::Log(error) => append_failure(error),
        MetadataWriteError::Undecided(refused) => refusal_failure(refused),
        MetadataWriteError::Closed => writes_closed_failure(),
        MetadataWriteError::NotLeading | MetadataWriteError::InDoubt | MetadataWriteError::TooManyConflicts => {
            Failure::failed("the change was not made")
                .because(&why)
                .next_by(OperatorAction::ShowStatus, "find the leader, and try again there")
        }
    }
}

/// Refuses a change after a rollback or a hand-over, because no broker would see it.
pub(crate) fn writes_closed_failure() -> Failure {
    Failure::blocked("nothing can be changed any more")
        .why("this controller was rolled back or handed over, and is stopping")
        .next("make the change with Kafka's own tools")
}

/// The failure of an append, which says so if the change may have been made.
pub(crate) fn append_failure(error: Error) -> Failure {
    let is_outcome_unknown = error.outcome() == WriteOutcome::Unknown;
    let failure = explain_store_error(error);
    if is_outcome_unknown {
        failure
            .while_doing("it is not known whether the change was made")
            .next("check whether it is there before you try again")
    } else {
        failure
            .while_doing("the change was not made")
            .next_by(OperatorAction::ShowStatus, "try again once you know the reason")
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::Duration;

    use broker_service::write::{GATE_WAIT_MAX, WriteLocks};
    use diagnostics::ExitStatus;
    use metadata_core::contract::MemLog;
    use metadata_core::log::AppendRequest;
    use metadata_core::metadata_version::MetadataVersion;
    use metadata_core::record::{FeatureLevelRecord, VersionedRecord, ZkMigrationState};
    use metadata_core::store::TransactionPart;
    use migration::gate::{DivergenceBudget, Gate, GateObservation, LogPhase, StoreLag};

    use super::*;
    use crate::change::QuotaOwner;

    async fn log(state: ZkMigrationState, version: MetadataVersion) -> MemLog {
        let log = MemLog::new();
        let epoch = log.elect(NodeId(3000)).epoch;
        let level = FeatureLevelRecord {
            name: MetadataVersion::FEATURE_NAME.to_owned(),
            feature_level: version.level(),
            ..Default::default()
        };
        let records = vec![VersionedRecord::new(level, 0), VersionedRecord::new(state.to_record(), 0)];
        let expected = log.end().await.unwrap().end_offset;
        log.append(AppendRequest { epoch, expected: Some(expected), txn: TransactionPart::None, records })
            .await
            .unwrap();
        log
    }

    /// A gate before this log, with ZooKeeper `records` records behind it.
    fn gate(log: &MemLog, records: u64) -> Gate {
        let lag = Some(StoreLag { records, ms: 0 });
        let seen = GateObservation { phase: LogPhase::of(&log.image()), lag };
        Gate::new(seen, DivergenceBudget { lag_records_max: 100, lag_ms_max: 1000 })
    }

    fn create(name: &str) -> MetadataChange {
        MetadataChange::CreateTopic {
            name: name.into(),
            partitions: 2,
            replication_factor: 1,
            configs: Default::default(),
        }
    }

    /// Makes a change in a rehearsal where broker 1 is alive.
    async fn make_past(gate: &Gate, log: &MemLog, change: &MetadataChange) -> Result<ChangeReport, Failure> {
        let writer = MetadataWriter::new(Arc::new(log.clone()), gate.clone(), WriteLocks::default());
        apply_change(&writer, &ChangeRules::default(), |_| BTreeSet::from([NodeId(1)]), change).await
    }

    #[tokio::test]
    async fn a_change_is_in_the_log_when_it_is_answered() {
        let log = log(ZkMigrationState::Migration, MetadataVersion::V3_9_IV0).await;
        let gate = gate(&log, 0);
        let made = make_past(&gate, &log, &create("orders")).await.unwrap();
        assert_eq!((made.changes, made.records), (1, 3));
        assert_eq!(made.last_offset + 1, log.end().await.unwrap().end_offset.0);
        assert!(log.image().topics().id("orders").is_some());
        let refused = make_past(&gate, &log, &create("orders")).await.unwrap_err();
        assert!(refused.to_string().contains("orders"), "{refused}");
        assert_eq!(refused.details()["kafka_error"], "TOPIC_ALREADY_EXISTS");
        assert_eq!(log.end().await.unwrap().end_offset.0, made.last_offset + 1, "nothing of it was written");
    }

    #[tokio::test]
    async fn a_change_without_effect_is_not_written() {
        let log = log(ZkMigrationState::Migration, MetadataVersion::V3_9_IV0).await;
        let gate = gate(&log, 0);
        let owner = QuotaOwner { user: Some(Some("ann".to_owned())), ..QuotaOwner::default() };
        let set = MetadataChange::SetQuotas { owner, values: [("producer_byte_rate".to_owned(), 7.0)].into() };
        let first = make_past(&gate, &log, &set).await.unwrap();
        let again = make_past(&gate, &log, &set).await.unwrap();
        assert_eq!((first.changes, first.records), (1, 1));
        assert_eq!((again.changes, again.records, again.last_offset), (0, 0, first.last_offset));
        assert_eq!(log.end().await.unwrap().end_offset.0, first.last_offset + 1);
    }

    #[tokio::test]
    async fn no_change_is_made_before_the_copy_or_without_leadership() {
        let bootstrapped = log(ZkMigrationState::PreMigration, MetadataVersion::V3_9_IV0).await;
        // Nor before the first records: a topic would make the log one that can't be migrated into.
        let empty = MemLog::new();
        empty.elect(NodeId(3000));
        for early in [bootstrapped, empty] {
            assert_eq!(check_ready(&early).await.unwrap_err().exit(), ExitStatus::Blocked);
        }
        let deposed = log(ZkMigrationState::Migration, MetadataVersion::V3_9_IV0).await;
        deposed.resign();
        let failure = check_ready(&deposed).await.unwrap_err();
        assert!(failure.to_string().contains("leads the metadata quorum"), "{failure}");
        let failure = make_past(&gate(&deposed, 0), &deposed, &create("t")).await.unwrap_err();
        assert!(failure.to_string().contains("does not lead"), "{failure}");
    }

    #[tokio::test(start_paused = true)]
    async fn while_zookeeper_is_too_far_behind_only_an_election_gets_through() {
        let log = log(ZkMigrationState::Migration, MetadataVersion::V3_9_IV0).await;
        make_past(&gate(&log, 100), &log, &create("orders")).await.unwrap();
        let end = log.end().await.unwrap();
        let behind = gate(&log, 101);
        let elect = MetadataChange::ElectPreferredLeader { name: "orders".into(), partition: 0 };

        // An election is decided at once, though another change waits: this one finds that the preferred leader leads already.
        let topic = create("late");
        let (held, ()) = tokio::join!(make_past(&behind, &log, &topic), async {
            let decided = make_past(&behind, &log, &elect).await;
            assert_eq!(decided.unwrap_err().exit(), ExitStatus::Failed, "decided, hence past the gate");
            assert_eq!(behind.status().waiting, 1);
            behind.update(GateObservation { phase: LogPhase::PreMigration, lag: None });
        });
        assert_eq!(held.unwrap_err().exit(), ExitStatus::Blocked);

        // Out of time, they say by how much ZooKeeper is behind.
        let behind = gate(&log, 101);
        let start = tokio::time::Instant::now();
        let held = make_past(&behind, &log, &topic).await.unwrap_err();
        assert_eq!((held.exit(), start.elapsed() >= GATE_WAIT_MAX), (ExitStatus::Blocked, true));
        assert!(held.to_string().contains("101 records"), "{held}");
        assert!(start.elapsed() < GATE_WAIT_MAX + Duration::from_secs(1));
        assert_eq!(log.end().await.unwrap(), end, "nothing was written");
    }
}
