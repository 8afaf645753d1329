//! What the active controller may do, decided again by every leader from the log's migration state, its own flag, the
//! flags of the other voters, and ZooKeeper's marker. One table, from which the `match`, the docs and the tests are
//! made.
//!
//! Kafka decides on the log and its own flag alone, and looks at the other voters only to enter the migration
//! (`ActivationRecordsGenerator`, `KRaftMigrationDriver`). Here, entering needs the flag on every voter, leaving needs
//! it on none, and no row leads back from POST_MIGRATION. "The flag" is `zookeeper.metadata.migration.enable`.

use std::fmt;

/// The log's state, judged after a linearizable read of its end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) enum LogFinding {
    /// No metadata record was ever written.
    Empty,
    /// State NONE: the log was created in KRaft mode.
    Born,
    /// State PRE_MIGRATION, and nothing was copied yet: no topic, config, quota, SCRAM credential, ACL, token or
    /// producer id.
    Pre,
    /// State PRE_MIGRATION, but with metadata that no copy put there.
    PreFilled,
    /// State MIGRATION.
    Migration,
    /// State POST_MIGRATION.
    Post,
}

impl LogFinding {
    /// All findings.
    #[cfg(test)]
    pub(crate) const ALL: [Self; 6] =
        [Self::Empty, Self::Born, Self::Pre, Self::PreFilled, Self::Migration, Self::Post];
}

/// The flag `zookeeper.metadata.migration.enable` of the other voters, taken together.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) enum PeerFlags {
    /// Every other voter has it. Also the value when there is no other voter and this one has it.
    Everywhere,
    /// No voter is known to lack it, but some are out of reach: they have announced nothing, or do not reach ZooKeeper.
    /// Enough to go on with a migration, not enough to start one.
    OutOfReach,
    /// Some voters have it and some don't, or a voter could not succeed this controller for another reason. Also the
    /// value when this controller lacks the flag and another has announced nothing, because an unknown flag must block
    /// both entering and leaving the migration.
    Mixed,
    /// No other voter has it.
    Nowhere,
}

impl PeerFlags {
    /// All combinations.
    #[cfg(test)]
    pub(crate) const ALL: [Self; 4] = [Self::Everywhere, Self::OutOfReach, Self::Mixed, Self::Nowhere];
}

/// What the survey of ZooKeeper found.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) enum MarkerFinding {
    /// ZooKeeper has not been read yet. Most rows don't need it, so a ZooKeeper that is switched off does no harm.
    NotAsked,
    /// There is no `/migration`, or it is left from a role that our quorum no longer has.
    Absent,
    /// Our quorum has the role, and its marker has an offset of 0 or none.
    Unwritten,
    /// The marker is ours, at a position in our log.
    Written,
    /// The marker belongs to another quorum or an earlier log, or is not readable, or this is not the ZooKeeper of a
    /// Kafka cluster.
    Refused,
    /// The marker is ours but ahead of our log: the data directory is an old copy.
    Ahead,
    /// A controller that is not one of ours was active since the marker was written.
    Governed,
    /// A newer controller of our quorum holds the claim.
    Newer,
}

impl MarkerFinding {
    /// All findings.
    #[cfg(test)]
    pub(crate) const ALL: [Self; 8] = [
        Self::NotAsked,
        Self::Absent,
        Self::Unwritten,
        Self::Written,
        Self::Refused,
        Self::Ahead,
        Self::Governed,
        Self::Newer,
    ];
}

