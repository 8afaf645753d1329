//! Finds the other programs that manage the brokers' StatefulSet, and whether they would put the brokers back on
//! ZooKeeper. Pure.

use checks::MachineFault;
use diagnostics::Failure;
use serde_json::Value;

use super::manifests::list_handlers;
use super::pod_line::PodLaunch;
use super::{StatefulSetSection, list, text};

/// A tool that keeps resetting objects to the state in a Git repository.
struct GitOpsTool {
    /// The prefix of the labels and annotations that it sets.
    prefix: &'static str,
    name: &'static str,
    how_to_pause: &'static str,
}

const GITOPS_TOOLS: [GitOpsTool; 4] = [
    GitOpsTool { prefix: "argocd.argoproj.io/", name: "Argo CD", how_to_pause: "turn off its automated sync" },
    GitOpsTool { prefix: "kustomize.toolkit.fluxcd.io/", name: "Flux", how_to_pause: "suspend its Kustomization" },
    GitOpsTool { prefix: "helm.toolkit.fluxcd.io/", name: "Flux", how_to_pause: "suspend its HelmRelease" },
    GitOpsTool { prefix: "objectset.rio.cattle.io/", name: "Fleet", how_to_pause: "pause its GitRepo" },
];

/// Whether the StatefulSet has a label or an annotation with this prefix.
fn is_marked(set: &Value, prefix: &str) -> bool {
    let keys = |kind| set["metadata"][kind].as_object().into_iter().flat_map(|marks| marks.keys());
    keys("labels").chain(keys("annotations")).any(|key| key.starts_with(prefix))
}

/// Refuses a StatefulSet that can't be migrated.
///
/// # Errors
/// Blocked: a Kubernetes operator such as Strimzi owns the StatefulSet, or its pods are not numbered from 0.
pub(super) fn require_migratable(set: &Value) -> Result<(), Failure> {
    let name = text(&set["metadata"]["name"]);
    if let Some(owner) = list(&set["metadata"]["ownerReferences"]).next() {
        return Err(Failure::blocked(format!(
            "the StatefulSet {name} belongs to the {} {}",
            text(&owner["kind"]),
            text(&owner["name"])
        ))
        .why("its operator would undo every change at once")
        .next("use that operator's own migration; Strimzi up to 0.45 and Confluent for Kubernetes have one"));
    }
    match set["spec"]["ordinals"]["start"].as_u64() {
        Some(start @ 1..) => Err(Failure::blocked(format!("the pods of {name} are numbered from {start}"))
            .why("only a StatefulSet whose pods are numbered from 0 can be migrated")
            .next("migrate this cluster with Kafka's own procedure")),
        _ => Ok(()),
    }
}

impl StatefulSetSection {
    /// Whether the command of an init container, or of a probe, names ZooKeeper, directly or through a variable.
    pub(super) fn may_wait_for_zookeeper(&self, set: &Value) -> bool {
        let spec = &set["spec"]["template"]["spec"];
        let names_zookeeper = |text: &str| ["zookeeper", "2181"].iter().any(|word| text.to_lowercase().contains(word));
        let is_suspect = |container: &Value, command: &Value| {
            let command = command.to_string();
            let mut used = list(&container["env"]).filter(|variable| command.contains(text(&variable["name"])));
            names_zookeeper(&command) || used.any(|variable| names_zookeeper(text(&variable["value"])))
        };
        let broker = self.find_container(spec);
        list(&spec["initContainers"])
            .any(|container| is_suspect(container, &container["command"]) || is_suspect(container, &container["args"]))
            || list_handlers(broker).any(|command| is_suspect(broker, command))
    }

    /// The variables and mounts that the broker's container has in the template `live`, but lacks in the operator's
    /// rendered manifests. Helm replaces lists of values instead of merging them, so ours may have displaced the
    /// operator's.
    pub(super) fn find_lost_parts(&self, live: &Value, rendered: &[Value]) -> Option<String> {
        let set = rendered
            .iter()
            .find(|object| object["kind"] == "StatefulSet" && object["metadata"]["name"] == *self.name)?;
        if self.classify(&set["spec"]["template"]) != PodLaunch::Kraft {
            return None;
        }

        let present = self.find_container(&live["spec"]);
        let next = self.find_container(&set["spec"]["template"]["spec"]);
        let mut lost = Vec::new();
        for (field, key) in [("env", "name"), ("volumeMounts", "mountPath")] {
            let is_kept = |entry: &&Value| list(&next[field]).any(|other| other[key] == entry[key]);
            lost.extend(list(&present[field]).filter(|entry| !is_kept(entry)).map(|entry| text(&entry[key])));
        }
        if lost.is_empty() {
            return None;
        }
        Some(format!("their container {} lacks what it has now: {}", self.container, lost.join(", ")))
    }

