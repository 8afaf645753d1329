//! `zk2kraft tool voter`: adds voters to the metadata quorum, and removes them.

use std::path::PathBuf;

use clap::Subcommand;
use control_protocol::{ControlRequest, MemberReport, QuorumReport, ask};
use data_directory::data_dir::not_running;
use deployment::fleet::find_leader_dir;
use diagnostics::Failure;
use kafka_config::{ConfigError, QuorumVoters, parse_host_port};
use metadata_core::id::NodeId;
use terminal::wording::describe_quorum;
use terminal::{VerbOutcome, VerbResult};

#[derive(clap::Args)]
pub struct VoterArgs {
    /// The directory of a running controller
    #[arg(long, global = true, value_name = "DIR")]
    data_dir: Option<PathBuf>,

    #[command(subcommand)]
    what: VoterCommand,
}

#[derive(Subcommand)]
enum VoterCommand {
    /// Add a running controller that waits to be added: it copies the log first, then votes
    Add {
        /// The controller's id and address
        #[arg(value_name = "ID@HOST:PORT", value_parser = parse_single_voter)]
        voter: (NodeId, String),
    },
    /// Remove a controller; it must not be started again on its data directory
    Remove {
        /// The controller's id
        #[arg(value_name = "ID")]
        id: i32,
    },
}

fn parse_single_voter(text: &str) -> Result<(NodeId, String), ConfigError> {
    let voters: QuorumVoters = text.parse()?;
    let mut voters = voters.0.into_iter();
    match (voters.next(), voters.next()) {
        (Some((id, address)), None) => Ok((id, parse_host_port(&address)?)),
        _ => Err(ConfigError::new("name one controller at a time")),
    }
}

impl VoterCommand {
    fn request(self) -> ControlRequest {
        match self {
            Self::Add { voter: (id, address) } => ControlRequest::AddVoter { id: id.0, address },
            Self::Remove { id } => ControlRequest::RemoveVoter { id },
        }
    }
}

pub(crate) async fn run(args: VoterArgs) -> VerbResult {
    let data_dir = args.data_dir.ok_or_else(|| {
        Failure::usage("no controller is named").next("add --data-dir DIR, the directory of a running controller")
    })?;
    let data_dir = find_leader_dir(&data_dir).await?;
    let request = args.what.request();
    let report: Option<QuorumReport> = ask(&data_dir, &request, |_| {}).await?;
    let report = report.ok_or_else(|| not_running(&data_dir))?;
    Ok(conclude(&request, &report))
}

fn conclude(request: &ControlRequest, report: &QuorumReport) -> VerbOutcome {
    let voters = |members: &[MemberReport]| {
        let ids: Vec<_> = members.iter().filter(|it| it.voter).map(|it| it.id.to_string()).collect();
        ids.join(", ")
    };
    let done = match request {
        ControlRequest::AddVoter { id, .. } => format!("controller {id} is a voter now"),
        ControlRequest::RemoveVoter { id } => format!("controller {id} was removed"),
        _ => String::new(),
    };
    let outcome = VerbOutcome::done().add_line(format!("{done}; the voters are {}", voters(&report.members)));
    let outcome = describe_quorum(report).into_iter().fold(outcome, VerbOutcome::add_line);
    outcome.fields(terminal::fields_of(report))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_voter_is_named_at_a_time() {
        assert_eq!(parse_single_voter("3003@h:1").unwrap(), (NodeId(3003), "h:1".to_owned()));
        for wrong in ["3003", "3003@h", "3003@h:1,3004@h:2", ""] {
            assert!(parse_single_voter(wrong).is_err(), "{wrong:?}");
        }
    }
}
