//! MIG-15. Every change by brokers and clients takes effect exactly once, and in order.
//!
//! Source: `docs/design/two-writers.md`. It is checked at the end of a history with two writers: both sides must then have the
//! same value for each setting, and the acknowledged changes must allow it. A deleted topic must not come back.

use super::SimInvariant;

pub(super) struct SettingsInOrder;

impl SimInvariant for SettingsInOrder {
    fn id(&self) -> &'static str {
        "MIG-15"
    }

    fn never(&self) -> &'static str {
        "an acknowledged change of a setting is lost, an older value or a deleted topic is back, or the two sides differ (two writers)"
    }
}
