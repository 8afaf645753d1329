//! `zk2kraft step next`: shows which broker can be restarted into KRaft mode now, and writes its new configuration.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use checks::Code;
use control_protocol::roll::{RestartBaseline, RollQuestion, RollReport, RollStage, refuse_concurrent_restart};
use control_protocol::{ControlRequest, operator};
use deployment::fleet::{ControllerTarget, ControllersArgs};
use deployment::hosts::BrokerHost;
use deployment::restart::disks::BrokerDisks;
use deployment::restart::prepare::{PreparedConfig, RestartGate, RestartOptions, describe_need_of_agent};
use deployment::setup::MigrationFile;
use diagnostics::{Failure, OperatorAction};
use kafka_config::{BrokerConfig, Properties};
use metadata_core::id::NodeId;
use rollout::roll::{NOT_REGISTERED, no_such_broker};
use rollout::wording::too_few_replicas;
use terminal::{Shell, VerbOutcome, VerbResult, fields_of};
use tokio::time::{Instant, sleep};

use super::output::OutputTarget;
use crate::cli::AcceptArgs;

#[derive(clap::Args)]
pub struct NextArgs {
    #[command(flatten)]
    pub(super) controllers: ControllersArgs,
    /// A broker's current configuration file: check this broker, and write its configuration for KRaft mode
    #[arg(long, value_name = "FILE", requires = "write")]
    broker_config: Option<PathBuf>,
    /// Where to write the new configuration, or - for standard output. Only you can read the file, because it may
    /// contain passwords
    #[arg(long, value_name = "FILE", requires = "broker_config")]
    write: Option<PathBuf>,
    /// The folder of the Kafka release that the broker will run: have its own classes check the new configuration
    #[arg(long, value_name = "DIR", requires = "broker_config")]
    kafka: Option<PathBuf>,
    #[command(flatten)]
    accept: AcceptArgs,
}

/// The verdict on the clients takes 90 s if a transaction hangs.
const VERDICT_TIMEOUT: Duration = Duration::from_secs(180);
const VERDICT_POLL: Duration = Duration::from_millis(500);

/// The report, once it waits for more than the verdict on the clients, or for nothing.
async fn await_verdict(leader: &ControllerTarget, question: &RollQuestion) -> Result<RollReport, Failure> {
    let deadline = Instant::now() + VERDICT_TIMEOUT;
    loop {
        let roll: RollReport = leader.ask(&ControlRequest::Roll(question.clone())).await?;
        let is_due = roll.waiting_for.is_empty() && roll.permitted.is_empty() && roll.clients.faults.is_empty();
        if !is_due || roll.clients.awaited.is_empty() || Instant::now() > deadline {
            return Ok(roll);
        }
        sleep(VERDICT_POLL).await;
    }
}

