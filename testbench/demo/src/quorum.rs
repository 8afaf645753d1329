//! `demo --controllers N`: the same demo with several controllers, each a process, whose leader is killed on the way.

use std::path::Path;
use std::time::{Duration, Instant};

use control_protocol::{ChangeReport, ControlRequest, ask};
use controller_engine::{StatusReport, VerifyReport};
use diagnostics::Failure;
use kafka_config::Properties;
use metadata_core::id::NodeId;
use preflight::ZooKeeperTarget;
use serde::Serialize;
use serde_json::Value;
use stand_ins::seed::{ClusterBlueprint, HeldBrokers, SeedOptions};
use terminal::wording::describe_comparison;
use terminal::{InterruptSignal, Shell, VerbOutcome, VerbResult};
use testbed::local_quorum::{FleetView, compare_logs, members_in};
use testbed::local_quorum::{LocalQuorum, LocalQuorumSpec};
use testbed::subprocess;
use testbed::zookeeper::{for_large_work, open_or_start, within};

use super::story::build_named_changes;
use super::{DemoArgs, NODE_ID, interrupted, password_encoder, seed};

/// No step of the demo takes longer.
const PATIENCE: Duration = Duration::from_secs(300);
/// Number of random changes while the leader is killed: more than can be made before the kill.
const ENDLESS: u64 = 10_000_000;

/// A kill of the leader, and the failover.
#[derive(Debug, Clone, PartialEq, Serialize)]
struct LeaderKill {
    /// The state of the migration driver at the kill.
    during: &'static str,
    killed: i32,
    /// Last known end of its log (exclusive). Everything before it was committed.
    decided: i64,
    next: i32,
    epoch: i32,
    /// From the kill until the next leader was in dual-write and ZooKeeper was up to date, in milliseconds.
    recovered_ms: u64,
    /// End of the next leader's log at that time (exclusive).
    log_end_offset: i64,
    /// Whether the next leader rewrote all of ZooKeeper. It does not if it could continue where the other had stopped.
    full_sync: bool,
}

/// One run of the demo.
#[derive(Debug, Clone, PartialEq, Serialize)]
struct DemoRound {
    kills: Vec<LeaderKill>,
    changes: u64,
    compared: u64,
    masked: u64,
    ignored: u64,
    divergent: u64,
    /// Number of batches that were identical in the logs of two controllers.
    batches_agreed: u64,
    topics: u64,
    partitions: u64,
    seconds: f64,
}

pub(super) async fn run(args: &DemoArgs, count: u8, shell: &Shell) -> VerbResult {
    let interrupt = InterruptSignal::listen()?;
    let opening = open_or_start(&args.zookeeper, shell);
    let (zookeeper, _server) = interrupt.run_unless_requested(opening).await?;
    let mut zookeeper = for_large_work(zookeeper)?;
    zookeeper.settings.password_encoder = Some(password_encoder()?);
    let folder = super::DemoFolder::new(args.keep)?;
    let mut rounds = Vec::new();
    for number in 1..=args.repeat {
        if args.repeat > 1 {
            shell.print_line(format_args!("run {number} of {}", args.repeat));
        }
        let place = within(&zookeeper, &format!("demo-{number}"))?;
        let below = folder.path().join(format!("run-{number}"));
        let round = tokio::select! {
            round = run_round(args, count, number, &place, &below, &interrupt, shell) => round,
            () = interrupt.wait_until_requested() => Err(interrupted()),
        };
        let round = round.map_err(|failure| {
            let failure = failure.field("rounds", serde_json::to_value(&rounds).unwrap_or_default());
            failure.while_doing(format!("run {number} of {}", args.repeat))
        })?;
        rounds.push(round);
    }
    conclude(args, count, &rounds)
}

