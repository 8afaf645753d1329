//! The messages between controllers. Their layouts are independent of openraft's types, so that a new version of
//! openraft changes no message.
//!
//! ```text
//!   the client                         the server
//!   Hello ─────────────────────────────────────────>  its identity, and the controller that it expects
//!   <───────────────────────────────────────── Welcome  its identity, or why it refuses
//!   Request ───────────────────────────────────────>
//!   <────────────────────────────────────────── Answer
//!   ...
//! ```

use std::collections::BTreeSet;

use metadata_core::controllers::{ControllerAnnouncement, PropagationProgress, ZooKeeperFingerprint};
use metadata_core::id::{BrokerEpoch, KRaftLeaderEpoch, NodeId, Offset, Position, ZkControllerEpoch};
use metadata_core::metadata_version::MetadataVersionRange;
use openraft::raft::{AppendEntriesRequest, AppendError, AppendResult, VoteRequest, VoteResponse};
use serde::{Deserialize, Serialize};

use crate::codec::{ByteBlob, CodecError};
use crate::map::QuorumMap;
use crate::quorum::proposal::StoredPosition;
use crate::quorum::storage::{RaftSnapshot, SnapshotFile};
use crate::quorum::types::{RaftTypes, SnapshotMeta};
use crate::raftlog::{StoredLastMembership, StoredLogId, StoredVote, decode_entry, encode_entry};
use crate::watermark::StoredWatermark;

/// The versions that this program supports for the messages after the first two: the lowest and the highest, inclusive.
pub(super) const VERSIONS: ProtocolRange = ProtocolRange { lowest: 1, highest: MAP_VERSION };

/// The first version with the map: its entries in Raft's log, and [`PeerRequest::MapChunk`].
pub(super) const MAP_VERSION: u16 = 2;

/// A range of versions, both ends inclusive.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ProtocolRange {
    pub(super) lowest: u16,
    pub(super) highest: u16,
}

impl ProtocolRange {
    /// The highest version that both sides support.
    pub(super) fn agreed(self, other: Self) -> Option<u16> {
        let highest = self.highest.min(other.highest);
        let lowest = self.lowest.max(other.lowest);
        if highest >= lowest { Some(highest) } else { None }
    }
}

/// The identity of a controller. This message must stay the same in all versions.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PeerIntroduction {
    pub(crate) versions: ProtocolRange,
    pub(crate) cluster_id: String,
    pub(crate) node_id: i32,
    /// The id of its data directory. Two directories are never the same controller.
    pub(crate) directory_id: Option<[u8; 16]>,
    /// A random number that each process draws at its start.
    pub(crate) incarnation: u64,
    /// The id of the log that it is a member of.
    pub(crate) log_id: Option<[u8; 16]>,
    /// The voters with which it is forming a new log; `None` once the log has an id, or while it waits to be added.
    pub(crate) forming: Option<BTreeSet<i32>>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct HandshakeRequest {
    pub(crate) from: PeerIntroduction,
    /// The controller that the client expects to find.
    pub(crate) to: i32,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum HandshakeResponse {
    Accepted(PeerIntroduction),
    /// The reason, for the other controller's log.
    Refused(String),
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum PeerRequest {
    Append {
        vote: StoredVote,
        prev: Option<StoredLogId>,
        committed: Option<StoredLogId>,
        entries: Vec<ByteBlob>,
    },
    Vote(StoredVoteRequest),
    Snapshot(SnapshotChunk),
    Announce(PeerAnnouncement),
    /// Asks whether the vote would be granted, without starting an epoch.
    PreVote(StoredVoteRequest),
    /// The leader with this vote gives up its leadership, and `to` is to start an election once it has the entries up to `last`.
    Transfer {
        vote: StoredVote,
        to: u64,
        last: Option<StoredLogId>,
    },
    /// One part of a snapshot's map. These come before the chunks of its file, whose offsets go on from theirs, so a
    /// member can't get the file without the map.
    MapChunk(SnapshotChunk),
}

/// The answer, of the same kind as the request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum PeerResponse {
    Append(AppendAnswer),
    Vote {
        vote: StoredVote,
        granted: bool,
        last: Option<StoredLogId>,
    },
    Snapshot {
        vote: StoredVote,
    },
    /// A chunk of a snapshot other than the last has been stored, or a transfer of the leadership has been accepted.
    Done,
    Announce(PeerAnnouncement),
    /// The request failed, with the reason.
    Failed(String),
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum AppendAnswer {
    Success,
    Conflict,
    HigherVote(StoredVote),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StoredVoteRequest {
    pub(super) vote: StoredVote,
    last: Option<StoredLogId>,
    /// The leader that has asked for this election, so that voters don't wait for the end of its lease.
    transfer_from: Option<StoredVote>,
}

/// A piece of a snapshot.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SnapshotChunk {
    pub(super) vote: StoredVote,
    pub(super) meta: StoredSnapshotMeta,
    /// The position of `data` in the transfer, in bytes.
    pub(super) offset: u64,
    pub(super) data: ByteBlob,
    pub(super) is_last: bool,
}

/// The state that a snapshot represents.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StoredSnapshotMeta {
    pub(super) last: Option<StoredLogId>,
    membership: StoredLastMembership,
    position: StoredPosition,
    watermark: Option<StoredWatermark>,
}

impl StoredSnapshotMeta {
    pub(super) fn of(RaftSnapshot { meta, snapshot }: &RaftSnapshot) -> Self {
        Self {
            last: meta.last_log_id.map(Into::into),
            membership: (&meta.last_membership).into(),
            position: snapshot.position,
            watermark: snapshot.watermark,
        }
    }

    pub(super) fn with_content(self, map: QuorumMap, file: tokio::fs::File) -> RaftSnapshot {
        let Self { last, membership, position, watermark } = self;
        let meta = SnapshotMeta { last_log_id: last.map(Into::into), last_membership: membership.into() };
        RaftSnapshot { meta, snapshot: SnapshotFile { position, watermark, map, file } }
    }
}

/// What a controller regularly announces about itself.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PeerAnnouncement {
    migration_enabled: bool,
    /// The lowest and the highest supported level, both inclusive.
    metadata_versions: (i16, i16),
    zookeeper_fingerprint: Option<[u8; 32]>,
    zookeeper_reachable: Option<bool>,
    settings: Vec<(String, String)>,
    epoch: i32,
    end_offset: i64,
    /// Only set by the leader: the offset (inclusive) from which the log is kept for the store that lags behind.
    pub(crate) hold: Option<i64>,
    /// Only set by the leader: how far each broker has accepted its requests.
    taken: Option<StoredPropagationProgress>,
}

