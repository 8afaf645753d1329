//! The objects that a migration reads and makes. Pure.

use kafka_config::kraft_mode::TargetRelease;
use launch::{CONTAINER_FOLDER, NODE_VARIABLE};
use serde_json::{Value, json};

use super::pod_line::PodLaunch;
use super::shared_files::SCRIPT_KEY;
use super::{StatefulSetSection, list, text};
use crate::containers::{ContainerDefinition, list_called_programs};
use crate::setup::{ControllerPort, ControllersSection, MigrationFile};

/// The volume with the brokers' new files.
const FILES_VOLUME: &str = "kraft-files";
const TMP_VOLUME: &str = "kraft-tmp";
pub(super) const POD_VARIABLE: &str = "BROKER_POD";

/// The key of the label or annotation that marks an object as ours for the duration of the migration.
pub(super) const TEMPORARY: &str = "zk2kraft/temporary";

/// How long the init containers may take in their smoke test.
pub(super) const INIT_SECONDS_MAX: u32 = 60;

/// A container's probes and hooks.
const HANDLERS: [&str; 5] =
    ["/livenessProbe", "/readinessProbe", "/startupProbe", "/lifecycle/postStart", "/lifecycle/preStop"];

/// Whether a variable, a volume or a mount is one that the migration has added to the brokers' pods.
pub(super) fn is_added(entry: &Value) -> bool {
    [FILES_VOLUME, TMP_VOLUME, POD_VARIABLE, NODE_VARIABLE].contains(&text(&entry["name"]))
}

/// The metadata for a new object. If Helm manages the brokers' StatefulSet, it has the marks of the same release,
/// because Helm refuses to adopt an object without them.
pub(super) fn mark_like_brokers(name: &str, labels: &Value, brokers: &Value) -> Value {
    let mut metadata = json!({"name": name, "labels": labels});
    let annotations =
        select(&brokers["metadata"]["annotations"], &["meta.helm.sh/release-name", "meta.helm.sh/release-namespace"]);
    if annotations != json!({}) {
        metadata["labels"]["app.kubernetes.io/managed-by"] = json!("Helm");
        metadata["annotations"] = annotations;
    }
    metadata
}

fn render_command() -> Value {
    json!(["bash", format!("{CONTAINER_FOLDER}/{SCRIPT_KEY}")])
}

pub(super) fn push(list: &mut Value, entry: Value) {
    match list.as_array_mut() {
        Some(entries) => entries.push(entry),
        None => *list = json!([entry]),
    }
}

pub(super) fn select(object: &Value, keys: &[&str]) -> Value {
    keys.iter().filter(|key| !object[**key].is_null()).map(|key| (*key, object[*key].clone())).collect()
}

/// The commands of a container's probes and hooks.
pub(super) fn list_handlers(container: &Value) -> impl Iterator<Item = &Value> {
    HANDLERS.iter().filter_map(|handler| container.pointer(handler)?.pointer("/exec/command"))
}

