//! Whether the directory of a controller that was left behind may be handed over to Apache Kafka as well.
//!
//! Its own log does not contain the hand-over, because the controller was unreachable, perhaps since before the
//! migration was finalized. So the other controllers are asked. If one of Kafka's controllers leads, a majority of the
//! directories has been handed over, and none of our controllers can lead any more, whatever this log says. If Kafka's
//! log also continues from the end of this one, nothing is lost when this directory joins them. The first matching row
//! applies:
//!
//! | at the addresses of the others | the log here | |
//! | --- | --- | --- |
//! | there are no others | is finalized | handed over: it is complete |
//! | there are no others | is not | refused: run `finalize` and `hand-over` first |
//! | one of Kafka's leads, of another cluster | | refused |
//! | one of Kafka's leads, elected by other voters | | refused: there may be a second leader |
//! | one of Kafka's leads | has what Kafka's lacks | refused, because that would be lost |
//! | one of Kafka's leads | is the beginning of Kafka's | handed over |
//! | ours answer | | refused: they may be active, and this one belongs to them |
//! | Kafka's, and none leads; or none answers | | refused: controllers with the complete log must lead first |

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use diagnostics::{Failure, OperatorAction};
use kafka_config::QuorumVoters;
use metadata_core::id::{NodeId, Position};
use metadata_core::record::ZkMigrationState;
use tokio::time::{Instant, sleep};

use super::ask_controllers::ControllerQuery;
use super::directory::read_quorum_state;
use super::successor::{KAFKA_PROPERTIES, VOTERS};
use crate::data_dir::DataDir;
use crate::on_disk::LogOnDisk;
use crate::set_aside::is_handed_over;

/// How long Kafka's controllers may take to elect a leader after their start.
const LED_WITHIN: Duration = Duration::from_secs(15);
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// What is known of a directory that was left behind.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct LeftBehindDirectory {
    pub(super) path: std::path::PathBuf,
    /// The id of its controller.
    pub(super) node_id: NodeId,
    /// The id of its cluster.
    pub(super) cluster_id: String,
    pub(super) end: Position,
    /// The migration state in its log.
    pub(super) state: ZkMigrationState,
    /// The voters with which Kafka's controller will be configured.
    pub(super) voters: BTreeSet<NodeId>,
}

/// What answers at the address of another controller.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum ControllerProbe {
    /// Nothing, or nothing that behaves like a controller: the reason.
    NoAnswer(String),
    /// One of our controllers.
    Ours,
    /// One of Kafka's controllers, which does not lead.
    KafkaNonLeader,
    /// One of Kafka's controllers, which leads: its voters, and how its log compares with the one here.
    KafkaLeader(BTreeSet<NodeId>, LogComparison),
}

/// How the log of Kafka's leader compares with the one here.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum LogComparison {
    /// It contains the local log, and continues from its end.
    ExtendsOurs,
    /// It has other records at the end of the local log, or does not reach that far.
    LacksOurEnd,
    /// It belongs to another cluster.
    OfAnotherCluster,
}

