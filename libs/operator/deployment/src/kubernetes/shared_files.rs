//! Merges the pods' own files into the two files with which all brokers start once the migration has ended. Pure.
//!
//! A setting gets the first of these forms that gives every pod its present value:
//!
//! | form | for |
//! | --- | --- |
//! | `@{PATH:KEY}`, from the file that the chart makes | a secret, and the rack |
//! | `@{NAME}`, from the container's variables, also within a login | the same |
//! | `@{secrets.properties:KEY}`, from our Secret | any other secret |
//! | its value, with the pod's name and addresses as variables; or just its value | the rest |
//! | one of the first two | what differs between pods |
//! | a variable that the script sets for each pod | what is left |

use std::collections::{BTreeMap, BTreeSet};

use kafka_config::definitions::is_sensitive;
use kafka_config::{Properties, is_secret};
use launch::{CONTAINER_FOLDER, RUNNING_FILE, redact_option};
use metadata_core::foreign_text::ShellCommand;
use metadata_core::image::ConfigResourceType;
use metadata_core::shell_command;

use super::manifests::POD_VARIABLE;

/// The keys of the two files in the ConfigMap.
pub(super) const SETTINGS_KEY: &str = "server.properties";
pub(super) const SCRIPT_KEY: &str = "start.sh";

/// The key in the Secret for the secrets that have no other source.
pub(super) const SECRETS_KEY: &str = "secrets.properties";

/// The key in the Secret for the brokers' options for Java, if one of them may be a secret.
pub(super) const OPTIONS_KEY: &str = "options.sh";

const HEADING: &str =
    "# The settings of all brokers. At each start, start.sh puts a variable in the place of @{NAME}, and the setting
# KEY of another file in the place of @{PATH:KEY}. A KEY that begins with POD has the pod's name there.
";

/// A shorter value is not taken for a password, because it may equal a variable by chance.
const PASSWORD_LENGTH_MIN: usize = 4;

/// One broker in KRaft mode, and where its values may come from.
#[derive(Default)]
pub(super) struct PodSettings {
    pub(super) pod: String,
    pub(super) settings: Properties,
    /// The lines of its script that set variables.
    pub(super) exports: String,
    /// Each address or host name that may change when the pod is replaced, with the variable that stands for it.
    pub(super) hosts: Vec<(String, &'static str)>,
    pub(super) variables: BTreeMap<String, String>,
    /// The path and the settings of the file that the chart has made, if the pod still has that.
    pub(super) chart_file: Option<(String, Properties)>,
}

/// The settings and the script that all brokers share. It has no `Debug`, because it contains secrets.
#[derive(Default)]
pub(super) struct SharedFiles {
    settings: Properties,
    /// The settings in [`SECRETS_KEY`].
    pub(super) secrets: Properties,
    /// For each pod, the names and values of the variables that the script must set for it.
    pod_variables: BTreeMap<String, Vec<(String, String)>>,
    /// The `node.id` of the pod with ordinal 0, if the other pods' ids count up from it.
    first_id: Option<i64>,
    exports: String,
}

/// Escapes `@{` in a literal value. `@{}` stands for a plain `@`.
fn escape(value: &str) -> String {
    value.replace("@{", "@{}{")
}

fn is_variable_name(name: &str) -> bool {
    !name.starts_with(|first: char| first.is_ascii_digit())
        && name.chars().all(|character| character.is_ascii_alphanumeric() || character == '_')
}

impl PodSettings {
    /// Removes the settings that stem from Kubernetes' service links. Each pod gets variables for every Service, such
    /// as `KAFKA_UI_PORT=tcp://..` and `KAFKA_UI_SERVICE_HOST`, which some images mistake for settings. They differ
    /// between pods, because a pod that is older than a Service lacks them.
    pub(super) fn remove_service_links(&mut self) {
        let mut prefixes = Vec::new();
        for (key, value) in self.settings.iter() {
            if let Some(service) = key.strip_suffix(".port")
                && (value.starts_with("tcp://") || value.starts_with("udp://"))
                && self.settings.get(&format!("{service}.service.host")).is_some()
            {
                prefixes.extend(["port", "service.host", "service.port"].map(|ending| format!("{service}.{ending}")));
            }
        }
        let links = self.settings.keys().filter(|key| prefixes.iter().any(|prefix| key.starts_with(prefix)));
        for key in Vec::from_iter(links.map(str::to_owned)) {
            self.settings.remove(&key);
        }
    }

