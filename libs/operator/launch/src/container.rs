//! Derives how a broker is started in a new container image.
//!
//! The new image's entry point is not used, because we could only guess how it turns variables into settings. Instead
//! the broker gets a complete configuration file, and a script that calls Kafka's start script. Nothing of the old
//! image remains, so the files in it that the broker refers to are copied.

use std::collections::BTreeMap;
use std::path::Path;

use crate::script_variables::{derive_variables, is_for_script};
use crate::{JavaProcess, JavaRuntime, LaunchTarget, ProcessContext, file_name, parent, quote, render_lines};

/// Where a broker's container has its new files.
pub const CONTAINER_FOLDER: &str = "/etc/kafka-broker";

/// The file that a broker in a pod runs with. Its script makes it at each start.
pub const RUNNING_FILE: &str = "/tmp/kafka-broker.properties";

/// The variable with the address of a pod's node.
pub const NODE_VARIABLE: &str = "BROKER_NODE_IP";

/// Ends each line of a start script that only a migration needs.
const TEMPORARY_MARK: &str = " # until the end of the migration";

/// The shell expression that a script uses in place of the present container's IP address, which will change.
const OWN_ADDRESS: &str = "$(hostname -i | cut -d ' ' -f 1)";

const LOG_DIR: &str = "/tmp/logs";
const PATH_SEPARATORS: [char; 11] = ['=', ':', ',', ';', '"', '\'', '{', '}', ' ', '\t', '\n'];

/// The absolute paths in a setting, an option or a file.
pub fn list_named_paths(text: &str) -> impl Iterator<Item = &str> {
    text.split(PATH_SEPARATORS).filter(|word| word.starts_with('/') && !word.trim_start_matches('/').is_empty())
}

/// Whether a path is one of these folders, or lies in one.
pub fn is_within(path: &str, folders: &[String]) -> bool {
    !path.contains("/../") && folders.iter().any(|folder| Path::new(path).starts_with(folder))
}

/// The files that are copied from the old container: the name of each copy, by the old path.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CopiedPaths(pub BTreeMap<String, String>);

impl CopiedPaths {
    /// Gives a file a name that begins with `prefix`. A Secret allows only some characters in its keys.
    pub fn add(&mut self, prefix: &str, path: &str) -> String {
        let name = file_name(path)
            .replace(|character: char| !character.is_ascii_alphanumeric() && !"._-".contains(character), "_");
        self.0.entry(path.to_owned()).or_insert(format!("{prefix}-{name}")).clone()
    }

    /// Replaces the path of each copied file in `text` with the path of its copy.
    pub fn redirect(&self, text: &str) -> String {
        let redirect = |part: &str| {
            let path = part.trim_end_matches(PATH_SEPARATORS);
            match self.0.get(path) {
                Some(copy) => format!("{CONTAINER_FOLDER}/{copy}{}", &part[path.len()..]),
                None => part.to_owned(),
            }
        };
        text.split_inclusive(PATH_SEPARATORS).map(redirect).collect()
    }
}

/// What a broker's next container is like.
#[derive(Clone, Copy)]
pub struct ContainerTarget<'a> {
    /// The beginning of the names of its files in [`CONTAINER_FOLDER`].
    pub name: &'a str,
    /// The folder of the release in the new image.
    pub release: &'a str,
    /// The major version of the Java there.
    pub java_version: u32,
    /// Where volumes are mounted.
    pub mounts: &'a [String],
    /// The variables that the container's definition sets, with their values as they are written there.
    pub supplied: &'a BTreeMap<String, String>,
    /// The IP addresses of the present container.
    pub addresses: &'a [String],
    /// The address of the pod's node, if the next container gets its own node's address in [`NODE_VARIABLE`].
    pub node_address: Option<&'a str>,
    /// The present container's host name, if the next container gets a different one.
    pub passing_name: Option<&'a str>,
    /// Java options to add to the broker's own.
    pub added_options: &'a [String],
    /// The prefixes of the Java options to drop.
    pub dropped_options: &'a [String],
}

