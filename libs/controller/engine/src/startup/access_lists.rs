//! Reads the access list of every znode before the claim. This is not done when the controller starts, because with a
//! million partitions it would take too long.

use std::sync::Arc;
use std::time::Duration;

use checks::{CheckOccasion, ClusterFacts, FactSource, check_part, refuse};
use control_protocol::zookeeper_read_failure;
use diagnostics::Failure;
use kafka_wire::client::BrokerSettings;
use kafka_wire::client::keys::SET_ACL;
use metadata_core::error::{Error, ErrorKind, Result as StoreResult};
use metadata_core::id::KRaftLeaderEpoch;
use metadata_core::log::MetadataLog;
use parking_lot::Mutex;
use store_zk::access_lists::read_all_lists;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::timeout;
use zk_session::ZkConnector;
use zk_session::config::ZkSettings;

use super::start::{START_REFUSED, is_first_start};

/// How long a call waits for the access lists to be read, which is enough for a small cluster. For a larger one the
/// call fails and is repeated, so that `status` can show what the migration waits for.
const LISTS_WITHIN: Duration = Duration::from_secs(3);

/// Refuses a controller that could not write every znode, or would leave its own znodes open where the brokers' are
/// protected. Reads only.
///
/// # Errors
/// `Invalid`, with every reason and remedy; or ZooKeeper can't be read.
async fn check_lists(connector: &dyn ZkConnector, settings: &ZkSettings) -> StoreResult<()> {
    let describe_with_steps = |failure: &Failure| format!("{failure:#}");
    let access = read_all_lists(connector, &settings.client).await.map_err(|error| {
        let kind = error.kind();
        Error::not_applied(kind, describe_with_steps(&zookeeper_read_failure(error)))
    })?;
    let mut facts = ClusterFacts::default();
    facts.controllers.file = BrokerSettings::of([(SET_ACL, settings.secure_acls.to_string().as_str())]);
    facts.zookeeper.access_lists = access;
    refuse(&check_part(CheckOccasion::Takeover, &[FactSource::ZnodeAccess], &facts), START_REFUSED)
        .map_err(|failure| Error::not_applied(ErrorKind::Invalid, describe_with_steps(&failure)))
}

/// Runs [`check_lists`] for a cluster that is not migrated yet. The check starts when this controller becomes the
/// leader, and its result is valid for that epoch.
pub(crate) struct AccessListCheck {
    log: Arc<dyn MetadataLog>,
    connector: Arc<dyn ZkConnector>,
    settings: ZkSettings,
    reading: Mutex<Option<RunningCheck>>,
}

/// The result of the check; if it failed, the kind and text of the error.
type AccessListResult = Result<(), (ErrorKind, String)>;

/// A check in the background. It goes on while callers come and go, and is aborted when this is dropped.
struct RunningCheck {
    epoch: KRaftLeaderEpoch,
    found: watch::Receiver<Option<AccessListResult>>,
    /// The reported failure of this check, or of the one before it in the same leadership.
    failed: Option<(ErrorKind, String)>,
    /// Whether its failure was reported. The next call then starts a new check.
    is_over: bool,
    _task: JoinSet<()>,
}

impl AccessListCheck {
    pub(crate) fn new(log: Arc<dyn MetadataLog>, connector: Arc<dyn ZkConnector>, settings: ZkSettings) -> Self {
        Self { log, connector, settings, reading: Mutex::default() }
    }

    fn begin(&self, epoch: KRaftLeaderEpoch, failed: Option<(ErrorKind, String)>) -> RunningCheck {
        let connector = Arc::clone(&self.connector);
        let settings = self.settings.clone();
        let (sender, found) = watch::channel(None);
        let mut task = JoinSet::new();
        task.spawn(async move {
            let checked = check_lists(connector.as_ref(), &settings).await;
            sender.send_replace(Some(checked.map_err(|error| (error.kind(), error.to_string()))));
        });
        RunningCheck { epoch, found, failed, is_over: false, _task: task }
    }

