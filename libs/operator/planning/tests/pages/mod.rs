//! The plan and the report of an ordinary cluster. Both are left in `target/tmp`, to be looked at in a browser.

use std::fs;
use std::path::Path;

use checks::{AcceptedRisk, ClientSoftware, Finding, FindingSubject};
use control_protocol::ProgramBuild;
use diagnostics::Code;
use kafka_config::BrokerRelease;
use metadata_core::id::NodeId;
use planning::plan::{OperatorChoices, Runbook, RunbookFacts};
use planning::rehearse::RehearsalReport;
use planning::report::{MigrationAccount, MigrationProgress, MigrationReport, TimelineEvent, TimelineEventKind, page};
use restart_control::roll::RestartSchedule;
use rollout::record::{
    ClientIdentity, MigrationRecord, MigrationStep, RecordedAcceptance, RecordedClient, RecordedEvent,
};

const OPERATOR: &str = "root@ops1";
const COLLEAGUE: &str = "root@ops2";

/// 08:00 UTC on this day of January 2027.
fn on_day(day: i64) -> i64 {
    1_798_790_400_000 + (day - 1) * 86_400_000
}

fn event(day: i64, step: MigrationStep, failure: Option<&str>) -> RecordedEvent {
    let build = ProgramBuild::own().clone();
    RecordedEvent {
        at_ms: on_day(day),
        operator: OPERATOR.to_owned(),
        build,
        step,
        failure: failure.map(str::to_owned),
    }
}

fn standing(name: &str, operator: &str, reason: &str) -> RecordedAcceptance {
    RecordedAcceptance {
        acceptance: name.parse().unwrap(),
        operator: operator.to_owned(),
        reason: Some(reason.to_owned()),
        at_ms: on_day(2),
        in_file_since_ms: Some(on_day(2)),
        withdrawn_ms: None,
    }
}

fn software(name: &str, version: &str) -> ClientSoftware {
    ClientSoftware { listener: "CLIENTS".to_owned(), name: name.to_owned(), version: version.to_owned() }
}

fn listed(software: ClientSoftware, user: &str) -> ClientIdentity {
    ClientIdentity::Listed { software, user: user.to_owned(), address: "10.0.0.7".to_owned() }
}

fn client(identity: ClientIdentity, was_served: bool) -> RecordedClient {
    RecordedClient { identity, first_read_ms: on_day(5), was_served }
}

/// After a trial, and an attempt that a refused job has ended.
fn sample_record() -> MigrationRecord {
    let mut record = MigrationRecord::default();
    record.add_event(event(3, MigrationStep::Build, None));
    record.add_event(event(4, MigrationStep::Trial { seconds: 60 }, None));
    record.add_event(event(5, MigrationStep::Takeover, None));
    record.add_event(event(6, MigrationStep::Rollback, None));

    record.add_acceptance(standing("TOO_FEW_REPLICAS:scratch", OPERATOR, "only test data"));
    record.add_acceptance(standing("CLIENT_UNSUPPORTED:librdkafka-2.0.2", COLLEAGUE, "the nightly job was upgraded"));
    record.add_acceptance(standing("CLIENTS_UNKNOWN:3", OPERATOR, "it has the same clients as brokers 1 and 2"));
    let once = standing("REPLICA_OUT_OF_SYNC:2", COLLEAGUE, "its disk was slow");
    record.add_acceptance(RecordedAcceptance { in_file_since_ms: None, ..once });

    record.add_client(client(ClientIdentity::Software(software("apache-kafka-java", "3.7.1")), true));
    record.add_client(client(listed(software("apache-kafka-java", "3.7.1"), "User:shop"), false));
    record.add_client(client(ClientIdentity::Software(software("librdkafka", "2.0.2")), false));
    record.add_client(client(listed(software("librdkafka", "2.0.2"), "User:nightly"), false));
    let refused = ClientIdentity::Refused { refusal: "login".to_owned(), client: Some("10.0.0.7".to_owned()) };
    record.add_client(client(refused, false));
    record
}

