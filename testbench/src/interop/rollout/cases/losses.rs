//! Machines and folders that are lost during the weeks of a migration.

use cluster::lab::{BROKERS, DESK, FOLDER, RolloutSite};
use cluster::{ClusterFixture as _, MessageCode, REACTION_MAX, holds_within, wait_until};
use diagnostics::Failure;
use futures::future::try_join_all;

use super::IN_VAIN;

/// One answer is not enough, because a broker that forwards to our controller names itself.
async fn is_governed_by_broker(site: &RolloutSite<'_>) -> bool {
    let ask = async |id: i32| site.cluster.client.read_metadata(id).await.ok().and_then(|seen| seen.controller);
    holds_within(REACTION_MAX, async || {
        let named = ask(2).await;
        named.is_some_and(|id| BROKERS.contains(&id)) && named == ask(3).await
    })
    .await
}

/// A broker in ZooKeeper mode is killed after the takeover, and no command of zk2kraft is typed afterwards.
pub(super) async fn kill_old_broker(site: &RolloutSite<'_>) -> Result<(), Failure> {
    let client = &site.cluster.client;
    let broker = site.broker(3);
    site.migrate("--until takeover").await?;
    site.check_agent_services(&[3]).await?;
    site.run.step("broker 3 is killed");
    broker.run("kill -KILL $(broker pid)").await?;
    // It can't register again before that.
    let is_gone = async || client.read_metadata(2).await.is_ok_and(|metadata| !metadata.brokers.contains_key(&3));
    wait_until("its session has ended", is_gone).await?;
    broker.start().await?;

    let seen = client.read_metadata(3).await?;
    let nodes = Vec::from_iter(seen.brokers.into_keys());
    site.run.check(
        "its new process names itself as the controller, and lists only brokers",
        seen.controller == Some(3) && nodes == BROKERS,
        format_args!("{:?} of {nodes:?}", seen.controller),
    );
    let created = client.try_create_topic(3, "forwarded", &[&BROKERS]).await;
    site.run.check("it forwards the creation of a topic", created.is_ok(), format_args!("{created:?}"));
    site.roll_back().await.map(drop)
}

/// A controller's machine is off during the rollback, and comes back with a log in which the migration goes on.
pub(super) async fn miss_rollback(site: &RolloutSite<'_>) -> Result<(), Failure> {
    site.migrate("--until takeover").await?;
    site.run.step("c3 is switched off");
    site.cluster.machines.power_off(&["c3"]).await?;
    let output = site.attempt("rollback --yes").await?;
    site.run.check("`rollback` claims no success, and names c3", !output.succeeded() && output.mentions("c3"), output);
    let is_governed = is_governed_by_broker(site).await;
    site.run.check("a broker is the controller all the same", is_governed, "according to brokers 2 and 3");

    site.cluster.machines.power_on(&["c3"]).await?;
    wait_until("its controller runs again", async || site.run_on("c3", "pgrep zk2kraft").await.is_ok()).await?;
    site.roll_back().await.map(drop)
}

/// A migrated broker's machine is off during the rollback, and comes back when there are no controllers to ask about
/// it.
pub(super) async fn leave_broker_behind(site: &RolloutSite<'_>) -> Result<(), Failure> {
    let machines = &site.cluster.machines;
    let client = &site.cluster.client;
    site.go_half_way().await?;
    site.run.step("broker1 is switched off");
    machines.power_off(&["broker1"]).await?;
    let is_gone = async || client.read_metadata(2).await.is_ok_and(|metadata| !metadata.brokers.contains_key(&1));
    wait_until("its session has ended", is_gone).await?;
    let output = site.attempt("rollback --yes --accept BROKER_LEFT_BEHIND:1").await?;
    let is_governed = is_governed_by_broker(site).await;
    let is_named = output.succeeded() && output.has_announced("BROKER_LEFT_BEHIND:1");
    site.run.check("the others go back, and the broker is named", is_governed && is_named, output);

    machines.power_on(&["broker1"]).await?;
    site.broker(1).run("systemctl start kafka").await?;
    site.roll_back().await.map(drop)
}

