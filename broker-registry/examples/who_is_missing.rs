//! Says which brokers a migration waits for, and why, as they come up: `who_is_missing`.

use std::collections::BTreeMap;
use std::error::Error;
use std::io::Write;

use broker_registry::{BrokerServiceKind, BrokerSessions, ClaimReadiness, ClusterView, RegistrySettings, assess};
use metadata_core::brokers::BrokerPresence;
use metadata_core::id::NodeId;
use metadata_core::image::MetadataImage;
use metadata_core::metadata_version::MetadataVersion;

/// Judges the brokers. A real controller takes the live ones from `/brokers/ids`, and counts the replicas in the topics' znodes.
fn report(
    alive: &BTreeMap<NodeId, BrokerPresence>,
    service: BrokerServiceKind,
    out: &mut dyn Write,
) -> std::io::Result<()> {
    let replicas = BTreeMap::from([(NodeId(1), 12), (NodeId(2), 12)]);
    let view = ClusterView {
        image: &MetadataImage::empty(),
        watched: Some(alive),
        sessions: &BrokerSessions::new(),
        settings: &RegistrySettings::new("MkU3OEVBNTcwNTJENDM2Qg", MetadataVersion::V3_9_IV0, NodeId(3000)),
    };
    match assess(&view, &replicas, service).readiness {
        ClaimReadiness::Ready { unserved, .. } => writeln!(out, "ready; {} brokers will not be served", unserved.len()),
        ClaimReadiness::Waiting(brokers) => {
            for broker in brokers {
                writeln!(out, "waiting: {broker}")?;
            }
            Ok(())
        }
    }
}

pub(crate) fn run(out: &mut dyn Write) -> Result<(), Box<dyn Error>> {
    // Broker 2 has replicas, but is down. And this controller can't serve broker 1, which is alive.
    let mut alive = BTreeMap::from([(NodeId(1), BrokerPresence::in_zookeeper(100))]);
    report(&alive, BrokerServiceKind::None, out)?;

    // Broker 2 comes up, and the operator accepts that neither is served, because this is a copy of the cluster.
    alive.insert(NodeId(2), BrokerPresence::in_zookeeper(101));
    Ok(report(&alive, BrokerServiceKind::UnservedAccepted, out)?)
}

fn main() -> Result<(), Box<dyn Error>> {
    run(&mut std::io::stdout())
}
