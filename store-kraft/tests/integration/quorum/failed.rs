//! A controller in which one of its own tasks has failed.

use store_kraft::KraftLog;

use super::harness::{PATIENCE, Quorum, make_topics};

use metadata_core::log::MetadataLog as _;

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_one_of_whose_tasks_has_panicked_stops_and_another_leads() {
    let quorum = Quorum::of_three().await;
    let (leader, epoch) = quorum.leader().await;
    make_topics(&leader, epoch, 0..3).await;
    let failed = leader.options().node_id;
    let _attended = leader.attend("electing leaders", async { panic!("an unexpected broker") });
    let stopped = async {
        loop {
            match leader.wait_for_leadership(None).await {
                Ok(now) => drop(leader.wait_for_leadership(Some(now)).await),
                Err(error) => return error.to_string(),
            }
        }
    };
    let reason = tokio::time::timeout(PATIENCE, stopped).await.unwrap();
    assert!(reason.contains("electing leaders has failed"), "{reason}");
    let other = |log: &KraftLog| log.options().node_id != failed;
    let next = async {
        loop {
            for (_, log) in quorum.logs().filter(|(_, log)| other(log)) {
                if log.wait_for_leadership(None).await.is_ok_and(|now| now.active) {
                    return;
                }
            }
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(PATIENCE, next).await.unwrap();
}
