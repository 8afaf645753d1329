//! Faults that happen to real brokers, to ZooKeeper and to the operator while our controllers govern a cluster.
//!
//! Each scenario is a module with one function, which provokes a fault in a small cluster of its own, checks the effects,
//! follows the program's advice, and ends with a cluster that works. [`crate::harness`] has what they share. To add one, write
//! its module and give it a row in [`SCENARIOS`] and in docs/testbench.md.

mod awaited_topic;
mod broker_configs;
mod deleted_controller;
mod deleted_user;
mod departed_isr;
mod down_at_go;
mod early_dry_run;
mod emptied_directory;
mod failed_disk;
mod failing_trial;
mod hasty_rollback;
mod hidden_settings;
mod interrupted_takeover;
mod lagging_deletion;
mod late_topics;
mod left_out_broker;
mod locked_partition;
mod missed_trial;
mod moved_settings;
mod no_spare_replica;
mod old_release;
mod old_tools;
mod permanent_trial;
mod recreated_topic;
mod refused_log;
mod regranted_right;
mod removed_flag;
mod restored_zookeeper;
mod two_leaders;
mod unanswered_rollback;
mod undone_hand_over;
mod unseen_restart;
mod vanishing_brokers;
mod without_go;
mod written_file;
mod wrong_moment;

pub(crate) use self::broker_configs::change_of_all_brokers;
use super::scenario::{Catalog, Scenario};

