//! Readings of a cluster with two brokers, of which broker 1 has been restarted.

use std::collections::BTreeMap;
use std::time::Duration;

use checks::ClientSoftware;
use control_protocol::verdict::{ClientAnswer, RollCall, RowSubject};
use control_protocol::{ClientRequestCounts, RequestTally};
use diagnostics::{AcceptedFindings, MissingFact};
use metadata_core::id::NodeId;

use super::baseline::{BrokerBaseline, ClusterBaseline};
use super::frequent::{READ_AGAIN_AFTER, SuspectErrors, find_suspects, keep_lasting};
use super::headline::{Headline, choose_headline};
use super::rows::{BrokerEvidence, ClientEvidence, RollCallOccasion};
use super::tally::HandOverPhase::{After, Before, During};
use super::tally::{BrokerHistory, HandOverPhase};
use super::wording::{RollbackOption, format_row, refuse_unaccepted};
use crate::port::{ClientCounters, ClientReading, ErrorCount, RefusalLog, RefusedClient};
use crate::record::MigrationRecord;

const DENIED: &str = "Produce.TOPIC_AUTHORIZATION_FAILED";

#[derive(Clone)]
struct ReadingBuilder(ClientReading);

fn quiet() -> ReadingBuilder {
    ReadingBuilder(ClientReading {
        process: "first".to_owned(),
        counters: Ok(ClientCounters { uptime: Duration::from_secs(1000), ..ClientCounters::default() }),
        log: Ok(RefusalLog { reaches_start: true, ..RefusalLog::default() }),
    })
}

impl ReadingBuilder {
    fn counters(&mut self) -> &mut ClientCounters {
        self.0.counters.as_mut().unwrap()
    }

    fn counted(mut self, kind: &str, count: u64) -> Self {
        self.counters().errors.entry(kind.to_owned()).or_default().count += count;
        self
    }

    fn logged(mut self, kind: &str, user: Option<&str>, address: &str, count: u64) -> Self {
        let client =
            RefusedClient { address: address.to_owned(), user: user.map(str::to_owned), ..RefusedClient::default() };
        self.0.log.as_mut().unwrap().refusals.entry(kind.to_owned()).or_default().push((client, count));
        self
    }

    fn failed_logins(mut self, listener: &str, address: &str, count: u64) -> Self {
        self.counters().listeners_with_failed_logins.insert(listener.to_owned());
        self.counters().errors.entry("login".to_owned()).or_default().minute_rate = 0.5;
        self.counted("login", count).logged("login", None, address, count)
    }

    fn in_handshake(mut self) -> Self {
        for (client, _) in self.0.log.as_mut().unwrap().refusals.values_mut().flatten() {
            client.is_in_handshake = true;
        }
        self
    }

    fn denied(self, user: &str, address: &str) -> Self {
        self.counted(DENIED, 1).logged(DENIED, Some(user), address, 1)
    }

    fn long_ago(mut self) -> Self {
        for errors in self.counters().errors.values_mut() {
            errors.minute_rate = 0.0;
        }
        self
    }

    fn running_for_days(mut self) -> Self {
        self.counters().uptime = Duration::from_secs(5 * 86_400);
        self
    }

    fn hours_ago(mut self, hours: f64) -> Self {
        for errors in self.counters().errors.values_mut() {
            errors.quarter_hour_rate = (-4.0 * hours).exp() / 900.0;
        }
        self
    }

    fn connected(mut self, version: &str, connections: u64) -> Self {
        let software = ClientSoftware { listener: "SCRAM".into(), name: "librdkafka".into(), version: version.into() };
        self.counters().connections.push((software, connections));
        self
    }

    fn without_log(self) -> Self {
        Self(ClientReading { log: Err(MissingFact::new("no log")), ..self.0 })
    }

    fn without_counters(self) -> Self {
        Self(ClientReading { counters: Err(MissingFact::new("no JMX")), ..self.0 })
    }

    fn restarted(self) -> Self {
        Self(ClientReading { process: "second".to_owned(), ..self.0 })
    }
}

fn make_baseline(id: i32, before: &ReadingBuilder) -> ClusterBaseline {
    let mut baseline = ClusterBaseline::default();
    baseline.add(NodeId(id), &BrokerBaseline { first: Some(before.0.clone()), last: before.0.clone() });
    baseline
}

fn gather(baseline: ClusterBaseline, after: &[ReadingBuilder]) -> ClientEvidence {
    gather_in_phases(baseline, &Vec::from_iter(after.iter().map(|reading| (reading.clone(), Before))))
}

