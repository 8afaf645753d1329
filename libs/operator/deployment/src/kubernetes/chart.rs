//! The changes that the operator's Helm chart needs, as a file of values and as a runbook. Pure.

use kafka_config::Properties;
use metadata_core::foreign_text::{PrintableText, ShellCommand};
use metadata_core::shell_command;
use serde_json::{Value, json};

use super::manifests::is_added;
use super::shared_files::SECRETS_KEY;
use super::{StatefulSetSection, list};
use crate::installation::fill_runbook;
use crate::setup::MigrationFile;

/// The file with values for Helm, beside `zk2kraft.toml`.
pub(super) const VALUES_FILE: &str = "kraft-values.yaml";

/// The file of values with the objects that the Helm release adopts, also beside `zk2kraft.toml`.
pub(super) const OBJECTS_FILE: &str = "kraft-objects.yaml";

const VALUES_HEADING: &str = "\
# What the chart needs for KRaft mode, with the names that Bitnami's chart has. Give this file to Helm after your own.
# Helm replaces a list, so if your own values have one of these lists, move its entries here.
";

const BROKERS_LOGIN: &str = "Give the brokers the new login, and restart them:

```bash
login=$(cut -d = -f 2- ../secrets/brokers-login.properties) && set_in_secret $NAME-kraft secrets.properties $LOGIN \"$login\" && restart_brokers
```";

/// A StatefulSet that has been migrated.
pub(super) struct ChartChanges<'a> {
    pub(super) section: &'a StatefulSetSection,
    pub(super) set: &'a Value,
    /// The text of the file for all brokers.
    pub(super) settings: &'a str,
    /// The names of the files in the Secret that were copied from the old containers.
    pub(super) copies: &'a [String],
}

/// A YAML list of those `entries` that we have added. Each is written as one line of JSON, which is valid YAML.
fn render_list(name: &str, entries: &Value) -> String {
    let lines = String::from_iter(list(entries).filter(|entry| is_added(entry)).map(|entry| format!("  - {entry}\n")));
    format!("{name}:\n{lines}")
}

fn indent(text: &str, by: &str) -> String {
    text.lines().map(|line| if line.is_empty() { "\n".to_owned() } else { format!("{by}{line}\n") }).collect()
}

/// Splits the name of an image into registry, repository, tag and digest. Any but the repository may be empty.
fn split_image(image: &str) -> Value {
    let (name, digest) = image.split_once('@').unwrap_or((image, ""));
    let (name, tag) = name.rsplit_once(':').filter(|(_, tag)| !tag.contains('/')).unwrap_or((name, ""));
    let (registry, repository) =
        name.split_once('/').filter(|(first, _)| first.contains(['.', ':'])).unwrap_or(("", name));
    json!({"registry": registry, "repository": repository, "tag": tag, "digest": digest})
}

/// The text of [`OBJECTS_FILE`]. `manifests` are texts of YAML.
pub(super) fn render_objects(manifests: &[String]) -> String {
    let mut text = "# The objects that the release adopts. Don't edit this before the end of the migration, which writes it again.\nextraDeploy:\n".to_owned();
    for object in manifests.iter().flat_map(|manifest| manifest.split("\n---\n")) {
        // The chart renders each object as a Helm template, so `{{` must be escaped.
        text += &format!("  - {}", indent(&object.replace("{{", "{{ \"{{\" }}"), "    ").trim_start());
    }
    text
}

fn list_or_none(names: impl IntoIterator<Item = impl std::fmt::Display>) -> String {
    let lines = Vec::from_iter(names.into_iter().map(|name| format!("- `{}`", PrintableText(name))));
    if lines.is_empty() { "- none".to_owned() } else { lines.join("\n") }
}