const SCENARIOS: &[Scenario] = &[
    Scenario { name: "failed-disk", labels: &["C1"], run: |run| Box::pin(failed_disk::run(run)) },
    Scenario { name: "unseen-restart", labels: &["C2"], run: |run| Box::pin(unseen_restart::run(run)) },
    Scenario { name: "departed-isr", labels: &["C2"], run: |run| Box::pin(departed_isr::run(run)) },
    Scenario { name: "interrupted-takeover", labels: &["C2"], run: |run| Box::pin(interrupted_takeover::run(run)) },
    Scenario {
        name: "unanswered-claim",
        labels: &["C2"],
        run: |run| Box::pin(interrupted_takeover::run_with_lost_answer(run)),
    },
    Scenario { name: "blind-rollback", labels: &["C2"], run: |run| Box::pin(unseen_restart::run_with_rollback(run)) },
    Scenario { name: "lagging-rollback", labels: &["C2"], run: |run| Box::pin(unseen_restart::run_with_backlog(run)) },
    Scenario { name: "deleted-marker", labels: &["C2"], run: |run| Box::pin(unseen_restart::run_without_marker(run)) },
    Scenario {
        name: "lasting-session",
        labels: &["C2"],
        run: |run| Box::pin(unseen_restart::run_with_lasting_session(run)),
    },
    Scenario {
        name: "misleading-session",
        labels: &["C2"],
        run: |run| Box::pin(unseen_restart::run_with_misleading_session(run)),
    },
    Scenario {
        name: "kafkas-failover",
        labels: &["C2"],
        run: |run| Box::pin(unseen_restart::run_with_kafkas_failover(run)),
    },
    Scenario { name: "without-go", labels: &["C3"], run: |run| Box::pin(without_go::run(run)) },
    Scenario { name: "deleted-controller", labels: &["C4"], run: |run| Box::pin(deleted_controller::run(run)) },
    Scenario { name: "two-leaders", labels: &["C4"], run: |run| Box::pin(two_leaders::run(run)) },
    Scenario { name: "twin-topics", labels: &["C4"], run: |run| Box::pin(two_leaders::run_with_twin_topics(run)) },
    Scenario { name: "hidden-settings", labels: &["C5"], run: |run| Box::pin(hidden_settings::run(run)) },
    Scenario { name: "removed-flag", labels: &["C5"], run: |run| Box::pin(removed_flag::run(run)) },
    Scenario { name: "moved-settings", labels: &["C5"], run: |run| Box::pin(moved_settings::run(run)) },
    Scenario { name: "vanishing-brokers", labels: &["C6"], run: |run| Box::pin(vanishing_brokers::run(run)) },
    Scenario { name: "down-at-go", labels: &["C7"], run: |run| Box::pin(down_at_go::run(run)) },
    Scenario { name: "started-by-hand", labels: &["C7"], run: |run| Box::pin(down_at_go::run_started_by_hand(run)) },
    Scenario { name: "started-before-go", labels: &["C7"], run: |run| Box::pin(wrong_moment::run_before_go(run)) },
    Scenario { name: "empty-log", labels: &["C7"], run: |run| Box::pin(wrong_moment::run_before_first_records(run)) },
    Scenario { name: "second-attempt", labels: &["C7"], run: |run| Box::pin(wrong_moment::run_second_attempt(run)) },
    Scenario { name: "emptied-directory", labels: &["C7"], run: |run| Box::pin(emptied_directory::run(run)) },
    Scenario { name: "failing-trial", labels: &["C8"], run: |run| Box::pin(failing_trial::run(run)) },
    Scenario { name: "left-out-broker", labels: &["C8", "C12"], run: |run| Box::pin(left_out_broker::run(run)) },
    Scenario { name: "no-spare-replica", labels: &["C8"], run: |run| Box::pin(no_spare_replica::run(run)) },
    Scenario { name: "unanswered-rollback", labels: &["C9"], run: |run| Box::pin(unanswered_rollback::run(run)) },
    Scenario { name: "restored-zookeeper", labels: &["C10"], run: |run| Box::pin(restored_zookeeper::run(run)) },
    Scenario { name: "undone-hand-over", labels: &["C11"], run: |run| Box::pin(undone_hand_over::run(run)) },
    Scenario { name: "early-dry-run", labels: &["C12"], run: |run| Box::pin(early_dry_run::run(run)) },
    Scenario { name: "permanent-trial", labels: &["C12"], run: |run| Box::pin(permanent_trial::run(run)) },
    Scenario { name: "awaited-topic", labels: &["C13"], run: |run| Box::pin(awaited_topic::run(run)) },
    Scenario { name: "missed-trial", labels: &[], run: |run| Box::pin(missed_trial::run(run)) },
    Scenario { name: "locked-partition", labels: &[], run: |run| Box::pin(locked_partition::run(run)) },
    Scenario { name: "recreated-topic", labels: &[], run: |run| Box::pin(recreated_topic::run(run)) },
    Scenario { name: "lagging-deletion", labels: &[], run: |run| Box::pin(lagging_deletion::run(run)) },
    Scenario { name: "busy-deletion", labels: &[], run: |run| Box::pin(lagging_deletion::run_with_busy_leader(run)) },
    Scenario { name: "unsent-deletion", labels: &[], run: |run| Box::pin(lagging_deletion::run_with_restart(run)) },
    Scenario {
        name: "fenced-deletion",
        labels: &[],
        run: |run| Box::pin(lagging_deletion::run_with_lost_session(run)),
    },
    Scenario { name: "deleted-user", labels: &[], run: |run| Box::pin(deleted_user::run(run)) },
    Scenario { name: "user-deleted-later", labels: &[], run: |run| Box::pin(deleted_user::run_after_hand_over(run)) },
    Scenario { name: "regranted-right", labels: &[], run: |run| Box::pin(regranted_right::run(run)) },
    Scenario { name: "hasty-rollback", labels: &[], run: |run| Box::pin(hasty_rollback::run(run)) },
    Scenario { name: "late-topics", labels: &[], run: |run| Box::pin(late_topics::run(run)) },
    Scenario { name: "unseen-topics", labels: &[], run: |run| Box::pin(late_topics::run_unseen(run)) },
    Scenario { name: "slow-election", labels: &[], run: |run| Box::pin(late_topics::run_slow_election(run)) },
    Scenario { name: "broker-configs", labels: &[], run: |run| Box::pin(broker_configs::run(run)) },
    Scenario { name: "refused-log", labels: &[], run: |run| Box::pin(refused_log::run(run)) },
    Scenario { name: "old-tools", labels: &[], run: |run| Box::pin(old_tools::run(run)) },
    Scenario { name: "written-file", labels: &["O1", "O2"], run: |run| Box::pin(written_file::run(run)) },
    Scenario { name: "interrupted-migrate", labels: &["O6"], run: |run| Box::pin(written_file::run_interrupted(run)) },
    Scenario {
        name: "lost-log",
        labels: &[],
        run: |run| Box::pin(written_file::run_without_log(run, written_file::Disk::Lost)),
    },
    Scenario {
        name: "unmounted-log",
        labels: &[],
        run: |run| Box::pin(written_file::run_without_log(run, written_file::Disk::Unmounted)),
    },
    Scenario { name: "old-coordinator", labels: &["T1"], run: |run| Box::pin(old_release::run_with_offsets(run)) },
    Scenario {
        name: "old-producer-ids",
        labels: &["T3"],
        run: |run| Box::pin(old_release::run_with_producer_ids(run)),
    },
    Scenario { name: "old-topic-id", labels: &[], run: |run| Box::pin(down_at_go::run_on_old_release(run)) },
    Scenario { name: "old-moved-replica", labels: &[], run: |run| Box::pin(old_release::run_with_moved_replica(run)) },
    Scenario { name: "missing-agent", labels: &[], run: |run| Box::pin(old_release::run_without_agent(run)) },
    Scenario { name: "written-file-tls", labels: &["O1", "O2"], run: |run| Box::pin(written_file::run_with_tls(run)) },
];

/// The sample for CI has faults that once lost messages, and the five commands.
pub(super) const FAULTS: Catalog = Catalog {
    name: "faults",
    scenarios: SCENARIOS,
    sample: &["failed-disk", "unseen-restart", "deleted-controller", "down-at-go", "written-file", "old-coordinator"],
};
