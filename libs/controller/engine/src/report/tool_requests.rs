//! Reports the requests that old tools write into ZooKeeper while our controllers govern it, and that are not carried out
//! ([`ToolRequest`]).

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use control_protocol::IgnoredRequestReport;
use diagnostics::{NextStep, OperatorAction};
use metadata_core::message_code::MessageCode;
use metadata_core::shell_command;
use migration::{DriverState, MigrationStatus};
use store_kraft::{QuorumLog, SupervisedTask};
use store_zk::{ToolRequest, ZkStore};
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

/// How often `/admin` is read.
const ADMIN_READ_EVERY: Duration = Duration::from_secs(2);

/// The pause between two readings of all topics' znodes is at least `TOPICS_READ_EVERY_MIN`, and at least
/// `TOPICS_PAUSE_FACTOR` times as long as the last reading took.
const TOPICS_READ_EVERY_MIN: Duration = Duration::from_secs(10);
const TOPICS_PAUSE_FACTOR: u32 = 100;

fn report_ignored_request(request: &ToolRequest) -> IgnoredRequestReport {
    let (wish, command) = match request {
        ToolRequest::DeleteTopic(topic) | ToolRequest::IgnoredDeletion(topic) => {
            (format!("to delete topic {topic}"), shell_command!("kafka-topics.sh --delete --topic {}", topic))
        }
        ToolRequest::ReassignPartitions => (
            "to move replicas; only moves that had begun before the takeover are finished".to_owned(),
            shell_command!("kafka-reassign-partitions.sh"),
        ),
        ToolRequest::ElectPreferredLeaders => (
            "to elect preferred leaders".to_owned(),
            shell_command!("kafka-leader-election.sh --election-type preferred"),
        ),
        ToolRequest::AddPartitions { topic, partitions } => (
            format!("for {partitions} partitions of topic {topic}"),
            shell_command!("kafka-topics.sh --alter --topic {} --partitions {}", topic, partitions),
        ),
    };

    let (removal, action) = match request {
        ToolRequest::AddPartitions { .. } => ("otherwise restore the znode", Some(OperatorAction::Repair)),
        ToolRequest::IgnoredDeletion(_) => ("in either case delete the znode", None),
        ToolRequest::DeleteTopic(_) => {
            ("in either case delete the znode, or a broker would carry it out after a rollback by hand", None)
        }
        _ => ("in either case delete the znode, or a broker would carry it out after a rollback", None),
    };

    let mut next = NextStep::from(format!("if that is wanted, use `{command}` with --bootstrap-server; {removal}"));
    next.action = action;
    IgnoredRequestReport {
        path: request.path(),
        reason: format!("a tool that writes to ZooKeeper has asked {wish}"),
        next,
    }
}

/// The requests that are in ZooKeeper. They are looked for until this is dropped.
pub(crate) struct ToolRequests {
    found: watch::Receiver<BTreeSet<ToolRequest>>,
    _watcher: SupervisedTask,
}

impl ToolRequests {
    /// Begins to poll. Nothing else may use `store`, because the session of a claim must carry no other requests.
    pub(crate) fn watch(store: ZkStore, log: &Arc<dyn QuorumLog>, status: watch::Receiver<MigrationStatus>) -> Self {
        let (sender, found) = watch::channel(BTreeSet::new());
        let watcher = poll_during_dual_write(store, Arc::clone(log), status, sender);
        Self { found, _watcher: log.attend("looking for requests of old tools", watcher) }
    }

    /// The requests as of the last poll; none unless this controller dual-writes.
    pub(crate) fn reports(&self) -> Vec<IgnoredRequestReport> {
        self.found.borrow().iter().map(report_ignored_request).collect()
    }
}

async fn poll_during_dual_write(
    store: ZkStore,
    log: Arc<dyn QuorumLog>,
    status: watch::Receiver<MigrationStatus>,
    found: watch::Sender<BTreeSet<ToolRequest>>,
) {
    let mut in_admin = Vec::new();
    let mut in_topics = Vec::new();
    let mut topics_due = Instant::now() + TOPICS_READ_EVERY_MIN;
    loop {
        sleep(ADMIN_READ_EVERY).await;
        // The state alone is not enough, because a migration that a rollback has stopped keeps its last state, and the
        // rollback itself writes requests to `/admin`. `has_changed` fails once the migration has stopped.
        let is_dual_writing = status.borrow().state == DriverState::DualWrite && status.has_changed().is_ok();
        if !is_dual_writing {
            found.send_replace(BTreeSet::new());
            // A leader that has only just claimed ZooKeeper has more urgent work.
            topics_due = Instant::now() + TOPICS_READ_EVERY_MIN;
            continue;
        }

        // If a read fails, the last result is kept, because `status` already shows that ZooKeeper does not answer.
        in_admin = store.read_admin_requests().await.unwrap_or(in_admin);
        let began = Instant::now();
        if began >= topics_due {
            in_topics = store.find_added_partitions(|| log.image()).await.unwrap_or(in_topics);
            topics_due = Instant::now() + TOPICS_READ_EVERY_MIN.max(began.elapsed() * TOPICS_PAUSE_FACTOR);
        }

        let current: BTreeSet<_> = in_admin.iter().chain(&in_topics).cloned().collect();
        let before = found.send_replace(current.clone());
        for IgnoredRequestReport { path, reason, next } in current.difference(&before).map(report_ignored_request) {
            tracing::warn!(code = %MessageCode::RequestIgnored, path, reason, next = next.text, "a request in ZooKeeper is ignored");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_ignored_request_names_its_znode_and_what_was_asked_for() {
        let report = report_ignored_request(&ToolRequest::DeleteTopic("orders".into()));
        assert_eq!(report.path, "/admin/delete_topics/orders");
        assert_eq!(report.reason, "a tool that writes to ZooKeeper has asked to delete topic orders");
    }
}