fn escape_for_double_quotes(text: &str) -> String {
    let mut escaped = String::new();
    for character in text.chars() {
        if "\"$`\\".contains(character) {
            escaped.push('\\');
        }
        escaped.push(character);
    }
    escaped
}

impl ContainerTarget<'_> {
    /// A text as one word for bash, with the next container's name and address in place of the present ones.
    fn quote(&self, text: &str) -> String {
        let is_separator = |character: char| "=:/, ".contains(character);
        let replace_host = |part: &str| {
            let host = part.trim_end_matches(is_separator);
            let replacement = if self.addresses.iter().any(|address| address == host) {
                OWN_ADDRESS
            } else if self.node_address == Some(host) {
                "${BROKER_NODE_IP}"
            } else if self.passing_name == Some(host) {
                "${HOSTNAME}"
            } else {
                return escape_for_double_quotes(part);
            };
            format!("{replacement}{}", &part[host.len()..])
        };
        format!("\"{}\"", text.split_inclusive(is_separator).map(replace_host).collect::<String>())
    }

    /// The `--override` arguments for those settings in `listeners` that contain the present container's name or
    /// address.
    fn render_overrides(&self, listeners: &[(&str, &str)]) -> String {
        let quoted = listeners.iter().map(|(key, value)| self.quote(&format!("{key}={value}")));
        quoted
            .filter(|setting| {
                setting.contains(OWN_ADDRESS) || setting.contains("${HOSTNAME}") || setting.contains(NODE_VARIABLE)
            })
            .map(|setting| format!(" --override {setting}"))
            .collect()
    }
}

impl JavaProcess {
    /// Makes the paths of the Log4j file and the JAAS file absolute, because the new image has a different working
    /// directory.
    #[must_use]
    pub fn with_absolute_paths(mut self) -> Self {
        let resolve = |word: &String| {
            for option in ["-Dlog4j.configuration=file:", "-Djava.security.auth.login.config="] {
                if let Some(path) = word.strip_prefix(option)
                    && !path.starts_with('=')
                {
                    return format!("{option}{}", self.resolve(path));
                }
            }
            word.clone()
        };
        self.words = self.words.iter().map(resolve).collect();
        self
    }

    /// The entries of its class path, as they are written.
    pub fn list_written_class_path(&self) -> Vec<String> {
        let option =
            self.words.windows(2).rev().find(|pair| ["-cp", "-classpath", "--class-path"].contains(&pair[0].as_str()));
        let class_path = match option {
            Some(pair) => pair[1].as_str(),
            None => self.context.variable("CLASSPATH"),
        };
        let entries = class_path.split(':').filter(|entry| !entry.is_empty());
        entries.map(|entry| self.resolve(entry).replace("/bin/../", "/")).collect()
    }

    /// The class path with `FOLDER/*` in place of the jars in each folder, which is much shorter.
    pub fn abbreviate_class_path(&self) -> String {
        let shorten = |entry: String| if entry.ends_with(".jar") { format!("{}/*", parent(&entry)) } else { entry };
        let mut entries = Vec::from_iter(self.list_written_class_path().into_iter().map(shorten));
        entries.dedup();
        entries.join(":")
    }
}

/// A script with which a broker starts the new release, and runs as before.
#[derive(Clone)]
pub struct ContainerLaunch {
    /// The variables for Kafka's start script. An empty value means that the script uses its default.
    pub variables: BTreeMap<String, String>,
    exports: Vec<String>,
    start_script: String,
    /// The path of the broker's configuration file.
    config: String,
    /// The `--override` arguments that follow that path.
    overrides: String,
    /// The old release's command line, with the copy of the old file.
    fallback: String,
}

