//! The risks that the operator has accepted, for those who must approve them.

use checks::{AcceptedRisk, group_findings};
use maud::{Html, html};

use super::page::{render_cause, render_inline_code};

pub(super) fn render_accepted_risks(risks: &[AcceptedRisk]) -> Html {
    html! {
        @if !risks.is_empty() {
            h2 { "Accepted risks" }
            p { "These don't stop the migration, because the operator has accepted them." }
            div.wide { table.stacks.findings {
                thead { tr { th { "Accepted" } th { "The risk" } } }
                tbody { @for risk in risks { tr {
                    td { code { (risk.name) } }
                    td {
                        @if risk.findings.is_empty() { "Whenever it applies: " (render_inline_code(&risk.meaning)) }
                        @for group in group_findings(&risk.findings) { div { (render_cause(&group)) } }
                    }
                } } }
            } }
        }
    }
}