pub(crate) async fn run(mut args: NextArgs, shell: &Shell) -> VerbResult {
    let accepted = args.accept.with_file(args.controllers.from_file.as_deref());
    args.controllers.from_file.iter_mut().for_each(|file| file.accept.clone_from(&accepted));
    let leader = args.controllers.find_leader().await?;
    let asked_for = args.broker_config.as_deref().map(read).transpose()?;
    let min_in_sync = asked_for.as_ref().and_then(|(_, config)| config.min_in_sync());
    let question = RollQuestion {
        min_in_sync,
        among: asked_for.iter().map(|(id, _)| id.0).collect(),
        accepted,
        ..RollQuestion::default()
    };
    let roll = await_verdict(&leader, &question).await?;
    let choice = choose(&roll, asked_for.as_ref().map(|(id, _)| *id))?;
    if matches!(choice, NextChoice::Restart(_)) {
        check_no_other_restarts(&roll, &operator())?;
        roll.clients.check()?;
    }
    let (broker, message) = match choice {
        NextChoice::Restart(id) => (Some(id), format!("broker {id} can be restarted into KRaft mode now")),
        NextChoice::Start(id) => (Some(id), format!("broker {id} is down, and can be started in KRaft mode now")),
        NextChoice::InKraftMode(id) => (None, format!("broker {id} is already in KRaft mode: nothing was written")),
        NextChoice::AllInKraftMode => (
            None,
            "every broker is in KRaft mode: run `step verify`, then `step finalize`, to end the migration".to_owned(),
        ),
    };
    let outcome = VerbOutcome::done().fields(fields_of(&roll)).field("broker", broker.map(|id| id.0));
    let Some(id) = broker else { return Ok(outcome.add_line(message)) };
    let before: RestartBaseline = leader.ask(&ControlRequest::BeforeRestart { broker: id.0 }).await?;
    let output = args.write.as_deref().map(|path| OutputTarget::begin(path, shell).map(|it| (path, it))).transpose()?;
    let options = RestartOptions { kafka: args.kafka.as_deref(), accepted: question.accepted.clone() };
    let (file, given) = (args.controllers.from_file.as_deref(), asked_for.as_ref().map(|(_, old)| old));
    let (new, remarks) = pass_gate(id, &before, options, file, given).await?;
    let outcome =
        remarks.into_iter().chain(before.old_release.map(describe_need_of_agent)).fold(outcome, VerbOutcome::add_line);
    let Some((new, (path, output))) = new.zip(output) else { return Ok(outcome.add_line(message)) };
    leader.ask::<()>(&ControlRequest::AllowRestart { question, by: operator(), valid_for: None }).await?;
    let message = format!("{message}; its new configuration is {output}");
    output.write(&new.text(), outcome.add_line(message).field("written", path.display().to_string()), shell)
}

/// Takes a broker through the gate with all that can be seen of it. Returns its new configuration, if its present one is known, and
/// the remarks.
async fn pass_gate(
    id: NodeId,
    before: &RestartBaseline,
    options: RestartOptions<'_>,
    file: Option<&MigrationFile>,
    given: Option<&BrokerConfig>,
) -> Result<(Option<Properties>, Vec<String>), Failure> {
    let gate = RestartGate::new(id, before, options);
    let PreparedConfig { new, mut remarks } = match (file, given) {
        // A trial of the image takes a pod, and a verb that only looks creates none.
        (Some(file), None) if file.statefulset.is_some() => {
            let remark = "its pod was not inspected: `zk2kraft migrate` does that, and restarts it";
            return Ok((None, vec![remark.to_owned()]));
        }
        (Some(file), Some(_)) if file.statefulset.is_some() => {
            return Err(Failure::usage("--broker-config is for a broker on a machine, and this one is in a pod")
                .next(format!("run `zk2kraft migrate --brokers {id}`")));
        }
        (Some(file), _) => {
            let or_else = "or name the controllers with --data-dir, and check the broker's machine yourself";
            let host = BrokerHost::read(file, id).await.map_err(|failure| failure.next(or_else))?;
            let host = host.with_agent(before.old_release.is_some());
            gate.pass_on_machine(file, &host, given.unwrap_or(host.config())).await?
        }
        (None, Some(old)) => gate.pass_with_file(old).await?,
        (None, None) => return Ok((None, gate.pass_without_file()?)),
    };
    if !before.replicas_to_check.is_empty() && BrokerConfig::from(new.clone()).log_dirs().len() > 1 {
        remarks.push(format!(
            "don't move replicas between the disks of broker {id} before its restart, because KRaft mode would set them aside"
        ));
    }
    Ok((Some(new), remarks))
}

#[derive(Debug, PartialEq, Eq)]
enum NextChoice {
    /// This broker can be restarted into KRaft mode.
    Restart(NodeId),
    /// This broker is down. It can be started in KRaft mode while others are missing, because that takes no replica
    /// offline.
    Start(NodeId),
    /// Nothing to do: the named broker already runs in KRaft mode.
    InKraftMode(NodeId),
    /// Nothing to do: all brokers run in KRaft mode.
    AllInKraftMode,
}