impl ContainerLaunch {
    /// Derives the launch from the broker's running process. `listeners` are the new file's settings that may name the
    /// container.
    pub fn derive(
        process: &JavaProcess,
        copies: &CopiedPaths,
        listeners: &[(&str, &str)],
        target: &ContainerTarget<'_>,
    ) -> Self {
        let java = JavaRuntime { version: target.java_version, ..JavaRuntime::default() };
        let ContainerTarget { name, release, added_options, dropped_options, mounts, .. } = *target;
        let on_machine = LaunchTarget { release, java, added_options, dropped_options, ..LaunchTarget::default() };
        let supplied = ProcessContext { environment: target.supplied.clone(), ..ProcessContext::default() };

        let mut variables = derive_variables(process, &supplied, &on_machine);
        variables.retain(|name, _| is_for_script(name));
        for value in variables.values_mut() {
            *value = copies.redirect(value);
        }
        let mounted = process.list_written_class_path().into_iter().filter(|entry| is_within(entry, mounts));
        variables.insert("CLASSPATH".to_owned(), Vec::from_iter(mounted).join(":"));
        if !variables.get("LOG_DIR").is_some_and(|folder| is_within(folder, mounts)) {
            variables.insert("LOG_DIR".to_owned(), LOG_DIR.to_owned());
        }

        // A variable that the container's definition already sets correctly is not exported, so that later changes to
        // the definition take effect. We compare with the definition and not with the process's environment, because an
        // entry point may have added to the variable. Bitnami's adds the JAAS file to KAFKA_OPTS.
        let is_supplied = |name: &str, value: &str| {
            target.supplied.get(name).is_some_and(|supplied| supplied.split_whitespace().eq(value.split_whitespace()))
        };
        let render = |(name, value): (&String, &String)| match value.as_str() {
            _ if is_supplied(name, value) => None,
            "" if target.supplied.contains_key(name) => Some(format!("unset {name}")),
            "" => None,
            _ => Some(format!("export {name}={}", target.quote(value))),
        };

        let options =
            process.options().into_iter().map(|option| format!(" {}", target.quote(&copies.redirect(option))));
        Self {
            exports: variables.iter().filter_map(render).collect(),
            start_script: format!("{release}/bin/kafka-server-start.sh"),
            config: format!("{CONTAINER_FOLDER}/{name}.properties"),
            overrides: target.render_overrides(listeners),
            fallback: format!(
                "mkdir -p {}; exec {}{} -cp {} kafka.Kafka {CONTAINER_FOLDER}/{name}.zookeeper{}",
                quote(process.find_option("-Dkafka.logs.dir=").unwrap_or(LOG_DIR)),
                quote(process.words.first().map_or("java", String::as_str)),
                String::from_iter(options),
                quote(&process.abbreviate_class_path()),
                target.render_overrides(listeners),
            ),
            variables,
        }
    }

    /// The start script for a broker that can no longer return to ZooKeeper.
    pub fn render(&self) -> String {
        let mut lines =
            vec!["# Starts the broker with the options that it had before its migration to KRaft.".to_owned()];
        lines.extend(self.exports.clone());
        lines.push(format!("exec {} {}{}", self.start_script, self.config, self.overrides));
        render_lines(&lines)
    }

    /// The script while the broker may still return to ZooKeeper, by `rollback` or because a chart is applied again.
    ///
    /// In the old image, the script starts the broker as it ran before. And whenever Kafka exits, the script leaves the
    /// disks as the old release needs them, because none of our code runs between that exit and a start from the
    /// operator's own manifest.
    pub fn render_for_migration(&self, name: &str, way_back: &WayBack, agent: Option<&str>) -> String {
        let fallback =
            format!("compgen -G {} >/dev/null || {{ clear_way; {}; }}", quote(&way_back.new_jar), self.fallback);
        let mark = |line: String| format!("{line}{TEMPORARY_MARK}");
        let mut lines = vec![mark(format!("clear_way() {{ {}; }}", way_back.render_clearing())), mark(fallback)];
        lines.extend(self.exports.clone());
        if let Some(restore_ids) = way_back.edit_directory_ids(r"s/^#directory\.id=/directory.id=/") {
            lines.push(mark(restore_ids));
        }
        if let Some(jar) = agent {
            lines.push(mark(format!("export KAFKA_OPTS=\"-javaagent:{CONTAINER_FOLDER}/{jar} $KAFKA_OPTS\"")));
        }

        let run = [
            // Kafka gets a copy, because the file in the Secret is removed at the end of the migration, while it still
            // runs.
            format!("(umask 077 && cat {} >{RUNNING_FILE}) || exit", self.config),
            format!("{} {RUNNING_FILE}{} & trap 'kill $!' TERM", self.start_script, self.overrides),
            "while wait $!; status=$?; kill -0 $! 2>/dev/null; do :; done".to_owned(),
            format!("[ ! -e {CONTAINER_FOLDER}/{name}.zookeeper ] || clear_way; exit $status"),
        ];
        lines.extend(run.map(mark));
        render_lines(&lines)
    }
}