/// A fourth broker dies for good after the takeover.
pub(super) async fn retire_dead_broker(site: &RolloutSite<'_>) -> Result<(), Failure> {
    const RETIRE: &str = "retire --broker 4";
    let machines = &site.cluster.machines;
    let client = &site.cluster.client;
    // `init` has to see the fourth broker.
    if site.cluster.is_migrating.get() {
        site.roll_back().await?;
    }
    machines.power_on(&["broker4"]).await?;
    machines.start_broker(4, site.cluster.old_release).await?;
    let is_listed =
        async |wanted| client.read_metadata(1).await.is_ok_and(|metadata| metadata.brokers.contains_key(&4) == wanted);
    wait_until("broker 4 has started", async || is_listed(true).await).await?;
    client.create_topic(1, "moved", &[&[2, 3, 4]]).await?;
    client.write(1, "moved", 0, 100).await?;
    site.migrate("--until takeover").await?;

    site.run.step("broker 4 dies");
    machines.power_off(&["broker4"]).await?;
    wait_until("its session has ended", async || is_listed(false).await).await?;
    site.check_refusal(RETIRE, MessageCode::BrokerHasReplicas.about(4)).await?;
    client.reassign(1, "moved", &[2, 3, 1]).await?;
    site.cluster.wait_until_in_sync().await?;
    let output = site.attempt(&format!("migrate --yes --brokers 1 {IN_VAIN}")).await?;
    site.run.check("`migrate` names the way on", !output.succeeded() && output.suggests("zk2kraft retire"), output);

    site.require(RETIRE).await?;
    let lines = site.run_on(DESK, &format!("sed -n '/^[^#]*broker4/p' {FOLDER}/zk2kraft.toml")).await?;
    site.run.check("zk2kraft.toml no longer has its machine", lines.is_empty(), format_args!("{lines:?}"));
    site.go_half_way().await
}

/// The operator's folder is lost half-way. New secrets or ports would cut the controllers off from each other and from
/// the brokers.
pub(super) async fn lose_folder(site: &RolloutSite<'_>) -> Result<(), Failure> {
    const DESCRIBE: &str = "echo $(systemctl show 'zk2kraft-*' --property MainPID) $(find /etc/kafka-controller -type f | sort | xargs cat | cksum)";
    let describe = || try_join_all(site.cluster.layout.controller_hosts().map(|host| site.run_on(host, DESCRIBE)));
    site.go_half_way().await?;
    let before = describe().await?;
    site.run.step("the folder is lost");
    site.init().await?;
    site.migrate("--brokers 1").await?;

    site.run.step("first_port is changed");
    site.run_on(DESK, &format!("sed -i.saved 's/^first_port = .*/first_port = 9190/' {FOLDER}/zk2kraft.toml")).await?;
    site.check_advice("migrate --yes --brokers 1", "zk2kraft init").await?;
    site.run_on(DESK, &format!("cd {FOLDER}; mv zk2kraft.toml.saved zk2kraft.toml")).await?;
    let after = describe().await?;
    site.run.check("the controllers still run, with the same files", after == before, after.join(", "));
    site.require("status").await.map(drop)
}

/// A controller's machine dies half-way, and an empty one gets its name.
pub(super) async fn replace_controller(site: &RolloutSite<'_>) -> Result<(), Failure> {
    let machines = &site.cluster.machines;
    site.go_half_way().await?;
    let flag = format!("--lost-log {}", site.run_on("c2", "ls /var/lib/kafka-controller").await?);
    let before = site.broker(1).describe().await?;
    site.run.step("c2 is replaced");
    machines.replace("c2").await?;
    site.check_advice("migrate --yes --brokers 2", &flag).await?;
    site.migrate(&format!("--brokers 2 {flag}")).await?;
    site.check_releases(&[1, 2]).await?;
    let after = site.broker(1).describe().await?;
    site.run.check("broker 1 did not have to go back", after == before, after);

    site.run.step("c1 is switched off, so a majority needs the new controller");
    machines.power_off(&["c1"]).await?;
    site.check_has_controller().await;
    machines.power_on(&["c1"]).await
}
