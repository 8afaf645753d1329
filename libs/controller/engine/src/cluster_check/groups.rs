//! Asks the brokers for their consumer groups.

use std::collections::BTreeMap;

use checks::{ClusterFacts, CoordinatedGroups};
use diagnostics::MissingFact;
use futures::future::join_all;
use kafka_wire::client::{BrokerConnection, ChannelSecurity, describe_groups, list_groups};
use kafka_wire::error::ChannelError;
use metadata_core::id::NodeId;
use metadata_core::image::ListenerEndpoint;

use super::broker_query::ask_at_any_listener;

/// The most groups that one broker is asked to describe.
const DESCRIBED_MAX: usize = 1000;

/// The groups that each running broker coordinates. A broker whose settings could not be read is not asked, because
/// there is already a finding for it.
pub(super) async fn read_groups(
    facts: &ClusterFacts,
    security: &ChannelSecurity,
) -> BTreeMap<NodeId, Result<CoordinatedGroups, MissingFact>> {
    let read = async |id: NodeId| {
        if !facts.brokers.settings.contains_key(&id) {
            return Err(MissingFact::new("it could not be asked"));
        }
        ask_at_any_listener(facts, id, |endpoint| ask_for_groups(endpoint, security)).await.map_err(MissingFact::new)
    };
    join_all(facts.brokers.running.iter().map(async |id| (*id, read(*id).await))).await.into_iter().collect()
}

async fn ask_for_groups(
    endpoint: ListenerEndpoint,
    security: &ChannelSecurity,
) -> Result<CoordinatedGroups, ChannelError> {
    let mut broker = BrokerConnection::open(&endpoint, security, NodeId::NONE).await?;
    let listed = list_groups(&mut broker).await?;
    let listed =
        listed.map_err(|code| ChannelError::transient(format!("it answers ListGroups with the error {code}")))?;

    let with_members = Vec::from_iter(
        listed.iter().filter(|group| group.has_members).take(DESCRIBED_MAX).map(|group| group.name.clone()),
    );
    let mut members = BTreeMap::from_iter(describe_groups(&mut broker, &with_members).await?);

    let mut groups = CoordinatedGroups::new();
    for group in listed {
        let described = members.remove(&group.name);
        groups.push((group, described));
    }
    Ok(groups)
}
