//! A ZooKeeper-mode cluster that is filled, stopped and exported, with a check of what the export changed.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use cluster::{ClusterSetup, SASL_LISTENER, ScenarioRun, TestBroker, TestCluster};
use diagnostics::Failure;
use metadata_core::id::NodeId;
use serde_json::Value;
use sha2::{Digest as _, Sha256};
use testbed::kafka::{KafkaInstallation, TestedRelease};
use testbed::subprocess::{build_verb_command, run_for_output, run_to_success};
use workload::populate::{CreatedMetadata, PopulateOptions, first_user, owners, populate};
use workload::view::{ClusterAddress, ClusterListing, write_login};
use zk_servers::ZooKeeperRelease;
use zk_session::{ReadOutcome, ZkOp, ZkRead, ZkSession};
use znodes::znode::path;
use znodes::znode::path::ZnodeKind;
use znodes::znode::topic::TopicZnode;

use super::PartFindings;
use super::boot::BootSpec;

/// The id of the controller that takes over.
const NODE_ID: i32 = 3000;

/// Number of znodes to read with one request.
const READS_PER_REQUEST: usize = 500;

/// The result of an export.
pub(super) struct ExportResult {
    pub(super) dir: PathBuf,
    /// The JSON output of the verb.
    pub(super) object: Value,
}

/// A ZooKeeper-mode cluster with every kind of metadata, and its initial state.
pub(super) struct SourceCluster<'a> {
    pub(super) cluster: TestCluster<'a>,
    pub(super) made: CreatedMetadata,
    pub(super) before: ClusterListing,
}

impl<'a> SourceCluster<'a> {
    /// Starts a cluster, fills it, and records its state with the tools of `judge`. Its first broker has two log
    /// directories.
    pub(super) async fn start(
        run: &'a ScenarioRun,
        release: TestedRelease,
        judge: &KafkaInstallation,
        brokers: i32,
        partitions: i32,
    ) -> Result<Self, Failure> {
        let is_old = release == TestedRelease::V2_4;
        let zookeeper = if is_old { ZooKeeperRelease::V3_5 } else { ZooKeeperRelease::default() };
        let setup = ClusterSetup::brokers(brokers).with_every_feature(release).zookeeper(zookeeper);
        let mut cluster = TestCluster::prepare(run, setup).await?;
        cluster.brokers[0].add_log_dir();
        cluster.start_brokers().await?;
        let options = PopulateOptions { partitions, ..PopulateOptions::default() };
        let made = populate(&cluster, &options).await?;
        let (user, password) = first_user(&made)?;
        run.step("looking at it");
        let asked = ClusterAddress {
            kafka: judge,
            bootstrap: cluster.bootstrap(),
            sasl_bootstrap: cluster.bootstrap_at(SASL_LISTENER),
            login: write_login(&cluster.run.folder, "before", &user, &password, false)?,
            owners: owners(&made),
            is_old,
        };
        let before = ClusterListing::capture(&asked).await?;
        if let Some(kind) = before.empty() {
            return Err(Failure::failed(format!("Kafka's tools show no {kind}, so nothing could be compared")));
        }
        Ok(Self { cluster, made, before })
    }

    /// Stops all brokers. The metadata shows all replicas in sync, as in a cluster whose controller stops first, so
    /// that no controller removes the brokers that stop later from the ISRs.
    pub(super) async fn stop(&self) -> Result<(), Failure> {
        self.cluster.stop_brokers().await?;
        let session = self.cluster.zookeeper.client_config()?.connector()?.connect().await?;
        let written = mark_all_in_sync(session.as_ref()).await;
        session.close().await?;
        written
    }

    /// The brokers' configuration files.
    fn configs(&self) -> Vec<PathBuf> {
        self.cluster.brokers.iter().map(TestBroker::zookeeper_mode_file).collect()
    }

    fn log_dirs(&self) -> Vec<PathBuf> {
        self.cluster.brokers.iter().flat_map(|broker| broker.log_dirs.clone()).collect()
    }

