//! A sample of the histories of `cargo xtask sim --rollout`.

#![cfg(test)]

use std::collections::HashSet;

use diagnostics::ExitStatus;
use rollout_sim::{list_sweep_seeds, run_history};

/// Seeds that have broken a rule before.
const KEPT_SEEDS: [u64; 24] = [
    31,            // A broker dies for good during a restart by the operator.
    2_293_736_082, // The old file of a broker is edited after its death, and then the broker is retired.
    5_001_760,     // A rollback is called off while a controller has lost its log.
    5_002_407,     // A rollback removes the only controller of a new log.
    3_437_623_932, // One controller has missed a rollback, and another dies during the next attempt.
    2_834_457_541, // `rollback` runs again while the session of a broker that was killed for its restart still lasts.
    1_785_822_926, // `rollback` begins in that time, after the operator has restarted the broker into KRaft mode.
    3_500_001_691, // A broker loses its drop-in and its power, while the roll waits for it.
    3_500_001_716, // A controller misses the end of a trial.
    550_002_866,   // A broker dies during its restart, and is retired while its permit is open.
    1_550_001_376, // After a power cut, a broker that already runs in ZooKeeper mode is killed for its restart.
    3_197_245_703, // `migrate` runs again while a broker starts in KRaft mode, and the session of its killed process lasts.
    3_484_077_627, // A colleague confirms the restarts into migration mode when brokers already run in KRaft mode.
    1_589_925_014, // One broker dies for good while another fails to register in KRaft mode.
    798_712_556,   // The same, with restarts by the operator.
    2_495_515_271, // The operator's step kills a broker and fails, and then the operator rolls back.
    642_115_543,   // The old file of a broker is edited before its death, and a rollback leaves it behind.
    1_594_013_868, // `migrate` is killed during a slow stop that ends in a kill, and `rollback` follows at once.
    1_269_027_047, // The same happens to `rollback`, and its permit has expired when it runs again.
    526_023_205,   // One read of a machine fails while a killed run's restart is still in progress there.
    1_196_828_127, // All machines lose power just before the controller role is given back.
    1_238_315_934, // A rollback leaves every broker behind, because all machines are rebooting.
    1_681_519_916, // The playbooks of two operators go in opposite directions.
    1_986_726_427, // The last survey of a rollback hangs for ten minutes, while a colleague begins a new migration.
];

#[test]
fn the_first_histories_of_both_kinds_break_no_rule() {
    for seed in (0..30).chain(KEPT_SEEDS).chain(list_sweep_seeds().unwrap().into_iter().take(15)) {
        assert_eq!(run_history(seed).unwrap().violation, None, "cargo xtask sim --rollout --seed {seed}");
    }
}

#[test]
fn with_restarts_by_the_operator_a_trial_is_not_repeated() {
    assert_eq!(run_history(3_500_001_716).unwrap().trials, 1);
}

#[test]
fn a_seed_replays() {
    for seed in 0..10 {
        assert_eq!(run_history(seed).unwrap(), run_history(seed).unwrap());
    }
}

#[test]
fn restarts_by_the_operator_lead_half_way_back_and_to_the_end() {
    // These seeds have no fault: one for the usual route, and one for migration mode.
    for seed in [910_000_000_000, 930_000_000_000] {
        let history = run_history(seed).unwrap();
        assert_eq!(history.violation, None, "cargo xtask sim --rollout --seed {seed}");
        // A wait that is given up would end a command in another way.
        assert_eq!(HashSet::from_iter(history.failures), HashSet::from([ExitStatus::AwaitsOperator]), "{seed}");
    }
}
