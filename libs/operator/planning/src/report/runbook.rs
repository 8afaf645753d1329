//! A runbook as a part of the report's page.

use checks::{FindingSubject, summarize_subjects};
use maud::{Html, html};
use metadata_core::id::NodeId;

use super::page::{render_inline_code, table};
use crate::plan::{PAUSE_NOTE, RestartGroup, Runbook, RunbookStep, WORST_CASE, format_minutes};

pub(super) fn render_runbook(runbook: &Runbook) -> Html {
    let row = |step: &RunbookStep| {
        let time = if step.minutes > 0 { format!(": about {}", format_minutes(step.minutes)) } else { String::new() };
        [format!("{}{time}", step.what), format!("`{}`", step.command), step.clients.clone(), step.back.clone()]
    };
    let line = |restart: &RestartGroup| {
        let brokers: Vec<FindingSubject> = restart.brokers.iter().map(|id| NodeId(*id).into()).collect();
        format!("{}: {}", summarize_subjects(&brokers.iter().collect()), restart.remark)
    };
    html! {
        h2 { "What will be done" }
        (table(&["Step", "Command", "What clients notice", "How to go back"], &runbook.steps.iter().map(row).collect::<Vec<_>>()))
        p { (PAUSE_NOTE) " " (WORST_CASE) }
        @for need in &runbook.needs { div { strong { (need.thing) ": " } (render_inline_code(&need.what)) "." } }
        details { summary { "The order of the restarts" } div.restarts { @for restart in &runbook.restarts { div { (line(restart)) } } } }
    }
}
