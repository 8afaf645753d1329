//! Waits for topic deletions that the brokers' own controller has begun. Only that controller knows which brokers still
//! have replicas, so a takeover lets it finish.
//!
//! | a topic is marked for deletion | then |
//! | --- | --- |
//! | before the order, and is gone within seconds | the takeover begins |
//! | before the order, and stays | the takeover is refused |
//! | between the order and the claim, and is not gone by then | the topic is copied, and the mark becomes an ignored request |
//!
//! No check can rule out the last row, because a client may delete a topic at any moment.
//!
//! Brokers with migration settings are taken over without an order. The claim then waits for every broker that has a
//! replica, even if that belongs to a marked topic.

use std::collections::BTreeSet;
use std::time::Duration;

use metadata_core::error::Result;
use store_zk::{ToolRequest, ZkStore};
use tokio::time::{Instant, sleep};

/// How long a deletion may take. It needs one answer from each broker with a replica.
const DELETED_WITHIN: Duration = Duration::from_secs(10);

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The topics that are marked for deletion now, and still are ten seconds later. Returns as soon as none is left.
///
/// # Errors
/// Those of [`ZkStore::read_admin_requests`].
pub async fn find_stuck_deletions(store: &ZkStore) -> Result<BTreeSet<String>> {
    let deadline = Instant::now() + DELETED_WITHIN;
    let mut stuck = list_marked_topics(store).await?;
    while !stuck.is_empty() && Instant::now() < deadline {
        sleep(POLL_INTERVAL).await;
        let still_marked = list_marked_topics(store).await?;
        stuck.retain(|topic| still_marked.contains(topic));
    }
    Ok(stuck)
}

async fn list_marked_topics(store: &ZkStore) -> Result<BTreeSet<String>> {
    let topics = store.read_admin_requests().await?.into_iter().filter_map(|request| match request {
        ToolRequest::DeleteTopic(topic) => Some(topic),
        _ => None,
    });
    Ok(topics.collect())
}
