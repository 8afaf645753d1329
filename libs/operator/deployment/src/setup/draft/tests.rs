use checks::{BrokerFile, ClusterFacts, check_all};
use diagnostics::{Code, Severity};
use kafka_config::cluster_settings::SUPER_USERS;
use kafka_config::controller_config::ControllerConfig;
use metadata_core::id::NodeId;

use super::*;
use crate::setup::{SECRETS, example_file as example};

const PASSWORD: &str = "hunter2";
const SCRAM: &str =
    "org.apache.kafka.common.security.scram.ScramLoginModule required username=\"kafka\" password=\"hunter2\";";
const ACLS: &str = "authorizer.class.name=kafka.security.authorizer.AclAuthorizer\nsuper.users=User:kafka\n";

/// Brokers' files, each with its JAAS file.
fn shapes() -> Vec<(String, String)> {
    let two = |protocols: &str, more: &str| {
        format!(
            "listeners=IN://:1,OUT://:2\ninter.broker.listener.name=IN\nlistener.security.protocol.map={protocols}\n{more}\n"
        )
    };
    let stores = "ssl.keystore.location=/k.jks\nssl.keystore.password=hunter2\nssl.truststore.location=/t.jks\nssl.truststore.password=hunter2\n";
    let scram = "sasl.enabled.mechanisms=SCRAM-SHA-512\nsasl.mechanism.inter.broker.protocol=SCRAM-SHA-512\n";
    let plain = "sasl.enabled.mechanisms=PLAIN\nsasl.mechanism.inter.broker.protocol=PLAIN\n";
    let kerberos = "com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true storeKey=true keyTab=\"/k\" principal=\"mq/b1@A.COM\";";
    [
        ("num.partitions=4\nmin.insync.replicas=2\nmax.connections.per.ip.overrides=10.0.0.7:0".to_owned(), String::new()),
        (format!("{ACLS}listeners=PLAINTEXT://:1,CONTROLLER://:2\nlistener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT"), String::new()),
        (format!("{ACLS}delegation.token.secret.key=hunter2\npassword.encoder.secret=hunter2\nallow.everyone.if.no.acl.found=true"), String::new()),
        (two("IN:SASL_PLAINTEXT,OUT:SASL_PLAINTEXT", &format!("{ACLS}{scram}listener.name.in.scram-sha-512.sasl.jaas.config={SCRAM}")), String::new()),
        (
            two("IN:SASL_SSL,OUT:SASL_SSL", &format!("{ACLS}{plain}{stores}zookeeper.set.acl=true\nlistener.name.out.ssl.client.auth=required")),
            format!(
                "KafkaServer {{ {} required username=\"kafka\" password=\"hunter2\" user_alice=\"other-secret\"; }};\n\
                 Client {{ a.DigestLoginModule required username=\"kafka\" password=\"hunter2\"; }};",
                jaas::PLAIN_MODULE
            ),
        ),
        (two("IN:PLAINTEXT,OUT:SSL", &format!("{stores}control.plane.listener.name=OUT\nssl.client.auth=required")), String::new()),
        (two("IN:SASL_SSL,OUT:SASL_SSL", &format!("{stores}control.plane.listener.name=OUT")), format!("KafkaServer {{ {kerberos} }};")),
        (
            two("IN:SASL_PLAINTEXT,OUT:SASL_PLAINTEXT", &format!("authorizer.class.name=a.Rules\nrules.bearer=hunter2\n{scram}")),
            format!("KafkaServer {{ {SCRAM} }};"),
        ),
        (
            two("IN:SASL_PLAINTEXT,OUT:SASL_PLAINTEXT", &format!("{ACLS}principal.builder.class=a.Names\n{scram}")),
            format!("KafkaServer {{ {SCRAM} }};"),
        ),
        (two("IN:SSL,OUT:SSL", &format!("{ACLS}{stores}ssl.client.auth=required\nssl.principal.mapping.rules=RULE:^CN=(.*)$/$1/")), String::new()),
        (two("IN:SASL_SSL,OUT:PLAINTEXT", &format!("{ACLS}{stores}sasl.kerberos.principal.to.local.rules=RULE:[2:$1]")), format!("KafkaServer {{ {kerberos} }};")),
    ]
    .into()
}

