//! Keeps the record in step with what an operator accepts. Pure.

use diagnostics::{Acceptance, AcceptedFindings};

use super::{MigrationRecord, RecordedAcceptance};

/// An acceptance, as the operator has given it to this run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GivenAcceptance {
    /// What is accepted.
    pub acceptance: Acceptance,
    /// Why, if the operator has said so.
    pub reason: Option<String>,
    /// Whether it is in `zk2kraft.toml`, and not only on the command line.
    pub is_in_file: bool,
}

impl MigrationRecord {
    /// What is in the `zk2kraft.toml` of any operator.
    pub(crate) fn list_standing(&self) -> impl Iterator<Item = Acceptance> {
        let standing = self.list_acceptances().into_iter().filter(|recorded| recorded.is_standing());
        standing.map(|recorded| recorded.acceptance.clone())
    }

    /// Says who has put the acceptances into a file that cover these, and why.
    pub(crate) fn describe_standing(&self, covered: &[&Acceptance]) -> Vec<String> {
        let mut sentences = Vec::new();
        for RecordedAcceptance { acceptance, operator, reason, .. } in
            self.list_acceptances().into_iter().filter(|recorded| recorded.is_standing())
        {
            let accepted = AcceptedFindings::from_iter([acceptance.clone()]);
            if covered.iter().any(|needed| accepted.includes(needed)) {
                let reason = reason.as_deref().unwrap_or("no reason is given");
                sentences.push(format!("{acceptance} is accepted in the zk2kraft.toml of {operator}: {reason}"));
            }
        }
        sentences
    }

    /// Records what a run is `given`, and withdraws what its folder's file had `before` and has no longer. If that is not
    /// known, it may have had all that this operator has accepted. Returns what the file has now.
    pub(super) fn note_acceptances(
        &mut self,
        given: &[GivenAcceptance],
        before: Option<&AcceptedFindings>,
        (operator, now_ms): (&str, i64),
    ) -> AcceptedFindings {
        let in_file = given.iter().filter(|given| given.is_in_file);
        let in_file: AcceptedFindings = in_file.map(|given| given.acceptance.clone()).collect();
        let recorded = Vec::from_iter(self.list_acceptances().into_iter().cloned());

        for earlier in recorded.iter().filter(|earlier| earlier.is_standing()) {
            let is_in = |file: &AcceptedFindings| file.iter().any(|acceptance| *acceptance == earlier.acceptance);
            if before.map_or(earlier.operator == operator, is_in) && !is_in(&in_file) {
                // It ends even if it was put in by a clock that is ahead.
                let withdrawn_ms = earlier.in_file_since_ms.max(Some(now_ms));
                self.add_acceptance(RecordedAcceptance { withdrawn_ms, ..earlier.clone() });
            }
        }

        for GivenAcceptance { acceptance, reason, is_in_file } in given {
            let same = Vec::from_iter(recorded.iter().filter(|earlier| earlier.acceptance == *acceptance));
            // A timer, or a colleague with a copy of the file, has not made that decision again.
            if *is_in_file && same.iter().any(|earlier| earlier.is_standing() && earlier.reason == *reason) {
                continue;
            }
            let withdrawn_ms = same.iter().filter_map(|earlier| earlier.withdrawn_ms).max();
            let since_ms = withdrawn_ms.map_or(now_ms, |ms| now_ms.max(ms.saturating_add(1)));
            self.add_acceptance(RecordedAcceptance {
                acceptance: acceptance.clone(),
                operator: operator.to_owned(),
                reason: reason.clone(),
                at_ms: now_ms,
                in_file_since_ms: is_in_file.then_some(since_ms),
                withdrawn_ms: None,
            });
        }
        in_file
    }
}
