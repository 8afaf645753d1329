//! Changes settings that brokers write too, on behalf of a client of the controller. The change goes to ZooKeeper
//! first, on top of the current content there.
//!
//! 1. The znodes are read. If they differ from the log, nothing is written: the log takes over the difference and
//!    decides again.
//! 2. They are written, expecting the versions that were read, and brokers are notified.
//! 3. They are read again. If a broker has undone something meanwhile, it is written again; otherwise the change is
//!    complete.
//!
//! Step 3 is needed because a broker reads a whole znode, changes it, and writes it back without checking its version.
//! For example, a password that we have just removed may come back with a quota change. From 3.7 on, brokers check that
//! `/controller` has not changed since they read it. So each of our multis sets `/controller` to its present content,
//! which raises its version and makes such a write fail. For older brokers we pause before the last read.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use metadata_core::error::{Error, ErrorKind, Result};
use metadata_core::image::MetadataImage;
use metadata_core::record::VersionedRecord;
use zk_session::{CreateMode, ZkOp};
use znodes::project::{ImageProjector, ProjectedEntity, ProjectionContext, SettingsAuthority, notification, project};
use znodes::znode::config::ConfigZnode;
use znodes::znode::path::ZnodeKind;
use znodes::znode::{MalformedData, Znode, path};

use super::actor::{ChainActor, MultiContent};
use super::batch::OPS_PER_MULTI_MAX;
use super::difference::is_setting;
use super::edit::{ZnodeEdit, ZnodeRewrite};
use super::held_back::{self, ZnodesByPath};
use super::shared_settings::{SharedSettingsState, expected_settings};
use super::window::MultiFailure;
use crate::error::malformed;

/// How many times a change is written again because other clients write there too.
const ROUNDS_MAX: u32 = 50;

/// The pause before a change is read again, which gives a broker time to write back what it had read before the change.
/// With brokers of 3.9.2 a change was undone after 6 ms at most. With this pause, none of 170 changes was undone after
/// the second read.
const READ_AGAIN_AFTER: Duration = Duration::from_millis(5);

/// Where a change stands after a round.
enum RoundOutcome {
    /// ZooKeeper has the change.
    Applied,
    /// The change was sent, and must be checked.
    Sent,
    /// Nothing was sent, because the log lacks these records.
    Lacking(Vec<VersionedRecord>),
}

/// What a change does to a znode, and the log's content for it before and after.
struct PlannedEdit {
    edit: ZnodeEdit,
    before: Option<Bytes>,
    after: Option<Bytes>,
}

/// A change, by path.
type PlannedEdits = BTreeMap<String, PlannedEdit>;

/// The current content of the paths that were read.
type CurrentZnodes = BTreeMap<String, Option<Znode>>;

impl ChainActor {
    /// Changes the settings from `before` to `after`, and returns no records. If ZooKeeper differs from `before` in
    /// those settings, writes nothing, and returns the records that the log lacks.
    pub(super) async fn change(
        &mut self,
        before: &MetadataImage,
        after: &MetadataImage,
    ) -> Result<Vec<VersionedRecord>> {
        let edits = self.edits(before, after)?;
        // Whether parts of the change may be in ZooKeeper.
        let mut sent = false;
        let unknown_if_sent =
            |error: Error, sent| if sent { Error::unknown(error.kind(), error.to_string()) } else { error };
        for _ in 0..ROUNDS_MAX {
            self.settle_at(before).await.map_err(|error| unknown_if_sent(error, sent))?;
            match self.run_round(before, &edits, &mut sent).await {
                Ok(RoundOutcome::Applied) => return Ok(Vec::new()),
                Ok(RoundOutcome::Lacking(records)) => return Ok(records),
                Ok(RoundOutcome::Sent) => tokio::time::sleep(READ_AGAIN_AFTER).await,
                Err(error) => match self.classify_read_failure(&error) {
                    Some(failure) => self.settle(failure).await,
                    None => return Err(unknown_if_sent(error, sent)),
                },
            }
        }
        let message =
            format!("brokers have undone a change {ROUNDS_MAX} times, because they keep writing the same znode");
        // Only this change fails; the chain goes on.
        Err(Error::unknown(ErrorKind::Invalid, message))
    }

