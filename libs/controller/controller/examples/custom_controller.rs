//! A custom controller that moves a Kafka cluster out of ZooKeeper.
//!
//! ```text
//! cargo run --package zk2kraft-controller --example custom_controller -- [--unserved-brokers] HOST:PORT[/chroot]|FILE
//! ```
//!
//! FILE is a Kafka configuration file with `zookeeper.connect` and related settings. Encrypted passwords can be copied
//! only if it also has `password.encoder.secret`.
//!
//! The example stands for an application that has its own consensus: [`ApplicationLog`] is the metadata log that such an
//! application would replicate, and the migration only needs it to implement the port `MetadataLog`. The other side,
//! ZooKeeper, is this project's store. The example uses the crates as any dependent would.
//!
//! The log is kept in memory, so the migration can't be continued after the program has ended. A second run is refused,
//! because the marker in ZooKeeper shows that more was copied than its log holds. Do not point it at a cluster that you
//! need.

use std::error::Error as StdError;
use std::io::Write;
use std::path::Path;
use std::sync::Arc;

use migration::fencing::QuorumIdentity;
use migration::log::*;
use migration::metadata_core::id::{LeaderEpoch, PartitionEpoch, PartitionId, TopicId};
use migration::metadata_core::record::{PartitionRecord, TopicRecord};
use migration::metadata_core::uuid::Uuid;
use migration::{BrokerServiceKind, DriverState, Migration, MigrationHandle, MigrationOptions};
use parking_lot::{Mutex, MutexGuard};
use store_zk::{ZkConnection, ZkStore, ZkStoreOptions};
use tokio::sync::watch;

/// Our node id. No broker, past or present, may have the same one.
const CONTROLLER: NodeId = NodeId(3000);

/// This application has one member, which leads from the start. A real one gives each new leader a higher epoch, which
/// keeps a deposed leader from writing, here and in ZooKeeper.
const EPOCH: KRaftLeaderEpoch = KRaftLeaderEpoch(1);

/// The application's log. A real application puts its consensus here.
struct ApplicationLog {
    state: Mutex<LogState>,
    /// Wakes the readers that wait for more records.
    end: watch::Sender<Offset>,
}

#[derive(Default)]
struct LogState {
    /// What is committed. Its offsets have no gaps.
    batches: Vec<LogBatch>,
    /// The image at the end of each batch. Images share all that did not change, so this is cheap.
    images: Vec<MetadataImage>,
    /// The batches of the open transaction. Readers see them only once it is committed.
    open: Option<Vec<Vec<VersionedRecord>>>,
}

impl LogState {
    fn image(&self) -> MetadataImage {
        self.images.last().cloned().unwrap_or_default()
    }

    fn end(&self) -> Offset {
        self.image().position().end_offset
    }

    /// Commits all batches or none: they are replayed first, and rejected if a record contradicts the log.
    fn commit(&mut self, batches: Vec<Vec<VersionedRecord>>) -> Result<Position> {
        let mut loader = ImageLoader::new(self.image());
        let mut written = Vec::new();
        let mut base = self.end();
        for records in batches {
            let end = base.plus(i64::try_from(records.len()).unwrap_or(i64::MAX));
            // A real leader reads the clock here, once, and replicates the timestamp with the records.
            let timestamp = TimestampMs(end.0);
            loader.replay_batch(base, end, EPOCH, timestamp, &records).map_err(|error| {
                Error::not_applied(ErrorKind::Conflict, "a record contradicts the log").with_source(error)
            })?;
            let base_offset = base;
            let end_offset = end;
            let records = records.into();
            let batch = LogBatch { base_offset, end_offset, epoch: EPOCH, timestamp, records };
            written.push((batch, loader.image().clone()));
            base = end;
        }
        for (batch, image) in written {
            self.batches.push(batch);
            self.images.push(image);
        }
        Ok(self.image().position())
    }

