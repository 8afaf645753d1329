//! Which brokers may read the log, and come in KRaft mode, while a migration runs.
//!
//! A broker in KRaft mode sets aside every replica that its first metadata lacks, or has with another topic id. It does
//! not wait for its registration (`BrokerServer.startup`; seen with Kafka 4.4), so refusing that protects nothing. Instead
//! **a process gets the log only once it is registered**, and is not registered in KRaft mode in these cases:
//!
//! | the broker | what it would set aside |
//! | --- | --- |
//! | comes before the copy (a rule of `broker-registry`) | every replica, because the log has no topics yet |
//! | has replicas, and its topic ids were never compared | those with another id |
//! | is new to this log, and has records already | topics that are missing in the log of an earlier attempt, which it would take for ours |

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use broker_registry::{RegistrationRefusal, watched_czxid};
use metadata_core::id::NodeId;
use metadata_core::image::MetadataImage;
use metadata_core::record::ZkMigrationState;
use tokio::time::Instant;

use super::CurrentBrokers;

/// A broker that has not asked for the log for this long is forgotten.
const READER_KEPT: Duration = Duration::from_secs(300);

/// What is known of the process that last asked for the log under a broker's id.
#[derive(Debug, Clone)]
struct Reader {
    /// Tells it from an earlier process.
    connection: SocketAddr,
    /// Whether it has records, or knows a later leader epoch than this controller.
    has_a_log: bool,
    /// Whether a registration or a heartbeat was accepted since the connection was first seen.
    is_heard: bool,
    /// Why it was last turned away.
    refusal: Option<RegistrationRefusal>,
    asked: Instant,
}

/// Applies this module's rules.
pub(super) struct Admission {
    uncompared: CurrentBrokers,
    readers: Mutex<BTreeMap<NodeId, Reader>>,
}

/// If the broker has registered itself in this log: whether in ZooKeeper mode.
fn own_registration(image: &MetadataImage, id: NodeId) -> Option<bool> {
    let registered = image.cluster().broker(id).filter(|it| watched_czxid(it.incarnation_id).is_none());
    registered.map(|it| it.is_migrating_zk_broker)
}

fn is_migrating(image: &MetadataImage) -> bool {
    matches!(image.zk_migration_state(), ZkMigrationState::PreMigration | ZkMigrationState::Migration)
}

/// A registration in ZooKeeper mode outlasts its process, which may have been restarted in KRaft mode. So it counts only
/// while its heartbeats go on.
fn may_read(image: &MetadataImage, id: NodeId, is_heard: bool) -> bool {
    // Tools ask without an id.
    id.0 < 0 || !is_migrating(image) || own_registration(image, id).is_some_and(|is_old| !is_old || is_heard)
}

/// Applies the table to a registration in KRaft mode. `has_a_log` is `None` if the broker has not asked for the log.
fn check_kraft_mode(
    image: &MetadataImage,
    id: NodeId,
    has_a_log: Option<bool>,
    uncompared: &BTreeSet<NodeId>,
) -> Result<(), RegistrationRefusal> {
    let before = own_registration(image, id);
    if image.zk_migration_state() != ZkMigrationState::Migration || before == Some(false) {
        return Ok(());
    }
    if uncompared.contains(&id) && image.topics().tally().brokers().any(|with_replicas| with_replicas == id) {
        return Err(RegistrationRefusal::TopicIdsNotCompared);
    }
    match has_a_log {
        _ if before.is_some() => Ok(()),
        Some(false) => Ok(()),
        Some(true) => Err(RegistrationRefusal::LogOfAnotherAttempt),
        None => Err(RegistrationRefusal::LogNotAskedFor),
    }
}

impl Admission {
    pub(super) fn new(uncompared: CurrentBrokers) -> Self {
        Self { uncompared, readers: Mutex::default() }
    }

