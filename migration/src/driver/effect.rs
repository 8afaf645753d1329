//! What the driver orders. An effect is a value; the runner carries it out and answers with an event.

use metadata_core::id::KRaftLeaderEpoch;

/// An effect with the leader epoch under which it was ordered. Its answer carries the same epoch, so that the driver
/// can recognize an answer that comes too late.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct DriverOrder {
    /// The epoch; `None` while this node does not lead.
    pub(crate) epoch: Option<KRaftLeaderEpoch>,
    /// What to do.
    pub(crate) effect: DriverEffect,
}

/// What the driver can order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub(crate) enum DriverEffect {
    /// Gather the facts for a decision: the image at the log's end, the flags and, if they call for it, a survey of
    /// ZooKeeper. Writes nothing. Answers `Surveyed`.
    Survey,
    /// Write the first records of an empty log, NONE among them. Answers `Bootstrapped`.
    BootstrapKRaft,
    /// Write the first records of an empty log, PRE_MIGRATION among them. Answers `Bootstrapped`.
    BootstrapMigration,
    /// Find out which brokers there are, and judge whether they are ready. Answers `BrokersJudged`.
    JudgeBrokers,
    /// Read everything as the copy would, and discard it, so that metadata that can't be copied shows before anything
    /// is claimed. This may take long, so the facts that led here are checked again at the end. Answers `Rehearsed`,
    /// `BrokersJudged` if the brokers no longer allow the claim, or `Surveyed` if the decision has changed.
    Rehearse,
    /// Claim ZooKeeper's controllership. Answers `Claimed`.
    Claim,
    /// Copy everything, in one transaction. Answers `Copied`.
    Copy,
    /// Make ZooKeeper equal to the image. Answers `Synced`.
    Sync,
    /// Send the full metadata to the brokers in ZooKeeper mode. Answers `BrokersTold`.
    TellBrokers,
    /// Write every change to ZooKeeper, from its present position on. Answers `InStep` as it makes progress, and
    /// `Failed` when it stops.
    DualWrite,
    /// Give operators time to call the finalization off, then answer `FinalizationDue`. Finalizing can't be undone, and
    /// the flag may be missing on every controller by mistake.
    AnnounceFinalization,
    /// Forget a finalization that was announced or is to be tried again. No answer.
    CallOffFinalization,
    /// Have the dual writer finalize: once ZooKeeper has everything and nothing prevents it, POST_MIGRATION is
    /// appended. The writer goes on until then. Answers `Finalized` or `FinalizationRefused`.
    Finalize,
    /// Stop the order under way and forget the claim. No answer.
    Stop,
    /// Wait, longer each time, then answer `RetryDue`.
    RetryLater,
    /// Report why the migration makes no progress. No answer.
    Report,
}