    fn refer_to_chart_file(&self, key: &str) -> Option<String> {
        let (path, file) = self.chart_file.as_ref()?;
        let value = self.settings.get(key)?;
        // The controllers' listener has copies of the inter-broker listener's settings, such as a store's password. So
        // the listener's prefix is ignored in the search.
        let ending = match key.strip_prefix("listener.name.").and_then(|rest| rest.split_once('.')) {
            Some((_listener, setting)) => setting,
            None => key,
        };
        let mut candidates =
            Vec::from_iter(file.iter().filter(|(other, other_value)| *other_value == value && other.ends_with(ending)));
        candidates.sort_by_key(|(other, _)| *other != key);
        candidates.first().map(|(other, _)| format!("@{{{path}:{other}}}"))
    }

    fn refer_to_variables(&self, key: &str) -> Option<String> {
        let value = self.settings.get(key)?;
        let usable = || self.variables.iter().filter(|(name, content)| is_variable_name(name) && !content.is_empty());
        let key_as_variable = key.to_uppercase().replace(['.', '-'], "_");
        let mut candidates = Vec::from_iter(usable().filter(|(_, content)| *content == value).map(|(name, _)| name));
        candidates.sort_by_key(|name| !name.ends_with(&key_as_variable));

        // Two values may be equal by chance, such as `true`. So the variable must be named after the key, unless this
        // is a password.
        let is_password = is_secret(key) && value.len() >= PASSWORD_LENGTH_MIN;
        let name = candidates.first().filter(|name| name.ends_with(&key_as_variable) || is_password)?;
        Some(format!("@{{{name}}}"))
    }

    /// A JAAS configuration with references to variables in place of its passwords; `None` if no variable has any of
    /// them.
    fn refer_within_login(&self, key: &str) -> Option<String> {
        let mut parts = Vec::from_iter(self.settings.get(key)?.split('"').map(escape));
        let mut has_reference = false;
        // The parts at odd indexes are the quoted values.
        for index in (1..parts.len()).step_by(2) {
            let is_username = parts[index - 1].trim_end_matches([' ', '=']).ends_with("username");
            let variable =
                self.variables.iter().find(|(name, content)| is_variable_name(name) && **content == parts[index]);
            if let Some((name, content)) = variable
                && !is_username
                && content.len() >= PASSWORD_LENGTH_MIN
            {
                parts[index] = format!("@{{{name}}}");
                has_reference = true;
            }
        }
        if has_reference { Some(parts.join("\"")) } else { None }
    }

    /// The value of a setting, with variables in place of the pod's name and addresses.
    fn generalize(&self, key: &str) -> Option<String> {
        let mut value = escape(self.settings.get(key)?);
        for (host, variable) in &self.hosts {
            value = value.replace(&format!("//{host}:"), &format!("//@{{{variable}}}:"));
        }
        Some(value.replace(&self.pod, &format!("@{{{POD_VARIABLE}}}")))
    }
}

/// The result of `form`, if it is the same for every pod.
fn find_common(pods: &[PodSettings], form: impl Fn(&PodSettings) -> Option<String>) -> Option<String> {
    let first = form(pods.first()?)?;
    let is_common = pods.iter().all(|pod| form(pod).as_ref() == Some(&first));
    if is_common { Some(first) } else { None }
}

fn find_reference(pods: &[PodSettings], key: &str) -> Option<String> {
    find_common(pods, |pod| pod.refer_to_chart_file(key))
        .or_else(|| find_common(pods, |pod| pod.refer_to_variables(key)))
}

impl SharedFiles {
    /// `pods` are in the order of their ordinals.
    pub(super) fn derive(pods: &[PodSettings]) -> Self {
        let mut files = Self { exports: merge_exports(pods), ..Self::default() };
        let offsets =
            (0..).zip(pods).map(|(number, pod)| Some(pod.settings.get("node.id")?.parse::<i64>().ok()? - number));
        if let [Some(first_id)] = Vec::from_iter(BTreeSet::from_iter(offsets))[..] {
            files.first_id = Some(first_id);
        }

        for key in BTreeSet::from_iter(pods.iter().flat_map(|pod| pod.settings.keys())) {
            let form = if key == "node.id" && files.first_id.is_some() {
                "@{NODE_ID}".to_owned()
            } else if is_sensitive(ConfigResourceType::Broker, key) {
                files.add_secret(pods, key)
            } else {
                files.add_plain(pods, key)
            };
            files.settings.set(key, form);
        }
        files
    }