/// What the active controller does.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
#[non_exhaustive]
pub enum DriverDecision {
    /// The marker decides: read ZooKeeper, then decide again.
    LookAtZooKeeper,
    /// Write the first records of a log without a migration, state NONE.
    BootstrapKRaft,
    /// Write the first records of a log to migrate into, state PRE_MIGRATION.
    BootstrapMigration,
    /// Nothing: an ordinary KRaft cluster.
    PlainKRaft,
    /// Nothing: the migration is finalized, whatever the configuration is.
    Finalized,
    /// Wait until all controllers agree about the flag, and report those that don't.
    WaitForControllers,
    /// Wait for the brokers; then claim and copy.
    WaitForBrokers,
    /// Claim and copy without checking the brokers again: they passed the checks before the first claim, and have had
    /// no controller since. Whatever has happened to them meanwhile could also have happened during a slow copy.
    ResumeCopy,
    /// Claim, bring ZooKeeper in step, dual-write.
    DualWrite,
    /// Like `DualWrite`, and report that the controllers disagree about the flag: the migration can't finalize until
    /// they agree.
    DualWriteDisagreed,
    /// Like `DualWrite`, and finalize once nothing prevents it, because no controller has the flag any more.
    DualWriteToFinalize,
    /// Wait: a newer controller holds ZooKeeper, and this one will soon learn of the election that it lost.
    Deposed,
    /// Nothing until the operator decides: another controller was active in ZooKeeper.
    ZkGoverned,
    /// Nothing: the log was created in KRaft mode and has nothing to migrate.
    RefuseBornInKRaft,
    /// Nothing: the log contains metadata that no copy put there.
    RefuseFilledLog,
    /// Nothing: the log waits for its copy, which only a leader with the flag may make, and this one lacks it.
    RefuseFrozen,
    /// Nothing: ZooKeeper's marker does not belong to this log.
    RefuseMarker,
    /// Nothing: ZooKeeper is ahead of this log.
    RefuseOldCopy,
}

impl DriverDecision {
    /// The name in a status.
    pub fn name(self) -> &'static str {
        match self {
            Self::LookAtZooKeeper => "LOOK_AT_ZOOKEEPER",
            Self::BootstrapKRaft => "BOOTSTRAP_KRAFT",
            Self::BootstrapMigration => "BOOTSTRAP_MIGRATION",
            Self::PlainKRaft => "PLAIN_KRAFT",
            Self::Finalized => "FINALIZED",
            Self::WaitForControllers => "WAIT_FOR_CONTROLLERS",
            Self::WaitForBrokers => "WAIT_FOR_BROKERS",
            Self::ResumeCopy => "RESUME_COPY",
            Self::DualWrite => "DUAL_WRITE",
            Self::DualWriteDisagreed => "DUAL_WRITE_DISAGREED",
            Self::DualWriteToFinalize => "DUAL_WRITE_TO_FINALIZE",
            Self::Deposed => "DEPOSED",
            Self::ZkGoverned => "ZK_GOVERNED",
            Self::RefuseBornInKRaft => "REFUSE_BORN_IN_KRAFT",
            Self::RefuseFilledLog => "REFUSE_FILLED_LOG",
            Self::RefuseFrozen => "REFUSE_FROZEN",
            Self::RefuseMarker => "REFUSE_MARKER",
            Self::RefuseOldCopy => "REFUSE_OLD_COPY",
        }
    }
}

impl fmt::Display for DriverDecision {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// One row of the table, as the docs print it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct DecisionRow {
    /// The findings on the log that the row applies to; `_` for any.
    pub(crate) log: &'static str,
    /// This controller's own flag.
    pub(crate) own: &'static str,
    /// The flags of the other voters.
    pub(crate) peers: &'static str,
    /// The marker.
    pub(crate) marker: &'static str,
    /// What the controller does.
    pub(crate) decision: DriverDecision,
    /// The reason, for the docs.
    pub(crate) why: &'static str,
}

/// Makes the `match`, and the same rows as data: the compiler checks that no case is missing and none is unreachable.
macro_rules! decisions {
    ($($log:pat, $own:pat, $peers:pat, $marker:pat => $decision:ident, $why:literal;)+) => {
        /// The table in order: the first row that matches decides.
        pub(crate) const DECISIONS: &[DecisionRow] = &[$(DecisionRow {
            log: stringify!($log),
            own: stringify!($own),
            peers: stringify!($peers),
            marker: stringify!($marker),
            decision: DriverDecision::$decision,
            why: $why,
        }),+];

        /// Decides what to do. `own` is this controller's own flag. Every combination of the arguments has a row.
        pub(crate) fn decide(log: LogFinding, own: bool, peers: PeerFlags, marker: MarkerFinding) -> DriverDecision {
            match (log, own, peers, marker) {
                $(($log, $own, $peers, $marker) => DriverDecision::$decision,)+
            }
        }
    };
}

