//! A test for each row, in the order of the table, and properties that must hold for all rows.

use super::*;

/// An example for every row: the facts, and the decision. Rows are matched by their position.
const EXAMPLES: &[(LogFinding, bool, PeerFlags, MarkerFinding, DriverDecision)] = &[
    (Post, true, Everywhere, Written, DriverDecision::Finalized),
    (Born, false, Mixed, NotAsked, DriverDecision::PlainKRaft),
    (Born, true, Everywhere, Absent, DriverDecision::RefuseBornInKRaft),
    (Empty, false, Nowhere, NotAsked, DriverDecision::BootstrapKRaft),
    (Empty, false, Mixed, NotAsked, DriverDecision::WaitForControllers),
    (Pre, false, Everywhere, Absent, DriverDecision::RefuseFrozen),
    (PreFilled, true, Everywhere, Absent, DriverDecision::RefuseFilledLog),
    (Pre, true, Everywhere, NotAsked, DriverDecision::LookAtZooKeeper),
    (Migration, true, Everywhere, Governed, DriverDecision::ZkGoverned),
    (Migration, true, Everywhere, Ahead, DriverDecision::RefuseOldCopy),
    (Empty, true, Everywhere, Refused, DriverDecision::RefuseMarker),
    (Migration, false, Nowhere, Newer, DriverDecision::Deposed),
    (Pre, true, Everywhere, Written, DriverDecision::RefuseOldCopy),
    (Empty, true, Mixed, Unwritten, DriverDecision::BootstrapMigration),
    (Pre, true, Mixed, Unwritten, DriverDecision::ResumeCopy),
    (Pre, true, Mixed, Absent, DriverDecision::WaitForControllers),
    (Pre, true, OutOfReach, Absent, DriverDecision::WaitForControllers),
    (Pre, true, Everywhere, Absent, DriverDecision::WaitForBrokers),
    (Migration, true, Everywhere, Unwritten, DriverDecision::DualWrite),
    (Migration, true, Mixed, Written, DriverDecision::DualWriteDisagreed),
    (Migration, false, Everywhere, Absent, DriverDecision::DualWriteDisagreed),
    (Migration, false, Nowhere, Written, DriverDecision::DualWriteToFinalize),
];

#[test]
fn each_row_of_the_table_decides_its_example() {
    assert_eq!(EXAMPLES.len(), DECISIONS.len(), "a row without an example, or the other way round");
    for (row, (log, own, peers, marker, decision)) in DECISIONS.iter().zip(EXAMPLES) {
        let shown = format!("{log:?}, {own}, {peers:?}, {marker:?} for the row {row:?}");
        assert_eq!(row.decision, *decision, "{shown}");
        assert_eq!(decide(*log, *own, *peers, *marker), *decision, "{shown}");
        let column = |pattern: &str, value: &str| pattern == "_" || pattern.split(" | ").any(|one| one == value);
        assert!(column(row.log, &format!("{log:?}")), "{shown}");
        assert!(column(row.own, &format!("{own}")), "{shown}");
        assert!(column(row.peers, &format!("{peers:?}")), "{shown}");
        assert!(column(row.marker, &format!("{marker:?}")), "{shown}");
    }
}

fn all() -> impl Iterator<Item = (LogFinding, bool, PeerFlags, MarkerFinding, DriverDecision)> {
    LogFinding::ALL.into_iter().flat_map(|log| {
        [false, true].into_iter().flat_map(move |own| {
            PeerFlags::ALL.into_iter().flat_map(move |peers| {
                MarkerFinding::ALL
                    .into_iter()
                    .map(move |marker| (log, own, peers, marker, decide(log, own, peers, marker)))
            })
        })
    })
}

fn dual_writes(decision: DriverDecision) -> bool {
    matches!(
        decision,
        DriverDecision::DualWrite | DriverDecision::DualWriteDisagreed | DriverDecision::DualWriteToFinalize
    )
}

#[test]
fn nothing_leads_back_to_dual_write_after_finalization() {
    for (log, own, peers, marker, decision) in all().filter(|(log, ..)| *log == Post) {
        assert_eq!(decision, DriverDecision::Finalized, "{log:?} {own} {peers:?} {marker:?}");
    }
}

#[test]
fn a_cluster_born_in_kraft_is_never_touched_whatever_zookeeper_says() {
    for (_, own, peers, marker, decision) in all().filter(|(log, ..)| *log == Born) {
        let expected = if own { DriverDecision::RefuseBornInKRaft } else { DriverDecision::PlainKRaft };
        assert_eq!(decision, expected, "{own} {peers:?} {marker:?}");
    }
}

#[test]
fn entering_needs_every_flag_and_leaving_needs_every_flag_gone() {
    for (log, own, peers, marker, decision) in all() {
        let shown = format!("{log:?} {own} {peers:?} {marker:?}");
        if decision == DriverDecision::WaitForBrokers {
            assert!(own && peers == Everywhere, "{shown}");
        }
        assert_eq!(decision == DriverDecision::ResumeCopy, (log, own, marker) == (Pre, true, Unwritten), "{shown}");
        if decision == DriverDecision::DualWriteToFinalize {
            assert!(!own && peers == Nowhere, "{shown}");
        }
        if decision == DriverDecision::BootstrapKRaft {
            assert!(!own && peers == Nowhere, "a log of state NONE can never be migrated into: {shown}");
        }
    }
}

#[test]
fn zookeeper_is_asked_once_and_its_refusals_come_before_everything_that_would_write_there() {
    for (log, own, peers, marker, decision) in all() {
        let shown = format!("{log:?} {own} {peers:?} {marker:?}");
        assert_eq!(
            decision == DriverDecision::LookAtZooKeeper,
            marker == NotAsked && writes_or_waits(log, own),
            "{shown}"
        );
        if matches!(marker, Refused | Ahead | Governed | Newer | NotAsked) {
            assert!(!dual_writes(decision) && decision != DriverDecision::WaitForBrokers, "{shown}");
        }
        if marker == Written {
            assert!(
                decision != DriverDecision::WaitForBrokers && decision != DriverDecision::BootstrapMigration,
                "a copy that exists is never made again: {shown}"
            );
        }
    }
}

/// The cases in which the marker matters.
fn writes_or_waits(log: LogFinding, own: bool) -> bool {
    match log {
        Empty | Pre => own,
        Migration => true,
        Born | PreFilled | Post => false,
    }
}

#[test]
fn the_docs_show_every_row() {
    let table = decisions_as_markdown();
    assert_eq!(table.lines().count(), DECISIONS.len() + 2);
    assert!(table.contains("| Post | any | any | any | FINALIZED |"), "{table}");
    assert!(table.contains("| Pre | on | Mixed, Nowhere | Absent | WAIT_FOR_CONTROLLERS |"), "{table}");
}
