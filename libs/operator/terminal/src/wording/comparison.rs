//! Describes the copy of the metadata, and a comparison of ZooKeeper with the log.

use control_protocol::{CopyReport, FamilyReport, VerifyReport};
use metadata_core::foreign_text::abbreviate_list;

use crate::wording::counted;

/// How many entries of a long list are shown.
const SHOWN_MAX: usize = 10;

/// What was copied, and how long that took.
pub fn describe_copy(copy: &CopyReport) -> Vec<String> {
    let rate = if copy.seconds > 0.0 { copy.records as f64 / copy.seconds } else { 0.0 };
    let mut lines = vec![
        format!(
            "copied {} records in {} batches, {:.1} s ({rate:.0} records/s)",
            copy.records, copy.batches, copy.seconds
        ),
        format!(
            "  {:.1} s reading, {:.1} s transforming, {:.1} s appending; {} round trips for {} znodes",
            copy.read_seconds, copy.transform_seconds, copy.append_seconds, copy.zookeeper_requests, copy.znodes_read
        ),
    ];
    lines.extend(copy.by_type.iter().map(|(name, count)| format!("  {count:>9}  {name}")));
    if copy.pending_deletions > 0 {
        lines.push(format!("  left out because they are being deleted: {}", counted(copy.pending_deletions, "topic")));
    }
    if copy.warning_count > 0 {
        lines.push(format!("  {}:", counted(copy.warning_count, "warning")));
        lines.extend(copy.warnings.iter().take(SHOWN_MAX).map(|warning| format!("    {warning}")));
        if copy.warning_count > SHOWN_MAX as u64 {
            lines.push("    ... (`status --json` lists more)".to_owned());
        }
    }
    lines
}

/// A table of the counts, and the znodes that differ.
pub fn describe_comparison(report: &VerifyReport) -> Vec<String> {
    let mut lines = vec![format!("{:<20} {:>9} {:>9} {:>9} {:>9}", "", "compared", "masked", "ignored", "divergent")];
    let row = |name: &str, counts: &FamilyReport| {
        let FamilyReport { compared, masked, ignored, divergent } = counts;
        format!("{name:<20} {compared:>9} {masked:>9} {ignored:>9} {divergent:>9}")
    };
    lines.extend(report.families.iter().map(|(name, counts)| row(name, counts)));
    lines.push(row("all", &report.total));

    for difference in &report.differences {
        lines.push(difference.path.clone());
        let side = |text: &Option<String>| text.clone().unwrap_or_else(|| "(absent)".to_owned());
        lines.push(format!("  expected: {}", side(&difference.expected)));
        lines.push(format!("  found:    {}", side(&difference.found)));
    }
    let listed = report.differences.len() as u64;
    if report.total.divergent > listed && listed > 0 {
        lines.push(format!("and {} more", report.total.divergent - listed));
    }

    lines.extend(report.changing.iter().map(|path| format!("kept changing, so not compared: {path}")));
    lines.extend(report.unknown.iter().map(|path| format!("not recognized, so not compared: {path}")));
    if !report.ignored_requests.is_empty() {
        let paths = abbreviate_list(report.ignored_requests.iter(), SHOWN_MAX, report.ignored_requests.len());
        lines.push(format!("requests of tools that are ignored: {paths}"));
    }
    lines.extend(report.unrepresentable.iter().map(|what| format!("ZooKeeper can't hold {what}")));
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    fn verified() -> VerifyReport {
        let json = serde_json::json!({
            "offset": 10, "behind_records": 2, "compared": 15, "masked": 2, "ignored": 4, "divergent": 3, "families": {},
            "differences": [{"path": "/a", "expected": "x", "found": null}], "unknown": ["/brokers/odd"],
            "changing": [], "ignored_requests": [], "unrepresentable": [],
        });
        serde_json::from_value(json).unwrap()
    }

    #[test]
    fn a_comparison_is_told_with_its_counts() {
        let lines = describe_comparison(&verified());
        assert!(
            lines.iter().any(|line| line.starts_with("all") && line.contains("15") && line.ends_with('3')),
            "{lines:?}"
        );
        assert!(lines.contains(&"  found:    (absent)".to_owned()));
        assert!(lines.contains(&"and 2 more".to_owned()));
        assert!(lines.last().unwrap().ends_with("/brokers/odd"));
    }
}
