//! A controller with its own placement, a veto, an audit log and a mirror in SQLite, which takes a cluster to Kafka 4.
//!
//! Run `audited FILE` for each controller, in the folder that has the brokers' files. `docs/guides/library.md` explains it.

mod audit;
mod servers;
mod sqlite;

use std::error::Error;
use std::path::Path;
use std::sync::Arc;

use controller::migration::rows::RowStore;
use controller::{Change, Controller, ControllerConfig, NodeId, PlacementRequest, Stage, Step, UsableBroker, Veto};
use tokio::signal::unix::{SignalKind, signal};

use self::servers::Servers;
use self::sqlite::Sqlite;

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    tracing_subscriber::fmt().with_writer(std::io::stderr).with_ansi(false).init();
    let file = std::env::args().nth(1).ok_or("usage: audited FILE")?;
    let config = ControllerConfig::read(file.as_ref())?;
    let audit_log = format!("audit-{}.log", config.node_id());
    let servers = Servers::new(config.node_id())?;
    let mut sigterm = signal(SignalKind::terminate())?;

    let controller = Controller::builder(config)
        .placer(place_in_turn)
        .policy(|change, user| match change {
            Change::CreateTopic(topic) if topic.replicas() < 3 => {
                Err(Veto::new(format!("{user} needs three replicas")))
            }
            _ => Ok(()),
        })
        .gate(Stage::Brokers, |_| is_released("hold-brokers"))
        .gate(Stage::Finalize, |_| is_released("hold-finalize"))
        .mirror("sqlite", Arc::new(RowStore::new("sqlite", Sqlite::open("mirror.sqlite")?)))
        .brokers(servers.clone())
        .shutdown_on(async move { _ = sigterm.recv().await })
        .start()
        .await?;
    tokio::spawn(audit::follow(controller.clone(), audit_log));

    loop {
        match controller.next_step().await? {
            Step::Confirm(question) => question.confirm(),
            Step::Stop(broker) => servers.stop(broker).await?,
            Step::Restart(broker) => servers.restart(&broker).await?,
            Step::Edit(brokers) => servers.edit(&brokers)?,
            Step::Blocked(_) if std::fs::remove_file("go-back").is_ok() => controller.turn_back().await?,
            Step::Blocked(failure) => tracing::warn!("{failure:#}"),
            Step::StartKafka(file) => return Ok(servers.start_kafka_controller(&file).await?),
            _ => return Ok(()),
        }
    }
}

/// Gives partition 0 to the brokers with the lowest ids, and each further partition to the next ones in turn.
fn place_in_turn(topic: &PlacementRequest, brokers: &[UsableBroker]) -> Result<Vec<Vec<NodeId>>, Veto> {
    let mut placement = Vec::new();
    for partition in (topic.first_partition()..).take(topic.partitions()) {
        let mut ring = brokers.to_vec();
        ring.rotate_left(partition % brokers.len());
        // A fenced broker comes last, because a partition needs a leader.
        ring.sort_by_key(UsableBroker::is_fenced);
        placement.push(ring.iter().take(topic.replicas()).map(UsableBroker::id).collect());
    }
    Ok(placement)
}

/// An operator holds a stage back by creating a file.
fn is_released(hold: &str) -> Result<(), Veto> {
    match Path::new(hold).try_exists() {
        Ok(false) => Ok(()),
        Ok(true) => Err(Veto::new(format!("the file {hold} exists"))),
        Err(error) => Err(Veto::new(format!("{hold} can't be looked for: {error}"))),
    }
}
