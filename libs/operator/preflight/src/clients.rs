//! Asks the brokers for their consumer groups, and formats the inventory of the clients.

use std::collections::BTreeMap;

use checks::{ClientInventory, ClusterFacts, CoordinatedGroups};
use diagnostics::{MissingFact, counted};
use futures::future::join_all;
use kafka_wire::client::{BrokerConnection, ChannelSecurity, describe_groups, list_groups};
use kafka_wire::error::ChannelError;
use metadata_core::foreign_text::abbreviate_list;
use metadata_core::id::NodeId;
use metadata_core::image::ListenerEndpoint;

use crate::broker_query::ask_at_any_listener;

/// The most groups that one broker is asked to describe.
const DESCRIBED_MAX: usize = 1000;

/// How many rows of software and of groups the terminal shows. The plan lists all of them.
const SOFTWARE_SHOWN_MAX: usize = 30;
const GROUPS_SHOWN_MAX: usize = 10;

/// How many hosts the row of a group names.
const HOSTS_SHOWN_MAX: usize = 3;

/// The groups that each running broker coordinates. A broker whose settings could not be read is not asked, because
/// there is already a finding for it.
pub(crate) async fn read_groups(
    facts: &ClusterFacts,
    security: &ChannelSecurity,
) -> BTreeMap<NodeId, Result<CoordinatedGroups, MissingFact>> {
    let read = async |id: NodeId| {
        if !facts.brokers.settings.contains_key(&id) {
            return Err(MissingFact::new("it could not be asked"));
        }
        ask_at_any_listener(facts, id, async |endpoint| ask_for_groups(endpoint, security).await)
            .await
            .map_err(MissingFact::new)
    };
    join_all(facts.brokers.running.iter().map(async |id| (*id, read(*id).await))).await.into_iter().collect()
}

async fn ask_for_groups(
    endpoint: &ListenerEndpoint,
    security: &ChannelSecurity,
) -> Result<CoordinatedGroups, ChannelError> {
    let mut broker = BrokerConnection::open(endpoint, security, NodeId::NONE).await?;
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

/// The lines for the terminal.
pub fn format_inventory(inventory: &ClientInventory) -> Vec<String> {
    let mut lines = vec!["clients that the brokers have seen since they started:".to_owned()];
    let shown = Vec::from_iter(inventory.software.iter().take(SOFTWARE_SHOWN_MAX));
    let listener_width = shown.iter().map(|entry| entry.software.listener.len()).max().unwrap_or_default();
    let name_width = shown.iter().map(|entry| entry.software.describe().len()).max().unwrap_or_default();
    for entry in &shown {
        let connections = match usize::try_from(entry.connections).unwrap_or(usize::MAX) {
            0 => "none connected".to_owned(),
            count => counted(count, "connection"),
        };
        let listener = &entry.software.listener;
        let name = entry.software.describe();
        lines.push(format!("  {listener:<listener_width$}  {name:<name_width$}  {connections:<15}  {}", entry.outlook));
    }
    if inventory.software.len() > shown.len() {
        lines
            .push(format!("  and {} more kinds of software: the plan has all", inventory.software.len() - shown.len()));
    }

    for group in inventory.groups.iter().take(GROUPS_SHOWN_MAX) {
        let members = match group.members {
            Some(count) => {
                let hosts = abbreviate_list(&group.hosts, HOSTS_SHOWN_MAX, group.hosts.len());
                format!("{} on {hosts}", counted(count, "member"))
            }
            None => "its members were not described".to_owned(),
        };
        lines.push(format!("  group {}: {members}", group.name));
    }
    if inventory.groups.len() > GROUPS_SHOWN_MAX {
        lines.push(format!(
            "  and {} more groups with members: the plan has all",
            inventory.groups.len() - GROUPS_SHOWN_MAX
        ));
    }

    if inventory.empty_groups > 0 {
        lines.push(format!("  {} without members", counted(inventory.empty_groups, "group")));
    }
    lines.extend(inventory.unseen.iter().map(|gap| format!("  not seen: {gap}")));
    lines
}