fn gather_in_phases(baseline: ClusterBaseline, after: &[(ReadingBuilder, HandOverPhase)]) -> ClientEvidence {
    let mut history = BrokerHistory::default();
    for (reading, phase) in after {
        history.note(&reading.0, *phase);
    }
    let reading = Ok(after.last().unwrap().0.0.clone());
    let broker = BrokerEvidence {
        reading,
        total: history.sum(),
        has_gap: history.has_gap(),
        hand_over: history.hand_over,
        frequent: SuspectErrors::new(),
    };
    ClientEvidence { baseline, brokers: [(NodeId(1), broker)].into(), ..ClientEvidence::default() }
}

fn list_blockers(evidence: &ClientEvidence, occasion: RollCallOccasion, accepted: &str) -> Vec<String> {
    let roll_call = evidence.take_roll_call(occasion, &accepted.parse().unwrap());
    let blocking = roll_call.rows.iter().filter(|row| row.is_blocking());
    let blockers = Vec::from_iter(blocking.flat_map(|row| &row.accept).map(ToString::to_string));
    assert_eq!(refuse_unaccepted(&roll_call, RollbackOption::Available).is_ok(), blockers.is_empty());
    blockers
}

fn list_names(roll_call: &RollCall, answer: ClientAnswer, subject: RowSubject) -> Vec<&str> {
    let rows = roll_call.rows.iter().filter(|row| row.answer == answer && row.subject == subject);
    rows.flat_map(|row| &row.things.names).map(String::as_str).collect()
}

#[test]
fn one_refusal_that_the_cluster_did_not_have_stops_the_roll() {
    let health_check = || quiet().failed_logins("SCRAM", "10.0.0.1", 500);
    let invalid = || quiet().counted("Produce.INVALID_RECORD", 1);
    let rows = [
        ("nothing", quiet(), quiet(), None),
        ("a single login", quiet(), quiet().failed_logins("SCRAM", "10.0.0.7", 1), Some("login@10.0.0.7")),
        ("a health check", health_check(), health_check(), None),
        (
            "a client beside it",
            health_check(),
            health_check().failed_logins("SCRAM", "10.0.0.7", 1),
            Some("login@10.0.0.7"),
        ),
        (
            "on its host, at another listener",
            health_check(),
            health_check().failed_logins("TLS", "10.0.0.1", 1),
            Some("login"),
        ),
        ("a login without a log", quiet(), health_check().without_log(), Some("login")),
        ("a health check without a log", health_check().without_log(), health_check().without_log(), None),
        ("its log is only found afterwards", health_check().without_log(), health_check(), Some("login@10.0.0.1")),
        (
            "a night of failures from a host with one mistyped password",
            quiet().failed_logins("SCRAM", "10.0.0.7", 1).long_ago(),
            quiet().failed_logins("SCRAM", "10.0.0.7", 24),
            Some("login@10.0.0.7"),
        ),
        (
            "a short job from a host with a few mistyped passwords",
            quiet().failed_logins("SCRAM", "10.0.0.7", 5).long_ago().running_for_days(),
            quiet().failed_logins("SCRAM", "10.0.0.7", 24),
            Some("login@10.0.0.7"),
        ),
        (
            "such a job beside a health check",
            health_check().failed_logins("SCRAM", "10.0.0.7", 1),
            health_check().failed_logins("SCRAM", "10.0.0.7", 24),
            Some("login@10.0.0.7"),
        ),
        (
            "a client behind the load balancer whose health check fails",
            health_check().in_handshake(),
            health_check().in_handshake().failed_logins("SCRAM", "10.0.0.1", 1),
            Some("login@10.0.0.1"),
        ),
        ("a port scan", quiet(), health_check().in_handshake(), Some("login@10.0.0.1/handshake")),
        (
            "a probe of a version that was always refused",
            quiet().logged("Metadata.v99", None, "10.0.0.7", 100),
            quiet().logged("Metadata.v99", None, "10.0.0.7", 200),
            None,
        ),
        ("a login without JMX", quiet().without_counters(), health_check().without_counters(), Some("login@10.0.0.1")),
        ("a health check without JMX", health_check().without_counters(), health_check().without_counters(), None),
        ("a version", quiet(), quiet().logged("Produce.v2", None, "10.0.0.7", 1), Some("Produce.v2@10.0.0.7")),
        (
            "a right",
            quiet(),
            quiet().denied("User:CN=a,O=b", "10.0.0.7"),
            Some("Produce.TOPIC_AUTHORIZATION_FAILED@User:CN=a;O=b"),
        ),
        (
            "the same user in a new pod",
            quiet().denied("User:a", "10.0.0.7"),
            quiet().denied("User:a", "10.0.0.8"),
            None,
        ),
        (
            "another user",
            quiet().denied("User:a", "10.0.0.7"),
            quiet().denied("User:b", "10.0.0.7"),
            Some("Produce.TOPIC_AUTHORIZATION_FAILED@User:b"),
        ),
        ("a denial that no response shows", quiet(), quiet().logged(DENIED, Some("User:a"), "10.0.0.7", 1), None),
        ("an error", quiet(), invalid(), Some("Produce.INVALID_RECORD")),
        ("that of a weekly job", invalid().hours_ago(168.0), invalid(), None),
        ("one that has not come for longer", invalid().hours_ago(180.0), invalid(), Some("Produce.INVALID_RECORD")),
        ("a leader has moved", quiet(), quiet().counted("Produce.NOT_LEADER_OR_FOLLOWER", 90), None),
        ("a group rebalances", quiet(), quiet().counted("Heartbeat.REBALANCE_IN_PROGRESS", 90), None),
    ];
    for (what, before, after, expected) in rows {
        let expected = Vec::from_iter(expected.map(|subject| format!("CLIENTS_REFUSED:{subject}")));
        // What any broker had counts, because a client may come to another one.
        let evidence = gather(make_baseline(2, &before), &[after]);
        assert_eq!(list_blockers(&evidence, RollCallOccasion::Restart(NodeId(1)), ""), expected, "{what}");
        assert!(
            list_blockers(&evidence, RollCallOccasion::Restart(NodeId(1)), &expected.join(",")).is_empty(),
            "{what}"
        );
    }
}

