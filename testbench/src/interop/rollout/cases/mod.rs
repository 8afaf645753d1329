//! The cases. Each first takes the cluster to the stage that it needs, so it can run alone or after any that is listed
//! before it.

mod attacks;
mod controllers;
mod crossing;
mod endings;
mod files;
mod logins;
mod losses;
mod month_after;
mod own_tool;
mod second_net;
mod secrets;
mod services;
mod two_operators;
mod two_weeks;
mod update;

use cluster::lab::ClusterLayout::{self, Compact, MigrationMode, Usual, WithAgent, WithRole, WithScram};
use cluster::lab::RolloutSite;
use diagnostics::Failure;
use futures::future::LocalBoxFuture;

use crate::interop::scenario::{NamedScenario, ScenarioCatalog};

/// The cluster that a case needs, and what happens to it.
pub(super) type RolloutStory =
    (ClusterLayout, for<'a> fn(&'a RolloutSite<'a>) -> LocalBoxFuture<'a, Result<(), Failure>>);

/// A row of the catalog: the name, the cluster, and an `async fn(&RolloutSite)`.
macro_rules! case {
    ($name:literal, $layout:expr, $story:path) => {
        NamedScenario { name: $name, run: ($layout, |site| Box::pin($story(site))) }
    };
}

/// Neighbours with the same layout share a cluster, so those that pass the point of no return come last, in the order
/// of the stages.
pub(in crate::interop) const ROLLOUT: ScenarioCatalog<RolloutStory> = ScenarioCatalog {
    name: "rollout",
    scenarios: &[
        case!("required-zookeeper", Compact, services::require_zookeeper),
        case!("debian-names", Compact, controllers::resolve_names),
        case!("there-and-back", Compact, crossing::go_back_and_on),
        case!("stop-script", Compact, services::stop_broker_beside_controller),
        case!("obeyed-file", Usual, attacks::give_orders),
        case!("foreign-exporter", Usual, attacks::offer_exporter),
        case!("login-greeting", Usual, logins::greet_at_login),
        case!("stopped-controller", Usual, controllers::stop_beside_lost_machine),
        case!("killed-broker", Usual, losses::kill_old_broker),
        case!("missed-rollback", Usual, losses::miss_rollback),
        case!("dead-broker", Usual, losses::retire_dead_broker),
        case!("lost-folder", Usual, losses::lose_folder),
        case!("hanging-ssh", Usual, logins::hang_during_rollback),
        case!("edited-old-file", Usual, files::edit_old_file),
        case!("lowered-heap", Usual, services::lower_heap),
        case!("broken-old-launch", Usual, services::break_old_launch),
        case!("removed-drop-in", Usual, services::remove_drop_in),
        case!("full-disk", Usual, files::fill_disk),
        case!("lost-release", Usual, services::lose_release_during_roll),
        case!("full-disk-back", Usual, files::fill_disk_before_return),
        case!("raised-retention", Usual, files::raise_retention),
        case!("added-disk", Usual, files::add_disk),
        case!("both-directions", Usual, two_operators::go_both_ways),
        case!("replaced-controller", Usual, losses::replace_controller),
        case!("late-answer", Usual, two_operators::answer_after_finalization),
        case!("absent-at-hand-over", Usual, endings::stop_broker_before_hand_over),
        case!("power-cut", Usual, endings::cut_power_during_hand_over),
        case!("absent-at-finish", Usual, endings::stop_broker_before_finish),
        case!("late-restart", WithAgent, two_operators::restart_after_rollback),
        case!("lost-agent", WithAgent, services::start_without_agent),
        case!("left-behind", WithAgent, losses::leave_broker_behind),
        case!("open-permit", WithAgent, two_operators::roll_back_before_restart),
        case!("migration-mode", MigrationMode, crossing::go_back_and_on),
        case!("clear-password", WithScram, secrets::remove_tls),
        case!("trial-secrets", WithScram, secrets::watch_trials),
        case!("imitated-broker", WithScram, attacks::imitate_broker),
        case!("changed-listener", WithScram, controllers::change_listener),
        case!("planted-links", WithScram, attacks::plant_links),
        case!("quiet-wire", WithScram, secrets::capture_logins),
        case!("own-tool", Usual, own_tool::go_back_and_on),
        case!("month-after", WithRole, month_after::follow_runbook),
        case!("second-net", WithScram, second_net::go_back_to_kafka_3_9),
        case!("two-weeks", two_weeks::LAYOUT, two_weeks::spend_weeks),
    ],
    sample: &["there-and-back"],
};

/// Each begins with the program of the last release.
pub(in crate::interop) const UPDATE: ScenarioCatalog<RolloutStory> = ScenarioCatalog {
    name: "update",
    scenarios: &[
        case!("after-takeover", WithScram, update::update_after_takeover),
        case!("faulty-build", WithScram, update::undo_faulty_build_and_go_back),
        case!("before-finish", WithScram, update::update_before_finish),
        case!("half-way", WithAgent, update::update_half_way),
    ],
    sample: &["faulty-build"],
};

/// `--within` for a wait that can't end.
const IN_VAIN: &str = "--within 10";
