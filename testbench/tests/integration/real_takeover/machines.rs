//! Fake machines around a controller that the test has started.

use std::fs;

use kafka_config::Properties;
use testbed::fake_machines::FakeMachines;

use super::old_cluster::BROKERS;
use crate::harness::{Cluster, FinishedRun};

pub(crate) const PROGRAM: &str = env!("CARGO_BIN_EXE_testbench");

pub(crate) struct ClusterMachines<'a> {
    cluster: &'a Cluster,
    machines: FakeMachines,
}

impl<'a> ClusterMachines<'a> {
    /// Makes them anew, in the folder of a cluster whose controller runs.
    pub(crate) async fn lay_out(cluster: &'a Cluster) -> Self {
        let controller = Properties::read(&cluster.file("controller.properties")).unwrap();
        let address = controller.get("listeners").unwrap().replace("CONTROLLER://", "");
        let folder = cluster.file("");
        let id = &cluster.manifest.cluster_id;
        let machines =
            FakeMachines::lay_out(&folder, id, &cluster.place, BROKERS.unsigned_abs(), &address).await.unwrap();
        machines.run_script(&format!("ln -sf '{PROGRAM}' zk2kraft")).await.unwrap();
        machines
            .run_script("rm -rf etc; mkdir -p controllers-by-id; ln -sfn ../data controllers-by-id/3000")
            .await
            .unwrap();
        Self { cluster, machines }
    }

    pub(crate) async fn run_script(&self, script: &str) {
        self.machines.run_script(script).await.unwrap();
    }

    /// Lets `migrate` get past its first stage: it writes the controller's files, and the controller keeps running with
    /// those of the test.
    pub(crate) async fn allow_installation(&self) {
        self.run_script(r#"sed -i "/^user/s/kafka/$(id -un)/; /^stop_controller/s/false/true/" zk2kraft.toml"#).await;
    }

    pub(crate) async fn run_verb(&self, line: &str) -> FinishedRun {
        self.machines.build_command(PROGRAM.as_ref(), line).output().await.unwrap().into()
    }

    /// The brokers that were to be stopped, one on each line.
    pub(crate) fn read_stopped(&self) -> String {
        fs::read_to_string(self.cluster.file("stopped")).unwrap_or_default()
    }
}
