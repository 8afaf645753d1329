//! Brokers whose services have more, or less, than `migrate` would like.

use cluster::lab::{FIND_KAFKA_CONTROLLER, RolloutSite, new_release};
use cluster::{ClusterFixture as _, CommandOutput, MessageCode, REACTION_MAX, STEP_MAX, holds_within, wait_until};
use diagnostics::Failure;

/// Shutting ZooKeeper down after the migration would stop these brokers.
pub(super) async fn require_zookeeper(site: &RolloutSite<'_>) -> Result<(), Failure> {
    const DROP_INS: &str = "/etc/systemd/system/kafka.service.d";
    site.init().await?;
    site.broker(2).run(&format!(r"mkdir {DROP_INS}; printf '%s\n' [Service] 'ExecStartPre=/bin/nc -z zk1 2181' >{DROP_INS}/wait.conf; systemctl daemon-reload")).await?;
    let check = site.attempt("check").await?;
    let is_named = check.was_refused() && check.mentions("zookeeper.service");
    site.run.check("`check` is refused, and names ZooKeeper's service", is_named, check);
    site.check_refusal("migrate --dry-run", "LAUNCH_UNCERTAIN").await?;
    site.broker(2).run(&format!("rm -r {DROP_INS}; systemctl daemon-reload")).await?;
    site.ask_brokers("drop-requirement").await?;
    site.require("check").await.map(drop)
}

/// `kafka-server-stop.sh` signals Kafka's controller too, which has the broker's user and main class.
pub(super) async fn stop_broker_beside_controller(site: &RolloutSite<'_>) -> Result<(), Failure> {
    if site.count_kafka_controllers().await? == 0 {
        site.ask_brokers("drop-requirement").await?;
        site.migrate("").await?;
    }
    let broker = site.broker(1);
    let before = broker.run(FIND_KAFKA_CONTROLLER).await?;
    broker.restart().await?;
    let after = broker.run(FIND_KAFKA_CONTROLLER).await?;
    let seen = format!("process {before:?}, then {after:?}");
    site.run.check("the controller outlives a restart of the broker", !before.is_empty() && after == before, seen);

    site.run.step("the script is run by hand");
    broker.run("/opt/kafka/bin/kafka-server-stop.sh").await?;
    broker.restart().await?;
    let is_new = async || broker.run(FIND_KAFKA_CONTROLLER).await.is_ok_and(|pid| !pid.is_empty() && pid != after);
    let is_back = holds_within(REACTION_MAX, is_new).await;
    site.run.check("the controller comes back by itself", is_back, broker.run(FIND_KAFKA_CONTROLLER).await?);
    site.check_is_finished().await
}

/// A migrated broker has less heap than before, which must not spread to the others.
pub(super) async fn lower_heap(site: &RolloutSite<'_>) -> Result<(), Failure> {
    let broker = site.broker(1);
    let restart_with = async |heap| {
        site.run.step(format_args!("broker 1 is restarted with a heap of {heap}"));
        broker
            .run(&format!("sed -i s/-Xmx.*/-Xmx{heap}/ /etc/systemd/system/kafka.service; systemctl daemon-reload"))
            .await?;
        broker.restart().await
    };
    site.go_half_way().await?;
    restart_with("256m").await?;
    site.check_refusal("migrate --yes --brokers 2", "LAUNCH_DIFFERS:1").await?;
    site.check_releases(&[1]).await?;
    restart_with("384m").await?;
    site.migrate("--brokers 2 --dry-run").await
}

/// The way back would leave a broker down, or drop an edit.
pub(super) async fn break_old_launch(site: &RolloutSite<'_>) -> Result<(), Failure> {
    const ENVIRONMENT: &str = "/etc/kafka-broker-1/kafka-env.sh";
    let broker = site.broker(1);
    site.go_half_way().await?;
    let before = broker.ask("pid").await?;
    let is_launch_named: fn(&CommandOutput) -> bool = |output| output.has_failed_with("OLD_LAUNCH_FAILS:1");
    let is_edit_named: fn(&CommandOutput) -> bool = |output| output.blames("migration/kafka-env.sh");
    for (damage, what, is_named, repair) in [
        (
            format!("mv /opt/kafka link; ln -s {} /opt/kafka", new_release()),
            "the old launch",
            is_launch_named,
            "mv -T link /opt/kafka".to_owned(),
        ),
        (
            format!("echo export A=b >>{ENVIRONMENT}"),
            "the edited file",
            is_edit_named,
            format!("cp /etc/kafka-broker-1/migration/kafka-env.sh {ENVIRONMENT}"),
        ),
    ] {
        broker.run(&damage).await?;
        let status = site.attempt("status").await?;
        let is_foreseen = !status.succeeded() && status.object()["rollback_would_work"] == false;
        site.run.check(&format!("`status` says that a rollback would fail because of {what}"), is_foreseen, status);
        let output = site.attempt("rollback --yes").await?;
        let holds = is_named(&output) && broker.ask("pid").await? == before;
        site.run.check(&format!("`rollback` stops no broker, and names {what}"), holds, output);
        broker.run(&repair).await?;
    }
    site.migrate("--cancel-rollback --brokers 1").await
}

