//! `check` after the point of no return: what still holds on to ZooKeeper, and to the old release.

use std::collections::BTreeSet;

use deployment::machine::{RemoteMachine, ShellScript};
use deployment::setup::{MigrationFile, MigrationSetup};
use diagnostics::Failure;
use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use launch::{ENVIRONMENT_FILE, ServiceUnit, find_old_release, list_mentions};
use metadata_core::foreign_text::ShellCommand;
use metadata_core::id::NodeId;
use metadata_core::shell_command;
use rollout::PARALLEL_MACHINES_MAX;
use terminal::{Shell, VerbOutcome, VerbResult};

use super::files::FUNCTIONS;
use crate::preflight::{CheckArgs, list_znodes_outside_chroot};

/// What needs ZooKeeper and what needs the old release on a broker's machine, in sentences.
async fn inspect_machine(file: &MigrationFile, id: NodeId, host: &str) -> Result<[Vec<String>; 2], Failure> {
    let run = async |call| RemoteMachine::new(&file.reach, host)?.run(&ShellScript::new(FUNCTIONS).then(call)).await;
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
    let of_zookeeper = output.text("users").lines().map(str::to_owned).collect();
    Ok([of_zookeeper, of_release].map(|all: Vec<_>| all.iter().map(|it| format!("{host}: {it}")).collect()))
}

async fn list_other_znodes(setup: &MigrationSetup, shell: &Shell) -> Result<Vec<String>, Failure> {
    let (zookeeper, cluster) = CheckArgs::from_setup(setup.clone()).await?.gather(shell).await?;
    let others = [cluster.facts.zookeeper.foreign_znodes, list_znodes_outside_chroot(&zookeeper).await?].concat();
    Ok(others.iter().map(|it| format!("the znode {it} is not this cluster's")).collect())
}

/// # Errors
/// A broker's machine can't be read.
pub(crate) async fn report_remains(setup: &MigrationSetup, shell: &Shell) -> VerbResult {
    let machines = setup.file.brokers.hosts.iter().filter(|_| setup.file.statefulset.is_none());
    let inspections = machines.map(|(id, host)| inspect_machine(&setup.file, NodeId(*id), host));
    let found: Vec<_> = stream::iter(inspections).buffered(PARALLEL_MACHINES_MAX).try_collect().await?;
    let [mut of_zookeeper, of_release] =
        [0, 1].map(|at| BTreeSet::from_iter(found.iter().flat_map(|it| it[at].clone())));
    let seen = match list_other_znodes(setup, shell).await {
        Ok(others) => {
            of_zookeeper.extend(others);
            "and it has no other program's znodes"
        }
        Err(_) => "but it does not answer, so other programs' znodes were not looked for",
    };
    let describe = |subject: &str, holds: &BTreeSet<String>, why_not: &str, step: &str| match holds.is_empty() {
        true => vec![String::new(), format!("{subject} can go: {why_not}")],
        false => [String::new(), format!("{subject} is still needed:")]
            .into_iter()
            .chain(holds.iter().map(|it| format!("    {it}")))
            .chain([format!("    -> {step}")])
            .collect(),
    };
    let lines = [
        describe(
            "ZooKeeper",
            &of_zookeeper,
            &format!("nothing on the brokers' machines uses it, {seen}"),
            "the cluster itself no longer uses it: move or stop these, then run this again",
        ),
        describe(
            "the old release",
            &of_release,
            "no process, service or cron job on the brokers' machines uses it",
            "one broker at a time: stop it, move these files elsewhere, change those lines, run `systemctl daemon-reload`, and start it. Never delete a folder in log.dirs. Until then leave the link to that release alone",
        ),
    ];
    let lines = match setup.file.statefulset {
        // A pod has nothing of the old image but its init containers, and other pods are not seen.
        Some(_) if of_zookeeper.is_empty() => {
            vec![vec![format!("ZooKeeper can go unless other pods use it: the brokers don't, {seen}")]]
        }
        Some(_) => lines[..1].to_vec(),
        None => lines.to_vec(),
    };
    let outcome =
        VerbOutcome::done().field("holds_on_zookeeper", of_zookeeper).field("holds_on_old_release", of_release);
    Ok(lines.concat().into_iter().fold(outcome, VerbOutcome::add_line))
}
