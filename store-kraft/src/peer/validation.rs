//! Refuses messages that are well-formed, but that no correct controller sends. openraft trusts its peers, so such a
//! message could stop it, or be stored for good.

use metadata_core::id::NodeId;
use openraft::raft::{AppendEntriesRequest, VoteRequest};

use super::message::{AppendAnswer, PeerRequest, PeerResponse, SnapshotChunk, StoredVoteRequest};
use crate::quorum::types::{LogId, RaftTypes, RaftVote, raft_id};
use crate::raftlog::{StoredLogId, StoredVote};

/// How far one message may raise the term. Kafka's epochs have 31 bits and can never be lowered. A voter that is cut off
/// and stands for election every second takes half a year to get this far ahead.
const TERM_STEP_MAX: u64 = 1 << 24;

/// What is wrong with a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(super) enum ImplausibleMessage {
    #[error("its epoch {found} is too far ahead of this controller's, {own}")]
    Term { own: u64, found: u64 },
    #[error("it claims a vote that its sender can't have")]
    Vote,
    #[error("its entries are not consecutive, or are from a later epoch than their leader")]
    Entries,
    #[error("no controller answers this request in that way")]
    Answer,
}

/// The sender of a request, and the term of the controller that received it.
#[derive(Debug, Clone, Copy)]
pub(super) struct RequestCheck {
    pub(super) sender: NodeId,
    pub(super) own_term: u64,
}

impl RequestCheck {
    pub(super) fn check_append_request(
        self,
        request: &AppendEntriesRequest<RaftTypes>,
    ) -> Result<(), ImplausibleMessage> {
        self.check_vote(&request.vote, true)?;
        let mut previous = request.prev_log_id;
        for id in request.entries.iter().map(|entry| entry.log_id) {
            let next_index = match previous {
                Some(previous) => previous.index.checked_add(1),
                None => Some(0),
            };
            if Some(id.index) != next_index || term_of(Some(id)) < term_of(previous) {
                return Err(ImplausibleMessage::Entries);
            }
            previous = Some(id);
        }
        check_log_id(previous, &request.vote)?;
        check_log_id(request.leader_commit, &request.vote)
    }

    pub(super) fn check_vote_request(self, request: &VoteRequest<RaftTypes>) -> Result<(), ImplausibleMessage> {
        self.check_vote(&request.vote, false)?;
        check_log_id(request.last_log_id, &request.vote)
    }

    /// Checks a request that only a leader sends, about its log up to `last`.
    pub(super) fn check_leader(self, vote: StoredVote, last: Option<StoredLogId>) -> Result<(), ImplausibleMessage> {
        self.check_vote(&vote.into(), true)?;
        check_log_id(last.map(Into::into), &vote.into())
    }

    /// Checks that the vote has a plausible term and is the sender's own. A leader's vote is committed, a candidate's
    /// is not.
    fn check_vote(self, vote: &RaftVote, is_from_leader: bool) -> Result<(), ImplausibleMessage> {
        check_term(self.own_term, vote.leader_id.term)?;
        let is_own_vote_of_sender =
            vote.leader_id.voted_for == raft_id(self.sender) && vote.committed == is_from_leader;
        if !is_own_vote_of_sender {
            return Err(ImplausibleMessage::Vote);
        }
        Ok(())
    }
}

/// Checks an answer, because the requesting controller adopts its term, and relies on what it says about the log.
pub(super) fn check_answer(request: &PeerRequest, answer: &PeerResponse) -> Result<(), ImplausibleMessage> {
    let (PeerRequest::Append { vote: own, .. }
    | PeerRequest::Vote(StoredVoteRequest { vote: own, .. })
    | PeerRequest::PreVote(StoredVoteRequest { vote: own, .. })
    | PeerRequest::Snapshot(SnapshotChunk { vote: own, .. })) = request
    else {
        return Ok(());
    };
    let own = RaftVote::from(*own);
    match answer {
        PeerResponse::Append(AppendAnswer::Conflict) if matches!(request, PeerRequest::Append { prev: None, .. }) => {
            Err(ImplausibleMessage::Answer)
        }
        PeerResponse::Append(AppendAnswer::HigherVote(vote)) if RaftVote::from(*vote) <= own => {
            Err(ImplausibleMessage::Answer)
        }
        PeerResponse::Append(AppendAnswer::HigherVote(vote))
        | PeerResponse::Vote { vote, .. }
        | PeerResponse::Snapshot { vote } => check_term(own.leader_id.term, RaftVote::from(*vote).leader_id.term),
        _ => Ok(()),
    }
}

