//! The record of the migration and the permits, in a controller's real log.

use control_protocol::record::{
    RECORD_ENTRIES_MAX, RecordChange, RecordCursor, RecordWriteOutcome, StoredRecordEntry, WATCH_KEY,
};
use control_protocol::roll::RollDirection;
use metadata_core::id::NodeId;
use restart_control::roll::PermitRequest;
use serde_json::{Value, json};

use super::*;

fn change(key: &str, replaces: Option<u64>, value: Value) -> RecordChange {
    RecordChange { key: key.to_owned(), replaces, value }
}

fn has_map_file(machine: &Machine) -> bool {
    machine.data_dir().join("raft/map-1").exists()
}

#[tokio::test]
async fn the_record_is_written_before_and_after_the_finalization_and_outlives_a_restart() {
    let machine = Machine::new();
    let running = machine.run_until_dual_write(&CountedZooKeeper::new(None)).await;
    let empty = running.read_record(RecordCursor::default()).await.unwrap();
    assert_eq!((empty.entries.len(), empty.next.revision, empty.is_last), (0, 0, true));
    let log = empty.next.log;

    let first = || vec![change("a", None, json!("one")), change(WATCH_KEY, None, json!({"x": 1}))];
    assert_eq!(running.write_record("another log", first()).await.unwrap(), RecordWriteOutcome::Conflict);
    assert_eq!(running.write_record(&log, first()).await.unwrap(), RecordWriteOutcome::Written { first_revision: 1 });
    assert_eq!(running.write_record(&log, first()).await.unwrap(), RecordWriteOutcome::Conflict);
    running.finalize(&"BROKER_LEFT_BEHIND:*".parse().unwrap()).await.unwrap();
    let second = running.write_record(&log, vec![change("a", Some(1), json!("two"))]).await.unwrap();
    assert_eq!(second, RecordWriteOutcome::Written { first_revision: 3 });
    drop(running);

    let running = Controller::run(machine.serving("authorizer.class.name=")).await.unwrap();
    let page = running.read_record(RecordCursor { log, revision: 2 }).await.unwrap();
    assert_eq!(page.entries, [StoredRecordEntry { key: "a".to_owned(), revision: 3, value: json!("two") }]);
    assert_eq!(running.log.read_record_entry(WATCH_KEY), Some(br#"{"x":1}"#.to_vec()));
    running.stop().await.unwrap();
    assert!(has_map_file(&machine));
}

#[tokio::test]
async fn a_full_record_says_so_and_a_hundred_brokers_still_get_one_permit() {
    let machine = Machine::new();
    let running = Controller::run(machine.new_cluster("")).await.unwrap();
    let log = running.read_record(RecordCursor::default()).await.unwrap().next.log;
    for first in (0..RECORD_ENTRIES_MAX).step_by(10_000) {
        let changes = (first..first + 10_000).map(|number| change(&number.to_string(), None, Value::Null)).collect();
        let outcome = running.write_record(&log, changes).await.unwrap();
        assert_eq!(outcome, RecordWriteOutcome::Written { first_revision: first as u64 + 1 });
    }
    let one_more = running.write_record(&log, vec![change("ledger", None, Value::Null)]).await.unwrap();
    assert_eq!(one_more, RecordWriteOutcome::Full);
    let page = running.read_record(RecordCursor::default()).await.unwrap();
    assert!(!page.is_last && serde_json::to_vec(&page).unwrap().len() <= 8 << 20);

    let image = running.image();
    let brokers = Vec::from_iter((1000..1100).map(NodeId));
    let permit =
        PermitRequest { holder: "a test", brokers: &brokers, direction: RollDirection::Forward, valid_for: None };
    running.ledger.lock().await.update(|ledger| ledger.grant(&permit, false, &image)).await.unwrap();
    running.stop().await.unwrap();

    let running = Controller::run(machine.serving("")).await.unwrap();
    assert!(running.ledger.read().unwrap().has_granted(&permit));
    running.stop().await.unwrap();
}

/// A failed update puts release 0.1.0 back on the directory, and that can't read the map.
#[tokio::test]
async fn a_start_an_audition_and_a_reading_leave_no_map() {
    let machine = Machine::new();
    let running = Controller::run(machine.new_cluster("")).await.unwrap();
    running.read_record(RecordCursor::default()).await.unwrap();
    running.read_status().await;
    // The broker does not exist, so the audition would wait for it much longer.
    let audition = timeout(Duration::from_secs(1), running.audition(&[NodeId(1)].into())).await;
    assert!(!matches!(audition, Ok(Ok(()))));
    assert_eq!(running.log.ledger(), None);
    running.stop().await.unwrap();
    assert!(!has_map_file(&machine));
}
