//! The cases. Each first takes the cluster to the stage that it needs, so it can run alone or after any that is listed
//! before it.

mod crossing;
mod endings;
mod files;
mod logins;
mod losses;
mod services;
mod two_operators;

use controller::failure::Failure;
use futures::future::LocalBoxFuture;

use super::cluster::ClusterLayout::{self, Compact, MigrationMode, Mixed, Usual, WithAgent};
use super::cluster::MixedCluster;
use super::site::RolloutSite;
use crate::interop::scenario::{FaultScenario, ScenarioCatalog};

/// The cluster that a case needs, and what happens to it.
pub(super) type RolloutStory =
    (ClusterLayout, for<'a> fn(&'a RolloutSite<'a>) -> LocalBoxFuture<'a, Result<(), Failure>>);

/// Neighbours with the same layout share a cluster, so those that pass the point of no return come last, in the order
/// of the stages.
pub(in crate::interop) const ROLLOUT: ScenarioCatalog<RolloutStory> = ScenarioCatalog {
    name: "rollout",
    scenarios: &[
        FaultScenario {
            name: "required-zookeeper",
            labels: &["I2"],
            run: (Compact, |it| Box::pin(services::require_zookeeper(it))),
        },
        FaultScenario {
            name: "there-and-back",
            labels: &[],
            run: (Compact, |it| Box::pin(crossing::go_back_and_on(it))),
        },
        FaultScenario {
            name: "stop-script",
            labels: &["I1"],
            run: (Compact, |it| Box::pin(services::stop_broker_beside_controller(it))),
        },
        FaultScenario {
            name: "login-greeting",
            labels: &["I9"],
            run: (Usual, |it| Box::pin(logins::greet_at_login(it))),
        },
        FaultScenario {
            name: "missed-rollback",
            labels: &["D8"],
            run: (Usual, |it| Box::pin(losses::miss_rollback(it))),
        },
        FaultScenario {
            name: "dead-broker",
            labels: &["D10"],
            run: (Usual, |it| Box::pin(losses::retire_dead_broker(it))),
        },
        FaultScenario { name: "lost-folder", labels: &["D9"], run: (Usual, |it| Box::pin(losses::lose_folder(it))) },
        FaultScenario {
            name: "hanging-ssh",
            labels: &["D11"],
            run: (Usual, |it| Box::pin(logins::hang_during_rollback(it))),
        },
        FaultScenario {
            name: "edited-old-file",
            labels: &["I3"],
            run: (Usual, |it| Box::pin(files::edit_old_file(it))),
        },
        FaultScenario { name: "lowered-heap", labels: &["I5"], run: (Usual, |it| Box::pin(services::lower_heap(it))) },
        FaultScenario {
            name: "broken-old-launch",
            labels: &["I4"],
            run: (Usual, |it| Box::pin(services::break_old_launch(it))),
        },
        FaultScenario {
            name: "removed-drop-in",
            labels: &["I6"],
            run: (Usual, |it| Box::pin(services::remove_drop_in(it))),
        },
        FaultScenario { name: "full-disk", labels: &["D4"], run: (Usual, |it| Box::pin(files::fill_disk(it))) },
        FaultScenario {
            name: "full-disk-back",
            labels: &["D4"],
            run: (Usual, |it| Box::pin(files::fill_disk_before_return(it))),
        },
        FaultScenario {
            name: "raised-retention",
            labels: &["D1"],
            run: (Usual, |it| Box::pin(files::raise_retention(it))),
        },
        FaultScenario { name: "added-disk", labels: &["D1"], run: (Usual, |it| Box::pin(files::add_disk(it))) },
        FaultScenario {
            name: "both-directions",
            labels: &["D6"],
            run: (Usual, |it| Box::pin(two_operators::go_both_ways(it))),
        },
        FaultScenario {
            name: "replaced-controller",
            labels: &[],
            run: (Usual, |it| Box::pin(losses::replace_controller(it))),
        },
        FaultScenario {
            name: "late-answer",
            labels: &["D2"],
            run: (Usual, |it| Box::pin(two_operators::answer_after_finalization(it))),
        },
        FaultScenario {
            name: "absent-at-hand-over",
            labels: &["D3"],
            run: (Usual, |it| Box::pin(endings::stop_broker_before_hand_over(it))),
        },
        FaultScenario {
            name: "power-cut",
            labels: &["D7"],
            run: (Usual, |it| Box::pin(endings::cut_power_during_hand_over(it))),
        },
        FaultScenario {
            name: "absent-at-finish",
            labels: &["D3"],
            run: (Usual, |it| Box::pin(endings::stop_broker_before_finish(it))),
        },
        FaultScenario {
            name: "late-restart",
            labels: &["D5"],
            run: (WithAgent, |it| Box::pin(two_operators::restart_after_rollback(it))),
        },
        FaultScenario {
            name: "lost-agent",
            labels: &["D12"],
            run: (WithAgent, |it| Box::pin(services::start_without_agent(it))),
        },
        FaultScenario {
            name: "left-behind",
            labels: &["D5"],
            run: (WithAgent, |it| Box::pin(losses::leave_broker_behind(it))),
        },
        FaultScenario {
            name: "open-permit",
            labels: &["D5"],
            run: (WithAgent, |it| Box::pin(two_operators::roll_back_before_restart(it))),
        },
        FaultScenario {
            name: "interim-release",
            labels: &[],
            run: (
                Mixed(MixedCluster { shapes: &["tutorial"; 3], has_ensemble: false, is_secured: false, is_old: true }),
                |it| Box::pin(crossing::go_by_interim_release(it)),
            ),
        },
        FaultScenario {
            name: "migration-mode",
            labels: &[],
            run: (MigrationMode, |it| Box::pin(crossing::go_back_and_on(it))),
        },
    ],
    sample: &["there-and-back"],
};

/// `--within` for a wait that can't end.
const IN_VAIN: &str = "--within 10";
