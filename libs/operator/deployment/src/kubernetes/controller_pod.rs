//! The template of the controllers' pods, which `init` derives from the brokers' template, and which the operator may edit.
//! This module does no IO.

use launch::{JavaProcess, MetricsAccess};
use serde_json::{Value, json};

use super::manifests::{push, select};
use super::selectors::has_labels;
use super::{StatefulSetSection, list, text};

pub(super) const HEADING: &str = "\
# The pods of the three controllers, which stay after the migration. This was derived from the brokers' pods: edit it before
# `zk2kraft migrate` creates them. The image, the command and the volumes for data and settings are added for you.
# Later edits take effect at the end of the migration.
";

const MEMORY: &str = "1536Mi";
pub(super) const NODE_KEY: &str = "kubernetes.io/hostname";
pub(super) const ZONE_KEY: &str = "topology.kubernetes.io/zone";

const COPIED_FIELDS: [&str; 11] = [
    "imagePullSecrets",
    "nodeSelector",
    "tolerations",
    "topologySpreadConstraints",
    "priorityClassName",
    "runtimeClassName",
    "schedulerName",
    "serviceAccountName",
    "securityContext",
    "hostAliases",
    "dnsConfig",
];

/// What the template is derived from.
pub(super) struct BrokerModel<'a> {
    /// The brokers' StatefulSet.
    pub(super) set: &'a Value,
    /// All Services of the namespace.
    pub(super) services: &'a [Value],
    /// The process of one broker.
    pub(super) process: &'a JavaProcess,
    /// The id of the controllers' user.
    pub(super) user: u32,
}

/// Replaces every `labelSelector` in these scheduling rules with `selector`.
fn redirect_selectors(rules: &mut Value, selector: &Value) {
    match rules {
        Value::Array(entries) => {
            for entry in entries {
                redirect_selectors(entry, selector);
            }
        }
        Value::Object(fields) => {
            for (name, field) in fields {
                if name == "labelSelector" {
                    *field = selector.clone();
                } else {
                    redirect_selectors(field, selector);
                }
            }
        }
        _ => {}
    }
}

/// `KAFKA_JMX_OPTS` that open the same JMX port as the brokers have. `None` if that port has a login or TLS, because those
/// need files that only the operator can supply.
fn derive_jmx_variable(process: &JavaProcess) -> Option<Value> {
    let port = process.find_option("-Dcom.sun.management.jmxremote.port=")?.parse().ok()?;
    let MetricsAccess::JmxPort { mut options } = MetricsAccess::list(process, port, 0).into_iter().next()? else {
        return None;
    };
    // The options that set the host are not needed, because a pod's own name resolves to its address.
    options.retain(|option| !option.contains("{host}"));
    let is_off = |name: &str| options.iter().any(|option| option.ends_with(&format!("jmxremote.{name}=false")));
    if !is_off("authenticate") || !is_off("ssl") {
        return None;
    }
    Some(json!({"name": "KAFKA_JMX_OPTS", "value": options.join(" ")}))
}

impl StatefulSetSection {
    /// The brokers' labels, without those by which the brokers' StatefulSet or a Service would select a controller's pod.
    fn derive_labels(&self, model: &BrokerModel<'_>) -> Value {
        let of_brokers = &model.set["spec"]["template"]["metadata"]["labels"];
        let mut labels = of_brokers.as_object().cloned().unwrap_or_default();
        labels.retain(|key, _| {
            model.set["spec"]["selector"]["matchLabels"][key].is_null() && self.select_controllers()[key].is_null()
        });
        for selector in model.services.iter().map(|service| &service["spec"]["selector"]) {
            if has_labels(&Value::Object(labels.clone()), selector) {
                labels.retain(|key, _| selector[key].is_null());
            }
        }
        Value::Object(labels)
    }

    fn derive_affinity(&self, brokers: &Value) -> Value {
        let selector = json!({"matchLabels": self.select_controllers()});
        let mut affinity = select(&brokers["affinity"], &["nodeAffinity", "podAntiAffinity"]);
        let anti_affinity = &mut affinity["podAntiAffinity"];
        redirect_selectors(anti_affinity, &selector);
        for key in [NODE_KEY, ZONE_KEY] {
            if !anti_affinity.to_string().contains(key) {
                let term = json!({"weight": 100, "podAffinityTerm": {"topologyKey": key, "labelSelector": selector}});
                push(&mut anti_affinity["preferredDuringSchedulingIgnoredDuringExecution"], term);
            }
        }
        affinity
    }

    /// Adds the containers that read the brokers' JMX port, with their volumes. One that needs the brokers' data is left out.
    fn add_exporters(&self, spec: &mut Value, brokers: &Value) {
        let is_exporter = |container: &&Value| {
            container["name"] != *self.container && container.to_string().to_lowercase().contains("jmx")
        };
        for sidecar in list(&brokers["containers"]).filter(is_exporter) {
            let find_volume = |mount: &Value| {
                list(&brokers["volumes"])
                    .find(|volume| volume["name"] == mount["name"] && volume["persistentVolumeClaim"].is_null())
            };
            let Some(volumes) = list(&sidecar["volumeMounts"]).map(find_volume).collect::<Option<Vec<_>>>() else {
                continue;
            };
            push(&mut spec["containers"], sidecar.clone());
            for volume in volumes {
                if !list(&spec["volumes"]).any(|present| present == volume) {
                    push(&mut spec["volumes"], volume.clone());
                }
            }
        }
    }

