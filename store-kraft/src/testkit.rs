//! Opens the directory of a stopped controller as its next start would, but without Raft, which would call the other
//! controllers.

use std::collections::BTreeMap;
use std::path::Path;

use kafka_log::MetaProperties;
use kafka_log::disk::FileSystem;
use kafka_log::layout::DirectoryLayout;
use metadata_core::error::Result;
use metadata_core::id::{DirectoryId, NodeId};
use metadata_core::image::MetadataImage;

use crate::codec::ValueKind;
use crate::error::unavailable;
use crate::open::recover_directory;
use crate::peer::roster::PeerRoster;
use crate::quorum::members::QuorumMembers;
use crate::quorum::types::{RaftPayload, StoredMembership};
use crate::{KraftLogOptions, QuorumMap, QuorumSeal, RecoveryReport, StandingOrder, sealed_file};

/// What a directory holds.
#[derive(Debug)]
pub struct StoppedLog {
    /// The term of its vote.
    pub term: u64,
    /// The image at the position of the sidecar.
    pub image: MetadataImage,
    /// The map, with the record and the permits, at the same position.
    pub map: QuorumMap,
    /// How many entries of Raft's log follow that position.
    pub unapplied_entries: usize,
    /// The memberships in Raft's log, oldest first, after that of the sidecar if its entry is purged.
    pub memberships: Vec<StoredQuorum>,
    /// The other controllers whose directories it has noted.
    pub known_peers: Vec<NodeId>,
    /// What had to be repaired.
    pub recovery: RecoveryReport,
}

/// One membership of the quorum.
#[derive(Debug)]
pub struct StoredQuorum {
    /// The voters' addresses.
    pub voters: BTreeMap<NodeId, String>,
    /// The log's id.
    pub log_id: Option<DirectoryId>,
    /// The log's seal.
    pub seal: Option<QuorumSeal>,
    /// The order for every leader.
    pub order: Option<StandingOrder>,
    /// The permits, as release 0.1.0 stored them.
    pub ledger: Option<StandingOrder>,
}

impl From<QuorumMembers> for StoredQuorum {
    fn from(members: QuorumMembers) -> Self {
        let voters = members.all.iter().filter(|(id, _)| members.voters.contains(id));
        Self {
            voters: voters.map(|(id, member)| (*id, member.address.clone())).collect(),
            log_id: members.log_id(),
            seal: members.seal(),
            order: members.order().cloned(),
            ledger: members.ledger().cloned(),
        }
    }
}

/// Verifies and repairs the directory, and reads all of Raft's log.
///
/// # Errors
/// As [`KraftLog::open`](crate::KraftLog::open).
pub fn open_stopped_log(data_dir: &Path) -> Result<StoppedLog> {
    let layout = DirectoryLayout::new(data_dir);
    let owner = MetaProperties::read(&layout.meta_properties())?.ok_or_else(|| unavailable("it is not formatted"))?;
    let options = KraftLogOptions::new(data_dir, owner.node_id, &owner.cluster_id);
    let found = recover_directory(&FileSystem::default(), &options)?;
    if let Some(cache) = &found.cache {
        cache.close();
    }

    let term = found.raft_log.term();
    let entries = found.raft_log.read_entries().map_err(unavailable)?;
    let mut memberships = Vec::new();
    for entry in &entries {
        if let RaftPayload::Membership(membership) = &entry.payload {
            memberships.push(QuorumMembers::from(membership).into());
        }
    }
    if memberships.is_empty() {
        memberships.push(QuorumMembers::from(StoredMembership::from(found.sidecar.membership).membership()).into());
    }

    let applied = found.sidecar.applied.map(|id| id.index);
    let peers: Option<BTreeMap<i32, [u8; 16]>> =
        sealed_file::read(&PeerRoster::path(&layout.raft()), ValueKind::Directories)?;
    Ok(StoppedLog {
        term,
        image: found.images.end,
        map: found.map.current,
        unapplied_entries: entries.iter().filter(|entry| Some(entry.log_id.index) > applied).count(),
        memberships,
        known_peers: peers.into_iter().flatten().map(|(id, _)| NodeId(id)).collect(),
        recovery: found.recovery,
    })
}
