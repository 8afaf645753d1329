//! Watches over the topics that brokers create while the role goes back to them; `ZkStore::repair_misplaced_topics` says why.

use std::time::Duration;

use metadata_core::give_back::ControllerRole as _;
use metadata_core::image::MetadataImage;
use store_zk::ZkStore;
use tokio::time::{Instant, sleep};

use super::report::RollbackReport;

/// How long no misplaced topic may appear. ZooKeeper does not show when the brokers have heard from their new controller.
const QUIET_FOR: Duration = Duration::from_secs(2);
const POLL: Duration = Duration::from_millis(250);

/// Repairs such topics for `patience` at most, and adds to `report` what was done and what is left.
pub(super) async fn repair_late_topics(
    store: &ZkStore,
    image: &MetadataImage,
    patience: Duration,
    report: &mut RollbackReport,
) {
    let (began, quiet_for) = (Instant::now(), if report.wrote { QUIET_FOR } else { Duration::ZERO });
    let mut last_seen = began;
    loop {
        let left = store.repair_misplaced_topics(image).await;
        // The repair may have caused another election.
        if !report.repaired_topics.is_empty() {
            report.elected = store.governance().await.ok().and_then(|now| now.elected_broker()).map(|id| id.0);
        }
        let trouble = match left {
            Ok(topics) if topics.is_empty() && (report.elected.is_some() || report.repaired_topics.is_empty()) => None,
            Ok(topics) if topics.is_empty() => Some("no broker has become the controller again".to_owned()),
            Ok(topics) => {
                let trouble = format!(
                    "brokers have just created these topics with replicas on a controller, and they can only be repaired \
                     while all brokers run: {}",
                    topics.join(", ")
                );
                report.repaired_topics.extend(topics);
                Some(trouble)
            }
            Err(error) => Some(format!("it is not known whether new topics have replicas on a controller: {error}")),
        };
        let is_late = began.elapsed() >= patience;
        match trouble {
            Some(trouble) if is_late => {
                report.repaired_topics.clear();
                return report.troubles.push(trouble);
            }
            Some(_) => last_seen = Instant::now(),
            None if is_late || last_seen.elapsed() >= quiet_for => return,
            None => {}
        }
        sleep(POLL).await;
    }
}
