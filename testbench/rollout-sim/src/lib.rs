//! Runs the real stages of [`rollout`] over simulated machines, in virtual time. A seed decides a whole history.
//!
//! - `world` has the machines, ZooKeeper and the controllers, which grant permits with the real ledger and the real rules;
//! - `ports` is how a run reaches them: any call can fail, hang, come late, lose its answer, or have its caller killed;
//! - `mishaps` is what else goes wrong, and `operator` types the commands, and does only what a failure advises;
//! - `rules` is what must never happen, and `history` puts all this together;
//! - [`CalmCluster`] is the same world without faults, for the snapshots of the screens.

mod calm_cluster;
#[cfg(test)]
mod contract;
#[cfg(test)]
mod ending;
#[cfg(test)]
mod forwarding;
mod history;
mod mishaps;
mod operator;
mod ports;
#[cfg(test)]
mod record;
mod rules;
#[cfg(test)]
mod update;
#[cfg(test)]
mod way_back;
mod world;

pub use self::calm_cluster::CalmCluster;
pub use self::history::{RolloutHistory, list_event_kinds, list_sweep_seeds, run_history};
pub use self::rules::{RolloutRule, RuleViolation};
