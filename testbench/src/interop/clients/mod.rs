//! What the jump to Kafka 4 does to real clients of several languages and ages, and whether `check` says so beforehand.

mod admin_half_way;
mod after_hand_over;
mod new_release;
mod old_clients;
mod old_data;
mod paused_migration;
mod programs;
mod releases;

pub(crate) use self::releases::format_client_releases;
use super::scenario::{ScenarioCatalog, scenario};

pub(super) const CLIENTS: ScenarioCatalog = ScenarioCatalog {
    name: "clients",
    scenarios: &[
        scenario!("old-clients", old_clients::run),
        scenario!("kafka-3-9", old_clients::run_to_3_9),
        scenario!("releases", releases::run),
        scenario!("new-release", new_release::run),
        scenario!("old-data", old_data::run),
        scenario!("after-hand-over", after_hand_over::run),
        scenario!("paused-migration", paused_migration::run),
        scenario!("same-nodes", admin_half_way::compare_nodes),
        scenario!("admin-of-three", admin_half_way::run, 3, &[1]),
        scenario!("admin-of-nine", admin_half_way::run, 9, &[1, 8]),
        scenario!("admin-with-kafkas", admin_half_way::run_with_kafkas_controller),
    ],
    sample: &["new-release", "same-nodes"],
};
