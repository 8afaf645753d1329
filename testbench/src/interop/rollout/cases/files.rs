//! What happens to the brokers' files while the cluster is half-way.

use std::time::Duration;

use cluster::lab::{BROKERS, LabBroker, OLD_FILE, RolloutSite, new_release};
use cluster::{ClusterFixture as _, MessageCode, wait_until};
use diagnostics::Failure;

use super::IN_VAIN;

const DAY: Duration = Duration::from_secs(24 * 60 * 60);

/// With the retention of before, seven days, a returned broker would delete messages that the operator wants to keep.
pub(super) async fn raise_retention(site: &RolloutSite<'_>) -> Result<(), Failure> {
    let client = &site.cluster.client;
    let migrated = site.broker(1);
    site.go_half_way().await?;
    site.run.step("the retention is raised to 30 days, and 500 messages are ten days old");
    for id in BROKERS {
        site.broker(id).set("log.retention.hours", "720").await?;
        site.broker(id).restart().await?;
    }
    write_aged(site, "kept", 10 * DAY).await?;

    site.run.step("another edit has no meaning in ZooKeeper mode");
    migrated.run(&format!("cp {} saved", migrated.kraft_file())).await?;
    migrated.set("controller.quorum.voters", "3000@elsewhere:9093").await?;
    let before = migrated.describe().await?;
    let output = site.attempt("rollback --yes").await?;
    let is_named = output.was_refused() && output.blames("controller.quorum.voters");
    site.run.check("`rollback` is refused, and names that setting", is_named, output);
    check_is_untouched(site, &migrated, &before).await?;
    migrated.run(&format!("cp saved {}", migrated.kraft_file())).await?;

    let output = site.roll_back().await?;
    site.run.check("`rollback` names what it carries back", output.mentions("log.retention.hours"), output);
    write_aged(site, "expired", 40 * DAY).await?;
    client.forget_topic("expired");
    let has_first_segment = async |topic| {
        migrated
            .run(&format!("find /var/lib/kafka/{topic}-0 -name 00000000000000000000.log"))
            .await
            .map(|found| !found.is_empty())
    };
    wait_until("broker 1 deletes what has expired", async || {
        has_first_segment("expired").await.is_ok_and(|has_segment| !has_segment)
    })
    .await?;
    site.run.check("broker 1 keeps the younger messages", has_first_segment("kept").await?, "by its files");
    Ok(())
}

async fn write_aged(site: &RolloutSite<'_>, topic: &str, age: Duration) -> Result<(), Failure> {
    let client = &site.cluster.client;
    client.create_topic(1, topic, &[&BROKERS]).await?;
    wait_until("old messages are written", async || client.try_write_aged(1, topic, 0, 500, age).await.is_ok()).await
}

