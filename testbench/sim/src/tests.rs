//! Tests of the simulator: the same seed gives the same history, known bugs are found, and the real code has none of
//! them.

use super::*;

/// Number of histories to run here. `cargo xtask prove` runs hundreds.
const SEEDS: u64 = 5;

#[test]
fn the_same_seed_is_the_same_history() {
    let seeds = [1, 2, 3, 7, 11, 19, 23, 42, 101, 999];
    for (seed, play) in seeds.into_iter().zip([HistoryKind::OneWriter, HistoryKind::TwoWriters].into_iter().cycle()) {
        let one = run(seed, play, None).unwrap();
        let other = run(seed, play, None).unwrap();
        assert!(one.events > 10, "seed {seed} has {} events", one.events);
        assert_eq!(
            (one.digest, one.events, one.virtual_ms, &one.end, &one.coverage),
            (other.digest, other.events, other.virtual_ms, &other.end, &other.coverage),
            "seed {seed}"
        );
    }
}

#[test]
fn seeds_differ() {
    let digests: std::collections::BTreeSet<u64> =
        (1..=10).map(|seed| run(seed, HistoryKind::OneWriter, None).unwrap().digest).collect();
    assert_eq!(digests.len(), 10);
}

#[test]
fn no_rule_is_broken() {
    let kept = seeds::kept().unwrap().into_iter().map(|kept| (kept.seed, kept.play));
    // Without optimization these take several seconds each, and `cargo xtask prove` begins with them.
    let kept = kept.filter(|(_, play)| *play != HistoryKind::Messages);
    let fresh = (1..=SEEDS).flat_map(|seed| [(seed, HistoryKind::OneWriter), (seed, HistoryKind::TwoWriters)]);
    for (seed, play) in kept.chain(fresh) {
        let history = run(seed, play, None).unwrap();
        assert_eq!(history.broken, None, "seed {seed}, {play:?}: {:#?}", history.last);
    }
}

/// An outdated seed fails too, because the search for another would add minutes to every run.
#[test]
fn every_mutant_is_found_by_a_rule_that_is_to_find_it() {
    let mut moved = Vec::new();
    for mutant in SimMutant::ALL {
        let found =
            mutant.seeds().find_map(|seed| Some((seed, run(seed, mutant.play(), Some(mutant)).unwrap().broken?)));
        let (seed, broken) = found.unwrap_or_else(|| panic!("{mutant} was not found"));
        assert!(mutant.story().caught_by.contains(&broken.id), "{mutant} was found by {}: {}", broken.id, broken.how);
        if seed != mutant.story().seed {
            moved.push(format!("{seed} for {mutant}"));
        }
    }
    assert!(moved.is_empty(), "write these seeds into testbench/sim/src/mutant.rs: {}", moved.join(", "));
}
