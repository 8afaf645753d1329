//! Changes the brokers' services in the text of compose files, and judges the result by what compose makes of it. Pure.

use std::collections::BTreeSet;

use diagnostics::Failure;
use launch::CONTAINER_FOLDER;
use serde_json::{Value, json};
use yaml_edit::{Document, Mapping, YamlFile, YamlNode};

use super::FOLDER;

/// The keys that decide what a container runs.
const LAUNCH_KEYS: [&str; 4] = ["image", "build", "user", "entrypoint"];

/// An anonymous volume with a log directory. Compose would keep it only as long as its container, so it gets a name.
pub(super) struct KeptVolume {
    /// The volume's name in the compose file.
    pub(super) name: String,
    /// The path at which the container mounts it.
    pub(super) path: String,
    pub(super) docker_name: String,
}

/// What makes a broker's service start Kafka 4.
pub(super) struct ServiceChange {
    pub(super) service: String,
    pub(super) image: String,
    pub(super) user: String,
    pub(super) kept_volumes: Vec<KeptVolume>,
}

/// JSON is YAML too, and its quotes keep every text a text.
fn to_yaml(value: &Value) -> Option<YamlNode> {
    format!("key: {value}").parse::<Document>().ok()?.get("key")
}

fn read_text(node: &YamlNode) -> Option<String> {
    Some(node.as_scalar()?.as_string())
}

impl ServiceChange {
    /// The path of its start script. Only a file that has this change contains it.
    pub(super) fn name_script(&self) -> String {
        format!("{CONTAINER_FOLDER}/{}.sh", self.service)
    }

