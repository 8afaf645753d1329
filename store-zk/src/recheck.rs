//! Compares znodes a second time, to find out whether a difference from the log is real, or only a broker's change that
//! the log has not imported yet.
//!
//! Dual-write can be paused, but brokers can't. So a recheck begins before the log takes over what they have written,
//! and finishes during the pause that follows:
//!
//! | the image agrees with | the znode was written in between | outcome |
//! | --- | --- | --- |
//! | the znode as it is now | either | equal |
//! | the znode as it was read for the log | either | equal |
//! | neither | no | different: the log would have imported it by now |
//! | neither | yes | changing: nothing is known |

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use metadata_core::error::Result;
use metadata_core::image::MetadataImage;
use parking_lot::Mutex;
use zk_session::ZkSession;
use znodes::compare::ZnodeComparer;
use znodes::import::ImportContext;
use znodes::project::{ImageProjector, ProjectedEntity};
use znodes::znode::path::ZnodeKind;

use crate::chain::without_held_back;
use crate::open_rechecks::{FollowedSettings, OpenRechecks};
use crate::options::ZkStoreOptions;
use crate::read::BulkReader;
use crate::verify::{compare_entities, compare_one, read_context};

/// What a recheck has found out about a znode.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[doc(hidden)]
pub enum RecheckOutcome {
    /// The log has what ZooKeeper had at some moment of the recheck.
    Equal,
    /// It differs, although it was not written during the recheck.
    Different,
    /// It could not be compared, because it was written during the recheck.
    Changing,
}

/// A recheck that has begun: see [`ZkStore::begin_recheck`](crate::ZkStore::begin_recheck).
#[doc(hidden)]
pub struct ZnodeRecheck {
    paths: Vec<String>,
    /// For each of `paths`, the zxid of its last write when the recheck began.
    last_writes: Vec<Option<i64>>,
    /// The settings of the paths' entities, as the write chain last read them for the log.
    followed: Arc<FollowedSettings>,
}

impl ZnodeRecheck {
    pub(crate) async fn begin(reader: &BulkReader, open: &OpenRechecks, paths: Vec<String>) -> Result<Self> {
        let entities = paths.iter().filter_map(|path| ProjectedEntity::from_path(path));
        let followed = Arc::new(Mutex::new(entities.map(|entity| (entity, None)).collect()));
        open.add(&followed);
        let last_writes = read_last_writes(reader, &paths).await?;
        Ok(Self { paths, last_writes, followed })
    }

    pub(crate) async fn finish(
        self,
        session: &Arc<dyn ZkSession>,
        reader: &BulkReader,
        options: &ZkStoreOptions,
        image: &MetadataImage,
    ) -> Result<BTreeMap<String, RecheckOutcome>> {
        let (_, context) = read_context(session, options).await?;
        let import =
            ImportContext { secret: options.secret.clone(), metadata_version: image.metadata_version_or_lowest() };
        let followed = std::mem::take(&mut *self.followed.lock());

        let entities: Vec<ProjectedEntity> = followed.keys().cloned().collect();
        let mut comparer = ZnodeComparer::new((&context).into(), usize::MAX);
        compare_entities(&mut comparer, reader, image, &context, &import, &entities).await?;
        let different_now = list_differing_paths(comparer);
        // Read the zxids after the comparison, so that they include every write that the comparison has seen.
        let last_writes_now = read_last_writes(reader, &self.paths).await?;

        let projector = ImageProjector::new(image, &context);
        let mut comparer = ZnodeComparer::new((&context).into(), usize::MAX);
        let mut read_for_log = BTreeSet::new();
        for (entity, settings) in followed {
            let Some(settings) = settings else { continue };
            let settings = without_held_back(&projector, &entity, settings, image, &import);
            compare_one(&mut comparer, projector.settings(&entity), settings);
            read_for_log.insert(entity);
        }
        let different_when_read = list_differing_paths(comparer);

        let mut outcomes = BTreeMap::new();
        for ((path, zxid_before), zxid_now) in self.paths.into_iter().zip(self.last_writes).zip(last_writes_now) {
            let Some(entity) = ProjectedEntity::from_path(&path) else {
                outcomes.insert(path, RecheckOutcome::Different);
                continue;
            };
            let was_read = ZnodeKind::of(&path).is_setting() && read_for_log.contains(&entity);
            let was_equal = was_read && !different_when_read.contains(&path);
            let outcome = if was_equal || !different_now.contains(&path) {
                RecheckOutcome::Equal
            } else if zxid_before == zxid_now {
                RecheckOutcome::Different
            } else {
                RecheckOutcome::Changing
            };
            outcomes.insert(path, outcome);
        }
        Ok(outcomes)
    }
}

/// The zxid of each znode's last write; `None` if it does not exist. A version would not do, because it starts again
/// when the znode is deleted and created.
async fn read_last_writes(reader: &BulkReader, paths: &[String]) -> Result<Vec<Option<i64>>> {
    let nodes = reader.nodes_with_stats(paths.to_vec()).await?;
    Ok(nodes.into_iter().map(|node| node.map(|node| node.stat.mzxid)).collect())
}

fn list_differing_paths(comparer: ZnodeComparer) -> BTreeSet<String> {
    let (comparison, _) = comparer.finish();
    comparison.differences.into_iter().map(|difference| difference.entity).collect()
}
