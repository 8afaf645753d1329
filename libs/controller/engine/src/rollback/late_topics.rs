//! Repairs topics that brokers create while the controller role goes back to them, because those may get replicas on
//! our controllers. `ZkStore::repair_misplaced_topics` explains why.

use std::collections::BTreeSet;
use std::time::Duration;

use broker_registry::watched_czxid;
use metadata_core::id::NodeId;
use metadata_core::image::MetadataImage;
use metadata_core::rollback::ControllerRole as _;
use store_zk::ZkStore;
use tokio::time::{Instant, sleep, timeout_at};

/// The repair ends once no misplaced topic has appeared for this long after the elected broker has sent its metadata.
/// That gives each broker time to apply the metadata, and to finish creating a topic.
const QUIET_FOR: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The lower bound for both timeouts: that for the elected controller to start, and that for the repair to end.
const TIME_LIMIT_MIN: Duration = Duration::from_secs(10);

/// What was done about misplaced topics.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct TopicRepair {
    /// The topics whose replicas were moved to brokers.
    pub(super) topics: BTreeSet<String>,
    /// The broker that is the controller afterwards, because a repair may cause an election.
    pub(super) elected: Option<NodeId>,
}

/// Whether any broker runs without migration settings. Only such a broker can mistake a controller for a broker.
pub(super) fn has_brokers_without_migration_settings(image: &MetadataImage) -> bool {
    image.cluster().brokers().any(|(_, broker)| watched_czxid(broker.incarnation_id).is_some())
}

/// Repairs misplaced topics until no more can appear, for `time_limit` at most. `elected` is the broker that has
/// become the controller.
///
/// # Errors
/// What is left to do, as a sentence for the operator.
pub(super) async fn repair_late_topics(
    store: &ZkStore,
    image: &MetadataImage,
    elected: Option<NodeId>,
    time_limit: Duration,
) -> Result<TopicRepair, RepairError> {
    let mut repair = TopicRepair { topics: BTreeSet::new(), elected };
    let Some(elected) = elected else {
        return repair_once(store, image, &mut repair).await.map(|()| repair);
    };

    let time_limit = time_limit.max(TIME_LIMIT_MIN);
    wait_for_controller_start(store, elected, time_limit).await?;

    let began = Instant::now();
    let mut quiet_since = Instant::now();
    loop {
        match repair_once(store, image, &mut repair).await {
            Err(trouble) if began.elapsed() >= time_limit => return Err(trouble),
            Err(_) => quiet_since = Instant::now(),
            Ok(()) if quiet_since.elapsed() >= QUIET_FOR => return Ok(repair),
            Ok(()) => {}
        }
        sleep(POLL_INTERVAL).await;
    }
}

async fn wait_for_controller_start(store: &ZkStore, elected: NodeId, time_limit: Duration) -> Result<(), RepairError> {
    let deadline = Instant::now() + time_limit;
    let seconds = time_limit.as_secs();
    let reason = loop {
        match timeout_at(deadline, store.wait_for_controller_start()).await {
            Ok(Ok(())) => return Ok(()),
            Ok(Err(_)) if Instant::now() + POLL_INTERVAL < deadline => sleep(POLL_INTERVAL).await,
            Ok(Err(error)) => {
                break format!("it is not known whether broker {elected} has started as the controller ({error})");
            }
            Err(_) => {
                break format!("broker {elected} is the controller, but has not finished starting within {seconds} s");
            }
        }
    };
    Err(RepairError::new(format!(
        "{reason}; until it has, brokers may create topics with replicas on a controller of zk2kraft"
    )))
}

/// Makes one attempt at the repair, and adds its result to `repair`. Fails with what is left to do.
async fn repair_once(store: &ZkStore, image: &MetadataImage, repair: &mut TopicRepair) -> Result<(), RepairError> {
    let failed = |error| {
        RepairError(format!("new topics may have replicas on a controller, and could not be repaired: {error}"))
    };
    let misplaced = store.repair_misplaced_topics(image).await.map_err(failed)?;
    if !misplaced.is_empty() {
        let names = misplaced.join(", ");
        repair.topics.extend(misplaced);
        return Err(RepairError::new(format!(
            "brokers have just created these topics with replicas on a controller, and they can only be repaired while all \
             brokers run: {names}"
        )));
    }
    if !repair.topics.is_empty() {
        let elected = store.read_active_controller().await.map_err(failed)?.elected_broker();
        repair.elected = Some(elected.ok_or_else(|| RepairError::new("no broker has become the controller again"))?);
    }
    Ok(())
}

/// What is left to do, as a sentence for the operator.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub(super) struct RepairError(String);

impl RepairError {
    /// An error with this reason.
    pub(super) fn new(reason: impl std::fmt::Display) -> Self {
        Self(reason.to_string())
    }
}
