//! `migrate --controllers N`: runs several controllers on this machine, and watches over them.

use std::path::PathBuf;
use std::time::Duration;

use controller::failure::Failure;
use futures::future::try_join_all;
use kafka_config::Voters;
use metadata_core::id::NodeId;
use tokio::time::{Instant, sleep};

use super::{
    ASKED_FOR_ROLLBACK, Args, GO_ON, HANDED_OVER, ROLLED_BACK, after_rollback, check_super_users, fields, ground,
};
use crate::cli::{Interrupt, Outcome, Shell, VerbResult};
use crate::fleet::{Fleet, FleetSpec, FleetView, MemberView, data_dir};

/// The pause between two looks.
const LOOK_EVERY: Duration = Duration::from_millis(500);
/// The pause before a controller that was killed is restarted.
const START_AGAIN_AFTER: Duration = Duration::from_secs(2);

pub(super) async fn run(args: &Args, count: u8, shell: &Shell) -> VerbResult {
    let interrupt = Interrupt::listen()?;
    let ids: Vec<NodeId> = (0..i32::from(count)).map(|number| NodeId(args.node_id.saturating_add(number))).collect();
    // A wrong flag is reported before ZooKeeper is read.
    let brokers = listeners(args, &ids)?;
    let zookeeper = args.zookeeper.open(shell)?;
    let zookeeper = &zookeeper;
    let looks = ids.iter().map(|id| async move {
        let data_dir = data_dir(&args.data_dir, *id);
        check_super_users(args, &data_dir).await?;
        ground(args, &data_dir, zookeeper, *id, shell).await
    });
    interrupt.unless_requested(try_join_all(looks)).await?;
    let program =
        std::env::current_exe().map_err(|error| Failure::failed("can't find this program").because(&error))?;
    let spec = FleetSpec { program, folder: args.data_dir.clone(), ids, arguments: arguments(args), brokers };
    let mut fleet = Fleet::start(spec)?;
    shell.note(format_args!("{count} controllers: {}; their logs are in {}", fleet.voters(), args.data_dir.display()));
    let watched = watch(args, &mut fleet, &interrupt, shell).await;
    let last = fleet.look().await;
    fleet.stop().await;
    conclude(args, watched?, &last)
}

/// Where each controller listens for brokers.
fn listeners(args: &Args, ids: &[NodeId]) -> Result<Option<Voters>, Failure> {
    let Some(voters) = &args.brokers.broker_voters else { return Ok(None) };
    if voters.0.keys().eq(ids) {
        return Ok(Some(voters.clone()));
    }
    let (named, there): (Vec<_>, Vec<_>) =
        (voters.0.keys().map(NodeId::to_string).collect(), ids.iter().map(NodeId::to_string).collect());
    Err(Failure::usage("these controllers can't serve brokers")
        .why(format!("--broker-voters names {}, and the controllers are {}", named.join(", "), there.join(", ")))
        .next("name exactly those; --node-id is the first of them"))
}

/// The flags that are the same for every controller.
fn arguments(args: &Args) -> Vec<String> {
    let mut arguments = Vec::new();
    let mut add = |flag: &str, value: String| arguments.extend([flag.to_owned(), value]);
    if let Some(zookeeper) = &args.zookeeper.zookeeper {
        add("--zookeeper", zookeeper.to_string());
    }
    if let Some(file) = &args.zookeeper.zookeeper_config {
        add("--zookeeper-config", file.display().to_string());
    }
    if let Some(version) = args.metadata_version {
        add("--metadata-version", version.to_string());
    }
    if let Some(version) = args.inter_broker_protocol {
        add("--inter-broker-protocol", version.to_string());
    }
    add("--max-deleted-topics-share", args.max_deleted_topics_share.to_string());
    if args.brokers.broker_voters.is_some() {
        add("--controller-listener-name", args.brokers.controller_listener_name.clone());
        add("--inter-broker-listener", args.brokers.inter_broker_listener.clone());
        for (flag, file) in args.brokers.files() {
            add(flag, file.display().to_string());
        }
        if let Some(voters) = &args.brokers.one_restart {
            add("--one-restart", voters.to_string());
        }
        for there in &args.brokers.client_listener {
            add("--client-listener", there.to_string());
        }
        if let Some(auth) = args.brokers.broker_listener_client_auth {
            add("--broker-listener-client-auth", auth.name().to_owned());
        }
    }
    for (flag, given) in [
        ("--unserved-brokers", args.unserved_brokers),
        ("--overrule-zk-governed", args.overrule_zk_governed),
        ("--despite-loss", args.despite_loss),
    ] {
        if given {
            arguments.push(flag.to_owned());
        }
    }
    arguments
}

