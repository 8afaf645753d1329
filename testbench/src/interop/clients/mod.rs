//! What the jump to Kafka 4 does to real clients of several languages and ages, and whether `check` says so beforehand.

mod admin_half_way;
mod after_hand_over;
mod new_release;
mod old_clients;
mod old_data;
mod programs;

use super::scenario::{FaultScenario, ScenarioCatalog};

pub(super) const CLIENTS: ScenarioCatalog = ScenarioCatalog {
    name: "clients",
    scenarios: &[
        FaultScenario {
            name: "old-clients",
            labels: &["W9", "W10", "W11", "W12"],
            run: |run| Box::pin(old_clients::run(run)),
        },
        FaultScenario { name: "kafka-3-9", labels: &[], run: |run| Box::pin(old_clients::run_to_3_9(run)) },
        FaultScenario {
            name: "new-release",
            labels: &["W4", "W8", "W14", "W16", "W19", "W22", "N3"],
            run: |run| Box::pin(new_release::run(run)),
        },
        FaultScenario {
            name: "old-data",
            labels: &["W21", "W23", "W24", "W25", "W26"],
            run: |run| Box::pin(old_data::run(run)),
        },
        FaultScenario {
            name: "after-hand-over",
            labels: &["N2", "N5"],
            run: |run| Box::pin(after_hand_over::run(run)),
        },
        FaultScenario { name: "same-nodes", labels: &["W13"], run: |run| Box::pin(admin_half_way::compare_nodes(run)) },
        FaultScenario {
            name: "admin-of-three",
            labels: &["W13"],
            run: |run| Box::pin(admin_half_way::run(run, 3, &[1])),
        },
        FaultScenario {
            name: "admin-of-nine",
            labels: &["W13"],
            run: |run| Box::pin(admin_half_way::run(run, 9, &[1, 8])),
        },
        FaultScenario {
            name: "admin-with-kafkas",
            labels: &["W13"],
            run: |run| Box::pin(admin_half_way::run_with_kafkas_controller(run)),
        },
    ],
    sample: &["new-release", "same-nodes"],
};
