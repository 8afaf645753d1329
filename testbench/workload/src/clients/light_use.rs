//! A small cluster, and as much work for it as a machine with two cores can spare.

use cluster::{ClusterSetup, SASL_LISTENER, TestCluster};
use diagnostics::Failure;
use testbed::kafka::{KafkaInstallation, TestedRelease};
use zk_session::config::{Secret, ZkCredentials};

use super::{LIGHT_RATE, WorkloadPlan};

/// At least two brokers, any of which can be restarted while groups and transactions go on.
pub fn brokers_for_clients(count: i32, release: TestedRelease) -> ClusterSetup {
    ClusterSetup::brokers(count)
        .with_every_feature(release)
        .controllers(3)
        .chroot("/kafka")
        .with_jmx()
        .broker_setting("offsets.topic.replication.factor", "2")
        .broker_setting("transaction.state.log.replication.factor", "2")
}

impl WorkloadPlan {
    /// Clients of the release `kafka` for such a cluster.
    pub fn light(
        cluster: &TestCluster<'_>,
        kafka: KafkaInstallation,
        user: &str,
        password: &str,
    ) -> Result<Self, Failure> {
        Ok(Self {
            kafka,
            folder: cluster.run.lab.create_folder(&cluster.run.folder.join("clients").to_string_lossy())?,
            sasl_bootstrap: cluster.bootstrap_at(SASL_LISTENER),
            plain_bootstrap: cluster.bootstrap(),
            user: ZkCredentials { user: user.to_owned(), password: Secret::new(password) },
            issued: None,
            topics: "work".to_owned(),
            messages_per_second: LIGHT_RATE,
            messages_per_round: 1000,
            transaction_size: 20,
        })
    }
}
