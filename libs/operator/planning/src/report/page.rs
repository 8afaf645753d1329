//! Renders the report as a self-contained HTML page, which runs no script and fetches nothing. A status is shown by a
//! symbol and a word, never by colour alone. Long lists are collapsed.

use checks::{Finding, FindingGroup, FindingSubject, group_findings, summarize_subjects};
use chrono::DateTime;
use diagnostics::{Severity, counted};
use maud::{DOCTYPE, Html, html};
use metadata_core::id::NodeId;

use super::accepted::render_accepted_risks;
use super::approval::render_approval;
use super::attempts::render_events;
use super::clients::{render_inventory, render_recorded_clients, render_refused_clients, render_roll_calls};
use super::operators::render_audit_log;
use super::runbook::render_runbook;
use super::timeline::{TimelineEventKind, merge_into_spans};
use super::{MigrationAccount, MigrationProgress, MigrationReport};
use crate::digest::FamilyDigest;
use crate::plan::{RETURN_BROKERS, ROLLBACK};
use crate::rehearse::{ActReport, RehearsalReport};

const STYLE: &str = include_str!("style.css");

/// A list with more entries than this is collapsed.
const UNFOLDED_MAX: usize = 3;

/// Renders the report as an HTML page.
pub fn page(report: &MigrationReport) -> String {
    let MigrationReport { made, version, name, cluster_id, zookeeper, findings, rehearsal, migration, .. } = report;
    // A `</script>` in the JSON would end its element.
    let json = serde_json::to_string(report).unwrap_or_default().replace('<', "\\u003c");
    let title = match name {
        Some(name) => format!("From ZooKeeper to KRaft: {name}"),
        None => format!("From ZooKeeper to KRaft: cluster {cluster_id}"),
    };
    // Until the metadata is copied the page shows the plan, even if the controllers are already running.
    let begun = migration.as_ref().filter(|migration| migration.progress != MigrationProgress::Prepared);
    let body = html! {
        p.soft {
            "Cluster " code { (cluster_id) }
            @if let Some(zookeeper) = zookeeper { ", ZooKeeper " code { (zookeeper) } }
            ", " (made)
        }
        (render_headline(report, begun))
        @if let Some(runbook) = &report.plan {
            (render_approval(report, &runbook.summary))
        } @else { (render_accepted_risks(report)) }
        @if let Some(migration) = begun {
            @if let Some(record) = &report.record { (render_events(&record.events)) } @else {
                p { "This report lacks the trials, the earlier attempts and their clients, because " code { "--record" } " was not given." }
            }
            (render_history(migration))
            (render_audit_log(report))
            @if let Some(record) = &report.record {
                (render_recorded_clients(record))
                (render_refused_clients(record))
            }
            (render_roll_calls(&report.audit, migration.progress == MigrationProgress::Finished))
            (render_new_state(migration))
            (render_remaining_work(migration, findings))
            h2 { "The way back" }
            p { (render_inline_code(&describe_way_back(migration))) }
        } @else {
            h2 { "Findings" }
            (render_findings(findings))
            @if !report.deferred.is_empty() {
                p { "Not judged yet, because there is no controllers' file: " (report.deferred.join(", ")) "." }
            }
            @if let Some(record) = &report.record {
                @if !record.events.is_empty() { (render_events(&record.events)) }
                (render_refused_clients(record))
            }
            @if let Some(inventory) = &report.clients { (render_inventory(inventory)) }
            @if let Some(runbook) = &report.plan { (render_runbook(runbook)) }
            @if !report.changes.is_empty() {
                h2 { "What changes on the machines" }
                div.wide { pre.lines { (report.changes.join("\n")) } }
            }
            @if let Some(rehearsal) = rehearsal { (render_rehearsal(rehearsal)) }
        }
        footer { "Made by zk2kraft " (version) ". This file also has the report as JSON, in the element " code { "report" } "." }
        script type="application/json" id="report" { (Html::from_already_escaped(json)) }
    };
    wrap_in_document(&title, &body)
}

/// Wraps `body` in a complete HTML document.
fn wrap_in_document(title: &str, body: &Html) -> String {
    let markup = html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                title { (title) }
                style { (Html::from_already_escaped_const(STYLE)) }
            }
            body {
                h1 { (title) }
                (body)
            }
        }
    };
    markup.into_string()
}

