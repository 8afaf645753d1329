//! The folder `installation`, with a copy of each file that stays on the machines, and a page about them.

use diagnostics::Failure;
use futures::future::try_join_all;
use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use kafka_config::Properties;
use launch::ENVIRONMENT_FILE;
use metadata_core::id::NodeId;
use metadata_core::shell_command;
use rollout::PARALLEL_MACHINES_MAX;

use super::runbook::{InstalledServer, StayingFile, render_runbook};
use crate::hosts::{BrokerHost, ControllerHost, locate_kafka_unit, locate_starter};
use crate::machine::{RemoteMachine, ScriptOutput, ShellScript, is_shell_safe};
use crate::setup::MigrationSetup;

pub(super) const FUNCTIONS: &str = include_str!("installation.sh");
const FOLDER: &str = "installation";

/// Parses a path, an owner, a group and a mode. The runbook's commands use them, so none may contain a shell
/// metacharacter.
fn parse_listed_file(line: &str) -> Option<StayingFile> {
    let words = Vec::from_iter(line.split(' ').map(str::to_owned));
    if !line.starts_with('/') || !words.iter().all(|word| is_shell_safe(word, "/._-+@")) {
        return None;
    }
    let [path, owner, group, mode] = words.try_into().ok()?;
    Some(StayingFile { path, owner, group, mode })
}

/// Writes the files that a machine has reported into the operator's folder.
fn save_copies(setup: &MigrationSetup, host: &str, output: &ScriptOutput) -> Result<Vec<StayingFile>, Failure> {
    let mut files = Vec::new();
    for line in output.text("files").lines() {
        let Some(file) = parse_listed_file(line) else {
            return Err(Failure::failed(format!(
                "{host} has a file whose name or owner can't be written into a command"
            ))
            .why(line)
            .next("rename it, then run the same command again"));
        };
        let content = output.bytes(&file.path).unwrap_or_default();
        setup.folder.write_nested(&format!("{FOLDER}/{host}{}", file.path), content)?;
        files.push(file);
    }
    Ok(files)
}

fn parse_settings(output: &ScriptOutput, name: &str) -> Result<Properties, Failure> {
    Ok(Properties::from_latin1(output.bytes(name).unwrap_or_default())?)
}

async fn save_broker(setup: &MigrationSetup, id: NodeId) -> Result<InstalledServer, Failure> {
    let file = &setup.file;
    let broker = BrokerHost::read(file, id).await?;
    let config = file.brokers.kraft_config_of(id);
    let reading = shell_command!(
        "read_files {} {}/{} {}; emit_file old {}; echo \"$user\" | emit server-user",
        config,
        file.brokers.directory_of(id),
        ENVIRONMENT_FILE,
        locate_starter(file, id),
        file.brokers.config_of(id)
    );
    let script = ShellScript::new(FUNCTIONS).for_user(file.brokers.user_of(id)).then(reading);
    let output = RemoteMachine::new(&file.reach, broker.host())?.run("read the files that stay", &script).await?;
    let user = output.text("server-user");
    Ok(InstalledServer {
        id,
        host: broker.host().to_owned(),
        user: if is_shell_safe(&user, "._-@") { user } else { file.brokers.user_of(id).to_owned() },
        java_home: broker.java().map(|java| java.home).unwrap_or_default(),
        settings: parse_settings(&output, &config)?,
        old_settings: parse_settings(&output, "old").unwrap_or_default(),
        logs_allowed_operations: false,
        files: save_copies(setup, broker.host(), &output)?,
    })
}

async fn save_controller(setup: &MigrationSetup, controller: &ControllerHost<'_>) -> Result<InstalledServer, Failure> {
    let controllers = &setup.file.controllers;
    let id = controller.id;
    let config = controllers.kafka_file(id);
    let main_files = shell_command!("{} {}", locate_kafka_unit(id), config);
    let reading = shell_command!("read_files {0} $(list_named_files {1} {0})", main_files, controllers.directory);
    let script = ShellScript::new(FUNCTIONS).for_user(&controllers.user).then(reading);
    let output =
        RemoteMachine::new(&setup.file.reach, controller.host())?.run("read the files that stay", &script).await?;
    let logging_file = format!("{}/log4j2.properties", controllers.directory);
    Ok(InstalledServer {
        id,
        host: controller.host().to_owned(),
        user: controllers.user.clone(),
        java_home: controller.find_release().await?.java_home().to_owned(),
        settings: parse_settings(&output, &config)?,
        old_settings: Properties::new(),
        logs_allowed_operations: output.text(&logging_file).contains("kafka.authorizer.logger"),
        files: save_copies(setup, controller.host(), &output)?,
    })
}

/// Writes the folder `installation`, and returns the path of the runbook within the operator's folder.
///
/// # Errors
/// A machine can't be reached, or a file can't be written.
pub async fn save_installation(setup: &MigrationSetup) -> Result<String, Failure> {
    let hosts = ControllerHost::list_all(&setup.file)?;
    let of_brokers = stream::iter(setup.file.brokers.hosts.keys()).map(|id| save_broker(setup, NodeId(*id)));
    let (brokers, controllers) = tokio::try_join!(
        of_brokers.buffered(PARALLEL_MACHINES_MAX).try_collect::<Vec<_>>(),
        try_join_all(hosts.iter().map(|host| save_controller(setup, host)))
    )?;
    let name = format!("{FOLDER}/README.md");
    setup.folder.write_nested(&name, render_runbook(&setup.file, &brokers, &controllers).as_bytes())?;
    Ok(name)
}
