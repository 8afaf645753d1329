//! Runs the contract tests of [`BrokerServers`], with `testdata/kubectl.py` in place of Kubernetes. `cargo xtask
//! interop containers` tests against the real Kubernetes.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::rc::Rc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use diagnostics::Failure;
use launch::{ContainerLaunch, ContainerTarget, CopiedPaths, JavaProcess, WayBack};
use rollout::broker_file::ConfigFile;
use rollout::contract::{BROKER, BrokerProbe};
use rollout::port::BrokerServers;
use serde_json::{Value, json};

use super::inspection::TriedBroker;
use super::manifests::tests::example;
use super::{BrokerPods, StatefulSetSection};
use crate::containers::ContainerFiles;
use crate::setup::{MigrationFolder, MigrationSetup, example_file};

struct ModelledPod<'a> {
    root: &'a Path,
    pods: BrokerPods<'a>,
}

impl ModelledPod<'_> {
    fn read_model(&self) -> Value {
        serde_json::from_slice(&fs::read(self.root.join("state.json")).unwrap()).unwrap()
    }
}

impl BrokerProbe for ModelledPod<'_> {
    fn brokers(&self) -> &dyn BrokerServers {
        &self.pods
    }

    fn write_file(&self, file: &ConfigFile) {
        if self.runs_new_release() {
            let mut model = self.read_model();
            model["Secret"]["data"]["k-0.properties"] = json!(STANDARD.encode(file.to_bytes()));
            fs::write(self.root.join("state.json"), model.to_string()).unwrap();
        } else {
            fs::write(self.root.join("broker.properties"), file.to_bytes()).unwrap();
        }
    }

    fn fill_disk(&self) {
        fs::write(self.root.join("full"), "").unwrap();
    }

    fn hold_stop(&self, is_held: bool) {
        let path = self.root.join("held");
        if is_held { fs::write(path, "") } else { fs::remove_file(path) }.unwrap();
    }

    fn count_stops(&self) -> usize {
        serde_json::from_value(self.read_model()["stops"].take()).unwrap()
    }

    fn refuses_while_preparing(&self) -> bool {
        true
    }

    fn runs_new_release(&self) -> bool {
        self.pods.section.find_container(&self.read_model()["Pod"]["spec"])["image"] == "new"
    }
}

/// The result of a smoke test of the image, which the model can't run.
fn make_smoke_test_result() -> TriedBroker {
    let target = ContainerTarget {
        name: "k-0",
        release: "/opt/kafka",
        java_version: 21,
        mounts: &[],
        supplied: &BTreeMap::new(),
        addresses: &[],
        node_address: None,
        passing_name: None,
        added_options: &[],
        dropped_options: &[],
    };
    let files = ContainerFiles {
        settings: Default::default(),
        launch: ContainerLaunch::derive(&JavaProcess::default(), &CopiedPaths::default(), &[], &target),
        copied: CopiedPaths::default(),
        lasting_source: None,
        copies: [].into(),
        needed_in_image: [].into(),
        classes: [].into(),
    };
    let way_back = WayBack::default();
    TriedBroker { files, owner: [1, 1], way_back, facts: Default::default() }
}

#[tokio::main(flavor = "current_thread")]
async fn run(case: impl AsyncFn(&dyn BrokerProbe) -> Result<(), Failure>) -> Result<(), Failure> {
    let folder = tempfile::tempdir().unwrap();
    let mut file = example_file();
    let (section, template) = example();
    let root = folder.path();
    let spec = json!({"replicas": 1, "template": template, "updateStrategy": {"rollingUpdate": {"partition": 0}}});
    let set =
        json!({"kind": "StatefulSet", "metadata": {"name": "k", "resourceVersion": 1}, "spec": spec, "status": {}});
    fs::write(root.join("state.json"), json!({"StatefulSet": set, "revisions": {}, "stops": 0}).to_string()).unwrap();
    fs::write(root.join("broker.properties"), "broker.id=1\nzookeeper.connect=z\n").unwrap();
    let stand_in = Some(concat!(env!("CARGO_MANIFEST_DIR"), "/testdata/kubectl.py").to_owned());
    file.statefulset = Some(StatefulSetSection {
        context: root.display().to_string(),
        namespace: "n".to_owned(),
        stand_in,
        ..section
    });
    file.brokers.hosts = [(BROKER.0, "k-0".to_owned())].into();
    let setup = MigrationSetup { folder: MigrationFolder::at(root), file, missing: [].into() };
    let pods = BrokerPods::of(&setup).unwrap();
    pods.tried.borrow_mut().insert(BROKER, Rc::new(make_smoke_test_result()));
    case(&ModelledPod { root, pods }).await
}

rollout::contract_tests!(pods: run);