async fn run_round(
    args: &DemoArgs,
    count: u8,
    number: u32,
    zookeeper: &ZooKeeperTarget,
    folder: &Path,
    interrupt: &InterruptSignal,
    shell: &Shell,
) -> Result<DemoRound, Failure> {
    let began = Instant::now();
    let options = SeedOptions {
        topics: args.topics,
        partitions_per_topic: args.partitions_per_topic,
        seed: u64::from(number),
        ..SeedOptions::default()
    };
    let blueprint = ClusterBlueprint::new(options).map_err(|error| Failure::usage(error.to_string()))?;
    let seeded = seed(&blueprint, zookeeper, interrupt, shell).await?;
    let brokers = blueprint.brokers().collect();
    let holding = HeldBrokers::register(zookeeper.connector.as_ref(), brokers, zookeeper.settings.secure_acls);
    let mut held = holding.await?;

    std::fs::create_dir_all(folder).map_err(|error| Failure::failed("can't create a folder").because(&error))?;
    let config = folder.join("zookeeper.properties");
    let text = stand_ins::seed::verb::properties(&zookeeper.connector.describe());
    std::fs::write(&config, text).map_err(|error| Failure::failed("can't write a file").because(&error))?;
    let program = subprocess::find_own_program()?;
    let spec = LocalQuorumSpec {
        program,
        folder: folder.to_owned(),
        ids: (0..i32::from(count)).map(|more| NodeId(NODE_ID.0 + more)).collect(),
        settings: Properties::read(&config)?,
        flags: vec!["--unserved-brokers".to_owned()],
        brokers: None,
    };
    let mut fleet = LocalQuorum::start(spec)?;
    shell.print_line(format_args!("{count} controllers, each a process: {}", fleet.voters()));
    let told = tokio::select! {
        told = run_story(args, &mut fleet, shell) => told,
        failure = held.keep(zookeeper.connector.as_ref()) => Err(failure),
    };
    fleet.stop().await;
    held.release().await;
    let (kills, changes, verified, status) = told?;
    let agreed = compare_logs(&members_in(folder))?;
    shell.print_line(format_args!(
        "{} znodes compared: divergent {}; {} batches are identical in the logs of the controllers",
        verified.total.compared, verified.total.divergent, agreed.batches
    ));
    let round = DemoRound {
        kills,
        changes,
        compared: verified.total.compared,
        masked: verified.total.masked,
        ignored: verified.total.ignored,
        divergent: verified.total.divergent,
        batches_agreed: agreed.batches,
        topics: seeded.topics,
        partitions: seeded.partitions,
        seconds: began.elapsed().as_secs_f64(),
    };
    if round.divergent > 0 {
        let lines = describe_comparison(&verified);
        return Err(Failure::divergent("ZooKeeper differs from the log")
            .whys(lines)
            .field("differences", serde_json::to_value(&verified.differences).unwrap_or_default())
            .next("this is a bug: run again with --keep, and report it with both outputs"));
    }
    drop(status);
    Ok(round)
}

type QuorumStory = (Vec<LeaderKill>, u64, VerifyReport, StatusReport);

async fn run_story(args: &DemoArgs, fleet: &mut LocalQuorum, shell: &Shell) -> Result<QuorumStory, Failure> {
    let mut kills = Vec::new();
    if args.kill_leader {
        let copying = |view: &FleetView| leads_in(view, "ZK_MIGRATION") || view.dual_writer().is_some();
        let view = fleet.wait("a leader copies", PATIENCE, copying).await?;
        kills.push(kill_leader(fleet, &view, "ZK_MIGRATION", shell).await?);
    }
    let view = fleet.wait("a leader dual-writes", PATIENCE, |view| view.dual_writer().is_some()).await?;
    let (leader, status) = wait_for_leader(&view)?;
    shell.print_line(format_args!(
        "controller {leader} is in dual-write: {} topics, {} partitions in the log, and ZooKeeper is up to date",
        status.topics, status.partitions
    ));
    let mut changes = 0;
    for (change, _) in build_named_changes()? {
        let made: ChangeReport = ask_controller(&fleet.data_dir(leader), &ControlRequest::from(change)).await?;
        changes += made.changes;
    }
    if args.kill_leader {
        let before = status.log_end_offset;
        let dir = fleet.data_dir(leader);
        let random = ControlRequest::Random { count: ENDLESS, seed: 1 };
        let changing = tokio::spawn(async move { ask_controller::<ChangeReport>(&dir, &random).await });
        let grown = i64::try_from(args.changes).unwrap_or(i64::MAX);
        let amid = |view: &FleetView| view.leader().is_some_and(|(_, now)| now.log_end_offset > before + grown);
        let view = fleet.wait("changes are made", PATIENCE, amid).await?;
        if changing.is_finished() {
            return Err(Failure::failed("the changes ended before the leader was killed"));
        }
        kills.push(kill_leader(fleet, &view, "DUAL_WRITE", shell).await?);
        // The changes fail when the controller dies. What had been committed by then is in the logs of the others.
        drop(changing.await);
    }
    let view = fleet.wait("a leader dual-writes", PATIENCE, |view| view.dual_writer().is_some()).await?;
    let (leader, _) = wait_for_leader(&view)?;
    let dir = fleet.data_dir(leader);
    let made: ChangeReport = ask_controller(&dir, &ControlRequest::Random { count: args.changes, seed: 2 }).await?;
    changes += made.changes;
    let verified: VerifyReport =
        ask_controller(&dir, &ControlRequest::Verify { differences_max: 100, show_secrets: false }).await?;
    let all_follow = |view: &FleetView| {
        let end = view.leader().map(|(_, status)| status.log_end_offset);
        view.answering().count() == view.members.len()
            && view.answering().all(|(_, status)| Some(status.log_end_offset) == end)
    };
    let view = fleet.wait("all have the whole log", PATIENCE, all_follow).await?;
    let (_, status) = wait_for_leader(&view)?;
    Ok((kills, changes, verified, status))
}

