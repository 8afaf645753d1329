//! Collects the steps of a plan.

use std::sync::Arc;

use bytes::Bytes;
use metadata_core::store::UnrepresentableEntity;

use super::{PADDING_MAX, PlannedOp, ProjectedEntity, ProjectionContext, ProjectionPlan, ZnodeLifetime, ZnodeOp};
use crate::znode::access::access_for;
use crate::znode::notification::ChangeNotification;
use crate::znode::path::ZnodeKind;

pub(super) struct OpPlanner<'c> {
    pub(super) context: &'c ProjectionContext,
    plan: ProjectionPlan,
}

impl<'c> OpPlanner<'c> {
    pub(super) fn new(context: &'c ProjectionContext) -> Self {
        Self { context, plan: ProjectionPlan::default() }
    }

    /// How many operations there are so far.
    pub(super) fn len(&self) -> usize {
        self.plan.ops.len()
    }

    pub(super) fn finish(self) -> ProjectionPlan {
        self.plan
    }

    fn push(&mut self, entity: &ProjectedEntity, op: ZnodeOp) {
        self.plan.ops.push(PlannedOp { entity: entity.clone(), op });
    }

    pub(super) fn create(&mut self, entity: &ProjectedEntity, path: impl Into<Arc<str>>, data: Option<Bytes>) {
        let path = path.into();
        let access = access_for(&path, self.context.secure);
        self.push(entity, ZnodeOp::Create { path, data, mode: ZnodeLifetime::Persistent, access });
    }

    pub(super) fn set(&mut self, entity: &ProjectedEntity, path: impl Into<Arc<str>>, data: Option<Bytes>) {
        self.push(entity, ZnodeOp::Set { path: path.into(), data });
    }

    pub(super) fn delete(&mut self, entity: &ProjectedEntity, path: impl Into<Arc<str>>) {
        self.push(entity, ZnodeOp::Delete { path: path.into() });
    }

    /// Sets the same data repeatedly until the znode's version, which is now `version`, is `epoch`. Returns the final
    /// version.
    pub(super) fn pad_version_to_epoch(
        &mut self,
        entity: &ProjectedEntity,
        path: &Arc<str>,
        data: &Bytes,
        version: i32,
        epoch: i32,
    ) -> i32 {
        let missing = u32::try_from(i64::from(epoch) - i64::from(version)).unwrap_or(0);
        if missing > PADDING_MAX {
            self.warn(format!(
                "{path} has version {version} and its partition epoch is {epoch}: the gap is too wide to close, so restart \
                 the brokers of this partition after a rollback"
            ));
            return version;
        }
        for _ in 0..missing {
            self.set(entity, Arc::clone(path), Some(data.clone()));
        }
        version.max(epoch)
    }

    /// Plans the change of one znode from `before` to `after`, where `None` means that it does not exist. If the two
    /// differ, the znode is created, set or deleted, and the brokers are notified.
    pub(super) fn replace<T: PartialEq>(
        &mut self,
        entity: &ProjectedEntity,
        path: &str,
        before: Option<&T>,
        after: Option<&T>,
        encode: impl FnOnce(&T) -> Bytes,
    ) {
        match (before, after) {
            (None, Some(after)) => self.create(entity, path, Some(encode(after))),
            (Some(before), Some(after)) if before != after => self.set(entity, path, Some(encode(after))),
            (Some(_), None) => self.delete(entity, path),
            _ => return,
        }
        self.notify(entity, path);
    }

    /// Notifies ZooKeeper-mode brokers that the znode at `path` changed, if there are any such brokers.
    pub(super) fn notify(&mut self, entity: &ProjectedEntity, path: &str) {
        if !self.context.notify {
            return;
        }
        if let Some(ChangeNotification { prefix, data }) = notification(path) {
            let access = access_for(prefix, self.context.secure);
            let mode = ZnodeLifetime::PersistentSequential;
            self.push(entity, ZnodeOp::Create { path: prefix.into(), data: Some(data), mode, access });
        }
    }

    pub(super) fn note_unrepresentable(&mut self, losses: impl IntoIterator<Item = UnrepresentableEntity>) {
        self.plan.unrepresentable.extend(losses);
    }

    pub(super) fn warn(&mut self, warning: String) {
        self.plan.warnings.push(warning);
    }
}

/// The notification for a change of the znode at `path`. Configs, quotas, credentials, access control entries and
/// tokens have one; topics and partitions reach brokers by requests.
pub fn notification(path: &str) -> Option<ChangeNotification> {
    match ZnodeKind::of(path) {
        ZnodeKind::TopicConfig(_)
        | ZnodeKind::BrokerConfig(_)
        | ZnodeKind::User(_)
        | ZnodeKind::UserClient(..)
        | ZnodeKind::Client(_)
        | ZnodeKind::Ip(_) => path.strip_prefix("/config/").map(ChangeNotification::config),
        ZnodeKind::Acl(pattern, resource, name) => Some(ChangeNotification::acl(pattern, resource, name)),
        ZnodeKind::Token(id) => Some(ChangeNotification::token(id)),
        _ => None,
    }
}

/// Reports something that ZooKeeper can't hold.
pub(super) fn unrepresentable_entity(
    entity: impl Into<String>,
    reason: impl std::fmt::Display,
) -> UnrepresentableEntity {
    UnrepresentableEntity { entity: entity.into(), reason: reason.to_string() }
}
