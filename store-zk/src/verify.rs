//! Compares everything under Kafka's roots with the image, without writing anything.

use std::collections::BTreeMap;
use std::sync::Arc;

use metadata_core::error::{Error, ErrorKind, Result};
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
use crate::chain::{actual_znodes, list_entities, without_held_back};
use crate::error::zk_error;
use crate::options::ZkStoreOptions;
use crate::read::{BulkReader, ReadCounters};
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
    let (claim_znodes, context) = read_context(session, options).await?;
    let projector = ImageProjector::new(image, &context);
    let import = ImportContext { secret: options.secret.clone(), metadata_version: image.metadata_version_or_lowest() };
    let reader = BulkReader::new(Arc::clone(session), Arc::clone(counters));

    let written_by_kafka =
        if options.quorum.identity().is_apache_kafka() { Some(image.metadata_version_or_lowest()) } else { None };
    let compare_context = CompareContext { written_by_kafka, ..CompareContext::from(&context) };
    let mut comparer = ZnodeComparer::new(compare_context, differences_max);
    for kind in EntityKind::ALL.into_iter().filter(|kind| *kind != EntityKind::Containers) {
        let entities = list_entities(&reader, &projector, kind).await?;
        compare_entities(&mut comparer, &reader, image, &context, &import, &entities).await?;
    }

    // The rest: containers, and znodes that belong to no entity.
    let roots = ROOTS.iter().map(|root| (*root).to_owned()).collect();
    let is_left_over =
        |path: &str| matches!(ProjectedEntity::from_path(path), None | Some(ProjectedEntity::Containers));
    let rest = reader.walk(roots, is_left_over).await?;
    // `walk` returns every root, and this one was compared above as an entity.
    let rest = rest.into_iter().filter(|(path, _)| path != path::PRODUCER_IDS).collect();
    compare_one(&mut comparer, projector.expected(&ProjectedEntity::Containers), rest);

    let (mut comparison, warning) = comparer.finish();
    if let Some(warning) = warning {
        tracing::warn!("{warning}");
    }

    if claim_znodes.is_marked_restored() {
        // A restore counts as a difference even if no setting differs, so that the operator learns of it before
        // the migration is finalized.
        comparison.families.entry(ZnodeFamily::Migration.to_string()).or_default().divergent += 1;
        comparison.differences.truncate(differences_max.saturating_sub(1));
        comparison.differences.push(EntityDifference {
            entity: path::MIGRATION.to_owned(),
            expected: Some("every write that ZooKeeper has confirmed".to_owned()),
            actual: Some("an older state: ZooKeeper went back in time".to_owned()),
        });
    }

    comparison.differences.sort_by(|one, other| one.entity.cmp(&other.entity));
    comparison.ignored_requests = read_admin_requests(&reader).await?.iter().map(ToolRequest::path).collect();
    Ok(comparison)
}

/// Reads the znodes of the claim, and derives from them how an image is projected onto this ZooKeeper.
pub(crate) async fn read_context(
    session: &Arc<dyn ZkSession>,
    options: &ZkStoreOptions,
) -> Result<(ClaimZnodes, ProjectionContext)> {
    // Sync first, so that a lagging ZooKeeper server does not look like a divergence.
    session.sync("/").await.map_err(|error| zk_error("sync before the comparison", error))?;
    let observed = observe(session).await?;
    let claimed = observed.controller_epoch.ok_or_else(|| {
        Error::not_applied(ErrorKind::Invalid, "there is no /controller_epoch: this is not a Kafka cluster's ZooKeeper")
    })?;
    let context = ProjectionContext {
        zk_epoch: claimed.epoch,
        secret: options.secret.clone(),
        secure: options.secure,
        notify: false,
        settings: observed.settings().unwrap_or_else(|| options.settings()),
    };
    Ok((observed, context))
}

pub(crate) async fn compare_entities(
    comparer: &mut ZnodeComparer,
    reader: &BulkReader,
    image: &MetadataImage,
    context: &ProjectionContext,
    import: &ImportContext,
    entities: &[ProjectedEntity],
) -> Result<()> {
    let projector = ImageProjector::new(image, context);
    for chunk in entities.chunks(ENTITIES_PER_CHUNK) {
        let mut actual = actual_znodes(reader, chunk).await?;
        for entity in chunk {
            let mut expected = projector.expected(entity);
            let mut found = actual.remove(entity).unwrap_or_default();
            if let ProjectedEntity::Topic(name) = entity
                && image.topics().id(name).is_some()
            {
                // A deletion mark is reported as an ignored request instead of a difference, because no sync removes
                // it.
                found.remove(&path::pending_deletion(name));
            }
            if context.settings == SettingsAuthority::InZooKeeper {
                remove_leftovers_of_brokers(entity, image, &mut expected, &mut found);
                // Settings that the log can't hold were left out on purpose, so they are not differences.
                found = without_held_back(&projector, entity, found, image, import);
            }
            compare_one(comparer, expected, found);
        }
    }
    Ok(())
}

/// Excludes from the comparison the harmless znodes that brokers leave behind when they write settings.
fn remove_leftovers_of_brokers(
    entity: &ProjectedEntity,
    image: &MetadataImage,
    expected: &mut Vec<ExpectedZnode>,
    found: &mut BTreeMap<String, Znode>,
) {
    match entity {
        ProjectedEntity::Topic(name) if image.topics().id(name).is_none() => {
            // Configs without a topic are left where they are, and have no effect.
            found.retain(|path, _| !ZnodeKind::of(path).is_setting());
        }
        ProjectedEntity::User(user) => {
            // Brokers may leave this parent behind with the last quota. Only its children have a meaning.
            let clients = path::user_clients(user);
            expected.retain(|znode| *znode.path != *clients);
            found.remove(&clients);
        }
        _ => {}
    }
}

/// Compares the expected znodes of one entity with those that were found, including any that should not exist.
pub(crate) fn compare_one(
    comparer: &mut ZnodeComparer,
    expected: Vec<ExpectedZnode>,
    mut found: BTreeMap<String, Znode>,
) {
    for node in &expected {
        let actual = found.remove(&*node.path);
        comparer.compare_znode(&node.path, Some(node), actual.as_ref());
    }
    for (path, znode) in &found {
        comparer.compare_znode(path, None, Some(znode));
    }
}