    fn readers(&self) -> MutexGuard<'_, BTreeMap<NodeId, Reader>> {
        self.readers.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Notes a request for the log.
    pub(super) fn note_fetch(&self, image: &MetadataImage, id: NodeId, connection: SocketAddr, has_a_log: bool) {
        if id.0 < 0 || !is_migrating(image) {
            return;
        }
        let (asked, mut readers) = (Instant::now(), self.readers());
        let before = readers.remove(&id).filter(|reader| reader.connection == connection);
        if before.is_none() {
            readers.retain(|_, reader| asked.duration_since(reader.asked) < READER_KEPT);
        }
        let (is_heard, refusal) = before.map(|reader| (reader.is_heard, reader.refusal)).unwrap_or_default();
        // With a later epoch it follows none of our leaders, and so never asks to be registered.
        let is_foreign = has_a_log && own_registration(image, id).is_none();
        let refusal = match refusal {
            None if is_foreign => Some(turn_away(id, RegistrationRefusal::LogOfAnotherAttempt)),
            Some(RegistrationRefusal::LogOfAnotherAttempt) if !is_foreign => None,
            refusal => refusal,
        };
        readers.insert(id, Reader { connection, has_a_log, is_heard, refusal, asked });
    }

    /// Notes that a registration or a heartbeat of this broker was accepted.
    pub(super) fn note_heard(&self, id: NodeId) {
        if let Some(reader) = self.readers().get_mut(&id) {
            (reader.is_heard, reader.refusal) = (true, None);
        }
    }

    /// Whether the process at this connection may have the log.
    pub(super) fn may_read(&self, image: &MetadataImage, id: NodeId, connection: SocketAddr) -> bool {
        let is_heard = self.readers().get(&id).is_some_and(|reader| reader.connection == connection && reader.is_heard);
        may_read(image, id, is_heard)
    }

    /// Checks a request to be registered in KRaft mode.
    ///
    /// # Errors
    /// A case of this module's table; or it can't be told yet, and the broker will ask again.
    pub(super) fn check_kraft_mode(&self, image: &MetadataImage, id: NodeId) -> Result<(), RegistrationRefusal> {
        let mut readers = self.readers();
        let reader = readers.get_mut(&id);
        let verdict = check_kraft_mode(image, id, reader.as_ref().map(|it| it.has_a_log), &(self.uncompared)());
        if let Some(reader) = reader {
            reader.refusal = verdict.clone().err();
        }
        verdict
    }

    /// The brokers that were turned away in the last minutes, and why.
    pub(super) fn refusals(&self) -> BTreeMap<NodeId, RegistrationRefusal> {
        let readers = self.readers();
        let recent = readers.iter().filter(|(_, reader)| reader.asked.elapsed() < READER_KEPT);
        recent.filter_map(|(id, reader)| Some((*id, reader.refusal.clone()?))).collect()
    }
}

