//! A snapshot of the brokers' StatefulSet, its revisions, its pods, and the Secret with their new files.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use control_protocol::explain_store_error;
use diagnostics::Failure;
use metadata_core::message_code::MessageCode;
use metadata_core::stored_format::UnreadableData;
use serde_json::{Value, json};

use super::pod_line::{PodLaunch, PodLine};
use super::{StatefulSetSection, list, text};

/// The keys in the Secret for the StatefulSet's template and update strategy from before the migration.
pub(super) const OLD_TEMPLATE: &str = "old-template.json";
pub(super) const OLD_STRATEGY: &str = "old-strategy.json";

/// The Secret with the brokers' new files. It may not exist in the API server yet.
#[derive(Clone)]
pub(super) struct FilesSecret(pub(super) Value);

impl FilesSecret {
    pub(super) fn read(&self, key: &str) -> Option<Vec<u8>> {
        STANDARD.decode(self.0["data"][key].as_str()?).ok()
    }

    /// The StatefulSet's template from before the migration, if it is saved.
    pub(super) fn read_old_template(&self) -> Result<Option<Value>, Failure> {
        self.read_saved_part(OLD_TEMPLATE, "template", |template| template["spec"]["containers"][0].is_object())
    }

    /// The StatefulSet's update strategy from before the migration, if it is saved.
    pub(super) fn read_old_strategy(&self) -> Result<Option<Value>, Failure> {
        self.read_saved_part(OLD_STRATEGY, "updateStrategy", Value::is_object)
    }

    /// Reads the copy of `spec.FIELD` under `key`.
    fn read_saved_part(&self, key: &str, field: &str, has_shape: fn(&Value) -> bool) -> Result<Option<Value>, Failure> {
        if self.0["data"].get(key).is_none() {
            return Ok(None);
        }
        let reason = match serde_json::from_slice(&self.read(key).unwrap_or_default()) {
            Ok(part) if has_shape(&part) => return Ok(Some(part)),
            Ok(_) => format!("it is not the `{field}` of a StatefulSet"),
            Err(error) => error.to_string(),
        };
        let name = text(&self.0["metadata"]["name"]);
        let namespace = text(&self.0["metadata"]["namespace"]);
        Err(explain_store_error(UnreadableData::Damaged(reason).at(format!("{key} in the Secret {name}"))).next(format!(
            "write `spec.{field}` of your own manifest into a file, as JSON, and run `kubectl --namespace {namespace} patch \
             secret {name} --patch \"data: {{{key}: $(base64 -w 0 FILE)}}\"`"
        )))
    }

    pub(super) fn set(&mut self, key: &str, bytes: impl AsRef<[u8]>) {
        self.0["data"][key] = json!(STANDARD.encode(bytes));
    }

    pub(super) fn retain(&mut self, is_kept: impl Fn(&str) -> bool) {
        if let Some(data) = self.0["data"].as_object_mut() {
            data.retain(|key, _| is_kept(key));
        }
    }

    /// The names of the files that were copied from the old containers. Each begins with a checksum.
    pub(super) fn list_copies(&self) -> Vec<String> {
        let is_copy = |key: &&String| {
            key.split_once('-')
                .is_some_and(|(sum, _)| sum.len() == 8 && sum.chars().all(|digit| digit.is_ascii_hexdigit()))
        };
        self.0["data"]
            .as_object()
            .into_iter()
            .flat_map(|data| data.keys())
            .filter(|key| is_copy(key) || *key == super::shared_files::OPTIONS_KEY)
            .cloned()
            .collect()
    }

    pub(super) fn exists(&self) -> bool {
        !self.0["metadata"]["resourceVersion"].is_null()
    }
}

/// The brokers' objects in the API server at one moment. It has no `Debug`, because of the Secret.
pub(super) struct SetSnapshot<'a> {
    section: &'a StatefulSetSection,
    pub(super) set: Value,
    pub(super) secret: FilesSecret,
    /// The files of all brokers, once the migration has ended.
    pub(super) config_map: Option<Value>,
    /// Its pods and its revisions.
    parts: Vec<Value>,
}