    fn list_keys(&self) -> [(&'static str, Value); 3] {
        [("image", json!(self.image)), ("user", json!(self.user)), ("entrypoint", json!(["bash", self.name_script()]))]
    }

    fn list_mounts(&self) -> Vec<Value> {
        let mut mounts =
            Vec::from_iter(self.kept_volumes.iter().map(|kept| json!(format!("{}:{}", kept.name, kept.path))));
        mounts.push(json!(format!("./{FOLDER}/{}:{CONTAINER_FOLDER}:ro", self.service)));
        mounts
    }

    /// The difference from `declared`, the service as compose has it now. An old entry point is left out, because it may have
    /// a password.
    pub(super) fn describe(&self, declared: &Value) -> Vec<String> {
        let mut lines = Vec::new();
        for key in LAUNCH_KEYS {
            let new = self.list_keys().into_iter().find(|(new_key, _)| *new_key == key).map(|(_, value)| value);
            match &declared[key] {
                Value::Null => {}
                old if Some(old) == new.as_ref() => continue,
                old @ Value::String(_) => lines.push(format!("  - {key}: {old}")),
                _ => lines.push(format!("  - {key}: ...")),
            }
            lines.extend(new.map(|value| format!("  + {key}: {value}")));
        }
        lines.extend(self.list_mounts().iter().map(|mount| format!("  + volumes: {mount}")));
        lines
    }

    /// Whether this entry of `volumes` is an anonymous volume that gets a name.
    fn replaces(&self, entry: &YamlNode) -> bool {
        let path = match entry.as_mapping() {
            Some(long_form) => long_form.get("target").as_ref().and_then(read_text),
            None => read_text(entry),
        };
        path.is_some_and(|path| self.kept_volumes.iter().any(|kept| kept.path == path.trim_end_matches('/')))
    }

    fn apply(&self, root: &Mapping, service: &Mapping) -> Option<()> {
        for (key, value) in self.list_keys() {
            service.set(key, to_yaml(&value)?);
        }
        service.remove("build");

        if let Some(volumes) = service.get_sequence("volumes") {
            for mount in self.list_mounts() {
                volumes.push(to_yaml(&mount)?);
            }
            // This comes second, because an empty list would lose its style.
            for index in (0..volumes.len()).rev() {
                if volumes.get(index).is_some_and(|entry| self.replaces(&entry)) {
                    volumes.remove(index);
                }
            }
        } else {
            service.set("volumes", to_yaml(&self.list_mounts().into())?);
        }

        for kept in &self.kept_volumes {
            // It is not `external`, so that compose creates it on a machine that lacks it.
            let volume = json!({"name": kept.docker_name});
            if let Some(volumes) = root.get_mapping("volumes") {
                volumes.set(kept.name.as_str(), to_yaml(&volume)?);
            } else {
                root.set("volumes", to_yaml(&json!({&kept.name: volume}))?);
            }
        }
        Some(())
    }

    /// Does to the output of `docker compose config` what this change is meant to do. `folder` is the project's.
    fn apply_to_config(&self, config: &mut Value, folder: &str) {
        let service = &mut config["services"][&self.service];
        for (key, value) in self.list_keys() {
            service[key] = value;
        }
        service["build"] = Value::Null;
        let source = format!("{folder}/{FOLDER}/{}", self.service);
        service["volumes"][CONTAINER_FOLDER] = json!({"type": "bind", "source": source, "read_only": true});
        for kept in &self.kept_volumes {
            config["services"][&self.service]["volumes"][&kept.path] = json!({"type": "volume", "source": kept.name});
            config["volumes"][&kept.name] = json!({"name": kept.docker_name});
        }
    }
}

/// Returns the new text of each of these files, given as names and texts. A service is changed in every file that says what it
/// runs, so that no choice of the files has its old image.
///
/// # Errors
/// Blocked: a file can't be edited, or none defines one of the services.
pub(super) fn change_files(files: &[(&str, &str)], changes: &[ServiceChange]) -> Result<Vec<String>, Failure> {
    // The parser's own words may quote a password.
    let refuse = |name: &str| {
        Failure::blocked(format!("{name} has YAML that zk2kraft can't edit, so no broker was stopped")).next(
            "replace it with what `docker compose config --no-interpolate` prints, and run the same command again",
        )
    };
    let mut parsed = Vec::new();
    for (name, text) in files {
        parsed.push((*name, text.parse::<YamlFile>().map_err(|_| refuse(name))?));
    }

    for change in changes {
        let mut places = Vec::new();
        for (name, file) in &parsed {
            for root in file.documents().filter_map(|document| document.as_mapping()) {
                let service = root.get_mapping("services").and_then(|all| all.get_mapping(change.service.as_str()));
                places.extend(service.map(|service| (*name, root, service)));
            }
        }
        let has_launch = |service: &Mapping| LAUNCH_KEYS.iter().any(|key| service.contains_key(*key));
        if places.iter().any(|(.., service)| has_launch(service)) {
            places.retain(|(.., service)| has_launch(service));
        } else {
            places.truncate(1);
        }

        if places.is_empty() {
            let names = Vec::from_iter(files.iter().map(|(name, _)| *name)).join(", ");
            let service = &change.service;
            return Err(Failure::blocked(format!(
                "the service {service} is not written in {names}, so no broker was stopped"
            ))
            .next("if it comes from a file that is included, move it into your own, and run the same command again"));
        }
        for (name, root, service) in places {
            change.apply(&root, &service).ok_or_else(|| refuse(name))?;
        }
    }
    Ok(parsed.iter().map(|(_, file)| file.to_string()).collect())
}

/// Turns each service's list of volumes into a map by their targets, and leaves out the options that compose adds by itself.
fn index_volumes(mut config: Value) -> Value {
    for service in config["services"].as_object_mut().into_iter().flat_map(|services| services.values_mut()) {
        let mut by_target = json!({});
        for volume in service["volumes"].as_array().into_iter().flatten() {
            let target = volume["target"].as_str().unwrap_or_default().trim_end_matches('/');
            by_target[target] =
                json!({"type": volume["type"], "source": volume["source"], "read_only": volume["read_only"]});
        }
        service["volumes"] = by_target;
    }
    config
}

/// The path of the first place where the two differ. A missing key counts as null.
fn find_difference(path: &str, expected: &Value, found: &Value) -> Option<String> {
    let Some((expected_keys, found_keys)) = expected.as_object().zip(found.as_object()) else {
        return (expected != found).then(|| path.to_owned());
    };
    let keys = BTreeSet::from_iter(expected_keys.keys().chain(found_keys.keys()));
    keys.into_iter().find_map(|key| find_difference(&format!("{path}.{key}"), &expected[key], &found[key]))
}

/// Compares the output of `docker compose config` for the old files and for the new ones.
///
/// # Errors
/// Blocked: the new files differ in more or in less than these changes.
pub(super) fn require_exact_change(before: &Value, after: &Value, changes: &[ServiceChange]) -> Result<(), Failure> {
    let found = index_volumes(after.clone());
    let mut expected = index_volumes(before.clone());
    for change in changes {
        // Only compose knows by which path it has reached the project's folder.
        let source = found["services"][&change.service]["volumes"][CONTAINER_FOLDER]["source"].as_str();
        let folder = source.and_then(|source| source.strip_suffix(&format!("/{FOLDER}/{}", change.service)));
        change.apply_to_config(&mut expected, folder.unwrap_or_default());
    }
    let Some(place) = find_difference("", &expected, &found) else { return Ok(()) };
    Err(Failure::blocked("your compose files can't be edited safely, so no broker was stopped")
        .why(format!("after the edit, {} would not be as it must", place.trim_start_matches('.')))
        .next("write out what is shared there through an anchor or `extends`, and run the same command again"))
}

#[cfg(test)]
mod tests;