    /// An unprivileged pod, which is placed, labelled, limited and monitored as the brokers' are.
    pub(super) fn derive_pod_template(&self, model: &BrokerModel<'_>) -> Value {
        let template = &model.set["spec"]["template"];
        let brokers = &template["spec"];
        let mut spec = select(brokers, &COPIED_FIELDS);
        redirect_selectors(&mut spec, &json!({"matchLabels": self.select_controllers()}));
        spec["affinity"] = self.derive_affinity(brokers);
        spec["automountServiceAccountToken"] = json!(false);
        spec["enableServiceLinks"] = json!(false);

        let security = &mut spec["securityContext"];
        security["runAsUser"] = json!(model.user);
        security["runAsNonRoot"] = json!(true);
        security["fsGroupChangePolicy"] = json!("OnRootMismatch");
        for (key, default) in [("fsGroup", json!(model.user)), ("seccompProfile", json!({"type": "RuntimeDefault"}))] {
            if security[key].is_null() {
                security[key] = default;
            }
        }

        // Start from the brokers' limits and requests, because a ResourceQuota may require each of them.
        let mut resources = select(&self.find_container(brokers)["resources"], &["limits", "requests"]);
        resources["limits"]["memory"] = json!(MEMORY);
        resources["requests"]["memory"] = json!(MEMORY);
        resources["requests"]["cpu"] = json!("100m");
        spec["containers"] = json!([{
            "name": self.container,
            "securityContext": {"allowPrivilegeEscalation": false, "readOnlyRootFilesystem": true, "capabilities": {"drop": ["ALL"]}},
            "resources": resources,
        }]);
        if let Some(variable) = derive_jmx_variable(model.process) {
            spec["containers"][0]["env"] = json!([variable]);
            self.add_exporters(&mut spec, brokers);
        }

        let mut annotations = template["metadata"]["annotations"].as_object().cloned().unwrap_or_default();
        annotations.retain(|key, _| !key.starts_with("checksum/") && !key.starts_with("kubectl.kubernetes.io/"));
        // Drop the annotations that refer to the brokers' sidecars and init containers: their keys end with `/NAME`.
        for container in list(&brokers["containers"]).chain(list(&brokers["initContainers"])) {
            let name = text(&container["name"]);
            if name != self.container {
                let suffix = format!("/{name}");
                annotations.retain(|key, _| !key.ends_with(&suffix));
            }
        }
        json!({"metadata": {"labels": self.derive_labels(model), "annotations": annotations}, "spec": spec})
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::super::manifests::tests::example;
    use super::*;

    pub(in crate::kubernetes) fn derive_example() -> Value {
        let (section, mut template) = example();
        let brokers = json!({"matchLabels": {"app": "k"}});
        template["metadata"] = json!({"labels": {"app": "k", "role": "broker", "team": "a"}, "annotations": {"checksum/a": "1", "b": "2"}});
        let spec = &mut template["spec"];
        spec["topologySpreadConstraints"] = json!([{"topologyKey": ZONE_KEY, "labelSelector": brokers}]);
        spec["containers"][0] =
            json!({"name": "exporter", "image": "jmx-exporter", "volumeMounts": [{"name": "made"}]});
        spec["containers"][1]["resources"] = json!({"limits": {"cpu": "2", "memory": "64Gi"}});
        let words = "java JMX.port=5555 JMX.ssl=false JMX.authenticate=false kafka.Kafka ";
        section.derive_pod_template(&BrokerModel {
            set: &json!({"spec": {"selector": brokers, "template": template}}),
            services: &[json!({"spec": {"selector": {"role": "broker"}}})],
            process: &JavaProcess::of_command_line(
                &words.replace("JMX", "-Dcom.sun.management.jmxremote").replace(' ', "\0"),
            ),
            user: 1001,
        })
    }

    #[test]
    fn a_controller_is_placed_and_monitored_like_a_broker_but_no_service_takes_it_for_one() {
        let template = derive_example();
        let spec = &template["spec"];
        assert_eq!(template["metadata"], json!({"labels": {"team": "a"}, "annotations": {"b": "2"}}));
        assert_eq!(
            spec["topologySpreadConstraints"][0]["labelSelector"]["matchLabels"],
            example().0.select_controllers()
        );
        assert_eq!(spec["containers"][0]["resources"]["limits"], json!({"cpu": "2", "memory": MEMORY}));
        assert!(text(&spec["containers"][0]["env"][0]["value"]).contains("port=5555"));
        assert_eq!([&spec["containers"][1]["name"], &spec["volumes"][0]["name"]], ["exporter", "made"]);
    }
}
