//! The controllers' file opens the cluster to everybody, and the brokers' file does not. A running broker reports that
//! it has this setting, but not its value.

use cluster::{ClusterFixture as _, ClusterSetup, ScenarioRun, TestCluster};
use diagnostics::Failure;
use kafka_config::controller_config::keys::BROKER_FILE;
use kafka_config::kraft_mode::STANDARD_AUTHORIZER;

const ALLOW_EVERYONE: &str = "allow.everyone.if.no.acl.found";

pub(super) async fn run(run: &ScenarioRun) -> Result<(), Failure> {
    let setup = ClusterSetup::brokers(1)
        .broker_setting("authorizer.class.name", "kafka.security.authorizer.AclAuthorizer")
        .controller_setting("authorizer.class.name", STANDARD_AUTHORIZER)
        .setting("super.users", "User:ANONYMOUS")
        .controller_setting("zk2kraft.accept.super.users", "true")
        .broker_setting(ALLOW_EVERYONE, "false")
        .controller_setting(ALLOW_EVERYONE, "true");
    let mut cluster = TestCluster::start(run, setup).await?;
    cluster.fill_topic("payments", &[&[0]], 100).await?;
    cluster.start_controllers().await?;
    let go = cluster.order_takeover().await;
    if !run.check("the controller asks for a broker's file", go.was_refused() && go.mentions(BROKER_FILE), &go) {
        return cluster.check_works().await;
    }

    run.step("the operator gives the controller a broker's file");
    cluster.controllers.set(BROKER_FILE, &cluster.brokers[0].zookeeper_mode_file().to_string_lossy())?;
    cluster.start_controllers().await?;
    let go = cluster.order_takeover().await;
    let has_line = go.mentions(&format!("{ALLOW_EVERYONE}=false"));
    run.check("the takeover is refused, with the line to add", go.was_refused() && has_line, &go);

    run.step("the line is added");
    cluster.controllers.set(ALLOW_EVERYONE, "false")?;
    cluster.start_controllers().await?;
    let go = cluster.order_takeover().await;
    run.check("the takeover succeeds", go.succeeded(), &go);

    run.step("the controller is restarted without the broker's file");
    cluster.controllers.unset(BROKER_FILE)?;
    cluster.start_controllers().await?;
    cluster.check_health().await;
    cluster.check_works().await
}