/// What brokers have received: the controller epoch in ZooKeeper, and each broker's id, epoch and position in the log.
type StoredPropagationProgress = (i32, Vec<(i32, i64, i64)>);

impl PeerAnnouncement {
    pub(crate) fn new(
        announcement: &ControllerAnnouncement,
        position: Position,
        hold: Option<Offset>,
        taken: Option<PropagationProgress>,
    ) -> Self {
        let ControllerAnnouncement {
            migration_enabled,
            metadata_versions,
            zookeeper_fingerprint,
            zookeeper_reachable,
            settings,
        } = announcement;
        Self {
            migration_enabled: *migration_enabled,
            metadata_versions: (metadata_versions.min(), metadata_versions.max()),
            zookeeper_fingerprint: zookeeper_fingerprint.map(|fingerprint| *fingerprint.as_bytes()),
            zookeeper_reachable: *zookeeper_reachable,
            settings: settings.clone().into_iter().collect(),
            epoch: position.epoch.0,
            end_offset: position.end_offset.0,
            hold: hold.map(|hold| hold.0),
            taken: taken.map(|PropagationProgress { zk_epoch, brokers }| {
                (zk_epoch.0, brokers.into_iter().map(|(id, (epoch, end))| (id.0, epoch.0, end.0)).collect())
            }),
        }
    }

    pub(crate) fn taken(&self) -> Option<PropagationProgress> {
        let (zk_epoch, brokers) = self.taken.as_ref()?;
        let brokers = brokers.iter().map(|(id, epoch, end)| (NodeId(*id), (BrokerEpoch(*epoch), Offset(*end))));
        Some(PropagationProgress { zk_epoch: ZkControllerEpoch(*zk_epoch), brokers: brokers.collect() })
    }

    /// What the controller announces for the migration; `None` if its range of metadata versions is not valid.
    pub(crate) fn announcement(&self) -> Option<ControllerAnnouncement> {
        let (lowest, highest) = self.metadata_versions;
        Some(ControllerAnnouncement {
            migration_enabled: self.migration_enabled,
            metadata_versions: MetadataVersionRange::of_levels(lowest, highest)?,
            zookeeper_fingerprint: self.zookeeper_fingerprint.map(ZooKeeperFingerprint::of_digest),
            zookeeper_reachable: self.zookeeper_reachable,
            settings: self.settings.iter().cloned().collect(),
        })
    }

    /// The announcement without the fields that expire quickly. That a controller reaches ZooKeeper counts only as long
    /// as it keeps reporting it.
    pub(crate) fn without_transient_fields(&self) -> Self {
        Self { zookeeper_reachable: None, ..self.clone() }
    }

