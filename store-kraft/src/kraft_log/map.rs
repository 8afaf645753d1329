//! Reads and writes the [`QuorumMap`] of a running log.

use metadata_core::error::{Error, ErrorKind, Result, WriteOutcome};
use metadata_core::id::NodeId;
use openraft::ReadPolicy;
use openraft::errors::{ClientWriteError, RaftError};
use tokio::time::{sleep, timeout};

use super::KraftLog;
use crate::codec::ByteBlob;
use crate::error::unavailable;
use crate::map::{MapChange, MapLimits, MapProposal, MapWriteOutcome, PROPOSAL_BYTES_MAX, QuorumMap};
use crate::quorum::change::{DECIDED_WITHIN, not_leader};
use crate::quorum::lease::wait_for_lease;
use crate::quorum::proposal::{ApplyOutcome, RaftProposal};
use crate::quorum::types::{QuorumSeal, node_id};

impl KraftLog {
    /// The map as far as this member has applied it.
    #[doc(hidden)]
    pub fn applied_map(&self) -> QuorumMap {
        self.view.borrow().map.clone()
    }

    /// The map with every write that any leader has acknowledged. Only the leader answers, also on a sealed log.
    ///
    /// # Errors
    /// `ControllerFenced`: this member does not lead. `Unavailable`: no majority has confirmed that it does.
    #[doc(hidden)]
    pub async fn read_map(&self) -> Result<QuorumMap> {
        self.check_leads()?;
        let reason = match timeout(DECIDED_WITHIN, self.raft.ensure_linearizable(ReadPolicy::ReadIndex)).await {
            Ok(Ok(_)) => return Ok(self.applied_map()),
            Ok(Err(error)) => error.to_string(),
            Err(elapsed) => elapsed.to_string(),
        };
        Err(unavailable(format!("this controller can't confirm that it still leads: {reason}")))
    }

    /// Makes all of the changes or none, and returns once a majority has decided. It adds nothing to the Kafka log. Only
    /// the leader can do it, even one that is not active because a rollback or a hand-over has begun.
    ///
    /// # Errors
    /// Not applied: `ControllerFenced`: this member does not lead; `Invalid`: the write has more than 4 MiB, or the log
    /// has ended; `Unavailable`: this is the first write, and a voter runs a build without the map. Unknown:
    /// `Unavailable`: the write was not committed in time, or the leadership was lost.
    #[doc(hidden)]
    pub async fn write_map(&self, changes: Vec<MapChange>, limits: MapLimits) -> Result<MapWriteOutcome> {
        if changes.is_empty() {
            return Ok(MapWriteOutcome::Written { first_revision: self.read_map().await?.revision() + 1 });
        }
        self.propose_to_map(MapProposal::Entries { changes, limits }).await
    }

    /// What leaders have granted to operators, such as the permit to restart a broker, as far as this member has applied
    /// it. Until one is written to the map, it is the one that release 0.1.0 has left in the membership.
    #[doc(hidden)]
    pub fn ledger(&self) -> Option<Vec<u8>> {
        match self.applied_map().ledger() {
            Some(ledger) => Some(ledger.to_vec()),
            None => self.members.borrow().ledger().map(|ledger| ledger.as_str().as_bytes().to_vec()),
        }
    }

    /// Replaces what [`Self::ledger`] returns now. Once this returns, this leader and every later active one see the change.
    ///
    /// # Errors
    /// As [`Self::write_map`]; `Conflict`: an earlier change had not been applied here yet.
    #[doc(hidden)]
    pub async fn set_ledger(&self, ledger: Vec<u8>) -> Result<()> {
        let replaces = self.applied_map().ledger_revision();
        match self.propose_to_map(MapProposal::Ledger { replaces, value: ByteBlob(ledger.into()) }).await? {
            MapWriteOutcome::Written { .. } => Ok(()),
            MapWriteOutcome::Conflict | MapWriteOutcome::Full => {
                Err(Error::not_applied(ErrorKind::Conflict, "the permits for restarts were changed meanwhile"))
            }
        }
    }

    async fn propose_to_map(&self, proposal: MapProposal) -> Result<MapWriteOutcome> {
        if let Some(stopped) = self.health.stopped() {
            return Err(stopped.error(WriteOutcome::NotApplied));
        }
        self.check_leads()?;
        let bytes = proposal.bytes();
        if bytes > PROPOSAL_BYTES_MAX {
            let message = format!("the write has {bytes} bytes, and at most {PROPOSAL_BYTES_MAX} are allowed");
            return Err(Error::not_applied(ErrorKind::Invalid, message));
        }
        if self.seal().is_some_and(QuorumSeal::is_final) {
            return Err(log_has_ended());
        }
        wait_for_lease(&self.raft).await;
        self.check_voters_know_map()?;

        let unknown =
            |why: String| Error::unknown(ErrorKind::Unavailable, format!("the write was not confirmed: {why}"));
        let own = self.options.node_id;
        let mut leadership = self.leadership.clone();
        let written = tokio::select! {
            biased;
            written = self.raft.client_write(RaftProposal::Map(proposal)) => written,
            _ = leadership.wait_for(|now| now.leader != Some(own)) => {
                return Err(unknown("the leadership was lost".to_owned()));
            }
            () = sleep(DECIDED_WITHIN) => return Err(unknown("no majority has answered in time".to_owned())),
        };
        match written.map(|response| response.data) {
            Ok(ApplyOutcome::Map(outcome)) => Ok(outcome),
            Ok(ApplyOutcome::Ended) => Err(log_has_ended()),
            Ok(_) => Err(unknown("it got an answer of another kind".to_owned())),
            Err(RaftError::APIError(ClientWriteError::ForwardToLeader(forward))) => {
                Err(not_leader(forward.leader_id.map(node_id).filter(|leader| *leader != own)))
            }
            Err(error) => Err(unknown(error.to_string())),
        }
    }

    /// Refuses the first write while a voter could not read it. That voter would fall behind for good, and its build
    /// could no longer be put back on the other controllers.
    fn check_voters_know_map(&self) -> Result<()> {
        let Some(peers) = &self.peers else { return Ok(()) };
        if self.applied_map().is_in_use() {
            return Ok(());
        }
        let voters = self.members.borrow().voters.clone();
        let older: Option<NodeId> = voters.into_iter().find(|id| peers.roster.lacks_map(*id));
        match older {
            None => Ok(()),
            Some(id) => Err(unavailable(format!(
                "controller {id} runs an older zk2kraft, or did when it was last heard from, and could not read this \
                 write: finish the update of the controllers, or start that one if it is down"
            ))),
        }
    }
}

fn log_has_ended() -> Error {
    Error::not_applied(ErrorKind::Invalid, "the controllers' log has ended with a rollback or a hand-over")
}
