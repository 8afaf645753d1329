//! When a migration has stopped for good, and how its process exits then.

use diagnostics::{CHECK_CREDENTIALS, Failure, FailureCode, OperatorAction};
use metadata_core::error::ErrorKind;
use metadata_core::record::ZkMigrationState;
use migration::finalization::FinalizationBlocker;
use migration::{DriverDecision, DriverState, MigrationStatus};

/// After this many refusals in a row before the copy, waiting for other credentials is pointless.
const REFUSALS_MAX: u32 = 3;

/// Why a migration can't go on by itself; `None` while it can. It waits out transient problems, for example an
/// unreachable ZooKeeper. Once everything is copied it also waits if its credentials are refused, because a controller
/// that exits then leaves the cluster without one.
pub fn explain_stop(status: &MigrationStatus) -> Option<Failure> {
    let reasons = reasons_of(status);
    match (status.state, status.blocked_by) {
        (DriverState::Blocked, Some(ErrorKind::Corrupt)) => Some(
            Failure::damaged("the metadata log and ZooKeeper contradict each other")
                .whys(reasons)
                .next("change nothing by hand; find the newest copy of the data directory and start with that"),
        ),
        (DriverState::Blocked, _) => Some(
            Failure::blocked("the migration can't go on")
                .whys(reasons)
                .next("fix these problems, then run the same command again"),
        ),
        (DriverState::ZkGoverned, _) => Some(
            Failure::blocked("another controller has been active in ZooKeeper since this log was last written to it")
                .classify(FailureCode::ZkGoverned)
                .whys(reasons)
                .why(
                    "messages are at stake: brokers in ZooKeeper mode follow that controller, while brokers in KRaft \
                     mode keep the leaders that they knew. Restart no broker until this is settled",
                )
                .next_by(
                    OperatorAction::OverruleZooKeeper,
                    "to go on with the migration, read \"If /controller was deleted\" in docs/design/claim.md. Then stop all controllers, and \
                     start all of them so that the log takes over ZooKeeper's leaders, ISRs and new topics before any broker is served",
                )
                .next(
                    "if no broker runs in KRaft mode, you can stay with ZooKeeper instead: stop all controllers, delete \
                     /migration, and `deleteall /controller` if it names one of them; a new migration needs new data \
                     directories. If partitions have had two leaders, follow docs/design/claim.md. If topics were deleted, look for their \
                     replicas as docs/guides/going-back.md describes",
                ),
        ),
        // A quorum of one has no other controller to wait for.
        (DriverState::WaitForControllerQuorum, None)
            if status.decision == Some(DriverDecision::WaitForControllers) && status.voters.len() < 2 =>
        {
            Some(
                Failure::blocked("the controllers don't allow the migration")
                    .whys(reasons)
                    .next("set zookeeper.metadata.migration.enable on every controller"),
            )
        }
        // Without an error, the reason lies with the brokers themselves. A failure to read their state is not matched
        // here, because it is transient.
        (DriverState::WaitForBrokers, None) if status.reason.is_some() && !status.serves_brokers => {
            let failure = Failure::blocked("the brokers don't allow the migration")
                .whys(reasons)
                .next("set listeners, so that the controllers serve the brokers")
                .next("if this controller's id belongs to a broker, choose another node.id and a new directory in log.dirs")
                .next_by(
                    OperatorAction::ServeNoBrokers,
                    "only if no client needs the brokers, for example in a rehearsal, go on without them",
                );
            Some(failure)
        }
        (_, Some(ErrorKind::Unauthorized))
            if status.attempt >= REFUSALS_MAX && status.log_state != ZkMigrationState::Migration =>
        {
            Some(
                Failure::failed("ZooKeeper refuses this controller's credentials")
                    .classify(FailureCode::CredentialsRefused)
                    .whys(reasons)
                    .next(CHECK_CREDENTIALS),
            )
        }
        _ => None,
    }
}

/// Marks the refusal of a finalization as too early if all of its blockers go away as the migration goes on.
pub(crate) fn classify_refused_finalization(refusal: Failure, blockers: &[FinalizationBlocker]) -> Failure {
    use FinalizationBlocker::{
        AliveInZooKeeper, BrokersUnknown, Fenced, LogKeepsGrowing, NotMigrated, RegisteredInZooKeeperMode,
    };
    let is_temporary = |blocker: &FinalizationBlocker| {
        matches!(
            blocker,
            AliveInZooKeeper(_)
                | RegisteredInZooKeeperMode { .. }
                | NotMigrated { .. }
                | Fenced { .. }
                | BrokersUnknown
                | LogKeepsGrowing
        )
    };
    if blockers.iter().all(is_temporary) { refusal.classify(FailureCode::TooEarly) } else { refusal }
}

/// The reasons in a status. One may have several lines.
pub fn reasons_of(status: &MigrationStatus) -> Vec<String> {
    status.reason.iter().flat_map(|reasons| reasons.each()).cloned().collect()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use diagnostics::{ExitStatus, Recovery};
    use metadata_core::contract::{MemLog, MemStore};
    use metadata_core::id::NodeId;
    use migration::{Migration, MigrationOptions};

    use super::*;

    fn status() -> MigrationStatus {
        let builder =
            Migration::builder(MigrationOptions::new("c"), Arc::new(MemLog::new()), Arc::new(MemStore::new()));
        let (_, handle) = builder.sole_voter(NodeId(1)).without_brokers().build().unwrap();
        handle.watch().borrow().clone()
    }

    #[test]
    fn a_finalization_is_worth_waiting_for_only_if_no_blocker_needs_an_operator() {
        let alive = || FinalizationBlocker::AliveInZooKeeper(NodeId(1));
        for (blockers, recovery) in [
            (vec![alive(), FinalizationBlocker::LogKeepsGrowing], Recovery::Wait),
            (vec![alive(), FinalizationBlocker::Divergent { znodes: 1, first: Vec::new() }], Recovery::AskOperator),
            (vec![FinalizationBlocker::IgnoredRequests(Vec::new())], Recovery::AskOperator),
            (vec![FinalizationBlocker::Objection(String::new())], Recovery::AskOperator),
        ] {
            let refusal = classify_refused_finalization(Failure::blocked("no"), &blockers);
            assert_eq!(refusal.recovery(), recovery, "{blockers:?}");
        }
    }

    #[test]
    fn refused_credentials_end_it_only_while_nothing_is_copied() {
        let mut refused = status();
        refused.state = DriverState::BecomeController;
        refused.reason = Some("NoAuth".to_owned().into());
        refused.blocked_by = Some(ErrorKind::Unauthorized);
        for (log_state, attempt, exit) in [
            (ZkMigrationState::PreMigration, 2, None),
            (ZkMigrationState::PreMigration, 3, Some(ExitStatus::Failed)),
            (ZkMigrationState::Migration, 3, None),
            (ZkMigrationState::Migration, 1000, None),
        ] {
            refused.log_state = log_state;
            refused.attempt = attempt;
            assert_eq!(explain_stop(&refused).map(|failure| failure.exit()), exit, "{log_state} {attempt}");
        }
    }
}