    fn append(&mut self, append: AppendRequest) -> Result<Position> {
        // A caller that decided under another epoch decided on the basis of another log.
        if append.epoch != EPOCH {
            return Err(Error::not_applied(ErrorKind::ControllerFenced, "decided under another epoch"));
        }
        // The rules for any log: counts, offsets, and where Begin and End may appear.
        append.check()?;
        if append.expected.is_some_and(|expected| expected != self.end()) {
            return Err(Error::not_applied(ErrorKind::Conflict, "the log ends elsewhere"));
        }
        let gone = || Error::not_applied(ErrorKind::Conflict, "no such transaction is open; begin again");
        match append.txn {
            TransactionPart::None => self.commit(vec![append.records]),
            // A Begin discards a transaction that is still open, because its owner has abandoned it.
            TransactionPart::Begin => {
                self.open = Some(vec![append.records]);
                Ok(self.image().position())
            }
            TransactionPart::In => {
                self.open.as_mut().ok_or_else(gone)?.push(append.records);
                Ok(self.image().position())
            }
            TransactionPart::End { batches } => {
                let mut whole = self.open.take().ok_or_else(gone)?;
                whole.push(append.records);
                // If a batch was lost on the way, half a transaction must not be committed.
                if u32::try_from(whole.len()) != Ok(batches) {
                    return Err(gone());
                }
                self.commit(whole)
            }
        }
    }
}

impl ApplicationLog {
    fn new() -> Self {
        Self { state: Mutex::default(), end: watch::Sender::new(Offset::ZERO) }
    }

    fn state(&self) -> MutexGuard<'_, LogState> {
        self.state.lock()
    }
}

#[async_trait]
impl MetadataLog for ApplicationLog {
    async fn wait_for_leadership(&self, known: Option<LeaderAndEpoch>) -> Result<LeaderAndEpoch> {
        let now = LeaderAndEpoch { leader: Some(CONTROLLER), epoch: EPOCH, active: true };
        if known == Some(now) {
            // This returns when another member becomes the leader, which never happens here.
            std::future::pending::<()>().await;
        }
        Ok(now)
    }

    fn append(&self, append: AppendRequest) -> WriteReceipt {
        // With a consensus, the append is proposed here, in the order of the calls, and the receipt resolves once a
        // majority has it. If leadership is lost before that, the receipt resolves to `WriteOutcome::Unknown`.
        let appended = self.state().append(append);
        let end = self.state().end();
        self.end.send_replace(end);
        WriteReceipt::ready(appended)
    }

    async fn end(&self) -> Result<Position> {
        // With a consensus, first make sure that this member still leads.
        Ok(self.image().position())
    }

    fn extent(&self) -> LogExtent {
        // A store that is ahead of this, or has another epoch, belongs to another log. A log that can be copied lists
        // in `epochs` where each epoch began, so that two copies can be distinguished.
        LogExtent { epochs: vec![(EPOCH, Offset::ZERO)], end_offset: self.state().end(), ..LogExtent::default() }
    }

    async fn wait_for_commit(&self, end_offset: Offset) -> Result<Offset> {
        let mut end = self.end.subscribe();
        let reached = end.wait_for(|end| *end > end_offset).await;
        reached.map(|end| *end).map_err(|_| Error::not_applied(ErrorKind::Unavailable, "the log has stopped"))
    }

    async fn read(&self, from: Offset, records_max: usize) -> Result<Vec<LogBatch>> {
        let state = self.state();
        let mut read = Vec::new();
        let mut records = 0;
        for batch in state.batches.iter().filter(|batch| batch.base_offset >= from) {
            // At least one batch, however large.
            if !read.is_empty() && records >= records_max {
                break;
            }
            records += batch.records.len();
            read.push(batch.clone());
        }
        Ok(read)
    }

    async fn read_image_at_most(&self, end_offset: Offset) -> Result<Option<MetadataImage>> {
        let state = self.state();
        let old_enough = state.images.iter().rfind(|image| image.position().end_offset <= end_offset);
        Ok(Some(old_enough.cloned().unwrap_or_default()))
    }

    fn image(&self) -> MetadataImage {
        self.state().image()
    }

    fn hold(&self, _end_offset: Offset) {
        // This log never purges anything.
    }
}

/// A change as an application makes it: decided on an image, and appended only if the log still ends there.
async fn create_topic(log: &ApplicationLog, name: &str) -> Result<Position> {
    let image = log.image();
    // Fixed, to keep the example short; an application generates a random one.
    let topic_id = TopicId(Uuid::from_u64_pair(0x6375_7374_6f6d, 1));
    let topic = TopicRecord { name: name.to_owned(), topic_id, ..TopicRecord::default() };
    let replicas = vec![NodeId(1)];
    let partition = PartitionRecord {
        partition_id: PartitionId(0),
        topic_id,
        isr: replicas.clone(),
        leader: NodeId(1),
        replicas,
        leader_epoch: LeaderEpoch(0),
        partition_epoch: PartitionEpoch(0),
        ..PartitionRecord::default()
    };
    let records = vec![VersionedRecord::new(topic, 0), VersionedRecord::new(partition, 0)];
    let expected = Some(image.position().end_offset);
    log.append(AppendRequest { epoch: EPOCH, expected, txn: TransactionPart::None, records }).await
}