    /// What may undo the migration of a broker, or keep its pod from starting without ZooKeeper.
    pub(super) fn find_risks(&self, set: &Value) -> Vec<MachineFault> {
        let mut risks = Vec::new();
        for GitOpsTool { prefix, name, how_to_pause } in GITOPS_TOOLS {
            if is_marked(set, prefix) {
                risks.push(MachineFault::LaunchUncertain {
                    cause: format!("{name} manages its StatefulSet, and may put the old template back at any time"),
                    remedy: format!("{how_to_pause} until your manifests have the new state"),
                });
            }
        }
        if is_marked(set, "meta.helm.sh/") {
            risks.push(MachineFault::LaunchChanges {
                cause: "Helm manages its StatefulSet, and `helm upgrade` would return migrated brokers to ZooKeeper"
                    .to_owned(),
                remedy: "don't upgrade that release until your chart has the new state; `finalize` asks for that"
                    .to_owned(),
            });
        }
        if self.may_wait_for_zookeeper(set) {
            risks.push(MachineFault::LaunchUncertain {
                cause: "an init container or a probe of its pod names ZooKeeper, so the pod may not start once that is gone".to_owned(),
                remedy: "if it waits for ZooKeeper, take that out of the StatefulSet first".to_owned(),
            });
        }
        risks
    }

    /// Why the operator's rendered manifests would not keep the brokers in KRaft mode, if they would not.
    pub(super) fn explain_outdated_manifests(&self, rendered: &[Value]) -> Option<String> {
        let Some(set) =
            rendered.iter().find(|object| object["kind"] == "StatefulSet" && object["metadata"]["name"] == *self.name)
        else {
            return Some(format!("they have no StatefulSet {}", self.name));
        };
        let template = &set["spec"]["template"];
        let all = String::from_iter(
            rendered.iter().filter(|object| object["kind"] == "ConfigMap").chain([template]).map(Value::to_string),
        );
        let has_setting = |key: &str| all.to_lowercase().replace('_', ".").contains(key);

        if self.classify(template) == PodLaunch::Kraft {
            return None;
        }
        if self.find_container(&template["spec"])["image"] != *self.image {
            return Some(format!("their container {} does not have the image {}", self.container, self.image));
        }
        if has_setting("zookeeper.connect") {
            return Some("they still set zookeeper.connect".to_owned());
        }
        let controllers = self.name_controllers();
        if !has_setting("process.roles") || !has_setting(&controllers) {
            return Some(format!("they don't set process.roles, or don't name the controllers {controllers}"));
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use serde_json::json;

    use super::super::manifests::tests::example;
    use super::*;

    #[test]
    fn manifests_pass_only_if_they_start_the_new_image_in_kraft_mode() {
        let (section, own) = example();
        let with_settings = |image: &str, settings: &str| {
            let mut template = own.clone();
            template["spec"]["containers"][1]["image"] = json!(image);
            template["spec"]["containers"][1]["env"] = json!([{"name": settings}]);
            template
        };
        for (template, expected) in [
            (section.derive_kraft_template(&own, [1, 1]), None),
            (with_settings("new", "KAFKA_PROCESS_ROLES k-controller-0"), None),
            (with_settings("old", "KAFKA_PROCESS_ROLES k-controller-0"), Some("does not have the image")),
            (with_settings("new", "KAFKA_PROCESS_ROLES k-controller-0 KAFKA_CFG_ZOOKEEPER_CONNECT"), Some("still set")),
            (with_settings("new", "KAFKA_PROCESS_ROLES their-own-controllers"), Some("don't name the controllers")),
        ] {
            let found = section.explain_outdated_manifests(&[
                json!({"kind": "StatefulSet", "metadata": {"name": "k"}, "spec": {"template": template}}),
            ]);
            assert!(
                found.is_some() == expected.is_some()
                    && found.iter().zip(expected).all(|(reason, words)| reason.contains(words)),
                "{found:?}"
            );
        }
        assert!(section.explain_outdated_manifests(&[]).is_some());
    }

    #[test]
    fn values_that_displace_a_mount_of_the_operators_are_noticed() {
        let (section, own) = example();
        let live = section.derive_kraft_template(&own, [1, 1]);
        let find = |template: &Value| {
            section.find_lost_parts(
                &live,
                &[json!({"kind": "StatefulSet", "metadata": {"name": "k"}, "spec": {"template": template}})],
            )
        };
        let mut displaced = live.clone();
        displaced["spec"]["containers"][1]["volumeMounts"][2].take();
        assert!(find(&live).is_none() && find(&displaced).unwrap().ends_with("/tls"));
    }

    #[test]
    fn an_operator_is_refused_and_other_managers_are_named() {
        let (section, own) = example();
        let set = |metadata: Value| json!({"metadata": metadata, "spec": {"template": own}});
        assert!(require_migratable(&set(json!({"ownerReferences": [{"kind": "Kafka", "name": "a"}]}))).is_err());
        assert!(require_migratable(&set(json!({}))).is_ok() && section.find_risks(&set(json!({}))).is_empty());
        let marks =
            json!({"labels": {"helm.toolkit.fluxcd.io/name": "a"}, "annotations": {"meta.helm.sh/release-name": "a"}});
        let risks = section.find_risks(&set(marks));
        assert_matches!(
            risks[..],
            [MachineFault::LaunchUncertain { .. }, MachineFault::LaunchChanges { .. }],
            "{risks:?}"
        );
    }
}
