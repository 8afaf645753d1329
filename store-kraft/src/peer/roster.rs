//! The other controllers, and what was last heard from each.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;

use kafka_log::damage::LogError;
use kafka_log::disk::FileSystem;
use metadata_core::id::{DirectoryId, NodeId};
use metadata_core::uuid::Uuid;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::watch;
use tokio::time::Instant;

use super::message::{HandshakeRequest, MAP_VERSION, PeerAnnouncement, PeerIntroduction, VERSIONS};
use super::refusal::PeerRefusal;
use crate::codec::ValueKind;
use crate::quorum::types::MemberAddress;
use crate::sealed_file;

/// A process that was heard from within this time is still alive, so another one with the same id is a duplicate and
/// not its successor.
const ALIVE_FOR: Duration = Duration::from_secs(3);

/// How long an announcement is valid. It must be longer than elections take, even with split votes. It must not be much
/// longer, because if a leader dies during the copy, its successor waits for the dead leader's announcement to expire.
pub(super) const ANNOUNCEMENT_VALID_FOR: Duration = Duration::from_secs(15);

/// This process's identity.
#[derive(Debug, Clone)]
pub(crate) struct OwnIdentity {
    pub(crate) cluster_id: String,
    pub(crate) node_id: NodeId,
    pub(crate) directory_id: Option<DirectoryId>,
    pub(crate) incarnation: u64,
    /// See [`crate::PeerOptions::ended_logs`].
    pub(crate) ended_logs: BTreeSet<DirectoryId>,
}

/// The other controller's side of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum PeerRole {
    /// It has connected to this controller.
    Caller,
    /// This controller has connected to it.
    Responder,
}

/// The last contact with a controller's process.
#[derive(Debug, Clone)]
struct PeerContact {
    incarnation: u64,
    at: Instant,
    announced: Option<(PeerAnnouncement, Instant)>,
}

/// The current information about another controller.
#[derive(Debug, Clone)]
pub(crate) struct PeerStatus {
    /// How long nothing has been heard from it.
    pub(crate) silent: Duration,
    /// Its last announcement, unless that has expired.
    pub(crate) announced: Option<PeerAnnouncement>,
}

#[derive(Debug, Default)]
struct RosterState {
    /// All members except this one. This controller communicates with no others.
    members: BTreeMap<NodeId, MemberAddress>,
    /// The log's id, once it has one.
    log_id: Option<DirectoryId>,
    /// The voters with which a new log is formed, as long as it has no id. If empty, this controller waits for any
    /// quorum to add it.
    forming: Option<BTreeSet<NodeId>>,
    /// Controllers that are about to be added, so that communication is allowed before they are members.
    invited: BTreeSet<NodeId>,
    /// The directory with which each controller was first seen, if the membership does not contain it.
    first_directories: BTreeMap<NodeId, DirectoryId>,
    /// The controllers whose entry in `first_directories` could not be saved yet. Saving is tried again at each
    /// handshake.
    unsaved: BTreeSet<NodeId>,
    contacts: BTreeMap<NodeId, PeerContact>,
    /// The highest version of the messages that each controller supported at its last handshake with this process.
    versions: BTreeMap<NodeId, u16>,
    /// The number of open connections that each process made to this one.
    connections: BTreeMap<(NodeId, u64), usize>,
}

impl RosterState {
    fn is_peer(&self, id: NodeId) -> bool {
        let awaits_any_quorum = self.forming.as_ref().is_some_and(BTreeSet::is_empty);
        awaits_any_quorum || self.members.contains_key(&id) || self.invited.contains(&id)
    }
}

/// The other controllers: see the module. It is shared by everything that communicates with them.
#[derive(Debug)]
pub(crate) struct PeerRoster {
    own: OwnIdentity,
    state: Mutex<RosterState>,
    /// The file that stores the directory id with which each controller was first seen.
    path: PathBuf,
    disk: FileSystem,
    /// Held while that file is written.
    writing: tokio::sync::Mutex<()>,
    /// A counter that changes whenever something was heard or the members changed.
    changes: watch::Sender<u64>,
}

impl PeerRoster {
    pub(crate) fn path(raft_dir: &Path) -> PathBuf {
        raft_dir.join("directories")
    }