fn turn_away(id: NodeId, refusal: RegistrationRefusal) -> RegistrationRefusal {
    tracing::warn!(broker = %id, %refusal, "a broker does not get the log");
    refusal
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use RegistrationRefusal::{LogNotAskedFor, LogOfAnotherAttempt, TopicIdsNotCompared};
    use ZkMigrationState::{Migration, PostMigration, PreMigration};
    use broker_registry::watched_incarnation;
    use metadata_core::record::RegisterBrokerRecord;

    use super::*;
    use crate::decide::testkit::{broker, image, partition};

    /// How a broker is registered.
    #[derive(Debug, Clone, Copy)]
    enum Entry {
        Missing,
        ByTheWatch,
        InZooKeeperMode,
        InKraftMode,
    }

    /// Broker 7 has a replica.
    fn cluster(state: ZkMigrationState, id: i32, entry: Entry) -> MetadataImage {
        let old = RegisterBrokerRecord { is_migrating_zk_broker: true, ..broker(id) };
        let registration = match entry {
            Entry::Missing => None,
            Entry::ByTheWatch => Some(RegisterBrokerRecord { incarnation_id: watched_incarnation(5), ..old }),
            Entry::InZooKeeperMode => Some(old),
            Entry::InKraftMode => Some(broker(id)),
        };
        image(state, registration.map(Into::into).into_iter().chain([partition(0, &[7], &[7], -1).into()]))
    }

    #[test]
    fn only_a_process_that_is_registered_gets_the_log() {
        // Expected without and with an accepted request since its connection began.
        for (state, entry, expected) in [
            (PreMigration, Entry::Missing, [false, false]),
            (PreMigration, Entry::ByTheWatch, [false, false]),
            (PreMigration, Entry::InZooKeeperMode, [false, true]),
            (Migration, Entry::Missing, [false, false]),
            (Migration, Entry::ByTheWatch, [false, false]),
            (Migration, Entry::InZooKeeperMode, [false, true]),
            (Migration, Entry::InKraftMode, [true, true]),
            (PostMigration, Entry::Missing, [true, true]),
        ] {
            let image = cluster(state, 7, entry);
            assert_eq!([false, true].map(|heard| may_read(&image, NodeId(7), heard)), expected, "{state} {entry:?}");
            assert!(may_read(&image, NodeId::NONE, false));
        }
    }

    #[test]
    fn a_broker_that_would_set_replicas_aside_is_not_registered_in_kraft_mode() {
        let (empty, full) = (Some(false), Some(true));
        for (what, id, state, entry, has_a_log, is_uncompared, expected) in [
            ("an ordinary restart", 7, Migration, Entry::ByTheWatch, empty, false, None),
            ("it was down at `go`", 7, Migration, Entry::Missing, empty, true, Some(TopicIdsNotCompared)),
            ("it has run with other ids", 7, Migration, Entry::ByTheWatch, empty, true, Some(TopicIdsNotCompared)),
            ("it has no replicas", 8, Migration, Entry::Missing, empty, true, None),
            ("it has got its replicas in KRaft mode", 7, Migration, Entry::InKraftMode, full, true, None),
            ("a log from before a rollback", 7, Migration, Entry::ByTheWatch, full, false, Some(LogOfAnotherAttempt)),
            ("it has read this log in ZooKeeper mode", 7, Migration, Entry::InZooKeeperMode, full, false, None),
            ("its log is unknown", 7, Migration, Entry::ByTheWatch, None, false, Some(LogNotAskedFor)),
            ("there is no ZooKeeper mode any more", 7, PostMigration, Entry::Missing, full, true, None),
        ] {
            let uncompared = is_uncompared.then_some(NodeId(id)).into_iter().collect();
            let verdict = check_kraft_mode(&cluster(state, id, entry), NodeId(id), has_a_log, &uncompared);
            assert_eq!(verdict.err(), expected, "{what}");
        }
    }

    #[test]
    fn the_heartbeats_of_an_earlier_process_do_not_count_for_a_new_connection() {
        let (admission, id) = (Admission::new(Arc::new(BTreeSet::new)), NodeId(7));
        let image = cluster(PreMigration, 7, Entry::InZooKeeperMode);
        let [old, new] = [1, 2].map(|port| SocketAddr::from(([127, 0, 0, 1], port)));
        admission.note_fetch(&image, id, old, false);
        admission.note_heard(id);
        admission.note_fetch(&image, id, old, true);
        assert!(admission.may_read(&image, id, old) && !admission.may_read(&image, id, new));
        admission.note_fetch(&image, id, new, true);
        assert!(!admission.may_read(&image, id, new));
    }

    #[test]
    fn a_foreign_log_is_reported_until_the_broker_comes_without_it() {
        let (admission, id) = (Admission::new(Arc::new(BTreeSet::new)), NodeId(7));
        let (image, connection) = (cluster(Migration, 7, Entry::ByTheWatch), SocketAddr::from(([127, 0, 0, 1], 1)));
        admission.note_fetch(&image, id, connection, true);
        assert_eq!(admission.refusals(), [(id, LogOfAnotherAttempt)].into());
        admission.note_fetch(&image, id, connection, false);
        assert_eq!((admission.refusals(), admission.check_kraft_mode(&image, id)), (BTreeMap::new(), Ok(())));
    }
}