    /// The command for the verb, with the arguments for this cluster.
    pub(super) fn build_command(&self, dir: &Path, more: &[&str]) -> Result<tokio::process::Command, Failure> {
        let mut command = build_verb_command(self.cluster.run.lab.program(), "export");
        let configs = self.configs();
        let first = configs.first().ok_or_else(|| Failure::failed("the cluster has no broker"))?;
        command.arg("--zookeeper-config").arg(first).arg("--data-dir").arg(dir);
        command.args(["--node-id", &NODE_ID.to_string()]).args(more);
        for config in &configs {
            command.arg("--broker-config").arg(config);
        }
        // See `BootedCluster::start`.
        if let [_, .., last] = self.cluster.brokers.as_slice() {
            command.args(["--absent-broker", &last.id.to_string()]);
        }
        if self.cluster.old_kafka.release() == TestedRelease::V2_4 {
            command.arg("--make-topic-ids");
        }
        Ok(command)
    }

    pub(super) fn boot(&'a self, kafka: &'a KafkaInstallation, exported: &'a ExportResult) -> BootSpec<'a> {
        BootSpec {
            kafka,
            folder: &self.cluster.run.folder,
            controller_dir: &exported.dir,
            node_id: NodeId(NODE_ID),
            configs: self.configs(),
            is_old: self.cluster.old_kafka.release() == TestedRelease::V2_4,
        }
    }

    /// The expected state after the export: the initial one, without the configs that the export reports as removed.
    pub(super) fn expected(&self, object: &Value) -> ClusterListing {
        let changes = object["config_changes"].as_array().cloned().unwrap_or_default();
        let changed: Vec<String> = changes
            .iter()
            .filter_map(|change| {
                let topic = change["resource"].as_str()?.strip_prefix("topic ")?;
                Some(format!("{topic} config {}=", change["config"].as_str()?))
            })
            .collect();
        let mut expected = self.before.clone();
        expected.forget(|kind, line| kind == "topics" && changed.iter().any(|start| line.starts_with(start)));
        expected
    }

    /// Exports the cluster as an operator would: first a dry run, then the real one, with a check that nothing else was
    /// changed.
    pub(super) async fn export(&self, findings: &mut PartFindings) -> Result<ExportResult, Failure> {
        let dir = self.cluster.run.folder.join("controller");
        let znodes = self.read_znodes().await?;
        let files = self.digest_files()?;
        self.cluster.run.step("export --dry-run");
        let tried =
            run_to_success("the dry run", self.build_command(&dir, &["--dry-run", "--convert-brokers"])?).await?;
        let is_untouched = !dir.exists() && self.digest_files()? == files;
        findings.check("a dry run writes nothing", is_untouched, "a dry run wrote something");
        let aside = self.cluster.run.folder.join("aside");
        let lacks_topic_ids = tried["without_topic_id"].as_array().is_some_and(|topics| !topics.is_empty());
        let (status, alone) = run_for_output(self.build_command(&aside, &[])?).await?;
        findings.check(
            "the export alone is refused if replicas lack topic ids, and only then",
            status.code() == Some(if lacks_topic_ids { 3 } else { 0 }),
            format!("the export alone has ended with {status}: {alone}"),
        );
        findings.check(
            "the export alone leaves the brokers' directories as they are",
            self.digest_files()? == files,
            "an export without the option to convert the brokers' directories changed them",
        );
        self.cluster.run.step("export");
        let object = run_to_success("the export", self.build_command(&dir, &["--convert-brokers"])?).await?;
        for field in ["records", "by_type", "files"] {
            findings.check(
                "the dry run announces what is written",
                !object[field].is_null() && tried[field] == object[field],
                format!("{field} of the dry run are {}, and {} were written", tried[field], object[field]),
            );
        }
        for file in object["files"].as_array().into_iter().flatten().filter_map(Value::as_str) {
            let problem = format!("{file} should have been written, but is missing");
            findings.check("a file that the export names exists", Path::new(file).is_file(), problem);
        }
        self.check_untouched(&files, &object, findings)?;
        let is_unchanged = self.read_znodes().await? == znodes;
        findings.check("ZooKeeper is unchanged", is_unchanged, "the content of ZooKeeper has changed");
        let (status, again) = run_for_output(self.build_command(&dir, &["--convert-brokers"])?).await?;
        // Only the reason for a formatted directory names the cluster that it belongs to.
        let names = [dir.display().to_string(), again["cluster_id"].as_str().unwrap_or_default().to_owned()];
        let is_named =
            cluster::list_texts(&again["reasons"]).iter().any(|reason| names.iter().all(|name| reason.contains(name)));
        findings.check(
            "a second export into the same directory is refused",
            status.code() == Some(3) && is_named,
            format!("a second export into the same directory was not refused: {again}"),
        );
        Ok(ExportResult { dir, object })
    }

    /// Checks that every file that the export did not name is unchanged, and that each backup equals the old
    /// `meta.properties`.
    fn check_untouched(
        &self,
        before: &FileContents,
        object: &Value,
        findings: &mut PartFindings,
    ) -> Result<(), Failure> {
        let named: Vec<&str> = object["files"].as_array().into_iter().flatten().filter_map(Value::as_str).collect();
        let after = self.digest_files()?;
        findings.count_checks("a broker's file is unchanged, unless the export names it", before.len());
        for (path, hash) in before {
            let name = path.display().to_string();
            let is_lock = path.file_name().is_some_and(|name| name == ".lock");
            if after.get(path) != Some(hash) && !is_lock && !named.contains(&name.as_str()) {
                findings.add_problem(format!("{name} was changed unexpectedly"));
            }
        }
        for dir in self.log_dirs() {
            let original = before.get(&dir.join("meta.properties"));
            findings.check(
                "a log directory has a copy of its old meta.properties",
                original.is_some() && after.get(&dir.join(kafka_log::BACKUP)) == original,
                format!("{} has no true copy of meta.properties", dir.display()),
            );
        }
        Ok(())
    }

    /// A digest of each file in the log directories.
    pub(super) fn digest_files(&self) -> Result<FileContents, Failure> {
        let mut files = FileContents::new();
        let mut folders = self.log_dirs();
        let unreadable = |error: std::io::Error| Failure::failed("can't read a log directory").because(&error);
        while let Some(folder) = folders.pop() {
            for entry in fs::read_dir(&folder).map_err(unreadable)? {
                let path = entry.map_err(unreadable)?.path();
                if path.is_dir() {
                    folders.push(path);
                } else {
                    let digest = Sha256::digest(fs::read(&path).map_err(unreadable)?);
                    files.insert(path, digest.to_vec());
                }
            }
        }
        Ok(files)
    }

    /// The data and versions of all znodes.
    async fn read_znodes(&self) -> Result<BTreeMap<String, (Vec<u8>, i64)>, Failure> {
        let session = self.cluster.zookeeper.client_config()?.connector()?.connect().await?;
        let tree = read_tree(session.as_ref()).await;
        session.close().await?;
        tree
    }
}

/// Marks every replica as in sync.
async fn mark_all_in_sync(session: &dyn ZkSession) -> Result<(), Failure> {
    let unreadable = |what: String| Failure::failed("a znode of the cluster can't be understood").why(what);
    for (path, (data, _)) in read_tree(session).await? {
        let ZnodeKind::Topic(topic) = ZnodeKind::of(&path) else { continue };
        let found = TopicZnode::decode(&data).map_err(|error| unreadable(error.at(&path).to_string()))?;
        for (partition, assignment) in found.partitions {
            let state_path = path::partition_state(topic, partition);
            let state = session.get_data(&state_path).await?;
            let mut state: Value =
                serde_json::from_slice(&state.data).map_err(|error| unreadable(error.to_string()))?;
            state["isr"] = assignment.replicas.iter().map(|id| id.0).collect();
            session.multi(vec![ZkOp::set_data(state_path, state.to_string(), None)]).await?;
        }
    }
    Ok(())
}

type FileContents = BTreeMap<PathBuf, Vec<u8>>;

async fn read_tree(session: &dyn ZkSession) -> Result<BTreeMap<String, (Vec<u8>, i64)>, Failure> {
    let mut tree = BTreeMap::new();
    let mut paths = vec!["/".to_owned()];
    while !paths.is_empty() {
        let mut below = Vec::new();
        for chunk in paths.chunks(READS_PER_REQUEST) {
            let reads = chunk.iter().flat_map(|path| [ZkRead::Data(path.clone()), ZkRead::Children(path.clone())]);
            let mut outcomes = session.multi_read(reads.collect()).await?.into_iter();
            for path in chunk {
                if let Some(ReadOutcome::Data(node)) = outcomes.next() {
                    tree.insert(path.clone(), (node.data.to_vec(), node.stat.mzxid));
                }
                if let Some(ReadOutcome::Children(names)) = outcomes.next() {
                    let parent = path.trim_end_matches('/');
                    below.extend(names.iter().map(|name| format!("{parent}/{name}")));
                }
            }
        }
        // This one is ZooKeeper's own.
        below.retain(|path| path != "/zookeeper");
        paths = below;
    }
    Ok(tree)
}
