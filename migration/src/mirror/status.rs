//! What a mirror reports about itself.

use std::fmt;

/// What a mirror is doing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum MirrorState {
    /// This controller does not lead, so it does not touch the store.
    Standby,
    /// The log does not have the cluster's metadata yet.
    WaitingForCopy,
    /// The store is being claimed, or made equal to the log.
    Syncing,
    /// Every change is written to the store.
    Following,
    /// The store has failed, and is tried again after a pause.
    Retrying,
    /// The store holds data that this log has not written, or that can't be read. It is left as it is until a person has emptied or
    /// repaired it, and then the mirror goes on by itself.
    Refused,
    /// The controller has stopped.
    Stopped,
}

impl MirrorState {
    /// The name in reports, such as `FOLLOWING`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Standby => "STANDBY",
            Self::WaitingForCopy => "WAITING_FOR_COPY",
            Self::Syncing => "SYNCING",
            Self::Following => "FOLLOWING",
            Self::Retrying => "RETRYING",
            Self::Refused => "REFUSED",
            Self::Stopped => "STOPPED",
        }
    }
}

impl fmt::Display for MirrorState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// The status of one mirror on one controller.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct MirrorStatus {
    /// The name under which it was added.
    pub name: String,
    /// What it is doing.
    pub state: MirrorState,
    /// How many records of the log the store lacks; `None` until this controller leads and knows the store's position.
    pub lag_records: Option<u64>,
    /// Why the last attempt has failed; `None` once the store follows again.
    pub last_error: Option<String>,
    /// How many entities differed at the last comparison; `None` if there was none since the last full sync.
    pub divergent: Option<u64>,
}

impl MirrorStatus {
    /// Whether the store has acknowledged everything that the log has.
    pub fn is_in_step(&self) -> bool {
        self.state == MirrorState::Following && self.lag_records == Some(0)
    }
}
