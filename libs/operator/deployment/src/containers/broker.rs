//! A broker that runs in a container.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::SystemTime;

use checks::{MachineFacts, MachineFault};
use data_directory::on_disk::PARTITION_DIR;
use diagnostics::{Failure, MissingFact};
use kafka_config::Properties;
use kafka_config::kraft_mode::{PluginClass, allowed_urls_option, list_login_modules, list_plugins};
use kafka_log::BrokerDir;
use launch::{ContainerLaunch, ContainerTarget, CopiedPaths, JavaProcess, is_within, list_named_paths};
use metadata_core::foreign_text::ShellCommand;
use metadata_core::id::NodeId;
use metadata_core::proof_topics::PROOF_TOPIC_PREFIX;
use metadata_core::shell_command;
use rollout::port::ClientReading;

use super::pitfalls::{IMAGE_VOLUME, conflicts_with_image_volume};
use super::{FUNCTIONS, TriedImage};
use crate::change::{MachineChange, MachineChanger as _, MachineStep, RootShell};
use crate::forwarding::AgentHost;
use crate::hosts::broker_files::LogFiles;
use crate::hosts::counters::{BrokerCounters, assemble_reading, read_metrics};
use crate::hosts::describe_failure;
use crate::hosts::inspection::{add_conditions, try_ports};
use crate::hosts::log_listing::read_log_directory;
use crate::hosts::refusal_log::list_summaries;
use crate::machine::{RemoteMachine, ScriptOutput, ShellScript, checksum};
use crate::process_report::parse_process;
use crate::restart::disks::{BrokerDisks, describe_leftover_log};
use crate::setup::{BrokerIdentity, BrokerMachine};

/// The functions of `container.sh`.
pub(crate) fn begin_script() -> ShellScript {
    ShellScript::new(FUNCTIONS).with("has_one_tenant", "true").with("proof_prefix", PROOF_TOPIC_PREFIX)
}

fn parse_counters(output: &ScriptOutput) -> Result<BrokerCounters, MissingFact> {
    if output.has("no-memory") {
        return Err(MissingFact::new("its container has less than 200 MiB to spare for Kafka's JmxTool"));
    }
    BrokerCounters::of(output)
}

/// What compose or Kubernetes gives a broker's container, whatever its image.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ContainerDefinition {
    /// Where any volume is mounted.
    pub mounts: Vec<String>,
    /// The mounts whose content outlives the container.
    pub lasting_mounts: Vec<String>,
    /// The mounts that an init container fills. A file there that is older than the container will be in the next one
    /// too.
    pub prepared_mounts: Vec<String>,
    /// The address of the Kubernetes node, if the container is in a pod.
    pub node_address: Option<String>,
    /// Its environment variables. The value is empty here if the definition takes it from elsewhere.
    pub variables: BTreeMap<String, String>,
    /// The programs that its probes and hooks call.
    pub programs: BTreeSet<String>,
    /// Whether the next container has the same host name.
    pub keeps_name: bool,
}

/// All that a broker needs in the new image. It has no `Debug`, because it has passwords.
#[derive(Clone)]
pub struct ContainerFiles {
    /// Its settings, with the paths of the copies in place of the old paths.
    pub settings: Properties,
    /// How the new release is started with them.
    pub launch: ContainerLaunch,
    pub(crate) copied: CopiedPaths,
    /// The path of its configuration file for ZooKeeper mode, if the next container will have that file too.
    pub(crate) lasting_source: Option<String>,
    /// The content of each copy, by its name.
    pub copies: BTreeMap<String, Vec<u8>>,
    /// What the new image must contain: the files that are too large to be copied, and the programs that the probes
    /// call.
    pub(crate) needed_in_image: BTreeSet<String>,
    pub(crate) classes: BTreeSet<PluginClass>,
}

/// The files that a broker's settings and options name. It has no `Debug`, because they may contain passwords.
struct NamedFiles {
    /// The content of each, by its path.
    originals: BTreeMap<String, Vec<u8>>,
    /// The paths of those in the old image that are too large to be copied.
    too_large: BTreeSet<String>,
}

/// Names the copy of each file after its content, so that brokers with the same file share one copy. Returns the name
/// of each copy by its old path, and the content of each copy by its name.
///
/// A file that refers to other files is handled last, because its content must have the names of their copies.
fn name_copies(originals: BTreeMap<String, Vec<u8>>) -> (CopiedPaths, BTreeMap<String, Vec<u8>>) {
    let names_another =
        |bytes: &[u8]| list_named_paths(&String::from_utf8_lossy(bytes)).any(|path| originals.contains_key(path));
    let mut ordered = Vec::from_iter(&originals);
    ordered.sort_by_key(|(_, bytes)| names_another(bytes));
    let mut copied = CopiedPaths::default();
    let mut copies = BTreeMap::new();
    for (path, bytes) in ordered {
        let content = match std::str::from_utf8(bytes) {
            Ok(text) => copied.redirect(text).into_bytes(),
            Err(_) => bytes.clone(),
        };
        let prefix = format!("{:.8}", checksum(&content));
        copies.insert(copied.add(&prefix, path), content);
    }
    (copied, copies)
}

