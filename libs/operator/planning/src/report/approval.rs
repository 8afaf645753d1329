//! The top of the plan, which is all that a change board needs in order to sign it.

use maud::{Html, html};

use super::MigrationReport;
use super::accepted::render_accepted_risks;
use super::attempts::{describe_attempts, describe_trial};
use super::page::render_inline_code;
use crate::plan::RunbookSummary;

const TRACK_RECORD: &str = "No production cluster is known to have used zk2kraft's controllers, which run this cluster from the \
                            takeover until the hand-over.";

pub(super) fn render_approval(report: &MigrationReport, summary: &RunbookSummary) -> Html {
    let events = report.record.as_ref().map(|record| record.events.as_slice());
    let trial = match events.and_then(describe_trial) {
        Some(result) => result,
        None if report.migration_mode => "▲ None can be made in migration mode.".to_owned(),
        None if events.is_none() => "▲ Not known, because this plan was made without `zk2kraft.toml`.".to_owned(),
        None => "▲ None is recorded. Run `zk2kraft migrate --trial`, and then write this plan again.".to_owned(),
    };
    html! {
        div.approval {
            dl {
                dt { "From" } dd { (summary.from) }
                dt { "To" } dd { (summary.to) }
                dt { "Clients will notice" }
                dd { ul { @for effect in &summary.clients { li { (render_inline_code(effect)) } } } }
                dt { "Trial" } dd { (render_inline_code(&trial)) }
                @if let Some(attempts) = events.and_then(describe_attempts) {
                    dt { "Earlier attempts" } dd { (render_inline_code(&attempts)) }
                }
                dt { "When to abort" } dd { (render_inline_code(&summary.abort)) }
                dt { "Track record" } dd { (TRACK_RECORD) }
            }
            (render_accepted_risks(report))
            div.signatures { @for label in ["Approved by", "Date", "Signature"] { span { (label) } } }
        }
    }
}
