//! Finds what still depends on ZooKeeper or on the old release after the point of no return. Each such dependency is a
//! "hold".

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use diagnostics::Failure;
use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use kafka_config::{BrokerConfig, Properties};
use launch::{
    BrokerService, CONFIG_FILE, ENVIRONMENT_FILE, ProcessContext, ServiceUnit, find_old_release, judge_start_hooks,
    list_paths,
};
use metadata_core::foreign_text::ShellCommand;
use metadata_core::id::NodeId;
use metadata_core::shell_command;
use rollout::PARALLEL_MACHINES_MAX;
use serde::Serialize;

use super::files::FUNCTIONS;
use crate::machine::{RemoteMachine, ScriptOutput, ShellScript, encode};
use crate::setup::MigrationFile;

/// The result of a search for what still needs ZooKeeper or the old release, as sentences for the operator. An empty
/// result only speaks for the places that were searched.
#[derive(Debug, Clone, Default, Serialize)]
pub struct HoldSearch {
    /// The dependencies that were found.
    pub holds: BTreeSet<String>,
    /// Possible dependencies that could not be judged.
    pub unjudged: BTreeSet<String>,
    /// The places that were searched.
    pub searched: BTreeSet<String>,
}

impl HoldSearch {
    fn merge(&mut self, other: Self) {
        self.holds.extend(other.holds);
        self.unjudged.extend(other.unjudged);
        self.searched.extend(other.searched);
    }
}

/// What on the brokers' machines still needs ZooKeeper or the old release.
#[derive(Debug, Clone, Default)]
pub struct MachineHolds {
    /// What uses ZooKeeper.
    pub on_zookeeper: HoldSearch,
    /// What uses the old release of Kafka.
    pub on_old_release: HoldSearch,
}

/// The variables that a service gets at its next start. Those in an `EnvironmentFile` override those in the unit.
fn parse_variables(output: &ScriptOutput) -> ProcessContext {
    let of_unit = shlex::split(&output.text("variables")).unwrap_or_default();
    let of_files = output.text("variable-files");
    let mut context = ProcessContext::default();
    for assignment in of_unit.iter().map(String::as_str).chain(of_files.lines()) {
        if let Some((name, value)) = assignment.trim().split_once('=')
            && !name.starts_with('#')
        {
            context.environment.insert(name.to_owned(), value.trim_matches(['"', '\'']).to_owned());
        }
    }
    context
}

/// Searches one broker's machine for holds.
struct HoldInspector<'a> {
    file: &'a MigrationFile,
    id: NodeId,
    host: &'a str,
    /// The name of the broker's service; empty without systemd.
    service: String,
}