fn choose(roll: &RollReport, asked_for: Option<NodeId>) -> Result<NextChoice, Failure> {
    const NONE_NOW: &str = "no broker can be restarted now";
    let blocked = || Failure::blocked(NONE_NOW);
    let not_registered = |ids: &[i32]| {
        let reasons = ids.iter().map(|id| format!("broker {id} {NOT_REGISTERED}"));
        blocked().whys(reasons).next("see `status` for the reason")
    };
    roll.direction.require(control_protocol::roll::RollDirection::Forward)?;
    roll.check_nothing_lost()?;
    roll.check_none_vanished(&BTreeSet::new(), 1)?;
    match asked_for.map(|id| (id, roll.stage_of(id.0))) {
        Some((id, RollStage::Unknown)) => return Err(no_such_broker(id.0, roll)),
        Some((id, RollStage::NotRegistered)) => return Err(not_registered(&[id.0])),
        Some((id, RollStage::InKraftMode)) => return Ok(NextChoice::InKraftMode(id)),
        Some((id, RollStage::Away)) => return roll.check_start(id.0).map(|()| NextChoice::Start(id)),
        Some((_, RollStage::InZooKeeperMode)) => {}
        None if !roll.remaining.is_empty() => {}
        None if !roll.not_registered.is_empty() => return Err(not_registered(&roll.not_registered)),
        // A broker may have died since.
        None if !roll.waiting_for.is_empty() => {}
        None => return Ok(NextChoice::AllInKraftMode),
    }
    roll.check_compared(|_| true)?;
    if !roll.waiting_for.is_empty() {
        let failure = blocked()
            .whys(roll.waiting_for.clone())
            .with_codes(&roll.waiting_codes)
            .next("`step wait` returns when the last broker is back and everything is in sync");
        let failure = match roll.worse_at.as_slice() {
            [] => failure,
            ids => failure.next_by(
                OperatorAction::accept_for(Code::ListenerChanged, ids),
                "if the listeners are meant to be like that, go on",
            ),
        };
        return Err(if roll.away.is_empty() {
            failure
        } else {
            failure.next(
                "for a broker that is down, `step next --broker-config` writes the configuration to start it with",
            )
        });
    }
    let mut meant = roll.remaining.iter().filter(|id| asked_for.is_none_or(|asked_for| asked_for.0 == **id));
    match meant.find(|id| roll.ready.contains(id)) {
        Some(id) => Ok(NextChoice::Restart(NodeId(*id))),
        None => Err(too_few_replicas(NONE_NOW, roll.unavailable.iter().map(|it| it.reason()))),
    }
}

/// Refuses while an operator other than `own` may restart a broker, which may go down at any moment.
fn check_no_other_restarts(roll: &RollReport, own: &str) -> Result<(), Failure> {
    let others = roll.permitted.iter().filter(|(_, holder)| *holder != own);
    let reasons: Vec<_> = others.map(|(id, holder)| format!("{holder} restarts broker {id}")).collect();
    if reasons.is_empty() { Ok(()) } else { Err(refuse_concurrent_restart(reasons)) }
}

/// A broker's id and configuration. If ZooKeeper has generated the id, it is only in the log directories.
fn read(path: &Path) -> Result<(NodeId, BrokerConfig), Failure> {
    let config = BrokerConfig::read(path).map_err(|error| {
        Failure::failed("the broker's configuration can't be read").because(&error).next("check --broker-config")
    })?;
    let id = config.id().or_else(|| BrokerDisks::inspect(&config.log_dirs()).ok()?.broker);
    let id = id.ok_or_else(|| {
        Failure::failed(format!("it is not known which broker {} belongs to", path.display()))
            .why("it has no broker.id, and its log.dirs are not on this machine")
            .next("run this on the broker's machine, or add broker.id, which meta.properties in its log.dirs contains")
    })?;
    Ok((id, config))
}

#[cfg(test)]
mod tests {
    use diagnostics::ExitStatus;

    use super::*;

