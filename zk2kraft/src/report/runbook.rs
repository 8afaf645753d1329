//! A runbook as a part of the report's page.

use checks::{FindingSubject, named};
use maud::{Markup, html};
use metadata_core::id::NodeId;

use super::page::{table, words};
use crate::plan::{ADMIN_CLIENTS, HALF_WAY, RestartGroup, Runbook, RunbookStep, WORST_CASE, in_hours};

pub(super) fn steps(runbook: &Runbook) -> Markup {
    let row = |step: &RunbookStep| {
        let time = if step.minutes > 0 { format!(": about {}", in_hours(step.minutes)) } else { String::new() };
        [format!("{}{time}", step.what), format!("`{}`", step.command), step.clients.to_owned(), step.back.clone()]
    };
    let line = |restart: &RestartGroup| {
        let brokers: Vec<FindingSubject> = restart.brokers.iter().map(|id| NodeId(*id).into()).collect();
        format!("{}: {}", named(&brokers.iter().collect()), restart.remark)
    };
    html! {
        h2 { "What will be done" }
        (table(&["Step", "Command", "What clients notice", "How to go back"], &runbook.steps.iter().map(row).collect::<Vec<_>>()))
        p { (HALF_WAY) " " (ADMIN_CLIENTS) " " (WORST_CASE) }
        @for need in &runbook.needs { div { strong { (need.thing) ": " } (words(&need.what)) "." } }
        details { summary { "The order of the restarts" } div.restarts { @for restart in &runbook.restarts { div { (line(restart)) } } } }
    }
}