    /// Which znodes must change, and how.
    fn edits(&self, before: &MetadataImage, after: &MetadataImage) -> Result<PlannedEdits> {
        let context = ProjectionContext { settings: SettingsAuthority::FromTheLog, ..self.context(false) };
        let plan = project(before, after, &context);
        let old = ImageProjector::new(before, &context);
        let new = ImageProjector::new(after, &context);
        if let Some(entity) = plan.withheld.iter().find(|entity| old.passwords(entity) != new.passwords(entity)) {
            let message =
                format!("a password of {entity} can't be encrypted for ZooKeeper: password.encoder.secret is not set");
            return Err(Error::not_applied(ErrorKind::Invalid, message));
        }

        let settings = plan.ops.iter().filter(|planned| is_setting(planned.op.path()));
        let entities: BTreeSet<&ProjectedEntity> = settings.map(|planned| &planned.entity).collect();
        let mut edits = PlannedEdits::new();
        for entity in entities {
            let old_znodes = expected_settings(&old, entity);
            let new_znodes = expected_settings(&new, entity);
            for path in old_znodes.keys().chain(new_znodes.keys()).collect::<BTreeSet<_>>() {
                let content = |znodes: &ZnodesByPath| znodes.get(path).and_then(|znode| znode.data.clone());
                let before = content(&old_znodes);
                let after = content(&new_znodes);
                let edit = ZnodeEdit::between(&ZnodeKind::of(path), before.as_deref(), after.as_deref())
                    .map_err(malformed_at(path))?;
                edits.extend(edit.map(|edit| (path.clone(), PlannedEdit { edit, before, after })));
            }
        }
        Ok(edits)
    }

    /// Reads the znodes of the change, and writes those that don't have it yet. Sets `sent` once any part of the change
    /// may be in ZooKeeper.
    async fn run_round(
        &mut self,
        before: &MetadataImage,
        edits: &PlannedEdits,
        sent: &mut bool,
    ) -> Result<RoundOutcome> {
        let paths: BTreeSet<String> =
            edits.keys().flat_map(|path| parents(path).into_iter().chain([path.clone()])).collect();
        let paths: Vec<String> = paths.into_iter().chain([path::CONTROLLER.to_owned()]).collect();
        if *sent && let Err(failure) = self.window.barrier().await {
            // Without the barrier, the server that answers the read may not yet have a broker's write that undid the
            // change.
            self.settle(failure).await;
            return Ok(RoundOutcome::Sent);
        }

        let found = self.reader().nodes(paths.clone()).await?;
        let found: CurrentZnodes = paths.into_iter().zip(found).collect();
        if !*sent && !self.is_restored() {
            let lacking = self.records_missing_from_log(before, edits, &found);
            if !lacking.is_empty() {
                return Ok(RoundOutcome::Lacking(lacking));
            }
        }

        let groups = self.rewrites(edits, &found, *sent)?;
        if groups.is_empty() {
            return Ok(RoundOutcome::Applied);
        }

        // Each multi rewrites `/controller` unchanged, to fence brokers that are about to write back an older read.
        let mut controller = found.get(path::CONTROLLER).cloned().flatten();
        for ops in self.pack_into_multis(groups, controller.as_ref())? {
            let fence = controller.as_mut().map(|znode| {
                let fence = ZkOp::set_data(path::CONTROLLER, znode.data.clone().unwrap_or_default(), znode.version);
                znode.version = znode.version.next();
                fence
            });
            if !self.window.has_room() && !self.take_answer_in_order(sent).await? {
                return Ok(RoundOutcome::Sent);
            }
            let marker = self.window.confirmed().marker.clone();
            self.window.issue(
                marker,
                fence.into_iter().chain(ops).collect(),
                MultiContent { indices: Vec::new(), last: false },
            );
        }

        // Wait for the remaining answers, up to the first failure.
        while !self.window.is_empty() && self.take_answer_in_order(sent).await? {}
        Ok(RoundOutcome::Sent)
    }

