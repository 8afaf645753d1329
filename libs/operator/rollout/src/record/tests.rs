use checks::ClientSoftware;
use control_protocol::record::{RECORD_BYTES_MAX, RECORD_ENTRIES_MAX};
use control_protocol::{ControlRequest, REQUEST_BYTES_MAX, to_line};

use super::sharing::plan_writes;
use super::*;

const TOPIC: &str = "TOO_FEW_REPLICAS:scratch";

fn make_client(number: usize, first_read_ms: i64, was_served: bool) -> RecordedClient {
    let software =
        ClientSoftware { listener: "CLIENTS".into(), name: "apache-kafka-java".into(), version: "3.6.2".into() };
    let user = format!("User:CN=service-{number},OU=payments,O=example");
    let identity = ClientIdentity::Listed { software, user, address: "10.200.100.100".into() };
    RecordedClient { identity, first_read_ms, was_served }
}

fn merge(records: [&MigrationRecord; 2]) -> MigrationRecord {
    let mut merged = MigrationRecord::default();
    for entry in records.into_iter().flat_map(|record| record.entries.values()) {
        merged.add(entry.clone());
    }
    merged
}

#[test]
fn a_merge_keeps_what_each_copy_knows_in_either_order() {
    let mut day = MigrationRecord::default();
    let mut night = MigrationRecord::default();
    day.add_client(make_client(1, 5, false));
    night.add_client(make_client(1, 9, true));
    night.add_client(make_client(2, 9, false));

    let merged = merge([&day, &night]);
    assert_eq!(merged.list_clients(), [&make_client(1, 5, true), &make_client(2, 9, false)]);
    assert_eq!(merge([&night, &day]), merged);
    assert_eq!(merge([&merged, &day]), merged);
    assert_eq!(MigrationRecord::parse(&merged.to_json().unwrap()).unwrap(), merged);
}

#[test]
fn a_name_with_a_slash_does_not_pass_for_another_client() {
    let mut record = MigrationRecord::default();
    for (refusal, client) in [("a/b", "c"), ("a", "b/c"), ("a", "b%2Fc")] {
        let identity = ClientIdentity::Refused { refusal: refusal.into(), client: Some(client.into()) };
        record.add_client(RecordedClient { identity, first_read_ms: 0, was_served: false });
    }
    assert_eq!(record.list_clients().len(), 3);
}

#[test]
fn as_many_clients_as_it_may_name_fit_into_the_quorum_and_one_more_is_noted() {
    let mut record = MigrationRecord::default();
    for number in 0..RECORDED_CLIENTS_MAX {
        record.add_client(make_client(number, 1_800_000_000_000, false));
    }
    record.add_client(make_client(7, 0, true));
    assert!(!record.has_left_out_clients());
    record.add_client(make_client(RECORDED_CLIENTS_MAX, 0, false));
    assert!(record.has_left_out_clients());
    assert!(record.entries.len() < RECORD_ENTRIES_MAX);

    let mut bytes = 0;
    for batch in plan_writes(&record, &BTreeMap::new()).unwrap() {
        let changes = batch.into_iter().map(|(change, _)| change).collect();
        let line = to_line(&ControlRequest::WriteRecord { log: "log".to_owned(), changes }).unwrap();
        assert!(line.len() < REQUEST_BYTES_MAX);
        bytes += line.len();
    }
    assert!(bytes < RECORD_BYTES_MAX, "{bytes}");
}

#[test]
fn a_newer_or_damaged_copy_is_not_taken_for_an_empty_one() {
    assert!(matches!(MigrationRecord::parse(br#"{"version":2}"#), Err(UnreadableData::Newer { .. })));
    for json in ["", "{}", r#"{"entries":[{"unknown":1}]}"#] {
        assert!(matches!(MigrationRecord::parse(json.as_bytes()), Err(UnreadableData::Damaged(_))), "{json}");
    }
}

#[test]
fn an_acceptance_stands_for_as_long_as_a_file_has_it() {
    let give = |is_in_file| vec![GivenAcceptance { acceptance: TOPIC.parse().unwrap(), reason: None, is_in_file }];
    let mut record = MigrationRecord::default();
    let mut folders = BTreeMap::<&str, AcceptedFindings>::new();
    // The operator, the time by that operator's clock, what is given; whether it then stands, and who has given it so far.
    for (operator, now_ms, given, stands, authors) in [
        ("day", 10, give(false), false, "day"),
        ("day", 20, give(true), true, "day"),
        ("night", 30, Vec::new(), true, "day"),
        ("timer", 40, give(true), true, "day"),
        ("day", 5, Vec::new(), false, "day"),
        ("day", 6, give(true), true, "day"),
        ("day", 50, Vec::new(), false, "day"),
        ("timer", 60, give(true), true, "day timer"),
    ] {
        let in_file = record.note_acceptances(&given, folders.get(operator), (operator, now_ms));
        folders.insert(operator, in_file);
        assert_eq!(record.list_standing().count(), usize::from(stands), "{operator} at {now_ms}");
        let recorded = Vec::from_iter(record.list_acceptances().iter().map(|recorded| recorded.operator.as_str()));
        assert_eq!(recorded.join(" "), authors, "{operator} at {now_ms}");
    }
}

#[test]
fn a_folder_without_its_copy_withdraws_only_what_its_own_operator_has_accepted() {
    let given = [GivenAcceptance { acceptance: TOPIC.parse().unwrap(), reason: None, is_in_file: true }];
    for (operator, standing) in [("day", 0), ("night", 1)] {
        let mut record = MigrationRecord::default();
        record.note_acceptances(&given, None, ("day", 1));
        record.note_acceptances(&[], None, (operator, 2));
        assert_eq!(record.list_standing().count(), standing, "{operator}");
    }
}
