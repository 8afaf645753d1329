//! Real ZooKeeper servers judge the probe that a rollback runs before it stops a broker.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use deployment::machine::RemoteMachine;
use deployment::setup::{BrokerIdentity, BrokerMachine};
use deployment::zookeeper_probe::ReturningBroker;
use kafka_config::Properties;
use metadata_core::id::NodeId;
use zk_servers::find_default_java;
use zk_servers::server::{ServerOptions, ServerTls, ZkEnsemble, ZkServer};
use zk_session::config::ZkClientConfig;
use zk_session::{ZkAcl, ZkOp};

const CLUSTER: &str = "MkU3OEVBNTcwNTJENDM2Qg";

/// With this setting the probe makes only one round through the servers. That is for the cases that must fail.
const NO_RETRY: &str = "\nzookeeper.connection.timeout.ms=1\n";

/// One self-signed certificate serves both sides, in each kind of store.
const MAKE_STORES: &str = r#"
for name in own stranger; do
    openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=localhost -keyout $name.key -out $name.crt
    cat $name.key $name.crt >$name.pem
done
openssl pkcs12 -export -in own.pem -out own.p12 -passout pass:hunter2
"$0/bin/keytool" -importkeystore -srckeystore own.p12 -srcstorepass hunter2 -destkeystore own.jks -deststoretype JKS -deststorepass hunter2
openssl pkcs8 -topk8 -v1 PBE-SHA1-3DES -in own.key -passout pass:hunter2 | cat - own.crt >encrypted.pem
echo password=hunter2 >secrets
"#;

fn find_java_home() -> String {
    let java = find_default_java().unwrap();
    let located = Command::new("sh").args(["-c", r#"readlink -f "$(command -v "$0")""#, &java]).output().unwrap();
    String::from_utf8(located.stdout).unwrap().trim().strip_suffix("/bin/java").unwrap().to_owned()
}

async fn create_cluster(address: &str) {
    let session = ZkClientConfig::from_connect_string(address).unwrap().connector().unwrap().connect().await.unwrap();
    let id = format!(r#"{{"version":"1","id":"{CLUSTER}"}}"#);
    let znodes = [("/kafka", String::new()), ("/kafka/cluster", String::new()), ("/kafka/cluster/id", id)];
    session.multi(znodes.map(|(path, data)| ZkOp::create(path, data, ZkAcl::world_all())).into()).await.unwrap();
}

/// The refusal for a broker with these settings, or an empty text.
async fn find_refusal(folder: &Path, settings: &str) -> String {
    let file = folder.join("server.properties");
    std::fs::write(&file, settings).unwrap();
    let machine = RemoteMachine::new("env", "b1").unwrap();
    let found = BrokerMachine::read(machine, BrokerIdentity::User(""), file.to_str()).await.unwrap();
    let settings = Properties::read(&file).unwrap();
    let broker = ReturningBroker { id: NodeId(1), cluster: CLUSTER, settings, process: &Default::default() };
    let refusal = broker.try_zookeeper(&found, &find_java_home()).await.unwrap();
    refusal.map(|refusal| refusal.reasons().join("; ")).unwrap_or_default()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_broker_needs_one_member_that_is_in_the_quorum() {
    let folder = tempfile::tempdir().unwrap();
    let refusal = async |connect: &str| find_refusal(folder.path(), &format!("zookeeper.connect={connect}")).await;
    let mut ensemble = ZkEnsemble::start(3, ServerOptions::default()).await.unwrap();
    create_cluster(&ensemble.address()).await;

    let leader = ensemble.find_leader().await.unwrap();
    let [down, last] = [1, 2].map(|step| (leader + step) % 3);
    let [down_address, last_address] = [down, last].map(|index| ensemble.servers()[index].address());
    ensemble.servers_mut()[down].kill();
    assert_eq!(refusal(&format!("{down_address},{last_address}/kafka")).await, "");
    let of_dead_member = refusal(&format!("{down_address}/kafka{NO_RETRY}")).await;
    assert!(of_dead_member.starts_with(&format!("{down_address} can't be reached")), "{of_dead_member}");
    assert_eq!(refusal(&last_address).await, format!("{last_address} does not have the data of cluster {CLUSTER}"));

    ensemble.servers_mut()[leader].kill();
    while ensemble.servers()[last].read_mode().await.is_some() {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    let expected = format!("{last_address} closes the connection, as a member outside its quorum does");
    assert_eq!(refusal(&format!("{last_address}/kafka{NO_RETRY}")).await, expected);
}

#[tokio::test(flavor = "multi_thread")]
async fn tls_is_spoken_with_the_brokers_own_stores() {
    let folder = tempfile::tempdir().unwrap();
    let at = folder.path();
    let made = Command::new("sh").args(["-ec", MAKE_STORES, &find_java_home()]).current_dir(at).output().unwrap();
    assert!(made.status.success(), "{}", String::from_utf8_lossy(&made.stderr));
    let tls = ServerTls { keystore: at.join("own.pem"), truststore: at.join("own.crt"), client_auth: true };
    let server = ZkServer::start(ServerOptions { tls: Some(tls), ..ServerOptions::default() }).await.unwrap();
    create_cluster(&server.address()).await;

    let path = at.display();
    let referenced = format!("${{file:{path}/secrets:password}}");
    for (keystore, truststore, password, expected) in [
        ("own.jks", "own.jks", "hunter2", None),
        ("own.p12", "own.p12", &referenced, None),
        ("own.pem", "own.crt", "", None),
        ("encrypted.pem", "own.crt", "hunter2", None),
        ("stranger.pem", "own.crt", "", Some("localhost:")),
        ("own.pem", "stranger.crt", "", Some("gives no session")),
        ("own.p12", "own.crt", "hunter3", Some("the broker's user can't load")),
    ] {
        let settings = format!(
            "zookeeper.connect={}/kafka\nzookeeper.ssl.client.enable=true\n\
             zookeeper.clientCnxnSocket=org.apache.zookeeper.ClientCnxnSocketNetty\n\
             zookeeper.ssl.keystore.location={path}/{keystore}\nzookeeper.ssl.keystore.password={password}\n\
             zookeeper.ssl.truststore.location={path}/{truststore}\nzookeeper.ssl.truststore.password={password}\n\
             config.providers=file\nconfig.providers.file.class=org.apache.kafka.common.config.provider.FileConfigProvider\n",
            server.secure_address()
        );
        let retry = if expected.is_some() { NO_RETRY } else { "" };
        let refusal = find_refusal(at, &(settings + retry)).await;
        let is_expected = match expected {
            Some(reason) => refusal.contains(reason) && !refusal.contains("hunter"),
            None => refusal.is_empty(),
        };
        assert!(is_expected, "{keystore}, {truststore}: {refusal}");
    }
}