fn sample_risks() -> Vec<AcceptedRisk> {
    let risk = |name: &str, code: Code, subject: FindingSubject, cause: &str| AcceptedRisk {
        name: name.to_owned(),
        meaning: code.meaning().to_owned(),
        findings: vec![Finding::new(code, subject, cause, "")],
    };
    vec![
        risk(
            "CLIENT_UNSUPPORTED:librdkafka-2.0.2",
            Code::ClientUnsupported,
            FindingSubject::Other("librdkafka 2.0.2 at CLIENTS".to_owned()),
            "it would fail with Kafka 4, because librdkafka before 2.6.1 can't log in with SCRAM. It is not connected now, and may be a scheduled job",
        ),
        risk("CLIENTS_UNKNOWN:3", Code::ClientsUnknown, NodeId(3).into(), "its counts of requests can't be read"),
        risk(
            "TOO_FEW_REPLICAS:scratch",
            Code::TooFewReplicas,
            FindingSubject::Topic("scratch".to_owned()),
            "a single replica, so while one of its brokers restarts, clients can neither write nor read",
        ),
    ]
}

fn ordinary_cluster() -> RunbookFacts {
    let file = Some(deployment::setup::example_file());
    RunbookFacts {
        choices: OperatorChoices { file, migration_mode: false, at_once: 1, restart_minutes: 8 },
        racks: [(1, None), (2, None), (3, None)].into(),
        schedule: RestartSchedule { groups: vec![vec![1], vec![2], vec![3]], held_back: vec![] },
        releases: [BrokerRelease::V2_8].into(),
        new_release: Some("4.4.0".to_owned()),
        ..RunbookFacts::default()
    }
}

fn begin_page() -> MigrationReport {
    MigrationReport {
        made: "2027-01-09 08:00 UTC".to_owned(),
        version: env!("CARGO_PKG_VERSION"),
        name: Some("orders".to_owned()),
        cluster_id: "bGAxKFsiR52ac2KyfA4HtQ".to_owned(),
        accepted: sample_risks(),
        ..MigrationReport::default()
    }
}

fn render_plan(record: &MigrationRecord) -> String {
    let lag_monitors = Finding::new(
        Code::OffsetsFormat,
        FindingSubject::Topic("__consumer_offsets".to_owned()),
        "Kafka 4 writes commits in version 4",
        "upgrade every program that reads this topic",
    );
    let mut client_findings = Vec::from_iter(sample_risks().into_iter().flat_map(|risk| risk.findings));
    let accepted_blockers = client_findings.iter().map(|finding| finding.code).collect();
    client_findings.push(lag_monitors.clone());

    let mut plan = MigrationReport {
        plan: Some(Runbook::of(&RunbookFacts { client_findings, accepted_blockers, ..ordinary_cluster() })),
        findings: vec![lag_monitors],
        rehearsal: Some(RehearsalReport::default()),
        ..begin_page()
    };
    plan.add_record(record);
    page(&plan)
}

fn render_report(record: &MigrationRecord) -> String {
    let mut events = vec![TimelineEvent { at_ms: on_day(7), offset: 0, what: TimelineEventKind::Copied(420) }];
    for id in 1..=3 {
        events.push(TimelineEvent { at_ms: on_day(8), offset: 0, what: TimelineEventKind::InKraftMode(NodeId(id)) });
    }
    events.push(TimelineEvent { at_ms: on_day(9), offset: 0, what: TimelineEventKind::Finalized });
    let account = MigrationAccount {
        progress: MigrationProgress::Finished,
        migration_state: "POST_MIGRATION".to_owned(),
        events,
        in_kraft_mode: vec![1, 2, 3],
        fenced: Vec::new(),
        remaining: Vec::new(),
        is_compared: true,
        is_kafkas: true,
        features: [("kraft.version".to_owned(), "0".to_owned())].into(),
        min_in_sync: None,
        log_end_offset: 0,
        families: Vec::new(),
    };
    let mut report = MigrationReport { migration: Some(account), ..begin_page() };
    report.add_record(record);
    page(&report)
}

/// Writes the page into `target/tmp`, and returns what people see of it.
fn save(name: &str, page: &str) -> String {
    fs::write(Path::new(env!("CARGO_TARGET_TMPDIR")).join(name), page).unwrap();
    page.split_once("<script").unwrap().0.to_owned()
}

