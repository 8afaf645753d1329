//! Makes each restarted broker the leader of its former partitions again. Every controller tracks the restarts, so that
//! a new leader can finish one.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use broker_service::write::MetadataWriter;
use control_protocol::roll::{RollBroker, RollReport};
use decisions::ControllerResult;
use decisions::elect_leaders::return_partitions;
use decisions::elections::ClusterFitness;
use metadata_core::id::NodeId;
use metadata_core::image::{MetadataImage, TopicPartition};
use metadata_core::log::MetadataLog;
use metadata_core::record::ZkMigrationState;
use migration::gate::WriteClass;
use parking_lot::{Mutex, MutexGuard};
use tokio::time::{Instant, sleep};

use super::former_leaders::FormerLeaders;
use super::{LedgerKeeper, RestartTracker};
use crate::periods::RestartPeriods;

const UPDATED_EVERY: Duration = Duration::from_millis(250);

/// The pause while a broker's listeners don't answer as before, or the partitions can't be returned.
const RETRIED_AFTER: Duration = Duration::from_secs(2);

/// Tracks the restarts for one controller, and returns the partitions while that controller is active.
pub struct LeadershipKeeper {
    log: Arc<dyn MetadataLog>,
    ledger: Arc<LedgerKeeper>,
    former: Mutex<FormerLeaders>,
    unreachable: Mutex<BTreeSet<NodeId>>,
}

impl LeadershipKeeper {
    /// A keeper for the restarts that `ledger` permits.
    pub fn new(log: Arc<dyn MetadataLog>, ledger: Arc<LedgerKeeper>) -> Self {
        Self { log, ledger, former: Mutex::default(), unreachable: Mutex::default() }
    }

    /// Updates the former leaders from the ledger and the log. The permits are read under the lock, because with an
    /// outdated list a new permit would seem to have ended unused.
    fn update(&self) -> MutexGuard<'_, FormerLeaders> {
        let mut former = self.former.lock();
        let ledger = self.ledger.read();
        let image = self.log.image();
        if let Ok(ledger) = ledger {
            // Permits from before the takeover are ignored, because the log has no partitions yet.
            let is_migrating = image.zk_migration_state() == ZkMigrationState::Migration;
            let permitted = if is_migrating { ledger.holders().into_keys().collect() } else { BTreeSet::new() };
            former.update(&permitted, &image, Instant::now());
        }
        former
    }

    /// The brokers that are back and in sync, and don't lead their partitions yet.
    pub fn list_due_brokers(&self) -> BTreeSet<NodeId> {
        self.update().list_due().map(|(id, _)| id).collect()
    }

    /// Those of the due brokers whose listeners don't answer as before, so that clients could not reach their
    /// partitions.
    pub fn list_unreachable_brokers(&self) -> BTreeSet<NodeId> {
        self.unreachable.lock().clone()
    }

    /// When brokers were being restarted.
    pub(crate) fn read_periods(&self) -> RestartPeriods {
        self.update().periods.clone()
    }

    /// Keeps returning partitions to the brokers that are due, unless their listeners answer worse than before. Runs
    /// until it is dropped.
    pub async fn run(self: Arc<Self>, restarts: Arc<RestartTracker>, writer: MetadataWriter) {
        loop {
            let due = Vec::from_iter(self.update().list_due().map(|(id, partitions)| (id, partitions.to_vec())));
            let mut pause = UPDATED_EVERY;
            let mut withheld = BTreeSet::new();

            if !due.is_empty() && self.log.wait_for_leadership(None).await.is_ok_and(|leadership| leadership.active) {
                let mut report = RollReport::default();
                restarts.check_listeners(&self.log.image(), &mut report).await;
                let unreachable = report.select(RollBroker::has_worse_listener);
                for (id, partitions) in due {
                    if unreachable.contains(&id) {
                        self.former.lock().postpone(id);
                        withheld.insert(id);
                        pause = RETRIED_AFTER;
                        continue;
                    }
                    if !return_to_broker(&writer, id, &partitions).await {
                        pause = RETRIED_AFTER;
                    }
                }
            }

            *self.unreachable.lock() = withheld;
            sleep(pause).await;
        }
    }
}

/// Makes broker `id` the leader of `partitions` again. Returns whether it got any of them.
async fn return_to_broker(writer: &MetadataWriter, id: NodeId, partitions: &[TopicPartition]) -> bool {
    let decide = |image: &MetadataImage| {
        let records = return_partitions(&ClusterFitness { image, in_zookeeper: None }, id, partitions);
        Ok(ControllerResult { answer: records.len(), records })
    };
    match writer.write(WriteClass::LeaderAndIsr, decide).await {
        Ok(count @ 1..) => {
            tracing::info!(broker = %id, count, "a restarted broker leads its partitions again");
            true
        }
        outcome => {
            tracing::debug!(broker = %id, ?outcome, "no partition was returned");
            false
        }
    }
}