use LogFinding::{Born, Empty, Migration, Post, Pre, PreFilled};
use MarkerFinding::{Absent, Ahead, Governed, Newer, NotAsked, Refused, Unwritten, Written};
use PeerFlags::{Everywhere, Mixed, Nowhere, OutOfReach};

decisions! {
    Post, _, _, _ => Finalized, "finalization is final: no setting can undo it";
    Born, false, _, _ => PlainKRaft, "leftover ZooKeeper settings change nothing";
    Born, true, _, _ => RefuseBornInKRaft, "refuse with a clear message instead of crashing";
    Empty, false, Nowhere, _ => BootstrapKRaft, "a new KRaft cluster";
    Empty, false, Everywhere | OutOfReach | Mixed, _ => WaitForControllers, "state NONE would rule out a migration for good";
    Pre | PreFilled, false, _, _ => RefuseFrozen, "a controller that can't make the copy must not look healthy";
    PreFilled, true, _, _ => RefuseFilledLog, "only an empty log can take the copy";
    Empty | Pre | Migration, _, _, NotAsked => LookAtZooKeeper, "the rest depends on the marker";
    Empty | Pre | Migration, _, _, Governed => ZkGoverned, "ZooKeeper may hold changes that the log lacks";
    Empty | Pre | Migration, _, _, Ahead => RefuseOldCopy, "newer metadata must not be overwritten";
    Empty | Pre | Migration, _, _, Refused => RefuseMarker, "the marker is stale or belongs to another cluster";
    Empty | Pre | Migration, _, _, Newer => Deposed, "this controller has lost the leadership but has not noticed yet";
    Empty | Pre, true, _, Written => RefuseOldCopy, "ZooKeeper's marker refers to a copy that this log lacks";
    Empty, true, _, Absent | Unwritten => BootstrapMigration, "a new log to migrate into";
    Pre, true, _, Unwritten => ResumeCopy, "the checks passed before the claim, and the brokers have had no controller since";
    Pre, true, Mixed | Nowhere, Absent => WaitForControllers, "entering needs the flag on every controller";
    Pre, true, OutOfReach, Absent => WaitForControllers, "a controller that can't be reached counts as not ready";
    Pre, true, Everywhere, Absent => WaitForBrokers, "all controllers agree";
    Migration, true, Everywhere, _ => DualWrite, "resume, even if the marker has no position yet";
    Migration, true, OutOfReach | Mixed | Nowhere, _ => DualWriteDisagreed, "an election must not end dual-write";
    Migration, false, Everywhere | OutOfReach | Mixed, _ => DualWriteDisagreed, "leaving needs every flag removed";
    Migration, false, Nowhere, _ => DualWriteToFinalize, "finalize, after checking brokers, lag and divergence";
}

/// The table as `docs/design/driver.md` prints it.
pub fn decisions_as_markdown() -> String {
    let mut text = String::from(
        "| log | own flag | other voters' flags | marker | decision | why |\n| --- | --- | --- | --- | --- | --- |\n",
    );
    let cell = |pattern: &str| match pattern {
        "_" => "any".to_owned(),
        other => other.replace(" |", ",").replace("false", "off").replace("true", "on"),
    };
    for row in DECISIONS {
        text.push_str(&format!(
            "| {} | {} | {} | {} | {} | {} |\n",
            cell(row.log),
            cell(row.own),
            cell(row.peers),
            cell(row.marker),
            row.decision,
            row.why
        ));
    }
    text
}

#[cfg(test)]
mod tests;