/// Refuses to hand a directory over by hand unless Kafka's controllers lead without it, and have everything that is in
/// it.
///
/// # Errors
/// Blocked, with what answers instead; or the configuration for Kafka's controller can't be read.
pub async fn check_left_behind(data_dir: &DataDir) -> Result<(), Failure> {
    if is_handed_over(&data_dir.path) {
        return Ok(());
    }

    let path = data_dir.path.join(KAFKA_PROPERTIES);
    let unreadable = |reason: String| {
        Failure::failed(format!("{} does not say how the other controllers are reached", path.display()))
            .why(reason)
            .next(format!(
                "copy the {KAFKA_PROPERTIES} of another controller there, and put this one's node.id, listeners and log.dirs into it"
            ))
    };
    let file = kafka_config::load(&path).map_err(|error| unreadable(error.to_string()))?;
    let voters: QuorumVoters = file
        .get(VOTERS)
        .unwrap_or_default()
        .parse()
        .map_err(|error: kafka_config::ConfigError| unreadable(error.to_string()))?;

    let others: BTreeMap<_, _> = voters.0.iter().filter(|(id, _)| **id != data_dir.node_id).collect();
    let former_voters = read_quorum_state(&data_dir.path)?.voters;
    if others.is_empty()
        && let Some(other) = former_voters.iter().find(|id| **id != data_dir.node_id)
    {
        return Err(unreadable(format!("its {VOTERS} names no other voter, but controller {other} was one")));
    }

    let log = LogOnDisk::read_async(&data_dir.path, None).await?;
    let left_behind = LeftBehindDirectory {
        path: data_dir.path.clone(),
        node_id: data_dir.node_id,
        cluster_id: data_dir.cluster_id.clone(),
        end: log.end,
        state: log.image.zk_migration_state(),
        voters: voters.0.keys().copied().collect(),
    };
    let refused = |failure: Failure| failure.while_doing(format!("{} is not handed over", data_dir.path.display()));
    if others.is_empty() {
        return assess_directory(&left_behind, &BTreeMap::new()).map_err(refused);
    }

    let query = ControllerQuery::of(&file, &left_behind).map_err(|reason| {
        Failure::failed(format!("the other controllers can't be reached with {}", path.display()))
            .why(reason.to_string())
            .next("correct that key in the file, because Kafka's controller there will use it, too")
    })?;
    let deadline = Instant::now() + LED_WITHIN;
    loop {
        let asked = others.iter().map(|(id, address)| async { (**id, query.ask(address).await) });
        let answers: BTreeMap<NodeId, ControllerProbe> = futures::future::join_all(asked).await.into_iter().collect();
        // Kafka's controllers elect a leader as soon as a majority has started.
        let may_be_electing = answers.values().any(|answer| *answer == ControllerProbe::KafkaNonLeader)
            && !answers.values().any(|answer| matches!(answer, ControllerProbe::KafkaLeader(..)));
        if !may_be_electing || Instant::now() > deadline {
            return assess_directory(&left_behind, &answers).map_err(refused);
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Applies the table above. Pure.
fn assess_directory(here: &LeftBehindDirectory, answers: &BTreeMap<NodeId, ControllerProbe>) -> Result<(), Failure> {
    let is_finalized = here.state == ZkMigrationState::PostMigration;
    let not_finalized = format!("the log here is in state {}: the migration was not finalized by then", here.state);
    let advise_restart = |failure: Failure, condition: &str| {
        let failure = failure.next(format!("{condition}start the controller there as before"));
        let failure = if is_finalized {
            failure
        } else {
            failure.next_by(OperatorAction::Finalize, "then finalize the migration")
        };
        failure.next_by(OperatorAction::HandOver, "then hand every directory over")
    };

    if answers.is_empty() {
        if is_finalized {
            return Ok(());
        }
        return Err(advise_restart(Failure::blocked("nothing was handed over").why(not_finalized), ""));
    }

    let mut has_kafka_leader = false;
    for (id, answer) in answers {
        if let ControllerProbe::KafkaLeader(voters, log) = answer {
            compare_with_leader(here, *id, voters, *log)?;
            has_kafka_leader = true;
        }
    }
    if has_kafka_leader {
        return Ok(());
    }

    let findings = answers.iter().map(|(id, answer)| match answer {
        ControllerProbe::NoAnswer(reason) => format!("controller {id}: {reason}"),
        ControllerProbe::Ours => format!("controller {id} is one of zk2kraft's, not Kafka's"),
        ControllerProbe::KafkaNonLeader | ControllerProbe::KafkaLeader(..) => {
            format!("controller {id} is Kafka's, but does not lead")
        }
    });
    let mut refused = Failure::blocked("none of Kafka's controllers leads")
        .why("the log here may lack the newest records, so controllers with the complete log must lead first")
        .whys(findings);
    if !is_finalized {
        refused = refused.why(not_finalized);
    }

    if answers.values().any(|answer| *answer == ControllerProbe::Ours) {
        return Err(advise_restart(refused, ""));
    }
    let refused = refused.next(
        "start Kafka's controllers on the directories that were handed over, at least a majority, then run the same \
         command again",
    );
    if is_finalized { Err(refused) } else { Err(advise_restart(refused, "if none was handed over, ")) }
}

/// Refuses the directory unless Kafka's leader has the same cluster and voters, and its log contains the local one.
fn compare_with_leader(
    here: &LeftBehindDirectory,
    leader: NodeId,
    voters: &BTreeSet<NodeId>,
    log: LogComparison,
) -> Result<(), Failure> {
    let ids = |ids: &BTreeSet<NodeId>| ids.iter().map(NodeId::to_string).collect::<Vec<_>>().join(", ");
    if log == LogComparison::OfAnotherCluster {
        return Err(Failure::blocked(format!("Kafka's controller {leader} leads another cluster"))
            .why(format!("this directory belongs to cluster {}", here.cluster_id))
            .next(format!(
                "correct the addresses in {VOTERS} of its {KAFKA_PROPERTIES}, then run the same command again"
            )));
    }

    if *voters != here.voters {
        return Err(Failure::blocked(format!(
            "Kafka's controller {leader} was elected by other voters than {KAFKA_PROPERTIES} names"
        ))
        .why(format!("they are {}, but {VOTERS} there names {}", ids(voters), ids(&here.voters)))
        .next(format!(
            "start all of Kafka's controllers with the same {VOTERS}, and put it into that file, then run the same command again"
        )));
    }

    if log == LogComparison::LacksOurEnd {
        let what = format!("the log of Kafka's controller {leader} lacks records that are in this directory");
        return Err(Failure::blocked(what)
            .why(format!(
                "the log here ends at offset {} in epoch {}, and Kafka's does not go on from there: Kafka would cut off what differs",
                here.end.end_offset, here.end.epoch
            ))
            .next_by(
                OperatorAction::DumpLog(here.path.clone()),
                "keep the directory as it is, and repeat the changes at its end with Kafka's tools",
            )
            .next("format a new directory with kafka-storage for Kafka's controller there"));
    }
    Ok(())
}

#[cfg(test)]
mod tests;