/// Configuration management has removed a drop-in that it does not know.
pub(super) async fn remove_drop_in(site: &RolloutSite<'_>) -> Result<(), Failure> {
    site.go_half_way().await?;
    site.broker(1).ask("remove-drop-in").await?;
    site.broker(1).restart().await?;
    site.check_releases(&[]).await?;

    site.run.step("it is put back by hand, and the broker's metadata log lacks a topic that only this broker has");
    let broker = site.broker(1);
    let client = &site.cluster.client;
    client.create_topic(2, "meanwhile", &[&[1]]).await?;
    client.write(2, "meanwhile", 0, 100).await?;
    broker.stop().await?;
    broker.ask("restore-drop-in").await?;
    broker.ask("start").await?;
    let names_log = async || site.attempt("status").await.is_ok_and(|output| output.mentions("__cluster_metadata-0"));
    let is_named = holds_within(STEP_MAX, names_log).await;
    site.run.check("`status` names the outdated log", is_named, site.attempt("status").await?);
    let migrate = "migrate --yes --brokers 1 --accept TOO_FEW_REPLICAS:meanwhile";
    let mut output = site.attempt(migrate).await?;
    // The broker may have stopped before the controller could note the end offset of the new topic. A loss that was
    // measured is not accepted: its refusal names the partition.
    if output.was_refused_with("MESSAGES_LOST:1") && !output.blames("meanwhile-0") {
        output = site.attempt(&format!("{migrate} --accept MESSAGES_LOST:1")).await?;
    }
    site.run.check("`migrate` takes the broker into KRaft mode again", output.succeeded(), output);
    site.check_releases(&[1]).await?;
    client.reassign(2, "meanwhile", &[1, 2, 3]).await?;
    site.cluster.wait_until_in_sync().await?;

    site.run.step("it is removed again, without a restart");
    site.broker(1).ask("remove-drop-in").await?;
    let status = site.attempt("status").await?;
    site.run.check("`status` names the drop-in", status.mentions("zz-kafka-release.conf"), status);
    site.roll_back().await.map(drop)
}

/// A migrated broker is started without the Java agent, so the controllers turn it away.
pub(super) async fn start_without_agent(site: &RolloutSite<'_>) -> Result<(), Failure> {
    const DROP_IN: &str = "/etc/systemd/system/kafka.service.d/zzz-own.conf";
    let names_reason = |status: &CommandOutput| status.warns_of(MessageCode::AgentMissing.about(1));
    site.go_half_way().await?;
    let mut status = site.require("status").await?;
    site.run.check("`status` has no complaint about the agent yet", !names_reason(&status), &status);

    site.run.step("broker 1 is restarted without the agent");
    let broker = site.broker(1);
    let start = format!("env -u KAFKA_OPTS {}/bin/kafka-server-start.sh {}", new_release(), broker.kraft_file());
    broker.run(&format!(r"printf '%s\n' [Service] ExecStart= 'ExecStart={start}' >{DROP_IN}")).await?;
    broker.run("systemctl daemon-reload; systemctl restart kafka").await?;
    let is_shown = holds_within(STEP_MAX, async || {
        if let Ok(output) = site.attempt("status").await {
            status = output;
        }
        names_reason(&status)
    })
    .await;
    site.run.check("`status` says why it is turned away", is_shown, status);

    // Kafka does not stop in an orderly way while it waits for its registration.
    broker.run(&format!("rm {DROP_IN}; systemctl daemon-reload; systemctl kill --signal KILL kafka")).await?;
    broker.start().await?;
    let status = site.require("status").await?;
    site.run.check("with the agent the complaint is gone", !names_reason(&status), status);
    Ok(())
}

/// A broker's new release has passed its trial, and is gone by the time of its turn.
pub(super) async fn lose_release_during_roll(site: &RolloutSite<'_>) -> Result<(), Failure> {
    let second = site.broker(2);
    let libs = format!("{}/libs", new_release());
    site.migrate("--until takeover").await?;
    let before = second.describe().await?;
    let mut migrate = site.spawn("migrate --yes --brokers 1,2")?;
    wait_until("the roll begins", async || migrate.has_announced(MessageCode::BrokersChecked) || migrate.has_ended())
        .await?;
    second.run(&format!("mount -t tmpfs empty {libs}")).await?;
    let is_named = holds_within(STEP_MAX, async || migrate.has_announced("MACHINE_UNFIT:2")).await;
    let after = second.describe().await?;
    site.run.check("`migrate` names broker 2, and does not stop it", is_named && after == before, after);
    second.run(&format!("umount {libs}")).await?;
    let output = site.finish(migrate).await?;
    site.run.check("it goes on once the release is back", output.succeeded(), output);
    site.check_releases(&[1, 2]).await?;
    site.roll_back().await.map(drop)
}
