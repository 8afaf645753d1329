//! Compares every znode with an image, and shows what differs.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::time::Duration;

use control_protocol::{FamilyReport, VerifyReport, explain_store_error};
use diagnostics::Failure;
use metadata_core::id::ZkControllerEpoch;
use metadata_core::image::MetadataImage;
use metadata_core::log::MetadataLog;
use metadata_core::projection::StoreProjection as _;
use migration::{DualWritePause, MigrationHandle};
use store_zk::{RecheckOutcome, ZkStore};
use tokio::time::interval;
use zk_session::config::ZkSettings;
use zk_session::{ReadOutcome, ZkConnector, ZkRead};
use znodes::project::{ImageProjector, ProjectedEntity, ProjectionContext, SettingsAuthority};
use znodes::znode::path::{self, ZnodeKind};

use crate::control::ProgressReporter;
use crate::zookeeper_store::secret_of;

/// How many differences are kept in memory to be compared again. Any further ones count as divergent.
const RECHECKED_MAX: usize = 10_000;
/// How often a znode is compared again before it is reported as changing.
const RECHECKS_MAX: u32 = 10;
/// How often the progress of a comparison is reported.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(500);

/// What a comparison shows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ComparisonDetail {
    /// How many differences to list; all are counted.
    pub differences_max: usize,
    /// Whether to show passwords and keys in clear text.
    pub secrets: bool,
}

/// A ZooKeeper to compare with.
#[derive(Clone, Copy)]
pub struct ComparisonTarget<'a> {
    /// ZooKeeper as a store.
    pub store: &'a ZkStore,
    /// The connector with which single znodes are read.
    pub connector: &'a dyn ZkConnector,
    /// Its settings in the configuration.
    pub settings: &'a ZkSettings,
}

/// Compares everything under Kafka's roots with `image`, in a log that ends at `log_end_offset` (exclusive). Reads
/// only. Nothing may write to ZooKeeper meanwhile.
///
/// # Errors
/// ZooKeeper can't be read. A difference is not an error.
pub async fn compare(
    zookeeper: ComparisonTarget<'_>,
    image: &MetadataImage,
    log_end_offset: i64,
    detail: ComparisonDetail,
    reporter: &ProgressReporter,
) -> Result<VerifyReport, Failure> {
    let store = zookeeper.store;
    let read_before = store.read_totals().znodes;
    let mut comparing = store.compare(image, detail.differences_max);
    let mut tick = interval(PROGRESS_INTERVAL);
    let compared = loop {
        tokio::select! {
            compared = &mut comparing => break compared,
            _ = tick.tick() => {
                let read_so_far = store.read_totals().znodes.saturating_sub(read_before);
                reporter.report(read_so_far, Some(estimate_znode_count(image)), "znodes");
            }
        }
    };

    let compared = compared.map_err(|error| explain_store_error(error).while_doing("can't compare"))?;
    let context = projection_context(zookeeper.settings);
    let mut report = VerifyReport::of(compared, image, log_end_offset);
    let unrepresentable = ImageProjector::new(image, &context).unrepresentable();
    report.unrepresentable = unrepresentable.iter().map(|lost| format!("{}: {}", lost.entity, lost.reason)).collect();
    if detail.secrets && !report.differences.is_empty() {
        reveal_raw_znode_data(zookeeper.connector, image, context, &mut report).await?;
    }
    Ok(report)
}

/// Compares ZooKeeper with the log while dual-write runs. `pause` first imports into the log what brokers have written
/// to ZooKeeper, and then pauses dual-write. Brokers can't be paused, so if a znode that they write differs, it is
/// compared again.
pub(crate) async fn compare_during_dual_write<F: Future<Output = Result<DualWritePause, Failure>>>(
    zookeeper: ComparisonTarget<'_>,
    log: &dyn MetadataLog,
    migration: &MigrationHandle,
    pause: impl Fn() -> F,
    detail: ComparisonDetail,
    reporter: &ProgressReporter,
) -> Result<VerifyReport, Failure> {
    let paused = pause().await?;
    let everything = ComparisonDetail { differences_max: detail.differences_max.max(RECHECKED_MAX), ..detail };
    let log_end = log.image().position().end_offset.0;
    let mut report = compare(zookeeper, &paused.image, log_end, everything, reporter).await?;

    let mut undecided = Vec::new();
    if migration.watch().borrow().dual_write.shares_settings {
        let paths = report.differences.iter().map(|difference| &difference.path);
        undecided.extend(paths.filter(|path| is_written_by_brokers(path, &paused.image)).cloned());
    }
    drop(paused);

    let explain = |error| explain_store_error(error).while_doing("can't compare what brokers have changed meanwhile");
    for _ in 0..RECHECKS_MAX {
        if undecided.is_empty() {
            break;
        }
        let recheck = zookeeper.store.begin_recheck(std::mem::take(&mut undecided)).await.map_err(explain)?;
        let paused = pause().await?;
        for (path, outcome) in zookeeper.store.finish_recheck(recheck, &paused.image).await.map_err(explain)? {
            match outcome {
                RecheckOutcome::Equal => count_as_equal(&mut report, &path),
                RecheckOutcome::Different => {}
                RecheckOutcome::Changing => undecided.push(path),
            }
        }
    }

    for path in undecided {
        count_as_changing(&mut report, path);
    }
    report.differences.truncate(detail.differences_max);
    Ok(report)
}