    /// Waits for the answer to the oldest multi, and returns whether it succeeded. Sets `sent` unless it is certain
    /// that nothing was applied. After a failure the window is empty, and the next round must read ZooKeeper to find
    /// out what is left to do.
    ///
    /// # Errors
    /// `Invalid`: ZooKeeper refuses to write a znode of the change because it belongs to another user. The chain goes
    /// on.
    async fn take_answer_in_order(&mut self, sent: &mut bool) -> Result<bool> {
        let failure = match self.window.wait_for_answer().await {
            Ok(_) => {
                self.connection_losses = 0;
                *sent = true;
                return Ok(true);
            }
            Err(failure) => failure,
        };

        if !matches!(failure, MultiFailure::ForeignWrite { .. } | MultiFailure::Refused(_)) {
            *sent = true;
            self.settle(failure).await;
            return Ok(false);
        }
        if self.window.drain().await.hole {
            *sent = true;
            self.reclaim().await;
        }

        let MultiFailure::Refused(refusal) = failure else { return Ok(false) };
        let message = format!("ZooKeeper refuses the change: {refusal}");
        if *sent {
            return Err(Error::unknown(ErrorKind::Invalid, message));
        }
        Err(Error::not_applied(ErrorKind::Invalid, message))
    }

    /// Whether a missing znode was lost rather than removed on purpose: brokers empty a znode of configs, and never
    /// delete it.
    fn is_lost(&self, path: &str) -> bool {
        let is_missing = |shared: &SharedSettingsState| {
            ProjectedEntity::from_path(path).is_some_and(|entity| shared.is_missing(&entity))
        };
        ZnodeKind::of(path).has_properties() || self.shared_settings.as_ref().is_some_and(is_missing)
    }

    /// The records that the log lacks, going by the current content of the znodes that the change touches.
    fn records_missing_from_log(
        &self,
        before: &MetadataImage,
        edits: &PlannedEdits,
        found: &CurrentZnodes,
    ) -> Vec<VersionedRecord> {
        let znode_in_log =
            |planned: &PlannedEdit| Some(Znode { data: Some(planned.before.clone()?), ..Znode::default() });
        let in_log: ZnodesByPath =
            edits.iter().filter_map(|(path, planned)| Some((path.clone(), znode_in_log(planned)?))).collect();
        let in_zookeeper = edits.keys().filter_map(|path| match found.get(path)? {
            Some(znode) => Some((path.clone(), znode.clone())),
            // The log keeps what ZooKeeper has lost.
            None if self.is_lost(path) => in_log.get(path).map(|znode| (path.clone(), znode.clone())),
            None => None,
        });
        held_back::diff_foreign_change(&in_log, &in_zookeeper.collect(), &in_log, before, &self.import_context(before))
            .records
    }

