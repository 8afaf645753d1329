//! The settings that the operator chooses.

use std::collections::BTreeMap;
use std::time::Duration;

use broker_registry::{BrokerServiceKind, OperatorsSettings};
use metadata_core::controllers::ZooKeeperFingerprint;
use metadata_core::image::ListenerEndpoint;
use metadata_core::metadata_version::MetadataVersion;

/// How long to wait between attempts. The pause doubles each time, from `first` to `longest`.
#[derive(Debug, Clone, Copy)]
#[doc(hidden)]
pub struct RetryPolicy {
    /// The pause before the second attempt.
    pub first: Duration,
    /// The longest pause between any two attempts.
    pub longest: Duration,
}

impl Default for RetryPolicy {
    /// 100 ms to 10 s. (Kafka waits up to 60 s, which is too long for an operator who is watching.)
    fn default() -> Self {
        Self { first: Duration::from_millis(100), longest: Duration::from_secs(10) }
    }
}

impl RetryPolicy {
    /// The pause after this many failures in a row (at least 1).
    pub(crate) fn pause(&self, attempt: u32) -> Duration {
        let doublings = attempt.saturating_sub(1).min(20);
        self.first.saturating_mul(1 << doublings).min(self.longest)
    }
}

/// How long a leader waits for ZooKeeper while another voter could go on. A new leader costs less than a longer wait,
/// but a ZooKeeper that elects its own leader is back within this time.
const RESIGN_AFTER: Duration = Duration::from_secs(5);

/// Time to call off a finalization that no operator requested: the flag may be missing on every controller on purpose,
/// or by a mistake in the configuration.
const FINALIZE_AFTER: Duration = Duration::from_secs(60);

/// The settings that the operator chooses. Begin with [`Self::new`], and change the fields that differ.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct MigrationOptions {
    /// This controller's own flag, `zookeeper.metadata.migration.enable`. The decision table defines its effect
    /// (`crate::driver::decide`): entering needs the flag on every controller, leaving needs it on none.
    #[doc(hidden)]
    pub migration_enable: bool,
    /// The id of the cluster that the quorum was formatted for. Brokers of another cluster are kept out.
    pub cluster_id: String,
    /// The version that is written into an empty log. Must be at least 3.6-IV1, because the copy is a metadata
    /// transaction.
    pub metadata_version: MetadataVersion,
    /// Which brokers in ZooKeeper mode are served.
    pub service: BrokerServiceKind,
    /// Whether brokers are registered and fenced in the log. Turn it off for a controller that only runs for a
    /// rollback: it elects no leaders, and if it registered the new process of a broker, no later controller could
    /// notice that restart.
    #[doc(hidden)]
    pub registers_brokers: bool,
    /// The controllers' `inter.broker.listener.name`, in upper case, where brokers in ZooKeeper mode are reached;
    /// `None` if nothing is sent to them.
    #[doc(hidden)]
    pub inter_broker_listener: Option<String>,
    /// Take over brokers that run without migration settings. They look for their controller among the brokers, and
    /// find this one at these addresses, by the name of the listener: the inter-broker listener, and those for clients.
    /// Nothing is taken over before [`MigrationHandle::take_over`](crate::MigrationHandle::take_over). Empty if brokers are taken
    /// over only in migration mode.
    #[doc(hidden)]
    pub relay_endpoints: BTreeMap<String, ListenerEndpoint>,
    /// Facts about all brokers that only the operator can provide.
    #[doc(hidden)]
    pub operator: OperatorsSettings,
    /// A digest of our ZooKeeper settings, which every other controller must have too; `None` if they can't be
    /// compared.
    #[doc(hidden)]
    pub zookeeper_fingerprint: Option<ZooKeeperFingerprint>,
    /// Permission by the operator to leave ZK_GOVERNED: claim ZooKeeper although another controller was active since,
    /// and take over its leaders, ISRs and new topics. It lasts until that is done, but only for a leadership that begins
    /// within an hour of the start.
    #[doc(hidden)]
    pub overrule_zk_governed: bool,
    /// How long a leader may be cut off from ZooKeeper before it resigns, if another voter reaches ZooKeeper: see
    /// `should_resign`.
    #[doc(hidden)]
    pub resign_after: Duration,
    /// How long to wait, after no controller has the flag any more, before the migration is finalized. A request by
    /// [`MigrationHandle::finalize`](crate::MigrationHandle::finalize) does not wait.
    #[doc(hidden)]
    pub finalize_after: Duration,
    /// How long to wait between attempts.
    #[doc(hidden)]
    pub retry: RetryPolicy,
}

impl MigrationOptions {
    /// A migration of this cluster, with the flag, at the newest metadata version of Kafka 3.9, and without a service
    /// for brokers.
    pub fn new(cluster_id: impl Into<String>) -> Self {
        Self {
            migration_enable: true,
            cluster_id: cluster_id.into(),
            metadata_version: MetadataVersion::LATEST_PRODUCTION,
            service: BrokerServiceKind::None,
            registers_brokers: true,
            inter_broker_listener: None,
            relay_endpoints: BTreeMap::new(),
            operator: OperatorsSettings::default(),
            zookeeper_fingerprint: None,
            overrule_zk_governed: false,
            resign_after: RESIGN_AFTER,
            finalize_after: FINALIZE_AFTER,
            retry: RetryPolicy::default(),
        }
    }
}