/// The paths that were last changed before the time `created`. Each line of `changed` has a time, a tab and a path. The
/// times are as `stat` prints them in UTC, so they can be compared as strings.
fn list_older_files<'a>(changed: &'a str, created: &str) -> Vec<&'a str> {
    let mut older = Vec::new();
    for (time, path) in changed.lines().filter_map(|line| line.split_once('\t')) {
        if time < created {
            older.push(path);
        }
    }
    older
}

/// A broker, as its container showed it when it was read.
pub struct ContainerBroker {
    /// Its configuration, as it was found in the container.
    pub found: BrokerMachine,
    /// Its running process.
    pub process: JavaProcess,
    /// Its id, from its disk, because ZooKeeper may have generated it.
    pub id: NodeId,
    /// The id of its cluster.
    pub cluster: String,
    /// The numbers of its user and its group.
    pub owner: [u32; 2],
    pub(crate) host_name: String,
    pub(crate) addresses: Vec<String>,
}

impl ContainerBroker {
    /// # Errors
    /// The container can't be reached, no broker runs there, or its files can't be read.
    pub async fn read(container: RemoteMachine) -> Result<Self, Failure> {
        let name = container.host.clone();
        let found = BrokerMachine::read(container, BrokerIdentity::OnlyTenant, None).await.map_err(|failure| {
            Failure::failed(format!("the broker in {name} can't be read"))
                .because(&failure)
                .next("see that it runs, then run the same command again")
        })?;

        let dirs = found.list_log_dirs();
        let reading = shell_command!(
            "describe_container; emit_file meta-0 {}",
            dirs.first().cloned().unwrap_or_default().join("meta.properties")
        );
        let script = found.introduce_to(begin_script()).then(reading);
        let output = found.machine.run("read the broker's container", &script).await?;

        let meta = read_log_directory(&output, 0, &PathBuf::new()).ok().and_then(|dir| dir.properties);
        let Some((_, meta)) = meta else {
            return Err(Failure::failed(format!(
                "the first log directory of {name} has no meta.properties that can be read"
            ))
            .next("wait until that broker has started, then run the same command again"));
        };

        let status = output.text("status");
        let read_id =
            |field| status.lines().find_map(|line| line.strip_prefix(field)?.split_whitespace().next()?.parse().ok());
        let unreadable = || {
            Failure::failed(format!("the user of the broker's process in {name} can't be read"))
                .next("wait until that broker has started, then run the same command again")
        };
        let user = read_id("Uid:").ok_or_else(unreadable)?;
        let group = read_id("Gid:").ok_or_else(unreadable)?;
        Ok(Self {
            process: parse_process(&output).with_absolute_paths(),
            id: meta.node_id,
            cluster: meta.cluster_id,
            owner: [user, group],
            host_name: output.text("name"),
            addresses: output
                .text("addresses")
                .lines()
                .filter(|address| !address.starts_with("127."))
                .map(str::to_owned)
                .collect(),
            found,
        })
    }

    /// The name of its pod or its service.
    pub fn name(&self) -> &str {
        &self.found.machine.host
    }