#[test]
fn an_error_that_may_be_harmless_is_named_and_stops_nothing() {
    for kind in ["OffsetCommit.UNKNOWN_TOPIC_ID", "DescribeGroups.GROUP_ID_NOT_FOUND"] {
        let evidence = gather(make_baseline(1, &quiet()), &[quiet().counted(kind, 3)]);
        let roll_call = evidence.take_roll_call(RollCallOccasion::Finalization, &AcceptedFindings::default());
        assert_eq!(list_names(&roll_call, ClientAnswer::NotSeen, RowSubject::Request), [kind]);
        assert!(refuse_unaccepted(&roll_call, RollbackOption::Available).is_ok(), "{kind}");
    }
}

#[test]
fn accepting_one_client_does_not_accept_the_next() {
    let after = quiet().failed_logins("SCRAM", "10.0.0.7", 1).failed_logins("SCRAM", "10.0.0.8", 1);
    let evidence = gather(make_baseline(1, &quiet()), &[after]);
    assert!(!list_blockers(&evidence, RollCallOccasion::Inquiry, "CLIENTS_REFUSED:login@10.0.0.7").is_empty());
    assert!(list_blockers(&evidence, RollCallOccasion::Inquiry, "CLIENTS_REFUSED:login@*").is_empty());
}

#[test]
fn what_old_brokers_refuse_after_the_first_restart_excuses_only_a_login() {
    let later = quiet().failed_logins("SCRAM", "10.0.0.7", 1).denied("User:a", "10.0.0.7");
    let mut baseline = ClusterBaseline::default();
    baseline.add(NodeId(2), &BrokerBaseline { first: Some(quiet().0), last: later.0.clone() });
    let blockers = list_blockers(&gather(baseline, &[later]), RollCallOccasion::Inquiry, "");
    assert_eq!(blockers, [format!("CLIENTS_REFUSED:{DENIED}@User:a")]);
}

#[test]
fn without_a_baseline_every_refusal_must_be_accepted() {
    let evidence = gather(ClusterBaseline::default(), &[quiet().failed_logins("SCRAM", "10.0.0.1", 1)]);
    assert_eq!(list_blockers(&evidence, RollCallOccasion::Inquiry, ""), ["CLIENTS_REFUSED:login@10.0.0.1"]);
}

