//! Compares everything under Kafka's roots with the image, without writing anything.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use metadata_core::error::{Error, ErrorKind, Result};
use metadata_core::id::ZkControllerEpoch;
use metadata_core::image::MetadataImage;
use metadata_core::projection::{EntityDifference, StoreComparison};
use zk_session::ZkSession;
use znodes::compare::{CompareContext, ZnodeComparer};
use znodes::import::ImportContext;
use znodes::project::{
    EntityKind, ExpectedZnode, ImageProjector, ProjectedEntity, ProjectionContext, SettingsAuthority,
};
use znodes::znode::path::{ROOTS, ZnodeFamily, ZnodeKind};
use znodes::znode::{Znode, path};

use crate::chain::claim::{ClaimZnodes, observe};
use crate::chain::{actual_znodes, list_entities, read_settings, without_held_back};
use crate::error::zk_error;
use crate::read::{BulkReader, ReadCounters};
use crate::store::ZkStoreOptions;
use crate::tool_requests::{ToolRequest, read_admin_requests};

/// How many entities are compared together, which limits how much of the tree is in memory at a time.
const ENTITIES_PER_CHUNK: usize = 200;

pub(crate) async fn compare(
    session: &Arc<dyn ZkSession>,
    counters: &Arc<ReadCounters>,
    options: &ZkStoreOptions,
    image: &MetadataImage,
    differences_max: usize,
) -> Result<StoreComparison> {
    // Read behind everything that was acknowledged, because a follower that lags must not look like a divergence.
    session.sync("/").await.map_err(|error| zk_error("sync before the comparison", error))?;
    let observed = observe(session).await?;
    let context = context(options, &observed);
    let claimed = observed.controller_epoch.ok_or_else(|| {
        Error::not_applied(ErrorKind::Invalid, "there is no /controller_epoch: this is not a Kafka cluster's ZooKeeper")
    })?;
    let context = ProjectionContext { zk_epoch: claimed.epoch, ..context };
    let projector = ImageProjector::new(image, &context);
    let import = ImportContext { secret: options.secret.clone(), metadata_version: image.metadata_version_or_lowest() };
    let reader = BulkReader::new(Arc::clone(session), Arc::clone(counters));
    let written_by_kafka = options.quorum.identity().is_apache_kafka().then(|| image.metadata_version_or_lowest());
    let compared = CompareContext { written_by_kafka, ..CompareContext::from(&context) };
    let mut comparer = ZnodeComparer::new(compared, differences_max);
    for kind in EntityKind::ALL.into_iter().filter(|kind| *kind != EntityKind::Containers) {
        let entities = list_entities(&reader, &projector, kind).await?;
        for chunk in entities.chunks(ENTITIES_PER_CHUNK) {
            let mut actual = actual_znodes(&reader, chunk).await?;
            for entity in chunk {
                let mut found = actual.remove(entity).unwrap_or_default();
                if let ProjectedEntity::Topic(name) = entity
                    && image.topics().id(name).is_some()
                {
                    // It is listed among the requests, because no sync removes it.
                    found.remove(&path::pending_deletion(name));
                }
                if context.settings == SettingsAuthority::InZooKeeper {
                    if matches!(entity, ProjectedEntity::Topic(name) if image.topics().id(name).is_none()) {
                        // Configs without a topic are left where they are, and have no effect.
                        found.retain(|path, _| !ZnodeKind::of(path).is_setting());
                    }
                    found = without_held_back(&projector, entity, found, image, &import);
                }
                compare_one(&mut comparer, projector.expected(entity), found);
            }
        }
    }
    // The rest: containers, and znodes that belong to no entity.
    let rest = reader
        .walk(ROOTS.iter().map(|root| (*root).to_owned()).collect(), |path| {
            matches!(ProjectedEntity::from_path(path), None | Some(ProjectedEntity::Containers))
        })
        .await?;
    let rest = rest.into_iter().filter(|(path, _)| path != path::PRODUCER_IDS).collect();
    compare_one(&mut comparer, projector.expected(&ProjectedEntity::Containers), rest);
    let (mut comparison, warning) = comparer.finish();
    if let Some(warning) = warning {
        tracing::warn!("{warning}");
    }
    if observed.is_marked_restored() {
        // It counts even if no setting differs, so that the operator learns of it before the migration is finalized.
        comparison.families.entry(ZnodeFamily::Migration.to_string()).or_default().divergent += 1;
        comparison.differences.truncate(differences_max.saturating_sub(1));
        let (oracle, candidate) = ("what ZooKeeper has confirmed", "less: ZooKeeper went back in time");
        let (oracle, candidate) = (Some(oracle.to_owned()), Some(candidate.to_owned()));
        comparison.differences.push(EntityDifference {
            entity: path::MIGRATION.to_owned(),
            expected: oracle,
            actual: candidate,
        });
    }
    comparison.differences.sort_by(|one, other| one.entity.cmp(&other.entity));
    comparison.ignored_requests = read_admin_requests(&reader).await?.iter().map(ToolRequest::path).collect();
    Ok(comparison)
}

fn context(options: &ZkStoreOptions, observed: &ClaimZnodes) -> ProjectionContext {
    let (secret, secure) = (options.secret.clone(), options.secure);
    let settings = observed.settings().unwrap_or_else(|| options.settings());
    ProjectionContext { zk_epoch: ZkControllerEpoch::default(), secret, secure, notify: false, settings }
}

/// Returns which of these znodes contain settings that differ from the image.
pub(crate) async fn find_differing_settings(
    session: &Arc<dyn ZkSession>,
    counters: &Arc<ReadCounters>,
    options: &ZkStoreOptions,
    image: &MetadataImage,
    paths: &BTreeSet<String>,
) -> Result<BTreeSet<String>> {
    session.sync("/").await.map_err(|error| zk_error("sync before the comparison", error))?;
    let context = context(options, &observe(session).await?);
    let projector = ImageProjector::new(image, &context);
    let import = ImportContext { secret: options.secret.clone(), metadata_version: image.metadata_version_or_lowest() };
    let reader = BulkReader::new(Arc::clone(session), Arc::clone(counters));
    let entities: BTreeSet<ProjectedEntity> =
        paths.iter().filter_map(|path| ProjectedEntity::from_path(path)).collect();
    let entities: Vec<ProjectedEntity> = entities.into_iter().collect();
    let mut comparer = ZnodeComparer::new((&context).into(), usize::MAX);
    for chunk in entities.chunks(ENTITIES_PER_CHUNK) {
        let mut found = read_settings(&reader, chunk).await?;
        for entity in chunk {
            // Entities without any znode are missing in the result.
            let found = found.remove(entity).unwrap_or_default();
            let found = without_held_back(&projector, entity, found, image, &import);
            compare_one(&mut comparer, projector.settings(entity), found);
        }
    }
    let differ = comparer.finish().0.differences.into_iter().map(|difference| difference.entity);
    Ok(differ.filter(|path| paths.contains(path)).collect())
}

fn compare_one(comparer: &mut ZnodeComparer, expected: Vec<ExpectedZnode>, mut found: BTreeMap<String, Znode>) {
    for node in &expected {
        let candidate = found.remove(&*node.path);
        comparer.compare_znode(&node.path, Some(node), candidate.as_ref());
    }
    for (path, znode) in &found {
        comparer.compare_znode(path, None, Some(znode));
    }
}