/// Waits until the migration is in dual-write and ZooKeeper has the log up to `end`. Gives up at the first obstacle:
/// the migration would keep retrying, but an example should not.
async fn wait_until_in_step(handle: &MigrationHandle, end: Position) -> std::result::Result<(), Box<dyn StdError>> {
    let mut status = handle.watch();
    let reached = status.wait_for(|status| {
        let has_all = status.store_position.is_some_and(|at| at.end_offset >= end.end_offset);
        (status.state == DriverState::DualWrite && has_all) || status.reason.is_some()
    });
    let reached = reached.await?.clone();
    match reached.reason {
        Some(reason) => Err(format!("{}: {reason}", reached.state).into()),
        None => Ok(()),
    }
}

/// Runs the whole example on the ZooKeeper at `place`, an address or a configuration file. `service` tells what serves
/// brokers in ZooKeeper mode. Output goes to `out`.
///
/// # Errors
/// The address is invalid, no server answers there, it holds no Kafka cluster, or the migration can't begin. The error
/// contains the reason and what to do.
pub(crate) async fn run(
    place: &str,
    service: BrokerServiceKind,
    out: &mut (dyn Write + Send),
) -> std::result::Result<(), Box<dyn StdError>> {
    // 1. Say where ZooKeeper is.
    let connection = if Path::new(place).is_file() {
        ZkConnection::from_file(place)?
    } else {
        ZkConnection::from_connect_string(place)?
    };

    // 2. Find out which cluster it is.
    let cluster_id = connection.read_cluster_id().await?;

    // The marker in ZooKeeper will name our log and the cluster. A quorum whose voters can change reports them itself.
    let quorum = QuorumIdentity { cluster_id: cluster_id.clone(), log_id: "log-of-the-example".to_owned() };
    let options = ZkStoreOptions::new(quorum, [CONTROLLER].into());

    // 3. Create the two sides.
    let log = Arc::new(ApplicationLog::new());
    let store = Arc::new(ZkStore::connect(&connection, options).await?);

    // 4. Run the migration as a task. With `BrokerServiceKind::None`, live brokers block it, because this program can't serve
    //    them.
    let mut options = MigrationOptions::new(&cluster_id);
    options.service = service;
    let (migration, handle) = Migration::builder(options, Arc::<ApplicationLog>::clone(&log), Arc::clone(&store))
        .sole_voter(CONTROLLER)
        .brokers(Box::new(store.broker_ids()), store)
        .build()?;
    let running = tokio::task::spawn(migration.run());
    let told = run_story(&log, &handle, &cluster_id, out).await;

    // 5. Stop. This releases nothing: the claim stays, and a log that outlives its process continues with it.
    handle.stop();
    running.await??;
    told
}

async fn run_story(
    log: &ApplicationLog,
    handle: &MigrationHandle,
    cluster_id: &str,
    out: &mut (dyn Write + Send),
) -> std::result::Result<(), Box<dyn StdError>> {
    wait_until_in_step(handle, Position::START).await?;
    let status = handle.watch().borrow().clone();
    writeln!(out, "cluster {cluster_id}: {}, {} records copied", status.state, status.copy.records)?;

    // From now on, changes are made in the log, and ZooKeeper follows.
    let end = create_topic(log, "made-by-a-custom-controller").await?;
    wait_until_in_step(handle, end).await?;
    let status = handle.watch().borrow().clone();
    let lag = status.lag_records().unwrap_or_default();
    writeln!(out, "log at {}, of which ZooKeeper is {lag} records behind; {}", status.log_end, status.log_state)?;
    Ok(())
}

#[tokio::main]
async fn main() -> std::result::Result<(), Box<dyn StdError>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let (place, service) = match arguments.iter().map(String::as_str).collect::<Vec<_>>().as_slice() {
        [place] if !place.starts_with('-') => ((*place).to_owned(), BrokerServiceKind::None),
        ["--unserved-brokers", place] => ((*place).to_owned(), BrokerServiceKind::UnservedAccepted),
        _ => return Err("usage: custom_controller [--unserved-brokers] HOST:PORT[/chroot]|FILE".into()),
    };
    run(&place, service, &mut std::io::stdout()).await
}
