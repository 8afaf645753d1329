//! A follower that keeps running but misses so much that it needs a snapshot.

use std::sync::Arc;

use metadata_core::id::ZkControllerEpoch;
use metadata_core::leadership::ZkWatermark;
use metadata_core::log::MetadataLog as _;

use super::harness::{Quorum, make_topics, reaches};

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_that_was_cut_off_and_needs_a_snapshot_goes_on() {
    let quorum = Quorum::of_three().await;
    let (leader, epoch) = quorum.leader().await;
    let end = make_topics(&leader, epoch, 0..30).await;
    quorum.reaches(end).await;
    let away = quorum.logs().map(|(id, _)| id).find(|id| *id != leader.options().node_id).unwrap();
    let lagging = Arc::clone(quorum.log(away));

    quorum.isolate(away);
    let watermark = Some(ZkWatermark { epoch: ZkControllerEpoch(5), end_offset: end });
    leader.zookeeper_watermark().send_replace(watermark);
    leader.commit_watermark(end).await.unwrap();
    make_topics(&leader, epoch, 30..33).await;
    leader.take_snapshot().await.unwrap();
    make_topics(&leader, epoch, 33..36).await;
    // Raft's log is purged up to the snapshot before the newest, so the entries that the follower lacks are gone.
    leader.take_snapshot().await.unwrap();
    let end = make_topics(&leader, epoch, 36..136).await;
    quorum.join(away);
    reaches(&lagging, end).await;
    assert_eq!(*lagging.zookeeper_watermark().borrow(), watermark, "the snapshot has brought it");

    // The follower must be able to read its own log from here on, and to become the leader.
    let (leader, epoch) = quorum.leader().await;
    let end = make_topics(&leader, epoch, 200..260).await;
    reaches(&lagging, end).await;
    assert!(lagging.image().same_metadata(&leader.image()));
}
