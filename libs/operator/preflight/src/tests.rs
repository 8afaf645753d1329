use std::assert_matches;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use checks::{BrokerFile, ClusterFacts, ControllerFacts, Finding, MigrationProcedure, check_all, group_findings};
use controller_engine::cluster_check::read_image;
use diagnostics::{Code, Severity};
use kafka_config::controller_config::QuorumConfig;
use kafka_config::{BrokerConfig, Properties};
use kafka_wire::client::{BrokerSettings, ChannelSecurity};
use metadata_core::id::NodeId;
use metadata_core::metadata_version::MetadataVersion;
use zk_session::config::ZkSettings;
use zk_session::fake::FakeZooKeeper;
use zk_session::{ZkAcl, ZkAclEntry, ZkOp, ZkPermissions};
use znodes::backup::ZkBackup;

use super::*;

const HEALTHY: &str = include_str!("../../../kafka/znodes/testdata/captured/kafka-3.9.2.jsonl");

/// A ZooKeeper with what a real cluster wrote.
struct CapturedCluster {
    zookeeper: ZooKeeperTarget,
    server: FakeZooKeeper,
}

impl CapturedCluster {
    fn healthy() -> Self {
        let backup = ZkBackup::parse(HEALTHY).unwrap();
        let server = FakeZooKeeper::holding(&backup);
        let secret = &backup.origin.password_encoder_secret;
        let text = format!("zookeeper.connect=fake:1\npassword.encoder.secret={secret}\n");
        let settings = ZkSettings::from_properties(&Properties::parse(&text).unwrap(), &|_| Ok(String::new())).unwrap();
        Self { zookeeper: ZooKeeperTarget { settings, connector: Arc::new(server.connector()) }, server }
    }

    async fn facts(&self, file: Option<&str>) -> ClusterFacts {
        let files = file.map(broker_file).into_iter().collect();
        gather(&self.zookeeper, &controllers(""), files, &ChannelSecurity::default()).await.unwrap().facts
    }

    async fn found(&self, file: &str) -> Vec<Finding> {
        check_all(&self.facts(Some(file)).await)
    }
}

fn broker_file(text: &str) -> BrokerFile {
    BrokerFile { name: "server.properties".to_owned(), config: BrokerConfig::parse(text).unwrap() }
}

/// Controllers with these lines in their file. They do without an authorizer on purpose.
fn controllers(lines: &str) -> ControllerFacts {
    let file = Properties::parse(&format!("authorizer.class.name=\n{lines}")).unwrap();
    ControllerFacts {
        ids: [NodeId(3000)].into(),
        ..controller_engine::describe_controllers(&QuorumConfig::of(file).unwrap()).unwrap()
    }
}

fn codes(found: &[Finding]) -> BTreeSet<Code> {
    found.iter().map(|finding| finding.code).collect()
}

/// The only findings in the captured cluster, which has them on purpose.
const OF_HEALTHY: [Code; 8] = [
    Code::BrokerListOpen,
    Code::BrokerNotAsked,
    Code::ConfigGone,
    Code::ListenerUnreachable,
    Code::NotCopied,
    Code::SecretReadable,
    Code::SessionChanges,
    Code::TooFewReplicas,
];

/// Deletes the state of some partition. Returns its path, and the write that puts it back.
fn remove_partition_state(server: &FakeZooKeeper) -> (String, ZkOp) {
    let (path, node) = server.dump().into_iter().find(|(path, _)| path.ends_with("/partitions/0/state")).unwrap();
    server.foreign(vec![ZkOp::delete(&path, None)]).unwrap();
    let creation = ZkOp::create(&path, node.data, node.acl);
    (path, creation)
}

#[tokio::test(start_paused = true)]
async fn a_partition_whose_state_is_written_late_is_no_problem() {
    let cluster = CapturedCluster::healthy();
    let facts = cluster.facts(None).await;
    let (_, creation) = remove_partition_state(&cluster.server);
    let slow_controller = async {
        tokio::time::sleep(Duration::from_millis(200)).await;
        cluster.server.foreign(vec![creation]).unwrap();
    };
    let (read, ()) = tokio::join!(read_image(&cluster.zookeeper, "cluster", &facts), slow_controller);
    let (image, problems) = read.unwrap();
    assert_eq!(problems, []);
    assert!(image.is_some());
}

