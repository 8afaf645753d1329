//! Who did what, from the controllers' audit logs.

use std::collections::BTreeSet;

use control_protocol::AuditEntry;
use maud::{Html, html};

use super::MigrationReport;
use super::page::{TIME_WITH_SECONDS, format_utc, table};

pub(super) fn render_audit_log(report: &MigrationReport) -> Html {
    html! {
        h2 { "By whom" }
        @if report.audit_logs.is_empty() { p { "No audit log was found." } } @else {
            (table(&["When", "Who", "What", "Result"], &list_rows(&report.audit)))
            p.soft { "The names are those that the operators' machines gave." }
        }
        p.soft { "Each controller records the requests that it received; " code { "--audit-log" } " adds the logs of other machines." }
    }
}

/// The rows of the table. Consecutive entries with the same operator, command and result share a row, such as the
/// restarts of forty brokers.
fn list_rows(entries: &[AuditEntry]) -> Vec<[String; 4]> {
    let groups = entries.chunk_by(|a, b| (&a.operator, &a.command, &a.result) == (&b.operator, &b.command, &b.result));
    groups.filter_map(merge_into_row).collect()
}

fn merge_into_row(entries: &[AuditEntry]) -> Option<[String; 4]> {
    let AuditEntry { at_ms, operator, command, result, .. } = entries.first()?;
    let brokers: BTreeSet<i32> = entries.iter().flat_map(|entry| entry.brokers.iter().copied()).collect();
    let brokers: Vec<_> = brokers.iter().map(ToString::to_string).collect();
    let suffix = match (brokers.len(), entries.len()) {
        (0, 1) => String::new(),
        (0, times) => format!(", {times} times"),
        (count, _) => format!(" of broker{} {}", if count == 1 { "" } else { "s" }, brokers.join(", ")),
    };
    let result = result.as_deref().unwrap_or("unknown: this controller has not seen the end");
    Some([format_utc(*at_ms, TIME_WITH_SECONDS), operator.clone(), format!("`{command}`{suffix}"), result.to_owned()])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_restarts_of_one_operator_are_one_row() {
        let restart = |(operator, id): (&str, i32)| AuditEntry {
            at_ms: 0,
            operator: operator.to_owned(),
            command: "restart".to_owned(),
            brokers: vec![id],
            result: Some("permitted".to_owned()),
            build: None,
            roll_call: None,
        };
        let rows = list_rows(&[("night", 10), ("night", 2), ("night", 2), ("day", 3)].map(restart));
        let rows: Vec<_> = rows.iter().map(|[_, who, what, _]| format!("{who}: {what}")).collect();
        assert_eq!(rows, ["night: `restart` of brokers 2, 10", "day: `restart` of broker 3"]);
    }
}