/// What a start script must know so that the old release can follow the new one at any time.
#[derive(Debug, Clone, Default)]
pub struct WayBack {
    /// A pattern for a jar that only the new image has.
    pub new_jar: String,
    /// The broker's copy of the metadata log.
    pub metadata_log: String,
    /// Its log directories.
    pub log_dirs: Vec<String>,
    /// The beginning of the names of the controllers' own topics.
    pub proof_prefix: String,
}

impl WayBack {
    /// The commands that prepare the disks for the old release. They delete the metadata log and our own empty stray
    /// replicas, because releases before 3.6 don't start beside a stray replica. They also comment out `directory.id`,
    /// because releases before 3.7 don't start if it differs between disks. It is not deleted, because KRaft mode needs
    /// it again.
    fn render_clearing(&self) -> String {
        let strays =
            self.log_dirs.iter().map(|dir| format!(" {}*-stray", quote(&format!("{dir}/{}", self.proof_prefix))));
        let deleting = format!(
            "rm -rf {}; for it in{}; do find \"$it\" -name '*.log' -size +0c 2>/dev/null | grep -q . || rm -rf \"$it\"; done",
            quote(&self.metadata_log),
            String::from_iter(strays)
        );
        match self.edit_directory_ids(r"s/^directory\.id=/#&/") {
            Some(hiding_ids) => format!("{deleting}; {hiding_ids}"),
            None => deleting,
        }
    }

    /// The command that runs `sed` on each `meta.properties`; `None` with a single disk. It edits only files of version
    /// 0, so it does nothing once the finalization has raised the version.
    fn edit_directory_ids(&self, sed: &str) -> Option<String> {
        if self.log_dirs.len() <= 1 {
            return None;
        }
        let files =
            String::from_iter(self.log_dirs.iter().map(|dir| format!(" {}", quote(&format!("{dir}/meta.properties")))));
        Some(format!(
            "for it in{files}; do ! grep -qs ^version=0 \"$it\" || {{ sed -i '{sed}' \"$it\" && sync \"$it\"; }}; done"
        ))
    }
}