impl ChartChanges<'_> {
    /// The name of its Helm release, if it has one.
    pub(super) fn find_release(&self) -> Option<&str> {
        self.set["metadata"]["annotations"]["meta.helm.sh/release-name"].as_str()
    }

    fn render_helm_arguments(&self) -> String {
        let release = self.find_release().unwrap_or("RELEASE");
        let namespace = &self.section.namespace;
        format!(
            "{} CHART --namespace {namespace} --values YOURS.yaml --values {VALUES_FILE} --values {OBJECTS_FILE}",
            shell_command!("{}", release)
        )
    }

    /// An example of `source` in `zk2kraft.toml`.
    pub(super) fn suggest_source(&self) -> String {
        match self.find_release() {
            Some(_) => format!("helm template {}", self.render_helm_arguments()),
            None => "cat manifests/brokers.yaml".to_owned(),
        }
    }

    /// YAML with the container's command, and with the variables, mounts and volumes that we have added, under the
    /// given keys.
    fn render_additions(&self, [variables, mounts, volumes]: [&str; 3]) -> String {
        let spec = &self.set["spec"]["template"]["spec"];
        let container = self.section.find_container(spec);
        let lists = [(variables, &container["env"]), (mounts, &container["volumeMounts"]), (volumes, &spec["volumes"])];
        format!(
            "command: {}\nargs: []\n{}",
            container["command"],
            lists.map(|(name, entries)| render_list(name, entries)).concat()
        )
    }

    /// The text of [`VALUES_FILE`].
    pub(super) fn render_values(&self) -> String {
        let mut text = format!(
            "{VALUES_HEADING}global: {{security: {{allowInsecureImages: true}}}}\nimage: {}\n",
            split_image(&self.section.image)
        );
        let additions = self.render_additions(["extraEnvVars", "extraVolumeMounts", "extraVolumes"]);
        // From version 24 on, Bitnami's chart has controllers too, and so the brokers' values are in a section of their
        // own.
        if self.set["spec"]["selector"]["matchLabels"]["app.kubernetes.io/component"] == "broker" {
            text += &format!("broker:\n{}", indent(&additions, "  "));
        } else {
            text += &additions;
        }
        text
    }

    /// `mechanism` is the SASL mechanism of the controllers' listener, if it has one.
    pub(super) fn render_runbook(&self, file: &MigrationFile, mechanism: Option<&str>) -> String {
        let section = self.section;
        let settings = Properties::parse(self.settings).unwrap_or_default();
        let is_own_secret = |value: &str| value.contains(&format!("@{{{SECRETS_KEY}:"));
        let follows_chart = |key: &str, value: &str| {
            let is_secret = kafka_config::is_secret(key) && value.contains("@{");
            let refers_to_file = value.contains("@{/");
            let refers_to_variable = is_secret || value.starts_with("@{KAFKA_");
            refers_to_file || (refers_to_variable && !is_own_secret(value))
        };

        let container = section.find_container(&self.set["spec"]["template"]["spec"]);
        let user = &container["securityContext"]["runAsUser"];
        let user_line = if user.is_null() { String::new() } else { format!("securityContext.runAsUser: {user}\n") };
        let flags: ShellCommand =
            section.kubectl().list_flags().iter().map(|flag| shell_command!(" {}", flag)).collect();

        let claims = Vec::from_iter(
            list(&self.set["spec"]["volumeClaimTemplates"])
                .map(|claim| format!("{}-$pod", super::text(&claim["metadata"]["name"]))),
        );

        let values = vec![
            ("name", section.name.clone()),
            ("container", section.container.clone()),
            ("flags", flags.to_string()),
            ("helm arguments", self.render_helm_arguments()),
            (
                "additions",
                format!(
                    "image: {}\n{user_line}{}",
                    section.image,
                    self.render_additions(["env", "volumeMounts", "volumes"])
                ),
            ),
            (
                "followed",
                list_or_none(settings.iter().filter(|(key, value)| follows_chart(key, value)).map(|(key, _)| key)),
            ),
            (
                "own secrets",
                list_or_none(settings.iter().filter(|(_, value)| is_own_secret(value)).map(|(key, _)| key)),
            ),
            ("copies", list_or_none(self.copies)),
            ("claims", claims.join(" ")),
            ("directory", file.controllers.directory.clone()),
            ("brokers login", BROKERS_LOGIN.to_owned()),
        ];
        fill_runbook(include_str!("runbook.md"), file, mechanism, values)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_image_is_split_as_charts_want_it() {
        for (image, parts) in [
            ("apache/kafka:4.4.0", ["", "apache/kafka", "4.4.0", ""]),
            ("mirror:5000/apache/kafka@sha256:ab", ["mirror:5000", "apache/kafka", "", "sha256:ab"]),
        ] {
            let split = split_image(image);
            assert_eq!(["registry", "repository", "tag", "digest"].map(|key| &split[key]), parts);
        }
    }
}