    /// Chooses the form of a setting that may be a secret, as any setting that Kafka does not know may be. Such an
    /// unknown setting refers to the chart only if it differs between pods, because the brokers would not start if the
    /// chart later dropped it.
    fn add_secret(&mut self, pods: &[PodSettings], key: &str) -> String {
        let common = find_common(pods, |pod| pod.settings.get(key).map(str::to_owned));
        if (is_secret(key) || common.is_none())
            && let Some(reference) = find_reference(pods, key)
        {
            return reference;
        }

        // Every password in the login must be a reference, or the others would end up in the ConfigMap.
        if let Some(login) =
            find_common(pods, |pod| pod.refer_within_login(key)).filter(|login| has_only_references(login))
        {
            return login;
        }

        if let Some(value) = common {
            self.secrets.set(key, value);
            return format!("@{{{SECRETS_KEY}:{key}}}");
        }
        for pod in pods {
            self.secrets.set(&format!("{}.{key}", pod.pod), pod.settings.get(key).unwrap_or_default());
        }
        format!("@{{{SECRETS_KEY}:POD.{key}}}")
    }

    fn add_plain(&mut self, pods: &[PodSettings], key: &str) -> String {
        // The rack is a reference even if all pods are in the same one now, because they may move.
        if key == "broker.rack"
            && let Some(reference) = find_reference(pods, key)
        {
            return reference;
        }

        let common = find_common(pods, |pod| pod.generalize(key))
            .or_else(|| find_common(pods, |pod| pod.settings.get(key).map(escape)));
        if let Some(form) = common.or_else(|| find_reference(pods, key)) {
            return form;
        }

        let name = name_variable(key);
        for pod in pods {
            let value = pod.generalize(key).unwrap_or_default();
            self.pod_variables.entry(pod.pod.clone()).or_default().push((name.clone(), value));
        }
        format!("@{{{name}}}")
    }

    /// The text of [`OPTIONS_KEY`], if there is one.
    pub(super) fn find_secret_options(&self) -> Option<&str> {
        let mut options = self
            .exports
            .split(|character: char| character.is_whitespace() || character == '"')
            .filter(|word| word.starts_with('-'));
        let has_secret = options.any(|option| redact_option(option) != option);
        if has_secret { Some(&self.exports) } else { None }
    }

    /// The text of [`SETTINGS_KEY`].
    pub(super) fn render_settings(&self) -> String {
        format!("{HEADING}{}", self.settings.text())
    }

    /// The part of the script that defines the variables and `fill_settings`.
    pub(super) fn render_filling(&self) -> String {
        let mut text = "POD_IP=${POD_IP:-$(hostname -i | cut -d ' ' -f 1)}\n".to_owned();
        if let Some(first_id) = self.first_id {
            text += &format!("NODE_ID=$(({first_id} + ${{{POD_VARIABLE}##*-}}))\n");
        }
        if !self.pod_variables.is_empty() {
            text += &format!("# Add a line here before you add a pod.\ncase ${POD_VARIABLE} in\n");
            for (pod, values) in &self.pod_variables {
                let assignments =
                    String::from_iter(values.iter().map(|(name, value)| format!(" {name}={}", quote_form(value))));
                text += &format!("{pod}){assignments} ;;\n");
            }
            text += "esac\n";
        }

        // The first line of `fill.sh` is only for ShellCheck.
        let functions = include_str!("fill.sh").split_once('\n').unwrap_or_default().1;
        format!("{text}\n{functions}")
    }