/// The headline: what someone must know who reads nothing else.
fn render_headline(report: &MigrationReport, begun: Option<&MigrationAccount>) -> Html {
    let groups = group_findings(&report.findings);
    let count = |severity| groups.iter().filter(|group| group.code.severity() == severity).count();
    let blockers = count(Severity::Blocker);
    let warnings = count(Severity::Warning);
    let differs = report.rehearsal.as_ref().is_some_and(|rehearsal| rehearsal.divergent > 0);

    let risks = counted(report.accepted.len(), "accepted risk");
    let (mark, condition) =
        if report.accepted.is_empty() { ("✔", String::new()) } else { ("▲", format!(", with {risks}")) };

    let (is_blocked, text) = match (begun, &report.rehearsal) {
        (Some(migration), _) => (blockers > 0, describe_progress(migration)),
        _ if blockers > 0 => (true, format!("✖ Not yet: {} must be fixed first.", counted(blockers, "blocker"))),
        (_, Some(_)) if differs => (true, "✖ Not yet: something differed in the rehearsal.".to_owned()),
        (_, Some(_)) => (
            false,
            format!(
                "{mark} This cluster can be migrated{condition}. The migration and the way back were rehearsed on a copy, and nothing was lost."
            ),
        ),
        _ => (false, format!("{mark} Nothing blocks the migration{condition}. It was not rehearsed.")),
    };
    let counts = match (begun, blockers, warnings) {
        (Some(_), 1.., _) => format!(" {} must be fixed before it can go on.", counted(blockers, "blocker")),
        (None, _, 1..) => format!(" Also below: {}.", counted(warnings, "warning")),
        _ => String::new(),
    };
    html! { div.headline.stop[is_blocked] { (text) (counts) } }
}

/// Describes how far a migration has got.
fn describe_progress(migration: &MigrationAccount) -> String {
    let time_of = |predicate: fn(TimelineEventKind) -> bool| match migration.find_last_event_ms(predicate) {
        Some(at_ms) => format!(" {}", format_utc(at_ms, TIME_WITH_MINUTES)),
        None => " an unknown time".to_owned(),
    };
    let brokers = |ids: &[i32]| {
        let brokers: Vec<FindingSubject> = ids.iter().map(|id| NodeId(*id).into()).collect();
        summarize_subjects(&brokers.iter().collect())
    };

    let done = match migration.in_kraft_mode.as_slice() {
        [] => "No broker runs in KRaft mode yet".to_owned(),
        done => format!("In KRaft mode: {}", brokers(done)),
    };
    let others = [("out of the cluster", &migration.fenced), ("to be restarted", &migration.remaining)];
    let left: String = others
        .iter()
        .filter(|(_, ids)| !ids.is_empty())
        .map(|(what, ids)| format!("; {what}: {}", brokers(ids)))
        .collect();

    let are_features_raised = migration.find_last_event_ms(|what| what == TimelineEventKind::FeaturesRaised).is_some();
    match migration.progress {
        MigrationProgress::Prepared => "Prepared: nothing was copied yet.".to_owned(),
        MigrationProgress::UnderWay => {
            format!("▶ Under way since{}. {done}{left}.", time_of(|what| matches!(what, TimelineEventKind::Copied(_))))
        }
        MigrationProgress::Finished if are_features_raised => {
            format!(
                "✔ Finished at{}. The cluster runs nothing but Apache Kafka. {done}{left}.",
                time_of(|what| what == TimelineEventKind::FeaturesRaised)
            )
        }
        MigrationProgress::Finished => format!(
            "✔ Finalized at{}. ZooKeeper is no longer written to. {done}{left}.",
            time_of(|what| what == TimelineEventKind::Finalized)
        ),
        MigrationProgress::RollingBack => {
            format!(
                "✖ A rollback was begun at{}, and may not be finished.",
                time_of(|what| what == TimelineEventKind::RollbackBegun)
            )
        }
        MigrationProgress::RolledBack => format!(
            "↩ Rolled back at{}. The brokers have their controller in ZooKeeper again.",
            time_of(|what| what == TimelineEventKind::RolledBack)
        ),
    }
}

/// How to go back from where a migration is.
fn describe_way_back(migration: &MigrationAccount) -> String {
    match migration.progress {
        MigrationProgress::Prepared => "Stop the controllers: nothing was changed.".to_owned(),
        MigrationProgress::UnderWay if migration.in_kraft_mode.is_empty() => format!("To go back: {ROLLBACK}."),
        MigrationProgress::UnderWay => format!("To go back: {RETURN_BROKERS}."),
        MigrationProgress::Finished => "There is none since the migration was finalized.".to_owned(),
        MigrationProgress::RollingBack => "Run `zk2kraft rollback` again: it finishes what it began.".to_owned(),
        MigrationProgress::RolledBack => "This was done: the brokers are as they were before the migration.".to_owned(),
    }
}

pub(super) const TIME_WITH_MINUTES: &str = "%Y-%m-%d %H:%M UTC";
pub(super) const TIME_WITH_SECONDS: &str = "%Y-%m-%d %H:%M:%S UTC";

