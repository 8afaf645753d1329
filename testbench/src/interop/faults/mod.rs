//! Faults that happen to real brokers, to ZooKeeper and to the operator while our controllers govern a cluster.
//!
//! Each scenario is a module with one function, which provokes a fault in a small cluster of its own, checks the
//! effects, follows the program's advice, and ends with a cluster that works. [`cluster`] has what they share.
//! To add one, write its module and give it a row in [`SCENARIOS`] and in docs/evidence/scenarios.md.

mod awaited_topic;
mod broker_configs;
mod changed_login;
mod cold_authorizer;
mod deleted_controller;
mod deleted_user;
mod departed_isr;
mod down_at_takeover;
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
mod returned_disks;
mod two_leaders;
mod unanswered_rollback;
mod undone_hand_over;
mod unseen_restart;
mod vanishing_brokers;
mod without_takeover;
mod written_file;
mod wrong_moment;

use super::scenario::{NamedScenario, ScenarioCatalog, scenario};

const SCENARIOS: &[NamedScenario] = &[
    scenario!("failed-disk", failed_disk::run),
    scenario!("unseen-restart", unseen_restart::run),
    scenario!("departed-isr", departed_isr::run),
    scenario!("interrupted-takeover", interrupted_takeover::run),
    scenario!("unanswered-claim", interrupted_takeover::run_with_lost_answer),
    scenario!("blind-rollback", unseen_restart::run_with_rollback),
    scenario!("lagging-rollback", unseen_restart::run_with_backlog),
    scenario!("deleted-marker", unseen_restart::run_without_marker),
    scenario!("lasting-session", unseen_restart::run_with_lasting_session),
    scenario!("misleading-session", unseen_restart::run_with_misleading_session),
    scenario!("deaf-watch", unseen_restart::run_with_deaf_watch),
    scenario!("kafkas-failover", unseen_restart::run_with_kafkas_failover),
    scenario!("without-takeover", without_takeover::run),
    scenario!("deleted-controller", deleted_controller::run),
    scenario!("two-leaders", two_leaders::run),
    scenario!("same-epoch", two_leaders::run_with_same_epoch),
    scenario!("unseen-reassignment", two_leaders::run_with_unseen_reassignment),
    scenario!("twin-topics", two_leaders::run_with_twin_topics),
    scenario!("hidden-settings", hidden_settings::run),
    scenario!("removed-flag", removed_flag::run),
    scenario!("moved-settings", moved_settings::run),
    scenario!("vanishing-brokers", vanishing_brokers::run),
    scenario!("down-at-takeover", down_at_takeover::run),
    scenario!("started-by-hand", down_at_takeover::run_started_by_hand),
    scenario!("started-before-takeover", wrong_moment::run_before_takeover),
    scenario!("empty-log", wrong_moment::run_before_first_records),
    scenario!("second-attempt", wrong_moment::run_second_attempt),
    scenario!("emptied-directory", emptied_directory::run),
    scenario!("failing-trial", failing_trial::run),
    scenario!("left-out-broker", left_out_broker::run),
    scenario!("no-spare-replica", no_spare_replica::run),
    scenario!("unanswered-rollback", unanswered_rollback::run),
    scenario!("restored-zookeeper", restored_zookeeper::run),
    scenario!("undone-hand-over", undone_hand_over::run),
    scenario!("cold-authorizer", cold_authorizer::run),
    scenario!("early-dry-run", early_dry_run::run),
    scenario!("permanent-trial", permanent_trial::run),
    scenario!("awaited-topic", awaited_topic::run),
    scenario!("missed-trial", missed_trial::run),
    scenario!("locked-partition", locked_partition::run),
    scenario!("recreated-topic", recreated_topic::run),
    scenario!("lagging-deletion", lagging_deletion::run),
    scenario!("busy-deletion", lagging_deletion::run_with_busy_leader),
    scenario!("unsent-deletion", lagging_deletion::run_with_restart),
    scenario!("fenced-deletion", lagging_deletion::run_with_lost_session),
    scenario!("forgotten-deletion", lagging_deletion::run_with_long_log),
    scenario!("abandoned-deletion", lagging_deletion::run_with_replaced_broker),
    scenario!("inherited-deletion", lagging_deletion::run_with_informed_standby),
    scenario!("unregistered-deletion", lagging_deletion::run_with_unregistered_broker),
    scenario!("postponed-topic", lagging_deletion::run_with_postponed_topic),
    scenario!("rolled-back-deletion", lagging_deletion::run_with_rollback),
    scenario!("hidden-replica", lagging_deletion::run_with_failed_disk),
    scenario!("returned-replica", lagging_deletion::run_with_returned_disk),
    scenario!("returned-disks", returned_disks::run),
    scenario!("forced-deletion", lagging_deletion::run_with_forced_rollback),
    scenario!("trial-deletion", lagging_deletion::run_with_trial),
    scenario!("drained-broker", lagging_deletion::run_with_drained_broker),
    scenario!("pending-deletion", lagging_deletion::run_with_pending_deletion),
    scenario!("late-deletion", lagging_deletion::run_with_deletion_after_order),
    scenario!("awaited-deletion", lagging_deletion::run_in_migration_mode),
    scenario!("ignored-deletion", old_tools::run_with_rollback_by_hand),
    scenario!("deleted-user", deleted_user::run),
    scenario!("user-deleted-later", deleted_user::run_after_hand_over),
    scenario!("regranted-right", regranted_right::run),
    scenario!("hasty-rollback", hasty_rollback::run),
    scenario!("late-topics", late_topics::run),
    scenario!("unseen-topics", late_topics::run_unseen),
    scenario!("slow-election", late_topics::run_slow_election),
    scenario!("broker-configs", broker_configs::run),
    scenario!("refused-log", refused_log::run),
    scenario!("old-tools", old_tools::run),
    scenario!("written-file", written_file::run),
    scenario!("changed-login", changed_login::run),
    scenario!("interrupted-migrate", written_file::run_interrupted),
    scenario!("lost-log", written_file::run_without_log, written_file::DiskState::Lost),
    scenario!("unmounted-log", written_file::run_without_log, written_file::DiskState::Unmounted),
    scenario!("old-coordinator", old_release::run_with_offsets),
    scenario!("old-producer-ids", old_release::run_with_producer_ids),
    scenario!("old-topic-id", down_at_takeover::run_on_old_release),
    scenario!("old-moved-replica", old_release::run_with_moved_replica),
    scenario!("missing-agent", old_release::run_without_agent),
    scenario!("written-file-tls", written_file::run_with_tls),
];

/// The sample has faults that once lost messages.
pub(super) const FAULTS: ScenarioCatalog = ScenarioCatalog {
    name: "faults",
    scenarios: SCENARIOS,
    sample: &["failed-disk", "unseen-restart", "deleted-controller"],
};
