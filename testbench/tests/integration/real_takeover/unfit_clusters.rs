//! The blockers that need a cluster of their own, because their cause is in the brokers or in ZooKeeper. As in
//! `entrances`, each is taken through the entrances of its action. The controller is embedded, so that the verbs and
//! the library ask the same one.

use std::fs;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use control_protocol::roll::{RollObstacle, RollQuestion};
use controller_engine::control::ControlServer;
use controller_engine::{Controller, ControllerOptions, TakeoverRequest};
use data_directory::data_dir::DataDir;
use diagnostics::{Code, ExitStatus, Failure};
use futures::{FutureExt as _, StreamExt as _, stream};
use kafka_config::Properties;
use kafka_config::controller_config::ControllerConfig;
use kafka_protocol::messages::ApiKey;
use local_process::free_port;
use metadata_core::id::NodeId;
use stand_ins::stand_in::{FaultBehaviour, FaultTrigger};
use zk_session::{ZkAcl, ZkAclEntry, ZkOp, ZkPermissions};

use self::ClusterDefect::{BrokerLines, Deleted, ReadOnly, Refusing, Script, Topic, VersionsUpTo, Znode};
use self::RefusedAction::{Migration, Permit, Restart, RestartOnMachine, Start, Takeover};
use super::entrances::{RESTARTS, find_open_starts};
use super::machines::ClusterMachines;
use super::old_cluster::{BROKERS, CONTROLLER, OldCluster, until};