pub(super) fn format_utc(ms: i64, format: &str) -> String {
    DateTime::from_timestamp_millis(ms).unwrap_or_default().format(format).to_string()
}

/// Renders `text`, with the parts between backticks as code.
pub(super) fn render_inline_code(text: &str) -> Html {
    html! { @for (number, part) in text.split('`').enumerate() { @if number % 2 == 1 { code { (part) } } @else { (part) } } }
}

pub(super) fn table<const N: usize>(head: &[&str; N], rows: &[[String; N]]) -> Html {
    html! {
        div.wide { table.stacks {
            thead { tr { @for cell in head { th { (cell) } } } }
            tbody { @for row in rows { tr { @for (cell, name) in row.iter().zip(head) { td data-name=(name) { (render_inline_code(cell)) } } } } }
        } }
    }
}

/// What is left after `migrate`, which removes nothing that the operator owns.
const REMAINING_STEPS: [&str; 5] = [
    "Follow `installation/README.md`, or `manifests/README.md` for a StatefulSet, to bring your template or your chart up to date.",
    "Check that your monitoring reads Kafka's controllers. No broker reports the active controller or the offline partitions any longer.",
    "Remove ZooKeeper, the old release and the brokers' old files once `zk2kraft check` says that they can go.",
    "Look for folders that end in `-stray` in each broker's `log.dirs`. They are replicas that the metadata did not have, and nothing deletes them.",
    "Keep the folder `secrets` where you keep secrets, because it has the cluster's passwords and keys.",
];

/// How the cluster differs for its operators from now on.
fn render_new_state(migration: &MigrationAccount) -> Html {
    let features = Vec::from_iter(migration.features.iter().map(|(name, level)| [format!("`{name}`"), level.clone()]));
    html! {
        @if migration.progress == MigrationProgress::Finished {
            h2 { "The features now" }
            (table(&["Feature", "Level"], &features))
            h2 { "What no longer counts" }
            ul {
                li { "Anything in ZooKeeper, and every tool that is given " code { "--zookeeper" } "." }
                li { "The files that the brokers had on ZooKeeper. Each reads its file for KRaft mode, and settings such as " code { "num.partitions" } " count in the controllers' files." }
                @if let Some(count) = &migration.min_in_sync { li {
                    code { "min.insync.replicas" } " in any file. Kafka takes " (count) " from the cluster's dynamic configs, unless a topic has its own; "
                    code { "kafka-configs.sh --entity-type brokers --entity-default" } " changes it."
                } }
            }
        }
    }
}

fn render_remaining_work(migration: &MigrationAccount, findings: &[Finding]) -> Html {
    let needs_hand_over = migration.progress == MigrationProgress::Finished && !migration.is_kafkas;
    html! {
        @if matches!(migration.progress, MigrationProgress::UnderWay | MigrationProgress::Finished) {
            h2 { "What remains" }
            @if needs_hand_over {
                p { "Hand the cluster over to Apache Kafka's own controllers, with " code { "zk2kraft migrate" } "." }
            }
            @if migration.progress == MigrationProgress::Finished {
                ul { @for step in REMAINING_STEPS { li { (render_inline_code(step)) } } }
            }
            @if migration.progress == MigrationProgress::UnderWay || !findings.is_empty() { (render_findings(findings)) }
        }
    }
}

fn render_findings(findings: &[Finding]) -> Html {
    let mark = |severity| match severity {
        Severity::Blocker => "✖ blocker",
        Severity::Warning => "▲ warning",
        Severity::Note => "● note",
    };
    let groups = group_findings(findings);
    html! {
        @if findings.is_empty() { p { "Nothing." } } @else {
            div.wide { table.stacks.findings {
                thead { tr { th { "" } th { "What" } th { "What to do" } } }
                tbody { @for group @ FindingGroup { code, remedy, .. } in &groups { tr {
                    td.mark { (mark(code.severity())) " " code { (code.name()) } }
                    td { (render_cause(group)) }
                    td {
                        (render_inline_code(remedy))
                        @if let Some(acceptance) = group.describe_acceptance() { "\n" (render_inline_code(&acceptance)) }
                    }
                } } }
            } }
            @if findings.iter().any(|finding| !finding.files.is_empty()) {
                p.soft { code { "zk2kraft check" } " writes the files in " code { "remedies" } ". " code { "admin.properties" } " stands for your own file with a login." }
            }
        }
    }
}

/// What a group of findings is about, and what is wrong with it.
pub(super) fn render_cause(group: &FindingGroup<'_>) -> Html {
    html! { strong { (group.describe_subjects()) } ": " (render_inline_code(group.cause)) (render_whole_list(group)) }
}

