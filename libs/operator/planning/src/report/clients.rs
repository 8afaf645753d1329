//! The clients: their inventory before a migration, those in its record, and the roll calls at its end.

use checks::ClientInventory;
use control_protocol::AuditEntry;
use control_protocol::verdict::{RollCall, RollCallRow};
use diagnostics::counted;
use maud::{Html, html};
use metadata_core::foreign_text::abbreviate_list;

use super::RecordSummary;
use super::page::{TIME_WITH_MINUTES, TIME_WITH_SECONDS, format_utc, render_inline_code, table};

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

/// The clients that any attempt has refused. Renders nothing if there are none.
pub(super) fn render_refused_clients(record: &RecordSummary) -> Html {
    let mut rows = Vec::new();
    for refused in &record.refused {
        let client = refused.client.clone().unwrap_or_else(|| "not known".to_owned());
        rows.push([client, refused.refusal.clone(), format_utc(refused.first_read_ms, TIME_WITH_MINUTES)]);
    }
    html! {
        @if !rows.is_empty() {
            h2 { "Clients that were refused in any attempt" }
            (table(&["Client", "What was refused", "First noticed"], &rows))
            (render_omitted(record.refused_count, rows.len()))
        }
    }
}

/// The software that the new release was not seen to serve, and how many other clients the record has.
pub(super) fn render_recorded_clients(record: &RecordSummary) -> Html {
    let mut rows = Vec::new();
    for entry in &record.never_served {
        let owners = match entry.owner_count {
            0 => "not known".to_owned(),
            count => abbreviate_list(&entry.owners, entry.owners.len(), count),
        };
        rows.push([entry.software.clone(), owners]);
    }
    html! {
        h2 { "The clients in the record" }
        p {
            "The new release has served " (counted(record.served_count, "kind")) " of software. The record has "
            (counted(record.refused_count, "refusal")) ", and "
            (counted(record.listed_count, "client")) " with a known user and address."
        }
        @if !rows.is_empty() {
            p { "It was not seen to serve this software." }
            (table(&["Software", "Run by"], &rows))
            (render_omitted(record.never_served_count, rows.len()))
        }
    }
}

fn render_omitted(count: usize, shown: usize) -> Html {
    html! { @if count > shown { p { "And " (count - shown) " more, which " code { "record.json" } " has." } } }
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