/// Without its new disk, a returned broker would lead an empty partition.
pub(super) async fn add_disk(site: &RolloutSite<'_>) -> Result<(), Failure> {
    let client = &site.cluster.client;
    let broker = site.broker(1);
    site.go_half_way().await?;
    site.run.step("broker 1 gets a second disk, with the only replica of a topic");
    broker.stop().await?;
    broker.set("log.dirs", "/var/lib/kafka,/var/lib/kafka2").await?;
    let format = format!(
        "install -d -o kafka /var/lib/kafka2; cd /
        id=$(sed -n s/^cluster.id=//p /var/lib/kafka/meta.properties)
        runuser -u kafka -- {}/bin/kafka-storage.sh format --ignore-formatted --config {} --cluster-id=$id",
        new_release(),
        broker.kraft_file()
    );
    broker.run(&format).await?;
    broker.start().await?;
    client.create_topic(1, "single", &[&[1]]).await?;
    // Kafka 4 lowers min.insync.replicas to the number of replicas.
    client.write(1, "single", 0, 500).await?;
    broker.run("ls /var/lib/kafka2/single-0").await?;

    site.require("rollback --yes --accept 'REPLICA_OUT_OF_SYNC:*'").await?;
    site.check_is_on_zookeeper().await?;
    // A single replica would hold back the restarts of later cases.
    client.reassign(1, "single", &BROKERS).await?;
    let is_copied = async || {
        client.read_partition(1, "single", 0).await.is_ok_and(|partition| partition.isr.len() == BROKERS.len())
    };
    wait_until("the topic has three replicas", is_copied).await
}

/// Out of habit, or by configuration management, a setting is changed in the file that a migrated broker no longer
/// reads.
pub(super) async fn edit_old_file(site: &RolloutSite<'_>) -> Result<(), Failure> {
    const KEY: &str = "num.replica.fetchers";
    let broker = site.broker(1);
    site.go_half_way().await?;
    broker.set_in(OLD_FILE, KEY, "2").await?;
    let status = site.attempt("status").await?;
    let is_shown = status.warns_of(MessageCode::EditIgnored) && status.mentions(KEY);
    site.run.check("`status` says that the edit no longer counts", is_shown, status);
    let output = site.attempt("migrate --yes --brokers 2").await?;
    let is_named = output.was_refused_with(MessageCode::EditIgnored) && output.blames(KEY);
    site.run.check("`migrate` is refused for it", is_named, output);
    site.check_releases(&[1]).await?;

    site.run.step("the edit is made in the new file too");
    broker.set(KEY, "2").await?;
    broker.restart().await?;
    let status = site.require("status").await?;
    site.run.check("the complaint is gone", !status.warns_of(MessageCode::EditIgnored), status);
    site.migrate("--brokers 2 --dry-run").await
}

/// The disk with a migrated broker's old file is full when it is to return.
pub(super) async fn fill_disk_before_return(site: &RolloutSite<'_>) -> Result<(), Failure> {
    site.go_half_way().await?;
    // The old file is only written if there is an edit to carry back.
    site.broker(1).set("num.io.threads", "3").await?;
    check_fails_on_full_disk(site, &site.broker(1), "/etc/kafka", "rollback --yes").await?;
    site.roll_back().await.map(drop)
}

/// The disk for a broker's new files is full when it is to be migrated, so those files may be empty.
pub(super) async fn fill_disk(site: &RolloutSite<'_>) -> Result<(), Failure> {
    let next = site.broker(2);
    site.migrate("--until takeover").await?;
    let file = next.describe_files().await?;
    check_fails_on_full_disk(site, &next, &next.kraft_folder(), "migrate --yes --brokers 2").await?;

    site.run.step("broker 2 stops, as on a full disk, with whatever the failed restart has left");
    next.stop().await?;
    // It may start the broker, or wait for it.
    site.attempt(&format!("rollback --yes {IN_VAIN}")).await?;
    let after = next.describe_files().await?;
    site.run.check("its files are still intact", after == file, after);
    next.start().await?;
    site.roll_back().await.map(drop)
}

async fn check_fails_on_full_disk(
    site: &RolloutSite<'_>,
    broker: &LabBroker<'_>,
    folder: &str,
    words: &str,
) -> Result<(), Failure> {
    // The filler is outside the folder, so that emptying the folder frees no space.
    let fill = format!(
        "mkdir -p {folder}; mount -t tmpfs -o size=256k small /mnt; cp -a {folder} /mnt/folder; mount --bind /mnt/folder {folder}
        ! cat /dev/zero >/mnt/filler"
    );
    site.run.step(format_args!("the disk of broker {} is full", broker.id));
    broker.run(&fill).await?;
    let before = broker.describe().await?;
    let output = site.attempt(words).await?;
    let holds = !output.succeeded() && output.mentions("space");
    site.run.check(&format!("`{words}` fails for lack of space"), holds, output);
    check_is_untouched(site, broker, &before).await?;
    // A mount point can't be removed, so the folder returns to the large disk with whatever was left in it.
    broker.run(&format!("umount {folder}; rm -r {folder}; cp -a /mnt/folder {folder}; umount /mnt")).await.map(drop)
}

async fn check_is_untouched(site: &RolloutSite<'_>, broker: &LabBroker<'_>, before: &str) -> Result<(), Failure> {
    let promise = format!("broker {} still runs, with the same file", broker.id);
    let after = broker.describe().await?;
    site.run.check(&promise, after == before, format_args!("{before}; then {after}"));
    Ok(())
}
