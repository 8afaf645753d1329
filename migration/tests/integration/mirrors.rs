//! A mirror follows the log, recovers by itself, and overwrites nothing that is not its own.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use broker_registry::BrokerServiceKind;
use fencing::{FixedQuorum, QuorumIdentity};
use metadata_core::contract::{MemLog, MemStore};
use metadata_core::log::{AppendRequest, MetadataLog as _};
use metadata_core::record::{FeatureLevelRecord, ZkMigrationState};
use migration::finalization::{FinalizationOutcome, FinalizeOptions};
use migration::mirror::{Mirror, MirrorHandle, MirrorState, MirrorStatus};
use migration::store::*;
use tokio::task::JoinHandle;

use crate::cluster::{CONTROLLER, Cluster, end, zookeeper_content};
use crate::memory_rows::{MemoryRows, Outage};
use crate::ports::{self, Calls};

struct RunningMirror {
    handle: MirrorHandle,
    task: JoinHandle<()>,
}

impl Drop for RunningMirror {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl RunningMirror {
    /// `log_id` tells one migration of the cluster from another.
    fn start<S: MetadataStore + StoreProjection + 'static>(cluster: &Cluster, log_id: &str, store: S) -> Self {
        let identity = QuorumIdentity { cluster_id: "cluster".to_owned(), log_id: log_id.to_owned() };
        let quorum = Arc::new(FixedQuorum::new(identity, [CONTROLLER].into()));
        let log = Arc::new(ports::Log(cluster.log.clone(), Arc::clone(&cluster.calls)));
        let (mirror, handle) = Mirror::new("copy", log, quorum, Arc::new(store)).unwrap();
        Self { handle, task: tokio::spawn(mirror.run()) }
    }

    async fn reach(&self, condition: impl Fn(&MirrorStatus) -> bool) -> MirrorStatus {
        for _ in 0..20_000 {
            tokio::time::sleep(Duration::from_millis(50)).await;
            let status = self.handle.status();
            if condition(&status) {
                return status;
            }
        }
        panic!("stuck: {:?}", self.handle.status());
    }

    async fn reach_state(&self, state: MirrorState) -> MirrorStatus {
        self.reach(|status| status.state == state).await
    }

    async fn check_equal(&self) {
        assert_eq!(self.reach(MirrorStatus::is_in_step).await.last_error, None);
        let total = self.handle.compare().await.unwrap().total();
        assert!(total.compared > 0 && total.divergent == 0, "{total:?}");
    }
}

/// A cluster that was born in KRaft mode, and has some metadata.
async fn born_in_kraft() -> Cluster {
    let cluster = Cluster::holding(&MetadataImage::empty());
    let epoch = cluster.log.elect(CONTROLLER).epoch;
    let name = MetadataVersion::FEATURE_NAME.to_owned();
    let version = FeatureLevelRecord { name, feature_level: MetadataVersion::V3_9_IV0.level(), ..Default::default() };
    let expected = Some(cluster.log.image().position().end_offset);
    let append = AppendRequest { epoch, expected, txn: TransactionPart::None, records: vec![version.into()] };
    cluster.log.append(append).await.unwrap();
    cluster.change(1, 40).await;
    cluster
}

/// A store that does not record whose mirror it is, as one that was written for release 0.1.0.
struct PlainStore(ports::Store);

impl PlainStore {
    fn new(store: &MemStore, calls: &Arc<Calls>) -> Self {
        Self(ports::Store(store.clone(), Arc::clone(calls)))
    }
}

#[async_trait]
impl MetadataStore for PlainStore {
    fn capability(&self) -> StoreCapability {
        self.0.capability()
    }

    async fn load(&self, sink: &mut (dyn RecordSink + Send)) -> Result<Position> {
        self.0.load(sink).await
    }

    async fn read_position(&self) -> Result<Position> {
        self.0.read_position().await
    }

    async fn survey(&self, leadership: &KraftLeadership, expected: &ExpectedContent) -> Result<ClaimSurvey> {
        self.0.survey(leadership, expected).await
    }

