use std::collections::BTreeSet;
use std::sync::Arc;

use broker_service::channel::{BrokerSettings, ChannelSecurity, Objection, Unfit, objections};
use controller::finding::{Severity, grouped};
use kafka_config::Properties;
use metadata_core::id::{Position, TimestampMs, TopicId};
use metadata_core::image::MetadataDelta;
use metadata_core::metadata_version::MetadataVersion;
use metadata_core::record::{PartitionRecord, TopicRecord};
use metadata_core::uuid::Uuid;
use store_zk::backup::Backup;
use store_zk::client::config::ZkSettings;
use store_zk::client::{AclEntry, Permissions, ZkAcl, ZkOp};
use store_zk::fake::FakeZooKeeper;

use super::*;
use crate::cli::ZooKeeper;
use crate::preflight::{Described, look};

const HEALTHY: &str = include_str!("../../../../store-zk/testdata/captured/kafka-3.9.2.jsonl");

/// A ZooKeeper with what a real cluster wrote.
struct Planted {
    zookeeper: ZooKeeper,
    server: FakeZooKeeper,
}

impl Planted {
    fn healthy() -> Self {
        let backup = Backup::parse(HEALTHY).unwrap();
        let server = FakeZooKeeper::holding(&backup);
        let secret = &backup.origin.password_encoder_secret;
        let text = format!("zookeeper.connect=fake:1\npassword.encoder.secret={secret}\n");
        let settings = ZkSettings::from_properties(&Properties::parse(&text).unwrap(), &|_| Ok(String::new())).unwrap();
        Self { zookeeper: ZooKeeper { settings, connector: Arc::new(server.connector()) }, server }
    }

    async fn found(&self, file: &str) -> Vec<Finding> {
        let cluster =
            look(&self.zookeeper, MetadataVersion::LATEST_PRODUCTION, &ChannelSecurity::default()).await.unwrap();
        let config = BrokerConfig::parse(file).unwrap();
        judge(
            &cluster,
            &[("server.properties".to_owned(), config)],
            &Plan { ids: [NodeId(3000)].into(), ..Plan::default() },
        )
    }
}

fn codes(found: &[Finding]) -> BTreeSet<Code> {
    found.iter().map(|finding| finding.code).collect()
}

/// The only findings in the captured cluster, which has them on purpose.
const OF_HEALTHY: [Code; 6] = [
    Code::BrokerListOpen,
    Code::ConfigGone,
    Code::ListenerUnreachable,
    Code::NotCopied,
    Code::SecretReadable,
    Code::TooFewReplicas,
];

#[tokio::test(start_paused = true)]
async fn each_planted_defect_is_named_by_its_code_and_a_healthy_cluster_by_none() {
    let healthy = Planted::healthy();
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
        (Code::NotCopied, vec![("/admin/delete_topics/audit-log", String::new())]),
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
        let cluster = Planted::healthy();
        let make = defect.into_iter().map(|(path, data)| ZkOp::create(path, data, ZkAcl::world_all()));
        cluster.server.foreign(make.collect()).unwrap();
        let found = cluster.found("node.id=0").await;
        assert!(codes(&found).contains(&code), "{code:?}: {found:#?}");
        assert!(
            found.iter().filter(|it| it.severity == Severity::Blocker).all(|it| !it.remedy.is_empty()),
            "{found:#?}"
        );
    }
    let governed = Planted::healthy();
    governed.server.foreign(vec![ZkOp::set_data("/controller", kraft, None)]).unwrap();
    assert!(codes(&governed.found("node.id=0").await).contains(&Code::MigrationUnderWay));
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
    let healthy = Planted::healthy().found("node.id=0").await;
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
        let cluster = Planted::healthy();
        let make = planted.into_iter().map(|(path, data)| ZkOp::create(path, data, ZkAcl::world_all()));
        cluster.server.foreign(make.collect()).unwrap();
        let found = cluster.found("node.id=0").await;
        let new: Vec<_> = found.into_iter().filter(|it| !healthy.contains(it)).collect();
        assert!(codes(&new).contains(&code), "{case}: {new:#?}");
    }
}