/// What is wrong with a cluster.
#[derive(Clone, Copy)]
enum ClusterDefect {
    /// Every broker runs with these lines in its file.
    BrokerLines(&'static str),
    /// This script has changed the files. The brokers run with theirs as it leaves them.
    Script(&'static str),
    /// Brokers announce no later version of any request: 13 makes them Kafka 3.4, and 15 Kafka 3.5.
    VersionsUpTo(i16),
    /// Every broker answers this request with an error.
    Refusing(ApiKey),
    /// The znode with this path has this data.
    Znode(&'static str, &'static str),
    /// The same, and no client may change it.
    ReadOnly(&'static str, &'static str),
    /// The znode with this path is gone.
    Deleted(&'static str),
    /// Broker 1 has a topic with this name and these configs.
    Topic(&'static str, &'static str),
}

/// What a blocker prevents, which decides the entrances.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum RefusedAction {
    /// The start of a controller.
    Start,
    /// The takeover by `migrate`. The controller can't see the blocker, because it looks at no machine.
    Migration,
    /// The takeover, by any entrance.
    Takeover,
    /// A restart by any entrance, because the controller gives no permit.
    Permit,
    /// A restart by `migrate`. The defect arises after the takeover, which it would prevent.
    Restart,
    /// A restart by `migrate`, because of the broker's machine.
    RestartOnMachine,
}

/// A blocker, what it prevents, its cause, and words of its refusal.
type BlockerRow = (Code, RefusedAction, &'static [ClusterDefect], &'static str);

const OTHER_CERTIFICATE: &str = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=other \
        -addext subjectAltName=DNS:other -keyout key -out certificate 2>/dev/null
    cat key certificate > own.pem
    printf '%s\\n' listener.security.protocol.map=CONTROLLER:SSL,PLAINTEXT:PLAINTEXT ssl.keystore.type=PEM \
        ssl.keystore.location=$PWD/own.pem >> kafka.properties";

const OPEN_RELAY: &str = r#"port=$(sed -n 's/^zk2kraft.relay.*://p' controller.properties)
    sed -i "/^listeners/s|\$|,PLAINTEXT://0.0.0.0:$port|" controller.properties
    sed -i '/^first_port/a listen_host = "0.0.0.0"' zk2kraft.toml"#;

const HIDDEN_SECRET: &str = "echo delegation.token.secret.key=a | tee -a broker-?.properties controller.properties >> secrets/controllers.properties";

/// Any Java can load this class, so the trial begins. Its controller ends at once.
const OWN_AUTHORIZER: &str = r#"echo '"authorizer.class.name" = "sun.security.tools.keytool.Main"' >> zk2kraft.toml
    sed -i "/^user/s/kafka/$(id -un)/" zk2kraft.toml"#;

const OTHER_MARKER: &str = r#"{"version":0,"kraft_controller_id":4000,"kraft_controller_epoch":9,"kraft_metadata_offset":70,"kraft_metadata_epoch":9}"#;
const OTHER_CONTROLLER: &str = r#"{"version":2,"brokerid":4000,"timestamp":"1","kraftControllerEpoch":9}"#;

const OLD_PROTOCOL: ClusterDefect = BrokerLines("inter.broker.protocol.version=2.8");
const TAKEN_NAME: ClusterDefect = BrokerLines(
    "listeners=PLAINTEXT://:9092,CONTROLLER://:9093\nlistener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT",
);

/// The takeover waits a minute for some causes to pass. Those rows come first, so that the others run meanwhile.
const ROWS: &[BlockerRow] = &[
    (Code::BrokerAbsent, Takeover, &[Deleted("/brokers/ids/2")], "is not in /brokers/ids"),
    (Code::RegistrationUnreadable, Takeover, &[Znode("/brokers/ids/3", "odd")], "can't be parsed"),
    (Code::BrokersSilent, Takeover, &[Refusing(ApiKey::ApiVersions)], "responds to ApiVersions with error"),
    (Code::MetadataVersion, Takeover, &[VersionsUpTo(15)], "zk2kraft.metadata.version=3.7-IV3"),
    (Code::MigrationUnderWay, Takeover, &[Znode("/controller", OTHER_CONTROLLER)], "another log"),
    (Code::MigrationLeft, Takeover, &[Znode("/migration", OTHER_MARKER)], "another migration"),
    (Code::AccessDenied, Takeover, &[ReadOnly("/config/clients/a", r#"{"version":1,"config":{}}"#)], "may write there"),
    (Code::DeletionStuck, Takeover, &[Topic("a", ""), Znode("/admin/delete_topics/a", "")], "still being deleted"),
    (Code::ZnodeUnreadable, Takeover, &[Znode("/config/clients/odd", "{")], "/config/clients/odd"),
    (Code::VendorFeature, Takeover, &[BrokerLines("confluent.tier.enable=true")], "object store"),
    (Code::BrokerTooOld, Takeover, &[VersionsUpTo(1)], "Kafka 2.0 or older"),
    (Code::DescribeDenied, Takeover, &[Refusing(ApiKey::DescribeConfigs)], "refuses DescribeConfigs"),
    (Code::BrokerProtocol, Takeover, &[BrokerLines("inter.broker.protocol.version=2.7")], "have no topic ids"),
    (Code::MessageFormat, Takeover, &[OLD_PROTOCOL, BrokerLines("log.message.format.version=0.10.2")], "leader epochs"),
    (Code::ControlPlaneListener, Takeover, &[BrokerLines("control.plane.listener.name=A")], "no controller at that"),
    (
        Code::BrokerLogin,
        Takeover,
        &[BrokerLines("security.inter.broker.protocol=SSL\nssl.client.auth=required")],
        "mTLS only",
    ),
    (Code::AuthorizerUnknown, Takeover, &[BrokerLines("authorizer.class.name=a.B")], "do what it may refuse"),
    (Code::ZnodesOpen, Takeover, &[BrokerLines("zookeeper.set.acl=true")], "every client of ZooKeeper"),
    (Code::ConnectionLimits, Takeover, &[BrokerLines("max.connections.per.ip=50")], "limited to 50"),
    (
        Code::RelayExposed,
        Takeover,
        &[BrokerLines("listeners=PLAINTEXT://localhost:9092"), Script(OPEN_RELAY)],
        "to the network",
    ),
    (Code::SettingUnverified, Takeover, &[Script(HIDDEN_SECRET)], "don't reveal"),
    (
        Code::BrokersDisagree,
        Takeover,
        &[Script("echo default.replication.factor=2 >> broker-1.properties")],
        "only one value",
    ),
    (Code::SettingDiffers, Takeover, &[BrokerLines("num.partitions=6")], "6 on the brokers"),
    (Code::PluginNotLoaded, Takeover, &[BrokerLines("create.topic.policy.class.name=a.B")], "is a Java class"),
    (Code::ControllerListenerName, Takeover, &[TAKEN_NAME], "will call the controllers' listener"),
    (Code::SettingDiffers, Restart, &[BrokerLines("delegation.token.secret.key=a")], "would not act on"),
    (Code::ControllerListenerName, Restart, &[TAKEN_NAME], "will call the controllers' listener"),
    (Code::TopicNameReserved, Permit, &[Topic("__cluster_metadata", "")], "under that name"),
    (Code::TopicConfigRefused, Permit, &[Topic("a", r#""segment.bytes":"14""#)], "segment.bytes"),
    (Code::ConfigRenamed, Permit, &[Topic("a", r#""message.timestamp.difference.max.ms":"9""#)], "no such limit"),
    (
        Code::AgentUnusable,
        RestartOnMachine,
        &[VersionsUpTo(13), Script("sed -i /^agent/d zk2kraft.toml")],
        "lacks brokers.agent",
    ),
    (Code::AuthorizerMissing, Start, &[Script("sed -i /^authorizer/d kafka.properties")], "would not enforce them"),
    (Code::ControllerCertificate, Start, &[Script(OTHER_CERTIFICATE)], "does not name 127.0.0.1"),
    (Code::TopicIdMissing, Migration, &[Topic("a", ""), Script("mkdir logs-1/a-0")], "no partition.metadata"),
    (Code::FileMissing, Migration, &[Script("echo odd > secrets/127.0.0.1-quorum.pem")], "controllers need it"),
    (Code::PluginTestFailed, Migration, &[Script(OWN_AUTHORIZER)], "in a smoke test"),
];

/// How many clusters run at the same time. Each runs many shell scripts, so more of them would starve the other tests.
const AT_ONCE: usize = 3;

/// How often a verb is run again if it is blocked for another reason.
const REPEATS_MAX: usize = 2;

/// The check with which `migrate` begins takes seconds, and lists every blocker. So it gets the defects of several rows
/// at once, in groups in which none hides another.
const CHECKED_TOGETHER: [&[Code]; 5] = {
    use Code::*;
    [
        &[
            VendorFeature,
            MessageFormat,
            BrokerProtocol,
            ControlPlaneListener,
            BrokerLogin,
            AuthorizerUnknown,
            ZnodesOpen,
            ConnectionLimits,
            RelayExposed,
            SettingUnverified,
            SettingDiffers,
            BrokersDisagree,
            PluginNotLoaded,
            MetadataVersion,
            TopicIdMissing,
        ],
        &[
            ControllerListenerName,
            BrokerTooOld,
            BrokerAbsent,
            RegistrationUnreadable,
            TopicNameReserved,
            AccessDenied,
            PluginTestFailed,
        ],
        &[DescribeDenied, ZnodeUnreadable, DeletionStuck, FileMissing, AgentUnusable, MigrationLeft],
        &[BrokersSilent, TopicConfigRefused, AuthorizerMissing, MigrationUnderWay],
        &[ConfigRenamed],
    ]
};

/// Whether this blocker is caused here.
pub(crate) fn is_caused(code: Code) -> bool {
    ROWS.iter().any(|(caused, ..)| *caused == code)
}

/// A cluster with its machines, and with the file and the data directory of a controller.
struct ClusterUnderTest<'a> {
    old: &'a OldCluster,
    machines: ClusterMachines<'a>,
    data_dir: DataDir,
}

fn read_options(old: &OldCluster) -> (ControllerOptions, ControllerConfig) {
    let config = ControllerConfig::read(&old.cluster.file("controller.properties")).unwrap();
    (ControllerOptions::from_config(&config).unwrap(), config)
}

const SUCCEEDED: &str = "it has succeeded";

/// What a call of the library has done, unless it has refused with these words.
fn report_open_call<T>(name: &str, result: Result<T, Failure>, words: &str) -> Option<String> {
    match result {
        Err(failure) if failure.exit() == ExitStatus::Blocked && format!("{failure:#}").contains(words) => None,
        Err(failure) => Some(format!("Controller::{name}: {failure:#}")),
        Ok(_) => Some(format!("Controller::{name}: {SUCCEEDED}")),
    }
}

impl<'a> ClusterUnderTest<'a> {
    async fn lay_out(old: &'a OldCluster) -> Self {
        let listener = format!("listeners=CONTROLLER://127.0.0.1:{}", free_port().unwrap());
        let relay = format!("zk2kraft.relay.plaintext={CONTROLLER}@{}", old.controller_at);
        old.cluster.controller_arguments(&[&listener, &relay]);
        let (options, config) = read_options(old);
        let id = old.cluster.manifest.cluster_id.clone();
        let data_dir =
            DataDir::prepare_async(config.data_dir, config.node_id, id, options.metadata_version).await.unwrap();
        let machines = ClusterMachines::lay_out(&old.cluster).await;
        machines
            .run_script("mkdir -m 700 secrets; grep ^password kafka.properties > secrets/controllers.properties")
            .await;
        Self { old, machines, data_dir }
    }

    async fn cause(&self, defects: &[ClusterDefect]) {
        let OldCluster { cluster, brokers, .. } = self.old;
        let session = cluster.session().await;
        let write = async |op| drop(session.multi(vec![op]).await.unwrap());
        let create =
            async |path: &str, data: &str| write(ZkOp::create(path, data.to_owned(), ZkAcl::world_all())).await;
        for defect in defects {
            match *defect {
                BrokerLines(lines) => {
                    self.machines.run_script(&format!("echo '{lines}' | tee -a broker-?.properties >/dev/null")).await;
                }
                Script(script) => self.machines.run_script(script).await,
                VersionsUpTo(version) => brokers.limit_versions(version),
                Refusing(request) => {
                    let fault = FaultTrigger { request, how: FaultBehaviour::Refused };
                    for id in 1..=BROKERS {
                        brokers.set_fault(id, Some(fault));
                    }
                }
                Znode(path, data) => match session.exists(path).await.unwrap() {
                    Some(_) => write(ZkOp::set_data(path, data, None)).await,
                    None => create(path, data).await,
                },
                ReadOnly(path, data) => {
                    let entry =
                        ZkAclEntry { permissions: ZkPermissions::READ, scheme: "world".into(), id: "anyone".into() };
                    write(ZkOp::create(path, data, ZkAcl::new(vec![entry]))).await;
                }
                Deleted(path) => write(ZkOp::delete(path, None)).await,
                Topic(name, configs) => {
                    let topic = r#"{"version":3,"topic_id":"EjRWeBI0RniCNFZ4EjRWeQ","partitions":{"0":[1]}}"#;
                    let state = r#"{"version":1,"leader":1,"leader_epoch":0,"controller_epoch":1,"isr":[1]}"#;
                    for (below, data) in
                        [("", topic), ("/partitions", ""), ("/partitions/0", ""), ("/partitions/0/state", state)]
                    {
                        create(&format!("/brokers/topics/{name}{below}"), data).await;
                    }
                    create(&format!("/config/topics/{name}"), &format!(r#"{{"version":1,"config":{{{configs}}}}}"#))
                        .await;
                }
            }
        }
        for id in 1..=BROKERS {
            brokers.set_file(id, Properties::read(&cluster.file(&format!("broker-{id}.properties"))).unwrap());
        }
    }

    /// Returns once the controller has looked at the cluster, because the takeover waits only ten seconds for that.
    async fn start_controller(&self) -> (Arc<Controller>, ControlServer) {
        let (options, _) = read_options(self.old);
        let controller = Arc::new(Controller::start(options, self.data_dir.clone()).await.unwrap());
        let server = ControlServer::start(&self.data_dir.path, Arc::<Controller>::clone(&controller)).unwrap();
        let status = controller.watch();
        until("the controller has looked at the cluster", async || {
            let now = status.borrow();
            now.assessment.is_some() || controller_engine::explain_stop(&now).is_some()
        })
        .await;
        (controller, server)
    }

    /// What a verb has printed, unless it has refused with these words.
    async fn report_open_verb(&self, line: &str, words: &str) -> Option<String> {
        let mut ended = self.machines.run_verb(line).await;
        // On a busy machine the controller may not have its answers in time, and refuses for that. A success is never
        // repeated.
        for _ in 0..REPEATS_MAX {
            if ended.code == Some(3) && !ended.stdout.contains(words) {
                ended = self.machines.run_verb(line).await;
            }
        }
        let is_refused = matches!(ended.code, Some(1 | 3)) && ended.stdout.contains(words);
        (!is_refused).then(|| format!("{line}: {}", ended.stdout))
    }

    async fn report_open_dry_run(&self, words: &str) -> Option<String> {
        report_open_call("check_takeover", self.old.cluster.check_takeover().await, words)
    }

    async fn find_open_takeovers(&self, controller: &Controller, words: &str) -> Vec<String> {
        let session = self.old.cluster.session().await;
        let read_epoch = async || session.get_data("/controller_epoch").await.unwrap().data;
        let before = read_epoch().await;
        let mut open = self.report_open_dry_run(words).await;
        // On a busy machine the controller may not have its answers in time, and refuses for that.
        for _ in 0..REPEATS_MAX {
            if open.as_ref().is_some_and(|outcome| !outcome.ends_with(SUCCEEDED)) {
                open = self.report_open_dry_run(words).await;
            }
        }
        let mut open = Vec::from_iter(open);
        open.extend(report_open_call(
            "take_over_checked",
            controller.take_over_checked(TakeoverRequest::default()).await,
            words,
        ));
        open.extend((read_epoch().await != before).then(|| "one of them: the controller role has moved".to_owned()));
        open
    }

    async fn find_open_restarts(
        &self,
        controller: &Controller,
        (_, action, defects, words): BlockerRow,
    ) -> Vec<String> {
        controller.take_over_checked(TakeoverRequest::default()).await.unwrap();
        self.old.brokers.keep_up();
        let question = RollQuestion {
            among: [NodeId(1)].into(),
            accepted: "TOO_FEW_REPLICAS:*".parse().unwrap(),
            ..RollQuestion::default()
        };
        until("only a blocker can hold a restart back", async || {
            controller.assess_roll(&question).await.is_ok_and(|roll| {
                roll.list_obstacles().iter().all(|obstacle| matches!(obstacle, RollObstacle::StartBlocked(_)))
            })
        })
        .await;
        let mut open = Vec::new();
        if action == Permit {
            open.extend(report_open_call("allow_restart", controller.allow_restart(question, "a", None).await, words));
        }
        if action == Restart {
            self.cause(defects).await;
        }
        self.machines.allow_installation().await;
        for entrance in RESTARTS {
            open.extend(self.report_open_verb(&format!("{entrance} --accept=TOO_FEW_REPLICAS:*"), words).await);
        }
        let has_begun = !self.machines.read_stopped().is_empty();
        open.extend(has_begun.then(|| "one of them: the restart has begun".to_owned()));
        open
    }
}

/// The entrances that allow the action of a row, or refuse it for another reason.
async fn find_open_entrances(row @ (_, action, defects, words): BlockerRow) -> Vec<String> {
    let old = OldCluster::start(4, 0).await;
    let cluster = ClusterUnderTest::lay_out(&old).await;
    cluster.cause(if action == Restart { &[] } else { defects }).await;
    if action == Start {
        fs::remove_dir_all(old.cluster.data_dir()).unwrap();
        return find_open_starts(&old, &[], words).await;
    }
    let (controller, _server) = cluster.start_controller().await;
    let open = match action {
        Takeover => cluster.find_open_takeovers(&controller, words).await,
        _ => cluster.find_open_restarts(&controller, row).await,
    };
    controller.stop().await.unwrap();
    open
}

#[tokio::test(flavor = "multi_thread")]
async fn every_unfit_cluster_is_refused_at_every_entrance() {
    let rows = stream::iter(ROWS.iter().filter(|row| row.1 != Migration)).map(async |row @ (code, action, ..)| {
        // A row that fails must not hide the others.
        let open = AssertUnwindSafe(find_open_entrances(*row)).catch_unwind().await;
        let open = open.unwrap_or_else(|_| vec!["its preparation: see the panic above".to_owned()]);
        open.iter().map(|entrance| format!("{code:?} ({action:?}) at {entrance}")).collect::<Vec<_>>()
    });
    let open = rows.buffer_unordered(AT_ONCE).concat().await;
    assert!(open.is_empty(), "{}", open.join("\n"));
}

/// The fake machines have blockers of their own, such as missing replicas, so the exit code alone would prove nothing.
#[tokio::test(flavor = "multi_thread")]
async fn migrate_counts_each_defect_among_its_blockers() {
    for (code, ..) in ROWS.iter().filter(|row| row.1 != Start) {
        assert!(CHECKED_TOGETHER.concat().contains(code), "{code:?} is in no group");
    }
    for codes in CHECKED_TOGETHER {
        let old = OldCluster::start(4, 0).await;
        let cluster = ClusterUnderTest::lay_out(&old).await;
        let rows = codes.iter().map(|code| ROWS.iter().find(|row| row.0 == *code).unwrap());
        cluster.cause(&rows.clone().flat_map(|row| row.2).copied().collect::<Vec<_>>()).await;
        let (controller, _server) = cluster.start_controller().await;
        let ended = cluster.machines.run_verb("migrate --dry-run").await;
        // For some causes the check has other words than the controller.
        let is_listed = |(code, action, _, words): &BlockerRow| {
            ended.stderr.contains(&format!("blocker  {}  ", code.name()))
                && (*action != Migration || ended.stderr.contains(words))
        };
        let missed: Vec<_> = rows.filter(|row| !is_listed(row)).map(|row| row.0).collect();
        assert!(ended.code == Some(3) && missed.is_empty(), "{missed:?}: {}", ended.stderr);
        controller.stop().await.unwrap();
    }
}
