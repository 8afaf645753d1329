//! Saves znode trees that real clusters have written, as files for the tests of store-zk.
//!
//! [`SCENES`] lists the clusters, and the states in which each is captured.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use cluster::{ClusterSetup, InteropLab, PASSWORD_ENCODER_SECRET, ScenarioRun, TestCluster};
use control_protocol::explain_store_error;
use diagnostics::Failure;
use testbed::kafka::TestedRelease;
use workload::populate::UNCLEAN_TOPIC;
use workload::populate::{PopulateOptions, leave_half_done, populate};
use zk_session::config::{Secret, ZkCredentials};
use znodes::backup::{BackupOrigin, ZkBackup};
use znodes::znode::path::{ZnodeFamily, ZnodeKind};

/// How often to read a tree until it no longer changes, and the pause between two reads.
const READS_MAX: u32 = 60;
const READ_PAUSE: Duration = Duration::from_secs(2);

/// How often to check for a change that the cluster must make by itself.
const POLLS_MAX: u32 = 60;

/// Number of brokers in a captured cluster.
const BROKERS: i32 = 3;

/// The path of a captured cluster in ZooKeeper.
const CHROOT: &str = "/kafka";

/// A cluster to capture.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct CaptureScene {
    release: TestedRelease,
    /// Whether brokers authenticate to ZooKeeper and protect their znodes.
    secure: bool,
    /// What happens after everything was created.
    acts: &'static [CaptureAction],
}

/// What happens to a cluster before it is captured, or captured again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum CaptureAction {
    Populated,
    /// A reassignment and a deletion are left unfinished.
    HalfDone,
    /// The broker that was stopped for this comes back, after all in-sync replicas have stopped.
    Unclean,
    /// The brokers are upgraded to the last release that can migrate.
    Upgraded,
}

/// All clusters to capture.
const SCENES: [CaptureScene; 3] = [
    CaptureScene {
        release: TestedRelease::V3_9,
        secure: false,
        acts: &[CaptureAction::Populated, CaptureAction::HalfDone, CaptureAction::Unclean],
    },
    CaptureScene { release: TestedRelease::V3_9, secure: true, acts: &[CaptureAction::Populated] },
    CaptureScene {
        release: TestedRelease::V2_4,
        secure: false,
        acts: &[CaptureAction::HalfDone, CaptureAction::Upgraded],
    },
];

/// A captured file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CapturedFile {
    /// The path of the file.
    pub file: PathBuf,
    /// Number of znodes in it, by kind of metadata.
    pub families: BTreeMap<ZnodeFamily, u64>,
    /// Its size, in bytes.
    pub bytes: u64,
}

impl CapturedFile {
    /// Number of znodes in it.
    pub fn znodes(&self) -> u64 {
        self.families.values().sum()
    }
}

impl CaptureScene {
    fn name(self, act: CaptureAction) -> String {
        let release = self.release.version();
        let secure = if self.secure { "-secure" } else { "" };
        match act {
            CaptureAction::Populated => format!("kafka-{release}{secure}"),
            CaptureAction::HalfDone => format!("kafka-{release}{secure}-half-done"),
            CaptureAction::Unclean => format!("kafka-{release}{secure}-unclean"),
            CaptureAction::Upgraded => format!("kafka-{release}{secure}-upgraded-to-{}", TestedRelease::V3_9.version()),
        }
    }

    fn state(self, act: CaptureAction) -> &'static str {
        match (act, self.secure) {
            (CaptureAction::Populated, false) => "healthy",
            (CaptureAction::Populated, true) => "healthy, with zookeeper.set.acl",
            (CaptureAction::HalfDone, _) => "one broker of three stopped, a reassignment and a deletion under way",
            (CaptureAction::Unclean, _) => "the broker that was stopped is back, and the others are stopped",
            (CaptureAction::Upgraded, _) => "as it was under the old release, and then its brokers were upgraded",
        }
    }
}

