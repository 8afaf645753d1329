//! Brokers in a StatefulSet, and controllers in a second one (`docs/design/kubernetes.md`).
//!
//! - `kubectl` is the only way to the API server, and `snapshot` has the brokers' objects at one moment;
//! - `pod_line` decides which pod can change next, `manifests` derives objects, and `managers` finds the other programs
//!   that manage them. These three are pure;
//! - [`BrokerPods`] reads and restarts the brokers for `rollout`, and `inspection` has its checks;
//! - [`ControllerSet`] creates pods in which controllers are installed as on any machine;
//! - `controller_pod` drafts the template of those pods, `network_policy` derives who may reach them, and `exposure`
//!   judges where they run. All three are pure;
//! - `ending` writes what the operator keeps: the `shared_files` for all brokers, and the changes to the Helm `chart`;
//! - `smoke_test` runs a pod of the new image, and `setup` discovers the StatefulSet for `init`.

mod brokers;
mod chart;
#[cfg(test)]
mod contract;
mod controller_pod;
mod controllers;
mod ending;
mod exposure;
mod inspection;
mod kubectl;
mod managers;
mod manifests;
mod network_policy;
mod pod_line;
mod selectors;
mod setup;
mod shared_files;
mod smoke_test;
mod snapshot;

use serde_json::Value;

pub use self::brokers::BrokerPods;
pub use self::controllers::ControllerSet;
pub use self::setup::FoundStatefulSet;
pub use crate::file_names::POD_TEMPLATE_FILE;
use crate::setup::StatefulSetSection;

/// The entries of a JSON array; none if the value is absent.
fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

/// The content of a JSON string; empty if the value is absent.
fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}
