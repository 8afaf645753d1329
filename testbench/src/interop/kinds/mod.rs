//! Kinds of clusters that need more than the usual: each goes to Kafka 4's own controllers
//! with the commands of README, while clients produce, consume and use transactions. A migration takes minutes, so each
//! cluster has several features that don't depend on each other.

mod agent_cost;
mod cluster_in_use;
mod control_plane;
mod custom_controller;
mod forwarding_agent;
mod library;
mod listed_nodes;
mod old_release;
mod plugins;
mod rights;
mod translated;
mod tutorial;
mod unnoticed;

use self::plugins::PluginClasses;
use super::scenario::{ScenarioCatalog, scenario};

pub(super) const KINDS: ScenarioCatalog = ScenarioCatalog {
    name: "kinds",
    scenarios: &[
        scenario!("from-2.8", old_release::run_with_mtls),
        scenario!("from-2.8-with-kerberos", old_release::run_with_kerberos),
        scenario!("own-authorizer", plugins::run, PluginClasses::OwnAuthorizer),
        scenario!("own-builder", plugins::run, PluginClasses::OwnBuilder),
        scenario!("opa-authorizer", plugins::run, PluginClasses::OpaAndBuilder),
        scenario!("library", library::run),
        scenario!("custom-controller", custom_controller::run),
        scenario!("custom-controller-goes-back", custom_controller::go_back),
        scenario!("tutorial", tutorial::run),
        scenario!("forwarding-agent", forwarding_agent::run),
        scenario!("unnoticed", unnoticed::run),
        scenario!("agent-cost", agent_cost::run),
    ],
    sample: &["own-authorizer"],
};
