//! The folder `installation`, with a copy of each file that stays on the machines, and a page about them.

use diagnostics::Failure;
use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use launch::{CONFIG_FILE, ENVIRONMENT_FILE};
use metadata_core::id::NodeId;
use metadata_core::shell_command;
use rollout::PARALLEL_MACHINES_MAX;

use crate::hosts::{locate_kafka_unit, locate_starter};
use crate::machine::{RemoteMachine, ShellScript, is_shell_safe};
use crate::setup::MigrationSetup;

pub(super) const FUNCTIONS: &str = include_str!("installation.sh");
const FOLDER: &str = "installation";

/// Writes that folder, and returns the path of the page within the operator's folder.
///
/// # Errors
/// A machine can't be reached, or a file can't be written.
pub async fn save_installation(MigrationSetup { file, folder, .. }: &MigrationSetup) -> Result<String, Failure> {
    let of_brokers = file.brokers.hosts.iter().map(|(id, host)| {
        let (home, starter) = (file.brokers.directory_of(NodeId(*id)), locate_starter(file, NodeId(*id)));
        let reading = shell_command!("read_files {0}/{1} {0}/{2} {3}", home, CONFIG_FILE, ENVIRONMENT_FILE, starter);
        (host.as_str(), ShellScript::new(FUNCTIONS).for_user(file.brokers.user_of(NodeId(*id))).then(reading))
    });
    let of_controllers = file.controllers.members().map(|(id, host)| {
        let own = shell_command!("{} {}", locate_kafka_unit(id), file.controllers.kafka_file(id));
        let reading = shell_command!("read_files {0} $(list_named_files {1} {0})", own, file.controllers.directory);
        (host, ShellScript::new(FUNCTIONS).for_user(&file.controllers.user).then(reading))
    });
    let read = async |(host, script): (_, ShellScript)| {
        let output = RemoteMachine::new(&file.reach, host)?.run("read the files that stay", &script).await?;
        Ok::<_, Failure>((host, output))
    };
    let outputs: Vec<_> =
        stream::iter(of_brokers.chain(of_controllers)).map(read).buffered(PARALLEL_MACHINES_MAX).try_collect().await?;
    let mut rows = std::collections::BTreeSet::new();
    for (host, output) in outputs {
        for line in output.text("files").lines() {
            // A machine must not choose where we write.
            let (path, rights) = line
                .split_once(' ')
                .filter(|(it, _)| it.starts_with('/') && is_shell_safe(it, "/._-+@"))
                .ok_or_else(|| Failure::failed(format!("{host} has answered with an odd path")))?;
            folder.write_nested(&format!("{FOLDER}/{host}{path}"), output.bytes(path).unwrap_or_default())?;
            rows.insert(format!("| {host} | `{path}` | {} |\n", rights.replace(' ', " | ")));
        }
    }
    let page = format!(
        include_str!("page.md"),
        cluster = file.cluster,
        release = file.brokers.release,
        files = String::from_iter(rows),
        user = file.controllers.user,
        data = file.controllers.data_directory
    );
    let name = format!("{FOLDER}/README.md");
    folder.write_nested(&name, page.as_bytes()).map(|()| name)
}
