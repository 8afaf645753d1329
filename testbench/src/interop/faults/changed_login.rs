//! Half-way, the operator changes how brokers log in at the controllers.

use cluster::{ClusterFixture as _, ClusterSetup, ScenarioRun, TestCluster};
use diagnostics::Failure;

const SECRETS: &str = "secrets/controllers.properties";

pub(super) async fn run(run: &ScenarioRun) -> Result<(), Failure> {
    // With an authorizer the controllers ask for a login.
    let setup = ClusterSetup::brokers(2)
        .broker_setting("authorizer.class.name", "kafka.security.authorizer.AclAuthorizer")
        .broker_setting("super.users", "User:ANONYMOUS");
    let cluster = TestCluster::start(run, setup).await?;
    cluster.fill_topic("orders", &[&[0, 1], &[1, 0]], 10).await?;
    cluster.take_over().await?;
    cluster.migrate_broker(0, "").await?;

    run.step("the brokers' user gets another password in the folder");
    let pids = cluster.controllers.list_pids();
    run.run_shell(&format!(
        r#"sed -i.before 's/\(user_broker-[^"]*"\)/\1new/' {SECRETS} && grep -q '"new' {SECRETS}"#
    ))?;
    let attempt = cluster.attempt("migrate --yes --until takeover").await?;
    run.check("`migrate` is refused", !attempt.succeeded(), &attempt);
    run.check("no controller was restarted", cluster.controllers.list_pids() == pids, &attempt);

    run.step("the operator undoes that, and adds a user");
    run.run_shell(&format!(r#"sed 's/ user_broker-/ user_admin="other"&/' {SECRETS}.before > {SECRETS}"#))?;
    let attempt = cluster.attempt("migrate --yes --until takeover").await?;
    let is_installed = attempt.succeeded() && cluster.controllers.list_pids() != pids;
    run.check("a change that takes nothing from brokers is installed", is_installed, &attempt);
    cluster.check_works().await
}
