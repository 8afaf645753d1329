//! Which pods a label selector chooses. Pure.

use serde_json::Value;

use super::{list, text};

/// Whether `labels` has every pair of `wanted`, which is the selector of a Service.
pub(super) fn has_labels(labels: &Value, wanted: &Value) -> bool {
    wanted.as_object().into_iter().flatten().all(|(key, value)| labels[key] == *value)
}

/// Whether a selector with `matchLabels` and `matchExpressions` matches `labels`.
pub(super) fn is_selected(labels: &Value, selector: &Value) -> bool {
    let holds = |expression: &Value| {
        let value = &labels[text(&expression["key"])];
        let is_listed = list(&expression["values"]).any(|listed| listed == value);
        match text(&expression["operator"]) {
            "In" => is_listed,
            "NotIn" => !is_listed,
            "Exists" => !value.is_null(),
            _ => value.is_null(),
        }
    };
    has_labels(labels, &selector["matchLabels"]) && list(&selector["matchExpressions"]).all(holds)
}