impl StatefulSetSection {
    /// The broker's container in the `spec` of a pod.
    pub(super) fn find_container<'a>(&self, spec: &'a Value) -> &'a Value {
        list(&spec["containers"]).find(|container| container["name"] == *self.container).unwrap_or(&Value::Null)
    }

    pub(super) fn classify(&self, template: &Value) -> PodLaunch {
        let has_our_files = list(&template["spec"]["volumes"]).any(|volume| volume["name"] == FILES_VOLUME);
        if !has_our_files {
            return PodLaunch::Own;
        }
        let container = self.find_container(&template["spec"]);
        if container["image"] == *self.image && container["command"] == render_command() {
            PodLaunch::Kraft
        } else {
            PodLaunch::Mixed
        }
    }

    /// Describes the broker's container in the `spec` of a pod template. A template does not list the claims among its
    /// volumes, so every mount counts as lasting unless its volume is an `emptyDir` or is ephemeral.
    pub(super) fn describe_container(&self, spec: &Value) -> ContainerDefinition {
        let container = self.find_container(spec);
        let is_ephemeral = |name: &Value| {
            list(&spec["volumes"]).any(|volume| {
                volume["name"] == *name && !(volume["emptyDir"].is_null() && volume["ephemeral"].is_null())
            })
        };
        let paths = |is_selected: &dyn Fn(&Value) -> bool| {
            list(&container["volumeMounts"])
                .filter(|mount| is_selected(&mount["name"]))
                .map(|mount| text(&mount["mountPath"]).to_owned())
                .collect()
        };
        ContainerDefinition {
            mounts: paths(&|_| true),
            lasting_mounts: paths(&|name| !is_ephemeral(name)),
            prepared_mounts: paths(&|name| {
                list(&spec["initContainers"])
                    .flat_map(|init| list(&init["volumeMounts"]))
                    .any(|mount| mount["name"] == *name)
            }),
            variables: list(&container["env"])
                .map(|variable| (text(&variable["name"]).to_owned(), text(&variable["value"]).to_owned()))
                .collect(),
            programs: list_handlers(container)
                .flat_map(|command| list_called_programs(&Vec::from_iter(list(command).map(text))))
                .collect(),
            keeps_name: spec["hostNetwork"] != true,
            ..ContainerDefinition::default()
        }
    }

    /// The operator's template with the new image, our script, and the user who owns the data.
    pub(super) fn derive_kraft_template(&self, original: &Value, [user, group]: [u32; 2]) -> Value {
        let mut template = original.clone();
        let mut container = self.find_container(&original["spec"]).clone();
        let spec = &mut template["spec"];
        if let Some(fields) = container.as_object_mut() {
            fields.remove("args");
        }
        container["image"] = json!(self.image);
        container["command"] = render_command();
        for (name, field) in [(POD_VARIABLE, "metadata.name"), (NODE_VARIABLE, "status.hostIP")] {
            push(&mut container["env"], json!({"name": name, "valueFrom": {"fieldRef": {"fieldPath": field}}}));
        }
        if container["securityContext"]["runAsUser"].is_null() && spec["securityContext"]["runAsUser"].is_null() {
            container["securityContext"]["runAsUser"] = json!(user);
            container["securityContext"]["runAsGroup"] = json!(group);
        }

        // Without an `fsGroup` the files belong to root, so they must be readable by everyone.
        let mode = if spec["securityContext"]["fsGroup"].is_null() { 0o444 } else { 0o440 };
        // The Secret is listed last, so its script overrides the ConfigMap's until the end of the migration.
        let sources = json!([{"configMap": {"name": self.name_secret(), "optional": true}}, {"secret": {"name": self.name_secret()}}]);
        push(
            &mut spec["volumes"],
            json!({"name": FILES_VOLUME, "projected": {"sources": sources, "defaultMode": mode}}),
        );
        push(
            &mut container["volumeMounts"],
            json!({"name": FILES_VOLUME, "mountPath": CONTAINER_FOLDER, "readOnly": true}),
        );
        if container["securityContext"]["readOnlyRootFilesystem"] == true
            && !list(&container["volumeMounts"]).any(|mount| mount["mountPath"] == "/tmp")
        {
            push(&mut spec["volumes"], json!({"name": TMP_VOLUME, "emptyDir": {}}));
            push(&mut container["volumeMounts"], json!({"name": TMP_VOLUME, "mountPath": "/tmp"}));
        }

        self.replace_container(spec, &container);
        template
    }

    /// Removes our changes from a `mixed` template. Whatever the operator's manifests have changed since `old` stays.
    pub(super) fn remove_kraft_parts(&self, mixed: &Value, old: &Value) -> Value {
        let mut template = mixed.clone();
        let old = self.find_container(&old["spec"]);
        let mut container = self.find_container(&mixed["spec"]).clone();
        let restored: [(bool, &[&str]); 3] = [
            (container["image"] == *self.image, &["image"]),
            (container["command"] == render_command(), &["command", "args"]),
            (old["securityContext"]["runAsUser"].is_null(), &["securityContext"]),
        ];
        for key in restored.iter().filter(|(is_ours, _)| *is_ours).flat_map(|(_, keys)| *keys) {
            container[key] = old[key].clone();
        }
        let without_ours =
            |entries: &Value| -> Value { list(entries).filter(|entry| !is_added(entry)).cloned().collect() };
        container["env"] = without_ours(&container["env"]);
        container["volumeMounts"] = without_ours(&container["volumeMounts"]);
        if let Some(fields) = container.as_object_mut() {
            fields.retain(|_, value| !value.is_null() && *value != json!([]));
        }
        template["spec"]["volumes"] = without_ours(&mixed["spec"]["volumes"]);
        self.replace_container(&mut template["spec"], &container);
        template
    }

    fn replace_container(&self, spec: &mut Value, container: &Value) {
        spec["containers"] = list(&spec["containers"])
            .map(|other| if other["name"] == *self.container { container } else { other })
            .cloned()
            .collect();
    }

    /// The labels by which a NetworkPolicy can admit the controllers.
    pub(super) fn label_controllers(&self) -> Value {
        json!({"app.kubernetes.io/name": self.name_controllers()})
    }

    pub(super) fn select_controllers(&self) -> Value {
        json!({"app.kubernetes.io/name": self.name_controllers(), "app.kubernetes.io/component": "controller"})
    }

    /// The operator's template for the controllers, with these labels, the new image and a command. The controller's
    /// container comes first, before any sidecars.
    fn complete_template(&self, pod_template: &Value, labels: &Value, command: &str) -> Value {
        let mut template = pod_template.clone();
        for (key, value) in labels.as_object().into_iter().flatten() {
            template["metadata"]["labels"][key] = value.clone();
        }
        let mut container = self.find_container(&pod_template["spec"]).clone();
        container["image"] = json!(self.image);
        container["command"] = json!(["bash", "-c", command]);
        push(&mut container["volumeMounts"], json!({"name": TMP_VOLUME, "mountPath": "/tmp"}));
        let mut containers = vec![container];
        containers.extend(
            list(&pod_template["spec"]["containers"]).filter(|sidecar| sidecar["name"] != *self.container).cloned(),
        );
        template["spec"]["containers"] = json!(containers);
        push(&mut template["spec"]["volumes"], json!({"name": TMP_VOLUME, "emptyDir": {}}));
        template
    }

    /// A pod that sleeps, so that smoke tests can run in it. It mounts the brokers' files, such as jars, but none of
    /// their data.
    pub(super) fn derive_smoke_test_pod(
        &self,
        name: &str,
        pod_template: &Value,
        brokers: &Value,
        controllers: &ControllersSection,
    ) -> Value {
        // It exits with 0 on SIGTERM, because otherwise it would be listed as an error until it is gone.
        let mut pod =
            self.complete_template(pod_template, &self.label_controllers(), "trap 'exit 0' TERM; sleep 3600 & wait");
        let mut spec = pod["spec"].take();
        spec["containers"] = json!([spec["containers"][0].take()]);
        // The rules that keep the controllers apart are dropped, so that it can be scheduled while all of them run.
        spec["affinity"] = select(&spec["affinity"], &["nodeAffinity"]);
        spec["topologySpreadConstraints"] = json!([]);

        let is_shared = |volume: &&Value| {
            ["configMap", "secret", "projected", "image"].iter().any(|kind| !volume[kind].is_null())
                && volume["name"] != FILES_VOLUME
                && !list(&pod_template["spec"]["volumes"]).any(|other| other["name"] == volume["name"])
        };
        let volumes = Vec::from_iter(list(&brokers["volumes"]).filter(is_shared).cloned());
        let is_kept = |mount: &&Value| {
            volumes.iter().any(|volume| volume["name"] == mount["name"]) && mount["subPathExpr"].is_null()
        };
        let mounts = list(&self.find_container(brokers)["volumeMounts"]).filter(is_kept).cloned();
        let data = json!({"name": "kraft-trial", "mountPath": controllers.data_directory});
        for mount in mounts.chain([data]) {
            push(&mut spec["containers"][0]["volumeMounts"], mount);
        }
        for volume in volumes {
            push(&mut spec["volumes"], volume);
        }
        push(&mut spec["volumes"], json!({"name": "kraft-trial", "emptyDir": {}}));

        spec["restartPolicy"] = json!("Never");
        let mut metadata = pod["metadata"].take();
        metadata["name"] = json!(name);
        metadata["labels"][TEMPORARY] = json!(self.name);
        json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec})
    }

    /// A pod that tests the brokers' init containers. Those that have the broker's image get the new one, as they would
    /// from a chart's values. Empty volumes replace the claims. Sidecars are left out, because they never end. `None` if
    /// there are no such init containers.
    pub(super) fn derive_init_smoke_test(&self, name: &str, pod_template: &Value, set: &Value) -> Option<Value> {
        let mut spec = set["spec"]["template"]["spec"].clone();
        let old_image = self.find_container(&spec)["image"].clone();
        let mut containers = Vec::new();
        for container in list(&spec["initContainers"]) {
            let is_sidecar = container["restartPolicy"] == "Always";
            if container["image"] == old_image && !is_sidecar {
                containers.push(container.clone());
            }
        }

        let mut main_container = containers.first()?.clone();
        for container in containers.iter_mut().chain([&mut main_container]) {
            container["image"] = json!(self.image);
            container["terminationMessagePolicy"] = json!("FallbackToLogsOnError");
            container["resources"] = self.find_container(&pod_template["spec"])["resources"].clone();
        }
        main_container["name"] = json!(self.container);
        main_container["command"] = json!(["true"]);

        spec["initContainers"] = json!(containers);
        spec["containers"] = json!([main_container]);
        spec["affinity"] = select(&spec["affinity"], &["nodeAffinity"]);
        spec["topologySpreadConstraints"] = json!([]);
        spec["restartPolicy"] = json!("Never");
        spec["activeDeadlineSeconds"] = json!(INIT_SECONDS_MAX);

        for claim in list(&set["spec"]["volumeClaimTemplates"]) {
            push(&mut spec["volumes"], json!({"name": claim["metadata"]["name"], "emptyDir": {}}));
        }
        for volume in spec["volumes"].as_array_mut().into_iter().flatten() {
            if !volume["persistentVolumeClaim"].is_null() || !volume["hostPath"].is_null() {
                *volume = json!({"name": volume["name"], "emptyDir": {}});
            }
        }

        let mut labels = pod_template["metadata"]["labels"].clone();
        labels[TEMPORARY] = json!(self.name);
        Some(json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "labels": labels}, "spec": spec}))
    }

    /// The controllers' Service, PodDisruptionBudget and StatefulSet. With a `supervisor` their files are on their
    /// volumes, and otherwise in a Secret. `pod_template` is the operator's template for their pods, and `brokers` is
    /// the brokers' StatefulSet.
    pub(super) fn derive_controllers(
        &self,
        file: &MigrationFile,
        pod_template: &Value,
        brokers: &Value,
        supervisor: Option<&str>,
    ) -> [Value; 3] {
        let name = self.name_controllers();
        let labels = self.select_controllers();
        let controllers = &file.controllers;
        let ControllersSection { first_id, directory, data_directory, .. } = controllers;

        // Without a file Log4j 2 writes to the standard output.
        let logging =
            if file.target_release() == TargetRelease::Kafka4 { " KAFKA_LOG4J_OPTS=-Dlog4j2.level=INFO" } else { "" };
        let kerberos = file
            .locate_kerberos_config()
            .map(|path| format!(" KAFKA_OPTS=\"$KAFKA_OPTS -Djava.security.krb5.conf={path}\""));
        let kerberos = kerberos.unwrap_or_default();
        let start = format!(
            "id=$(({first_id} + ${{HOSTNAME##*-}}))\nstart_kafka() {{ LOG_DIR=/tmp KAFKA_HEAP_OPTS=${{KAFKA_HEAP_OPTS:--XX:MaxRAMPercentage=66}} EXTRA_ARGS='-name kafkaServer'{logging}{kerberos} \
             exec {}/bin/kafka-server-start.sh {directory}/controller-$id.properties; }}\n",
            file.brokers.release
        );

        // An empty volume is never formatted automatically. Three controllers that did so would form a cluster without
        // topics, whose brokers would delete their replicas.
        let await_format = format!(
            "trap exit TERM\nuntil [[ -e {data_directory}/$id/meta.properties ]]; do\n    \
             echo 'This volume is empty. The runbook has the command that formats it.'\n    sleep 5\ndone\nstart_kafka\n"
        );
        let rest = match supervisor {
            Some(supervisor) => {
                format!("files={directory} data={data_directory}/$id program={}\n{supervisor}", controllers.program)
            }
            None => await_format,
        };

        let mut template = self.complete_template(pod_template, &labels, &(start + &rest));
        if supervisor.is_some() {
            // The probes are removed, because an exporter has nothing to read until the hand-over.
            for container in
                template["spec"]["containers"].as_array_mut().into_iter().flatten().filter_map(Value::as_object_mut)
            {
                container.retain(|key, _| !key.ends_with("Probe"));
            }
        }
        if supervisor.is_some() && !pod_template["metadata"]["annotations"]["prometheus.io/scrape"].is_null() {
            let annotations = &mut template["metadata"]["annotations"];
            annotations["prometheus.io/port"] = json!(controllers.port(ControllerPort::Metrics).to_string());
            annotations["prometheus.io/path"] = json!("/metrics");
        }

        let spec = &mut template["spec"];
        push(&mut spec["containers"][0]["volumeMounts"], json!({"name": "data", "mountPath": data_directory}));
        if supervisor.is_some() {
            push(
                &mut spec["containers"][0]["volumeMounts"],
                json!({"name": "data", "mountPath": directory, "subPath": "files"}),
            );
        } else {
            push(&mut spec["volumes"], json!({"name": "files", "secret": {"secretName": name, "defaultMode": 0o440}}));
            push(
                &mut spec["containers"][0]["volumeMounts"],
                json!({"name": "files", "mountPath": directory, "readOnly": true}),
            );
            spec["containers"][0]["readinessProbe"] =
                json!({"tcpSocket": {"port": controllers.port(ControllerPort::Own)}, "periodSeconds": 5});
        }

        let mut claim = json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": self.storage}}});
        if let Some(class) = &self.storage_class {
            claim["storageClassName"] = json!(class);
        }

        let metadata = mark_like_brokers(&name, &labels, brokers);
        let object = |version: &str, kind: &str, spec: Value| json!({"apiVersion": version, "kind": kind, "metadata": metadata, "spec": spec});
        let ports = json!([{"name": "tcp-controller", "port": controllers.port(ControllerPort::Own)}]);
        [
            // The addresses are published before the pods are ready, because no controller gets ready until it has
            // found the others.
            object(
                "v1",
                "Service",
                json!({"clusterIP": "None", "publishNotReadyAddresses": true, "selector": labels, "ports": ports}),
            ),
            object(
                "policy/v1",
                "PodDisruptionBudget",
                json!({"maxUnavailable": 1, "selector": {"matchLabels": labels}}),
            ),
            object(
                "apps/v1",
                "StatefulSet",
                json!({
                    "replicas": controllers.hosts.len(),
                    "serviceName": name,
                    "podManagementPolicy": "Parallel",
                    "selector": {"matchLabels": labels},
                    "template": template,
                    "volumeClaimTemplates": [{"metadata": {"name": "data"}, "spec": claim}],
                }),
            ),
        ]
    }
}

