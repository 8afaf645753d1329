//! The moments at which a controller can die, by name.

use std::fmt;
use std::num::NonZeroU32;
use std::str::FromStr;

use diagnostics::Failure;

/// A step of the migration that writes, or that a write depends on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum CrashStep {
    /// The first check of the log.
    Survey,
    /// The check of ZooKeeper that the decision table requires.
    SurveyZooKeeper,
    /// The first records of an empty log.
    Bootstrap,
    /// The append that registers brokers.
    Register,
    /// The append that fences brokers.
    Fence,
    /// Counting the assigned replicas.
    JudgeBrokers,
    /// Reading everything, as the copy will.
    Rehearse,
    /// The whole claim.
    Claim,
    /// The single multi of the claim.
    ClaimMulti,
    /// The first append of the copy's transaction.
    CopyBegin,
    /// Reading everything for the copy.
    CopyRead,
    /// An append within that transaction.
    CopyBatch,
    /// The append that ends it, with the state MIGRATION.
    CopyEnd,
    /// The whole full sync.
    Sync,
    /// A multi of the full sync.
    SyncMulti,
    /// A multi of dual-write.
    DualWriteMulti,
    /// The comparison before finalization.
    FinalizeCompare,
    /// The append of POST_MIGRATION.
    FinalizeAppend,
    /// Saving what a rollback removes, and recording that one has begun.
    RollbackKeep,
    /// The single multi of a rollback.
    RollbackWrite,
    /// Recording that the rollback is complete.
    RollbackSeal,
}

/// Before or after the step.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum CrashTiming {
    /// Nothing has been sent yet.
    Before,
    /// The answer has arrived, but the controller has not seen it.
    After,
}

impl CrashStep {
    /// All steps, in the order of a migration, followed by those that can end it.
    pub const ALL: [Self; 21] = [
        Self::Survey,
        Self::SurveyZooKeeper,
        Self::Bootstrap,
        Self::Register,
        Self::Fence,
        Self::JudgeBrokers,
        Self::Rehearse,
        Self::Claim,
        Self::ClaimMulti,
        Self::CopyBegin,
        Self::CopyRead,
        Self::CopyBatch,
        Self::CopyEnd,
        Self::Sync,
        Self::SyncMulti,
        Self::DualWriteMulti,
        Self::FinalizeCompare,
        Self::FinalizeAppend,
        Self::RollbackKeep,
        Self::RollbackWrite,
        Self::RollbackSeal,
    ];

    /// The name on the command line.
    pub fn name(self) -> &'static str {
        match self {
            Self::Survey => "survey",
            Self::SurveyZooKeeper => "survey-zookeeper",
            Self::Bootstrap => "bootstrap",
            Self::Register => "register",
            Self::Fence => "fence",
            Self::JudgeBrokers => "judge-brokers",
            Self::Rehearse => "rehearse",
            Self::Claim => "claim",
            Self::ClaimMulti => "claim-multi",
            Self::CopyBegin => "copy-begin",
            Self::CopyRead => "copy-read",
            Self::CopyBatch => "copy-batch",
            Self::CopyEnd => "copy-end",
            Self::Sync => "sync",
            Self::SyncMulti => "sync-multi",
            Self::DualWriteMulti => "dual-write-multi",
            Self::FinalizeCompare => "finalize-compare",
            Self::FinalizeAppend => "finalize-append",
            Self::RollbackKeep => "rollback-keep",
            Self::RollbackWrite => "rollback-write",
            Self::RollbackSeal => "rollback-seal",
        }
    }

    /// The driver's effect that the step belongs to, as in `migration::driver::DriverEffect`, followed by other uses in
    /// brackets.
    pub fn effect(self) -> &'static str {
        match self {
            Self::Survey | Self::SurveyZooKeeper => "Survey",
            Self::Bootstrap => "BootstrapMigration",
            Self::Register | Self::Fence => "(registrar)",
            Self::JudgeBrokers => "JudgeBrokers",
            Self::Rehearse => "Rehearse",
            Self::Claim | Self::ClaimMulti => "Claim",
            Self::CopyBegin | Self::CopyRead | Self::CopyBatch | Self::CopyEnd => "Copy",
            Self::Sync | Self::SyncMulti => "Sync",
            Self::DualWriteMulti => "DualWrite",
            Self::FinalizeCompare | Self::FinalizeAppend => "Finalize",
            Self::RollbackKeep | Self::RollbackWrite | Self::RollbackSeal => "(rollback)",
        }
    }

    /// A short description.
    pub fn what(self) -> &'static str {
        match self {
            Self::Survey => "the first check of the log",
            Self::SurveyZooKeeper => "the first check of the marker and of the active controller",
            Self::Bootstrap => "the append of the first records, PRE_MIGRATION among them",
            Self::Register => "the append that registers the brokers in /brokers/ids",
            Self::Fence => "the append that fences stopped brokers",
            Self::JudgeBrokers => "the check which brokers have replicas",
            Self::Rehearse => "the read of everything before the claim",
            Self::Claim => "the claim, with its reads",
            Self::ClaimMulti => "the one multi of the claim",
            Self::CopyBegin => "the append that begins the copy's transaction",
            Self::CopyRead => "the read of everything within it",
            Self::CopyBatch => "the append number N within it",
            Self::CopyEnd => "the append that ends it, with MIGRATION",
            Self::Sync => "the full sync, as a whole",
            Self::SyncMulti => "its multi number N",
            Self::DualWriteMulti => "the multi number N of dual-write",
            Self::FinalizeCompare => "the comparison of every znode before the end",
            Self::FinalizeAppend => "the append of POST_MIGRATION",
            Self::RollbackKeep => "saving what will be removed, and recording that a rollback has begun",
            Self::RollbackWrite => "the one multi that gives the role back",
            Self::RollbackSeal => "recording that the rollback is complete",
        }
    }

    /// Whether the number of repetitions grows with the cluster.
    pub fn repeats(self) -> bool {
        matches!(self, Self::CopyBatch | Self::SyncMulti | Self::DualWriteMulti)
    }
}

