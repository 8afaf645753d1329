//! Bugs that were nearly made here, or that Kafka has, injected between the real code and its ports. A simulator that
//! does not find them proves nothing.

use std::fmt;

use super::HistoryKind;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum SimMutant {
    BumpInsteadOfReclaim,
    LostAnswerTakenForSuccess,
    BlindRetry,
    ResumeOneOpLate,
    ResumeOneOpEarly,
    ClaimUnconditional,
    NoEpochCheck,
    MarkerApart,
    StaleMarkerAtClaim,
    InterruptedSyncTakenForDone,
    ImageAheadOfMarker,
    EpochRefreshedWhenFenced,
    GovernedIgnored,
    OwnClaimNotRecognised,
    PollStops,
    MarkerFirst,
    CopyShownEarly,
    SessionsOutliveTheirLeader,
    ProducerIdsOfOthersIgnored,
    IdsGivenBeforeTheSync,
    EntriesOfAnotherPlace,
    DeadTaskUnnoticed,
    LogCountsAtClaim,
    SyncSetsSettings,
    AnsweredByTheLogAlone,
    ZnodeWrittenWhole,
    OnlyNewsIsLookedAt,
    TopicsComeAndGoAtOnce,
}

/// The description of a bug.
pub(crate) struct MutantDescription {
    pub(crate) name: &'static str,
    /// A history that shows it. If a change moves the bug to another seed, a test names the new one.
    pub(super) seed: u64,
    /// What the bug does, and where it comes from.
    pub(crate) story: &'static str,
    /// The invariants that can detect it, by id.
    pub(crate) caught_by: &'static [&'static str],
}

impl SimMutant {
    /// The number of histories to try for each bug, at most. Far fewer are usually needed.
    pub(crate) const SEEDS_MAX: u64 = 600;

    pub(crate) const ALL: [Self; 28] = [
        Self::BumpInsteadOfReclaim,
        Self::LostAnswerTakenForSuccess,
        Self::BlindRetry,
        Self::ResumeOneOpLate,
        Self::ResumeOneOpEarly,
        Self::ClaimUnconditional,
        Self::NoEpochCheck,
        Self::MarkerApart,
        Self::StaleMarkerAtClaim,
        Self::InterruptedSyncTakenForDone,
        Self::ImageAheadOfMarker,
        Self::EpochRefreshedWhenFenced,
        Self::GovernedIgnored,
        Self::OwnClaimNotRecognised,
        Self::PollStops,
        Self::MarkerFirst,
        Self::CopyShownEarly,
        Self::SessionsOutliveTheirLeader,
        Self::ProducerIdsOfOthersIgnored,
        Self::IdsGivenBeforeTheSync,
        Self::EntriesOfAnotherPlace,
        Self::DeadTaskUnnoticed,
        Self::LogCountsAtClaim,
        Self::SyncSetsSettings,
        Self::AnsweredByTheLogAlone,
        Self::ZnodeWrittenWhole,
        Self::OnlyNewsIsLookedAt,
        Self::TopicsComeAndGoAtOnce,
    ];