/// An object as it would stand in a manifest.
pub(super) fn remove_server_fields(object: &Value) -> Value {
    let mut plain = select(object, &["apiVersion", "kind", "spec"]);
    plain["metadata"] = select(&object["metadata"], &["name", "labels"]);
    plain
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    pub(in crate::kubernetes) fn example() -> (StatefulSetSection, Value) {
        let section = StatefulSetSection {
            name: "k".into(),
            container: "kafka".into(),
            image: "new".into(),
            ..Default::default()
        };
        let mounts = json!([{"name": "data", "mountPath": "/data"}, {"name": "made", "mountPath": "/made"}, {"name": "tls", "mountPath": "/tls"}]);
        let kafka = json!({"name": "kafka", "image": "old", "args": ["run"], "volumeMounts": mounts, "securityContext": {"readOnlyRootFilesystem": true}});
        let volumes = json!([{"name": "made", "emptyDir": {}}, {"name": "tls", "secret": {}}]);
        (section, json!({"spec": {"containers": [{"name": "exporter", "image": "other"}, kafka], "volumes": volumes}}))
    }

    #[test]
    fn only_the_brokers_container_changes_and_any_revert_of_that_is_noticed() {
        let (section, own) = example();
        let kraft = section.derive_kraft_template(&own, [0, 5]);
        let container = &kraft["spec"]["containers"][1];
        assert_eq!(kraft["spec"]["containers"][0], own["spec"]["containers"][0]);
        assert!(container["args"].is_null() && container["securityContext"]["runAsGroup"] == 5);
        assert_eq!([&own, &kraft].map(|manifest| section.classify(manifest)), [PodLaunch::Own, PodLaunch::Kraft]);
        for (key, old) in [("image", json!("old")), ("command", json!(["theirs"]))] {
            let mut mixed = kraft.clone();
            mixed["spec"]["containers"][1][key] = old;
            assert_eq!(section.classify(&mixed), PodLaunch::Mixed, "{key}");
        }
        assert_eq!(section.remove_kraft_parts(&kraft, &own), own);
        let [mut upgraded, mut expected] = [kraft.clone(), own.clone()];
        for template in [&mut upgraded, &mut expected] {
            template["spec"]["containers"][1]["image"] = json!("patched");
        }
        assert_eq!(section.remove_kraft_parts(&upgraded, &own), expected);
        let definition = section.describe_container(&kraft["spec"]);
        assert_eq!(definition.lasting_mounts, ["/data", "/tls", CONTAINER_FOLDER]);
        assert!(definition.mounts.contains(&"/tmp".to_owned()));
    }

    #[test]
    fn a_sidecar_is_left_out_of_the_test_of_the_init_containers_because_it_never_ends() {
        let (section, mut own) = example();
        let template = super::super::controller_pod::tests::derive_example();
        own["spec"]["initContainers"] = json!([{"name": "sidecar", "image": "old", "restartPolicy": "Always"}, {"name": "prepare", "image": "old"}]);
        let pod = section.derive_init_smoke_test("t", &template, &json!({"spec": {"template": own}})).unwrap();
        let names = Vec::from_iter(list(&pod["spec"]["initContainers"]).map(|container| &container["name"]));
        assert_eq!(names, ["prepare"]);
    }

    #[test]
    fn what_stays_does_not_name_us_and_the_smoke_test_has_no_data() {
        let (section, own) = example();
        let file = crate::setup::example_file();
        let template = super::super::controller_pod::tests::derive_example();
        assert!(
            !json!(section.derive_controllers(&file, &template, &Value::Null, None)).to_string().contains("zk2kraft")
        );
        assert!(!section.derive_kraft_template(&own, [1, 1]).to_string().contains("zk2kraft"));
        let test_pod = section.derive_smoke_test_pod("t", &template, &own["spec"], &file.controllers);
        assert_eq!(section.describe_container(&test_pod["spec"]).mounts, ["/tmp", "/tls", "/var/lib/kafka-controller"]);
    }
}