/// Captures clusters of these releases, and writes the files to `out`. Existing files are replaced.
///
/// # Errors
/// A cluster does not start, one of Kafka's tools fails, or a file can't be written.
pub async fn capture(lab: &InteropLab, releases: &[TestedRelease], out: &Path) -> Result<Vec<CapturedFile>, Failure> {
    fs::create_dir_all(out)
        .map_err(|error| Failure::failed(format!("can't make {}", out.display())).because(&error))?;
    let mut captured = Vec::new();
    for scene in SCENES.into_iter().filter(|scene| releases.contains(&scene.release)) {
        captured.extend(play(lab, scene, out).await?);
    }
    Ok(captured)
}

async fn play(lab: &InteropLab, scene: CaptureScene, out: &Path) -> Result<Vec<CapturedFile>, Failure> {
    let run = ScenarioRun::new(lab, "capture", false)?;
    let setup = ClusterSetup::brokers(BROKERS).with_every_feature(scene.release).chroot(CHROOT);
    let mut cluster = TestCluster::start(&run, if scene.secure { protect_znodes(&run, setup)? } else { setup }).await?;
    // Without credentials, the tool can't write the settings of an absent broker to ZooKeeper.
    populate(&cluster, &PopulateOptions { absent_broker: !scene.secure, ..PopulateOptions::default() }).await?;
    let mut captured = Vec::new();
    for &act in scene.acts {
        match act {
            CaptureAction::Populated => {}
            CaptureAction::HalfDone => drop(leave_half_done(&cluster).await?),
            CaptureAction::Unclean => elect_uncleanly(&mut cluster).await?,
            CaptureAction::Upgraded => upgrade(lab, &mut cluster).await?,
        }
        let origin = BackupOrigin::new(scene.release.version(), scene.state(act), PASSWORD_ENCODER_SECRET);
        captured
            .push(write(&read_stable_tree(&cluster, &origin).await?, &out.join(format!("{}.jsonl", scene.name(act))))?);
    }
    Ok(captured)
}

/// Has the brokers log in at ZooKeeper, with SASL DIGEST-MD5, and keep others from their znodes.
fn protect_znodes(run: &ScenarioRun, setup: ClusterSetup) -> Result<ClusterSetup, Failure> {
    let user = "kafka";
    let password = "kafkas-secret";
    let file = run.folder.join("zookeeper.jaas");
    let module = "org.apache.zookeeper.server.auth.DigestLoginModule required";
    let login = format!("Client {{\n  {module} username=\"{user}\" password=\"{password}\";\n}};\n");
    fs::write(&file, login).map_err(Failure::unwritten(&file))?;
    Ok(setup
        .zookeeper_users(vec![ZkCredentials { user: user.to_owned(), password: Secret::new(password) }])
        .java(&[format!("-Djava.security.auth.login.config={}", file.display())])
        .broker_setting("zookeeper.set.acl", "true"))
}

/// Restarts the running brokers with the last release that can migrate, and waits until every topic has an id.
async fn upgrade(lab: &InteropLab, cluster: &mut TestCluster<'_>) -> Result<(), Failure> {
    let kafka = lab.install_kafka(TestedRelease::V3_9).await?;
    lab.note(format_args!("upgrading its brokers to Kafka {}", kafka.release()));
    let running: Vec<_> = cluster.brokers.iter().filter(|broker| broker.is_started()).map(|broker| broker.id).collect();
    // All at once, because the protocol between brokers changes with the release.
    cluster.stop_brokers().await?;
    for broker in cluster.brokers.iter_mut().filter(|broker| running.contains(&broker.id)) {
        broker.zookeeper_mode_release = kafka.clone();
        broker.start().await?;
    }
    wait_until_all_have(cluster, |place| matches!(place, ZnodeKind::Topic(_)), "topic_id").await
}

/// Stops the running brokers and starts the one that was stopped. A topic that allows it then gets a leader that was
/// not in sync, which its state shows.
async fn elect_uncleanly(cluster: &mut TestCluster<'_>) -> Result<(), Failure> {
    cluster.stop_brokers().await?;
    let Some(last) = cluster.brokers.last_mut() else { return Ok(()) };
    last.start().await?;
    let unclean =
        |place: &ZnodeKind<'_>| matches!(place, ZnodeKind::PartitionState(topic, _) if *topic == UNCLEAN_TOPIC);
    wait_until_all_have(cluster, unclean, "leader_recovery_state").await
}

