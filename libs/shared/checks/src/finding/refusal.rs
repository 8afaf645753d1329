//! Turns findings into a refusal.

use std::collections::BTreeSet;

use diagnostics::Failure;

use super::{Finding, group_findings};

/// Fails with `what` if anything was found, and lists every cause and remedy once.
///
/// # Errors
/// Blocked, if anything was found.
pub fn refuse(found: &[Finding], what: &str) -> Result<(), Failure> {
    if found.is_empty() {
        return Ok(());
    }
    let groups = group_findings(found);
    let failure = Failure::blocked(what)
        .whys(groups.iter().map(|group| format!("{}: {}", group.describe_subjects(), group.cause)));
    let mut failure = failure.with_codes(found.iter().map(Finding::format_code));

    // One remedy may fix several causes.
    let mut listed = BTreeSet::new();
    for group in &groups {
        if listed.insert(group.remedy) {
            failure = failure.next(group.remedy);
        }
    }
    Err(failure)
}