/// Why watching ended.
enum Watched {
    Reached,
    Interrupted,
    HandedOver,
    RolledBack,
}

async fn watch(args: &Args, fleet: &mut Fleet, interrupt: &Interrupt, shell: &Shell) -> Result<Watched, Failure> {
    let mut told = Vec::new();
    let mut died: Vec<(NodeId, Instant)> = Vec::new();
    loop {
        let view = fleet.look().await;
        let headline = view.headline();
        if headline != told {
            shell.note(headline.join("; "));
            told = headline;
        }
        if args.until.is_some() && view.dual_writer().is_some() {
            return Ok(Watched::Reached);
        }
        for (ending, watched) in [(HANDED_OVER, Watched::HandedOver), (ROLLED_BACK, Watched::RolledBack)] {
            if is_over(&view, ending) {
                return Ok(watched);
            }
        }
        if let Some(failure) = all_is_lost(&view) {
            return Err(failure);
        }
        for (id, member) in &view.members {
            // A controller that exits with a code has reported why, and would fail again.
            let crashed = matches!(member, MemberView::Ended(ended) if ended.code.is_none());
            if crashed && !died.iter().any(|(dead, _)| dead == id) {
                died.push((*id, Instant::now()));
            }
        }
        let due: Vec<_> = died.extract_if(.., |(_, at)| at.elapsed() >= START_AGAIN_AFTER).collect();
        for (id, _) in due {
            shell.note(format_args!("restarting controller {id}"));
            fleet.start_member(id)?;
        }
        tokio::select! {
            () = interrupt.requested() => return Ok(Watched::Interrupted),
            () = sleep(LOOK_EVERY) => {}
        }
    }
}

/// Whether a controller has ended in this way, by the field in its last object.
fn ended_by(member: &MemberView, ending: &str) -> bool {
    matches!(member, MemberView::Ended(ended) if ended.object.get(ending).is_some())
}

/// Whether the migration has ended in this way, and no controller runs any longer.
fn is_over(view: &FleetView, ending: &str) -> bool {
    let runs = |member: &MemberView| matches!(member, MemberView::Answers(_) | MemberView::Silent(_));
    view.members.values().any(|member| ended_by(member, ending)) && !view.members.values().any(runs)
}

/// The failure to end with, once so many controllers have failed that no majority is left.
fn all_is_lost(view: &FleetView) -> Option<Failure> {
    let ended: Vec<_> = view
        .members
        .iter()
        .filter_map(|(id, member)| match member {
            // The others are about to end in the same way.
            _ if [HANDED_OVER, ROLLED_BACK].iter().any(|ending| ended_by(member, ending)) => None,
            MemberView::Ended(ended) if ended.code.is_some() => Some((id, ended)),
            _ => None,
        })
        .collect();
    let left = view.members.len() - ended.len();
    if left > view.members.len() / 2 {
        return None;
    }
    let (id, first) = ended.iter().find(|(_, ended)| ended.code != Some(0)).or(ended.first())?;
    Some(first.failure(&format!("controller {id} has exited, and the remaining controllers are not a majority")))
}

fn conclude(args: &Args, watched: Watched, last: &FleetView) -> VerbResult {
    let mut outcome = match watched {
        Watched::Interrupted if args.until.is_some() => {
            let failure = Failure::failed("stopped before DUAL_WRITE was reached").why("it was interrupted");
            return Err(failure.next(GO_ON));
        }
        Watched::HandedOver => {
            return Ok(Outcome::done()
                .say("handed over: the controllers are Apache Kafka's now")
                .field(HANDED_OVER, true));
        }
        Watched::RolledBack if args.until.is_some() => {
            let failure = Failure::blocked("the migration was rolled back").why(ASKED_FOR_ROLLBACK);
            return Err(failure.next(after_rollback(args)));
        }
        Watched::RolledBack => {
            return Ok(Outcome::done().say("rolled back").say(after_rollback(args)).field(ROLLED_BACK, true));
        }
        Watched::Interrupted => Outcome::done().say("stopped"),
        Watched::Reached => Outcome::done().say("DUAL_WRITE"),
    };
    outcome = last.lines().into_iter().fold(outcome, Outcome::say).say(GO_ON);
    if let Some((id, status)) = last.leader() {
        outcome = outcome.field("leader", id.0).fields(fields(status));
    }
    let dirs: Vec<PathBuf> =
        crate::fleet::members_in(&args.data_dir).into_iter().map(|member| member.data_dir).collect();
    Ok(outcome.field("data_dirs", serde_json::to_value(dirs).unwrap_or_default()))
}