fn leads_in(view: &FleetView, state: &str) -> bool {
    view.leader().is_some_and(|(_, status)| terminal::wording::name_state(status) == state)
}

fn wait_for_leader(view: &FleetView) -> Result<(NodeId, StatusReport), Failure> {
    let (id, status) = view.leader().ok_or_else(|| Failure::failed("there is no leader").whys(view.lines()))?;
    Ok((id, status.clone()))
}

/// Sends a request to a running controller.
async fn ask_controller<T: serde::de::DeserializeOwned>(
    data_dir: &Path,
    request: &ControlRequest,
) -> Result<T, Failure> {
    let answer = ask(data_dir, request, |_| {}).await?;
    answer.ok_or_else(|| Failure::failed(format!("no controller holds {}", data_dir.display())))
}

/// Kills the leader of `view`, waits until another has taken over and ZooKeeper is up to date, and restarts it.
async fn kill_leader(
    fleet: &mut LocalQuorum,
    view: &FleetView,
    during: &'static str,
    shell: &Shell,
) -> Result<LeaderKill, Failure> {
    let (killed, status) = wait_for_leader(view)?;
    if terminal::wording::name_state(&status) != during {
        return Err(Failure::failed(format!("the leader could not be killed in {during}"))
            .why(format!("it was in {} already", terminal::wording::name_state(&status)))
            .next("use more --topics, so that it takes longer"));
    }
    fleet.kill(killed);
    let at = Instant::now();
    shell.print_line(format_args!(
        "killed controller {killed}, the leader, in {during}; its log ended at {}",
        status.log_end_offset
    ));
    let another = |view: &FleetView| view.dual_writer().is_some_and(|(id, _)| id != killed);
    let view = fleet.wait("another leader dual-writes", PATIENCE, another).await?;
    let recovered = at.elapsed();
    let (next, now) = wait_for_leader(&view)?;
    let kill = LeaderKill {
        during,
        killed: killed.0,
        decided: status.log_end_offset,
        next: next.0,
        epoch: now.quorum.as_ref().map_or(0, |quorum| quorum.epoch),
        recovered_ms: u64::try_from(recovered.as_millis()).unwrap_or(u64::MAX),
        log_end_offset: now.log_end_offset,
        full_sync: now.sync.is_some(),
    };
    if kill.log_end_offset < kill.decided {
        return Err(Failure::damaged("the next leader's log lacks committed records")
            .why(format!("it ends at {}, but {} had been committed", kill.log_end_offset, kill.decided)));
    }
    shell.print_line(format_args!(
        "controller {next} took over in epoch {}, {} ms after the kill; {}",
        kill.epoch,
        kill.recovered_ms,
        if kill.full_sync { "all of ZooKeeper was rewritten" } else { "it continued where the other had stopped" }
    ));
    fleet.start_member(killed)?;
    Ok(kill)
}

fn conclude(args: &DemoArgs, count: u8, rounds: &[DemoRound]) -> VerbResult {
    let kills: Vec<&LeaderKill> = rounds.iter().flat_map(|round| &round.kills).collect();
    let compared: u64 = rounds.iter().map(|round| round.compared).sum();
    let divergent: u64 = rounds.iter().map(|round| round.divergent).sum();
    let slowest = kills.iter().map(|kill| kill.recovered_ms).max();
    let mut outcome = VerbOutcome::done().add_line("").add_line(format!(
        "  {} runs with {count} controllers, {} kills of the leader: {compared} znodes compared, divergent {divergent}",
        rounds.len(),
        kills.len()
    ));
    if let Some(slowest) = slowest {
        outcome = outcome
            .add_line(format!("  the longest time from a kill until ZooKeeper was up to date again: {slowest} ms"));
    }
    let fields: [(&str, Value); 8] = [
        ("controllers", count.into()),
        ("runs", rounds.len().into()),
        ("kills", kills.len().into()),
        ("compared_znodes", compared.into()),
        ("divergent_znodes", divergent.into()),
        ("slowest_recovery_ms", slowest.into()),
        ("kill_leader", args.kill_leader.into()),
        ("rounds", serde_json::to_value(rounds).unwrap_or_default()),
    ];
    outcome = fields.into_iter().fold(outcome, |outcome, (key, value)| outcome.field(key, value));
    Ok(outcome)
}
