//! The invariants, each in its own file. The id is used in the check, in the docs and in the message that reports a
//! violation.

mod mig_1;
mod mig_10;
mod mig_11;
mod mig_12;
mod mig_13;
mod mig_14;
mod mig_15;
mod mig_2;
mod mig_3;
mod mig_4;
mod mig_5;
mod mig_6;
mod mig_7;
mod mig_8;
mod mig_9;

use diagnostics::Failure;
use metadata_core::id::Position;
use metadata_core::projection::EntityDifference;
use znodes::project::SettingsAuthority;

use super::truth::{AppendStep, MultiStep};

/// Compares ZooKeeper's tree with the image at the marker, when the marker indicates that they are equal.
pub(super) struct WholeStep<'a> {
    /// The marker's position.
    pub(super) at: Position,
    /// The event that completed the tree.
    pub(super) by: ComparisonCause,
    pub(super) divergent: u64,
    /// The first differences.
    pub(super) differences: &'a [EntityDifference],
}

/// Why a tree was compared.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ComparisonCause {
    Batch,
    /// The end of a full sync.
    Sync,
    Copy,
}

/// A controller's own status.
pub(super) struct BeliefStep {
    pub(super) node: metadata_core::id::NodeId,
    /// The position that it believes ZooKeeper has.
    pub(super) store_position: Position,
    /// The highest position that ZooKeeper's marker ever had.
    pub(super) furthest: Position,
}

/// The result of a check: how the invariant was violated, if it was.
pub(super) type InvariantResult = Result<(), Failure>;

/// An invariant. It sees every step of the simulation, and may keep state.
pub(super) trait SimInvariant {
    /// The id, as in the docs.
    fn id(&self) -> &'static str;

    /// What must never happen, in one sentence, with its source.
    fn never(&self) -> &'static str;

    /// Checks each multi that was applied.
    fn check_multi(&mut self, _step: &MultiStep<'_>) -> InvariantResult {
        Ok(())
    }

    /// Checks each batch that was committed.
    fn append(&mut self, _step: &AppendStep<'_>) -> InvariantResult {
        Ok(())
    }

    /// Checks each comparison of the tree.
    fn check_tree(&mut self, _step: &WholeStep<'_>) -> InvariantResult {
        Ok(())
    }

    /// Checks each running controller, after each step of the simulation.
    fn check_belief(&mut self, _step: &BeliefStep) -> InvariantResult {
        Ok(())
    }
}

/// All invariants, for the given way to decide settings.
pub(super) fn all(settings: SettingsAuthority) -> Vec<Box<dyn SimInvariant>> {
    vec![
        Box::new(mig_1::OneWriter::default()),
        Box::new(mig_2::NoDeltaBeforeItsTime),
        Box::new(mig_3::ExactPrefix),
        Box::new(mig_4::SidesAgree),
        Box::new(mig_5::AbortedCopyIsInvisible),
        Box::new(mig_6::PostMigrationIsFinal),
        Box::new(mig_7::MonotonicEpochs),
        Box::new(mig_8::GovernedIsKept),
        Box::new(mig_9::OneCopy::default()),
        Box::new(mig_10::MultiFollowsPlan::of(settings)),
        Box::new(mig_11::MigrationTerminates),
        Box::new(mig_12::NoUnfoundedBelief),
        Box::new(mig_13::LiveBrokersStay::default()),
        Box::new(mig_14::ProducerIdsAreNew),
        Box::new(mig_15::SettingsInOrder),
    ]
}

/// Whether the tree equals the image; if not, how it differs.
fn equal(step: &WholeStep<'_>) -> InvariantResult {
    if step.divergent == 0 {
        return Ok(());
    }
    let shown: Vec<String> = step
        .differences
        .iter()
        .map(|difference| {
            let of = |text: &Option<String>| text.clone().unwrap_or_else(|| "absent".to_owned());
            format!(
                "{} is {}, but {} in the image",
                difference.entity,
                of(&difference.actual),
                of(&difference.expected)
            )
        })
        .collect();
    Err(Failure::failed(format!("{} znodes differ: {}", step.divergent, shown.join("; "))))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    #[test]
    fn ids_are_one_of_each_and_every_rule_says_what_it_forbids() {
        let all = super::all(znodes::project::SettingsAuthority::FromTheLog);
        let ids: BTreeSet<_> = all.iter().map(|rule| rule.id()).collect();
        assert_eq!(ids.len(), all.len());
        assert!(all.iter().all(|rule| rule.never().len() > 20));
        let known: Vec<_> = crate::SimMutant::ALL.iter().flat_map(|mutant| mutant.story().caught_by).collect();
        assert!(known.iter().all(|id| ids.contains(*id)), "{known:?}");
    }
}
