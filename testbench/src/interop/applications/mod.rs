//! What applications see of a migration, whether the verdict notices when they suffer, and whether our advice leads anywhere.

mod admin_libraries;
mod canary;
mod counted_refusals;
mod duplicates;
mod every_node;
mod forgotten_transaction;
mod neglected;
mod platform;
mod programs;
mod roll_call;
mod transactions;

use testbed::kafka::TestedRelease::{V2_8, V3_9};

use super::scenario::{ScenarioCatalog, scenario};

pub(super) const APPLICATIONS: ScenarioCatalog = ScenarioCatalog {
    name: "applications",
    scenarios: &[
        scenario!("refused-markers", transactions::run_with_refused_markers),
        scenario!("late-transaction", transactions::run_with_late_transaction),
        scenario!("unannounced-partitions", transactions::run_with_unannounced_partitions),
        scenario!("canary", canary::run),
        scenario!("harms", roll_call::harms::run),
        scenario!("healthy-changes", roll_call::healthy::run),
        scenario!("refused-messages", canary::run_with_refused_messages),
        scenario!("counted-refusals", counted_refusals::run),
        scenario!("every-node", every_node::run),
        scenario!("kafkajs", admin_libraries::run, false),
        scenario!("kafkajs-in-migration-mode", admin_libraries::run, true),
        scenario!("neglected-2.8", neglected::run, V2_8),
        scenario!("neglected-3.9", neglected::run, V3_9),
        scenario!("forgotten-throttle", neglected::run_with_throttle),
        scenario!("forgotten-transaction", forgotten_transaction::run),
        scenario!("changing-topics", neglected::run_with_changing_topics),
        scenario!("platform-2.8", platform::run, V2_8),
        scenario!("platform-3.9", platform::run, V3_9),
        scenario!("duplicates", duplicates::run),
    ],
    sample: &["every-node"],
};