    async fn claim(&self, leadership: &KraftLeadership, expected: &ExpectedContent) -> Result<ClaimGrant> {
        self.0.claim(leadership, expected).await
    }

    async fn open_writer(&self, claimed: ClaimGrant) -> Result<Box<dyn StoreWriter>> {
        self.0.open_writer(claimed).await
    }
}

#[async_trait]
impl StoreProjection for PlainStore {
    async fn compare(&self, image: &MetadataImage, differences_max: usize) -> Result<StoreComparison> {
        self.0.0.compare(image, differences_max).await
    }
}

#[tokio::test(start_paused = true)]
async fn a_mirror_begins_after_the_copy_and_goes_on_after_the_finalization() {
    let cluster = Cluster::new();
    let rows = MemoryRows::default();
    let mirror = RunningMirror::start(&cluster, "log", rows.open());
    cluster.calls.loading.send_replace(false);
    let (handle, task) = cluster.start(BrokerServiceKind::None);
    mirror.reach_state(MirrorState::Standby).await;
    assert_eq!(mirror.handle.compare().await.unwrap_err().kind(), ErrorKind::Unavailable);

    cluster.log.elect(CONTROLLER);
    cluster.calls.called("load").await;
    mirror.reach_state(MirrorState::WaitingForCopy).await;
    assert_eq!(rows.table().work.calls, 0);

    cluster.calls.loading.send_replace(true);
    cluster.in_step(&handle).await;
    cluster.change(1, 30).await;
    mirror.check_equal().await;

    let outcome = handle.finalize(FinalizeOptions { despite_brokers: true, dry_run: false }).await.unwrap();
    assert!(matches!(outcome, FinalizationOutcome::Done(_)), "{outcome:?}");
    end(handle, task).await;
    cluster.change(2, 30).await;
    mirror.check_equal().await;
    assert_eq!(cluster.log.image().zk_migration_state(), ZkMigrationState::PostMigration);
}

#[tokio::test(start_paused = true)]
async fn a_store_that_fails_hangs_or_panics_holds_nothing_up_and_recovers() {
    for outage in [Outage::Fails, Outage::Hangs, Outage::Panics] {
        let cluster = Cluster::new();
        let rows = MemoryRows::default();
        let mirror = RunningMirror::start(&cluster, "log", rows.open());
        let (handle, task) = cluster.start(BrokerServiceKind::None);
        cluster.log.elect(CONTROLLER);
        cluster.in_step(&handle).await;
        mirror.check_equal().await;

        rows.table().outage = Some(outage);
        cluster.change(1, 30).await;
        cluster.in_step(&handle).await;
        let outcome = handle.finalize(FinalizeOptions { despite_brokers: true, dry_run: false }).await.unwrap();
        assert!(matches!(outcome, FinalizationOutcome::Done(_)), "{outcome:?}");
        let status = mirror.reach_state(MirrorState::Retrying).await;
        assert!(status.last_error.is_some(), "{outage:?}: {status:?}");
        assert!(status.lag_records > Some(30), "{status:?}");
        assert!(mirror.handle.compare().await.is_err());

        rows.table().work.calls = 0;
        tokio::time::sleep(Duration::from_secs(100)).await;
        let attempts = rows.table().work.calls;
        assert!((2..20).contains(&attempts), "{outage:?}: {attempts} attempts");

        rows.table().outage = None;
        mirror.check_equal().await;
        end(handle, task).await;
    }
}

#[tokio::test(start_paused = true)]
async fn the_log_keeps_nothing_for_a_mirror_so_one_that_is_too_far_behind_gets_a_full_sync() {
    let cluster = born_in_kraft().await;
    let store = MemStore::new();
    let calls = Calls::new();
    let mirror = RunningMirror::start(&cluster, "log", PlainStore::new(&store, &calls));
    mirror.check_equal().await;
    cluster.change(4, 10).await;
    mirror.check_equal().await;

    store.lose_answers(1);
    cluster.change(2, 10).await;
    mirror.check_equal().await;
    assert_eq!(calls.count("full_sync"), 1, "it resumes while the log has the records");

    store.fail_batches(usize::MAX);
    cluster.change(3, 10).await;
    mirror.reach_state(MirrorState::Retrying).await;
    cluster.log.purge();
    store.fail_batches(0);
    mirror.check_equal().await;
    assert_eq!((calls.count("full_sync"), cluster.calls.count("hold")), (2, 0));
}