    pub(crate) fn reach_agent(&self) -> AgentHost<'_> {
        AgentHost { found: &self.found, id: self.id, is_in_container: true, java_home: "" }
    }

    /// Whether `host` is a name or an address of this container that the next container may not have.
    pub fn is_passing_host(&self, host: &str, definition: &ContainerDefinition) -> bool {
        self.addresses.iter().any(|address| address == host) || !definition.keeps_name && host == self.host_name
    }

    fn script(&self) -> ShellScript {
        self.found.introduce_to(begin_script()).with("class_path", self.process.abbreviate_class_path())
    }

    pub(crate) async fn call(&self, purpose: &str, command: ShellCommand) -> Result<ScriptOutput, Failure> {
        self.found.machine.run(purpose, &self.script().then(command)).await
    }

    /// What a switch changes in its log directories.
    pub(crate) async fn read_log_files(&self) -> Result<LogFiles, Failure> {
        let dirs = self.found.list_log_dirs();
        let output = self.call("read the files that a switch changes", LogFiles::read(&dirs)).await?;
        LogFiles::parse(&output, &dirs)
    }

    /// Carries out these steps in its container. The broker may keep running, because Kafka reads `meta.properties`
    /// only at its start.
    pub(crate) async fn change(&self, purpose: &str, steps: Vec<MachineStep>) -> Result<(), Failure> {
        let change = MachineChange {
            machine: self.found.machine.clone(),
            script: self.script(),
            purpose: purpose.to_owned(),
            lock: None,
            checks: Vec::new(),
            steps,
        };
        RootShell.apply(change).await.map(drop)
    }

    /// Where it keeps its copy of the metadata log in KRaft mode.
    pub(crate) fn locate_metadata_log(&self) -> PathBuf {
        let configured = self.found.config.get("metadata.log.dir").map(PathBuf::from);
        configured.or_else(|| self.found.list_log_dirs().into_iter().next()).unwrap_or_default().join(PARTITION_DIR)
    }

    /// # Errors
    /// Why its counters can't be read.
    pub async fn read_counters(&self) -> Result<BrokerCounters, MissingFact> {
        parse_counters(&self.call("read the broker's counters", read_metrics()).await.map_err(MissingFact::new)?)
    }

    /// Reads the broker's counters, and all that it has recorded of its clients. `summarize_output` summarizes the log
    /// on its standard output.
    ///
    /// # Errors
    /// The container can't be reached.
    pub(crate) async fn read_clients(
        &self,
        summarize_output: impl Future<Output = Option<String>>,
    ) -> Result<(Result<BrokerCounters, MissingFact>, ClientReading), Failure> {
        let output = self
            .call(
                "read what the broker has recorded of its clients",
                shell_command!("{}; read_refusals", read_metrics()),
            )
            .await?;
        let mut summaries = list_summaries(&output);
        summaries.extend(summarize_output.await);
        let counters = parse_counters(&output);
        let reading = assemble_reading(&output, &counters, &summaries, &self.addresses);
        Ok((counters, reading))
    }

    /// Inspects the broker's disks, and tests whether these addresses can be reached from its container.
    pub async fn inspect(
        &self,
        definition: &ContainerDefinition,
        addresses: &[String],
    ) -> (MachineFacts, Vec<BrokerDir>) {
        let mut facts = MachineFacts::new(self.name(), Some(self.id));
        let dirs = self.found.list_log_dirs();
        let log = self.locate_metadata_log();
        let listings: ShellCommand = dirs
            .iter()
            .enumerate()
            .map(|(number, dir)| shell_command!("list_log_directory {} {}; ", number, dir))
            .collect();
        let inspection = shell_command!(
            "{}list_metadata_log records {1}; inspect_machine {1}; {2}",
            listings,
            log,
            try_ports(addresses)
        );

        let began = SystemTime::now();
        let output = match self.call("inspect the broker's container", inspection).await {
            Ok(output) => output,
            Err(failure) => return (facts.with(describe_failure(&failure)), Vec::new()),
        };
        add_conditions(&mut facts, &output, began);

        let mut listed = Vec::new();
        let mut troubles = Vec::new();
        for (number, dir) in dirs.iter().enumerate() {
            match read_log_directory(&output, number, dir) {
                Ok(dir) => listed.push(BrokerDir { has_metadata_log: false, ..dir }),
                Err(cause) => troubles.push((cause.to_string(), "repair it".to_owned())),
            }
        }

        let configured_dirs = self.found.config.log_dirs();
        for dir in &dirs {
            let path = dir.display();
            let outlives_container =
                configured_dirs.contains(dir) && is_within(&dir.to_string_lossy(), &definition.lasting_mounts);
            if !outlives_container {
                troubles.push((
                    format!("{path} is not on a volume, or log.dirs does not name it by that path, so a new container would not have it"),
                    "don't replace that container: move the data first, as in docs/guides/troubleshooting.md#log_directory-in-a-container".to_owned(),
                ));
            } else if conflicts_with_image_volume(dir, &definition.mounts) {
                troubles.push((
                    format!(
                        "Apache's image puts a volume of its own at {IMAGE_VOLUME}, which would hide or disturb {path}"
                    ),
                    "mount the same volume at /data instead, and change log.dirs to match".to_owned(),
                ));
            }
        }

        if output.has("records") && self.found.config.get("process.roles").is_none() {
            troubles.push(describe_leftover_log(&log, false));
        }
        troubles.extend(BrokerDisks::of(&listed).list_unformatted_dirs());
        facts.faults.extend(troubles.into_iter().map(|(cause, remedy)| MachineFault::LogDirectory { cause, remedy }));
        (facts, listed)
    }

    /// Keeps only those `paths` that will be lost when the container is replaced.
    async fn select_ephemeral(
        &self,
        mut paths: BTreeSet<String>,
        definition: &ContainerDefinition,
    ) -> Result<BTreeSet<String>, Failure> {
        paths.retain(|path| !is_within(path, &definition.lasting_mounts));
        let prepared = Vec::from_iter(paths.iter().filter(|path| is_within(path, &definition.prepared_mounts)));
        if !prepared.is_empty() {
            let arguments: ShellCommand = prepared.iter().map(|path| shell_command!(" {}", path)).collect();
            let listing = shell_command!("read_change_times{}", arguments);
            let output = self.call("find the files that an init container has made", listing).await?;
            for path in list_older_files(&output.text("changed"), &output.text("created")) {
                paths.remove(path);
            }
        }
        Ok(paths)
    }

    /// Reads the files that these texts refer to, and that will be lost when the container is replaced.
    async fn read_named_files(
        &self,
        mut texts: Vec<String>,
        definition: &ContainerDefinition,
    ) -> Result<NamedFiles, Failure> {
        let mut originals = BTreeMap::<String, Vec<u8>>::new();
        let mut too_large = BTreeSet::new();
        // Two rounds are needed, because a JAAS file that is read in the first may refer to a keytab.
        for _ in 0..2 {
            let named =
                texts.iter().flat_map(|text| list_named_paths(text)).filter(|path| !originals.contains_key(*path));
            let paths = self.select_ephemeral(named.map(str::to_owned).collect(), definition).await?;

            let mut reading = shell_command!(":");
            for (number, path) in paths.iter().enumerate() {
                reading += shell_command!("; read_named_file file-{} {}", number, path);
            }
            let output = self.call("read the files that the broker names", reading).await?;

            texts.clear();
            for (number, path) in paths.into_iter().enumerate() {
                if let Some(bytes) = output.bytes(&format!("file-{number}")) {
                    texts.extend(String::from_utf8(bytes.to_vec()).ok().filter(|text| text.contains("LoginModule")));
                    originals.insert(path, bytes.to_vec());
                } else if output.has(&format!("large-file-{number}")) && !is_within(&path, &definition.mounts) {
                    too_large.insert(path);
                }
            }
        }
        Ok(NamedFiles { originals, too_large })
    }

    /// Reads the files that the broker refers to, and derives its launch with the settings `new`. `added` are Java
    /// options to add, and `dropped` are the prefixes of those to drop.
    ///
    /// # Errors
    /// The container can't be reached.
    pub async fn derive_files(
        &self,
        new: &Properties,
        image: &TriedImage,
        definition: &ContainerDefinition,
        [added, dropped]: [&[String]; 2],
    ) -> Result<ContainerFiles, Failure> {
        let options = self
            .process
            .options()
            .into_iter()
            .filter(|option| !dropped.iter().any(|prefix| option.starts_with(prefix)));
        let values = new.iter().chain(self.found.config.written().iter()).map(|(_, value)| value);
        let texts = Vec::from_iter(options.chain(values).map(str::to_owned));
        let NamedFiles { originals, too_large } = self.read_named_files(texts, definition).await?;
        let mut needed_in_image = definition.programs.clone();
        needed_in_image.extend(too_large);

        let (copied, copies) = name_copies(originals);
        let source = &self.found.config_path;
        let is_source_ephemeral = !self.select_ephemeral([source.clone()].into(), definition).await?.is_empty();
        let lasting_source = if is_source_ephemeral { None } else { Some(source.clone()) };

        let mut settings = Properties::new();
        for (key, value) in new.iter() {
            settings = settings.with(key, copied.redirect(value));
        }

        let listeners =
            Vec::from_iter(new.iter().filter(|(key, _)| ["listeners", "advertised.listeners"].contains(key)));
        let passing_name = if definition.keeps_name { None } else { Some(self.host_name.as_str()) };
        let mut added_options = Vec::from_iter(allowed_urls_option(new));
        added_options.extend_from_slice(added);
        let target = ContainerTarget {
            name: self.name(),
            release: &image.release,
            java_version: image.java_version,
            mounts: &definition.mounts,
            supplied: &definition.variables,
            addresses: &self.addresses,
            node_address: definition.node_address.as_deref(),
            passing_name,
            added_options: &added_options,
            dropped_options: dropped,
        };
        let launch = ContainerLaunch::derive(&self.process, &copied, &listeners, &target);

        let mut classes = list_plugins(&self.found.referenced.resolve(new));
        classes.extend(list_login_modules(&self.found.read_jaas().await?));
        Ok(ContainerFiles { settings, launch, copied, lasting_source, copies, needed_in_image, classes })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_init_container_is_told_from_the_entry_point_within_one_second() {
        let changed = "2027-01-05 02:47:00.259620981 +0000\t/of-init\n2027-01-05 02:47:00.800000000 +0000\t/of-entry";
        assert_eq!(list_older_files(changed, "2027-01-05 02:47:00.712544329 +0000"), ["/of-init"]);
        assert!(list_older_files(changed, "").is_empty());
    }
}
