//! The order in which brokers are restarted.

use std::collections::BTreeMap;

use control_protocol::roll::RollQuestion;
use restart_control::roll::schedule;
use restart_control::roll::testkit::{image, partition};

#[test]
fn every_broker_has_its_turn_rack_by_rack_and_those_that_are_needed_are_named() {
    let image = image(vec![
        partition(0, &[0, 1, 2], &[0, 1, 2]),
        partition(1, &[3, 4, 5], &[3, 4, 5]),
        partition(2, &[6], &[6]),
    ]);
    let racks: BTreeMap<_, _> = (0..7).map(|id| (id, Some(format!("rack {}", id % 3)))).collect();
    let question = |at_once| RollQuestion { at_once, min_in_sync: Some(2), ..RollQuestion::default() };
    let planned = schedule(&image, &racks, &question(9));
    assert_eq!((planned.groups, planned.held_back), (vec![vec![0, 3], vec![1, 4], vec![2, 5]], vec![6]));
    let one_by_one =
        schedule(&image, &racks, &RollQuestion { accepted: "TOO_FEW_REPLICAS:*".parse().unwrap(), ..question(1) });
    assert_eq!((one_by_one.groups.len(), one_by_one.held_back.len()), (7, 0));
}
