use std::collections::BTreeMap;
use std::time::Duration;

use diagnostics::{Code, ExitStatus};
use rollout::broker_file::ConfigFile;

use super::*;

const ID: NodeId = NodeId(1);
const CONFIG: &str = "/etc/kafka/server.properties";
const OLD: &str = "broker.id=1\nzookeeper.connect=zk:2181\nlog.dirs=/a,/b\n";
const NEW: &str = "node.id=1\nprocess.roles=broker\nlog.dirs=/a,/b\n";
const META: &str = "version=0\nbroker.id=1\ncluster.id=c\n";
const METADATA_TOPIC: &str = "version: 0\ntopic_id: AAAAAAAAAAAAAAAAAAAAAQ";

type Files = BTreeMap<PathBuf, Vec<u8>>;

/// One broker's files, in memory.
struct MemoryBroker {
    files: RefCell<Files>,
    unreadable: &'static str,
    is_running: bool,
}

impl MemoryBroker {
    fn new() -> Self {
        let files = [(CONFIG, OLD), ("/a/meta.properties", META), ("/b/meta.properties", META)];
        let files = files.map(|(path, text)| (path.into(), text.into())).into();
        Self { files: RefCell::new(files), unreadable: "", is_running: true }
    }

    fn put(&self, path: &str, text: &str) {
        self.files.borrow_mut().insert(path.into(), text.into());
    }

    fn apply(&self, edits: &[FileEdit]) {
        let mut files = self.files.borrow_mut();
        for FileEdit { path, content } in edits {
            files.retain(|other, _| !other.starts_with(path));
            files.extend(content.clone().map(|content| (path.clone(), content)));
        }
    }

    fn open(&self) -> EmbeddedBrokers<'_> {
        EmbeddedBrokers::new(self, BrokerCluster { id: "c".to_owned(), ..BrokerCluster::default() })
    }

    async fn switch(&self, target: SwitchTarget, file: &str) -> Result<BrokerTask, Failure> {
        let brokers = self.open();
        let order = SwitchOrder::new(target, &brokers.read_state(ID).await?, ConfigFile::new(file));
        let outcome = brokers.prepare_switch(ID, order).await?.run(Instant::now() + Duration::from_secs(30)).await?;
        match outcome {
            SwitchOutcome::Failed(failure) => Err(failure),
            _ => Ok(brokers.take_tasks().remove(0)),
        }
    }

    async fn plan_restart(&self, target: SwitchTarget, file: &str) -> BrokerEdit {
        let BrokerTask::Restart(edit) = self.switch(target, file).await.unwrap() else { panic!("not a restart") };
        edit
    }
}

#[async_trait(?Send)]
impl BrokerReader for MemoryBroker {
    fn locate_config(&self, _: NodeId) -> PathBuf {
        CONFIG.into()
    }

    async fn read_file(&self, _: NodeId, path: &Path) -> io::Result<Vec<u8>> {
        if path == Path::new(self.unreadable) {
            return Err(io::ErrorKind::PermissionDenied.into());
        }
        self.files.borrow().get(path).cloned().ok_or(io::ErrorKind::NotFound.into())
    }

    async fn list_folder(&self, _: NodeId, path: &Path) -> io::Result<Vec<String>> {
        let files = self.files.borrow();
        let names = files.keys().filter_map(|file| file.strip_prefix(path).ok()?.iter().next()?.to_str());
        Ok(names.map(str::to_owned).collect())
    }

    async fn is_running(&self, _: NodeId) -> io::Result<bool> {
        Ok(self.is_running)
    }
}

fn kraft_mode(replicas_to_check: &[&str]) -> SwitchTarget {
    let with_agent = !replicas_to_check.is_empty();
    SwitchTarget::KraftMode {
        with_agent,
        replicas_to_check: replicas_to_check.iter().map(ToString::to_string).collect(),
    }
}

#[tokio::test]
async fn the_way_back_restores_every_file_wherever_the_program_was_interrupted() {
    let original = MemoryBroker::new().files.take();
    let forward = MemoryBroker::new().plan_restart(kraft_mode(&[]), NEW).await.files;
    for applied in 0..=forward.len() {
        for undone in 0..5 {
            let broker = MemoryBroker::new();
            broker.apply(&forward[..applied]);
            broker.apply(&broker.plan_restart(kraft_mode(&[]), NEW).await.files);
            let state = broker.open().read_state(ID).await.unwrap();
            assert_eq!(state.file, ConfigFile::new(NEW));
            assert_eq!(state.unused_file.unwrap().file, ConfigFile::new(OLD));

            broker.put("/a/__cluster_metadata-0/partition.metadata", METADATA_TOPIC);
            broker
                .put("/b/meta.properties", "version=1\nnode.id=1\ncluster.id=c\ndirectory.id=AAAAAAAAAAAAAAAAAAAAZA\n");
            broker.apply(&broker.plan_restart(SwitchTarget::ZooKeeperMode, OLD).await.files[..undone]);
            broker.apply(&broker.plan_restart(SwitchTarget::ZooKeeperMode, OLD).await.files);
            assert_eq!(broker.files.take(), original, "after {applied} and {undone} files");
        }
    }
}

