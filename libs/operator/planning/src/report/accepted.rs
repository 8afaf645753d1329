//! The risks that operators have accepted, for those who must approve them.

use checks::{AcceptedRisk, group_findings};
use maud::{Html, html};
use rollout::record::RecordedAcceptance;

use super::MigrationReport;
use super::page::{TIME_WITH_MINUTES, format_utc, render_cause, render_inline_code};

pub(super) fn render_accepted_risks(report: &MigrationReport) -> Html {
    let recorded = report.record.as_ref().map(|record| record.acceptances.as_slice()).unwrap_or_default();
    html! {
        @if !report.accepted.is_empty() {
            div.wide { table.stacks.risks {
                thead { tr { th { "Accepted risk" } th { "What can happen" } th { "Who, when and why" } } }
                tbody { @for risk in &report.accepted { (render_risk(risk, recorded)) } }
            } }
        }
    }
}

fn render_risk(risk: &AcceptedRisk, recorded: &[RecordedAcceptance]) -> Html {
    let consents = Vec::from_iter(recorded.iter().filter(|consent| consent.acceptance.to_string() == risk.name));
    html! {
        tr {
            td { code { (risk.name) } }
            td {
                @if risk.findings.is_empty() { "The code means this: " (render_inline_code(&risk.meaning)) }
                @for group in group_findings(&risk.findings) { div { (render_cause(&group)) } }
            }
            td {
                @if consents.is_empty() { "Not recorded." }
                @for consent in &consents { div { (render_consent(consent)) } }
            }
        }
    }
}

fn render_consent(consent: &RecordedAcceptance) -> Html {
    let extent = match consent.withdrawn_ms {
        _ if consent.is_standing() => String::new(),
        Some(at_ms) => format!(" (taken out of the file on {})", format_utc(at_ms, TIME_WITH_MINUTES)),
        None => " (for single commands)".to_owned(),
    };
    html! {
        (consent.operator) ", " (format_utc(consent.at_ms, TIME_WITH_MINUTES)) (extent) ": "
        @if let Some(reason) = &consent.reason { q { (reason) } } @else { "no reason was given" }
    }
}