/// Removes the lines that only the migration needs from a start script. What remains sets the broker's variables,
/// including any that the operator has added.
pub fn remove_temporary_lines(script: &str) -> String {
    script.split_inclusive('\n').filter(|line| !line.trim_end().ends_with(TEMPORARY_MARK)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const WORDS: &str = "java -Xmx4G -XX:+UseConcMarkSweepGC -Djava.rmi.server.hostname=10.0.0.7 -Dkafka.logs.dir=/opt/old/logs \
        -Dlog4j.configuration=file:bin/../config/log4j.properties -cp bin/../libs/a.jar:bin/../libs/b.jar:/plugins/c.jar kafka.Kafka file";

    fn derive(supplied: &[(&str, &str)]) -> ContainerLaunch {
        let mut process = JavaProcess::of_command_line(&(Vec::from_iter(WORDS.split_whitespace()).join("\0") + "\0"));
        process.context =
            ProcessContext::parse("KAFKA_HEAP_OPTS=-Xmx4G\0PATH=/old\0KAFKA_CFG_X=1", "Directory: /opt/old");
        derive_for(process, supplied)
    }

    fn derive_for(process: JavaProcess, supplied: &[(&str, &str)]) -> ContainerLaunch {
        let mut copies = CopiedPaths::default();
        copies.add("k-0", "/opt/old/bin/../config/log4j.properties");
        let target = ContainerTarget {
            name: "k-0",
            release: "/opt/kafka",
            java_version: 21,
            mounts: &["/plugins".to_owned()],
            supplied: &supplied.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect(),
            addresses: &["10.0.0.7".to_owned()],
            node_address: Some("10.9.9.9"),
            passing_name: Some("ab12"),
            added_options: &[],
            dropped_options: &[],
        };
        let listeners =
            [("listeners", "A://10.0.0.70:1"), ("advertised.listeners", "A://10.0.0.7:1,B://ab12:2,C://10.9.9.9:3")];
        ContainerLaunch::derive(&process.with_absolute_paths(), &copies, &listeners, &target)
    }

    #[test]
    fn the_script_has_the_options_and_nothing_of_the_old_image_or_the_old_container() {
        let script = derive(&[]).render();
        for kept in [
            "KAFKA_HEAP_OPTS=\"-Xmx4G\"",
            "file:/etc/kafka-broker/k-0-log4j.properties",
            "CLASSPATH=\"/plugins/c.jar\"",
            "hostname=$(hostname -i",
            "k-0.properties --override \"advertised.listeners=A://$(hostname -i | cut -d ' ' -f 1):1,B://${HOSTNAME}:2,C://${BROKER_NODE_IP}:3\"\n",
        ] {
            assert!(script.contains(kept), "{kept}: {script}");
        }
        for gone in ["/opt/old", "ConcMarkSweep", "10.0.0.7", "KAFKA_CFG", "export PATH"] {
            assert!(!script.contains(gone), "{gone}: {script}");
        }
        assert!(!derive(&[("KAFKA_HEAP_OPTS", "-Xmx4G")]).render().contains("HEAP"));
        assert!(derive(&[("KAFKA_HEAP_OPTS", "what the entry point has changed")]).render().contains("-Xmx4G"));
    }

    #[test]
    fn the_heap_follows_the_definition_even_if_that_has_kafkas_default_or_other_options() {
        for heap in ["-Xmx1G -Xms1G", "-Xmx4g -XX:MetaspaceSize=96m"] {
            let process = JavaProcess::of_command_line(&format!("java {heap} kafka.Kafka file ").replace(' ', "\0"));
            let script = derive_for(process, &[("KAFKA_HEAP_OPTS", heap)]).render();
            assert!(!script.contains("HEAP") && !script.contains("Metaspace"), "{script}");
        }
    }

    #[test]
    fn only_the_variables_outlast_the_migration() {
        let launch = derive(&[]);
        let way_back = WayBack { log_dirs: vec!["/a".to_owned(), "/b".to_owned()], ..WayBack::default() };
        let script = launch.render_for_migration("k-0", &way_back, Some("agent.jar"));
        assert!(
            script.contains("-cp '/opt/old/libs/*:/plugins/*' kafka.Kafka /etc/kafka-broker/k-0.zookeeper"),
            "{script}"
        );
        assert_eq!(remove_temporary_lines(&script), render_lines(&launch.exports));
    }

    #[test]
    fn only_whole_paths_are_redirected() {
        let mut copies = CopiedPaths::default();
        assert_eq!(
            [copies.add("k", "/a/b c+"), copies.add("k", "/a/key"), copies.add("k", "/a/key")],
            ["k-b_c_", "k-key", "k-key"]
        );
        assert_eq!(
            copies.redirect("x=\"/a/key\" /a/key2 ${file:/a/key:y}"),
            "x=\"/etc/kafka-broker/k-key\" /a/key2 ${file:/etc/kafka-broker/k-key:y}"
        );
    }
}