#[test]
fn a_folder_that_was_lost_half_way_excuses_only_the_clients_that_old_brokers_refuse() {
    let mut baseline = ClusterBaseline::default();
    baseline.add(NodeId(2), &BrokerBaseline { first: None, last: quiet().failed_logins("SCRAM", "10.0.0.1", 1).0 });
    let evidence =
        gather(baseline, &[quiet().failed_logins("SCRAM", "10.0.0.1", 1).failed_logins("SCRAM", "10.0.0.7", 1)]);
    assert_eq!(list_blockers(&evidence, RollCallOccasion::Inquiry, ""), ["CLIENTS_REFUSED:login@10.0.0.7"]);
}

#[test]
fn an_old_error_does_not_become_new_because_a_controller_names_its_client() {
    const KIND: &str = "CreateTopics.INVALID_REPLICATION_FACTOR";
    let tally = RequestTally { count: 2, last_at: 0, clients: ["User:ci at 10.0.0.9".to_owned()].into() };
    let mut evidence = gather(make_baseline(1, &quiet().counted(KIND, 5)), &[quiet().counted(KIND, 2)]);
    let counts = ClientRequestCounts { refused: [(KIND.to_owned(), tally)].into(), ..ClientRequestCounts::default() };
    evidence.controllers.insert("c1".to_owned(), counts);
    assert!(list_blockers(&evidence, RollCallOccasion::Finalization, "").is_empty());
}

#[test]
fn a_restart_between_two_readings_is_named_as_a_gap() {
    for (second, expected) in [(quiet(), vec![]), (quiet().restarted(), vec!["1"])] {
        let evidence = gather(make_baseline(1, &quiet()), &[quiet(), second]);
        let roll_call = evidence.take_roll_call(RollCallOccasion::Inquiry, &AcceptedFindings::default());
        assert_eq!(list_names(&roll_call, ClientAnswer::NotSeen, RowSubject::Broker), expected);
    }
}

#[test]
fn a_total_outlasts_the_log_and_the_process() {
    let night = |count| quiet().logged("Produce.v2", None, "10.0.0.7", count);
    for (what, readings, expected) in [
        ("it is read twice", vec![night(3), night(5)], 5),
        ("the log is deleted", vec![night(3), quiet()], 3),
        ("the broker is restarted", vec![night(3), quiet().restarted()], 3),
        ("and refuses more", vec![night(3), night(1).restarted(), night(2).restarted()], 5),
    ] {
        assert_eq!(
            gather(make_baseline(1, &quiet()), &readings).list_new_refusals()["Produce.v2"].count,
            expected,
            "{what}"
        );
    }
}

#[test]
fn only_the_point_of_no_return_waits_for_what_is_unknown_or_ahead() {
    let tally = RequestTally { count: 2, last_at: 0, clients: ["User:ci at 10.0.0.9".to_owned()].into() };
    let counts = ClientRequestCounts {
        refused_by_kafka_4: [("CreateTopics.message.format.version".to_owned(), tally.clone())].into(),
        refused: [("CreateTopics.POLICY_VIOLATION".to_owned(), tally)].into(),
        ..ClientRequestCounts::default()
    };
    let mut evidence = gather(make_baseline(1, &quiet()), &[quiet().without_counters()]);
    evidence.controllers = [("c1".to_owned(), counts)].into();
    evidence.silent_controllers = vec!["c2".to_owned()];
    let refused = "CLIENTS_REFUSED:CreateTopics.POLICY_VIOLATION@User:ci";
    assert_eq!(list_blockers(&evidence, RollCallOccasion::Restart(NodeId(1)), ""), [refused]);
    assert_eq!(
        list_blockers(&evidence, RollCallOccasion::Finalization, refused),
        ["CLIENTS_UNKNOWN:1", "KAFKA_WILL_REFUSE:CreateTopics.message.format.version"]
    );
    let roll_call = evidence.take_roll_call(RollCallOccasion::Inquiry, &AcceptedFindings::default());
    assert_eq!(list_names(&roll_call, ClientAnswer::NotSeen, RowSubject::Controller), ["c2"]);
}