impl HoldInspector<'_> {
    async fn call(&self, command: ShellCommand) -> Result<ScriptOutput, Failure> {
        let script = ShellScript::new(FUNCTIONS).for_user(self.file.brokers.user_of(self.id)).then(command);
        let machine = RemoteMachine::new(&self.file.reach, self.host)?;
        machine.run("find what still needs ZooKeeper or the old release", &script).await
    }

    async fn read_service(&self, launch_files: &ScriptOutput) -> Result<BrokerService, Failure> {
        let unit = ServiceUnit::parse_with_ours(&self.service, &launch_files.text("unit"));
        let supplied = parse_variables(launch_files);
        let in_force = unit.render_settings();
        let programs = Vec::from_iter(unit.list_programs().into_iter().filter(|program| in_force.contains(program)));

        // `:` does nothing, so that each further command can begin with a semicolon.
        let mut reading = shell_command!(":");
        for (number, program) in programs.iter().enumerate() {
            reading += shell_command!("; read_script script-{} {}", number, program);
        }
        let output = self.call(reading).await?;

        let mut scripts = BTreeMap::new();
        for (number, program) in programs.into_iter().enumerate() {
            scripts.insert(program, output.text(&format!("script-{number}")));
        }
        Ok(BrokerService { unit, supplied, scripts, stop_timeout_seconds: None, has_neighbours: false })
    }

    fn search_for_zookeeper(&self, launch_files: &ScriptOutput, service: &BrokerService) -> HoldSearch {
        let Self { host, service: name, .. } = self;
        let mut search = HoldSearch::default();
        search.holds.extend(launch_files.text("clients").lines().map(|client| format!("{host}: {client}")));
        search.searched.insert("the open connections on the brokers' machines".to_owned());
        if name.is_empty() {
            search.unjudged.insert(format!("{host}: what starts the broker, because it has no service"));
            return search;
        }

        let hooks = judge_start_hooks(service, &self.file.zookeeper_servers());
        search.holds.extend(hooks.needing_zookeeper.iter().map(|hook| format!("{host}: {hook} of {name} mentions it")));
        search.unjudged.extend(hooks.unknown.iter().map(|hook| format!("{host}: what {hook} of {name} does")));
        search
            .searched
            .insert("the brokers' services, with their dependencies, commands, scripts and variables".to_owned());
        search
    }

    /// Each text that decides how the broker starts, with its variables expanded, by the name of its place.
    fn list_launch_texts(&self, launch_files: &ScriptOutput, service: &BrokerService) -> Vec<(String, String)> {
        let home = self.file.brokers.directory_of(self.id);
        let mut texts = vec![
            (format!("{home}/{CONFIG_FILE}"), launch_files.text("settings")),
            (format!("{home}/{ENVIRONMENT_FILE}"), launch_files.text("environment")),
            (format!("{home}/{}", launch::LAUNCHER), launch_files.text("launcher")),
            (format!("{} or one of its drop-ins", self.service), service.unit.render_settings()),
            (format!("an EnvironmentFile of {}", self.service), launch_files.text("variable-files")),
        ];
        texts.extend(service.scripts.clone());
        for (_, text) in &mut texts {
            *text = service.supplied.expand(text);
        }
        texts
    }

    /// The output has three sections. `targets` says where the paths in `texts` lead, `links` has the symbolic links in
    /// the new release and in `log_dirs`, and `dependents` is whatever uses one of `old_folders`.
    async fn follow_paths(
        &self,
        texts: &[(String, String)],
        log_dirs: &[PathBuf],
        old_folders: &[&str],
    ) -> Result<ScriptOutput, Failure> {
        let named =
            String::from_iter(texts.iter().flat_map(|(_, text)| list_paths(text)).map(|path| format!("{path}\n")));
        let log_dirs: ShellCommand = log_dirs.iter().map(|dir| shell_command!(" {}", dir)).collect();
        let mut list_dependents = ShellCommand::default();
        for folder in old_folders {
            list_dependents += shell_command!("list_release_users {} {}; ", self.service, folder);
        }

        let mut reading = shell_command!("follow_paths {} | emit targets; ", encode(named));
        reading += shell_command!("follow_links {}{} | emit links; ", self.file.brokers.release, log_dirs);
        reading += shell_command!("{{ {} }} | emit dependents", list_dependents);
        self.call(reading).await
    }

    async fn search_for_old_release(
        &self,
        launch_files: &ScriptOutput,
        service: &BrokerService,
    ) -> Result<HoldSearch, Failure> {
        let host = self.host;
        let mut search = HoldSearch::default();
        let environment = launch_files.text("environment");
        let folders = find_old_release(&environment);
        if folders.is_empty() {
            search.unjudged.insert(format!("{host}: everything, because the folder of the old release is not known"));
            return Ok(search);
        }

        let texts = self.list_launch_texts(launch_files, service);
        let mut log_dirs = Vec::new();
        if let Some(Ok(settings)) = launch_files.bytes("settings").map(Properties::from_latin1) {
            log_dirs = BrokerConfig::from(settings).log_dirs();
        } else {
            search.unjudged.insert(format!("{host}: its log directories, because {CONFIG_FILE} can't be read"));
        }
        let output = self.follow_paths(&texts, &log_dirs, &folders).await?;

        let is_old = |path: &str| folders.iter().any(|folder| Path::new(path).starts_with(folder));
        let targets = output.text("targets");
        let targets = BTreeMap::from_iter(targets.lines().filter_map(|line| line.split_once('\t')));
        for (place, text) in &texts {
            for path in list_paths(text) {
                if is_old(path) {
                    search.holds.insert(format!("{host}: {path} in {place}"));
                } else if let Some(target) = targets.get(path)
                    && is_old(target)
                {
                    search.holds.insert(format!("{host}: {path} in {place} leads to {target}"));
                }
            }
        }

        for (link, target) in output.text("links").lines().filter_map(|line| line.split_once('\t')) {
            if is_old(target) && !is_old(link) {
                search.holds.insert(format!("{host}: {link} leads to {target}"));
            }
        }
        search.holds.extend(output.text("dependents").lines().map(|dependent| format!("{host}: {dependent}")));

        search.searched.extend([
            "the paths in each broker's file, service, scripts and variables, and where their links lead".to_owned(),
            "the links in its log directories and in the new release".to_owned(),
            "the open files, the services and the cron jobs on the brokers' machines".to_owned(),
        ]);
        Ok(search)
    }

    async fn inspect(&self) -> Result<MachineHolds, Failure> {
        let servers = self.file.zookeeper_servers();
        let ports: BTreeSet<u16> =
            servers.iter().filter_map(|server| server.rsplit(':').next()?.parse().ok()).collect();
        // `/proc/net/tcp` has ports in hexadecimal.
        let ports: ShellCommand = ports.iter().map(|port| shell_command!(" {}", format!("{port:04X}"))).collect();
        let home = self.file.brokers.directory_of(self.id);
        let reading =
            shell_command!("list_zookeeper_users{} | emit clients; read_launch_files {} {}", ports, self.service, home);
        let launch_files = self.call(reading).await?;

        let service = self.read_service(&launch_files).await?;
        Ok(MachineHolds {
            on_zookeeper: self.search_for_zookeeper(&launch_files, &service),
            on_old_release: self.search_for_old_release(&launch_files, &service).await?,
        })
    }
}

/// Inspects the machines of all brokers.
///
/// # Errors
/// One can't be read.
pub async fn find_holds(file: &MigrationFile) -> Result<MachineHolds, Failure> {
    let inspect = async |(id, host): (&i32, &String)| {
        let id = NodeId(*id);
        HoldInspector { file, id, host, service: file.brokers.service_of(id).unwrap_or_default() }.inspect().await
    };
    let found: Vec<_> =
        stream::iter(&file.brokers.hosts).map(inspect).buffered(PARALLEL_MACHINES_MAX).try_collect().await?;
    let mut all = MachineHolds::default();
    for holds in found {
        all.on_zookeeper.merge(holds.on_zookeeper);
        all.on_old_release.merge(holds.on_old_release);
    }
    Ok(all)
}