#[test]
fn topics_without_a_replica_to_spare_are_told_with_their_number_and_that_of_their_brokers() {
    let image = |topics: &[&[i32]]| {
        let mut delta = MetadataDelta::new(&MetadataImage::empty());
        for (at, replicas) in (1..).zip(topics) {
            let topic_id = TopicId(Uuid::from_u64_pair(1, at));
            let replicas = replicas.iter().copied().map(NodeId).collect();
            delta.replay(&TopicRecord { name: format!("t{at}"), topic_id, ..TopicRecord::default() }.into()).unwrap();
            delta.replay(&PartitionRecord { topic_id, replicas, ..PartitionRecord::default() }.into()).unwrap();
        }
        delta.apply(Position::START, TimestampMs(0))
    };
    type Row<'a> = (&'a [&'a [i32]], Option<usize>, &'a [(&'a str, &'a str, &'a str)]);
    let rows: [Row<'_>; 4] = [
        (&[&[1, 2], &[1, 2, 3]], Some(1), &[]),
        (&[&[1], &[1, 2], &[1]], None, &[("topic t1, topic t3", "a single replica", "hold back 1 of the brokers")]),
        (
            &[&[1, 2], &[2, 3], &[1, 2, 3]],
            Some(2),
            &[("topic t1, topic t2", "min.insync.replicas", "hold back 3 of the brokers")],
        ),
        (
            &[&[1], &[2], &[3], &[4], &[5, 6]],
            Some(2),
            &[
                ("4 topics (t1, t2, t3, ..)", "a single replica", "hold back 4 of the brokers"),
                ("topic t5", "min.insync.replicas", "hold back 2 of the brokers"),
            ],
        ),
    ];
    for (topics, min_in_sync, expected) in rows {
        let found = too_few_replicas(&image(topics), min_in_sync, |_| true);
        let groups = grouped(&found);
        assert_eq!(groups.len(), expected.len(), "{topics:?}: {groups:?}");
        for (group, (whom, why, brokers)) in groups.iter().zip(expected) {
            assert_eq!(group.whom(), *whom);
            assert!(group.cause.starts_with(why) && group.cause.ends_with(brokers), "{}", group.cause);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn the_metadata_version_must_suit_every_broker() {
    let mut cluster =
        look(&Planted::healthy().zookeeper, MetadataVersion::LATEST_PRODUCTION, &ChannelSecurity::default())
            .await
            .unwrap();
    let fits = MetadataVersion::V3_7_IV2;
    cluster.not_followable = vec![(NodeId(0), Followable::UpTo(fits)), (NodeId(1), Followable::Never)];
    let config = BrokerConfig::parse("log.dirs=/nowhere/a,/nowhere/b").unwrap();
    let configs = [("server.properties".to_owned(), config)];
    let found = judge(&cluster, &configs, &Plan::default());
    let told = |code| found.iter().filter(|it| it.code == code).map(|it| it.remedy.as_str()).collect::<Vec<_>>();
    assert_eq!(told(Code::MetadataVersion), [format!("set zk2kraft.metadata.version={fits} in the controllers' file")]);
    assert_eq!((told(Code::BrokerTooOld).len(), told(Code::BrokerIdGenerated).len()), (1, 1));
    cluster.metadata_version = MetadataVersion::V3_6_IV1;
    assert!(judge(&cluster, &configs, &Plan::default()).iter().any(|it| it.cause.contains("several log.dirs")));
}

#[tokio::test(start_paused = true)]
async fn settings_of_brokers_are_looked_at_too() {
    let file = "broker.id=1\nnum.io.threads=many\ncreate.topic.policy.class.name=a.Policy\nconnections.max.idle.ms=1\nzookeeper.connect=z\nauthorizer.class.name=a.Own\n";
    let found = Planted::healthy().found(file).await;
    for code in [
        Code::PluginNotLoaded,
        Code::SettingIgnored,
        Code::SettingGone,
        Code::AuthorizerUnknown,
        Code::BrokerConfigRefused,
    ] {
        let of = found.iter().find(|finding| finding.code == code).unwrap();
        assert_eq!(of.thing.to_string(), "server.properties");
    }
}

#[test]
fn values_that_a_broker_hides_are_compared_by_its_file_or_named_as_not_compared() {
    let authorizer = ("authorizer.class.name", "kafka.security.authorizer.AclAuthorizer");
    let running = BrokerSettings::of([authorizer, ("super.users", "${hidden:value}")]);
    let described = Described { settings: [(NodeId(0), running)].into(), ..Described::default() };
    let mut plan = Plan::default();
    plan.controllers.file = BrokerSettings::of([authorizer, ("super.users", "User:admin;User:controller")]);
    for (file, expected) in [
        (None, &[Code::SettingUnverified][..]),
        (Some("User:admin"), &[]),
        (Some("User:admin;User:backup"), &[Code::SettingDiffers]),
    ] {
        let config = file.map(|users| BrokerConfig::parse(&format!("broker.id=0\nsuper.users={users}")).unwrap());
        let configs: Vec<_> = config.map(|config| ("server.properties".to_owned(), config)).into_iter().collect();
        let found = fit::settings(&described, &configs, &plan);
        assert_eq!(found.iter().map(|it| it.code).collect::<Vec<_>>(), expected, "{file:?}");
    }
}

/// A broker in ZooKeeper mode prepares a new directory itself.
#[tokio::test(start_paused = true)]
async fn a_new_disk_is_named_before_the_restart() {
    let data = tempfile::tempdir().unwrap();
    let (old, new) = (data.path().join("old"), data.path().join("new"));
    std::fs::create_dir(&old).unwrap();
    std::fs::write(old.join("meta.properties"), "version=0\nbroker.id=1\ncluster.id=p-qf8ihWRSyLB4e9oPMLgA\n").unwrap();
    let found = Planted::healthy().found(&format!("broker.id=1\nlog.dirs={},{}\n", old.display(), new.display())).await;
    let named = |it: &&Finding| it.code == Code::LogDirectory && it.remedy.contains(new.to_str().unwrap());
    assert!(found.iter().any(|it| named(&it)), "{found:#?}");
}

/// What keeps brokers from being taken over, by the settings in a broker's file.
const UNFIT: [(&str, Code); 9] = [
    ("inter.broker.protocol.version=2.8", Code::BrokerProtocol),
    ("control.plane.listener.name=SASL_PLAINTEXT", Code::ControlPlaneListener),
    (
        "security.inter.broker.protocol=SASL_PLAINTEXT\nsasl.mechanism.inter.broker.protocol=PLAIN",
        Code::ListenerMismatch,
    ),
    ("security.inter.broker.protocol=SASL_PLAINTEXT", Code::BrokerLogin),
    ("security.inter.broker.protocol=SSL\nssl.client.auth=required", Code::BrokerLogin),
    ("authorizer.class.name=kafka.security.authorizer.AclAuthorizer", Code::SettingDiffers),
    ("zookeeper.set.acl=true", Code::ZnodesOpen),
    ("max.connections.per.ip.overrides=10.0.0.7:0", Code::ConnectionLimits),
    ("confluent.tier.enable=true", Code::VendorFeature),
];

#[tokio::test(start_paused = true)]
async fn a_broker_that_go_refuses_is_a_blocker_by_its_file_and_by_its_own_word() {
    let healthy = Planted::healthy();
    let mut cluster =
        look(&healthy.zookeeper, MetadataVersion::LATEST_PRODUCTION, &ChannelSecurity::default()).await.unwrap();
    for (settings, code) in UNFIT {
        // With an empty map, every listener is PLAINTEXT.
        let plan = Plan { protocol_map: Some(String::new()), ..Plan::default() };
        let config = BrokerConfig::parse(&format!("broker.id=0\n{settings}")).unwrap();
        cluster.described = Described::default();
        let by_file = judge(&cluster, &[("server.properties".to_owned(), config.clone())], &plan);
        let found = by_file.iter().find(|it| it.code == code).unwrap_or_else(|| panic!("{settings}: {by_file:#?}"));
        assert_eq!((found.severity, found.thing.to_string()), (Severity::Blocker, "server.properties".to_owned()));
        let settings = BrokerSettings::of(config.all());
        cluster.described.settings = [(NodeId(0), settings.clone()), (NodeId(1), settings)].into();
        let live = judge(&cluster, &[("server.properties".to_owned(), config)], &plan);
        let found: Vec<_> = grouped(&live).into_iter().filter(|it| it.code == code).collect();
        assert!(matches!(&found[..], [it] if it.whom() == "broker 0, broker 1"), "told once: {found:#?}");
        let later = judge(&cluster, &[], &Plan { migration_mode: true, ..plan });
        let matters = matches!(code, Code::SettingDiffers | Code::ZnodesOpen | Code::VendorFeature);
        assert_eq!(codes(&later).contains(&code), matters, "{code:?} with migration settings");
    }
    let denied = Objection { unfit: Unfit::Undescribed, cause: "it says nothing".into(), remedy: "allow it".into() };
    cluster.described = Described { denied: [(NodeId(0), denied)].into(), ..Described::default() };
    assert!(codes(&judge(&cluster, &[], &Plan::default())).contains(&Code::DescribeDenied));
    // Its registration is enough once the listener of the controllers is known.
    for (listener, map, mismatch) in [
        ("PLAINTEXT", "", false),
        ("SASL_PLAINTEXT", "", true),
        ("SASL_PLAINTEXT", "SASL_PLAINTEXT:SASL_PLAINTEXT", false),
    ] {
        let (protocol_map, inter_broker_listener) = (Some(map.to_owned()), Some(listener.to_owned()));
        let found = judge(&cluster, &[], &Plan { protocol_map, inter_broker_listener, ..Plan::default() });
        assert_eq!(codes(&found).contains(&Code::ListenerMismatch), mismatch, "{listener} {map}: {found:#?}");
    }
    for (map, is_open) in [("IN:SASL_SSL", true), ("IN:SASL_SSL,CONTROLLER:PLAINTEXT", false), ("IN:SSL", false)] {
        let (protocol_map, inter_broker_listener) = (Some(map.to_owned()), Some("IN".to_owned()));
        let found = judge(&cluster, &[], &Plan { protocol_map, inter_broker_listener, ..Plan::default() });
        assert_eq!(codes(&found).contains(&Code::ControllerListenerOpen), is_open, "{map}");
    }
}

#[tokio::test(start_paused = true)]
async fn who_may_not_write_is_told_who_may() {
    let cluster = Planted::healthy();
    let entry = |permissions, scheme: &'static str, id: &'static str| AclEntry {
        permissions,
        scheme: scheme.into(),
        id: id.into(),
    };
    let by_brokers = vec![entry(Permissions::ALL, "sasl", "kafka"), entry(Permissions::READ, "world", "anyone")];
    let epoch = ZkOp::create("/controller_epoch", "1", ZkAcl::new(by_brokers));
    cluster.server.foreign(vec![ZkOp::delete("/controller_epoch", None), epoch]).unwrap();
    let found = cluster.found("node.id=0").await;
    let denied = found.iter().find(|finding| finding.code == Code::AccessDenied).unwrap();
    assert!(
        denied.thing.to_string() == "/controller_epoch" && denied.cause.starts_with("only sasl:kafka may write"),
        "{denied:?}"
    );
}

mod on_files {
    use controller::fit::{check_fit, check_lists};
    use metadata_core::image::MetadataImage;

    use super::*;
    use crate::cli::ZooKeeperArgs;

    /// Controllers with each of these files, beside each cluster that was captured, with each of these settings on its brokers.
    #[tokio::test(start_paused = true)]
    async fn no_cluster_passes_that_is_refused_before_the_claim() {
        let folder = tempfile::tempdir().unwrap();
        let login = folder.path().join("login");
        std::fs::write(&login, "username=kafka\npassword=p\n").unwrap();
        let login = format!("zookeeper.auth.sasl.file={}", login.display());
        let authorizer = "authorizer.class.name=kafka.security.authorizer.AclAuthorizer";
        let files = [
            String::new(),
            format!("{login}\n{authorizer}\n"),
            format!("{login}\n{authorizer}\nzookeeper.set.acl=true\n"),
            format!(
                "{authorizer}\nlistener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT\n"
            ),
            format!(
                "{authorizer}\nlistener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT,\
                 CONTROLLER:PLAINTEXT\n"
            ),
        ];
        let captured = concat!(env!("CARGO_MANIFEST_DIR"), "/../store-zk/testdata/captured");
        let captured = std::fs::read_dir(captured).unwrap().map(|entry| entry.unwrap().path());
        let captured: Vec<_> = captured.filter(|path| path.extension().is_some_and(|it| it == "jsonl")).collect();
        let (mut refused, mut fit) = (0, 0);
        for (at, text) in files.iter().enumerate() {
            let file = folder.path().join(format!("controllers-{at}"));
            std::fs::write(&file, format!("zookeeper.connect=fake:1\n{text}")).unwrap();
            let file = ZooKeeperArgs { zookeeper_config: Some(file), ..ZooKeeperArgs::default() };
            let plan = Plan::read(&file).unwrap();
            let own = "process.roles=controller\nnode.id=3000\nlog.dirs=d\nlisteners=CONTROLLER://c:1\nzk2kraft.relay.plaintext=3000@localhost:2";
            let own = Properties::parse(&format!("{}{own}", file.properties().unwrap().text())).unwrap();
            let started = controller::ControllerOptions::from_config(
                &kafka_config::controller_config::ControllerConfig::of(own).unwrap(),
            )
            .unwrap()
            .brokers;
            let (does_not_start, agreed) = (started.is_none(), started.map(|it| it.agreed).unwrap_or_default());
            for path in &captured {
                let backup = Backup::parse(&std::fs::read_to_string(path).unwrap()).unwrap();
                let connector = Arc::new(FakeZooKeeper::holding(&backup).connector().as_superuser());
                let zookeeper = ZooKeeper { settings: file.settings().unwrap().unwrap(), connector };
                let version = MetadataVersion::LATEST_PRODUCTION;
                let mut cluster = look(&zookeeper, version, &ChannelSecurity::default()).await.unwrap();
                let image = MetadataImage::empty();
                let kept_out = check_fit(&image, &zookeeper.connector, &zookeeper.settings, &agreed).await.is_err()
                    || check_lists(zookeeper.connector.as_ref(), &zookeeper.settings).await.is_err();
                // The last one stands for a broker that did not send its settings.
                let described = UNFIT.map(|(settings, _)| Some(settings)).into_iter().chain([Some(""), None]);
                for settings in described {
                    let broker = settings.map(|it| BrokerSettings::of(BrokerConfig::parse(it).unwrap().all()));
                    let unfit = broker.as_ref().is_some_and(|broker| !objections(broker, &agreed).is_empty());
                    let is_refused = does_not_start || kept_out || unfit;
                    cluster.described.settings = broker.map(|broker| (NodeId(0), broker)).into_iter().collect();
                    let found = judge(&cluster, &[], &plan);
                    let passes = found.iter().all(|it| it.severity != Severity::Blocker);
                    assert!(!(passes && is_refused), "{}, {settings:?}, beside {text}", path.display());
                    *(if is_refused { &mut refused } else { &mut fit }) += 1;
                }
            }
        }
        assert!(refused > 0 && fit > 0, "{refused} refused, {fit} fit");
    }

    #[tokio::test]
    async fn directories_of_a_broker_are_held_against_the_metadata() {
        let cluster = Planted::healthy();
        let found =
            look(&cluster.zookeeper, MetadataVersion::LATEST_PRODUCTION, &ChannelSecurity::default()).await.unwrap();
        let image = found.image.as_ref().unwrap();
        let on_1 = image.topics().all_partitions().find(|(_, it)| it.replicas.contains(&NodeId(1))).unwrap().0;
        let replica = format!("{}-{}", image.topics().name(on_1.topic_id).unwrap(), on_1.partition);
        let logs = tempfile::tempdir().unwrap();
        let properties = format!("version=0\nbroker.id=1\ncluster.id={}\n", found.seen.cluster_id);
        std::fs::write(logs.path().join("meta.properties"), properties).unwrap();
        for replica in [replica.as_str(), "nobody-0"] {
            std::fs::create_dir(logs.path().join(replica)).unwrap();
        }
        let file = |id: i32| format!("broker.id={id}\nlog.dirs={}\n", logs.path().display());
        let of_1 = cluster.found(&file(1)).await;
        for (code, thing, remedy) in [
            (Code::TopicIdMissing, replica.as_str(), "restart that broker"),
            (Code::StrayReplica, "nobody-0", "delete it afterwards"),
            (Code::StrayReplica, "topic nobody", "zk2kraft restore"),
        ] {
            let is_meant =
                |it: &&Finding| it.code == code && it.thing.to_string().ends_with(thing) && it.remedy.contains(remedy);
            assert!(of_1.iter().any(|it| is_meant(&it)), "{code:?} {thing}: {of_1:#?}");
        }
        let of_2 = codes(&cluster.found(&file(2)).await);
        assert!(
            !of_2.contains(&Code::LogDirectory) && !of_2.contains(&Code::StrayReplica),
            "another broker's: {of_2:?}"
        );
    }
}
