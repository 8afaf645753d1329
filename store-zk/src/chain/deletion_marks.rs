//! Renames each mark `/admin/delete_topics/T` to `/admin/delete_topics/T:ignored` as soon as it appears.
//!
//! We don't carry out such a request, so clients go on writing to the topic, or to a new one with its name. If a broker
//! later became the controller, it would delete their messages. That can happen without a rollback, for example after
//! `deleteall /controller`.
//!
//! The new name is not a valid topic name, so that broker only removes the znode (Kafka:
//! `TopicDeletionManager.resumeDeletions`). Until then the znode lets us report the request to the operator
//! ([`ToolRequest`](crate::ToolRequest)).
//!
//! These multis are fenced like all others, but don't set the marker, because a tool that keeps repeating its request
//! would then make every attempt at a rollback fail.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures::future::join_all;
use metadata_core::id::ZkVersion;
use tokio::task::JoinHandle;
use zk_session::{WatchEvent, ZkOp, ZkSession, watch_children};
use znodes::znode::path;
use znodes::znode::path::ZnodeKind;

/// How many renames are in flight. Each has a multi of its own, so that one that is refused holds up no other.
const IN_FLIGHT_MAX: usize = 100;

/// Marks with a longer name are not renamed, because a rename contains the name twice, and might not fit into a
/// request. No topic is affected, because a directory's name can't be longer than this. Kafka's limit of 249 would be
/// too low: old brokers accepted longer names, and such topics are migrated.
const NAME_LENGTH_MAX: usize = 255;

/// Renames marks until it is dropped, or its connection is lost.
pub(super) struct DeletionMarkWatch(JoinHandle<()>);

impl DeletionMarkWatch {
    /// Renames the existing marks, and then each new one. `fence` is the claim's version of `/controller_epoch`, and
    /// `secure` is `zookeeper.set.acl`.
    pub(super) fn start(session: Arc<dyn ZkSession>, fence: ZkVersion, secure: bool) -> Self {
        Self(tokio::spawn(rename_marks(session, fence, secure)))
    }
}

impl Drop for DeletionMarkWatch {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// Renames the marks whenever the children change. A failed rename is not retried, because the names are read again
/// after every change and on every new connection. A mark that remains, for example because it has children, is
/// reported to the operator as a `ToolRequest`.
async fn rename_marks(session: Arc<dyn ZkSession>, fence: ZkVersion, secure: bool) {
    while let Ok((names, change)) = watch_children(&session, path::PENDING_DELETIONS).await {
        for multis in plan_renames(&names, fence, secure).chunks(IN_FLIGHT_MAX) {
            let answers = join_all(multis.iter().map(|ops| session.multi(ops.clone()))).await;
            for error in answers.into_iter().filter_map(Result::err) {
                tracing::debug!(%error, "a mark for deletion may not have been renamed");
            }
        }
        if change.await == WatchEvent::Ended {
            break;
        }
    }
}

/// Plans one multi for each mark among these children. If the renamed znode exists from an earlier request, the mark is
/// only deleted.
fn plan_renames(names: &[String], fence: ZkVersion, secure: bool) -> Vec<Vec<ZkOp>> {
    let paths: BTreeSet<String> = names.iter().map(|name| path::pending_deletion(name)).collect();
    let plan_rename = |mark: &String| match ZnodeKind::of(mark) {
        ZnodeKind::PendingDeletion(topic) if topic.len() <= NAME_LENGTH_MAX => {
            let mut ops = vec![ZkOp::check(path::CONTROLLER_EPOCH, fence), ZkOp::delete(mark, None)];
            let ignored = path::ignored_deletion(topic);
            if !paths.contains(&ignored) {
                ops.push(ZkOp::create(&*ignored, "", super::acl_of(&ignored, secure)));
            }
            Some(ops)
        }
        _ => None,
    };
    paths.iter().filter_map(plan_rename).collect()
}