    /// The text of [`SCRIPT_KEY`], for this release and this cluster.
    pub(super) fn render_script(&self, release: &str, cluster: &str) -> String {
        let format = shell_command!(
            "{}/bin/kafka-storage.sh format --ignore-formatted --cluster-id={} --config \"$file\"",
            release,
            cluster
        );
        format!(
            "# Starts a broker with the settings in server.properties.\nset -e\nfolder={CONTAINER_FOLDER} file={RUNNING_FILE}\n{}\n\
             (umask 077 && fill_settings >\"$file\")\n\n\
             # The options that the brokers had before their migration to KRaft.\n{}\n\
             # A new pod, or one with a new volume, has empty log directories, with which Kafka would not start.\n\
             directories=$(print_setting log.dirs <\"$file\" || print_setting log.dir <\"$file\")\n\
             for directory in ${{directories//,/ }}; do\n    \
             [[ -e $directory/meta.properties ]] || JMX_PORT='' KAFKA_JMX_OPTS='' KAFKA_OPTS='' KAFKA_HEAP_OPTS='' \\\n        {format}\ndone\n\
             exec {release}/bin/kafka-server-start.sh \"$file\"\n",
            self.render_filling(),
            match self.find_secret_options() {
                Some(_) => format!("source \"$folder/{OPTIONS_KEY}\"\n"),
                None => self.exports.clone(),
            }
        )
    }
}

/// Whether every value in a JAAS configuration is a quoted reference, except for the user's name.
fn has_only_references(login: &str) -> bool {
    let parts = Vec::from_iter(login.split('"'));
    let is_harmless = |pair: &[&str]| match pair {
        [before, value] => {
            before.matches('=').count() == 1
                && (value.starts_with("@{") || before.trim_end_matches([' ', '=']).ends_with("username"))
        }
        rest => !rest.concat().contains('='),
    };
    parts.chunks(2).all(is_harmless)
}

fn name_variable(key: &str) -> String {
    key.to_uppercase().replace(|character: char| !character.is_ascii_alphanumeric(), "_")
}

/// A result of [`PodSettings::generalize`] as one word for bash.
fn quote_form(form: &str) -> ShellCommand {
    let mut parts = form.split("@{");
    let mut word = shell_command!("{}", parts.next().unwrap_or_default());
    for (name, rest) in parts.filter_map(|part| part.split_once('}')) {
        word += if name.is_empty() { shell_command!("@{}", rest) } else { shell_command!("\"${{{}}}\"{}", name, rest) };
    }
    word
}

/// Merges the pods' `export` lines, with a `case` for pods that differ from the first. A pod that is added later gets
/// the variables of the first.
fn merge_exports(pods: &[PodSettings]) -> String {
    let generalize = |pod: &PodSettings| pod.exports.replace(&pod.pod, &format!("${{{POD_VARIABLE}}}"));
    let Some(first) = pods.first().map(generalize) else { return String::new() };
    let mut cases = String::new();
    for pod in pods.iter().filter(|pod| generalize(pod) != first) {
        cases += &format!("{})\n{};;\n", pod.pod, pod.exports);
    }
    if cases.is_empty() { first } else { format!("case ${POD_VARIABLE} in\n{cases}*)\n{first};;\nesac\n") }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::process::Command;

    use super::*;

    /// `N` stands for the pod's number.
    fn pod(number: usize, settings: &str, variables: &[(&str, &str)], chart_file: Option<(&str, &str)>) -> PodSettings {
        let fill = |text: &str| text.replace('N', &number.to_string());
        PodSettings {
            pod: format!("k-{number}"),
            settings: Properties::parse(&fill(settings)).unwrap(),
            hosts: vec![(format!("10.0.0.{number}"), "POD_IP")],
            variables: variables.iter().map(|(name, value)| ((*name).to_owned(), fill(value))).collect(),
            chart_file: chart_file.map(|(path, text)| (path.to_owned(), Properties::parse(&fill(text)).unwrap())),
            ..PodSettings::default()
        }
    }

    /// What the real script makes of the files in this pod.
    fn fill(files: &SharedFiles, pod: &PodSettings) -> Option<Properties> {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join(SETTINGS_KEY), files.render_settings()).unwrap();
        fs::write(folder.path().join(SECRETS_KEY), files.secrets.text()).unwrap();
        if let Some((path, file)) = &pod.chart_file {
            fs::write(folder.path().join(path), file.text()).unwrap();
        }
        let mut bash = Command::new("bash");
        bash.args(["-ec", &format!("{}\nfill_settings", files.render_filling())]).envs(&pod.variables);
        let output = bash
            .env("folder", folder.path())
            .env(POD_VARIABLE, &pod.pod)
            .env("POD_IP", &pod.hosts[0].0)
            .output()
            .unwrap();
        output.status.success().then(|| Properties::from_latin1(&output.stdout).unwrap())
    }