fn complete<'a>(broker: &'a BrokerConfig, jaas: &'a JaasSections, earlier: &Properties) -> ControllerDraft<'a> {
    let mut draft = ControllerDraft::of(broker, jaas);
    draft.add_shared_settings(&BrokerFacts::default(), false);
    let mut counter = earlier.iter().count() * 100;
    let fresh = |digits| {
        counter += 1;
        Ok::<_, ()>(format!("{counter:0digits$x}"))
    };
    draft.add_own_users(earlier, fresh).unwrap();
    draft
}

#[test]
fn no_rule_has_anything_against_what_is_drafted_and_no_secret_is_among_the_settings() {
    for (text, jaas) in shapes() {
        let broker = BrokerConfig::parse(&format!("broker.id=1\n{text}")).unwrap();
        let jaas = jaas::parse_file(&jaas).unwrap();
        let draft = complete(&broker, &jaas, &Properties::new());
        let mut file = example();
        file.controllers.protocol = draft.own_protocol().to_string();
        file.controllers.listener = broker.controllers_listener().into();
        file.controllers.hosts = vec!["192.0.2.1".into()];
        file.brokers.inter_broker_listener = draft.inter_broker_listener();
        file.brokers.listeners =
            draft.listeners.iter().map(|(name, listener)| (name.clone(), listener.to_string())).collect();
        file.set_settings(draft.settings.public());
        file.accept = "NAMED_USERS_ONLY:*".parse().unwrap();
        assert!(
            !file.text().contains(PASSWORD) && !draft.settings.secret().text().contains("other-secret"),
            "{}",
            file.text()
        );

        let folder = tempfile::tempdir().unwrap();
        for (name, content) in &draft.files {
            content.write(&folder.path().join(name)).unwrap();
        }
        let own =
            file.controller_file((NodeId(3000), "192.0.2.1"), draft.settings.secret(), folder.path().to_str().unwrap());
        let controllers =
            controller_engine::describe_controller(&ControllerConfig::of(own.properties).unwrap()).unwrap();
        let mut facts = ClusterFacts { controllers, ..ClusterFacts::default() };
        facts.zookeeper.guarded_resource = broker.get(AUTHORIZER).map(|_| "a topic".to_owned());
        facts.brokers.files.push(BrokerFile { name: "file".into(), config: broker.clone() });
        // These files are too short for a broker to start with, and only the operator can know of a firewall.
        let is_meant = |finding: &checks::Finding| {
            finding.severity == Severity::Blocker
                && ![Code::BrokerConfigRefused, Code::RelayOpen].contains(&finding.code)
        };
        assert_eq!(check_all(&facts).into_iter().filter(is_meant).collect::<Vec<_>>(), [], "{text}");
        let logs_in = draft.protocol_of(&draft.inter_broker_listener()).sasl;
        let login = "zk2kraft.client.sasl.jaas.config";
        assert_eq!(draft.settings.secret().get(login).or(draft.settings.get(login)).is_some(), logs_in, "{text}");
    }
}

#[test]
fn the_users_of_the_controllers_listener_are_kept_when_it_is_written_again() {
    let broker = BrokerConfig::parse(ACLS).unwrap();
    let jaas = JaasSections::new();
    let first = complete(&broker, &jaas, &Properties::new());
    let second = complete(&broker, &jaas, first.settings.secret());
    assert_eq!(first.settings.get(SUPER_USERS), Some("User:kafka;User:broker-00000001;User:controller-00000001"));
    assert_eq!(
        (first.settings.public().text(), first.settings.secret().text()),
        (second.settings.public().text(), second.settings.secret().text())
    );
}