#[test]
fn software_is_served_only_if_it_got_past_the_login() {
    let before = quiet().connected("2.8.0", 2).failed_logins("SCRAM", "10.0.0.1", 9);
    let failing = || quiet().failed_logins("SCRAM", "10.0.0.1", 1);
    for (what, after, is_served) in [
        ("it is connected", failing().connected("2.8.0", 1), true),
        ("it has come and gone, and no login has failed", quiet().connected("2.8.0", 0), true),
        ("its failure hides behind a health check", failing().connected("2.8.0", 0), false),
        (
            "it is caught during a login that fails",
            quiet().failed_logins("SCRAM", "10.0.0.7", 9).connected("2.8.0", 1),
            false,
        ),
        (
            "a password was mistyped yesterday",
            quiet().failed_logins("SCRAM", "10.0.0.7", 1).long_ago().connected("2.8.0", 1),
            true,
        ),
        ("it has not come", quiet(), false),
    ] {
        let evidence = gather(make_baseline(1, &before), &[after]);
        for occasion in [RollCallOccasion::Restart(NodeId(1)), RollCallOccasion::Finalization] {
            let roll_call = evidence.take_roll_call(occasion, &AcceptedFindings::default());
            let is_named =
                |answer| list_names(&roll_call, answer, RowSubject::Software) == ["librdkafka 2.8.0 at SCRAM"];
            assert_eq!(
                [is_named(ClientAnswer::Served), is_named(ClientAnswer::NotSeen)],
                [is_served, !is_served],
                "{what}"
            );
        }
    }
}

#[test]
fn the_new_brokers_own_connections_do_not_pass_for_clients() {
    let mut after = quiet();
    after.counters().release = "4.4.0".to_owned();
    for version in ["4.3.0", "4.4.0"] {
        let software =
            ClientSoftware { listener: "IN".into(), name: "apache-kafka-java".into(), version: version.into() };
        after.counters().connections.push((software, 1));
    }
    let evidence = gather(make_baseline(1, &quiet()), &[after]);
    let roll_call = evidence.take_roll_call(RollCallOccasion::Inquiry, &Default::default());
    assert_eq!(list_names(&roll_call, ClientAnswer::Served, RowSubject::Software), ["apache-kafka-java 4.3.0 at IN"]);
    assert!(roll_call.evidence.iter().any(|sentence| sentence.ends_with("too: apache-kafka-java 4.4.0")));
}

#[test]
fn software_that_is_known_to_fail_is_not_called_served() {
    let health_check = || quiet().failed_logins("SCRAM", "10.0.0.1", 9);
    for (version, reading) in [("1.6.1", quiet()), ("2.3.0", health_check())] {
        let reading = reading.connected(version, 1);
        let evidence = gather(make_baseline(1, &reading), &[reading]);
        let roll_call = evidence.take_roll_call(RollCallOccasion::Inquiry, &Default::default());
        assert!(list_names(&roll_call, ClientAnswer::Served, RowSubject::Software).is_empty(), "{version}");
        assert_eq!(list_names(&roll_call, ClientAnswer::NotSeen, RowSubject::Software).len(), 1, "{version}");
    }
}

#[test]
fn a_refusal_has_its_count_its_address_and_the_software_that_is_missing() {
    let after =
        quiet().failed_logins("SCRAM", "10.0.0.1", 50).failed_logins("SCRAM", "10.0.0.7", 24).connected("2.3.0", 0);
    let baseline = make_baseline(1, &quiet().failed_logins("SCRAM", "10.0.0.1", 9).connected("2.3.0", 17));
    let roll_call =
        gather(baseline, &[after]).take_roll_call(RollCallOccasion::Restart(NodeId(1)), &Default::default());
    assert_eq!(
        format_row(roll_call.rows.last().unwrap(), 3),
        "  HARMED    login: refused 24 times at broker 1, to 10.0.0.7, on listener SCRAM. Software that has lost connections \
         there: librdkafka 2.3.0 (from 17 to 0)"
    );
}

#[test]
fn an_error_that_clients_retry_counts_if_it_keeps_coming() {
    const UNKNOWN_ID: &str = "OffsetCommit.UNKNOWN_TOPIC_ID";
    const NOT_LEADER: &str = "Produce.NOT_LEADER_OR_FOLLOWER";
    // The count in 1,000 s before the restart, and the count at each second after it.
    type Row = (&'static str, &'static str, u64, fn(u64) -> u64, bool);
    let rows: [Row; 9] = [
        ("every 5 s", UNKNOWN_ID, 0, |at| at / 5, true),
        ("every 30 s", UNKNOWN_ID, 0, |at| at.div_ceil(30), true),
        ("it has ended", UNKNOWN_ID, 0, |_| 400, false),
        ("it came as often before", UNKNOWN_ID, 200, |at| at / 5, false),
        ("clients with old metadata trickle in", NOT_LEADER, 0, |at| 400 + at / 5, false),
        ("they never find the leader", NOT_LEADER, 0, |at| 2 * at, true),
        ("an old refusal is ten times as frequent", "Produce.INVALID_RECORD", 10, |at| at, true),
        ("a health check goes on", "login", 1000, |at| at, false),
        ("a lag monitor", "ConsumerGroupDescribe.GROUP_ID_NOT_FOUND", 0, |at| 5 * at, false),
    ];
    for (what, kind, before, count_at, expected) in rows {
        let baseline = make_baseline(1, &quiet().counted(kind, before));
        let read_at = |uptime: Duration| {
            let errors = ErrorCount { count: count_at(uptime.as_secs()), ..ErrorCount::default() };
            ClientCounters { uptime, errors: [(kind.to_owned(), errors)].into(), ..ClientCounters::default() }
        };
        let mut earlier = read_at(Duration::from_secs(20));
        let mut suspects = find_suspects(&baseline, &earlier);
        for pause in READ_AGAIN_AFTER {
            let later = read_at(earlier.uptime + pause);
            keep_lasting(&mut suspects, &baseline, &earlier, &later);
            earlier = later;
        }
        assert_eq!(!suspects.is_empty(), expected, "{what}");
    }
}

