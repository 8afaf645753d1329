//! `zk2kraft plan`: every step of the migration of one cluster, with its commands.

use std::path::{Path, PathBuf};

use checks::ControllerRole;
use controller::failure::Failure;
use controller::hand_over::HandedOver;
use metadata_core::record::ZkMigrationState;
use metadata_core::shell_command;

use super::output::Output;
use super::preflight::{self, Examined};
use super::{status, watch};
use crate::cli::{Outcome, Shell, VerbResult, fields_of};
use crate::fleet::{ControllersArgs, Place, REACH};
use crate::plan::{Choices, Known, Reached, Runbook};
use crate::report::runbook_page;

#[derive(clap::Args)]
pub struct Args {
    #[command(flatten)]
    pub(super) examined: preflight::Args,

    #[command(flatten)]
    night: NightArgs,

    /// Once the controllers run, their data directory, as for `status`: mark the steps that are done
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,

    /// How to run a program on another machine; {host} stands for its name in --data-dir
    #[arg(long, value_name = "COMMAND", default_value = REACH, requires = "data_dir")]
    reach: String,

    /// Write the plan into this HTML file, for a change board; or - for standard output
    #[arg(long, value_name = "FILE")]
    to: Option<PathBuf>,
}

/// What only the operator knows about the night.
#[derive(clap::Args)]
pub(super) struct NightArgs {
    /// What you call the cluster, for the heading
    #[arg(long, value_name = "NAME")]
    pub(super) name: Option<String>,

    /// The controllers' machines, one for each of --node-ids, unless zk2kraft.toml has them
    #[arg(long, value_name = "HOST,..", value_delimiter = ',')]
    machines: Vec<String>,

    /// How many minutes the restart of a broker takes, until all its replicas are in sync
    #[arg(long, value_name = "MINUTES", default_value_t = 8)]
    restart_minutes: u16,

    /// Plan to restart up to this many brokers of one rack at the same time
    #[arg(long, value_name = "COUNT", default_value_t = 1)]
    at_once: usize,
}

impl NightArgs {
    /// What is known before the cluster was looked at.
    ///
    /// # Errors
    /// There are not as many machines as controllers, or their file can't be read.
    pub(super) fn known(&self, args: &preflight::Args) -> Result<Known, Failure> {
        let ids = args.node_ids();
        let machines = match self.machines.len() {
            0 => (1..=ids.len()).map(|number| format!("controller{number}")).collect(),
            count if count == ids.len() => self.machines.clone(),
            count => {
                return Err(Failure::usage(format!("there are {count} machines for {} controllers", ids.len()))
                    .next("name as many in --machines as in --node-ids"));
            }
        };
        let choices = args.choices()?;
        let in_file = choices
            .file
            .as_ref()
            .map(|file| file.controllers.members().map(|(id, host)| (id.0, host.to_owned())).collect());
        let choices = Choices {
            controllers: in_file.unwrap_or_else(|| ids.iter().copied().zip(machines).collect()),
            at_once: self.at_once,
            restart_minutes: self.restart_minutes.into(),
            ..choices
        };
        Ok(Known { choices, ..Known::default() })
    }
}

pub(crate) async fn run(args: Args, shell: &Shell) -> VerbResult {
    let output = args.to.as_deref().map(|to| Output::begin(to, shell)).transpose()?;
    let mut known = args.night.known(&args.examined)?;
    let mut cluster_id = match &args.data_dir {
        Some(data_dir) => Some(ask_controllers(&mut known, data_dir, &args.reach).await?),
        None => None,
    };
    // Until the finalization ZooKeeper has all metadata, and the brokers that are still to be restarted.
    if known.reached < Reached::Finalized {
        let Examined { cluster, findings, .. } = preflight::examine(&args.examined, shell).await?;
        match cluster_id.replace(cluster.summary.cluster_id.clone()) {
            Some(other) if other != cluster.summary.cluster_id => {
                return Err(Failure::failed("the controllers and ZooKeeper belong to different clusters")
                    .why(format!("these are {other} and {}", cluster.summary.cluster_id))
                    .next("check --data-dir and --zookeeper"));
            }
            None if matches!(cluster.facts.zookeeper.traces.role, Some(ControllerRole::KRaft(_))) => {
                return Err(Failure::usage(
                    "a migration of this cluster has begun, and only its controllers know how far it is",
                )
                .next("add --data-dir, as for `status`"));
            }
            _ => known = known.seeing(&cluster, &findings),
        }
    }
    let runbook = Runbook::of(&known);
    let outcome = Outcome::done().fields(fields_of(&runbook)).field("cluster_id", &cluster_id);
    let title = format!("From ZooKeeper to KRaft: the plan for {}", args.night.name.or(cluster_id).unwrap_or_default());
    let Some(output) = output else { return Ok(runbook.lines().into_iter().fold(outcome.say(title), Outcome::say)) };
    let outcome = outcome.say(format!("the plan is {output}"));
    output.write(&runbook_page(&title, &runbook), outcome, shell)
}

/// Adds how far the controllers are. Returns the id of their cluster.
async fn ask_controllers(known: &mut Known, data_dir: &Path, reach: &str) -> Result<String, Failure> {
    let controllers = ControllersArgs { data_dir: data_dir.to_owned(), reach: reach.to_owned(), from_file: None };
    let leader = controllers.leader().await?;
    let status = status::of_one(&leader).await?.report;
    known.reached = match &leader {
        _ if status.process.is_none() && watch::is_rolled_back(&controllers)? => Reached::Nothing,
        Place::Here(dir) if HandedOver::is_given(dir) => Reached::HandedOver,
        _ if status.zookeeper_may_go => Reached::Finalized,
        _ if status.migration_state == ZkMigrationState::Migration.to_string() => Reached::DualWrite,
        _ if status.process.is_some() => Reached::Controllers,
        _ => Reached::Nothing,
    };
    if known.reached >= Reached::DualWrite {
        // After the finalization ZooKeeper is not asked which of them run, and none can.
        known.away.clone_from(&status.modes.remaining);
        known.modes = status.modes;
    }
    known.is_taking_over = status.taking_over;
    known.lacks_controllers = status.quorum.is_some_and(|quorum| !quorum.out_of_step().is_empty());
    known.choices.controllers_flags = shell_command!(" --data-dir {}", data_dir);
    if reach != REACH {
        known.choices.controllers_flags += shell_command!(" --reach {}", reach);
    }
    Ok(status.cluster_id)
}
