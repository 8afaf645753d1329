//! The state of the quorum.

use serde::{Deserialize, Serialize};

/// After this many milliseconds without a message a controller is called silent, and what it last reported no longer
/// counts.
pub const SILENT_MS: u64 = 15_000;

/// Running controllers exchange several messages within this time, in milliseconds.
const IN_STEP_MS: u64 = 3_000;

/// The state of the quorum, as one of its controllers sees it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct QuorumReport {
    /// The leader's id; `None` while none is known.
    pub leader: Option<i32>,
    /// The epoch, also while there is no leader.
    pub epoch: i32,
    /// Whether this controller votes.
    pub voter: bool,
    /// Whether more than half of the voters were heard from lately.
    pub majority: bool,
    /// All controllers of the quorum, by id.
    pub members: Vec<MemberReport>,
}

/// One controller of the quorum.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberReport {
    /// The controller's id.
    pub id: i32,
    /// The address that it listens on for the others; empty for a quorum of one.
    pub address: String,
    /// Whether it votes.
    pub voter: bool,
    /// End of its log (exclusive), if it reported that within the last seconds.
    pub end_offset: Option<i64>,
    /// How many records its log is behind this controller's, if it reported its end lately.
    pub lag_records: Option<i64>,
    /// How long nothing has been received from it, in milliseconds; `None` if nothing ever was.
    pub silent_ms: Option<u64>,
}

impl MemberReport {
    /// Whether a message was received from it in the last three seconds.
    pub fn is_in_step(&self) -> bool {
        matches!(self.silent_ms, Some(..IN_STEP_MS))
    }
}

impl QuorumReport {
    /// A sentence for each member that has sent nothing in the last three seconds. That is much sooner than
    /// [`SILENT_MS`].
    pub fn describe_silent_members(&self) -> Vec<String> {
        let mut sentences = Vec::new();
        for member in self.members.iter().filter(|member| !member.is_in_step()) {
            let silence = match member.silent_ms {
                Some(silent_ms) => format!("has sent nothing for {} s", silent_ms / 1000),
                None => "has never sent anything".to_owned(),
            };
            let MemberReport { id, address, .. } = member;
            sentences.push(format!("controller {id} at {address} {silence}: check its log, and start it"));
        }
        sentences
    }
}
