//! A realistic ZooKeeper-mode Kafka 3.9 cluster, generated only from options.
//!
//! [`ClusterBlueprint`] is pure: the same [`SeedOptions`] give the same znodes, byte for byte. [`write`](write()) writes them
//! to a ZooKeeper, and [`HeldBrokers`] holds the brokers' ephemeral znodes.
//!
//! **Independence:** nothing here uses the codecs of the crate `znodes`. All JSON and all names are written by separate
//! code, so that a mistake in the codecs can't go unnoticed because both sides make it. The [`SeedManifest`] contains the
//! expected result of a correct import, counted from what was generated.

mod acls;
mod brokers;
mod cluster;
mod configs;
mod hold;
mod json;
mod manifest;
mod name;
mod node;
mod options;
mod random;
mod tokens;
mod topics;
mod users;
pub mod verb;
mod write;

#[cfg(test)]
mod tests;

pub use self::brokers::SeedBroker;
pub use self::configs::PASSWORD_ENCODER_SECRET;
pub use self::hold::HeldBrokers;
pub(crate) use self::hold::renew_session;
pub use self::hold::{controller, register};
pub use self::manifest::{SeedManifest, UnusualZnode};
pub use self::node::{RecordCounts, SeedFamily, SeedNode};
pub use self::options::{BadOptions, SeedOptions};
pub use self::random::SeededRandom;
pub use self::verb::write_seed;
pub use self::write::{ensure_chroot, write};

use self::cluster::SeedCluster;
use self::topics::TopicGenerator;

/// Time between the brokers' start and the frozen state of the cluster, in milliseconds.
const UPTIME_MS: i64 = 30 * 86_400_000;

/// A fully determined cluster that has not been written anywhere yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterBlueprint {
    options: SeedOptions,
    cluster: SeedCluster,
}

impl ClusterBlueprint {
    /// Determines the cluster.
    ///
    /// # Errors
    /// No cluster can have these options.
    pub fn new(options: SeedOptions) -> Result<Self, BadOptions> {
        options.check()?;
        let cluster = SeedCluster::of(options.seed);
        Ok(Self { options, cluster })
    }

    /// The options of this cluster.
    pub fn options(&self) -> &SeedOptions {
        &self.options
    }

    /// The id in `/cluster/id`.
    pub fn cluster_id(&self) -> &str {
        &self.cluster.id
    }

    /// All persistent znodes, parents before their children, each path once. They are generated one by one, so memory
    /// use doesn't grow with the number of topics.
    pub fn nodes(&self) -> impl Iterator<Item = SeedNode> + '_ {
        self.fixed_nodes().chain(self.topics().ordinary())
    }

    /// The number of [`ClusterBlueprint::nodes`], without generating all of them.
    pub fn node_count(&self) -> u64 {
        self.fixed_nodes().count() as u64 + TopicGenerator::znodes_of_ordinary(&self.options)
    }

    /// The brokers' ephemeral znodes.
    pub fn brokers(&self) -> impl Iterator<Item = SeedBroker> + use<> {
        let &SeedOptions { seed, brokers, awkward, .. } = &self.options;
        brokers::brokers(seed, brokers, awkward, self.cluster.now_ms - UPTIME_MS)
    }

    /// A manifest with all counts at zero.
    fn empty_manifest(&self) -> SeedManifest {
        let brokers = self.brokers().map(|broker| broker.id).collect();
        SeedManifest::new(self.options.clone(), self.cluster.id.clone(), self.cluster.controller_epoch, brokers)
    }

    /// The manifest of all [`ClusterBlueprint::nodes`].
    pub fn manifest(&self) -> SeedManifest {
        let mut manifest = self.empty_manifest();
        for node in self.nodes() {
            manifest.count(&node);
        }
        manifest
    }

    fn fixed_nodes(&self) -> impl Iterator<Item = SeedNode> + '_ {
        let &SeedOptions { seed, brokers, awkward, .. } = &self.options;
        self.cluster
            .nodes(seed, brokers)
            .chain(configs::brokers(seed, brokers))
            .chain(users::nodes(seed, awkward))
            .chain(acls::nodes(seed, awkward))
            .chain(tokens::nodes(seed, awkward, self.cluster.now_ms))
            .chain(awkward.then(|| cluster::left_overs(seed)).into_iter().flatten())
            .chain(self.topics().special())
    }

    fn topics(&self) -> TopicGenerator<'_> {
        TopicGenerator { options: &self.options, controller_epoch: self.cluster.controller_epoch }
    }
}
