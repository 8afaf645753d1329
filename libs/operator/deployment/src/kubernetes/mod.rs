//! Brokers in a StatefulSet, and controllers in a second one (`docs/design/kubernetes.md`).
//!
//! - `kubectl` is the only way to the API server, and `snapshot` has the brokers' objects at one moment;
//! - `pod_line` decides which pod can change, `manifests` derives objects, and `managers` knows who else writes them. These are pure;
//! - [`BrokerPods`] is the port for the brokers, with `inspection` for its checks. [`ControllerSet`] makes pods on which controllers are
//!   installed as on any machine;
//! - `controller_pod` begins the template of those pods, and `exposure` judges where they run. Both are pure;
//! - `ending` leaves the team `shared_files` for all brokers, and the changes to its `chart`;
//! - `smoke_test` has a pod of the new image, and `setup` the part of `init`.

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

/// The entries of a list that may be absent.
fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

/// A text that may be absent.
fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}