fn count_at_controller(kind: &str, client: &str) -> BTreeMap<String, RequestTally> {
    [(kind.to_owned(), RequestTally { count: 2, last_at: 0, clients: [client.to_owned()].into() })].into()
}

fn list_side_effects(roll_call: &RollCall) -> Vec<&str> {
    let rows = roll_call.rows.iter().filter(|row| row.is_caused_by_migration);
    rows.flat_map(|row| &row.things.names).map(String::as_str).collect()
}

#[test]
fn what_our_controllers_do_to_a_client_is_shown_and_stops_nothing() {
    const CLIENT: &str = "User:canary at 10.0.0.9";
    type Select = fn(&mut ClientRequestCounts) -> &mut BTreeMap<String, RequestTally>;
    let rows: [(&str, Select, bool); 4] = [
        ("Metadata.NETWORK_EXCEPTION", |counts| &mut counts.refused, true),
        ("CreatePartitions.INVALID_REPLICA_ASSIGNMENT", |counts| &mut counts.assigned_to_controller, true),
        ("CreateTopics.UNKNOWN_SERVER_ERROR", |counts| &mut counts.failed_in_hooks, true),
        ("CreateTopics.POLICY_VIOLATION", |counts| &mut counts.vetoed_by_hooks, false),
    ];
    for (kind, select, is_shown) in rows {
        let mut counts = ClientRequestCounts::default();
        *select(&mut counts) = count_at_controller(kind, CLIENT);
        // The broker that has forwarded the requests counts each of their topics.
        let mut evidence = gather(make_baseline(1, &quiet()), &[quiet().counted(kind, 6)]);
        evidence.controllers.insert("c1".to_owned(), counts);
        assert!(list_blockers(&evidence, RollCallOccasion::Finalization, "").is_empty(), "{kind}");

        let roll_call = evidence.take_roll_call(RollCallOccasion::Inquiry, &AcceptedFindings::default());
        assert_eq!(list_side_effects(&roll_call), Vec::from_iter(is_shown.then_some(kind)));
        assert_eq!(roll_call.rows.iter().any(|row| row.detail.contains(CLIENT)), is_shown, "{kind}");
        assert_eq!(choose_headline(&roll_call) == Headline::SideEffects, is_shown, "{kind}");
    }
}

#[test]
fn a_side_effect_hides_no_real_refusal_of_its_kind() {
    const KIND: &str = "CreatePartitions.INVALID_REPLICA_ASSIGNMENT";
    let ours =
        ClientRequestCounts { assigned_to_controller: count_at_controller(KIND, "10.0.0.9"), ..Default::default() };
    let both = ClientRequestCounts { refused: count_at_controller(KIND, "10.0.0.7"), ..ours.clone() };
    for (what, counts, phase) in [("at our controller", both, Before), ("at Kafka's", ours, After)] {
        let readings = [(quiet().counted(KIND, 2), Before), (quiet().counted(KIND, 4), phase)];
        let mut evidence = gather_in_phases(make_baseline(1, &quiet()), &readings);
        evidence.controllers.insert("c1".to_owned(), counts);
        assert_eq!(list_blockers(&evidence, RollCallOccasion::Inquiry, "").len(), 1, "{what}");
    }
}