/// The full list of the things that a finding's text only counts.
fn render_whole_list(FindingGroup { subjects, affected, .. }: &FindingGroup<'_>) -> Html {
    let mut all = Vec::new();
    if subjects.len() > UNFOLDED_MAX {
        all.extend(subjects.iter().map(ToString::to_string));
    }
    all.extend(affected.iter().map(|name| (*name).to_owned()));
    html! { @if !all.is_empty() { details open[all.len() <= UNFOLDED_MAX] { summary { "the whole list (" (all.len()) ")" } (all.join(", ")) } } }
}

fn render_rehearsal(rehearsal: &RehearsalReport) -> Html {
    let seconds: f64 = rehearsal.acts.iter().map(|act| act.seconds).sum();
    let row = |act: &ActReport| {
        let compared = match (act.compared, act.divergent) {
            (0, _) => String::new(),
            (compared, 0) => format!("{compared} znodes, none differs"),
            (compared, divergent) => format!("{divergent} of {compared} znodes differ"),
        };
        [act.act.to_owned(), act.description.clone(), compared]
    };
    html! {
        h2 { "Result of the rehearsal" }
        p {
            "The metadata of " (rehearsal.topics) " topics with " (rehearsal.partitions) " partitions on " (rehearsal.brokers)
            " brokers was copied into memory, and all this was done there, in " (format!("{seconds:.0}")) " s."
        }
        (table(&["Act", "Result", "Compared"], &rehearsal.acts.iter().map(row).collect::<Vec<_>>()))
    }
}

fn render_history(migration: &MigrationAccount) -> Html {
    html! {
        h2 { "What was done" }
        div.wide { table.events {
            tbody { @for span in merge_into_spans(&migration.events) { tr {
                td.mark {
                    (format_utc(span.from_ms, TIME_WITH_SECONDS))
                    @if span.to_ms != span.from_ms { br; "to " (format_utc(span.to_ms, TIME_WITH_SECONDS)) }
                }
                td { (span.what) }
            } } }
        } }
        h2 { "What was compared" }
        @match migration.progress {
            MigrationProgress::Finished if migration.is_compared => p {
                "Right before the migration was finalized, every znode was compared with the log, and none differed."
            },
            MigrationProgress::UnderWay => p { code { "verify" } " compares every znode with the log at any time, and so does " code { "finalize" } "." },
            _ => {},
        }
        @if migration.families.is_empty() {
            p { "The log no longer goes back to the copy." }
        } @else { (render_digests(&migration.families)) }
    }
}

/// Renders the table that shows which families of metadata have changed since the copy.
fn render_digests(digests: &[FamilyDigest]) -> Html {
    html! {
        div.wide { table {
            thead { tr { th { "" } th { "As it was copied" } th { "As it is now" } th { "" } } }
            tbody { @for digest in digests { tr {
                td { (digest.family) }
                td { (digest.count_before) " " code { (digest.digest_before) } }
                td { (digest.count_after) " " code { (digest.digest_after) } }
                td.mark { @if digest.same() { "✔ same" } @else { "changed since" } }
            } } }
        } }
        p.soft { "Number and digest of each kind of metadata, without what brokers change by themselves, such as leaders, and without passwords. The hand-over writes a few configs itself." }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_text_and_nothing_is_fetched() {
        let hostile = "</script><img src=x onerror=alert(1)>";
        let report = MigrationReport {
            name: Some(hostile.to_owned()),
            cluster_id: hostile.to_owned(),
            rehearsal: Some(RehearsalReport::default()),
            ..MigrationReport::default()
        };
        let page = page(&report);
        assert!(!page.contains("<img") && !page.contains("http"), "{page}");
        assert_eq!(page.matches("</script>").count(), 1);
        let json = page.split("id=\"report\">").nth(1).unwrap().split("</script>").next().unwrap();
        assert_eq!(serde_json::from_str::<serde_json::Value>(json).unwrap()["cluster_id"], hostile);
        assert!(page.contains("✔ This cluster can be migrated.") && !page.contains("Accepted risk"));
    }

    #[test]
    fn accepted_risks_come_first_and_the_headline_has_no_tick() {
        let topic = FindingSubject::Topic("scratch".to_owned());
        let findings = vec![Finding::new(diagnostics::Code::TooFewReplicas, topic, "it stops", "")];
        let risk = checks::AcceptedRisk { name: "TOO_FEW_REPLICAS:*".to_owned(), meaning: String::new(), findings };
        let rehearsal = Some(RehearsalReport::default());
        let page = page(&MigrationReport { accepted: vec![risk], rehearsal, ..MigrationReport::default() });
        let (top, _) = page.split_once("<h2>Findings").unwrap();
        assert!(top.contains("▲ This cluster can be migrated, with 1 accepted risk.") && !top.contains('✔'), "{top}");
        assert!(top.contains("topic scratch</strong>: it stops"), "{top}");
    }
}