    /// Loads the controllers that this one has seen before.
    ///
    /// # Errors
    /// The file is damaged.
    pub(crate) fn open(disk: &FileSystem, raft_dir: &Path, own: OwnIdentity) -> Result<Self, LogError> {
        let path = Self::path(raft_dir);
        let first_directories: Option<BTreeMap<i32, [u8; 16]>> = sealed_file::read(&path, ValueKind::Directories)?;
        let first_directories = first_directories
            .into_iter()
            .flatten()
            .map(|(id, bytes)| (NodeId(id), DirectoryId(Uuid::from_bytes(bytes))));
        let state = RosterState { first_directories: first_directories.collect(), ..RosterState::default() };
        let writing = tokio::sync::Mutex::default();
        Ok(Self { own, state: Mutex::new(state), path, disk: disk.clone(), writing, changes: watch::Sender::new(0) })
    }

    fn state(&self) -> MutexGuard<'_, RosterState> {
        self.state.lock()
    }

    /// Notifies whenever something was heard or the members changed.
    pub(crate) fn subscribe(&self) -> watch::Receiver<u64> {
        self.changes.subscribe()
    }

    fn publish(&self) {
        self.changes.send_modify(|count| *count = count.wrapping_add(1));
    }

    /// Sets the members of the quorum, or the configured ones as long as there is no quorum. Pass `log_id` only once it
    /// is committed, because an id that a leader has only written to its own log may still be lost. If this controller
    /// is not a member and the log has no id yet, it waits to be added.
    pub(crate) fn set_members(&self, members: &BTreeMap<NodeId, MemberAddress>, log_id: Option<DirectoryId>) {
        {
            let mut state = self.state();
            let ids: BTreeSet<NodeId> = members.keys().copied().collect();
            state.log_id = log_id;
            let is_member = ids.contains(&self.own.node_id);
            state.forming = match log_id {
                Some(_) => None,
                None if is_member => Some(ids),
                None => Some(BTreeSet::new()),
            };

            let others = members.iter().filter(|(id, _)| **id != self.own.node_id);
            let others: BTreeMap<_, _> = others.map(|(id, member)| (*id, member.clone())).collect();
            if state.members == others {
                return;
            }
            let RosterState { contacts, invited, .. } = &mut *state;
            contacts.retain(|id, _| others.contains_key(id) || invited.contains(id));
            state.members = others;
        }
        self.publish();
    }

    /// Allows communication with a controller that is about to be added, until [`Self::uninvite`].
    pub(crate) fn invite(&self, id: NodeId) {
        self.state().invited.insert(id);
    }

    /// Ends the invitation: the controller is a member now, or won't be.
    pub(crate) fn uninvite(&self, id: NodeId) {
        self.state().invited.remove(&id);
    }

    /// Whether this controller communicates with `id`.
    pub(super) fn is_peer(&self, id: NodeId) -> bool {
        self.state().is_peer(id)
    }

    /// The directory by which a controller is identified.
    pub(crate) fn directory_of(&self, id: NodeId) -> Option<DirectoryId> {
        let state = self.state();
        state
            .members
            .get(&id)
            .and_then(|member| member.directory_id)
            .or_else(|| state.first_directories.get(&id).copied())
    }

    /// Whether this controller ran a build without the map when it was last heard from.
    pub(crate) fn lacks_map(&self, id: NodeId) -> bool {
        self.state().versions.get(&id).is_some_and(|highest| *highest < MAP_VERSION)
    }

    /// The other members.
    pub(crate) fn members(&self) -> BTreeMap<NodeId, MemberAddress> {
        self.state().members.clone()
    }

    /// How this controller introduces itself.
    pub(super) fn introduction(&self) -> PeerIntroduction {
        let OwnIdentity { cluster_id, node_id, directory_id, incarnation, .. } = &self.own;
        let state = self.state();
        let forming = state.forming.as_ref().filter(|ids| !ids.is_empty());
        let forming = forming.map(|ids| ids.iter().map(|id| id.0).collect());
        let log_id = state.log_id.map(|id| *id.0.as_bytes());
        PeerIntroduction {
            versions: VERSIONS,
            cluster_id: cluster_id.clone(),
            node_id: node_id.0,
            directory_id: directory_id.map(|id| *id.0.as_bytes()),
            incarnation: *incarnation,
            log_id,
            forming,
        }
    }

    /// Checks a controller that connected. One that is seen for the first time is durably stored with its directory.
    ///
    /// # Errors
    /// Why it is refused.
    pub(super) async fn check_caller(&self, hello: &HandshakeRequest) -> Result<(), PeerRefusal> {
        if hello.to != self.own.node_id.0 {
            return Err(PeerRefusal::WrongNode { own: self.own.node_id, wanted: NodeId(hello.to) });
        }
        let must_save = self.check_identity(&hello.from, PeerRole::Caller, Instant::now())?;
        if must_save {
            self.save_directories(NodeId(hello.from.node_id)).await?;
        }
        Ok(())
    }

    /// Checks a controller that answered.
    ///
    /// # Errors
    /// Why it is refused.
    pub(super) async fn check_responder(&self, target: NodeId, found: &PeerIntroduction) -> Result<(), PeerRefusal> {
        if found.node_id != target.0 {
            return Err(PeerRefusal::WrongNode { own: NodeId(found.node_id), wanted: target });
        }
        let must_save = self.check_identity(found, PeerRole::Responder, Instant::now())?;
        if must_save {
            self.save_directories(target).await?;
        }
        Ok(())
    }

    /// Checks another controller's introduction, and records the contact. Returns whether its directory id has yet to
    /// be saved.
    fn check_identity(&self, other: &PeerIntroduction, role: PeerRole, now: Instant) -> Result<bool, PeerRefusal> {
        let own = &self.own;
        let id = NodeId(other.node_id);
        if VERSIONS.agreed(other.versions).is_none() {
            return Err(PeerRefusal::Versions { own: VERSIONS, other: other.versions });
        }
        if other.cluster_id != own.cluster_id {
            return Err(PeerRefusal::Cluster { own: own.cluster_id.clone(), other: other.cluster_id.clone() });
        }
        if id == own.node_id {
            return Err(PeerRefusal::OwnId(id));
        }

        let mut state = self.state();
        if !state.is_peer(id) {
            return Err(PeerRefusal::NoMember(id));
        }
        let log = other.log_id.map(|bytes| DirectoryId(Uuid::from_bytes(bytes)));
        if log.is_some_and(|log| own.ended_logs.contains(&log)) {
            return Err(PeerRefusal::EndedLog(id));
        }
        if let Some(own) = state.log_id
            && let Some(other) = log
            && own != other
        {
            return Err(PeerRefusal::Log { own, other });
        }
        if let Some(own) = &state.forming
            && let Some(other) = &other.forming
        {
            let other: BTreeSet<NodeId> = other.iter().copied().map(NodeId).collect();
            if !own.is_empty() && *own != other {
                return Err(PeerRefusal::Forming { own: own.clone(), other });
            }
        }

        let directory = other.directory_id.map(|bytes| DirectoryId(Uuid::from_bytes(bytes)));
        let member = state.members.get(&id);
        // An invited controller will be identified by the directory that it has now.
        let invited = state.invited.contains(&id) && member.is_none();
        let first_directory = if invited { None } else { state.first_directories.get(&id).copied() };
        let known = member.and_then(|member| member.directory_id).or(first_directory);
        if let Some(known) = known
            && let Some(found) = directory
            && known != found
        {
            return Err(PeerRefusal::Directory { id, known, found });
        }

        if role == PeerRole::Caller
            && let Some(contact) = state.contacts.get(&id)
        {
            let is_connected = state.connections.get(&(id, contact.incarnation)).is_some_and(|count| *count > 0);
            if contact.incarnation != other.incarnation && is_connected && now.duration_since(contact.at) < ALIVE_FOR {
                return Err(PeerRefusal::DuplicateId(id));
            }
        }

        self.update_contact(&mut state, id, other.incarnation, now);
        state.versions.insert(id, other.versions.highest);
        match (known, directory) {
            (None, Some(found)) => {
                state.first_directories.insert(id, found);
                Ok(true)
            }
            _ => Ok(state.unsaved.contains(&id)),
        }
    }

    /// Writes `first_directories` to its file. If that fails, `new_peer` is marked as unsaved.
    async fn save_directories(&self, new_peer: NodeId) -> Result<(), PeerRefusal> {
        let _writing = self.writing.lock().await;
        let first_directories: BTreeMap<i32, [u8; 16]> = {
            let state = self.state();
            state.first_directories.iter().map(|(id, directory)| (id.0, *directory.0.as_bytes())).collect()
        };
        let disk = self.disk.clone();
        let path = self.path.clone();
        let saved = first_directories.clone();
        let written = tokio::task::spawn_blocking(move || {
            sealed_file::write(&disk, &path, ValueKind::Directories, &first_directories)
        })
        .await;
        let refusal = match written {
            Ok(Ok(())) => {
                self.state().unsaved.retain(|id| !saved.contains_key(&id.0));
                return Ok(());
            }
            Ok(Err(error)) => PeerRefusal::Disk(error.to_string()),
            Err(error) => PeerRefusal::Disk(error.to_string()),
        };
        self.state().unsaved.insert(new_peer);
        Err(refusal)
    }

    fn update_contact(&self, state: &mut RosterState, id: NodeId, incarnation: u64, now: Instant) {
        match state.contacts.get_mut(&id) {
            Some(contact) if contact.incarnation == incarnation => contact.at = now,
            _ => {
                state.contacts.insert(id, PeerContact { incarnation, at: now, announced: None });
            }
        }
    }

    /// Records that a controller sent something. Returns false, and records nothing, if another process with this id
    /// has been in contact within [`ALIVE_FOR`]. For example, a process that was suspended while another one took over
    /// its id, on a copy of its directory, is ignored when it wakes up.
    pub(super) fn note_contact(&self, id: NodeId, incarnation: u64) -> bool {
        let mut state = self.state();
        let now = Instant::now();
        let other = state.contacts.get(&id).filter(|contact| contact.incarnation != incarnation);
        if other.is_some_and(|contact| now.duration_since(contact.at) < ALIVE_FOR) {
            return false;
        }
        self.update_contact(&mut state, id, incarnation, now);
        true
    }

    /// Records a controller's announcement.
    pub(super) fn note_announcement(&self, id: NodeId, incarnation: u64, announced: PeerAnnouncement) {
        if !self.note_contact(id, incarnation) {
            return;
        }
        if let Some(contact) = self.state().contacts.get_mut(&id) {
            contact.announced = Some((announced, Instant::now()));
        }
        self.publish();
    }

    /// Counts a connection that `id` made, until the guard is dropped.
    pub(super) fn track_connection(&self, id: NodeId, incarnation: u64) -> ConnectionGuard<'_> {
        *self.state().connections.entry((id, incarnation)).or_default() += 1;
        ConnectionGuard { roster: self, key: (id, incarnation) }
    }

    /// The number of connections that `id` has open to this controller.
    pub(super) fn count_connections(&self, id: NodeId) -> usize {
        self.state().connections.iter().filter(|((peer, _), _)| *peer == id).map(|(_, count)| count).sum()
    }

    /// How long ago the last message came from this controller; `None` if there never was one.
    pub(crate) fn silence_of(&self, id: NodeId) -> Option<Duration> {
        self.state().contacts.get(&id).map(|contact| contact.at.elapsed())
    }

    /// What is known about each other member now.
    pub(crate) fn describe_members(&self) -> BTreeMap<NodeId, Option<PeerStatus>> {
        let state = self.state();
        let now = Instant::now();
        let status_of = |id| {
            let contact = state.contacts.get(id)?;
            let announced =
                contact.announced.as_ref().filter(|(_, at)| now.duration_since(*at) < ANNOUNCEMENT_VALID_FOR);
            Some(PeerStatus {
                silent: now.duration_since(contact.at),
                announced: announced.map(|(announced, at)| {
                    let is_fresh = now.duration_since(*at) < ALIVE_FOR;
                    if is_fresh { announced.clone() } else { announced.without_transient_fields() }
                }),
            })
        };
        state.members.keys().map(|id| (*id, status_of(id))).collect()
    }
}

