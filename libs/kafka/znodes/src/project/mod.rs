//! Converts an image to znodes. The conversion is pure, total and deterministic.
//!
//! - [`project`] plans one batch: the operations that take ZooKeeper from the image before to the image after.
//! - [`ImageProjector`] returns the tree of an image, as a whole or entity by entity; [`plan_sync`] plans the operations
//!   that make ZooKeeper's content equal to it.
//!
//! The operations of a plan and their order depend only on the two images, and on `notify` and `settings` of the
//! [`ProjectionContext`]. So a leader that continues a plan after a failover, under a new claim, arrives at the same
//! operations. The claimed epoch, the secret and the access mode only affect data. Raise [`PROJECTION_VERSION`]
//! whenever a change of this code gives other operations for the same images.
//!
//! What ZooKeeper can't hold is left out and reported ([`UnrepresentableEntity`]); it is never an error. The same applies to
//! what must not be written: without `password.encoder.secret` a config with passwords can't be written completely, and
//! stays as it is. A batch's plan still contains its operations, so that the others keep their indices, and marks them
//! as withheld ([`ProjectionPlan::withheld`]); a full sync leaves them out.
//!
//! # Normal forms
//!
//! Importing a projected tree gives the image in *normal* form: `import(project(image)) == normal(image)`. The
//! differences:
//!
//! - position, feature levels and registrations are not projected.
//! - log directories are `MIGRATING`; there are no eligible leader replicas.
//! - access control entries have ids derived from their content, and equal entries are one.
//! - a quota whose type in ZooKeeper is an integer, and whose value is within 1e-6 of one, has that value.
//! - a producer id of 0 or less counts as none.
//! - everything that was reported as unrepresentable is missing.
//!
//! Projecting an imported tree gives the tree in *canonical* form: `project(import(tree)) == canonical(tree)` for every
//! tree that a real Kafka cluster wrote. The differences:
//!
//! - data has the newest version and a fixed order of keys; unknown keys are removed.
//! - `controller_epoch` of each partition is the claimed one.
//! - topics that are being deleted are removed, and so is the request to delete them.
//! - each listed partition has its znodes; partitions that are not listed are removed.
//! - each topic has a config node, even if it is empty; config nodes of topics that don't exist are removed.
//! - config nodes of brokers, users, client ids and IP addresses without properties are removed; a user's node that
//!   is needed for its client ids has an empty config.
//! - access control resources without entries are removed; words that Kafka doesn't know are `Unknown`.
//! - passwords are encrypted with parameters derived from their content.
//! - quotas have the format that brokers write; keys that are not quotas are removed.
//! - the producer id block belongs to no broker and has 1000 ids, with the same last id.
//! - all containers exist.
//! - tokens without data are removed.

mod acls;
mod configs;
mod entity;
mod op;
mod planner;
mod projector;
mod quotas;
mod sync;
mod tokens;
mod topics;

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
pub use entity::{EntityKind, ProjectedEntity};
use metadata_core::id::ZkControllerEpoch;
use metadata_core::image::{MetadataFamily, MetadataImage};
use metadata_core::producer_ids::ReservedRange;
use metadata_core::store::UnrepresentableEntity;
pub use op::{OpReplacement, PathState, PlannedOp, ZnodeLifetime, ZnodeOp};
use planner::OpPlanner;
pub use planner::notification;
pub use projector::ImageProjector;
pub use sync::{SyncPlan, plan_sync};

use crate::compare::CompareContext;
pub use crate::expected_znode::ExpectedZnode;
use crate::znode::password::PasswordSecret;
use crate::znode::path;
use crate::znode::producer_ids::ProducerIdBlock;

/// The version of the planning code: a plan that was begun under another version is not continued.
pub const PROJECTION_VERSION: u32 = 2;

/// Who decides the settings in ZooKeeper: configs, quotas, credentials, access control entries, and delegation tokens.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum SettingsAuthority {
    /// The log decides, and plans write them.
    FromTheLog,
    /// ZooKeeper decides, because brokers write them there too. Plans leave them alone, except for configs that are
    /// created and deleted with their topic. See `docs/design/two-writers.md`.
    InZooKeeper,
}

impl SettingsAuthority {
    /// The projection version that is stored in the marker: twice [`PROJECTION_VERSION`], plus one for
    /// [`Self::InZooKeeper`]. The authority is part of it, because a controller that continues a plan must arrive at
    /// the same operations.
    pub const fn projection_version(self) -> u32 {
        match self {
            Self::FromTheLog => 2 * PROJECTION_VERSION,
            Self::InZooKeeper => 2 * PROJECTION_VERSION + 1,
        }
    }

    /// The reverse of [`Self::projection_version`]. `None` for a version below 4, which did not yet encode the
    /// authority.
    pub const fn from_projection_version(projection_version: u32) -> Option<Self> {
        match projection_version {
            0..4 => None,
            even if even.is_multiple_of(2) => Some(Self::FromTheLog),
            _ => Some(Self::InZooKeeper),
        }
    }
}