#[test]
fn each_listener_has_the_certificate_and_the_authorities_of_the_brokers_listener_and_no_other() {
    let text = "listeners=IN://:1,OUT://:2\ninter.broker.listener.name=IN\nlistener.security.protocol.map=IN:SSL,OUT:SASL_SSL\n\
        sasl.enabled.mechanisms=PLAIN\nssl.truststore.type=PEM\nlistener.name.in.ssl.client.auth=required\n\
        listener.name.in.ssl.truststore.location=/in\nlistener.name.out.ssl.truststore.location=/out\n\
        listener.name.out.ssl.client.auth=required\nlistener.name.out.ssl.keystore.location=/outer.pem\nssl.endpoint.identification.algorithm=";
    let broker = BrokerConfig::parse(text).unwrap();
    let jaas = JaasSections::new();
    let draft = ControllerDraft::of(&broker, &jaas);
    let trusted_by = |prefix: &str| {
        let file = draft.settings.get(&format!("{prefix}ssl.truststore.location")).unwrap();
        draft.authorities[file.strip_prefix(SECRETS).unwrap()].clone()
    };
    let [inside, outside, outer_chain] =
        ["/in", "/out", "/outer.pem"].map(|path| vec![CertificateStore::Pem(path.into())]);
    assert_eq!(
        [trusted_by("listener.name.in."), trusted_by("listener.name.controller.")],
        [inside.clone(), inside.clone()]
    );
    assert_eq!(trusted_by("listener.name.out."), outside);
    assert_eq!(trusted_by("zk2kraft.client."), [inside, outer_chain].concat());
    assert_eq!(draft.settings.get("listener.name.out.ssl.keystore.location"), Some("{secrets}/{host}-keystore2.pem"));
    assert_eq!(draft.settings.get(&key_at("CONTROLLER", VERIFY_HOST)), Some(""));
    let is_replaced = |value| draft.is_truststore_replaced_by("listener.name.in.ssl.truststore.location", value);
    assert_eq!([is_replaced("/in"), is_replaced("/new")], [false, true]);
}

#[test]
fn a_listener_that_only_the_network_protects_is_not_opened_at_the_controllers() {
    for (between, other, address, is_relayed) in [
        ("PLAINTEXT", "PLAINTEXT", "", true),
        ("PLAINTEXT", "SASL_PLAINTEXT", "b1", true),
        ("SASL_PLAINTEXT", "PLAINTEXT", "", false),
        ("PLAINTEXT", "PLAINTEXT", "localhost", false),
        ("SASL_PLAINTEXT", "SASL_PLAINTEXT", "[::1]", false),
    ] {
        let text = format!(
            "listeners=IN://:1,OUT://{address}:2\ninter.broker.listener.name=IN\nlistener.security.protocol.map=IN:{between},OUT:{other}"
        );
        let broker = BrokerConfig::parse(&text).unwrap();
        let jaas = JaasSections::new();
        let draft = ControllerDraft::of(&broker, &jaas);
        assert_eq!(
            (draft.listeners.contains_key("OUT"), draft.relay_notes.concat().contains("clients at OUT")),
            (is_relayed, !is_relayed),
            "{text}"
        );
    }
}

#[test]
fn what_only_the_broker_can_look_up_is_named_and_not_copied() {
    let text = "config.providers=vault\nconfig.providers.vault.class=a.Vault\npassword.encoder.secret=${vault:kafka:secret}\n\
                security.inter.broker.protocol=SASL_PLAINTEXT\nsasl.enabled.mechanisms=PLAIN\nsasl.mechanism.inter.broker.protocol=PLAIN";
    let broker = BrokerConfig::parse(text).unwrap();
    let jaas = JaasSections::new();
    let draft = ControllerDraft::of(&broker, &jaas);
    assert_eq!(draft.settings.secret().keys().count(), 0);
    assert!(
        ["password.encoder.secret", "zk2kraft.client.sasl.jaas.config"].iter().all(|key| [
            &draft.notes[..],
            draft.settings.refusals()
        ]
        .concat()
        .concat()
        .contains(key)),
        "{:?}",
        draft.notes
    );
}