#[test]
fn the_top_of_the_plan_has_all_that_a_change_board_signs() {
    let plan = save("plan.html", &render_plan(&sample_record()));
    let (top, rest) = plan.split_once("<h2>").unwrap();
    for text in [
        "Kafka 2.8 in ZooKeeper mode, on 3 brokers",
        "Kafka 4.4.0 in KRaft mode",
        "An outage of topic scratch",
        "lag monitors",
        "root@ops2, 2027-01-02 08:00 UTC: <q>the nightly job was upgraded</q>",
        "Passed on 2027-01-04 08:00 UTC",
        "was rolled back on 2027-01-06 08:00 UTC",
        "<code>zk2kraft rollback</code>. It takes up to about 24 min",
        "No production cluster",
        "Approved by",
    ] {
        assert!(top.contains(text), "{text} is not in {top}");
    }
    assert!(!plan.contains("no partition paused") && !plan.contains("REPLICA_OUT_OF_SYNC"), "{plan}");
    assert!(rest.contains("takeover: attempt 1") && rest.contains("refused in any attempt"), "{rest}");
}

#[test]
fn the_plan_has_the_result_of_the_last_trial() {
    let trial = MigrationStep::Trial { seconds: 60 };
    for (events, expected) in [
        (vec![], "None is recorded. Run"),
        (vec![event(1, trial, None), event(2, trial, Some("no quorum"))], "Failed on 2027-01-02"),
        (vec![event(1, trial, Some("no quorum")), event(2, trial, None)], "for 1 min. Before that, 1 trial failed"),
    ] {
        let mut record = MigrationRecord::default();
        for event in events {
            record.add_event(event);
        }
        let plan = render_plan(&record);
        assert!(plan.contains(expected) && !plan.contains("Earlier attempts"), "{plan}");
    }
}

#[test]
fn the_plan_has_a_risk_that_only_a_colleague_has_accepted_and_the_reason_stays_text() {
    let mut record = sample_record();
    record.add_acceptance(standing("OLD_CLIENTS:Produce", COLLEAGUE, "<b>gone</b>"));
    let plan = render_plan(&record);
    assert!(plan.contains("with 4 accepted risks") && plan.contains("<q>&lt;b&gt;gone"), "{plan}");
}

#[test]
fn the_plan_says_how_much_is_known_of_old_clients() {
    let counted = Finding::new(Code::ClientsCounted, FindingSubject::Other("the clients".to_owned()), "", "");
    for (client_findings, goes_to_3_9, expected) in [
        (vec![counted], false, Some("No client that Kafka 4 refuses was found")),
        (vec![], false, Some("have not been looked for")),
        (vec![], true, None),
    ] {
        let effects = Runbook::of(&RunbookFacts { client_findings, goes_to_3_9, ..ordinary_cluster() }).summary.clients;
        let effects = effects.join("\n");
        assert!(effects.contains("no partition paused") && !effects.contains("lag monitors"), "{effects}");
        match expected {
            Some(text) => assert!(effects.contains(text), "{effects}"),
            None => assert!(!effects.contains("Kafka 4"), "{effects}"),
        }
    }
}

#[test]
fn the_commands_of_the_plan_are_those_of_the_guide() {
    let guide = include_str!("../../../../../docs/guides/production.md");
    for step in Runbook::of(&ordinary_cluster()).steps {
        let command = step.command.to_string();
        assert!(guide.lines().any(|line| line == command), "{command}");
    }
}

#[test]
fn the_report_has_the_whole_record() {
    let mut record = sample_record();
    record.add_event(event(7, MigrationStep::Takeover, None));
    record.add_event(event(9, MigrationStep::Finalization, None));
    let report = save("report.html", &render_report(&record));
    for text in [
        "<h1>From ZooKeeper to KRaft: orders</h1>",
        "the controllers get this build",
        "trial of 1 min",
        ">rollback<",
        "takeover: attempt 2",
        "(for single commands): <q>its disk was slow</q>",
        "User:nightly at 10.0.0.7",
        ">login<",
        "has served 1 kind of software",
    ] {
        assert!(report.contains(text), "{text} is not in {report}");
    }
    assert!(!report.contains("User:shop"), "{report}");
}

#[test]
fn the_report_of_a_hundred_thousand_clients_is_small() {
    let mut record = MigrationRecord::default();
    for number in 0..50_000 {
        let user = format!("User:{number}");
        record.add_client(client(listed(software("job", &(number % 1000).to_string()), &user), false));
        record.add_client(client(ClientIdentity::Refused { refusal: "login".to_owned(), client: Some(user) }, false));
    }
    let report = render_report(&record);
    assert!(report.len() < 300_000, "{} bytes", report.len());
    assert!(report.contains("And 49800 more") && report.contains("And 800 more"));
}