#[tokio::test]
async fn the_marks_count_only_once_they_are_read_back() {
    let broker = MemoryBroker::new();
    let brokers = broker.open();
    for _ in 0..2 {
        assert_eq!(brokers.lock_out_zookeeper_mode(ID).await.unwrap_err().exit(), ExitStatus::AwaitsOperator);
    }
    let Some(BrokerTask::Edit(edit)) = brokers.take_tasks().pop() else { panic!("not an edit") };
    broker.apply(&edit.files);
    brokers.lock_out_zookeeper_mode(ID).await.unwrap();
    assert_eq!(broker.files.borrow()[Path::new("/b/meta.properties")], b"version=1\nnode.id=1\ncluster.id=c\n");
}

#[tokio::test]
async fn log_directories_that_are_unreadable_missing_or_foreign_never_count_as_marked() {
    let unreadable = MemoryBroker { unreadable: "/b/meta.properties", ..MemoryBroker::new() };
    let missing = MemoryBroker::new();
    missing.put(CONFIG, "node.id=1\nlog.dirs=/elsewhere\n");
    let other_broker = MemoryBroker::new();
    other_broker.put("/b/meta.properties", "version=1\nnode.id=2\ncluster.id=c\n");
    let other_cluster = MemoryBroker::new();
    other_cluster.put("/b/meta.properties", "version=1\nnode.id=1\ncluster.id=d\n");
    for broker in [unreadable, missing, other_broker, other_cluster] {
        assert_eq!(broker.open().lock_out_zookeeper_mode(ID).await.unwrap_err().exit(), ExitStatus::Failed);
    }
}

#[tokio::test]
async fn a_broker_of_kafka_2_8_is_stopped_first_and_gets_its_files_only_if_its_replicas_have_their_ids() {
    let running = MemoryBroker::new();
    assert_eq!(running.switch(kraft_mode(&["t-0"]), NEW).await, Ok(BrokerTask::Stop(ID)));

    let stopped = MemoryBroker { is_running: false, ..MemoryBroker::new() };
    stopped.put("/a/t-0/0.log", "");
    assert_eq!(stopped.switch(kraft_mode(&["t-0"]), NEW).await.unwrap_err().exit(), ExitStatus::Blocked);
    stopped.put("/a/t-0/partition.metadata", "version: 0\ntopic_id: AAAAAAAAAAAAAAAAAAAAZA");
    let edit = stopped.plan_restart(kraft_mode(&["t-0"]), NEW).await;
    assert_eq!(edit.java_options, [format!("-javaagent:{CONFIG}.zk2kraft/agent.jar")]);
    assert_eq!(edit.files[0].content.as_deref(), Some(crate::agent::AGENT_JAR));
}

#[tokio::test]
async fn a_topic_with_the_name_of_the_metadata_log_is_not_removed() {
    let broker = MemoryBroker::new();
    broker.put("/a/__cluster_metadata-0/partition.metadata", "version: 0\ntopic_id: AAAAAAAAAAAAAAAAAAAAZA");
    let edit = broker.plan_restart(SwitchTarget::ZooKeeperMode, OLD).await;
    assert!(!edit.files.iter().any(|file| file.path.starts_with("/a")), "{edit:?}");
}

#[tokio::test]
async fn unread_metrics_and_a_leftover_log_are_findings() {
    let broker = MemoryBroker::new();
    broker.put("/a/__cluster_metadata-0/partition.metadata", METADATA_TOPIC);
    let brokers = broker.open();
    let found = brokers.read(ID).await.unwrap();
    let (machine, _) = InspectedFiles { found: &found, replicas_to_check: &BTreeSet::new() }.inspect(None, &[]).await;
    let facts = checks::ClusterFacts { machines: vec![machine], ..checks::ClusterFacts::default() };
    let codes = Vec::from_iter(checks::check_all(&facts).into_iter().map(|finding| finding.code));
    assert!(codes.contains(&Code::ClientsUnknown) && codes.contains(&Code::LogDirectory), "{codes:?}");
}