#[tokio::test(start_paused = true)]
async fn a_second_reading_that_fails_is_reported() {
    let cluster = CapturedCluster::healthy();
    let mut found =
        gather(&cluster.zookeeper, &controllers(""), Vec::new(), &ChannelSecurity::default()).await.unwrap();
    found.facts.log_directories.strays.push((NodeId(1), "passing-0".to_owned()));
    let (state, _) = remove_partition_state(&cluster.server);
    second_reading::confirm_differences(&cluster.zookeeper, None, &mut found).await.unwrap();
    let named: Vec<_> = found.facts.zookeeper.problems.iter().map(|problem| &problem.path).collect();
    assert_eq!(named, [&state]);
}

#[tokio::test(start_paused = true)]
async fn each_planted_defect_is_named_by_its_code_and_a_healthy_cluster_by_none() {
    let healthy = CapturedCluster::healthy();
    let found = healthy.found("node.id=0").await;
    assert!(codes(&found).is_subset(&OF_HEALTHY.into()), "{found:#?}");

    let marker = r#"{"version":0,"kraft_controller_id":3000,"kraft_controller_epoch":2,"kraft_metadata_offset":900,"kraft_metadata_epoch":2}"#;
    let kraft = r#"{"version":2,"brokerid":3000,"timestamp":"1","kraftControllerEpoch":4}"#;
    let topic = |partitions: &str, more: &str| {
        format!(r#"{{"version":3,"topic_id":"EjRWeBI0RniCNFZ4EjRWeQ","partitions":{{"0":{partitions}}},{more}}}"#)
    };
    let still = r#""adding_replicas":{},"removing_replicas":{}"#;
    let state = |leader: i32, isr: &str| {
        format!(r#"{{"version":1,"leader":{leader},"leader_epoch":3,"controller_epoch":1,"isr":{isr}}}"#)
    };
    let config = |config: &str| format!(r#"{{"version":1,"config":{{{config}}}}}"#);
    let planted = |topic: String, state: String, config: String| {
        vec![
            ("/brokers/topics/planted", topic),
            ("/brokers/topics/planted/partitions", String::new()),
            ("/brokers/topics/planted/partitions/0", String::new()),
            ("/brokers/topics/planted/partitions/0/state", state),
            ("/config/topics/planted", config),
        ]
    };
    let rows = [
        (Code::BrokerAbsent, planted(topic("[77]", still), state(77, "[77]"), config(""))),
        (Code::MigrationLeft, vec![("/migration", marker.to_owned())]),
        (Code::MigrationLeft, vec![("/migration", "null".to_owned())]),
        (Code::MigrationLeft, vec![("/migration", r#"{"version":0}"#.to_owned())]),
        (Code::NodeIdTaken, vec![("/brokers/ids/3000", String::new())]),
        (Code::Orphaned, vec![("/brokers/ids/78", String::new())]),
        (Code::RegistrationUnreadable, vec![("/brokers/ids/78", "odd".to_owned())]),
        // As brokers write it below 2.7-IV0.
        (Code::BrokerProtocol, vec![("/brokers/ids/78", r#"{"version":4,"jmx_port":-1,"endpoints":[]}"#.to_owned())]),
        (Code::TopicConfigRefused, planted(topic("[0]", still), state(0, "[0]"), config(r#""segment.bytes":"14""#))),
        (Code::ZnodeUnreadable, planted("odd".to_owned(), state(0, "[0]"), config(""))),
        (
            Code::NotCopied,
            vec![(
                "/admin/reassign_partitions",
                r#"{"version":1,"partitions":[{"topic":"audit-log","partition":0,"replicas":[0]}]}"#.to_owned(),
            )],
        ),
        (
            Code::DynamicProtocolMap,
            vec![("/config/brokers/1", config(r#""listener.security.protocol.map":"PLAINTEXT:PLAINTEXT""#))],
        ),
        (Code::DeletionStuck, vec![("/admin/delete_topics/audit-log", String::new())]),
        (Code::OldConsumers, vec![("/consumers/billing", String::new())]),
        (Code::ZookeeperShared, vec![("/solr", String::new())]),
        (Code::PartitionOffline, planted(topic("[0]", still), state(-1, "[0]"), config(""))),
        (Code::PartitionUnderReplicated, planted(topic("[0,1]", still), state(0, "[0]"), config(""))),
        (
            Code::ReassignmentUnderWay,
            planted(
                topic("[0,1]", r#""adding_replicas":{"0":[1]},"removing_replicas":{}"#),
                state(0, "[0,1]"),
                config(""),
            ),
        ),
        (Code::ConfigGone, planted(topic("[0]", still), state(0, "[0]"), config(r#""message.format.version":"2.4""#))),
        (
            Code::VendorFeature,
            planted(topic("[0]", still), state(0, "[0]"), config(r#""confluent.tier.enable":"true""#)),
        ),
        (Code::VendorFeature, planted(topic("[0,1]", r#""observers":{"0":[1]}"#), state(0, "[0]"), config(""))),
        (Code::Unsupported, planted(topic("[0]", still), state(0, "[0]"), config(r#""team":"billing""#))),
    ];
    for (code, defect) in rows {
        let cluster = CapturedCluster::healthy();
        let make = defect.into_iter().map(|(path, data)| ZkOp::create(path, data, ZkAcl::world_all()));
        cluster.server.foreign(make.collect()).unwrap();
        let found = cluster.found("node.id=0").await;
        assert!(codes(&found).contains(&code), "{code:?}: {found:#?}");
        assert!(
            found
                .iter()
                .filter(|finding| finding.severity == Severity::Blocker)
                .all(|finding| !finding.remedy.is_empty()),
            "{found:#?}"
        );
    }
    let governed = CapturedCluster::healthy();
    governed.server.foreign(vec![ZkOp::set_data("/controller", kraft, None)]).unwrap();
    assert!(codes(&governed.found("node.id=0").await).contains(&Code::MigrationUnderWay));
}

#[tokio::test(start_paused = true)]
async fn a_deletion_is_stuck_in_a_cluster_without_a_controller() {
    let cluster = CapturedCluster::healthy();
    let mark = ZkOp::create("/admin/delete_topics/audit-log", "", ZkAcl::world_all());
    cluster.server.foreign(vec![mark, ZkOp::delete("/controller", None)]).unwrap();
    assert!(codes(&cluster.found("node.id=0").await).contains(&Code::DeletionStuck));
}

#[tokio::test(start_paused = true)]
async fn what_others_ran_into_is_found() {
    let id = "EjRWeBI0RniCNFZ4EjRWeQ";
    let topic = |json: &str| vec![("/brokers/topics/t", json.to_owned())];
    let whole = |replicas: &str, isr: &str, config: &str| {
        let assignment = format!(
            r#"{{"version":3,"topic_id":"{id}","partitions":{{"0":{replicas}}},"adding_replicas":{{}},"removing_replicas":{{}}}}"#
        );
        vec![
            ("/brokers/topics/t", assignment),
            ("/brokers/topics/t/partitions", String::new()),
            ("/brokers/topics/t/partitions/0", String::new()),
            (
                "/brokers/topics/t/partitions/0/state",
                format!(r#"{{"version":1,"leader":1,"leader_epoch":3,"controller_epoch":1,"isr":{isr}}}"#),
            ),
            ("/config/topics/t", format!(r#"{{"version":1,"config":{{{config}}}}}"#)),
        ]
    };
    let healthy = CapturedCluster::healthy().found("node.id=0").await;
    for (case, planted, code) in [
        (
            "an ACL for a name with a slash",
            vec![
                ("/kafka-acl/Group/team", String::new()),
                ("/kafka-acl/Group/team/app", r#"{"version":1,"acls":[]}"#.to_owned()),
            ],
            Code::ZnodeUnreadable,
        ),
        ("CMAK has dropped the topic's id", topic(r#"{"version":1,"partitions":{"0":[1]}}"#), Code::ZnodeUnreadable),
        (
            "a retention below what Kafka takes",
            whole("[1]", "[1]", r#""delete.retention.ms":"-1""#),
            Code::ZnodeUnreadable,
        ),
        ("a value of an old tool", whole("[1]", "[1]", r#""message.timestamp.type":"boom""#), Code::ZnodeUnreadable),
        ("a broker twice among the replicas", whole("[1,1]", "[1]", ""), Code::ZnodeUnreadable),
        ("more in-sync replicas than replicas", whole("[1]", "[1,2]", ""), Code::NotCopied),
        ("a topic that is half deleted", topic(""), Code::ZnodeUnreadable),
        (
            "an access list of a kind that this Kafka does not know",
            vec![("/kafka-acl/Planet", String::new()), ("/kafka-acl/Planet/mars", "{}".to_owned())],
            Code::NotCopied,
        ),
    ] {
        let cluster = CapturedCluster::healthy();
        let make = planted.into_iter().map(|(path, data)| ZkOp::create(path, data, ZkAcl::world_all()));
        cluster.server.foreign(make.collect()).unwrap();
        let found = cluster.found("node.id=0").await;
        let new: Vec<_> = found.into_iter().filter(|finding| !healthy.contains(finding)).collect();
        assert!(codes(&new).contains(&code), "{case}: {new:#?}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_metadata_version_must_suit_every_broker() {
    let mut facts = CapturedCluster::healthy().facts(Some("log.dirs=/nowhere/a,/nowhere/b")).await;
    use kafka_config::BrokerRelease::{V2_1, V3_5, V3_9};
    let fits = "3.7-IV3";
    facts.brokers.releases = [(NodeId(0), V3_5), (NodeId(1), V2_1), (NodeId(2), V3_9)].into();
    let found = check_all(&facts);
    let told = |code| {
        found.iter().filter(|finding| finding.code == code).map(|finding| finding.remedy.as_str()).collect::<Vec<_>>()
    };
    assert_eq!(told(Code::MetadataVersion), [format!("set zk2kraft.metadata.version={fits} in the controllers' file")]);
    assert_eq!((told(Code::BrokerTooOld).len(), told(Code::BrokerIdGenerated).len()), (1, 1));
    facts.controllers.metadata_version = MetadataVersion::V3_6_IV1;
    assert!(check_all(&facts).iter().any(|finding| finding.cause.contains("several log.dirs")));
}

#[tokio::test(start_paused = true)]
async fn a_message_format_without_leader_epochs_holds_restarts_back_while_a_broker_obeys_it() {
    let cluster = CapturedCluster::healthy();
    let config = br#"{"version":1,"config":{"message.format.version":"0.10.2"}}"#;
    cluster.server.foreign(vec![ZkOp::set_data("/config/topics/audit-log", config.to_vec(), None)]).unwrap();
    let mut facts = cluster.facts(None).await;
    for (protocol, is_refused) in [((2, 8), true), ((3, 0), false)] {
        let version = kafka_config::ProtocolVersion(protocol.0, protocol.1);
        facts.brokers.protocols = facts.brokers.running.iter().map(|id| (*id, version)).collect();
        let found = checks::check(checks::CheckOccasion::Permit, &facts);
        assert_eq!(codes(&found).contains(&Code::MessageFormat), is_refused, "{protocol:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn settings_of_brokers_are_looked_at_too() {
    let file = "broker.id=1\nnum.io.threads=many\ncreate.topic.policy.class.name=a.Policy\nconnections.max.idle.ms=1\nzookeeper.connect=z\nauthorizer.class.name=a.Own\n";
    let found = CapturedCluster::healthy().found(file).await;
    for code in [
        Code::PluginNotLoaded,
        Code::SettingIgnored,
        Code::SettingGone,
        Code::AuthorizerUnknown,
        Code::BrokerConfigRefused,
    ] {
        let of = found.iter().find(|finding| finding.code == code).unwrap();
        assert_eq!(of.subject.to_string(), "server.properties");
    }
}

/// A broker in ZooKeeper mode prepares a new directory itself.
#[tokio::test(start_paused = true)]
async fn a_new_disk_is_named_before_the_restart() {
    let data = tempfile::tempdir().unwrap();
    let old = data.path().join("old");
    let new = data.path().join("new");
    std::fs::create_dir(&old).unwrap();
    std::fs::write(old.join("meta.properties"), "version=0\nbroker.id=1\ncluster.id=p-qf8ihWRSyLB4e9oPMLgA\n").unwrap();
    let found =
        CapturedCluster::healthy().found(&format!("broker.id=1\nlog.dirs={},{}\n", old.display(), new.display())).await;
    let named =
        |finding: &&Finding| finding.code == Code::LogDirectory && finding.remedy.contains(new.to_str().unwrap());
    assert!(found.iter().any(|finding| named(&finding)), "{found:#?}");
}

/// What keeps brokers from being taken over, by the settings in a broker's file.
const UNFIT: [(&str, Code); 9] = [
    ("inter.broker.protocol.version=2.7", Code::BrokerProtocol),
    ("inter.broker.protocol.version=2.8\nlog.message.format.version=0.10.2", Code::MessageFormat),
    (
        "security.inter.broker.protocol=SASL_PLAINTEXT\nsasl.mechanism.inter.broker.protocol=PLAIN",
        Code::ListenerMismatch,
    ),
    ("security.inter.broker.protocol=SASL_PLAINTEXT", Code::BrokerLogin),
    ("security.inter.broker.protocol=SSL\nssl.client.auth=required", Code::BrokerLogin),
    ("num.partitions=4", Code::SettingDiffers),
    ("zookeeper.set.acl=true", Code::ZnodesOpen),
    ("max.connections.per.ip.overrides=10.0.0.7:0", Code::ConnectionLimits),
    ("confluent.tier.enable=true", Code::VendorFeature),
];

#[tokio::test(start_paused = true)]
async fn a_broker_that_the_takeover_refuses_is_a_blocker_by_its_file_and_by_its_own_word() {
    let healthy = CapturedCluster::healthy().facts(None).await;
    for (settings, code) in UNFIT {
        // With this map, every listener is PLAINTEXT.
        let mut facts = ClusterFacts {
            controllers: controllers("listener.security.protocol.map=CONTROLLER:PLAINTEXT"),
            ..healthy.clone()
        };
        facts.brokers.listeners.clear();
        facts.brokers.files = vec![broker_file(&format!("broker.id=0\n{settings}"))];
        let by_file = check_all(&facts);
        let found =
            by_file.iter().find(|finding| finding.code == code).unwrap_or_else(|| panic!("{settings}: {by_file:#?}"));
        assert_eq!((found.severity, found.subject.to_string()), (Severity::Blocker, "server.properties".to_owned()));
        let settings = BrokerSettings::of(facts.brokers.files[0].config.all());
        facts.brokers.settings = [(NodeId(0), settings.clone()), (NodeId(1), settings)].into();
        let live = check_all(&facts);
        let found: Vec<_> = group_findings(&live).into_iter().filter(|finding| finding.code == code).collect();
        assert_matches!(&found[..], [finding] if finding.describe_subjects() == "broker 0, broker 1", "told once: {found:#?}");
        facts.controllers.procedure = MigrationProcedure::MigrationMode;
        let matters = matches!(code, Code::SettingDiffers | Code::ZnodesOpen | Code::VendorFeature);
        assert_eq!(codes(&check_all(&facts)).contains(&code), matters, "{code:?} with migration settings");
    }
    // Its registration is enough once the listener of the controllers is known.
    for (listener, protocol, mismatch) in [
        ("PLAINTEXT", "PLAINTEXT", false),
        ("SASL_PLAINTEXT", "PLAINTEXT", true),
        ("SASL_PLAINTEXT", "SASL_PLAINTEXT", false),
    ] {
        let file =
            format!("inter.broker.listener.name={listener}\nlistener.security.protocol.map={listener}:{protocol}");
        let found = check_all(&ClusterFacts { controllers: controllers(&file), ..healthy.clone() });
        assert_eq!(codes(&found).contains(&Code::ListenerMismatch), mismatch, "{file}: {found:#?}");
    }
}

#[tokio::test(start_paused = true)]
async fn who_may_not_write_is_told_who_may() {
    let cluster = CapturedCluster::healthy();
    let entry = |permissions, scheme: &'static str, id: &'static str| ZkAclEntry {
        permissions,
        scheme: scheme.into(),
        id: id.into(),
    };
    let by_brokers = vec![entry(ZkPermissions::ALL, "sasl", "kafka"), entry(ZkPermissions::READ, "world", "anyone")];
    let epoch = ZkOp::create("/controller_epoch", "1", ZkAcl::new(by_brokers));
    cluster.server.foreign(vec![ZkOp::delete("/controller_epoch", None), epoch]).unwrap();
    let found = cluster.found("node.id=0").await;
    let denied = found.iter().find(|finding| finding.code == Code::AccessDenied).unwrap();
    assert!(
        denied.subject.to_string() == "/controller_epoch" && denied.cause.starts_with("only sasl:kafka may write"),
        "{denied:?}"
    );
}

mod on_files {
    use controller_engine::{Controller, ControllerOptions};
    use data_directory::data_dir::DataDir;
    use kafka_config::controller_config::ControllerConfig;

    use super::*;

    /// Starts a real controller with each file beside each captured cluster. `check` is only given what all controllers' files share.
    #[tokio::test(flavor = "multi_thread")]
    async fn whatever_keeps_a_controller_from_starting_was_named_before() {
        let folder = tempfile::tempdir().unwrap();
        let login = folder.path().join("login");
        std::fs::write(&login, "username=kafka\npassword=p\n").unwrap();
        let login = format!("zookeeper.auth.sasl.file={}\n", login.display());
        let authorizer = "authorizer.class.name=kafka.security.authorizer.AclAuthorizer\n";
        let lenient = format!("{authorizer}super.users=User:ANONYMOUS\nzk2kraft.accept.super.users=true\n");
        let users = "listener.security.protocol.map=CONTROLLER:SASL_PLAINTEXT\nsasl.enabled.mechanisms=PLAIN\n\
            listener.name.controller.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required \
            username=\"c\" password=\"p\" user_c=\"p\";\n";
        let files = [
            String::new(),
            format!("{authorizer}super.users=User:admin"),
            format!("{authorizer}super.users=User:admin\n{users}"),
            format!("{lenient}{login}"),
            format!("{lenient}{login}zookeeper.set.acl=true"),
            format!("{lenient}listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT"),
            format!("{lenient}listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT"),
            format!("{lenient}{users}zk2kraft.quorum.voters=3000@192.0.2.1:1"),
        ];
        let captured = concat!(env!("CARGO_MANIFEST_DIR"), "/../../kafka/znodes/testdata/captured");
        let mut refusals = BTreeSet::new();
        let mut starts = 0;
        for (at, (lines, name)) in
            files.iter().flat_map(|file| ["kafka-3.9.2", "kafka-3.9.2-secure"].map(|name| (file, name))).enumerate()
        {
            let backup =
                ZkBackup::parse(&std::fs::read_to_string(format!("{captured}/{name}.jsonl")).unwrap()).unwrap();
            let relay = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
            let shared = format!("zookeeper.connect=fake:1\nzk2kraft.relay.plaintext=3000@{relay}\n{lines}\n");
            let data_dir = folder.path().join(at.to_string());
            let own = format!(
                "process.roles=controller\nnode.id=3000\nlisteners=CONTROLLER://127.0.0.1:0\nlog.dirs={}",
                data_dir.display()
            );
            let config = ControllerConfig::of(Properties::parse(&[&shared[..], &own].concat()).unwrap()).unwrap();
            let connector = Arc::new(FakeZooKeeper::holding(&backup).connector().as_superuser());
            let mut options = ControllerOptions::from_config(&config).unwrap();
            options.connector = connector;

            let zookeeper =
                ZooKeeperTarget { settings: options.settings.clone(), connector: Arc::clone(&options.connector) };
            let planned = controller_engine::describe_controllers(
                &QuorumConfig::of(Properties::parse(&shared).unwrap()).unwrap(),
            )
            .unwrap();
            let cluster = gather(&zookeeper, &planned, Vec::new(), &ChannelSecurity::default()).await.unwrap();
            let mut named = check_all(&cluster.facts);
            named.retain(|finding| finding.severity == Severity::Blocker);

            let started = async {
                let data_dir = DataDir::prepare_async(
                    data_dir,
                    NodeId(3000),
                    cluster.summary.cluster_id,
                    options.metadata_version,
                )
                .await?;
                Controller::start(options, data_dir).await?.stop().await
            };
            let Err(failure) = started.await else {
                starts += 1;
                continue;
            };
            assert!(!failure.reasons().is_empty(), "{failure}");
            for reason in failure.reasons() {
                // The controller reads only some access lists at its start, so it may name other znodes.
                let finding = named.iter().find(|finding| reason.ends_with(&finding.cause));
                refusals.insert(finding.unwrap_or_else(|| panic!("{name} beside {lines}: {reason}")).code.name());
            }
        }
        let expected = [
            "ACCESS_DENIED",
            "AUTHORIZER_MISSING",
            "CONTROLLER_LISTENER_OPEN",
            "CONTROLLER_NOT_SUPER_USER",
            "LISTENER_MISMATCH",
            "QUORUM_OPEN",
            "ZNODES_OPEN",
        ];
        assert!(refusals == expected.into() && starts > 0, "{refusals:?}, {starts} starts");
    }

    #[tokio::test]
    async fn directories_of_a_broker_are_held_against_the_metadata() {
        let cluster = CapturedCluster::healthy();
        let found =
            gather(&cluster.zookeeper, &controllers(""), Vec::new(), &ChannelSecurity::default()).await.unwrap();
        let image = found.facts.image.as_ref().unwrap();
        let on_1 =
            image.topics().all_partitions().find(|(_, partition)| partition.replicas.contains(&NodeId(1))).unwrap().0;
        let replica = format!("{}-{}", image.topics().name(on_1.topic_id).unwrap(), on_1.partition);
        let logs = tempfile::tempdir().unwrap();
        let properties = format!("version=0\nbroker.id=1\ncluster.id={}\n", found.summary.cluster_id);
        std::fs::write(logs.path().join("meta.properties"), properties).unwrap();
        for replica in [replica.as_str(), "nobody-0"] {
            std::fs::create_dir(logs.path().join(replica)).unwrap();
        }
        let file = |id: i32| format!("broker.id={id}\nlog.dirs={}\n", logs.path().display());
        let of_1 = cluster.found(&file(1)).await;
        for (code, thing, remedy) in [
            (Code::TopicIdMissing, replica.as_str(), "restart that broker"),
            (Code::StrayReplica, "nobody-0 on broker 1", "delete it afterwards"),
            (Code::StrayReplica, "topic nobody", "zk2kraft tool restore"),
        ] {
            let is_meant = |finding: &&Finding| {
                finding.code == code && finding.subject.to_string().ends_with(thing) && finding.remedy.contains(remedy)
            };
            assert!(of_1.iter().any(|finding| is_meant(&finding)), "{code:?} {thing}: {of_1:#?}");
        }
        let of_2 = codes(&cluster.found(&file(2)).await);
        assert!(
            !of_2.contains(&Code::LogDirectory) && !of_2.contains(&Code::StrayReplica),
            "another broker's: {of_2:?}"
        );
    }
}
