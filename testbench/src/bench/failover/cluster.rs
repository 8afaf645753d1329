//! A cluster with three controllers, whose leader is killed repeatedly.

use std::path::Path;

use controller::failure::Failure;
use kafka_config::Properties;
use metadata_core::id::NodeId;
use zk2kraft::cli::{InterruptSignal, Shell, ZooKeeperTarget};

use super::report::FailoverResult;
use super::takeover::{MeasuredFailover, kill_leader};
use super::{CHANGES, CONTROLLERS};
use crate::local_quorum::{LocalQuorum, LocalQuorumSpec};
use crate::seed::{ClusterBlueprint, HeldBrokers, SeedOptions};
use crate::subprocess;
use crate::verb::seed::{properties, write_seed};

/// Number of partitions per topic.
const PARTITIONS_PER_TOPIC: u32 = 10;
/// The first controller's id, well above those of the brokers.
const FIRST_ID: i32 = 3000;

/// Seeds a cluster with about this many partitions, migrates it, and kills its leader `rounds` times.
pub(super) async fn measure(
    partitions: u32,
    rounds: u32,
    zookeeper: &ZooKeeperTarget,
    folder: &Path,
    interrupt: &InterruptSignal,
    shell: &Shell,
) -> Result<FailoverResult, Failure> {
    let options = SeedOptions {
        topics: partitions.div_ceil(PARTITIONS_PER_TOPIC),
        partitions_per_topic: PARTITIONS_PER_TOPIC,
        awkward: false,
        ..SeedOptions::default()
    };
    let blueprint = ClusterBlueprint::new(options).map_err(|error| Failure::usage(error.to_string()))?;
    let seeded = write_seed(&blueprint, zookeeper, interrupt, shell).await?;
    shell.note(format_args!("seeded {} partitions of {} topics", seeded.partitions, seeded.topics));
    let brokers = blueprint.brokers().collect();
    let connector = zookeeper.connector.as_ref();
    let mut held = HeldBrokers::register(connector, brokers, zookeeper.settings.secure_acls).await?;
    let mut fleet = start(zookeeper, folder)?;
    let killed = tokio::select! {
        killed = kill_repeatedly(&mut fleet, rounds, shell) => killed,
        failure = held.keep(connector) => Err(failure),
    };
    fleet.stop().await;
    held.release().await;
    Ok(FailoverResult::of(seeded.partitions, seeded.topics, CHANGES, killed?))
}

fn start(zookeeper: &ZooKeeperTarget, folder: &Path) -> Result<LocalQuorum, Failure> {
    let program = subprocess::find_own_program()?;
    LocalQuorum::start(LocalQuorumSpec {
        program,
        folder: folder.to_owned(),
        ids: (FIRST_ID..FIRST_ID + CONTROLLERS).map(NodeId).collect(),
        settings: Properties::parse(&properties(&zookeeper.connector.describe()))?,
        flags: vec!["--unserved-brokers".to_owned()],
        brokers: None,
    })
}

async fn kill_repeatedly(
    fleet: &mut LocalQuorum,
    rounds: u32,
    shell: &Shell,
) -> Result<Vec<MeasuredFailover>, Failure> {
    let mut kills = Vec::new();
    for round in 1..=rounds {
        let kill = kill_leader(fleet, round).await;
        let kill = kill.map_err(|failure| failure.while_doing(format!("kill {round} of {rounds}")))?;
        shell.note(format_args!(
            "kill {round} of {rounds}: controller {} leads after {} ms, and is in dual-write {} ms later",
            kill.next, kill.elected_ms, kill.takeover_ms
        ));
        kills.push(kill);
    }
    Ok(kills)
}