#[derive(Debug)]
pub(super) struct ConnectionGuard<'a> {
    roster: &'a PeerRoster,
    key: (NodeId, u64),
}

impl Drop for ConnectionGuard<'_> {
    fn drop(&mut self) {
        let mut state = self.roster.state();
        if let Some(count) = state.connections.get_mut(&self.key) {
            *count -= 1;
            if *count == 0 {
                state.connections.remove(&self.key);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::super::message::ProtocolRange;
    use super::*;

    fn own(id: i32) -> OwnIdentity {
        OwnIdentity {
            cluster_id: "c".into(),
            node_id: NodeId(id),
            directory_id: Some(DirectoryId(Uuid::from_u64_pair(1, id.unsigned_abs().into()))),
            incarnation: 1,
            ended_logs: BTreeSet::new(),
        }
    }

    fn roster(dir: &Path, id: i32) -> PeerRoster {
        let roster = PeerRoster::open(&FileSystem::default(), dir, own(id)).unwrap();
        roster.set_members(&named(&[1, 2, 3]), NAME);
        roster
    }

    fn members(ids: &[i32]) -> BTreeMap<NodeId, MemberAddress> {
        ids.iter().map(|id| (NodeId(*id), MemberAddress::at(format!("h:{id}")))).collect()
    }

    const NAME: Option<DirectoryId> = Some(DirectoryId(Uuid::from_u64_pair(5, 5)));

    /// Members of a log that has an id.
    fn named(ids: &[i32]) -> BTreeMap<NodeId, MemberAddress> {
        let mut named = members(ids);
        for member in named.values_mut() {
            member.log_id = NAME;
        }
        named
    }

    fn hello(roster: &PeerRoster) -> HandshakeRequest {
        HandshakeRequest { from: roster.introduction(), to: 1 }
    }

    #[tokio::test]
    async fn who_is_spoken_with() {
        let dirs: Vec<_> = (0..2).map(|_| tempfile::tempdir().unwrap()).collect();
        let one = roster(dirs[0].path(), 1);
        let two = roster(dirs[1].path(), 2);
        type Change = fn(&mut HandshakeRequest);
        let cases: [(&str, Change, Option<&str>); 11] = [
            ("a member", |_| {}, None),
            ("again", |_| {}, None),
            ("a newer program that speaks our version too", |hello| hello.from.versions.highest = 9, None),
            ("of another cluster", |hello| hello.from.cluster_id = "d".into(), Some("cluster")),
            ("of another log", |hello| hello.from.log_id = Some([5; 16]), Some("of another log")),
            ("of no log yet", |hello| hello.from.log_id = None, None),
            ("looks for another", |hello| hello.to = 3, Some("this is controller 1, not controller 3")),
            ("with our own id", |hello| hello.from.node_id = 1, Some("id 1")),
            ("no member", |hello| hello.from.node_id = 7, Some("not a member")),
            ("with another directory", |hello| hello.from.directory_id = Some([9; 16]), Some("data directory")),
            (
                "too new",
                |hello| hello.from.versions = ProtocolRange { lowest: 3, highest: 9 },
                Some("the other one 3 to 9"),
            ),
        ];
        for (name, change, refused) in cases {
            let mut hello = hello(&two);
            change(&mut hello);
            let judged = one.check_caller(&hello).await.map_err(|refusal| refusal.to_string());
            match refused {
                None => assert_eq!(judged, Ok(()), "{name}"),
                Some(part) => assert!(judged.as_ref().is_err_and(|reason| reason.contains(part)), "{name}: {judged:?}"),
            }
        }
    }

    #[tokio::test]
    async fn only_the_last_handshake_says_whether_a_controller_lacks_the_map() {
        let dirs: Vec<_> = (0..2).map(|_| tempfile::tempdir().unwrap()).collect();
        let one = roster(dirs[0].path(), 1);
        let two = roster(dirs[1].path(), 2);
        assert!(!one.lacks_map(NodeId(2)), "it was never heard from");
        for (highest, lacks_map) in [(1, true), (2, false), (1, true), (9, false)] {
            let found = PeerIntroduction { versions: ProtocolRange { lowest: 1, highest }, ..two.introduction() };
            one.check_responder(NodeId(2), &found).await.unwrap();
            assert_eq!(one.lacks_map(NodeId(2)), lacks_map, "{highest}");
        }
    }

    #[tokio::test]
    async fn those_who_form_a_quorum_must_agree_with_whom() {
        let dirs: Vec<_> = (0..2).map(|_| tempfile::tempdir().unwrap()).collect();
        let one = roster(dirs[0].path(), 1);
        let two = roster(dirs[1].path(), 2);
        one.set_members(&members(&[1, 2, 3]), None);
        two.set_members(&members(&[1, 2, 4]), None);
        let refused = one.check_caller(&hello(&two)).await.unwrap_err();
        assert!(refused.to_string().contains("1, 2, 3") && refused.to_string().contains("1, 2, 4"), "{refused}");
        two.set_members(&named(&[1, 2, 4]), NAME);
        one.check_caller(&hello(&two)).await.unwrap();
    }

    #[tokio::test]
    async fn one_that_waits_to_be_added_speaks_with_any_controller_of_its_cluster() {
        let dirs: Vec<_> = (0..2).map(|_| tempfile::tempdir().unwrap()).collect();
        let one = roster(dirs[0].path(), 1);
        let four = roster(dirs[1].path(), 4);
        four.set_members(&BTreeMap::new(), None);
        four.check_caller(&HandshakeRequest { from: one.introduction(), to: 4 }).await.unwrap();
        let mut stranger = one.introduction();
        stranger.cluster_id = "d".into();
        assert!(four.check_caller(&HandshakeRequest { from: stranger, to: 4 }).await.is_err());

        let found = four.introduction();
        assert_matches!(one.check_responder(NodeId(4), &found).await, Err(PeerRefusal::NoMember(_)));
        one.invite(NodeId(4));
        one.check_responder(NodeId(4), &found).await.unwrap();
        one.uninvite(NodeId(4));
        assert_matches!(one.check_responder(NodeId(4), &found).await, Err(PeerRefusal::NoMember(_)));
    }

    #[tokio::test]
    async fn a_directory_that_was_met_is_known_after_a_restart() {
        let dirs: Vec<_> = (0..2).map(|_| tempfile::tempdir().unwrap()).collect();
        let one = roster(dirs[0].path(), 1);
        let two = roster(dirs[1].path(), 2);
        one.check_responder(NodeId(2), &two.introduction()).await.unwrap();
        drop(one);
        let one = roster(dirs[0].path(), 1);
        let mut made_anew = two.introduction();
        made_anew.directory_id = Some([9; 16]);
        assert_matches!(one.check_responder(NodeId(2), &made_anew).await, Err(PeerRefusal::Directory { .. }));

        // Remove it, and add it with the new directory.
        let mut added = named(&[1, 2, 3]);
        added.get_mut(&NodeId(2)).unwrap().directory_id = Some(DirectoryId(Uuid::from_bytes([9; 16])));
        one.set_members(&added, NAME);
        one.check_responder(NodeId(2), &made_anew).await.unwrap();
        assert_matches!(one.check_responder(NodeId(2), &two.introduction()).await, Err(PeerRefusal::Directory { .. }));
    }

    #[tokio::test]
    async fn a_controller_that_is_slow_to_leave_the_last_log_is_admitted_with_its_new_directory() {
        let dirs: Vec<_> = (0..2).map(|_| tempfile::tempdir().unwrap()).collect();
        let anew = OwnIdentity { ended_logs: NAME.into_iter().collect(), ..own(1) };
        let one = PeerRoster::open(&FileSystem::default(), dirs[0].path(), anew).unwrap();
        let two = roster(dirs[1].path(), 2);
        one.set_members(&members(&[1, 2, 3]), None);
        assert_eq!(one.check_caller(&hello(&two)).await, Err(PeerRefusal::EndedLog(NodeId(2))));
        let made_anew = PeerIntroduction { directory_id: Some([9; 16]), log_id: None, ..two.introduction() };
        one.check_responder(NodeId(2), &made_anew).await.unwrap();
    }

    /// A leader that died before others had its first entry must be able to return, although another id was committed
    /// in the meantime.
    #[tokio::test]
    async fn a_name_that_is_only_written_here_keeps_no_peer_out() {
        let dirs: Vec<_> = (0..2).map(|_| tempfile::tempdir().unwrap()).collect();
        let one = roster(dirs[0].path(), 1);
        let two = roster(dirs[1].path(), 2);
        let mut other = named(&[1, 2, 3]);
        for member in other.values_mut() {
            member.log_id = Some(DirectoryId(Uuid::from_u64_pair(6, 6)));
        }
        two.set_members(&other, None);
        one.check_caller(&hello(&two)).await.unwrap();
        two.check_caller(&HandshakeRequest { from: one.introduction(), to: 2 }).await.unwrap();
        two.set_members(&other, Some(DirectoryId(Uuid::from_u64_pair(6, 6))));
        assert_matches!(one.check_caller(&hello(&two)).await, Err(PeerRefusal::Log { .. }));
    }

    #[tokio::test]
    async fn a_peer_that_cannot_be_remembered_stays_a_stranger() {
        let dirs: Vec<_> = (0..2).map(|_| tempfile::tempdir().unwrap()).collect();
        let gone = dirs[0].path().join("gone");
        std::fs::create_dir(&gone).unwrap();
        let one = roster(&gone, 1);
        let two = roster(dirs[1].path(), 2);
        std::fs::remove_dir(&gone).unwrap();
        for _ in 0..2 {
            assert_matches!(one.check_caller(&hello(&two)).await, Err(PeerRefusal::Disk(_)));
        }
        std::fs::create_dir(&gone).unwrap();
        one.check_caller(&hello(&two)).await.unwrap();
        drop(one);
        let mut made_anew = two.introduction();
        made_anew.directory_id = Some([9; 16]);
        let one = roster(&gone, 1);
        assert_matches!(one.check_responder(NodeId(2), &made_anew).await, Err(PeerRefusal::Directory { .. }));
    }

    /// The last report of a dead voter that it reaches ZooKeeper must not make a leader resign in its favour.
    #[tokio::test(start_paused = true)]
    async fn that_it_reaches_zookeeper_is_known_of_a_controller_only_while_it_says_so() {
        let dirs: Vec<_> = (0..2).map(|_| tempfile::tempdir().unwrap()).collect();
        let one = roster(dirs[0].path(), 1);
        let two = roster(dirs[1].path(), 2);
        one.check_caller(&hello(&two)).await.unwrap();
        let announcement = metadata_core::controllers::ControllerAnnouncement {
            migration_enabled: true,
            metadata_versions: metadata_core::metadata_version::MetadataVersionRange::production(),
            zookeeper_fingerprint: None,
            zookeeper_reachable: Some(true),
            settings: Default::default(),
        };
        one.note_announcement(NodeId(2), 1, PeerAnnouncement::new(&announcement, Default::default(), None, None));
        let told = || one.describe_members()[&NodeId(2)].clone()?.announced?.announcement();
        assert_eq!(told(), Some(announcement.clone()));
        tokio::time::advance(ALIVE_FOR).await;
        let later = told().unwrap();
        assert_eq!((later.zookeeper_reachable, later.migration_enabled), (None, true));
        tokio::time::advance(ANNOUNCEMENT_VALID_FOR).await;
        assert_eq!(told(), None);
    }

    #[tokio::test(start_paused = true)]
    async fn a_second_process_is_told_from_a_successor() {
        let dirs: Vec<_> = (0..2).map(|_| tempfile::tempdir().unwrap()).collect();
        let one = roster(dirs[0].path(), 1);
        let two = roster(dirs[1].path(), 2);
        let mut successor = hello(&two);
        successor.from.incarnation = 2;
        one.check_caller(&hello(&two)).await.unwrap();
        one.check_caller(&successor).await.unwrap();

        one.check_caller(&hello(&two)).await.unwrap();
        let connection = one.track_connection(NodeId(2), 1);
        assert_matches!(one.check_caller(&successor).await, Err(PeerRefusal::DuplicateId(NodeId(2))), "both are alive");
        tokio::time::advance(ALIVE_FOR).await;
        one.check_caller(&successor).await.unwrap();
        assert!(!one.note_contact(NodeId(2), 1), "the one that slept wakes up");
        assert!(one.note_contact(NodeId(2), 2));
        drop(connection);
        assert_eq!(one.count_connections(NodeId(2)), 0);
    }

    #[tokio::test(start_paused = true)]
    async fn what_was_said_long_ago_counts_no_more() {
        use metadata_core::controllers::ControllerAnnouncement;
        use metadata_core::metadata_version::MetadataVersionRange;

        let dir = tempfile::tempdir().unwrap();
        let one = roster(dir.path(), 1);
        assert!(one.describe_members().values().all(Option::is_none) && one.describe_members().len() == 2);
        let announcement = ControllerAnnouncement {
            migration_enabled: true,
            metadata_versions: MetadataVersionRange::production(),
            zookeeper_fingerprint: None,
            zookeeper_reachable: None,
            settings: Default::default(),
        };
        one.note_announcement(NodeId(2), 1, PeerAnnouncement::new(&announcement, Default::default(), None, None));
        let of_two = || one.describe_members().remove(&NodeId(2)).flatten().unwrap();
        assert!(of_two().announced.is_some());
        tokio::time::advance(ANNOUNCEMENT_VALID_FOR).await;
        one.note_contact(NodeId(2), 1);
        assert!(of_two().announced.is_none() && of_two().silent.is_zero());
        // A new process has not announced anything.
        one.note_announcement(NodeId(2), 1, PeerAnnouncement::new(&announcement, Default::default(), None, None));
        tokio::time::advance(ALIVE_FOR).await;
        one.note_contact(NodeId(2), 5);
        assert!(of_two().announced.is_none());
    }
}