    /// Whether there is something to migrate, and nothing is copied yet.
    pub(crate) fn is_due(&self) -> bool {
        is_first_start(&self.log.image(), &self.settings)
    }

    /// Returns once every list has been read in this epoch and all is well. The next call repeats a failed check.
    ///
    /// # Errors
    /// Those of [`check_lists`]; `Unavailable` while they are being read.
    pub(crate) async fn check(&self, epoch: KRaftLeaderEpoch) -> StoreResult<()> {
        if !self.is_due() {
            return Ok(());
        }

        // Join the check of this epoch, or begin a new one if there is none or its failure has been reported.
        let (mut result, earlier_failure) = {
            let mut slot = self.reading.lock();
            let check = match slot.take().filter(|check| check.epoch == epoch) {
                Some(check) if !check.is_over => slot.insert(check),
                previous => slot.insert(self.begin(epoch, previous.and_then(|previous| previous.failed))),
            };
            (check.found.clone(), check.failed.clone())
        };

        let waited = timeout(LISTS_WITHIN, result.wait_for(Option::is_some)).await;
        let (kind, message) = match waited.ok().and_then(Result::ok).and_then(|result| result.clone()) {
            Some(Ok(())) => return Ok(()),
            Some(Err(failed)) => {
                if let Some(check) = &mut *self.reading.lock() {
                    check.failed = Some(failed.clone());
                    check.is_over = true;
                }
                failed
            }
            // The check is still running.
            None => earlier_failure.unwrap_or_else(|| {
                let message = "the access lists of all znodes are being read: the takeover waits for that";
                (ErrorKind::Unavailable, message.to_owned())
            }),
        };
        Err(Error::not_applied(kind, message))
    }
}

#[cfg(test)]
mod tests {
    use kafka_config::Properties;
    use metadata_core::contract::MemLog;
    use zk_session::fake::FakeZooKeeper;
    use znodes::backup::ZkBackup;

    use super::*;

    const OPEN: &str = include_str!("../../../../kafka/znodes/testdata/captured/kafka-3.9.2.jsonl");
    const LOCKED: &str = include_str!("../../../../kafka/znodes/testdata/captured/kafka-3.9.2-secure.jsonl");

    /// The topic was created while brokers had `zookeeper.set.acl`, which is off again.
    #[tokio::test]
    async fn a_single_topic_that_is_locked_keeps_the_cluster_from_being_claimed_until_it_is_open() {
        let mut backup = ZkBackup::parse(OPEN).unwrap();
        let locked = ZkBackup::parse(LOCKED).unwrap().znodes["/brokers/topics"].acl.clone();
        let topic = backup.znodes.keys().find(|path| path.starts_with("/brokers/topics/")).unwrap().clone();
        let open = std::mem::replace(&mut backup.znodes.get_mut(&topic).unwrap().acl, locked);
        let connector_of = |backup: &ZkBackup| {
            Arc::new(FakeZooKeeper::holding(backup).connector().as_superuser()) as Arc<dyn ZkConnector>
        };
        let properties = Properties::parse("zookeeper.connect=z:1").unwrap();
        let settings = ZkSettings::from_properties(&properties, &|_| Ok(String::new())).unwrap();
        let log: Arc<dyn MetadataLog> = Arc::new(MemLog::new());
        let epoch = KRaftLeaderEpoch(1);
        let mut lists = AccessListCheck::new(log, connector_of(&backup), settings.clone());
        let refused = lists.check(epoch).await.unwrap_err();
        let words = refused.to_string();
        assert!(refused.kind() == ErrorKind::Invalid && words.contains(&topic), "{words}");
        assert!(words.contains("zookeeper.auth.sasl.file"), "it names the remedy: {words}");
        backup.znodes.get_mut(&topic).unwrap().acl = open;
        lists.connector = connector_of(&backup);
        lists.check(epoch).await.unwrap();
        lists.check(KRaftLeaderEpoch(2)).await.unwrap();
    }
}
