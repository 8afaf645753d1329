//! Encodes entries. The layout is independent of openraft's types, so that a new version of openraft changes no file.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::codec::{self, CodecError, ValueKind};
use crate::quorum::proposal::RaftProposal;
use crate::quorum::types::{LogId, MemberAddress, RaftEntry, RaftMembership, RaftPayload, StoredMembership, log_id};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct StoredEntry {
    term: u64,
    index: u64,
    payload: StoredPayload,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
enum StoredPayload {
    Blank,
    Normal(RaftProposal),
    Membership(StoredMembers),
}

/// A membership: voters by configuration (two while it changes), and the addresses of all members.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(crate) struct StoredMembers {
    configs: Vec<BTreeSet<u64>>,
    members: BTreeMap<u64, MemberAddress>,
}

/// A log id as it is stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct StoredLogId {
    pub(crate) term: u64,
    pub(crate) index: u64,
}

impl From<LogId> for StoredLogId {
    fn from(id: LogId) -> Self {
        Self { term: id.leader_id.term, index: id.index }
    }
}

impl From<StoredLogId> for LogId {
    fn from(id: StoredLogId) -> Self {
        log_id(id.term, id.index)
    }
}

impl From<&RaftMembership> for StoredMembers {
    fn from(membership: &RaftMembership) -> Self {
        Self {
            configs: membership.get_joint_config().clone(),
            members: membership.nodes().map(|(id, address)| (*id, address.clone())).collect(),
        }
    }
}

impl From<StoredMembers> for RaftMembership {
    fn from(stored: StoredMembers) -> Self {
        // No leader writes a voter without an address. If one did, the voters would still count, but be unreachable.
        let ids: Vec<u64> = stored.members.keys().copied().collect();
        Self::new(stored.configs.clone(), stored.members)
            .unwrap_or_else(|_| Self::new_with_defaults(stored.configs, ids))
    }
}

/// The last membership and the entry that introduced it, as stored.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(crate) struct StoredLastMembership {
    log_id: Option<StoredLogId>,
    members: StoredMembers,
}

impl From<&StoredMembership> for StoredLastMembership {
    fn from(membership: &StoredMembership) -> Self {
        Self { log_id: membership.log_id().map(Into::into), members: membership.membership().into() }
    }
}

impl From<StoredLastMembership> for StoredMembership {
    fn from(stored: StoredLastMembership) -> Self {
        Self::new(stored.log_id.map(Into::into), stored.members.into())
    }
}

/// Encodes an entry, for the disk and for other controllers.
pub(crate) fn encode(entry: &RaftEntry) -> Result<Vec<u8>, CodecError> {
    let payload = match &entry.payload {
        RaftPayload::Blank => StoredPayload::Blank,
        RaftPayload::Normal(proposal) => StoredPayload::Normal(proposal.clone()),
        RaftPayload::Membership(membership) => StoredPayload::Membership(membership.into()),
    };
    let StoredLogId { term, index } = entry.log_id.into();
    codec::encode(ValueKind::Entry, &StoredEntry { term, index, payload })
}

/// Decodes an entry.
pub(crate) fn decode(bytes: &[u8]) -> Result<RaftEntry, CodecError> {
    let stored: StoredEntry = codec::decode(ValueKind::Entry, bytes)?;
    let payload = match stored.payload {
        StoredPayload::Blank => RaftPayload::Blank,
        StoredPayload::Normal(proposal) => RaftPayload::Normal(proposal),
        StoredPayload::Membership(members) => RaftPayload::Membership(members.into()),
    };
    Ok(RaftEntry { log_id: log_id(stored.term, stored.index), payload })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec::ByteBlob;
    use crate::map::{MapChange, MapLimits, MapProposal};
    use crate::quorum::proposal::{ProposedBatch, ProposedTxn};
    use bytes::Bytes;

    fn entries() -> Vec<(RaftEntry, Vec<u8>)> {
        let start = RaftProposal::LeaderStart { leader: 3000, time_ms: 5, voters: vec![3000] };
        let batch = |expected, txn| ProposedBatch { expected, txn, batch: ByteBlob(Bytes::from_static(&[9, 9])) };
        let append = RaftProposal::Append {
            epoch: 2,
            batches: vec![batch(Some(7), ProposedTxn::None), batch(None, ProposedTxn::End { batches: 3 })],
        };
        let watermark = crate::watermark::StoredWatermark { epoch: 5, end_offset: 39 };
        let address = MemberAddress::at("h:1");
        let membership = RaftMembership::from(BTreeMap::from([(1, address)]));
        let changes = vec![MapChange::new("a", Some(4), vec![7])];
        let write = MapProposal::Entries { changes, limits: MapLimits { entries_max: 5, bytes_max: 6 } };
        let ledger = MapProposal::Ledger { replaces: None, value: ByteBlob(Bytes::from_static(&[7])) };
        let entry = |index, payload| RaftEntry { log_id: log_id(2, index), payload };
        vec![
            (entry(4, RaftPayload::Blank), vec![1, 1, 1, 2, 4, 0]),
            (
                entry(5, RaftPayload::Normal(start)),
                vec![1, 1, 1, 2, 5, 1, 0, 0xfb, 0x70, 0x17, 10, 1, 0xfb, 0x70, 0x17],
            ),
            (
                entry(6, RaftPayload::Normal(append)),
                vec![1, 1, 1, 2, 6, 1, 1, 4, 2, 1, 14, 0, 2, 9, 9, 0, 3, 3, 2, 9, 9],
            ),
            (entry(7, RaftPayload::Membership(membership)), vec![1, 1, 1, 2, 7, 2, 1, 1, 1, 1, 1, 3, b'h', b':', b'1']),
            (entry(8, RaftPayload::Normal(RaftProposal::Watermark(watermark))), vec![1, 1, 1, 2, 8, 1, 2, 10, 78]),
            (
                entry(9, RaftPayload::Normal(RaftProposal::Map(write))),
                vec![1, 1, 1, 2, 9, 1, 3, 0, 1, 1, b'a', 1, 4, 1, 7, 5, 6],
            ),
            (entry(10, RaftPayload::Normal(RaftProposal::Map(ledger))), vec![1, 1, 1, 2, 10, 1, 3, 1, 0, 1, 7]),
        ]
    }

    #[test]
    fn the_bytes_stay_what_they_are() {
        for (entry, golden) in entries() {
            assert_eq!(encode(&entry).unwrap(), golden, "{}", entry.log_id);
            let read = decode(&golden).unwrap();
            assert_eq!(read.log_id, entry.log_id);
            assert_eq!(encode(&read).unwrap(), golden, "{}", entry.log_id);
        }
    }

    #[test]
    fn a_cut_entry_is_refused() {
        for (_, golden) in entries() {
            for cut in 0..golden.len() {
                assert!(decode(&golden[..cut]).is_err());
            }
        }
    }
}