fn check_term(own: u64, found: u64) -> Result<(), ImplausibleMessage> {
    let is_plausible = found <= own.saturating_add(TERM_STEP_MAX) && i32::try_from(found).is_ok();
    if !is_plausible {
        return Err(ImplausibleMessage::Term { own, found });
    }
    Ok(())
}

/// Checks that a log id is not from a later term than the sender's vote. The highest indexes are refused too, because
/// openraft adds one to an index without checking for overflow.
fn check_log_id(id: Option<LogId>, vote: &RaftVote) -> Result<(), ImplausibleMessage> {
    let is_possible = term_of(id) <= vote.leader_id.term && id.is_none_or(|id| i64::try_from(id.index).is_ok());
    if !is_possible {
        return Err(ImplausibleMessage::Entries);
    }
    Ok(())
}

fn term_of(id: Option<LogId>) -> u64 {
    id.map_or(0, |id| id.leader_id.term)
}

#[cfg(test)]
mod tests {
    use openraft::EntryPayload;

    use super::*;
    use crate::quorum::types::RaftEntry;

    const CHECK: RequestCheck = RequestCheck { sender: NodeId(3001), own_term: 5 };

    fn log_id((term, index): (u64, u64)) -> LogId {
        crate::quorum::types::log_id(term, index)
    }

    fn vote(term: u64, voted_for: u64, committed: bool) -> RaftVote {
        RaftVote { committed, ..RaftVote::new(term, voted_for) }
    }

    #[test]
    fn no_single_message_uses_up_the_epochs() {
        for (term, is_accepted) in [(1, true), (5 + TERM_STEP_MAX, true), (6 + TERM_STEP_MAX, false), (1 << 31, false)]
        {
            let candidate = VoteRequest::new(vote(term, 3001, false), None);
            let leader = vote(term, 3001, true);
            let append =
                AppendEntriesRequest { vote: leader, prev_log_id: None, leader_commit: None, entries: Vec::new() };
            let mut results = vec![
                CHECK.check_vote_request(&candidate),
                CHECK.check_append_request(&append),
                CHECK.check_leader((&leader).into(), None),
            ];

            let asked = PeerRequest::Vote((&VoteRequest::new(vote(5, 3000, false), None)).into());
            let vote = (&leader).into();
            let mut answers =
                vec![PeerResponse::Vote { vote, granted: false, last: None }, PeerResponse::Snapshot { vote }];
            answers.extend((term > 5).then_some(PeerResponse::Append(AppendAnswer::HigherVote(vote))));
            results.extend(answers.iter().map(|answer| check_answer(&asked, answer)));
            assert!(results.iter().all(|result| result.is_ok() == is_accepted), "{term}: {results:?}");
        }
        assert!(check_term(i32::MAX.unsigned_abs().into(), 1 << 31).is_err(), "Kafka's epochs end there");
    }

    #[test]
    fn an_append_is_from_the_leader_itself_and_its_entries_follow_each_other() {
        let leader = vote(6, 3001, true);
        for (vote, previous, entries, expected) in [
            (leader, None, vec![(0, 0), (1, 1)], Ok(())),
            (leader, Some((5, 7)), vec![(5, 8), (6, 9)], Ok(())),
            (vote(6, 3002, true), None, vec![], Err(ImplausibleMessage::Vote)),
            (vote(6, 3001, false), None, vec![], Err(ImplausibleMessage::Vote)),
            (leader, None, vec![(1, 1)], Err(ImplausibleMessage::Entries)),
            (leader, Some((5, 7)), vec![(5, 9)], Err(ImplausibleMessage::Entries)),
            (leader, Some((5, 7)), vec![(4, 8)], Err(ImplausibleMessage::Entries)),
            (leader, Some((5, 7)), vec![(1 << 31, 8)], Err(ImplausibleMessage::Entries)),
            (leader, Some((5, u64::MAX)), vec![], Err(ImplausibleMessage::Entries)),
        ] {
            let request = AppendEntriesRequest {
                vote,
                prev_log_id: previous.map(log_id),
                leader_commit: None,
                entries: entries
                    .iter()
                    .map(|id| RaftEntry { log_id: log_id(*id), payload: EntryPayload::Blank })
                    .collect(),
            };
            assert_eq!(CHECK.check_append_request(&request), expected, "{vote}, {previous:?}, {entries:?}");
        }
    }
}
