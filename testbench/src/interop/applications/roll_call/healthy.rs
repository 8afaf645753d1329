//! Fourteen things that healthy applications do, each aimed at a restart. None may stop `migrate`.

use cluster::{ClusterFixture as _, ScenarioRun};
use diagnostics::Failure;
use testbed::kafka::packages::LIBRDKAFKA;

use super::{EVERYWHERE, LISTENER, TrafficSpec, announce, start_cluster};

const TOPICS: [&str; 10] =
    ["orders", "bursts", "sparse", "nightly", "weekly", "doomed", "first-run", "cleaned", "event-times", "devices"];

/// What has happened on earlier days.
const EARLIER_RUNS: [&str; 2] =
    ["write('nightly', 100, count=10, seconds_old=86400)", "write('weekly', 100, count=10, seconds_old=6 * 86400)"];

const CHANGES: [(&str, &[&str]); 14] = [
    ("bursts of 20 s a minute", &["write('bursts', 5, is_due=lambda second: second % 60 < 20)"]),
    ("a sparse topic", &["write('sparse', 1 / 45)"]),
    ("a nightly job ends", &["write('nightly', 5, until='restart')"]),
    ("a weekly job ends", &["write('weekly', 5, until='restart')"]),
    (
        "a topic is deleted",
        &[
            "write('doomed', 5, until='restart')",
            "administer(lambda admin: admin.delete_topics(['doomed']), since='second-restart')",
        ],
    ),
    (
        "a consumer is down for 40 s",
        &["read('orders', 'brief', until='restart')", "read('orders', 'brief', since='restart', delay=40)"],
    ),
    (
        "a group grows, and loses a killed member",
        &[
            "read('orders', 'growing')",
            "read('orders', 'growing', since='restart')",
            "kill_member('orders', 'growing', 'second-restart')",
        ],
    ),
    ("a job's first run ends", &["write('first-run', 5, until='restart')"]),
    ("a nightly job ends whose earlier messages are gone", &["write('cleaned', 5, until='restart')"]),
    ("a job ends that stamps event times", &["write('event-times', 5, until='restart', seconds_old=7200)"]),
    (
        "one of three devices goes quiet",
        &[
            "write('devices', 5, partition=0, until='restart')",
            "write('devices', 5, partition=1)",
            "write('devices', 5, partition=2)",
        ],
    ),
    ("a consuming job ends", &["read('orders', 'export', 1, until='restart')"]),
    (
        "a pod with a group of its own is replaced",
        &["read('orders', 'pod-1', 1, until='restart')", "read('orders', 'pod-2', 1, since='restart')"],
    ),
    (
        "a consumer is down for two minutes",
        &["read('orders', 'long', until='restart')", "read('orders', 'long', since='restart', delay=120)"],
    ),
];

pub(in crate::interop::applications) async fn run(run: &ScenarioRun) -> Result<(), Failure> {
    let cluster = start_cluster(run).await?;
    for topic in TOPICS {
        cluster.client.create_topic(0, topic, EVERYWHERE).await?;
    }
    let spec = TrafficSpec {
        package: LIBRDKAFKA,
        listener: LISTENER,
        user: "app",
        address: "127.0.2.1",
        roles: &EARLIER_RUNS,
    };
    spec.start(&cluster).await?.wait_for_count("ended", EARLIER_RUNS.len()).await?;
    let mut roles = vec!["write('orders', 10)", "check_health(2)"];
    for (what, of_change) in CHANGES {
        run.step(what);
        roles.extend(of_change);
    }
    let traffic = TrafficSpec { address: "127.0.2.2", roles: &roles, ..spec }.start(&cluster).await?;
    traffic.wait_for_more("read export", 10).await?;

    cluster.take_over().await?;
    let (mut migrate, _) = cluster.hold_at("migrate --yes --json --until finalize", "start_broker").await?;
    let count_failures = || traffic.count_lines("failed ") - traffic.count_lines("failed 127.0.0.1");
    // On a busy machine the first messages time out while all these clients log in.
    let early_failures = count_failures();
    announce(run, "restart")?;
    cluster.serve_waiting_commands().await?;
    cluster.serve_until(&mut migrate, Some("start_broker")).await?;
    announce(run, "second-restart")?;
    let migrate = cluster.finish(migrate).await?;
    let blockers = migrate.list_roll_call_blockers();
    run.check("no healthy change stops `migrate`", migrate.succeeded(), format_args!("{blockers:?}: {migrate}"));
    for (answer, subject, name) in [
        ("served", "topic", "orders"),
        ("served", "group", "pod-2"),
        ("not_seen", "topic", "nightly"),
        ("not_seen", "partition", "devices-0"),
        ("not_seen", "group", "export"),
    ] {
        let names = migrate.list_roll_call_names(answer, subject);
        run.check(
            &format!("the roll call has the {subject} {name} as {answer}"),
            names.iter().any(|listed| listed == name),
            names.join(", "),
        );
    }
    let idle = migrate.list_idle_topics();
    run.check(
        "the roll call counts the topic ledger as idle",
        idle.iter().any(|name| name == "ledger"),
        idle.join(", "),
    );
    let migrate = cluster.attempt("migrate --yes").await?;
    run.check("nor does one trouble the roll calls after the hand-over", migrate.succeeded(), &migrate);
    let failures = count_failures() - early_failures;
    run.check(
        "the applications were indeed healthy",
        failures == 0 && traffic.count_lines("administered") == 1,
        failures,
    );
    cluster.check_works().await
}
