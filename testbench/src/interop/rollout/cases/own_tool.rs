//! The second procedure of `docs/guides/ansible.md`, and the way back by hand of `going-back.md`. Lines of shell stand
//! for the operator's own tool.

use cluster::ClusterFixture as _;
use cluster::lab::{DESK, FOLDER, LabBroker, OLD_FILE, RolloutSite, new_release};
use diagnostics::Failure;
use futures::future::try_join_all;

const BROKERS_UNIT: &str = "/etc/systemd/system/kafka.service";

/// Runs a script at the desk for each controller, side by side, with its `$host` and `$id`.
async fn run_for_controllers(site: &RolloutSite<'_>, script: &str) -> Result<(), Failure> {
    let runs = site
        .cluster
        .layout
        .controller_hosts()
        .into_iter()
        .zip(3000..)
        .map(async |(host, id)| site.run_on(DESK, &format!("cd {FOLDER}; host={host} id={id}\n{script}")).await);
    try_join_all(runs).await.map(drop)
}

async fn install_controllers(site: &RolloutSite<'_>) -> Result<(), Failure> {
    site.init().await?;
    site.require("check").await?;
    site.require("init --render machines").await?;
    let install = r#"ssh $host "id kafka || useradd --system kafka; mkdir -p /usr/local/libexec /etc/kafka-controller"
        scp /usr/local/bin/zk2kraft $host:/usr/local/libexec/zk2kraft
        scp machines/$host/* $host:/etc/kafka-controller
        ssh $host "set -e; cd /etc/kafka-controller; mv zk2kraft-$id.service /etc/systemd/system
            chown kafka *; chmod 600 *; install -d -o kafka /var/lib/kafka-controller/$id
            systemctl enable --now zk2kraft-$id""#;
    run_for_controllers(site, install).await?;
    site.run_on(DESK, &format!("rm -r {FOLDER}/machines")).await.map(drop)
}

async fn migrate_broker(site: &RolloutSite<'_>, broker: &LabBroker<'_>) -> Result<(), Failure> {
    let id = broker.id;
    site.run_on(DESK, &format!("scp broker{id}:{OLD_FILE} {FOLDER}/old-{id}.properties")).await?;
    site.require(&format!("step next --broker-config old-{id}.properties --write new-{id}.properties")).await?;
    site.run_on(DESK, &format!("scp {FOLDER}/new-{id}.properties broker{id}:{OLD_FILE}")).await?;
    let switch = format!("sed -i 's|/opt/kafka/|{}/|' {BROKERS_UNIT}; systemctl daemon-reload", new_release());
    broker.run(&format!("{switch}; systemctl restart kafka")).await?;
    site.require(&format!("step wait --broker {id}")).await.map(drop)
}

/// The tool has restarted broker 1, and `migrate` broker 2.
async fn go_back_by_hand(site: &RolloutSite<'_>) -> Result<(), Failure> {
    let (first, second) = (site.broker(1), site.broker(2));
    let restore = format!("sed -i 's|{}/|/opt/kafka/|' {BROKERS_UNIT}", new_release());
    let remove =
        format!("rm -r {} {BROKERS_UNIT}.d/zz-kafka-release.conf; rmdir {BROKERS_UNIT}.d", second.kraft_folder());
    site.run_on(DESK, &format!("scp {FOLDER}/old-1.properties broker1:{OLD_FILE}")).await?;
    for (broker, undo) in [(first, restore), (second, remove)] {
        broker.stop().await?;
        let forget = "cd /var/lib/kafka; rm -r __cluster_metadata-0
            sed -i 's/^version=1$/version=0/; s/^node.id=/broker.id=/' meta.properties";
        broker.run(&format!("{forget}; {undo}; systemctl daemon-reload")).await?;
        broker.start().await?;
    }
    site.require("rollback --data-dir c1,c2,c3:/var/lib/kafka-controller --reach 'ssh {host} sudo'").await?;
    remove_controllers(site, "/etc/kafka-controller /var/lib/kafka-controller").await?;
    site.check_is_on_zookeeper().await
}

async fn remove_controllers(site: &RolloutSite<'_>, files: &str) -> Result<(), Failure> {
    let remove = format!(
        r#"ssh $host "systemctl disable --now zk2kraft-$id &&
            rm -r /etc/systemd/system/zk2kraft-$id.service /usr/local/libexec/zk2kraft {files}""#
    );
    run_for_controllers(site, &remove).await
}

async fn hand_over(site: &RolloutSite<'_>) -> Result<(), Failure> {
    let release = new_release();
    let install = format!(
        r#"printf '%s\n' [Service] User=kafka Environment=LOG_DIR=/var/log/kafka LogsDirectory=kafka \
            "ExecStart={release}/bin/kafka-server-start.sh /var/lib/kafka-controller/$id/kafka.properties" |
            ssh $host 'cat >/etc/systemd/system/controller.service'"#
    );
    run_for_controllers(site, &install).await?;
    site.require("step hand-over --to 4.4 --dry-run").await?;
    site.require("step hand-over --to 4.4").await?;
    run_for_controllers(site, "ssh $host systemctl start controller").await?;
    site.check_has_controller().await;

    let upgrade =
        format!("{release}/bin/kafka-features.sh --bootstrap-server broker1:9092 upgrade --release-version 4.4");
    site.run_on(DESK, &format!("for _ in 1 2 3 4 5 6; do {upgrade} && exit; sleep 5; done; false")).await?;
    let ours = "/etc/kafka-controller/zk2kraft-$id.properties /var/lib/kafka-controller/$id/before-hand-over";
    remove_controllers(site, ours).await
}

pub(super) async fn go_back_and_on(site: &RolloutSite<'_>) -> Result<(), Failure> {
    let before = site.ask_brokers("own-files").await?;
    install_controllers(site).await?;
    site.require("step takeover --trial 10").await?;
    site.require("step takeover").await?;
    migrate_broker(site, &site.broker(1)).await?;
    site.migrate_broker(2, "").await?;
    site.check_releases(&[1, 2]).await?;
    go_back_by_hand(site).await?;
    site.check_files_are(&before).await?;

    install_controllers(site).await?;
    site.require("step takeover").await?;
    for broker in site.brokers() {
        migrate_broker(site, &broker).await?;
    }
    site.require("step finalize --yes").await?;
    hand_over(site).await?;
    site.run.step("Kafka's controllers are restarted without our files");
    run_for_controllers(site, "ssh $host systemctl restart controller").await?;
    site.check_is_finished().await
}