    /// Broker 0 is in KRaft mode, and all others run.
    fn roll(remaining: &[i32], ready: &[i32], waiting_for: &[&str]) -> RollReport {
        RollReport {
            in_kraft_mode: vec![0],
            remaining: remaining.to_vec(),
            ready: ready.to_vec(),
            waiting_for: waiting_for.iter().map(|&why| why.to_owned()).collect(),
            ..RollReport::default()
        }
    }

    #[test]
    fn no_broker_is_named_while_another_operator_restarts_one() {
        let roll = RollReport { permitted: [(2, "one@ops".to_owned())].into(), ..roll(&[1, 2], &[1, 2], &[]) };
        assert!(check_no_other_restarts(&roll, "one@ops").is_ok());
        assert_eq!(check_no_other_restarts(&roll, "two@ops").unwrap_err().reasons(), ["one@ops restarts broker 2"]);
    }

    #[test]
    fn the_first_that_may_go_is_named_or_why_none_may() {
        use NextChoice::{AllInKraftMode, InKraftMode, Restart, Start};
        let (all, none) = (roll(&[1, 2], &[1, 2], &[]), roll(&[], &[], &[]));
        let (alone, busy) = (roll(&[1, 2], &[2], &[]), roll(&[1, 2], &[], &["broker 0 is not back"]));
        let stopped = RollReport { away: vec![1], down: vec![1], ..roll(&[1, 2], &[], &["broker 1 is not back"]) };
        let cut_off = RollReport { down: vec![], ..stopped.clone() };
        let left_out = RollReport { uncompared: vec![1], ..stopped.clone() };
        let emptied = RollReport { lost: vec!["broker 0 has lost messages".to_owned()], ..stopped.clone() };
        let dead = roll(&[], &[], &["broker 0 is not back yet"]);
        let odd = RollReport { not_registered: vec![5], ..roll(&[], &[], &[]) };
        let rows = [
            ("the first", &all, None, Ok(Restart(NodeId(1)))),
            ("the one that is asked for", &all, Some(2), Ok(Restart(NodeId(2)))),
            ("one in KRaft mode", &all, Some(0), Ok(InKraftMode(NodeId(0)))),
            ("all in KRaft mode", &none, None, Ok(AllInKraftMode)),
            ("all in KRaft mode, and one has died", &dead, None, Err(ExitStatus::Blocked)),
            ("one that is not there", &all, Some(77), Err(ExitStatus::Failed)),
            ("one that is not there, after all others", &none, Some(77), Err(ExitStatus::Failed)),
            ("while another one is away", &busy, None, Err(ExitStatus::Blocked)),
            ("one that was stopped too early", &stopped, Some(1), Ok(Start(NodeId(1)))),
            ("one that has only lost its znode", &cut_off, Some(1), Err(ExitStatus::Blocked)),
            ("one whose topic ids were never compared", &left_out, Some(1), Err(ExitStatus::Blocked)),
            ("after a restart that has lost messages", &emptied, Some(1), Err(ExitStatus::Blocked)),
            ("another one meanwhile", &stopped, Some(2), Err(ExitStatus::Blocked)),
            ("one that only ZooKeeper knows", &odd, Some(5), Err(ExitStatus::Blocked)),
            ("all but one that only ZooKeeper knows", &odd, None, Err(ExitStatus::Blocked)),
            ("not the one with the only replica", &alone, None, Ok(Restart(NodeId(2)))),
            ("and not that one if it is asked for", &alone, Some(1), Err(ExitStatus::Blocked)),
        ];
        for (what, roll, asked_for, expected) in rows {
            let chosen = choose(roll, asked_for.map(NodeId));
            assert_eq!(chosen.map_err(|failure| failure.exit()), expected, "{what}");
        }
        let failure = choose(&all, Some(NodeId(77))).unwrap_err();
        assert_eq!(
            (failure.what(), failure.reasons()),
            ("there is no broker 77", &["the brokers are 0, 1, 2".to_owned()][..])
        );
    }
}