    /// Where its log ends.
    pub(crate) fn position(&self) -> Position {
        Position { epoch: KRaftLeaderEpoch(self.epoch), end_offset: Offset(self.end_offset) }
    }
}

impl PeerRequest {
    pub(crate) fn append(request: &AppendEntriesRequest<RaftTypes>) -> Result<Self, CodecError> {
        let entries = request.entries.iter().map(|entry| Ok(ByteBlob(encode_entry(entry)?.into())));
        Ok(Self::Append {
            vote: (&request.vote).into(),
            prev: request.prev_log_id.map(Into::into),
            committed: request.leader_commit.map(Into::into),
            entries: entries.collect::<Result<_, CodecError>>()?,
        })
    }
}

/// Rebuilds openraft's request from the fields of [`PeerRequest::Append`].
pub(crate) fn append_request(
    vote: StoredVote,
    prev: Option<StoredLogId>,
    committed: Option<StoredLogId>,
    entries: &[ByteBlob],
) -> Result<AppendEntriesRequest<RaftTypes>, CodecError> {
    Ok(AppendEntriesRequest {
        vote: vote.into(),
        prev_log_id: prev.map(Into::into),
        leader_commit: committed.map(Into::into),
        entries: entries.iter().map(|entry| decode_entry(&entry.0)).collect::<Result<_, _>>()?,
    })
}

impl From<&VoteRequest<RaftTypes>> for StoredVoteRequest {
    fn from(request: &VoteRequest<RaftTypes>) -> Self {
        Self {
            vote: (&request.vote).into(),
            last: request.last_log_id.map(Into::into),
            transfer_from: request.leadership_transfer_from.as_ref().map(Into::into),
        }
    }
}

impl From<StoredVoteRequest> for VoteRequest<RaftTypes> {
    fn from(StoredVoteRequest { vote, last, transfer_from }: StoredVoteRequest) -> Self {
        Self {
            vote: vote.into(),
            last_log_id: last.map(Into::into),
            leadership_transfer_from: transfer_from.map(Into::into),
        }
    }
}

impl From<AppendResult<RaftTypes>> for PeerResponse {
    fn from(result: AppendResult<RaftTypes>) -> Self {
        let answer = match result {
            Ok(_) => AppendAnswer::Success,
            Err(AppendError::Conflict { .. }) => AppendAnswer::Conflict,
            Err(AppendError::HigherVote(vote)) => AppendAnswer::HigherVote((&vote).into()),
        };
        Self::Append(answer)
    }
}