    #[test]
    fn neither_a_service_nor_a_secret_option_gets_into_the_config_map() {
        let settings = "ui.service.host=a\nui.port=tcp://a:1\nui.port.80.tcp.addr=a\nplugin.service.host=a";
        let mut only = PodSettings {
            exports: "export KAFKA_OPTS=\"-Dstore.password=hush\"\n".to_owned(),
            ..pod(0, settings, &[], None)
        };
        only.remove_service_links();
        let files = SharedFiles::derive(&[only]);
        assert_eq!(Vec::from_iter(files.settings.keys()), ["plugin.service.host"]);
        assert!(!files.render_script("/opt/kafka", "id").contains("hush") && files.find_secret_options().is_some());
    }

    #[test]
    fn each_pod_gets_its_settings_back_and_a_new_pod_gets_its_own_or_does_not_start() {
        let login = "sasl.jaas.config=M required username=\"a\" password=\"hush\";";
        let with_unknown_user = "sasl.jaas.config=M required password=\"hush\" user_b=\"hush-too\";";
        let password = [("PASSWORD", "hush")];
        let rows: [(_, &[(&str, &str)], _, _, _); 11] = [
            ("node.id=10N", &[], None, "node.id=@{NODE_ID}", true),
            ("node.id=N0", &[], None, "node.id=@{NODE_ID}", false),
            (
                "listeners=A://k-N.k:1,B://10.0.0.N:2",
                &[],
                None,
                "listeners=A://@{BROKER_POD}.k:1,B://@{POD_IP}:2",
                true,
            ),
            ("listeners=A://k-N:3109N", &[], None, "listeners=@{LISTENERS}", false),
            ("listeners=A://k-N:3109N", &[], Some("listeners=A://k-N:3109N"), "listeners=@{made:listeners}", true),
            ("broker.rack=a", &[("KAFKA_BROKER_RACK", "a")], None, "broker.rack=@{KAFKA_BROKER_RACK}", true),
            ("log.dirs=/k-0/@{x}\\\\", &[], None, "log.dirs=/k-0/@{}{x}\\\\", true),
            (login, &[], Some(login), "sasl.jaas.config=@{made:sasl.jaas.config}", true),
            (login, &password, None, "sasl.jaas.config=M required username=\"a\" password=\"@{PASSWORD}\";", true),
            (with_unknown_user, &password, None, "sasl.jaas.config=@{secrets.properties:sasl.jaas.config}", true),
            (
                "ssl.key.password=hush-N",
                &[],
                None,
                "ssl.key.password=@{secrets.properties:POD.ssl.key.password}",
                false,
            ),
        ];
        for (settings, variables, chart_file, line, scales) in rows {
            let [first, second, added] =
                [0, 1, 2].map(|ordinal| pod(ordinal, settings, variables, chart_file.map(|text| ("made", text))));
            let pods = [first, second];
            let files = SharedFiles::derive(&pods);
            assert_eq!(files.render_settings().lines().last(), Some(line));
            assert!(!files.render_script("/opt/kafka", "id").contains("hush"));
            for pod in &pods {
                assert!(fill(&files, pod).as_ref() == Some(&pod.settings), "{settings}");
            }
            assert!(fill(&files, &added) == scales.then_some(added.settings), "{settings}");
        }
    }
}