#[test]
fn the_controllers_listener_is_as_strong_as_the_one_between_brokers() {
    let scram = "sasl.enabled.mechanisms=SCRAM-SHA-512\nsasl.mechanism.inter.broker.protocol=SCRAM-SHA-512";
    let plain = "sasl.enabled.mechanisms=PLAIN\nsasl.mechanism.inter.broker.protocol=PLAIN";
    let strict = "ssl.client.auth=required\nssl.enabled.protocols=TLSv1.3\nssl.cipher.suites=TLS_AES_256_GCM_SHA384";
    let own_authority = "ssl.truststore.location={secrets}/quorum-ca.pem";
    for (between, more, protocol, lines) in [
        ("PLAINTEXT", "", "PLAINTEXT", ""),
        ("PLAINTEXT", ACLS, "SASL_SSL", own_authority),
        ("PLAINTEXT", "listeners=PLAINTEXT://:1,SASL_PLAINTEXT://:2", "SASL_SSL", own_authority),
        ("PLAINTEXT", "listeners=PLAINTEXT://:1,SSL://:2\nssl.client.auth=required", "SASL_SSL", own_authority),
        ("PLAINTEXT", "listeners=PLAINTEXT://:1,SSL://:2", "PLAINTEXT", ""),
        ("PLAINTEXT", "max.connections.per.ip=0", "SASL_SSL", own_authority),
        ("PLAINTEXT", "max.connections.per.ip.overrides=10.0.0.7:0", "SASL_SSL", own_authority),
        ("SSL", "listeners=SSL://:1,SASL_SSL://:2", "SASL_SSL", "sasl.enabled.mechanisms=PLAIN"),
        ("SASL_PLAINTEXT", plain, "SASL_PLAINTEXT", "sasl.enabled.mechanisms=PLAIN"),
        ("SASL_PLAINTEXT", scram, "SASL_SSL", own_authority),
        (
            "SASL_PLAINTEXT",
            &format!("{scram}\nssl.truststore.location=/t.jks"),
            "SASL_SSL",
            "ssl.truststore.location={secrets}/controllers-ca.pem",
        ),
        ("SASL_PLAINTEXT", "", "SASL_PLAINTEXT", "sasl.enabled.mechanisms=GSSAPI"),
        ("SASL_SSL", "", "SASL_SSL", "sasl.enabled.mechanisms=GSSAPI"),
        ("SSL", strict, "SASL_SSL", strict),
    ] {
        let broker = BrokerConfig::parse(&format!("security.inter.broker.protocol={between}\n{more}")).unwrap();
        let jaas = JaasSections::new();
        let draft = complete(&broker, &jaas, &Properties::new());
        assert_eq!(draft.own_protocol().to_string(), protocol, "{between} {more}");
        for (key, value) in lines.lines().filter_map(|line| line.split_once('=')) {
            assert_eq!(draft.settings.get(&key_at("CONTROLLER", key)), Some(value), "{between} {more}");
        }
    }
}

#[test]
fn a_protection_that_only_a_running_broker_shows_counts_too() {
    let broker = BrokerConfig::parse("broker.id=1").unwrap();
    let jaas = JaasSections::new();
    let mut draft = ControllerDraft::of(&broker, &jaas);
    let mut brokers = BrokerFacts::default();
    assert!(!draft.match_protection(&brokers));
    brokers.settings.insert(NodeId(2), BrokerSettings::of([("max.connections.per.ip", "0")]));
    assert!(draft.match_protection(&brokers));
    assert_eq!(draft.own_protocol().to_string(), "SASL_SSL");
    assert!(draft.settings.get("listener.name.controller.ssl.keystore.location").is_some());
}

#[test]
fn a_brokers_file_gives_no_order() {
    let oauth = format!(
        "security.inter.broker.protocol=SASL_PLAINTEXT\nsasl.mechanism.inter.broker.protocol=OAUTHBEARER\n\
         listener.name.sasl_plaintext.oauthbearer.sasl.jaas.config={} required",
        jaas::OAUTH_MODULE
    );
    for text in [
        format!("{oauth};\nsasl.oauthbearer.token.endpoint.url=file:/planted"),
        format!("{oauth} ssl.truststore.location=\"/planted\";"),
        format!("{ACLS}super.users=User:{{secrets}}/planted"),
        "authorizer.class.name=a.B\nzk2kraft.client.security.protocol=planted".to_owned(),
        "authorizer.class.name=a.B\njava.security.krb5.conf=/planted".to_owned(),
        "authorizer.class.name=a.B\nzookeeper.auth.sasl.file=/planted".to_owned(),
        "security.inter.broker.protocol=SASL_PLAINTEXT\nsasl.kerberos.service.name={secrets}/planted".to_owned(),
    ] {
        let broker = BrokerConfig::parse(&text).unwrap();
        let jaas = JaasSections::new();
        let settings = complete(&broker, &jaas, &Properties::new()).settings;
        assert!(!(settings.public().text() + &settings.secret().text()).contains("planted"), "{text}");
    }
}