impl<'a> SetSnapshot<'a> {
    /// # Errors
    /// The API server can't be asked, or there is no such StatefulSet.
    pub(super) async fn take(section: &'a StatefulSetSection) -> Result<Self, Failure> {
        let kubectl = section.kubectl();
        let name = section.name_secret();
        let set_name = format!("statefulset/{}", section.name);
        let mut found = kubectl.get(&[&set_name, &format!("secret/{name}"), &format!("configmap/{name}")]).await?;
        let mut take = |kind: &str| found.extract_if(.., |object| object["kind"] == kind).next();
        let set = take("StatefulSet").ok_or_else(|| {
            Failure::failed(format!("the namespace {} has no StatefulSet {}", section.namespace, section.name))
                .next("check that name, and your context")
        })?;
        let secret =
            take("Secret").unwrap_or_else(|| json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}}));
        let config_map = take("ConfigMap");

        let labels = set["spec"]["selector"]["matchLabels"].as_object().into_iter().flatten();
        let selector = Vec::from_iter(labels.map(|(key, value)| format!("{key}={}", text(value)))).join(",");
        let parts = kubectl.get(&["pods,controllerrevisions", &format!("--selector={selector}")]).await?;
        Ok(Self { section, set, secret: FilesSecret(secret), config_map, parts })
    }

    pub(super) fn template(&self) -> &Value {
        &self.set["spec"]["template"]
    }

    /// The operator's own pod template: the current one if we have not changed it, and otherwise the one without our
    /// changes.
    pub(super) fn find_own_template(&self) -> Result<Value, Failure> {
        let launch = self.section.classify(self.template());
        if launch == PodLaunch::Own {
            return Ok(self.template().clone());
        }
        match self.secret.read_old_template()? {
            Some(old) if launch == PodLaunch::Mixed => Ok(self.section.remove_kraft_parts(self.template(), &old)),
            Some(old) => Ok(old),
            None => {
                Err(Failure::failed(format!("the Secret {} has lost the old template", self.section.name_secret()))
                    .next("replace the StatefulSet with your own manifest, with `kubectl replace`"))
            }
        }
    }

    /// A failure that blocks the migration if the operator's manifests were applied over ours, because they
    /// may have changed more than the image.
    pub(super) fn find_mixture(&self) -> Option<Failure> {
        let line = self.read_line();
        if line.template != PodLaunch::Mixed && !line.pods.contains(&PodLaunch::Mixed) {
            return None;
        }
        let failure = Failure::blocked(format!("the StatefulSet {} mixes your manifests with zk2kraft's changes", self.section.name))
            .why("they were applied during the migration, or statefulset.image in zk2kraft.toml is not the image that it has")
            .with_code(MessageCode::ManifestsMixed)
            .next("`zk2kraft rollback` removes zk2kraft's changes, and keeps yours; then begin again");
        Some(failure)
    }

    /// The names of its pods, by ordinal.
    pub(super) fn name_pods(&self) -> Vec<String> {
        (0..self.set["spec"]["replicas"].as_u64().unwrap_or(1))
            .map(|ordinal| format!("{}-{ordinal}", self.section.name))
            .collect()
    }

    fn find_part(&self, kind: &str, name: &str) -> Option<&Value> {
        self.parts.iter().find(|part| part["kind"] == kind && part["metadata"]["name"] == name)
    }

    pub(super) fn find_pod(&self, name: &str) -> Option<&Value> {
        self.find_part("Pod", name)
    }

    pub(super) fn is_terminating(&self, name: &str) -> bool {
        self.find_pod(name).is_some_and(|pod| !pod["metadata"]["deletionTimestamp"].is_null())
    }

    /// The status of the broker's container in a pod that is not being deleted.
    pub(super) fn find_status(&self, name: &str) -> &Value {
        if self.is_terminating(name) {
            return &Value::Null;
        }
        let Some(pod) = self.find_pod(name) else { return &Value::Null };
        let mut statuses = list(&pod["status"]["containerStatuses"]);
        statuses.find(|status| status["name"] == *self.section.container).unwrap_or(&Value::Null)
    }

    pub(super) fn is_running(&self, name: &str) -> bool {
        self.find_status(name)["state"]["running"].is_object()
    }

    fn find_revision(&self, name: &str) -> Option<&Value> {
        if self.is_terminating(name) {
            return None;
        }
        Some(&self.find_pod(name)?["metadata"]["labels"]["controller-revision-hash"])
    }

    /// How the revision with this name starts a broker. We look at revisions and not at pods, because an admission webhook
    /// may have rewritten a pod's image.
    fn classify_revision(&self, name: &Value) -> Option<PodLaunch> {
        Some(self.section.classify(&self.find_part("ControllerRevision", text(name))?["data"]["spec"]["template"]))
    }

    /// How each pod, the template and the current revision start their brokers.
    /// A pod that is missing counts as the one that will take its place.
    pub(super) fn read_line(&self) -> PodLine {
        let template = self.section.classify(self.template());
        let current = self.classify_revision(&self.set["status"]["currentRevision"]).unwrap_or(template);
        let partition = self.set["spec"]["updateStrategy"]["rollingUpdate"]["partition"].as_u64().unwrap_or_default();
        let classify = |(ordinal, name): (u64, String)| {
            let present = self.find_revision(&name).and_then(|revision| self.classify_revision(revision));
            let replacement = if ordinal >= partition { template } else { current };
            present.unwrap_or(replacement)
        };
        PodLine { pods: (0..).zip(self.name_pods()).map(classify).collect(), template, current }
    }

    pub(super) fn find_launch(&self, name: &str) -> Option<PodLaunch> {
        self.name_pods().iter().zip(self.read_line().pods).find(|(pod, _)| *pod == name).map(|(_, launch)| launch)
    }

    /// The pods that start as the operator's manifests say, but whose revision is not the one in `field` of the StatefulSet's
    /// status: `currentRevision` or `updateRevision`.
    pub(super) fn list_pods_not_at_revision(&self, field: &str) -> Vec<String> {
        let mut pods = Vec::new();
        for name in self.name_pods() {
            let Some(revision) = self.find_revision(&name) else { continue };
            let is_other_revision = *revision != self.set["status"][field];
            if is_other_revision && self.classify_revision(revision) == Some(PodLaunch::Own) {
                pods.push(name);
            }
        }
        pods
    }
}

