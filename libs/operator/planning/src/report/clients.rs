//! The clients: their inventory before a migration, and the roll calls at its end.

use checks::ClientInventory;
use control_protocol::AuditEntry;
use control_protocol::verdict::{RollCall, RollCallRow};
use maud::{Html, html};

use super::page::{TIME_WITH_SECONDS, format_utc, render_inline_code, table};

pub(super) fn render_inventory(inventory: &ClientInventory) -> Html {
    let mut software = Vec::new();
    for entry in &inventory.software {
        let listener = entry.software.listener.clone();
        software.push([listener, entry.software.describe(), entry.connections.to_string(), entry.outlook.clone()]);
    }
    let mut groups = Vec::new();
    for group in &inventory.groups {
        let members = match group.members {
            Some(count) => count.to_string(),
            None => "not described".to_owned(),
        };
        groups.push([group.name.clone(), members, Vec::from_iter(group.hosts.iter().cloned()).join(", ")]);
    }
    html! {
        h2 { "The clients" }
        @if !software.is_empty() {
            p { "The brokers have seen this software since they started. A job that has ended has no connection." }
            (table(&["Listener", "Software", "Connections", "Outlook"], &software))
        }
        @if !groups.is_empty() { (table(&["Group", "Members", "Their hosts"], &groups)) }
        @if inventory.empty_groups > 0 { p { "Groups without members: " (inventory.empty_groups) "." } }
        @for gap in &inventory.unseen { p { "Not seen: " (render_inline_code(gap)) "." } }
    }
}

/// Renders the roll calls among the entries of an audit log. If a finalized migration has none, it explains why they
/// are missing.
pub(super) fn render_roll_calls(entries: &[AuditEntry], is_finalized: bool) -> Html {
    let taken = Vec::from_iter(entries.iter().filter_map(|entry| Some((entry, entry.roll_call.as_ref()?))));
    html! {
        @if is_finalized && taken.is_empty() {
            h2 { "The roll call of the clients" }
            p { "Not seen: it is kept in the folder from which the migration was finalized, and this report was made elsewhere." }
        }
        @for (entry, roll_call) in taken {
            h2 { "The " (entry.command) }
            p { "Taken at " (format_utc(entry.at_ms, TIME_WITH_SECONDS)) " by " (entry.operator) ": " (roll_call.evidence.join("; ")) "." }
            (table(&["Answer", "Clients"], &list_rows(roll_call)))
        }
    }
}

fn list_rows(roll_call: &RollCall) -> Vec<[String; 2]> {
    let list_cells = |row: &RollCallRow| [row.answer.label().to_owned(), row.describe(usize::MAX)];
    roll_call.rows.iter().map(list_cells).collect()
}