#[tokio::test(start_paused = true)]
async fn a_mirror_is_not_taken_for_another_logs_once_its_epoch_is_purged() {
    let cluster = born_in_kraft().await;
    let rows = MemoryRows::default();
    RunningMirror::start(&cluster, "log", rows.open()).check_equal().await;

    cluster.log.elect(CONTROLLER);
    cluster.change(2, 10).await;
    cluster.calls.begins_at.store(cluster.log.image().position().end_offset.0 - 1, Ordering::SeqCst);
    cluster.calls.epochs_purged.store(1, Ordering::SeqCst);
    RunningMirror::start(&cluster, "log", rows.open()).check_equal().await;
}

#[tokio::test(start_paused = true)]
async fn controllers_may_share_one_store_or_have_one_each() {
    for is_shared in [true, false] {
        let cluster = born_in_kraft().await;
        let first = MemoryRows::default();
        let tables = if is_shared { vec![first; 3] } else { vec![first, MemoryRows::default(), MemoryRows::default()] };
        for (term, member) in (2..).zip([0, 1, 2, 0, 1]) {
            cluster.log.elect(NodeId(3000 + member));
            let mirror = RunningMirror::start(&cluster, "log", tables[member as usize].open());
            cluster.change(term, 15).await;
            mirror.check_equal().await;
            // The next leader must write these.
            drop(mirror);
            cluster.change(100 + term, 5).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_deposed_leader_that_has_not_heard_of_it_writes_nothing() {
    let cluster = born_in_kraft().await;
    let rows = MemoryRows::default();
    let mut deposed = cluster.clone();
    deposed.calls = Calls::new();
    let old = RunningMirror::start(&deposed, "log", rows.open());
    old.check_equal().await;

    deposed.calls.news.send_replace(false);
    cluster.log.elect(NodeId(3001));
    let new = RunningMirror::start(&cluster, "log", rows.open());
    cluster.change(2, 10).await;
    new.check_equal().await;
    old.reach_state(MirrorState::Retrying).await;
    let before = rows.table().rows.clone();
    tokio::time::sleep(Duration::from_secs(60)).await;
    assert!(rows.table().rows == before);

    deposed.log.resign();
    deposed.calls.news.send_replace(true);
    assert_eq!(new.reach_state(MirrorState::Standby).await.lag_records, None);
}

#[tokio::test(start_paused = true)]
async fn rows_that_are_not_this_logs_are_refused_until_they_are_emptied() {
    let of_another_program = MemoryRows::default();
    of_another_program.table().rows.insert("users/1".to_owned(), b"alice".to_vec());
    let to_be_migrated = MemoryRows::default();
    to_be_migrated.open().fill(&zookeeper_content()).await.unwrap();
    // The same cluster, with the same epochs and offsets, before a rollback.
    let of_first_attempt = MemoryRows::default();
    RunningMirror::start(&born_in_kraft().await, "first", of_first_attempt.open()).check_equal().await;

    for (rows, case) in [
        (of_another_program, "of another program"),
        (to_be_migrated, "to be migrated"),
        (of_first_attempt, "of the first attempt"),
    ] {
        let before = rows.table().rows.clone();
        let mirror = RunningMirror::start(&born_in_kraft().await, "second", rows.open());
        assert!(mirror.reach_state(MirrorState::Refused).await.last_error.is_some(), "{case}");
        tokio::time::sleep(Duration::from_secs(60)).await;
        assert!(rows.table().rows == before, "{case}");

        rows.table().rows.clear();
        mirror.check_equal().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_store_without_a_record_of_its_log_is_refused_if_it_has_other_content() {
    let never_claimed = MemStore::holding(&zookeeper_content());
    let being_copied = MemStore::holding(&zookeeper_content());
    being_copied.claim(&metadata_core::contract::leadership(3000, 1), &ExpectedContent::Nothing).await.unwrap();
    let migrated = Cluster::new();
    migrated.migrated().await;

    for store in [never_claimed, being_copied, migrated.store] {
        let before = store.image();
        let calls = Calls::new();
        let mirror = RunningMirror::start(&born_in_kraft().await, "log", PlainStore::new(&store, &calls));
        mirror.reach_state(MirrorState::Refused).await;
        assert!(store.image().same_metadata(&before) && calls.count("full_sync") == 0);
    }
}

#[tokio::test(start_paused = true)]
async fn a_first_sync_that_was_interrupted_is_finished_by_the_next_leader() {
    let cluster = born_in_kraft().await;
    let rows = MemoryRows::default();
    rows.table().rows_per_batch_max = Some(4);
    rows.table().commits_until_outage = Some((4, Outage::Fails));
    RunningMirror::start(&cluster, "log", rows.open()).reach_state(MirrorState::Retrying).await;
    rows.table().outage = None;
    assert!(rows.table().rows.len() > 1 && rows.open().read_position().await.unwrap() == Position::START);
    let copy = rows.open().claim(&metadata_core::contract::leadership(1, 9), &ExpectedContent::Nothing).await;
    assert_eq!(copy.unwrap_err().kind(), ErrorKind::Invalid, "no migration may begin with half a mirror");

    cluster.log.elect(NodeId(3001));
    RunningMirror::start(&cluster, "log", rows.open()).check_equal().await;
}

#[tokio::test(start_paused = true)]
async fn each_mirror_has_its_own_divergence_and_emptying_it_repairs_it() {
    let cluster = born_in_kraft().await;
    let damaged_rows = MemoryRows::default();
    let damaged = RunningMirror::start(&cluster, "log", damaged_rows.open());
    let intact = RunningMirror::start(&cluster, "log", MemStore::new());
    damaged.check_equal().await;

    damaged_rows.table().rows.remove("feature/metadata.version");
    assert_eq!(damaged.handle.compare().await.unwrap().differences[0].entity, "feature/metadata.version");
    intact.check_equal().await;
    assert_eq!((damaged.handle.status().divergent, intact.handle.status().divergent), (Some(1), Some(0)));

    damaged_rows.table().rows.clear();
    damaged.reach(|status| status.divergent.is_none()).await;
    damaged.check_equal().await;
}

#[tokio::test(start_paused = true)]
async fn a_mirror_imports_nothing_into_the_log() {
    let cluster = born_in_kraft().await;
    let end = cluster.log.image().position();
    let calls = Calls::new();
    calls.shared.send_replace(Some([("1".to_owned(), "8".to_owned())].into()));
    RunningMirror::start(&cluster, "log", PlainStore::new(&MemStore::new(), &calls)).check_equal().await;

    calls.ahead.lock().push(ports::shared("1", Some("9")));
    let mirror = RunningMirror::start(&cluster, "log", PlainStore::new(&MemStore::new(), &calls));
    mirror.reach_state(MirrorState::Refused).await;
    assert_eq!(cluster.log.image().position(), end);
}

#[test]
fn a_store_that_brokers_depend_on_or_that_cannot_sync_is_no_mirror() {
    let plain = StoreCapability::new("memory");
    for (capability, expected) in
        [(plain.clone().with_brokers(true), ErrorKind::Invalid), (plain.with_full_sync(false), ErrorKind::Unsupported)]
    {
        let identity = QuorumIdentity { cluster_id: "cluster".to_owned(), log_id: "log".to_owned() };
        let quorum = Arc::new(FixedQuorum::new(identity, [CONTROLLER].into()));
        let built =
            Mirror::new("copy", Arc::new(MemLog::new()), quorum, Arc::new(MemStore::new().declaring(capability)));
        assert_eq!(built.err().map(|error| error.kind()), Some(expected));
    }
}