impl CrashTiming {
    /// Both, in their order.
    pub const ALL: [Self; 2] = [Self::Before, Self::After];

    fn name(self) -> &'static str {
        match self {
            Self::Before => "before",
            Self::After => "after",
        }
    }
}

/// A moment, for example `claim:before` or `copy-batch-2:after`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct CrashPoint {
    /// The step in which it dies.
    pub step: CrashStep,
    /// The repetition, from 1, if the step repeats.
    pub number: u32,
    /// Whether that step has had its effect by then.
    pub when: CrashTiming,
}

impl fmt::Display for CrashPoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { step, number, when } = self;
        if step.repeats() {
            write!(f, "{}-{number}:{}", step.name(), when.name())
        } else {
            write!(f, "{}:{}", step.name(), when.name())
        }
    }
}

impl FromStr for CrashPoint {
    type Err = Failure;

    fn from_str(text: &str) -> Result<Self, Failure> {
        let unknown = || Failure::failed(format!("{text:?} is not a moment; `chaos --list` names them"));
        let (step, when) = text.split_once(':').ok_or_else(unknown)?;
        let when = CrashTiming::ALL.into_iter().find(|timing| timing.name() == when).ok_or_else(unknown)?;
        let (step, number) = numbered(step).ok_or_else(unknown)?;
        let number = number.map_or(1, NonZeroU32::get);
        Ok(Self { step, number, when })
    }
}

/// Parses a step, with its number if it has one: `sync-multi-3`. `sync-multi` names the step as a whole.
pub(crate) fn numbered(text: &str) -> Option<(CrashStep, Option<NonZeroU32>)> {
    let named = |name: &str| CrashStep::ALL.into_iter().find(|step| step.name() == name);
    if let Some(step) = named(text) {
        return Some((step, None));
    }
    let (name, number) = text.rsplit_once('-')?;
    let step = named(name).filter(|step| step.repeats())?;
    Some((step, Some(number.parse().ok()?)))
}

impl CrashPoint {
    /// All moments that `text` selects: everything (`all`), those of a step, or a single one. For steps that repeat,
    /// this returns the first repetition with `true`, which means that later ones are selected too.
    pub fn selected(text: &str) -> Result<Vec<(Self, bool)>, Failure> {
        let both = |step: CrashStep| CrashTiming::ALL.map(|when| (Self { step, number: 1, when }, step.repeats()));
        if text == "all" {
            return Ok(CrashStep::ALL.into_iter().flat_map(both).collect());
        }
        match numbered(text) {
            Some((step, None)) => Ok(both(step).to_vec()),
            Some((step, Some(number))) => {
                Ok(CrashTiming::ALL.map(|when| (Self { step, number: number.get(), when }, false)).to_vec())
            }
            None => text.parse().map(|moment| vec![(moment, false)]),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_moment_is_read_as_it_is_written() {
        for step in CrashStep::ALL {
            for when in CrashTiming::ALL {
                let number = if step.repeats() { 12 } else { 1 };
                let moment = CrashPoint { step, number, when };
                assert_eq!(moment.to_string().parse(), Ok(moment));
                assert!(!step.what().is_empty() && !step.effect().is_empty());
            }
        }
    }

    #[test]
    fn what_is_no_moment_is_refused() {
        for text in ["", "claim", "claim:", "claim:now", "claim-2:before", "sync-multi-0:after", "sync-multi-x:after"] {
            assert!(text.parse::<CrashPoint>().unwrap_err().to_string().contains("--list"), "{text}");
        }
    }

    #[test]
    fn a_selection_is_everything_a_step_or_a_moment() {
        let names = |text: &str| -> Vec<String> {
            let selected = CrashPoint::selected(text).unwrap();
            selected.iter().map(|(moment, on)| format!("{moment}{}", if *on { ".." } else { "" })).collect()
        };
        assert_eq!(names("all").len(), 2 * CrashStep::ALL.len());
        assert_eq!(names("copy-end"), ["copy-end:before", "copy-end:after"]);
        assert_eq!(names("sync-multi"), ["sync-multi-1:before..", "sync-multi-1:after.."]);
        assert_eq!(names("sync-multi-3"), ["sync-multi-3:before", "sync-multi-3:after"]);
        assert_eq!(names("sync-multi-3:after"), ["sync-multi-3:after"]);
        assert!(CrashPoint::selected("tomorrow").is_err());
    }
}
