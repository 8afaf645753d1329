//! Compares ZooKeeper with the log of Kafka's own controllers, which may write to both meanwhile.

use std::time::Duration;

use control_protocol::VerifyReport;
use controller::control::ProgressReporter;
use controller::{ComparisonDetail, ComparisonTarget, compare as compare_with};
use diagnostics::Failure;
use metadata_core::store::MetadataStore as _;
use tokio::time::sleep;

use super::directory::KafkaDir;
use super::inspection::store;
use crate::cli::ZooKeeperTarget;

/// How often to compare, because ZooKeeper may be written meanwhile.
const ATTEMPTS_MAX: u32 = 10;
const PAUSE: Duration = Duration::from_millis(500);

/// Compares every znode with the log, at the position in `/migration`. Differences count only once two comparisons in a
/// row have found the same ones: Kafka updates the position after the znodes, so a change that is being written differs
/// for a moment.
///
/// # Errors
/// One of them can't be read, nothing was copied yet, or ZooKeeper kept changing.
pub async fn compare(
    dir: &KafkaDir,
    zookeeper: &ZooKeeperTarget,
    showing: ComparisonDetail,
    reporter: &ProgressReporter,
) -> Result<VerifyReport, Failure> {
    let full_log = dir.read(None).await?;
    let store = store(dir, &full_log.image, zookeeper);
    let mut last = None;
    for _ in 0..ATTEMPTS_MAX {
        let position = store.read_position().await.map_err(Failure::from)?;
        if position.last().is_none() {
            return Err(Failure::failed("there is nothing to compare with")
                .why("Kafka's controllers have copied nothing yet, according to /migration")
                .next("`zk2kraft status` shows what they are waiting for"));
        }
        let log = dir.read(Some(position.end_offset)).await?;
        let compared =
            ComparisonTarget { store: &store, connector: zookeeper.connector.as_ref(), settings: &zookeeper.settings };
        let report = compare_with(compared, &log.image, log.end.end_offset.0, showing, reporter).await?;
        if report.total.divergent == 0 || last.as_ref() == Some(&report.differences) {
            return Ok(report);
        }
        last = Some(report.differences);
        sleep(PAUSE).await;
    }
    Err(Failure::blocked("ZooKeeper kept changing while it was compared")
        .why(format!("in {ATTEMPTS_MAX} comparisons no two in a row found the same differences"))
        .next("run it again when there are few changes, or with Kafka's controllers stopped"))
}
