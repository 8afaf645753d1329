//! The controllers' file would let clients do more than the brokers do. It is tried before the takeover and after it.

use cluster::{ClusterFixture as _, ClusterSetup, REACTION_MAX, ScenarioRun, TestCluster, holds_within};
use diagnostics::Failure;
use kafka_config::controller_config::keys;
use kafka_config::kraft_mode::STANDARD_AUTHORIZER;
use testbed::reserve_port;

const SUPER_USERS: &str = "super.users";

/// A name that no resolver knows (RFC 2606). Nothing listens there: only `check` gets it.
const UNKNOWN_HOST: &str = "controller.invalid";

pub(super) async fn run(run: &ScenarioRun) -> Result<(), Failure> {
    let login = "org.apache.kafka.common.security.plain.PlainLoginModule required username=\"own\" password=\"p\" user_own=\"p\";";
    let setup = ClusterSetup::brokers(1)
        .broker_setting("authorizer.class.name", "kafka.security.authorizer.AclAuthorizer")
        .controller_setting("authorizer.class.name", STANDARD_AUTHORIZER)
        .setting("allow.everyone.if.no.acl.found", "true")
        .controller_setting("listener.security.protocol.map", "CONTROLLER:SASL_PLAINTEXT")
        .controller_setting("listener.name.controller.sasl.enabled.mechanisms", "PLAIN")
        .controller_setting("listener.name.controller.plain.sasl.jaas.config", login)
        .controller_setting("zk2kraft.accept.allow.everyone.if.no.acl.found", "true")
        .controller_setting(SUPER_USERS, "User:own");
    let mut cluster = TestCluster::start(run, setup).await?;
    cluster.fill_topic("orders", &[&[0]], 10).await?;

    let file = run.folder.join("exposed.properties");
    let relay = format!("3000@{UNKNOWN_HOST}:{}", reserve_port()?);
    let exposed = cluster.controllers.settings.clone().with(&keys::relay("PLAINTEXT"), relay);
    exposed.write(&file).map_err(Failure::unwritten(&file))?;
    let preflight = cluster.attempt(&format!("check --zookeeper-config {}", file.display())).await?;
    let is_named = preflight.was_refused_with("RELAY_EXPOSED");
    run.check(
        "a listener on the loopback interface is not relayed at a host that can't be resolved",
        is_named,
        preflight,
    );

    check_networks_stay_apart(&mut cluster, login).await?;
    check_anonymous_is_refused(&mut cluster, "before the takeover").await?;
    cluster.take_over_by_hand().await?;
    check_anonymous_is_refused(&mut cluster, "after it").await?;
    cluster.start_controllers().await?;
    cluster.check_works().await
}

/// For this check the broker has a listener with a login at another address.
async fn check_networks_stay_apart(cluster: &mut TestCluster<'_>, login: &str) -> Result<(), Failure> {
    let run = cluster.run;
    let broker = &mut cluster.brokers[0];
    let before = broker.settings.clone();
    broker.stop().await?;
    broker
        .settings
        .set("listeners", format!("PLAINTEXT://{},SASL_PLAINTEXT://127.0.0.2:{}", broker.address, reserve_port()?));
    broker.settings.set("sasl.enabled.mechanisms", "PLAIN");
    broker.settings.set("listener.name.sasl_plaintext.plain.sasl.jaas.config", login);
    cluster.start_brokers().await?;
    let mut settings = cluster.controllers.settings.clone();
    for listener in ["PLAINTEXT", "SASL_PLAINTEXT"] {
        settings.set(&keys::relay(listener), format!("3000@{UNKNOWN_HOST}:{}", reserve_port()?));
    }
    for (firewalled, is_blocked, promise) in [
        (
            "",
            true,
            "a listener without a login is not relayed at the address of one that the brokers keep apart from it",
        ),
        ("PLAINTEXT", false, "unless the operator says that it has a firewall"),
    ] {
        let file = run.folder.join("joined.properties");
        settings
            .clone()
            .with(keys::FIREWALLED_LISTENERS, firewalled)
            .write(&file)
            .map_err(Failure::unwritten(&file))?;
        let check = cluster.attempt(&format!("check --zookeeper-config {}", file.display())).await?;
        // The broker's loopback address has the same code, with another remedy.
        let is_named = check.mentions(&format!("{}=PLAINTEXT", keys::FIREWALLED_LISTENERS));
        run.check(promise, check.was_refused() && is_named == is_blocked, check);
    }
    cluster.brokers[0].stop().await?;
    cluster.brokers[0].settings = before;
    cluster.start_brokers().await
}

async fn check_anonymous_is_refused(cluster: &mut TestCluster<'_>, when: &str) -> Result<(), Failure> {
    cluster.controllers.set(SUPER_USERS, "User:own;User:ANONYMOUS")?;
    cluster.controllers.launch(&[])?;
    let has_ended = holds_within(REACTION_MAX, async || !cluster.controllers.exit_codes().is_empty()).await;
    cluster.run.check(
        &format!("a controller with a super user that needs no login does not start {when}"),
        has_ended && cluster.controllers.has_failed_with("ANONYMOUS_SUPER_USER"),
        format_args!("exit codes: {:?}", cluster.controllers.exit_codes()),
    );
    cluster.controllers.set(SUPER_USERS, "User:own")?;
    Ok(())
}
