//! Formats the inventory of the clients.

use checks::ClientInventory;
use diagnostics::counted;
use metadata_core::foreign_text::abbreviate_list;

/// How many rows of software and of groups the terminal shows. The plan lists all of them.
const SOFTWARE_SHOWN_MAX: usize = 30;
const GROUPS_SHOWN_MAX: usize = 10;

/// How many hosts the row of a group names.
const HOSTS_SHOWN_MAX: usize = 3;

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
