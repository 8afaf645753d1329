//! The controllers' names, files and services.

use cluster::lab::{DESK, FOLDER, RolloutSite};
use cluster::{ClusterFixture as _, MessageCode};
use diagnostics::Failure;
use futures::future::try_join_all;

/// M4. Each machine has its own name on the loopback interface, and each broker has ZooKeeper at `localhost`.
pub(super) async fn resolve_names(site: &RolloutSite<'_>) -> Result<(), Failure> {
    site.ask_brokers("drop-requirement").await?;
    site.init().await?;
    let line = site.run_on(DESK, &format!("grep '^zookeeper =' {FOLDER}/zk2kraft.toml")).await?;
    site.run.check(
        "the controllers get all members of ZooKeeper",
        line.contains("broker1:2181,broker2:2181,broker3:2181"),
        line,
    );
    site.require("check").await?;

    site.run.step("listen_host is taken out");
    site.run_on(DESK, &format!("sed -i /^listen_host/d {FOLDER}/zk2kraft.toml")).await?;
    let output = site.attempt("check").await?;
    let screen = output.read_screen();
    let is_one = screen.lines().filter(|line| line.starts_with("blocker")).count() == 1;
    site.run.check(
        "one blocker names the cure",
        output.was_refused() && is_one && screen.contains("listen_host"),
        output,
    );
    site.cluster.is_migrating.set(false);
    Ok(())
}

/// M1. One change is seen to lock the migrated broker out, and one only turns out to.
pub(super) async fn change_listener(site: &RolloutSite<'_>) -> Result<(), Failure> {
    const DESCRIBE: &str = "cat /etc/kafka-controller/zk2kraft-*.properties | cksum";
    let describe = || try_join_all(site.cluster.layout.controller_hosts().map(|host| site.run_on(host, DESCRIBE)));
    site.go_half_way().await?;
    let before = describe().await?;
    for (what, path, edit) in [
        ("the brokers' password", "secrets/controllers.properties", r#"s/\(user_broker-[0-9a-f]*=\\\?"\)/\1new/"#),
        (
            "the address that the controllers bind",
            "zk2kraft.toml",
            r#"/^first_id/i addresses.CONTROLLER.listen = "127.0.0.1:19093""#,
        ),
    ] {
        site.run.step(format_args!("{what} is changed"));
        site.run_on(DESK, &format!("cd {FOLDER}; cp -p {path} /root/saved; sed -i '{edit}' {path}")).await?;
        let output = site.attempt("migrate --yes --until takeover").await?;
        site.run_on(DESK, &format!("cd {FOLDER}; cp -p /root/saved {path}")).await?;
        site.run.check(
            "`migrate` refuses it",
            output.was_refused() && (output.mentions("lock") || output.has_failed_with(MessageCode::UpdateUndone)),
            output,
        );
        site.run.check("the controllers have their old files", describe().await? == before, "");
        site.check_has_controller().await;
    }
    Ok(())
}

/// M6. One controller's machine is off, and the controller on another is stopped.
pub(super) async fn stop_beside_lost_machine(site: &RolloutSite<'_>) -> Result<(), Failure> {
    let machines = &site.cluster.machines;
    site.migrate("--until takeover").await?;
    site.run.step("c3 is switched off, and the controller on c2 is stopped");
    machines.power_off(&["c3"]).await?;
    site.run_on("c2", "systemctl stop 'zk2kraft-*'").await?;

    let output = site.attempt("migrate --yes --until controllers").await?;
    site.run.check("`migrate` claims no success, and names c3", !output.succeeded() && output.mentions("c3"), output);
    let runs = site.run_on("c2", "pgrep zk2kraft").await.is_ok();
    site.run.check("it has started the controller on c2", runs, runs);
    if runs {
        site.check_has_controller().await;
    }
    machines.power_on(&["c3"]).await
}
