//! What still holds on to ZooKeeper, and to the old release, after the point of no return.

use std::collections::BTreeSet;

use diagnostics::Failure;
use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use launch::{ENVIRONMENT_FILE, ServiceUnit, find_old_release, list_mentions};
use metadata_core::foreign_text::ShellCommand;
use metadata_core::id::NodeId;
use metadata_core::shell_command;
use rollout::PARALLEL_MACHINES_MAX;

use super::files::FUNCTIONS;
use crate::machine::{RemoteMachine, ShellScript};
use crate::setup::MigrationFile;

/// What on the brokers' machines needs the old world, in sentences that begin with the machine.
#[derive(Debug, Clone, Default)]
pub struct MachineHolds {
    /// What uses ZooKeeper.
    pub on_zookeeper: BTreeSet<String>,
    /// What uses the old release of Kafka.
    pub on_old_release: BTreeSet<String>,
}

async fn inspect_machine(file: &MigrationFile, id: NodeId, host: &str) -> Result<MachineHolds, Failure> {
    let run = async |call| {
        let script = ShellScript::new(FUNCTIONS).for_user(file.brokers.user_of(id)).then(call);
        RemoteMachine::new(&file.reach, host)?.run("find what still needs ZooKeeper or the old release", &script).await
    };
    let (service, home) = (file.brokers.service_of(id).unwrap_or_default(), file.brokers.directory_of(id));
    let ports: BTreeSet<u16> =
        file.zookeeper_servers().iter().filter_map(|it| it.rsplit(':').next()?.parse().ok()).collect();
    let ports: ShellCommand = ports.iter().map(|it| shell_command!(" {}", format!("{it:04X}"))).collect();
    let output =
        run(shell_command!("list_zookeeper_users{} | emit users; read_launch_files {} {}", ports, service, home))
            .await?;
    let environment = output.text(&format!("{home}/{ENVIRONMENT_FILE}"));
    let of_release = match find_old_release(&environment).as_slice() {
        [] => vec!["its folder is not known, so look for yourself".to_owned()],
        folders => {
            let listing = output.text("files");
            let files = listing.lines().filter_map(|it| it.split(' ').next()).map(|path| (path, output.text(path)));
            let unit = ServiceUnit::parse_with_ours(&service, &output.text("unit")).render_settings();
            let place = format!("{service} or its drop-in {}", launch::DROP_IN);
            let named = files.chain([(place.as_str(), unit)]).flat_map(|(path, text)| {
                list_mentions(&text, folders).into_iter().map(move |it| format!("{it} in {path}"))
            });
            let all: ShellCommand =
                folders.iter().map(|it| shell_command!("list_release_users {} {}; ", service, it)).collect();
            let users = run(shell_command!("{{ {}}} | emit users", all)).await?;
            named.chain(users.text("users").lines().map(str::to_owned)).collect()
        }
    };
    let on_zookeeper = output.text("users").lines().map(|user| format!("{host}: {user}")).collect();
    let on_old_release = of_release.iter().map(|user| format!("{host}: {user}")).collect();
    Ok(MachineHolds { on_zookeeper, on_old_release })
}

/// Inspects the machines of all brokers.
///
/// # Errors
/// One can't be read.
pub async fn find_holds(file: &MigrationFile) -> Result<MachineHolds, Failure> {
    let inspections = file.brokers.hosts.iter().map(|(id, host)| inspect_machine(file, NodeId(*id), host));
    let found: Vec<_> = stream::iter(inspections).buffered(PARALLEL_MACHINES_MAX).try_collect().await?;
    let mut all = MachineHolds::default();
    for holds in found {
        all.on_zookeeper.extend(holds.on_zookeeper);
        all.on_old_release.extend(holds.on_old_release);
    }
    Ok(all)
}