impl From<VoteResponse<RaftTypes>> for PeerResponse {
    fn from(response: VoteResponse<RaftTypes>) -> Self {
        Self::Vote {
            vote: (&response.vote).into(),
            granted: response.vote_granted,
            last: response.last_log_id.map(Into::into),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::codec::{self, ValueKind};
    use crate::quorum::types::{RaftEntry, RaftPayload, RaftVote, log_id};

    fn vote(term: u64, node: u64, committed: bool) -> RaftVote {
        RaftVote { committed, ..RaftVote::new(term, node) }
    }

    fn introduction() -> PeerIntroduction {
        PeerIntroduction {
            versions: ProtocolRange { lowest: 1, highest: 1 },
            cluster_id: "c".into(),
            node_id: 3000,
            directory_id: Some([7; 16]),
            incarnation: 9,
            log_id: None,
            forming: Some(BTreeSet::from([3000, 3001])),
        }
    }

    #[test]
    fn the_first_two_messages_stay_what_they_are() {
        let hello = HandshakeRequest { from: introduction(), to: 3001 };
        let body =
            [&[1, 1, 1, b'c', 0xfb, 0x70, 0x17, 1][..], &[7; 16], &[9, 0, 1, 2, 0xfb, 0x70, 0x17, 0xfb, 0x72, 0x17]]
                .concat();
        let golden = [&[1, 8, 1][..], &body, &[0xfb, 0x72, 0x17]].concat();
        assert_eq!(codec::encode(ValueKind::Hello, &hello).unwrap(), golden);
        assert_eq!(codec::decode::<HandshakeRequest>(ValueKind::Hello, &golden).unwrap(), hello);

        let accepted = HandshakeResponse::Accepted(introduction());
        assert_eq!(codec::encode(ValueKind::Welcome, &accepted).unwrap(), [&[1, 9, 1, 0][..], &body].concat());
        let refused = HandshakeResponse::Refused("no".into());
        assert_eq!(codec::encode(ValueKind::Welcome, &refused).unwrap(), [1, 9, 1, 1, 2, b'n', b'o']);
    }

    #[test]
    fn the_requests_and_answers_stay_what_they_are() {
        let entry = RaftEntry { log_id: log_id(2, 4), payload: RaftPayload::Blank };
        let append = AppendEntriesRequest {
            vote: vote(2, 5, true),
            prev_log_id: Some(log_id(1, 3)),
            entries: vec![entry],
            leader_commit: None,
        };
        let append = PeerRequest::append(&append).unwrap();
        let golden = [1, 10, 1, 0, 2, 5, 1, 1, 1, 3, 0, 1, 6, 1, 1, 1, 2, 4, 0];
        assert_eq!(codec::encode(ValueKind::PeerRequest, &append).unwrap(), golden);

        let asked = PeerRequest::Vote((&VoteRequest::new(vote(3, 5, false), Some(log_id(2, 4)))).into());
        assert_eq!(codec::encode(ValueKind::PeerRequest, &asked).unwrap(), [1, 10, 1, 1, 3, 5, 0, 1, 2, 4, 0]);

        let announcement = ControllerAnnouncement {
            migration_enabled: true,
            metadata_versions: MetadataVersionRange::production(),
            zookeeper_fingerprint: None,
            zookeeper_reachable: Some(true),
            settings: [("a".to_owned(), "b".to_owned())].into(),
        };
        let position = Position { epoch: KRaftLeaderEpoch(3), end_offset: Offset(40) };
        let taken = PropagationProgress {
            zk_epoch: ZkControllerEpoch(7),
            brokers: [(NodeId(1), (BrokerEpoch(9), Offset(35)))].into(),
        };
        let announced = PeerAnnouncement::new(&announcement, position, Some(Offset(30)), Some(taken.clone()));
        assert_eq!(announced.taken(), Some(taken));
        assert_eq!(announced.announcement(), Some(announcement));
        assert_eq!(announced.position(), position);
        let announce = PeerRequest::Announce(announced);
        assert_eq!(
            codec::encode(ValueKind::PeerRequest, &announce).unwrap(),
            [1, 10, 1, 3, 1, 2, 42, 0, 1, 1, 1, 1, 97, 1, 98, 6, 80, 1, 60, 1, 14, 1, 2, 18, 70]
        );

        let answers = [
            (PeerResponse::Append(AppendAnswer::Conflict), vec![0, 1]),
            (VoteResponse::new(vote(3, 5, false), None, true).into(), vec![1, 3, 5, 0, 1, 0]),
            (PeerResponse::Failed("x".into()), vec![5, 1, b'x']),
        ];
        for (answer, body) in answers {
            let golden = [&[1, 11, 1][..], &body].concat();
            assert_eq!(codec::encode(ValueKind::PeerAnswer, &answer).unwrap(), golden, "{answer:?}");
        }
    }

    #[test]
    fn an_append_comes_back_as_it_was() {
        let entries = (4..8).map(|index| RaftEntry { log_id: log_id(2, index), payload: RaftPayload::Blank }).collect();
        let request = AppendEntriesRequest::<RaftTypes> {
            vote: vote(2, 5, true),
            prev_log_id: Some(log_id(1, 3)),
            entries,
            leader_commit: Some(log_id(1, 2)),
        };
        let PeerRequest::Append { vote, prev, committed, entries } = PeerRequest::append(&request).unwrap() else {
            panic!("it is an append");
        };
        let back = append_request(vote, prev, committed, &entries).unwrap();
        assert_eq!(format!("{back:?}"), format!("{request:?}"));
    }

    #[test]
    fn versions_agree_on_the_highest_that_both_speak() {
        let versions = |lowest, highest| ProtocolRange { lowest, highest };
        for (one, other, agreed) in [
            (versions(1, 1), versions(1, 1), Some(1)),
            (versions(1, 3), versions(2, 5), Some(3)),
            (versions(1, 2), versions(3, 5), None),
            (versions(3, 5), versions(1, 2), None),
            (versions(2, 2), versions(3, 1), None),
        ] {
            assert_eq!(one.agreed(other), agreed, "{one:?} {other:?}");
            assert_eq!(other.agreed(one), agreed, "{other:?} {one:?}");
        }
    }

    proptest! {
        #[test]
        fn garbage_is_an_error_and_no_panic(kind in 8u8..12, bytes in proptest::collection::vec(any::<u8>(), 0..80)) {
            let message = [&[1, kind, 1][..], &bytes].concat();
            let _ = codec::decode::<HandshakeRequest>(ValueKind::Hello, &message);
            let _ = codec::decode::<HandshakeResponse>(ValueKind::Welcome, &message);
            let _ = codec::decode::<PeerResponse>(ValueKind::PeerAnswer, &message);
            if let Ok(PeerRequest::Append { vote, prev, committed, entries }) = codec::decode(ValueKind::PeerRequest, &message) {
                let _ = append_request(vote, prev, committed, &entries);
            }
        }
    }
}
