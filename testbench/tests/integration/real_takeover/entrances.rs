//! What is refused must not depend on how an operator asks for it. Each blocker of a controller's start or of a
//! broker's restart is caused here, and taken through every entrance to that action.

use std::fs;
use std::sync::Arc;

use control_protocol::TakeoverRequest;
use controller_engine::{Controller, ControllerOptions};
use data_directory::data_dir::DataDir;
use diagnostics::{Code, ExitStatus, Severity};
use kafka_config::controller_config::ControllerConfig;
use local_process::free_port;
use metadata_core::id::NodeId;
use store_kraft::{KraftLog, KraftLogOptions};
use zk_session::{ZkAcl, ZkOp};

use self::BlockerCause::{ControllerLines, OnMachine, OwnerlessZnode};
use super::machines::ClusterMachines;
use super::old_cluster::{OldCluster, until};
use super::unfit_clusters;

/// How a blocker is caused.
#[derive(Clone, Copy)]
enum BlockerCause {
    /// By these lines in the controller's file.
    ControllerLines(&'static [&'static str]),
    /// By a znode with this path that belongs to no session.
    OwnerlessZnode(&'static str),
    /// By this script on the machine of broker 1.
    OnMachine(&'static str),
}

const AUTHORIZER: &str = "authorizer.class.name=kafka.security.authorizer.AclAuthorizer";

const WITH_LOGIN: &str = "listener.security.protocol.map=CONTROLLER:SASL_PLAINTEXT\nsasl.enabled.mechanisms=PLAIN\n\
    listener.name.controller.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required \
    username=\"c\" password=\"p\" user_c=\"p\";";

/// Each blocker, its cause, and words of its refusal.
const BLOCKERS: &[(Code, BlockerCause, &str)] = &[
    (
        Code::QuorumOpen,
        ControllerLines(&[WITH_LOGIN, "zk2kraft.quorum.voters=3000@192.0.2.1:1"]),
        "pose as a controller",
    ),
    (Code::NodeIdTaken, ControllerLines(&["node.id=2", "zk2kraft.relay.plaintext="]), "also the node.id"),
    (Code::BrokersUnserved, ControllerLines(&["listeners=", "zk2kraft.relay.plaintext="]), "left without a controller"),
    (
        Code::ControllerListenerOpen,
        ControllerLines(&["listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT"]),
        "use this one without a login",
    ),
    (
        Code::ListenerMismatch,
        ControllerLines(&["listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT"]),
        "PLAINTEXT:PLAINTEXT",
    ),
    (Code::AnonymousSuperUser, ControllerLines(&[AUTHORIZER, "super.users=User:ANONYMOUS"]), "would be super users"),
    (Code::ControllerNotSuperUser, ControllerLines(&[AUTHORIZER]), "not among the super.users"),
    (Code::NamedUsersOnly, ControllerLines(&["authorizer.class.name=a.B"]), "can't run this authorizer"),
    (Code::BrokerUsersMissing, ControllerLines(&["authorizer.class.name=a.B"]), "which users are brokers"),
    (Code::Orphaned, OwnerlessZnode("/brokers/ids/9"), "belongs to no session"),
    (Code::OldClients, OnMachine("sed -i s/version=12/version=3/ metrics"), "Fetch version 3"),
    (
        Code::ClientUnsupported,
        OnMachine(
            "printf 'kafka.server:clientSoftwareName=librdkafka,clientSoftwareVersion=1.6.1,listener=PLAINTEXT:connections\\t1\\n' >> metrics",
        ),
        "librdkafka before 1.8.0",
    ),
    (Code::ClientsUnknown, OnMachine(": > metrics"), "JmxTool has failed"),
    (
        Code::ClientsUnknown,
        OnMachine("cp broker-1.properties copy-1.properties; sed -i 's/broker-{id}/copy-{id}/' zk2kraft.toml"),
        "no process was started with",
    ),
    (
        Code::ClientsUnknown,
        OnMachine("echo process.roles=broker >> broker-1.properties"),
        "no process was started with",
    ),
    (Code::MachineUnfit, OnMachine("rm release/bin/kafka-server-start.sh"), "no release of Kafka"),
    (Code::PortClosed, OnMachine("sed -i '/advertise/s/:[0-9]*/:1/' zk2kraft.toml"), "connect to 127.0.0.1:1"),
    (
        Code::ClassMissing,
        OnMachine("echo metric.reporters=com.example.Missing >> broker-1.properties"),
        "can't load com.example.Missing",
    ),
    (
        Code::LaunchDiffers,
        OnMachine(
            "sed -i s/{config}/{launcher}/ zk2kraft.toml; sed -i '1i KAFKA_HEAP_OPTS=-Xmx1G' release/bin/*start.sh",
        ),
        "lacks its heap of 6G",
    ),
    (Code::ReleaseUnfit, OnMachine("cd release/libs; mv * kafka-clients-4.2.0.jar"), "KAFKA-20322"),
    (Code::MachineUnfit, OnMachine("cd release/libs; mv * kafka-clients-3.8.1.jar"), "has Kafka 3.8"),
    (Code::BrokerConfigRefused, OnMachine("echo 'ConfigException: too odd' > verdict"), "too odd"),
    (Code::LogDirectory, OnMachine("mkdir logs-1/__cluster_metadata-0"), "left from an earlier attempt"),
];

/// The blockers that are caused neither here nor in `unfit_clusters`.
const NOT_CAUSED: &[Code] = &[
    // It reports a step that has not gathered its facts, which no state of a cluster can bring about.
    Code::NotGathered,
    // Its only entrance is `rollback`, where `interop rollout broken-old-launch` causes it.
    Code::OldLaunchFails,
    // It is about the file that `init` writes, so `interop rollout clear-password` causes it.
    Code::PasswordInClear,
    // Only the whole check applies its rule, which has a table in `checks`.
    Code::RelayOpen,
    // It needs a broker's Java. Its rule has a table in `checks`, and `rollout-sim` causes it at the takeover.
    Code::ClientsRelayed,
    // The stand-ins have no OAuth, and its rule has a table in `checks`.
    Code::AudienceUnverified,
    // It needs systemd, so `interop rollout required-zookeeper` causes it.
    Code::LaunchUncertain,
    // Only a restart can cause these. `interop applications` and `faults emptied-directory` have most, and the controller's tables the rest.
    Code::MessagesLost,
    Code::ListenerChanged,
    Code::TransactionHangs,
    Code::ClientsRefused,
    Code::KafkaWillRefuse,
    Code::CoordinatorLoading,
    Code::ErrorFrequent,
    // Only the roll call before `finalize` has these, and its tables are in `rollout`.
    Code::ClientNotServed,
    Code::GroupStalled,
    Code::LogUnread,
    // The stand-ins can't pass for Kafka 2.8. Its rule has a table in `checks`, and `interop applications neglected-2.8` causes it.
    Code::QuotaLapses,
    // They are not faults of a cluster. `safeguards` takes them through the library and the socket.
    Code::DirectoriesUnmarked,
    Code::GateClosed,
    // Their only entrance is `rollback`.
    Code::ReplicaOutOfSync,
    Code::BrokerLeftBehind,
    // `interop faults no-spare-replica` has this one.
    Code::TooFewReplicas,
    // The stand-ins have this one at every entrance, so the test below causes it by leaving out `USUAL_FLAGS`.
    Code::FileChanged,
    // Only a real broker takes a dynamic map: `interop configurations` has one.
    Code::DynamicProtocolMap,
];

/// The ways to a restart. The last one restarts the broker.
pub(crate) const RESTARTS: [&str; 2] = ["migrate --dry-run --brokers 1", "migrate --yes --brokers 1 --within 5"];

#[test]
fn every_blocker_has_a_row_or_a_reason_to_have_none() {
    for code in Code::ALL.iter().filter(|code| code.severity() == Severity::Blocker) {
        let has_row = BLOCKERS.iter().any(|(blocker, ..)| blocker == code) || unfit_clusters::is_caused(*code);
        assert_ne!(has_row, NOT_CAUSED.contains(code), "{code:?}");
    }
}

/// The entrances that start a controller with these lines in its file, or refuse it without these words.
pub(crate) async fn find_open_starts(old: &OldCluster, lines: &[&str], words: &str) -> Vec<String> {
    let listener = format!("listeners=CONTROLLER://127.0.0.1:{}", free_port().unwrap());
    let relay = format!("zk2kraft.relay.plaintext=3000@{}", old.controller_at);
    let ended = old.cluster.migrate(&[&[listener.as_str(), &relay], lines].concat()).await;
    let is_refused = ended.code == Some(3) && ended.stdout.contains(words);
    let mut open = Vec::from_iter((!is_refused).then(|| format!("controller run: {}", ended.stdout)));
    let config = ControllerConfig::read(&old.cluster.file("controller.properties")).unwrap();
    for entrance in ["start", "start_on"] {
        let options = ControllerOptions::from_config(&config).unwrap();
        let cluster_id = &old.cluster.manifest.cluster_id;
        let data_dir = DataDir::prepare_async(
            config.data_dir.clone(),
            config.node_id,
            cluster_id.clone(),
            options.metadata_version,
        );
        let data_dir = data_dir.await.unwrap();
        let started = if entrance == "start" {
            Controller::start(options, data_dir).await
        } else {
            let log = KraftLog::open(KraftLogOptions::new(&data_dir.path, config.node_id, cluster_id)).await.unwrap();
            Controller::start_on(Arc::new(log), options, data_dir).await
        };
        match started {
            Err(failure) if failure.exit() == ExitStatus::Blocked && format!("{failure:#}").contains(words) => {}
            Err(failure) => open.push(format!("Controller::{entrance}: {failure:#}")),
            Ok(controller) => {
                controller.stop().await.unwrap();
                open.push(format!("Controller::{entrance}: it has started"));
            }
        }
        fs::remove_dir_all(&config.data_dir).unwrap();
    }
    open
}

#[tokio::test(flavor = "multi_thread")]
async fn an_embedded_controller_has_what_the_restart_of_a_broker_needs() {
    let old = OldCluster::start(2, 0).await;
    let listener = format!("listeners=CONTROLLER://127.0.0.1:{}", free_port().unwrap());
    old.cluster.controller_arguments(&[&listener, &format!("zk2kraft.relay.plaintext=3000@{}", old.controller_at)]);
    let config = ControllerConfig::read(&old.cluster.file("controller.properties")).unwrap();
    let options = ControllerOptions::from_config(&config).unwrap();
    let id = old.cluster.manifest.cluster_id.clone();
    let data_dir = DataDir::prepare_async(config.data_dir, config.node_id, id, options.metadata_version).await;
    let controller = Controller::start(options, data_dir.unwrap()).await.unwrap();
    until("it leads", async || controller.prepare_restart(NodeId(1)).await.is_ok()).await;
    assert!(controller.prepare_restart(NodeId(1)).await.unwrap().controller.unwrap().contains("process.roles"));
    controller.stop().await.unwrap();
}

/// The stand-ins have few replicas, and don't show the settings of their files.
const USUAL_FLAGS: &str = "--accept=TOO_FEW_REPLICAS:* --accept=FILE_CHANGED:*";

/// The entrances that allow a restart, or refuse it without these words.
async fn find_open_restarts(machines: &ClusterMachines<'_>, words: &str) -> Vec<String> {
    let mut open = Vec::new();
    for entrance in RESTARTS {
        let ended = machines.run_verb(&format!("{entrance} {USUAL_FLAGS}")).await;
        let is_refused = matches!(ended.code, Some(1 | 3)) && ended.stdout.contains(words);
        open.extend((!is_refused).then(|| format!("{entrance}: {}", ended.stdout)));
    }
    open
}

#[tokio::test(flavor = "multi_thread")]
async fn every_blocker_is_refused_at_every_entrance() {
    let old = OldCluster::start(4, 0).await;
    let mut open = Vec::new();
    let session = old.cluster.session().await;
    for &(code, cause, words) in BLOCKERS {
        let found = match cause {
            ControllerLines(lines) => find_open_starts(&old, lines, words).await,
            OwnerlessZnode(path) => {
                session.multi(vec![ZkOp::create(path, "{}", ZkAcl::world_all())]).await.unwrap();
                let found = find_open_starts(&old, &[], words).await;
                session.multi(vec![ZkOp::delete(path, None)]).await.unwrap();
                found
            }
            OnMachine(_) => continue,
        };
        open.extend(found.iter().map(|entrance| format!("{code:?} at {entrance}")));
    }

    let _controller = old.controller().await;
    old.cluster.take_over(TakeoverRequest::default()).await.unwrap();
    old.brokers.keep_up();
    old.until_restart_is_due().await;
    for &(code, cause, words) in BLOCKERS {
        let OnMachine(script) = cause else { continue };
        let machines = ClusterMachines::lay_out(&old.cluster).await;
        machines.allow_installation().await;
        machines.run_script(script).await;
        let found = find_open_restarts(&machines, words).await;
        open.extend(found.iter().map(|entrance| format!("{code:?} at {entrance}")));
    }
    assert!(open.is_empty(), "{}", open.join("\n"));

    let sound = ClusterMachines::lay_out(&old.cluster).await;
    sound.allow_installation().await;
    for entrance in RESTARTS {
        let ended = sound.run_verb(&format!("{entrance} --accept=TOO_FEW_REPLICAS:*")).await;
        assert!(ended.code != Some(0) && ended.stdout.contains("other settings than"), "{entrance}: {ended:#?}");
    }
    assert_eq!(sound.read_stopped(), "");
    let ended = sound.run_verb(&format!("{} {USUAL_FLAGS}", RESTARTS[0])).await;
    assert_eq!(ended.code, Some(0), "{ended:#?}");
}