/// Waits until all znodes of a kind have this key.
async fn wait_until_all_have(
    cluster: &TestCluster<'_>,
    kind: impl Fn(&ZnodeKind<'_>) -> bool,
    key: &str,
) -> Result<(), Failure> {
    for _ in 0..POLLS_MAX {
        let tree = read_stable_tree(cluster, &BackupOrigin::default()).await?;
        let mut found = tree.znodes.iter().filter(|(path, _)| kind(&ZnodeKind::of(path)));
        if found.all(|(_, znode)| String::from_utf8_lossy(&znode.data).contains(&format!("\"{key}\""))) {
            return Ok(());
        }
    }
    Err(Failure::failed(format!("the cluster did not write {key} where it must")))
}

/// Kafka's znodes in the cluster's ZooKeeper, once two consecutive reads are equal.
async fn read_stable_tree(cluster: &TestCluster<'_>, origin: &BackupOrigin) -> Result<ZkBackup, Failure> {
    let connector = cluster.zookeeper.client_config()?.connector()?;
    let read = || store_zk::backup::read_backup(connector.as_ref(), origin.clone());
    let mut last = read().await.map_err(explain_store_error)?;
    for _ in 0..READS_MAX {
        tokio::time::sleep(READ_PAUSE).await;
        let present = read().await.map_err(explain_store_error)?;
        if present == last {
            return Ok(present);
        }
        last = present;
    }
    Err(Failure::failed("the tree of znodes does not come to rest"))
}

fn write(tree: &ZkBackup, file: &Path) -> Result<CapturedFile, Failure> {
    let text = tree.to_text();
    fs::write(file, &text)
        .map_err(|error| Failure::failed(format!("can't write {}", file.display())).because(&error))?;
    let mut families = BTreeMap::new();
    for path in tree.znodes.keys() {
        *families.entry(ZnodeKind::of(path).family()).or_default() += 1;
    }
    Ok(CapturedFile { file: file.to_owned(), families, bytes: text.len() as u64 })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use zk_session::ZkAcl;
    use znodes::backup::BackupZnode;

    use super::*;

    #[test]
    fn each_state_of_each_cluster_has_a_file_of_its_own() {
        let names: Vec<String> =
            SCENES.iter().flat_map(|scene| scene.acts.iter().map(|&act| scene.name(act))).collect();
        assert_eq!(
            names,
            [
                "kafka-3.9.2",
                "kafka-3.9.2-half-done",
                "kafka-3.9.2-unclean",
                "kafka-3.9.2-secure",
                "kafka-2.4.1-half-done",
                "kafka-2.4.1-upgraded-to-3.9.2"
            ]
        );
        assert_eq!(names.iter().collect::<BTreeSet<_>>().len(), names.len());
    }

    #[test]
    fn a_file_is_counted_by_family() {
        let folder = tempfile::tempdir().unwrap();
        let data = "{}".into();
        let znode =
            BackupZnode { data, version: 0, cversion: 0, czxid: None, ephemeral: false, acl: ZkAcl::world_all() };
        let paths = ["/brokers/topics/a", "/brokers/topics/b", "/config/users/u", "/stranger"];
        let znodes = paths.iter().map(|path| ((*path).to_owned(), znode.clone())).collect();
        let tree = ZkBackup { origin: BackupOrigin::new("x", "y", "z"), znodes };
        let file = folder.path().join("x.jsonl");
        let captured = write(&tree, &file).unwrap();
        assert_eq!(captured.znodes(), 4);
        assert_eq!(captured.families[&ZnodeKind::of("/brokers/topics/a").family()], 2);
        assert_eq!(captured.families[&ZnodeFamily::Unknown], 1);
        assert_eq!(ZkBackup::parse(&fs::read_to_string(&file).unwrap()).unwrap(), tree);
    }
}