/// The most `setData` operations that may be used to raise the version of a partition's znode to its epoch; beyond that the plan
/// warns instead.
pub const PADDING_MAX: u32 = 10_000;

/// The context of a projection.
#[derive(Debug, Clone)]
pub struct ProjectionContext {
    /// The claimed ZooKeeper controller epoch, which is written into partition states. (Kafka writes the KRaft epoch
    /// there, so controllers refuse to change the partitions after a rollback: KAFKA-20488.)
    pub zk_epoch: ZkControllerEpoch,
    /// `password.encoder.*` of the brokers, if there is a secret. Without it, configs with passwords are not written.
    pub secret: Option<PasswordSecret>,
    /// `zookeeper.set.acl`: whether new znodes get restrictive access lists.
    pub secure: bool,
    /// Whether to create change notifications. Only ZooKeeper-mode brokers need them, read them and delete them.
    pub notify: bool,
    /// Who decides the settings in ZooKeeper.
    pub settings: SettingsAuthority,
}

impl From<&ProjectionContext> for CompareContext {
    fn from(context: &ProjectionContext) -> Self {
        Self { zk_epoch: context.zk_epoch, secret: context.secret.clone(), written_by_kafka: None }
    }
}

/// The operations in order, and what can't be written.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ProjectionPlan {
    /// The operations. After any prefix of them, every entity is either in its earlier state, in its later state, or in
    /// between in such a way that the remaining operations complete it.
    pub ops: Vec<PlannedOp>,
    /// Entities whose operations must not be sent, because their data is incomplete. The operations keep their indices.
    pub withheld: BTreeSet<ProjectedEntity>,
    /// The changes that ZooKeeper can't hold.
    pub unrepresentable: Vec<UnrepresentableEntity>,
    /// What an operator must know before going back to ZooKeeper, one sentence each.
    pub warnings: Vec<String>,
}

impl ProjectionPlan {
    /// The indices of the operations that must not be sent, each mapped to [`OpReplacement::Nothing`].
    pub fn withheld_ops(&self) -> BTreeMap<u32, OpReplacement> {
        let ops = (0u32..).zip(&self.ops);
        ops.filter(|(_, op)| self.withheld.contains(&op.entity))
            .map(|(index, _)| (index, OpReplacement::Nothing))
            .collect()
    }
}

/// Plans the change from one image to the next.
///
/// ZooKeeper must hold the projection of `before`. The cost grows with the number of changed entities, not with the
/// size of the images, with one exception: if an assignment changes, its whole topic is written.
pub fn project(before: &MetadataImage, after: &MetadataImage, context: &ProjectionContext) -> ProjectionPlan {
    let mut planner = OpPlanner::new(context);
    let writes_settings = context.settings == SettingsAuthority::FromTheLog;
    for family in MetadataFamily::ALL {
        match family {
            // Brokers and controllers register themselves, and ZooKeeper has no feature levels.
            MetadataFamily::Features | MetadataFamily::Registrations => {}
            MetadataFamily::Topics => topics::project(before, after, &mut planner),
            MetadataFamily::Configs if writes_settings => configs::project(before, after, &mut planner),
            // `quotas::project` plans the credentials too, because a user's znode contains both.
            MetadataFamily::Quotas if writes_settings => quotas::project(before, after, &mut planner),
            MetadataFamily::Credentials => {}
            MetadataFamily::ProducerIds => project_producer_id(before, after, &mut planner),
            MetadataFamily::Acls if writes_settings => acls::project(before, after, &mut planner),
            MetadataFamily::Tokens if writes_settings => tokens::project(before, after, &mut planner),
            // ZooKeeper decides these.
            MetadataFamily::Configs | MetadataFamily::Quotas | MetadataFamily::Acls | MetadataFamily::Tokens => {}
        }
    }

    let mut plan = planner.finish();
    let touched: BTreeSet<&ProjectedEntity> = plan.ops.iter().map(|op| &op.entity).collect();
    for entity in touched {
        if let Some(reason) = configs::withholding_reason(after, entity, context) {
            plan.withheld.insert(entity.clone());
            plan.unrepresentable.push(reason);
        }
    }
    plan
}

fn project_producer_id(before: &MetadataImage, after: &MetadataImage, planner: &mut OpPlanner<'_>) {
    // Nothing is written while the log hands out ids from a reserved range, because ZooKeeper's counter is already
    // above that range, and brokers may have raised it further.
    if before.producer_id() != after.producer_id() && ReservedRange::containing(before.producer_id()).is_none() {
        planner.set(&ProjectedEntity::ProducerIds, path::PRODUCER_IDS, producer_id_block(after));
    }
}

/// The data of the producer id znode: a block that ends just before the image's next id, or at the end of the reserved
/// range that contains this id. `None` if no id was handed out.
fn producer_id_block(image: &MetadataImage) -> Option<Bytes> {
    let next = image.producer_id();
    let end_exclusive = match ReservedRange::containing(next) {
        Some(range) => range.end(),
        None => next?,
    };
    ProducerIdBlock::ending_before(end_exclusive).map(|block| block.encode())
}
