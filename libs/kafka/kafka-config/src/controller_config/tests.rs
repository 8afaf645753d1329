use super::*;

const ALONE: &str = "process.roles=controller\nnode.id=1\nlog.dirs=/d\n";
const ONE_OF_TWO: &str = "listeners=CONTROLLER://:9093\ncontroller.quorum.voters=1@a:9093,2@b:9093\n\
    zk2kraft.quorum.voters=1@a:9090,2@b:9090\n";

/// Later lines replace earlier ones.
fn read(lines: &[&str]) -> Result<ControllerConfig, ConfigError> {
    ControllerConfig::of(Properties::parse(&[ALONE, &lines.join("\n")].concat()).unwrap())
}

#[test]
fn a_controller_listens_where_the_others_look_for_it_unless_the_file_says_otherwise() {
    let joining = "node.id=3\nzk2kraft.quorum.listener=c:9090\ncontroller.quorum.voters=1@a:9093,2@b:9093,3@c:9093";
    for (lines, for_brokers, for_peers) in [
        (&[][..], None, None),
        (&["listeners=controller://a:1"], Some("a:1"), None),
        (&["listeners=CTRL://[::1]:1", "controller.listener.names=ctrl,other"], Some("[::1]:1"), None),
        (&[ONE_OF_TWO], Some("0.0.0.0:9093"), Some("a:9090")),
        (&[ONE_OF_TWO, "zk2kraft.quorum.listener=0.0.0.0:7"], Some("0.0.0.0:9093"), Some("0.0.0.0:7")),
        (&[ONE_OF_TWO, joining], Some("0.0.0.0:9093"), Some("c:9090")),
        (&[ONE_OF_TWO, joining, "zk2kraft.quorum.voters="], Some("0.0.0.0:9093"), Some("c:9090")),
    ] {
        let config = read(lines).unwrap();
        assert_eq!(
            (config.listener.as_deref(), config.peer_listener.as_deref()),
            (for_brokers, for_peers),
            "{lines:?}"
        );
        assert_eq!(
            config.quorum.voters.is_some_and(|voters| voters.0.contains_key(&config.node_id)),
            for_brokers.is_some()
        );
    }
}

#[test]
fn findings_are_accepted_in_a_list() {
    let config = read(&["zk2kraft.accept=TOO_FEW_REPLICAS:a*, BROKER_NOT_ASKED:2"]).unwrap();
    assert_eq!(config.quorum.accepted, "TOO_FEW_REPLICAS:a*,BROKER_NOT_ASKED:2".parse().unwrap());
}

#[test]
fn a_file_that_cannot_work_is_refused_by_its_key() {
    for (lines, key, advice) in [
        (&["broker.id=1"][..], "broker.id", "a broker's file"),
        (&["process.roles=broker,controller"], "process.roles", "controller"),
        (&["node.id="], "node.id", "3000"),
        (&["zk2kraft.accept=TOPIC_CONFIG_REFUSED:a"], "zk2kraft.accept", "can't be accepted"),
        (&["zk2kraft.accept=TOO_FEW_REPLICAS"], "zk2kraft.accept", "TOO_FEW_REPLICAS:TOPIC"),
        (&["node.id=-1"], "node.id", "at least 0"),
        (&["log.dirs=/a,/b"], "log.dirs", "one directory"),
        (&["listeners=PLAINTEXT://a:1"], "listeners", "neither the controllers' listener CONTROLLER"),
        (&["listeners=a:1"], "listeners", "NAME://HOST:PORT"),
        (&["listeners=CONTROLLER://a:1,OTHER://a:2"], "listeners", "zk2kraft.relay.other"),
        (&["controller.quorum.voters=1@a:1"], "listeners", "controller.quorum.voters sends"),
        (&["zk2kraft.relay.plaintext=1@a:1"], "listeners", "zk2kraft.relay.plaintext sends"),
        (&["listeners=CONTROLLER://:1"], "controller.quorum.voters", "all interfaces"),
        (&[ONE_OF_TWO, "controller.quorum.voters=1@a:1,2@[::]:1"], "controller.quorum.voters", "2@HOST:PORT"),
        (
            &[ONE_OF_TWO, "controller.quorum.voters=1@a:1"],
            "controller.quorum.voters",
            "names 1, but the quorum has 1, 2",
        ),
        (&[ONE_OF_TWO, "zk2kraft.quorum.voters="], "controller.quorum.voters", "zk2kraft.quorum.voters"),
        (&[ONE_OF_TWO, "node.id=3"], "zk2kraft.quorum.voters", "zk2kraft.quorum.listener"),
        (&[ONE_OF_TWO, "zk2kraft.relay.plaintext=1@a:1"], "zk2kraft.relay.plaintext", "the quorum has 1, 2"),
        (&[ONE_OF_TWO, "zk2kraft.relay.clients=1@a:1,2@b:1"], "zk2kraft.relay.clients", "zk2kraft.relay.plaintext"),
        (
            &["inter.broker.listener.name=controller", "zk2kraft.relay.controller=1@a:1"],
            "zk2kraft.relay.controller",
            "call that one KRAFT_CONTROLLER",
        ),
        (&["zk2kraft.relay.A=1@a:1", "zk2kraft.relay.a=1@a:2"], "zk2kraft.relay.a", "the same listener"),
        (&["zk2kraft.quorum.ssl.keystore.locaton=k"], "zk2kraft.quorum.ssl.keystore.locaton", "no such setting"),
        (&["zk2kraft.quorum.ssl.keystore.location=k"], "zk2kraft.quorum.security.protocol", "with both"),
        (&["zk2kraft.quorum.security.protocol=SSL"], "zk2kraft.quorum.security.protocol", "with both"),
        (&["zk2kraft.metadata.version=3.5"], "zk2kraft.metadata.version", "3.6-IV1"),
        (&["zk2kraft.metadata.version=4.0"], "zk2kraft.metadata.version", "3.9-IV0"),
        (&["zk2kraft.max.deleted.topics.share=NaN"], "zk2kraft.max.deleted.topics.share", "from 0 to 1"),
        (&["zk2kraft.metrics.listener=9404"], "zk2kraft.metrics.listener", "HOST:PORT"),
    ] {
        let error = read(lines).map(drop).expect_err(key).to_string();
        assert!(error.starts_with(&format!("{key}: ")) && error.contains(advice), "{lines:?}: {error}");
    }
}

#[test]
fn the_shared_part_needs_no_id_and_shows_no_secret() {
    let text = "security.inter.broker.protocol=sasl_ssl\nzk2kraft.relay.sasl_ssl=1@a:1\nzk2kraft.client.sasl.jaas.config=hunter2";
    let config = QuorumConfig::of(Properties::parse(text).unwrap()).unwrap();
    assert!(config.relays.contains_key(config.inter_broker_listener()));
    assert_eq!(config.client().iter().collect::<Vec<_>>(), [("sasl.jaas.config", "hunter2")]);
    assert!(!format!("{config:?}").contains("hunter2"));
}

#[test]
fn every_key_of_ours_is_in_the_reference() {
    let page = include_str!("../../../../../docs/reference/cli/controller.md");
    for key in keys::OURS.into_iter().chain([keys::RELAY_PREFIX, keys::CLIENT_PREFIX]) {
        assert!(page.contains(&format!("`{key}")), "{key}");
    }
}
