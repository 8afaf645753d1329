//! Kinds of clusters that need more than the usual: each goes half-way, back, and then to Kafka 4's own controllers with the
//! commands of README, while clients produce, consume and use transactions.

mod cluster_in_use;
mod control_plane;
mod old_release;
mod plugins;
mod rights;
mod translated;

use store_zk::testkit::ZooKeeperRelease;

use self::cluster_in_use::{ClusterInUse, usual_spec};
use self::plugins::Classes;
use super::scenario::{Catalog, Scenario};
use crate::harness::Run;

pub(super) const KINDS: Catalog = Catalog {
    name: "kinds",
    scenarios: &[
        Scenario { name: "old-zookeeper", labels: &[], run: |run| Box::pin(cross_on_zookeeper_3_4(run)) },
        Scenario { name: "from-2.8", labels: &[], run: |run| Box::pin(old_release::with_agent(run)) },
        Scenario { name: "from-2.8-without-agent", labels: &[], run: |run| Box::pin(old_release::without_agent(run)) },
        Scenario { name: "control-plane-mtls", labels: &[], run: |run| Box::pin(control_plane::with_mtls(run)) },
        Scenario {
            name: "control-plane-kerberos",
            labels: &[],
            run: |run| Box::pin(control_plane::with_kerberos(run)),
        },
        Scenario {
            name: "own-authorizer",
            labels: &[],
            run: |run| Box::pin(plugins::run(run, Classes::OwnAuthorizer)),
        },
        Scenario { name: "own-builder", labels: &[], run: |run| Box::pin(plugins::run(run, Classes::OwnBuilder)) },
        Scenario {
            name: "opa-authorizer",
            labels: &[],
            run: |run| Box::pin(plugins::run(run, Classes::OpaAndBuilder)),
        },
        Scenario { name: "translated-addresses", labels: &[], run: |run| Box::pin(translated::run(run)) },
    ],
    sample: &["own-authorizer"],
};

async fn cross_on_zookeeper_3_4(run: &Run) -> Result<(), controller::failure::Failure> {
    ClusterInUse::begin(run, usual_spec(run, ZooKeeperRelease::V3_4).await?, &[], &[]).await?.finish().await
}
