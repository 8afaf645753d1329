//! The check of a cluster before its takeover, as far as ZooKeeper and the brokers' listeners show it. It writes
//! nothing. The crate `preflight` adds what only the machines show, between [`OpenCheck::begin`] and
//! [`OpenCheck::finish`].

pub mod backup;
mod broker_query;
mod gather;
mod groups;
mod reader;
mod target;
mod traces;
mod transactions;

use std::collections::BTreeSet;
use std::fmt;

use checks::{Finding, FindingSubject, check_all, refuse};
use diagnostics::{AcceptedFindings, Code, Failure, OperatorAction, Severity};
use kafka_config::controller_config::{ControllerConfig, keys};
use kafka_wire::client::ChannelSecurity;
use metadata_core::id::NodeId;

pub use self::gather::{ZooKeeperCluster, gather, gather_from_brokers, list_znodes_outside_chroot, read_image};
pub use self::reader::ClusterReader;
pub use self::target::ZooKeeperTarget;
pub use self::traces::{ActivityZnodes, decode_traces, read_activity_znodes, read_migration_traces};
use self::transactions::FirstReading;

/// Applies every rule that needs no machine to the cluster of a controller's file. No controller needs to run, and
/// nothing is written, so it may be cancelled at any time. `accepted` is added to the file's `zk2kraft.accept`.
///
/// # Errors
/// The file can't be used, or ZooKeeper can't be read. A blocker is a finding, and not an error.
pub async fn check_cluster(config: &ControllerConfig, accepted: &AcceptedFindings) -> Result<CheckedCluster, Failure> {
    ClusterReader::of_file(config)?.check(accepted).await
}

/// A check to which more facts can be added.
pub struct OpenCheck {
    /// What is known so far.
    pub cluster: ZooKeeperCluster,
    security: ChannelSecurity,
    open_transactions: FirstReading,
}

impl OpenCheck {
    /// Begins with the result of [`gather`], and notes the transactions that are open. `security` is for the
    /// connections to brokers.
    pub async fn begin(cluster: ZooKeeperCluster, security: &ChannelSecurity) -> Self {
        let open_transactions = FirstReading::take(&cluster.facts, security).await;
        Self { cluster, security: security.clone(), open_transactions }
    }

    /// Adds what a backup would not show: the znodes beside the chroot, and the consumer groups.
    ///
    /// # Errors
    /// ZooKeeper can't be reached.
    pub async fn add_live_facts(&mut self, zookeeper: &ZooKeeperTarget) -> Result<(), Failure> {
        let facts = &mut self.cluster.facts;
        facts.zookeeper.beside_chroot = list_znodes_outside_chroot(zookeeper).await?;
        facts.brokers.groups = groups::read_groups(facts, &self.security).await;
        Ok(())
    }

    /// Applies every rule. The transactions are read again only now, so that they have had time to end.
    pub async fn finish(self) -> CheckedCluster {
        let Self { mut cluster, security, open_transactions } = self;
        cluster.facts.transactions = open_transactions.confirm(&security).await;
        CheckedCluster { findings: check_all(&cluster.facts), cluster }
    }
}

/// What a check has found.
#[derive(Clone)]
pub struct CheckedCluster {
    /// The findings that are not accepted, the most serious first.
    pub findings: Vec<Finding>,
    /// The facts. They have settings of the brokers, and the metadata with its secrets.
    pub cluster: ZooKeeperCluster,
}

impl fmt::Debug for CheckedCluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CheckedCluster").field("findings", &self.findings).finish_non_exhaustive()
    }
}

impl CheckedCluster {
    /// See [`ZooKeeperCluster::is_large`].
    pub fn is_large(&self) -> bool {
        self.cluster.is_large()
    }

    /// Refuses a takeover that leaves out the brokers in `without`, if there is a blocker.
    pub(crate) fn refuse_takeover(&self, without: &BTreeSet<NodeId>) -> Result<(), Failure> {
        let facts = &self.cluster.facts;
        let mut brokers = facts.brokers.running.clone();
        brokers.extend(facts.image.iter().flat_map(|image| image.topics().tally().brokers()));
        let is_in_the_way = |finding: &&Finding| blocks_takeover(finding, brokers.len(), without);
        let blockers = Vec::from_iter(self.findings.iter().filter(is_in_the_way).cloned());

        let Err(mut failure) = refuse(&blockers, "this cluster can't be migrated yet, and nothing was written") else {
            return Ok(());
        };
        if blockers.iter().any(|finding| !finding.files.is_empty()) {
            failure = failure.next_by(OperatorAction::CheckCluster, "a check provides the files that these steps name");
        }
        if let Some(example) = blockers.iter().flat_map(|finding| &finding.accept).next() {
            failure = failure.next(format!(
                "if a finding does no harm here, accept it in the controllers' file, as in {}={example}",
                keys::ACCEPT
            ));
        }
        Err(failure)
    }
}

/// Whether a finding keeps a cluster with this many brokers from being taken over.
fn blocks_takeover(finding: &Finding, brokers: usize, without: &BTreeSet<NodeId>) -> bool {
    match (finding.code, &finding.subject) {
        // No topic can have a second replica, and the takeover restarts nothing. The permit for the restart insists.
        (Code::TooFewReplicas, _) if brokers == 1 => false,
        (Code::BrokerAbsent, FindingSubject::Broker { id, .. }) if without.contains(id) => false,
        _ => finding.severity == Severity::Blocker,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_blocker_stops_a_takeover_unless_it_is_inevitable_or_the_order_expects_it() {
        for (code, broker, brokers, blocks) in [
            (Code::TopicConfigRefused, 1, 1, true),
            (Code::TooFewReplicas, 1, 1, false),
            (Code::TooFewReplicas, 1, 2, true),
            (Code::BrokerAbsent, 1, 3, true),
            (Code::BrokerAbsent, 2, 3, false),
            (Code::SettingDiffers, 2, 3, true),
            (Code::PartitionOffline, 1, 3, false),
        ] {
            let finding = Finding::new(code, NodeId(broker), "cause", "remedy");
            assert_eq!(blocks_takeover(&finding, brokers, &[NodeId(2)].into()), blocks, "{code:?} {broker} {brokers}");
        }
    }
}
