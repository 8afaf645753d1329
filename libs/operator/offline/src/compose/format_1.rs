//! Reads a conversion that release 0.1.0 has saved. It put the change into an override file.

use std::fs;

use launch::CONTAINER_FOLDER;
use serde_json::{Map, Value, json};

use super::ComposeProject;
use super::file_edit::FileEdit;

/// What stood in for the override file while there was none. An undo leaves it, because `COMPOSE_FILE` may name the file.
const PLACEHOLDER: &str = "# A placeholder, which `zk2kraft compose` will replace.\nservices: {}\n";

/// That release did not save which settings it had changed, and compared none of these.
const UNCOMPARED: [&str; 10] = [
    "listeners",
    "advertised.listeners",
    "listener.security.protocol.map",
    "authorizer.class.name",
    "metric.reporters",
    "ssl.keystore.location",
    "ssl.truststore.location",
    "broker.id",
    "node.id",
    "log.segment.bytes",
];

/// Gives `saved` the fields of the present format, unless it has them.
pub(super) fn upgrade(saved: &mut Map<String, Value>) -> serde_json::Result<()> {
    let Some(override_text) = saved.remove("override_text") else { return Ok(()) };
    let mut project: ComposeProject = serde_json::from_value(saved.get("project").cloned().unwrap_or_default())?;
    let path = if project.files.is_empty() { "compose.override.yaml" } else { "compose.kraft.yaml" };
    if !project.files.is_empty() {
        project.files.push(path.to_owned());
    }

    // A conversion that was interrupted has no such file yet.
    let original = if fs::exists(path).unwrap_or(true) { PLACEHOLDER } else { "" };
    let edit = FileEdit {
        path: path.to_owned(),
        original: original.to_owned(),
        converted: serde_json::from_value(override_text)?,
        mark: CONTAINER_FOLDER.to_owned(),
    };
    let ids = saved.get("addresses").and_then(Value::as_object).into_iter().flat_map(Map::keys);
    let changed_settings = Map::from_iter(ids.map(|id| (id.clone(), json!(UNCOMPARED))));
    saved.insert("edits".to_owned(), json!([edit]));
    saved.insert("start".to_owned(), json!(project.render_start()));
    saved.insert("changed_settings".to_owned(), changed_settings.into());
    Ok(())
}