#[cfg(feature = "testkit")]
impl crate::setup::MigrationFile {
    /// Has `program` run in place of `kubectl`, with this context.
    pub fn replace_kubectl(&mut self, program: &str, context: &str) {
        if let Some(section) = &mut self.statefulset {
            section.stand_in = Some(program.to_owned());
            section.context = context.to_owned();
        }
    }
}

#[cfg(feature = "testkit")]
impl super::BrokerPods<'_> {
    /// The template and the update strategy that a rollback would give the StatefulSet.
    ///
    /// # Errors
    /// They can't be read.
    pub async fn read_way_back(&self) -> Result<(Value, Option<Value>), Failure> {
        let snapshot = self.take_snapshot().await?;
        Ok((snapshot.find_own_template()?, snapshot.secret.read_old_strategy()?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_saved_part_that_cannot_be_read_is_not_taken_for_missing() {
        let mut secret = FilesSecret(json!({"metadata": {"name": "k-files", "namespace": "n"}}));
        assert_eq!((secret.read_old_template(), secret.read_old_strategy()), (Ok(None), Ok(None)));
        for damaged in ["", "{", "null", "[]"] {
            secret.set(OLD_TEMPLATE, damaged);
            secret.set(OLD_STRATEGY, damaged);
            let failures = [secret.read_old_template().unwrap_err(), secret.read_old_strategy().unwrap_err()];
            for (failure, key) in failures.iter().zip([OLD_TEMPLATE, OLD_STRATEGY]) {
                assert!(failure.what().starts_with(&format!("{key} in the Secret k-files is damaged")), "{failure}");
            }
        }
        secret.set(OLD_STRATEGY, r#"{"type":"OnDelete"}"#);
        assert_eq!(secret.read_old_strategy(), Ok(Some(json!({"type": "OnDelete"}))));
    }
}
