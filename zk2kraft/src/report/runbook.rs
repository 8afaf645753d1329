//! A runbook on a page: in short as a part of the report, and with every command on a page of its own.

use maud::{Markup, html};

use super::page::{framed, table, words};
use crate::plan::{HALF_WAY, Runbook, State, Step, WORST_CASE, When, in_hours};

/// The whole runbook as a page that needs nothing else.
pub fn runbook_page(title: &str, runbook: &Runbook) -> String {
    let body = html! {
        div.verdict { (HALF_WAY) " " (WORST_CASE) }
        (needs(runbook))
        @for (when, heading, steps) in runbook.parts() {
            h2 { (heading) }
            @for (number, step) in steps { section {
                p { strong { code { (step.state.mark()) } " " (number) ". " (words(&step.what)) } }
                @if step.is_ahead() {
                    @for (name, text) in step.notes() { div { span.soft { (name) ": " } (words(text)) } }
                    @for command in &step.commands { pre { code { @for word in command.split_inclusive(' ') { span { (word) } } } } }
                }
            } }
            @if when == When::Night {
                div.restarts { @for restart in &runbook.restarts { div { (words(&restart.line())) } } }
            }
        }
        footer { (State::LEGEND) }
    };
    framed(title, &body)
}

/// The steps from the night on, without their commands.
pub(super) fn in_short(runbook: &Runbook) -> Markup {
    let row = |step: &Step| {
        let time = if step.minutes > 0 { format!(": about {}", in_hours(step.minutes)) } else { String::new() };
        [format!("{}{time}", step.what), step.clients.to_owned(), step.back.clone()]
    };
    let rows: Vec<_> = runbook.steps.iter().filter(|step| step.when != When::Before).map(row).collect();
    html! {
        h2 { "What will be done" }
        (table(&["Step", "What clients notice", "How to go back"], &rows))
        p { (HALF_WAY) " " (WORST_CASE) }
        (needs(runbook))
    }
}

fn needs(runbook: &Runbook) -> Markup {
    html! { @for need in &runbook.needs { div { strong { (need.thing) ": " } (words(&need.what)) "." } } }
}
