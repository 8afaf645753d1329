//! Half-way, back, to the end and through the day after, with a close look at the machines each time.

use cluster::lab::{DESK, FOLDER, RolloutSite};
use cluster::{ClusterFixture as _, REACTION_MAX, holds_within};
use diagnostics::Failure;

use super::advice::satisfy_check;

/// The beginning of both values in the shape `secret`.
const SECRET: &str = "planted-in-";

/// A heap that no shape has.
const LATER_HEAP: &str = "-Xmx700m";

pub(super) async fn go_all_the_way(site: &RolloutSite<'_>) -> Result<(), Failure> {
    let all = site.cluster.layout.brokers();
    let traits = site.ask_brokers("traits").await?;
    site.init().await?;
    satisfy_check(site).await?;
    let files = site.ask_brokers("own-files").await?;

    let (flags, migrated) = if site.run.quick { ("--brokers 1", &all[..1]) } else { ("--until brokers", &all[..]) };
    site.migrate(flags).await?;
    site.check_releases(migrated).await?;
    check_machines(site, &traits).await?;
    site.require("status").await?;
    check_secret_is_kept(site).await?;

    site.roll_back().await?;
    site.check_files_are(&files).await?;
    check_machines(site, &traits).await?;

    site.run.step("a second migration, from the same folder");
    site.cluster.is_migrating.set(true);
    site.migrate("").await?;
    site.check_is_finished().await?;
    // The first start, two for the way there and back, and the last one.
    let expected: Vec<_> = all.iter().map(|id| if migrated.contains(id) { "4" } else { "2" }).collect();
    let starts = site.ask_brokers("starts").await?;
    site.run.check(
        "each crossing took one restart",
        starts == expected,
        format_args!("starts in the logs: {starts:?}"),
    );
    check_machines(site, &traits).await?;
    check_exporters(site, &traits).await?;
    check_handed_files(site).await?;

    let traits = change_heaps(site, traits).await?;
    start_old_release(site).await?;
    site.spend_day_after().await?;
    check_machines(site, &traits).await?;
    check_secret_is_kept(site).await
}

/// Checks that each broker has these traits, and that its administrator's files are unchanged.
async fn check_machines(site: &RolloutSite<'_>, traits: &[String]) -> Result<(), Failure> {
    let missing = site.find_missing_lines(traits, &site.ask_brokers("traits").await?);
    let promise = "each broker has its user, heap, agents, ports and log files";
    site.run.check(promise, missing.is_empty(), format_args!("missing: {missing:?}"));
    let corrected = site.converge().await?;
    site.run.check(
        "configuration management has nothing to correct",
        corrected.is_empty(),
        format_args!("{corrected:?}"),
    );
    Ok(())
}

/// Checks that Kafka's controller has the exporter if the broker beside it has one.
async fn check_exporters(site: &RolloutSite<'_>, traits: &[String]) -> Result<(), Failure> {
    const SCRAPE: &str = r"exec 3<>/dev/tcp/$HOSTNAME/19091; printf 'GET /metrics HTTP/1.0\r\n\r\n' >&3
        timeout 20 grep -i kafka_controller <&3";
    let hosts = site.cluster.layout.controller_hosts().into_iter().zip(traits);
    for (host, _) in hosts.filter(|(_, traits)| traits.contains("prometheus")) {
        let answers = holds_within(REACTION_MAX, async || site.run_on(host, SCRAPE).await.is_ok()).await;
        site.run.check("Kafka's controller has the broker's exporter", answers, host);
    }
    Ok(())
}

async fn check_handed_files(site: &RolloutSite<'_>) -> Result<(), Failure> {
    let listed = site.run_on(DESK, &format!("ls {FOLDER}/installation || true")).await?;
    let names: Vec<_> = listed.lines().collect();
    let holds = site.cluster.layout.hosts().iter().chain(&["README.md"]).all(|name| names.contains(name));
    site.run.check("the operator gets a page, and each machine's files", holds, names.join(", "));
    Ok(())
}

/// Sets another heap in each service, and returns the traits that the brokers must have after their next restart.
async fn change_heaps(site: &RolloutSite<'_>, mut traits: Vec<String>) -> Result<Vec<String>, Failure> {
    site.run.step(format_args!("each service gets KAFKA_HEAP_OPTS={LATER_HEAP}"));
    for (broker, traits) in site.brokers().zip(&mut traits) {
        if broker.has_service().await? {
            broker.ask(&format!("set-variable KAFKA_HEAP_OPTS={LATER_HEAP}")).await?;
            let lines: Vec<_> =
                traits.lines().map(|line| if line.starts_with("-Xmx") { LATER_HEAP } else { line }).collect();
            *traits = lines.join("\n");
        }
    }
    Ok(traits)
}

/// ZooKeeper still runs, so the old release would follow outdated metadata. Broker 1 stays down, because it is
/// restarted next.
async fn start_old_release(site: &RolloutSite<'_>) -> Result<(), Failure> {
    let broker = site.broker(1);
    site.run.step("broker 1 is restarted without the drop-in");
    broker.stop().await?;
    let before = (broker.ask("starts").await?, broker.ask("data").await?);
    broker.ask("remove-drop-in").await?;
    let outcome = broker.ask("try-start").await?;
    let after = (broker.ask("starts").await?, broker.ask("data").await?);
    let holds = outcome == format!("{} ended", site.cluster.old_release) && after == before;
    let seen = format!("{outcome}; starts and data: {before:?}, then {after:?}");
    site.run.check("the old release refuses to start, and the data is intact", holds, seen);
    broker.ask("restore-drop-in").await.map(drop)
}

async fn check_secret_is_kept(site: &RolloutSite<'_>) -> Result<(), Failure> {
    // Any user can ask systemd for a service's variables and commands.
    let search = format!(
        "find /etc /opt /run /tmp /usr/local /var/{{lib/kafka*,lib/zk2kraft*,log,tmp}} {FOLDER} -xdev -type d ! -perm -o+x -prune -o \
             -type f -perm -o+r -size -4M ! -name '*.jar' -exec grep -l {SECRET} {{}} + || true
         grep -ls {SECRET} {FOLDER}/{{plan.html,installation/README.md}} || true
         systemctl show '*kafka*' | grep -l --label 'systemctl show' {SECRET} || true"
    );
    let printed = site.run.run_shell(&format!("grep -l {SECRET} command-*.log || true"))?;
    let mut places: Vec<_> = printed.lines().map(str::to_owned).collect();
    for host in site.cluster.layout.hosts().into_iter().chain([DESK]) {
        places.extend(site.run_on(host, &search).await?.lines().map(|file| format!("{host}: {file}")));
    }
    let promise = "the secret is in no output, page or file that everyone can read";
    site.run.check(promise, places.is_empty(), format_args!("found in: {places:?}"));
    Ok(())
}