    /// The operations for each znode that doesn't have the change yet. Each group creates missing parents, writes the
    /// znode, and notifies the brokers.
    fn rewrites(&self, edits: &PlannedEdits, found: &CurrentZnodes, sent: bool) -> Result<Vec<Vec<ZkOp>>> {
        let acl = |path: &str| super::acl_of(path, self.options.secure);
        let mut groups = Vec::new();
        let mut created = BTreeSet::new();
        for (path, PlannedEdit { edit, before, after }) in edits {
            let current = found.get(path).and_then(Option::as_ref);
            // The three values are the znode in ZooKeeper, and the log's content for it before and after the change.
            let rewrite = match (current, before, after) {
                (None, Some(_), Some(after)) if self.is_lost(path) => Some(ZnodeRewrite::To(after.clone())),
                // A broker has removed the znode since this change was sent. The log will import that removal.
                (None, Some(_), _) if sent => None,
                _ => edit.plan_rewrite(current, self.options.secret.as_ref()).map_err(malformed_at(path))?,
            };
            let Some(rewrite) = rewrite else { continue };

            // A missing parent is created only once, in the first group that needs it.
            let must_create =
                |parent: &String| found.get(parent).is_none_or(Option::is_none) && created.insert(parent.clone());
            let missing_parents = parents(path).into_iter().filter(must_create).collect::<Vec<_>>();
            let mut ops: Vec<ZkOp> = missing_parents
                .into_iter()
                .map(|parent| {
                    let empty_data =
                        if is_setting(&parent) { ConfigZnode::default().encode() } else { Default::default() };
                    ZkOp::create(parent.as_str(), empty_data, acl(&parent))
                })
                .collect();

            let write = match (rewrite, current) {
                (ZnodeRewrite::To(data), Some(current)) => ZkOp::set_data(path.as_str(), data, current.version),
                (ZnodeRewrite::To(data), None) => {
                    // Children of this znode are written later, so they will find it.
                    created.insert(path.clone());
                    ZkOp::create(path.as_str(), data, acl(path))
                }
                (ZnodeRewrite::Delete, current) => ZkOp::delete(path.as_str(), current.map(|current| current.version)),
            };
            ops.push(write);
            ops.extend(self.notification_op(path));
            groups.push(ops);
        }
        Ok(groups)
    }

    /// The operation that notifies brokers of a change of the znode at `path`.
    pub(super) fn notification_op(&self, path: &str) -> Option<ZkOp> {
        notification(path).map(|notification| ZkOp::Create {
            path: notification.prefix.to_owned(),
            data: notification.data,
            acl: super::acl_of(notification.prefix, self.options.secure),
            mode: CreateMode::PersistentSequential,
        })
    }

    /// Packs as many groups into each multi as fit, and leaves room for the op that rewrites `/controller`.
    fn pack_into_multis(&self, groups: Vec<Vec<ZkOp>>, controller: Option<&Znode>) -> Result<Vec<Vec<ZkOp>>> {
        let chroot_length = self.window.session().chroot().len();
        let fence =
            controller.map(|znode| ZkOp::set_data(path::CONTROLLER, znode.data.clone().unwrap_or_default(), None));
        let fence_bytes = fence.map_or(0, |fence| fence.wire_size(chroot_length));
        let room = self.op_bytes_per_multi().saturating_sub(fence_bytes);
        let size_max = self.options.request_size_max.saturating_sub(self.multi_overhead_bytes() + fence_bytes);

        let mut multis: Vec<Vec<ZkOp>> = Vec::new();
        let mut bytes: usize = 0;
        for group in groups {
            let size: usize = group.iter().map(|op| op.wire_size(chroot_length)).sum();
            if size > size_max {
                let path = group.first().map_or("", ZkOp::path);
                let message = format!(
                    "{path} would be larger than ZooKeeper accepts in one request ({} bytes)",
                    self.options.request_size_max
                );
                return Err(Error::not_applied(ErrorKind::Invalid, message));
            }

            match multis.last_mut().filter(|last| last.len() + group.len() < OPS_PER_MULTI_MAX && bytes + size <= room)
            {
                Some(last) => {
                    last.extend(group);
                    bytes += size;
                }
                None => {
                    multis.push(group);
                    bytes = size;
                }
            }
        }
        Ok(multis)
    }
}

/// The parents that may have to be created before the znode at `path`. Containers are not included, because a full sync
/// has created them.
fn parents(path: &str) -> Vec<String> {
    match ZnodeKind::of(path) {
        ZnodeKind::UserClient(user, _) => vec![path::user(user), path::user_clients(user)],
        _ => Vec::new(),
    }
}

fn malformed_at(path: &str) -> impl Fn(MalformedData) -> Error {
    move |reason| malformed(reason.at(path))
}