    pub(crate) fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|mutant| mutant.story().name == name)
    }

    /// The kind of histories that show it.
    pub(crate) fn play(self) -> HistoryKind {
        match self {
            Self::LogCountsAtClaim
            | Self::SyncSetsSettings
            | Self::AnsweredByTheLogAlone
            | Self::ZnodeWrittenWhole
            | Self::OnlyNewsIsLookedAt
            | Self::TopicsComeAndGoAtOnce => HistoryKind::TwoWriters,
            _ => HistoryKind::OneWriter,
        }
    }

    /// The seeds to try: first the one that showed it before, then all in order.
    pub(crate) fn seeds(self) -> impl Iterator<Item = u64> {
        std::iter::once(self.story().seed).chain(1..Self::SEEDS_MAX)
    }

    pub(crate) fn story(self) -> MutantDescription {
        let told = |name, seed, story, caught_by| MutantDescription { name, seed, story, caught_by };
        match self {
            Self::BumpInsteadOfReclaim => told(
                "bump-instead-of-reclaim",
                3,
                "after a new session the marker is only bumped; late multis of the old session pass (our first design)",
                &["MIG-1", "MIG-3"],
            ),
            Self::LostAnswerTakenForSuccess => told(
                "lost-answer-taken-for-success",
                3,
                "a multi whose answer was lost counts as applied (L10)",
                &["MIG-3", "MIG-4", "MIG-11", "MIG-12"],
            ),
            Self::BlindRetry => told(
                "blind-retry",
                57,
                "no version is expected of the marker, and a multi whose answer was lost is sent again (Kafka: \
                 retryMigrationRequestsUntilConnected)",
                &["MIG-3", "MIG-4", "MIG-7", "MIG-10", "MIG-11", "MIG-12"],
            ),
            Self::ResumeOneOpLate => told(
                "resume-one-op-late",
                57,
                "a successor continues one op after next_op",
                &["MIG-3", "MIG-4", "MIG-10", "MIG-11"],
            ),
            Self::ResumeOneOpEarly => told(
                "resume-one-op-early",
                57,
                "a successor repeats the op before next_op",
                &["MIG-3", "MIG-4", "MIG-10", "MIG-11"],
            ),
            Self::ClaimUnconditional => told(
                "claim-unconditional",
                57,
                "the claim sets its nodes at whatever version they have, as a plain set-data would",
                &["MIG-1", "MIG-3", "MIG-7", "MIG-8", "MIG-10"],
            ),
            Self::NoEpochCheck => told(
                "no-epoch-check",
                31,
                "multis do not check /controller_epoch: only the marker's version keeps late ones out",
                &["MIG-1", "MIG-8"],
            ),
            Self::MarkerApart => told(
                "marker-apart",
                3,
                "the marker is set by a request of its own behind the ops (Kafka, L11)",
                &["MIG-3"],
            ),
            Self::StaleMarkerAtClaim => told(
                "stale-marker-at-claim",
                81,
                "the marker is read without a barrier and not checked by the claim (KAFKA-16171)",
                &["MIG-1", "MIG-3", "MIG-4", "MIG-7", "MIG-10", "MIG-11"],
            ),
            Self::InterruptedSyncTakenForDone => told(
                "interrupted-sync-taken-for-done",
                72,
                "an interrupted sync is not repeated: the batches continue from the marker",
                &["MIG-3", "MIG-4", "MIG-11"],
            ),
            Self::ImageAheadOfMarker => told(
                "image-ahead-of-marker",
                6,
                "the successor plans from its newest image in place of the one at the marker",
                &["MIG-3", "MIG-4", "MIG-10", "MIG-11"],
            ),
            Self::EpochRefreshedWhenFenced => told(
                "epoch-refreshed-when-fenced",
                16,
                "a writer that was deposed reads the new versions and sends its multi again",
                &["MIG-1", "MIG-8"],
            ),
            Self::GovernedIgnored => told(
                "governed-ignored",
                14,
                "a /controller_epoch with another version than the marker's is considered ours (Kafka has no ZK_GOVERNED)",
                &["MIG-8"],
            ),
            Self::OwnClaimNotRecognised => told(
                "own-claim-not-recognised",
                10,
                "our own /controller is mistaken for that of a newer controller (Kafka, L9)",
                &["MIG-11"],
            ),
            Self::PollStops => {
                told("poll-stops", 3, "the driver waits forever for a request whose answer was lost", &["MIG-11"])
            }
            Self::MarkerFirst => told(
                "marker-first",
                4,
                "the marker names the batch's end with the first of its multis",
                &["MIG-3", "MIG-10"],
            ),
            Self::CopyShownEarly => told(
                "copy-shown-early",
                1,
                "the copy's batches are committed as they come (Kafka before KIP-868)",
                &["MIG-5"],
            ),
            Self::SessionsOutliveTheirLeader => told(
                "sessions-outlive-their-leader",
                19,
                "a controller that leads again uses the brokers' requests from when it led before (ours, once)",
                &["MIG-13"],
            ),
            Self::ProducerIdsOfOthersIgnored => told(
                "producer-ids-of-others-ignored",
                35,
                "producer ids that ZooKeeper gave out after the copy had read them do not get into the log (ours, once)",
                &["MIG-12"],
            ),
            Self::IdsGivenBeforeTheSync => told(
                "ids-given-before-the-sync",
                35,
                "producer ids are given out as soon as the copy is done, before the ids that ZooKeeper gave out are known (ours, once)",
                &["MIG-14"],
            ),
            Self::EntriesOfAnotherPlace => told(
                "entries-of-another-place",
                19,
                "a member that received a snapshot counts entries from where its log began before (ours, once)",
                &["MIG-3", "MIG-4", "MIG-10", "MIG-11"],
            ),
            Self::DeadTaskUnnoticed => told(
                "dead-task-unnoticed",
                36,
                "a controller keeps leading after one of its tasks has panicked (ours, once)",
                &["MIG-11"],
            ),
            Self::LogCountsAtClaim => told(
                "log-counts-at-claim",
                1,
                "a new leader writes the settings of its log into ZooKeeper, whatever brokers have changed there (ours, once)",
                &["MIG-4", "MIG-15"],
            ),
            Self::SyncSetsSettings => told(
                "sync-sets-settings",
                24,
                "a full sync overwrites the settings with those in the log (ours, once)",
                &["MIG-4", "MIG-15"],
            ),
            Self::AnsweredByTheLogAlone => told(
                "answered-by-the-log-alone",
                1,
                "a client is answered before ZooKeeper has its change (ours, once)",
                &["MIG-4", "MIG-15"],
            ),
            Self::ZnodeWrittenWhole => told(
                "znode-written-whole",
                3,
                "a client's change overwrites the whole znode with what the log has",
                &["MIG-4", "MIG-15"],
            ),
            Self::OnlyNewsIsLookedAt => told(
                "only-news-is-looked-at",
                6,
                "a new leader does not read what brokers changed before its election",
                &["MIG-4", "MIG-15"],
            ),
            Self::TopicsComeAndGoAtOnce => told(
                "topics-come-and-go-at-once",
                157,
                "a topic that a broker made and a client deleted is in neither image of a batch, and stays in ZooKeeper (ours, once)",
                &["MIG-4", "MIG-15"],
            ),
        }
    }
}

impl fmt::Display for SimMutant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.story().name)
    }
}