/// Removes a difference from the report, because the znode turned out to be equal.
fn count_as_equal(report: &mut VerifyReport, path: &str) {
    report.differences.retain(|difference| difference.path != path);
    for counts in counts_of(report, path) {
        counts.divergent = counts.divergent.saturating_sub(1);
    }
}

/// Moves a difference to the report's list of changing znodes, which could not be compared.
fn count_as_changing(report: &mut VerifyReport, path: String) {
    report.differences.retain(|difference| difference.path != path);
    for counts in counts_of(report, &path) {
        counts.divergent = counts.divergent.saturating_sub(1);
        counts.compared = counts.compared.saturating_sub(1);
    }
    report.changing.push(path);
}

/// The two counters that include this znode: the one for its family, and the total.
fn counts_of<'a>(report: &'a mut VerifyReport, path: &str) -> impl Iterator<Item = &'a mut FamilyReport> + use<'a> {
    let family = report.families.get_mut(&ZnodeKind::of(path).family().to_string());
    family.into_iter().chain([&mut report.total])
}

/// Whether brokers in ZooKeeper mode write this znode themselves: a setting, or a part of a topic that the log lacks.
fn is_written_by_brokers(path: &str, image: &MetadataImage) -> bool {
    match ProjectedEntity::from_path(path) {
        Some(ProjectedEntity::Topic(name)) if image.topics().id(&name).is_none() => true,
        _ => ZnodeKind::of(path).is_setting(),
    }
}

/// About how many znodes will be read: topics and partitions are nearly all of them in any large cluster.
pub(crate) fn estimate_znode_count(image: &MetadataImage) -> u64 {
    let topics = image.topics().len() as u64;
    let partitions = image.topics().partition_count() as u64;
    // A topic has its own znode, `partitions` and its config. A partition has its own znode and `state`.
    3 * topics + 2 * partitions
}

/// The context in which an image is projected onto znodes for a comparison or a report, never for a write.
pub(crate) fn projection_context(settings: &ZkSettings) -> ProjectionContext {
    ProjectionContext {
        // A placeholder. Only `reveal_raw_znode_data` needs the real epoch, and reads it from ZooKeeper.
        zk_epoch: ZkControllerEpoch(0),
        secret: secret_of(settings),
        secure: settings.secure_acls,
        notify: false,
        settings: SettingsAuthority::FromTheLog,
    }
}

/// Replaces both sides of each listed difference by the data itself.
async fn reveal_raw_znode_data(
    connector: &dyn ZkConnector,
    image: &MetadataImage,
    mut context: ProjectionContext,
    report: &mut VerifyReport,
) -> Result<(), Failure> {
    let read_failure = |error| Failure::from(error).while_doing("can't read the znodes that differ");
    let session = connector.connect().await?;
    let mut reads = vec![ZkRead::Data(path::CONTROLLER_EPOCH.to_owned())];
    reads.extend(report.differences.iter().map(|difference| ZkRead::Data(difference.path.clone())));
    let mut outcomes = session.multi_read(reads).await.map_err(read_failure)?.into_iter();

    let mut next_text = || match outcomes.next() {
        Some(ReadOutcome::Data(node)) => Some(String::from_utf8_lossy(&node.data).into_owned()),
        _ => None,
    };
    let epoch = next_text().and_then(|text| text.parse().ok()).unwrap_or_default();
    context.zk_epoch = ZkControllerEpoch(epoch);

    let projector = ImageProjector::new(image, &context);
    // Neighboring differences often belong to the same entity, so each entity is projected only once.
    let mut expected: BTreeMap<String, Option<String>> = BTreeMap::new();
    for difference in &mut report.differences {
        difference.found = next_text();
        if !expected.contains_key(&difference.path)
            && let Some(entity) = ProjectedEntity::from_path(&difference.path)
        {
            expected.extend(projector.expected(&entity).into_iter().map(|znode| {
                let data = znode.data.as_deref().map(|data| String::from_utf8_lossy(data).into_owned());
                (znode.path.to_string(), Some(data.unwrap_or_default()))
            }));
        }
        difference.expected = expected.get(&difference.path).cloned().flatten();
    }

    if let Err(error) = session.close().await {
        tracing::debug!("the session was not closed: {error}");
    }
    Ok(())
}