#[test]
fn only_what_the_lack_of_a_controller_explains_is_put_down_to_the_hand_over() {
    const FAILED: &str = "CreateTopics.UNKNOWN_SERVER_ERROR";
    // The totals before, during and after the hand-over; whether it is the cause of any, and whether any stops a run.
    for (kind, totals, is_side_effect, is_blocking) in [
        (FAILED, [0, 3, 3], true, false),
        ("DeleteTopics.REQUEST_TIMED_OUT", [0, 3, 3], true, false),
        (FAILED, [3, 3, 3], false, true),
        (FAILED, [0, 3, 4], true, true),
        ("Produce.UNKNOWN_SERVER_ERROR", [0, 3, 3], false, true),
        ("CreateTopics.INVALID_CONFIG", [0, 3, 3], false, true),
    ] {
        let readings = totals.map(|total| quiet().counted(kind, total)).into_iter().zip([Before, During, After]);
        let evidence = gather_in_phases(make_baseline(1, &quiet()), &Vec::from_iter(readings));
        let roll_call = evidence.take_roll_call(RollCallOccasion::Inquiry, &AcceptedFindings::default());
        assert_eq!(list_side_effects(&roll_call) == [kind], is_side_effect, "{kind} {totals:?}");
        assert_eq!(roll_call.rows.iter().any(|row| row.is_blocking()), is_blocking, "{kind} {totals:?}");
    }
}

#[test]
fn a_refusal_that_old_brokers_have_only_forwarded_does_not_excuse_itself() {
    const KIND: &str = "CreateTopics.INVALID_CONFIG";
    for (at_old_broker, is_new) in [(2, true), (3, false)] {
        let mut evidence = gather(make_baseline(1, &quiet().counted(KIND, at_old_broker)), &[quiet()]);
        let counts = ClientRequestCounts {
            refused: count_at_controller(KIND, "10.0.0.9"),
            returned_through_old_brokers: [(KIND.to_owned(), 2)].into(),
            ..ClientRequestCounts::default()
        };
        evidence.controllers.insert("c1".to_owned(), counts);
        evidence.baseline.forget_forwarded(&evidence.controllers);
        assert_eq!(evidence.list_new_refusals().contains_key(KIND), is_new, "{at_old_broker}");
    }
}

#[test]
fn a_tool_that_writes_to_zookeeper_must_be_accepted_before_finalize() {
    const TOOL: &str = "KAFKA_WILL_REFUSE:ZooKeeper.credentials";
    let mut evidence = gather(make_baseline(1, &quiet()), &[quiet()]);
    let written_to_zookeeper = count_at_controller("credentials", "user alice");
    evidence.controllers.insert("c1".to_owned(), ClientRequestCounts { written_to_zookeeper, ..Default::default() });
    assert!(list_blockers(&evidence, RollCallOccasion::Inquiry, "").is_empty());
    assert_eq!(list_blockers(&evidence, RollCallOccasion::Finalization, ""), [TOOL]);
    assert!(list_blockers(&evidence, RollCallOccasion::Finalization, TOOL).is_empty());
}

#[test]
fn the_headline_does_not_go_beyond_the_brokers_that_were_read() {
    let blind = || quiet().without_counters();
    for (first, second, expected) in [
        (quiet(), quiet(), Headline::NoHarmSeen),
        (quiet(), blind(), Headline::PartlyKnown),
        (blind(), blind(), Headline::Unknown),
        (blind(), blind().logged("Produce.v2", None, "10.0.0.7", 1), Headline::Harmed),
    ] {
        let mut evidence = gather(make_baseline(1, &quiet()), &[first]);
        let other = gather(ClusterBaseline::default(), &[second]).brokers.remove(&NodeId(1)).unwrap();
        evidence.brokers.insert(NodeId(2), other);
        let roll_call = evidence.take_roll_call(RollCallOccasion::Inquiry, &AcceptedFindings::default());
        assert_eq!(choose_headline(&roll_call), expected);
    }
}

#[test]
fn software_that_had_no_connection_has_lost_none() {
    let after = quiet().failed_logins("SCRAM", "10.0.0.7", 1).connected("2.3.0", 0);
    let suspects = gather(make_baseline(1, &quiet()), &[after]).describe_suspect_software(&["SCRAM".to_owned()].into());
    assert_eq!(suspects.map(|(_, software)| software.len()), [0, 1]);
}

/// Plays attempts on one record. Each has broker 1's reading on ZooKeeper, and its readings in KRaft mode.
fn gather_over_attempts(attempts: &[(ReadingBuilder, Vec<ReadingBuilder>)]) -> ClientEvidence {
    let mut record = MigrationRecord::default();
    let mut evidence = ClientEvidence::default();
    for (number, (before, after)) in attempts.iter().enumerate() {
        // Each attempt has an operator whose clock is further behind.
        let now_ms = 1000 - 100 * i64::try_from(number).unwrap();
        record.add_baselines(vec![(NodeId(1), before.0.clone())], false, now_ms);
        for reading in after {
            let reading =
                ClientReading { process: format!("{} in attempt {number}", reading.0.process), ..reading.0.clone() };
            let mut history = record.read_history(NodeId(1));
            history.note(&reading, Before);
            record.add_history(NodeId(1), &history);
            evidence =
                ClientEvidence { earlier: record.read_earlier_clients(), ..gather(record.read_baseline(), &[quiet()]) };
            evidence.brokers.entry(NodeId(1)).and_modify(|broker| {
                broker.total = history.sum();
                broker.reading = Ok(reading);
            });
            record.add_clients_of(&evidence, now_ms);
            record = MigrationRecord::parse(&record.to_json().unwrap()).unwrap();
        }
    }
    evidence
}

#[test]
fn no_client_of_any_attempt_passes_the_point_of_no_return_unseen() {
    const JOB: &str = "CLIENT_NOT_SERVED:librdkafka-2.8.0";
    const REFUSAL: &str = "CLIENTS_REFUSED:Produce.v2@10.0.0.7";
    let has_run = || quiet().connected("2.8.0", 0);
    let is_refused = || has_run().logged("Produce.v2", None, "10.0.0.7", 1);
    let brokers_only = || {
        let mut reading = quiet();
        let software =
            ClientSoftware { listener: "IN".into(), name: "apache-kafka-java".into(), version: "3.9.2".into() };
        reading.counters().release = "3.9.2".to_owned();
        reading.counters().connections.push((software, 2));
        reading
    };
    for (what, attempts, expected) in [
        ("the old brokers are gone", vec![(brokers_only(), vec![quiet()])], vec![]),
        ("a job has run again", vec![(has_run(), vec![has_run()])], vec![]),
        ("it has not", vec![(has_run(), vec![quiet()])], vec![JOB]),
        (
            "only the first attempt has heard of it",
            vec![(has_run(), vec![quiet()]), (quiet(), vec![quiet()])],
            vec![JOB],
        ),
        ("it was served in that attempt", vec![(has_run(), vec![has_run()]), (quiet(), vec![quiet()])], vec![]),
        (
            "it is refused, and a reboot follows",
            vec![(quiet(), vec![is_refused(), quiet().restarted()])],
            vec![JOB, REFUSAL],
        ),
        ("it has forced a rollback", vec![(quiet(), vec![is_refused()]), (quiet(), vec![quiet()])], vec![JOB, REFUSAL]),
        ("and has run since", vec![(quiet(), vec![is_refused()]), (quiet(), vec![has_run()])], vec![REFUSAL]),
        ("it was served before another was refused", vec![(quiet(), vec![has_run(), is_refused()])], vec![REFUSAL]),
        ("the log can't be read", vec![(quiet(), vec![quiet().without_log()])], vec!["LOG_UNREAD:1"]),
    ] {
        let evidence = gather_over_attempts(&attempts);
        assert_eq!(list_blockers(&evidence, RollCallOccasion::Finalization, ""), expected, "{what}");
        assert!(list_blockers(&evidence, RollCallOccasion::Finalization, &expected.join(",")).is_empty(), "{what}");
        let is_harmed_now = what.contains("refused");
        assert_eq!(!list_blockers(&evidence, RollCallOccasion::Inquiry, "").is_empty(), is_harmed_now, "{what}");
    }
}

#[test]
fn counts_that_a_controller_has_lost_are_kept_until_the_next_attempt() {
    let counts = |since, count| {
        let refused = [("login".to_owned(), RequestTally { count, ..RequestTally::default() })].into();
        ClientRequestCounts { since, refused, ..ClientRequestCounts::default() }
    };
    let list_counts = |record: &MigrationRecord| {
        Vec::from_iter(record.read_controller_counts().values().map(|counts| counts.refused["login"].count))
    };
    let mut record = MigrationRecord::default();
    for (since, count, expected) in [(5, 1, vec![1]), (5, 7, vec![7]), (9, 1, vec![1, 7])] {
        record.add_controller_counts("c1", &counts(since, count), 10);
        assert_eq!(list_counts(&record), expected);
    }
    record.add_baselines(vec![(NodeId(1), quiet().0)], false, 20);
    assert!(list_counts(&record).is_empty());
}
