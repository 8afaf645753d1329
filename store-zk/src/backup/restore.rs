//! Restores parts of a backup.
//!
//! Missing znodes are created. Existing ones have changed since the backup, and stay as they are unless they are named
//! explicitly. The first row that matches applies:
//!
//! | znode | exists | missing |
//! | --- | --- | --- |
//! | an ephemeral znode, a notification, a request to the controller, `/controller`, `/migration` | left | left |
//! | the mark of a topic that is being deleted | left | created, unless the topic exists |
//! | `/controller_epoch` | set if it is lower | created |
//! | a partition, its state | left; set if its topic is replaced by one with another id | created if the existing topic has this partition on these brokers |
//! | the last block of producer ids | left | created |
//! | any other | set if it is named explicitly, otherwise left | created |
//!
//! Nothing is deleted, and existing znodes keep their access lists. A restored topic may still lose something, for
//! example newer partitions that are no longer listed: a warning says so.

use std::collections::BTreeSet;

use metadata_core::foreign_text::abbreviate_list;
use metadata_core::id::{PartitionId, ZkVersion};
use zk_session::{CreateMode, MULTI_FRAME_OVERHEAD, REQUEST_SIZE_MAX_DEFAULT, ZkError, ZkOp, ZkSession};
use znodes::backup::{BackupZnode, ZkBackup};
use znodes::znode::config::ConfigZnode;
use znodes::znode::controller::decode_epoch;
use znodes::znode::partition::PartitionState;
use znodes::znode::path::{CONTROLLER_EPOCH, ZnodeFamily, ZnodeKind, walk_order};
use znodes::znode::topic::TopicZnode;
use znodes::znode::{path, scram};

/// How many operations go into one request.
const OPS_PER_REQUEST: usize = 500;

/// How many things of one kind a warning names; the others are only counted.
const NAMED_MAX: usize = 5;

/// What is to be written, parents before their children.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RestorePlan {
    /// The operations. Each set expects the version that was read.
    pub ops: Vec<ZkOp>,
    /// One sentence for each thing that these operations discard, and one for the credentials and ACLs that they make
    /// valid again.
    pub warnings: Vec<String>,
    /// The requested znodes that are not restored, although they differ from the backup.
    pub left: Vec<SkippedZnode>,
}

/// A znode that stays as it is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SkippedZnode {
    /// The znode's path.
    pub path: String,
    /// Why it stays as it is.
    pub why: SkipReason,
}

/// Why a znode stays as it is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SkipReason {
    /// It exists. It is replaced only if it is named explicitly.
    AlreadyExists,
    /// It exists, and going back to an older value would do harm. This applies to a partition's state, the last block
    /// of producer ids, and the controller epoch.
    MustNotRegress,
    /// It was only valid at the time: it belonged to a session, or was a notification or a request to the controller.
    Transient,
    /// The existing topic doesn't have this partition, or has it on other brokers.
    TopicMismatch,
}

/// What to do with one znode.
enum RestoreStep {
    Write(ZkOp),
    /// It is already as it should be.
    Same,
    Leave(SkipReason),
}

/// Plans how to restore every znode at or below one of these paths, and the parents that they need. `present` is
/// ZooKeeper's current content.
pub fn plan_restore(backup: &ZkBackup, present: &ZkBackup, paths: &[String]) -> RestorePlan {
    let inputs = RestoreInputs { backup, present, named: paths };
    let mut plan = RestorePlan::default();
    let mut access_paths = Vec::new();
    let mut topic_replacements = Vec::new();
    for path in inputs.select_paths() {
        let Some(saved) = backup.znodes.get(path) else { continue };
        let op = match inputs.plan_step(path, saved) {
            RestoreStep::Write(op) => op,
            RestoreStep::Same => continue,
            RestoreStep::Leave(why) => {
                plan.left.push(SkippedZnode { path: path.to_owned(), why });
                continue;
            }
        };

        let existing = present.znodes.get(path);
        if let Some(existing) = existing
            && let ZnodeKind::Topic(topic) = ZnodeKind::of(path)
        {
            plan.warnings.extend(describe_losses(topic, saved, existing));
            topic_replacements.push(op);
            continue;
        }
        if existing.is_none() && gives_access(path, saved) {
            access_paths.push(path.to_owned());
        }
        plan.ops.push(op);
    }

    // Topics are replaced last, after the states of their partitions. If the restore is interrupted, the next one then
    // still sees that the topic ids differ, and replaces the remaining states.
    plan.ops.extend(topic_replacements);
    if !access_paths.is_empty() {
        plan.warnings.push(format!(
            "SCRAM credentials, ACLs or delegation tokens from the backup are valid again, including any that were revoked since then: {}",
            abbreviate_names(&access_paths)
        ));
    }
    plan
}

fn is_at_or_below(path: &str, root: &str) -> bool {
    root == "/" || path.strip_prefix(root).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

/// The backup, the current content, and the requested paths.
struct RestoreInputs<'a> {
    backup: &'a ZkBackup,
    present: &'a ZkBackup,
    named: &'a [String],
}

impl RestoreInputs<'_> {
    /// The paths at or below the requested ones and those that they need, parents before their children.
    fn select_paths(&self) -> Vec<&str> {
        let mut wanted = BTreeSet::new();
        for path in self.backup.znodes.keys() {
            if !self.named.iter().any(|root| is_at_or_below(path, root)) {
                continue;
            }
            wanted.insert(path.as_str());
            // The next controller ignores partitions that were written in a higher epoch than its own, so the epoch is
            // restored too.
            if ZnodeKind::of(path).family() == ZnodeFamily::PartitionStates {
                wanted.insert(CONTROLLER_EPOCH);
            }
            let parents = path.match_indices('/').filter_map(|(at, _)| path.get(..at));
            wanted.extend(parents.filter(|parent| !parent.is_empty() && !self.present.znodes.contains_key(*parent)));
        }

        let mut wanted: Vec<&str> = wanted.into_iter().collect();
        wanted.sort_by(|one, other| walk_order(one, other));
        wanted
    }

    /// Applies the table at the top of this file to one znode of the backup.
    fn plan_step(&self, path: &str, saved: &BackupZnode) -> RestoreStep {
        let kind = ZnodeKind::of(path);
        let present = self.present.znodes.get(path);
        if present.is_some_and(|present| present.data == saved.data) {
            return RestoreStep::Same;
        }

        let is_transient = match kind.family() {
            ZnodeFamily::Notifications
            | ZnodeFamily::BrokerEvents
            | ZnodeFamily::AdminRequests
            | ZnodeFamily::Migration => true,
            // Otherwise a topic that was created again under the same name would be deleted.
            ZnodeFamily::PendingDeletions => match kind {
                ZnodeKind::PendingDeletion(topic) => self.present.znodes.contains_key(&path::topic(topic)),
                _ => false,
            },
            // A KRaft controller's registration is permanent, and would keep the brokers from electing one.
            _ => saved.ephemeral || kind == ZnodeKind::Controller,
        };
        if is_transient {
            return RestoreStep::Leave(SkipReason::Transient);
        }

        let Some(present) = present else {
            return match kind {
                ZnodeKind::Partition(topic, partition) | ZnodeKind::PartitionState(topic, partition)
                    if !self.has_partition(topic, partition) =>
                {
                    RestoreStep::Leave(SkipReason::TopicMismatch)
                }
                _ => RestoreStep::Write(ZkOp::Create {
                    path: path.to_owned(),
                    data: saved.data.clone(),
                    acl: saved.acl.clone(),
                    mode: CreateMode::Persistent,
                }),
            };
        };

        let (must_overwrite, why) = match kind {
            ZnodeKind::ControllerEpoch => {
                (decode_epoch(&present.data).ok() < decode_epoch(&saved.data).ok(), SkipReason::MustNotRegress)
            }
            ZnodeKind::PartitionState(topic, _) => (self.replaces_topic_id(topic), SkipReason::MustNotRegress),
            ZnodeKind::ProducerIds => (false, SkipReason::MustNotRegress),
            _ => (self.is_named(path), SkipReason::AlreadyExists),
        };
        if must_overwrite {
            RestoreStep::Write(ZkOp::set_data(path, saved.data.clone(), ZkVersion(present.version)))
        } else {
            RestoreStep::Leave(why)
        }
    }

    fn is_named(&self, path: &str) -> bool {
        self.named.iter().any(|named| named == path)
    }

    /// A topic in the backup and in ZooKeeper, if the two differ and can be read.
    fn decode_changed_topic(&self, topic: &str) -> Option<(TopicZnode, TopicZnode)> {
        let path = path::topic(topic);
        let saved = self.backup.znodes.get(&path)?;
        let present = self.present.znodes.get(&path)?;
        if saved.data == present.data {
            return None;
        }
        let saved = TopicZnode::decode(&saved.data).ok()?;
        let present = TopicZnode::decode(&present.data).ok()?;
        Some((saved, present))
    }

    /// Whether an existing topic is replaced by one with another id. The states of its partitions are then replaced
    /// too.
    fn replaces_topic_id(&self, topic: &str) -> bool {
        self.is_named(&path::topic(topic))
            && self.decode_changed_topic(topic).is_some_and(|(saved, present)| has_different_id(&saved, &present))
    }

    /// Whether the restored topic can use the backup's state of this partition.
    fn has_partition(&self, topic: &str, partition: PartitionId) -> bool {
        if self.is_named(&path::topic(topic)) {
            return true;
        }
        let Some((saved, present)) = self.decode_changed_topic(topic) else { return true };
        if has_different_id(&saved, &present) {
            return false;
        }

        let Some(assigned) = present.partitions.get(&partition) else { return false };
        let state = self.backup.znodes.get(&path::partition_state(topic, partition));
        let in_sync = state.and_then(|state| PartitionState::decode(&state.data).ok()).map(|state| state.isr);
        in_sync.unwrap_or_default().iter().all(|broker| assigned.replicas.contains(broker))
    }
}

/// Whether two topics of the same name are different ones. An old tool may have removed the id.
fn has_different_id(saved: &TopicZnode, present: &TopicZnode) -> bool {
    saved.topic_id.is_some() && present.topic_id.is_some() && saved.topic_id != present.topic_id
}

/// What a topic loses when an older version of it is restored.
fn describe_losses(name: &str, saved: &BackupZnode, present: &BackupZnode) -> Vec<String> {
    let unknown =
        || vec![format!("topic {name} is replaced, and what it loses is unknown because its znode can't be read")];
    let Ok(saved) = TopicZnode::decode(&saved.data) else { return unknown() };
    let Ok(present) = TopicZnode::decode(&present.data) else { return unknown() };

    let mut losses = Vec::new();
    match (saved.topic_id, present.topic_id) {
        (Some(old), Some(id)) if old != id => losses.push(format!(
            "topic {name} loses its id {id} and gets {old} back: brokers won't serve the data that they have under {id}"
        )),
        (None, Some(id)) => losses.push(format!(
            "topic {name} loses its id {id}: the next controller assigns a new one, and brokers won't serve the data that they have under {id}"
        )),
        _ => {}
    }

    let mut gone = Vec::new();
    let mut moved = Vec::new();
    for (partition, assigned) in &present.partitions {
        match saved.partitions.get(partition) {
            None => gone.push(partition.to_string()),
            Some(old) if old.replicas.iter().any(|broker| !assigned.replicas.contains(broker)) => {
                moved.push(partition.to_string());
            }
            Some(_) => {}
        }
    }

    if !gone.is_empty() {
        losses.push(format!(
            "topic {name} loses the partitions that were added since the backup, with their messages: {}",
            abbreviate_names(&gone)
        ));
    }
    if !moved.is_empty() {
        losses.push(format!(
            "topic {name} moves back to former brokers, which may have none of its messages, for partitions: {}",
            abbreviate_names(&moved)
        ));
    }
    losses
}

/// Whether the znode gives a user access: an ACL, a delegation token or a SCRAM credential.
fn gives_access(path: &str, saved: &BackupZnode) -> bool {
    match ZnodeKind::of(path) {
        ZnodeKind::Acl(..) | ZnodeKind::Token(_) => true,
        ZnodeKind::User(_) => ConfigZnode::decode(Some(&saved.data))
            .is_ok_and(|ConfigZnode(config)| config.keys().any(|key| scram::mechanism_code(key).is_some())),
        _ => false,
    }
}

fn abbreviate_names(all: &[String]) -> String {
    abbreviate_list(all, NAMED_MAX, all.len())
}

impl RestorePlan {
    /// Writes the operations, a few hundred per request. If a request fails, the earlier ones stay applied, and a new
    /// plan continues from there.
    ///
    /// # Errors
    /// The znodes have changed since the plan was made, ZooKeeper refuses an operation, or no answer arrived.
    pub async fn carry_out(self, session: &dyn ZkSession) -> Result<(), ZkError> {
        let chroot_length = session.chroot().len();
        let mut request = Vec::new();
        let mut size = MULTI_FRAME_OVERHEAD;
        for op in self.ops {
            let op_size = op.wire_size(chroot_length);
            let is_full = request.len() == OPS_PER_REQUEST || size + op_size > REQUEST_SIZE_MAX_DEFAULT;
            if is_full && !request.is_empty() {
                session.multi(std::mem::take(&mut request)).await?;
                size = MULTI_FRAME_OVERHEAD;
            }
            size += op_size;
            request.push(op);
        }
        if request.is_empty() { Ok(()) } else { session.multi(request).await.map(drop) }
    }
}

#[cfg(test)]
mod tests {
    use zk_session::ZkAcl;
    use znodes::backup::BackupOrigin;
    use znodes::znode::path::PRODUCER_IDS;

    use super::*;

    fn backup(znodes: &[(&str, &str)]) -> ZkBackup {
        let znodes = znodes.iter().map(|(path, data)| {
            let znode = BackupZnode {
                data: (*data).to_owned().into(),
                version: 0,
                cversion: 0,
                czxid: None,
                ephemeral: false,
                acl: ZkAcl::world_all(),
            };
            ((*path).to_owned(), znode)
        });
        ZkBackup { origin: BackupOrigin::live("x"), znodes: znodes.collect() }
    }

    fn restoration(kept: &[(&str, &str)], present: &[(&str, &str)], paths: &[&str]) -> RestorePlan {
        plan_restore(&backup(kept), &backup(present), &paths.iter().map(|path| (*path).to_owned()).collect::<Vec<_>>())
    }

    const TOPIC: &str = "/brokers/topics/orders";
    const STATE: &str = "/brokers/topics/orders/partitions/0/state";
    const OLD: &str = r#"{"topic_id":"gDrDjVLST_OnSyGrvP0Y7A","partitions":{"0":[1]}}"#;
    const GROWN: &str = r#"{"topic_id":"gDrDjVLST_OnSyGrvP0Y7A","partitions":{"0":[1],"1":[1]}}"#;
    const MOVED: &str = r#"{"topic_id":"gDrDjVLST_OnSyGrvP0Y7A","partitions":{"0":[2]}}"#;
    const ANEW: &str = r#"{"topic_id":"AAAAAAAAAAAAAAAAAAAACQ","partitions":{"0":[1]}}"#;
    const WITHOUT_ID: &str = r#"{"partitions":{"0":[1]}}"#;
    const LED_BY_1: &str = r#"{"controller_epoch":1,"leader":1,"version":1,"leader_epoch":0,"isr":[1]}"#;

    /// What happens to one znode: `kept` is in the backup, `present` is in ZooKeeper.
    #[test]
    fn what_is_there_stays_unless_it_is_named_by_itself() {
        use SkipReason::{AlreadyExists, MustNotRegress, TopicMismatch, Transient};
        const MAKE: Result<&str, SkipReason> = Ok("make");
        const SET: Result<&str, SkipReason> = Ok("set");
        let same_topic = [(TOPIC, OLD)];
        let rows = [
            // Things that an operator may change.
            (TOPIC, OLD, &[(TOPIC, GROWN)][..], "/", Err(AlreadyExists)),
            (TOPIC, OLD, &[(TOPIC, GROWN)], "/brokers", Err(AlreadyExists)),
            (TOPIC, OLD, &[(TOPIC, GROWN)], TOPIC, SET),
            (TOPIC, OLD, &[], "/", MAKE),
            ("/config/topics/orders", "{}", &[("/config/topics/orders", "newer")], "/", Err(AlreadyExists)),
            (
                "/config/users/alice",
                "old password",
                &[("/config/users/alice", "new")],
                "/config/users",
                Err(AlreadyExists),
            ),
            ("/config/users/alice", "old password", &[("/config/users/alice", "new")], "/config/users/alice", SET),
            ("/kafka-acl/Topic/orders", "may", &[("/kafka-acl/Topic/orders", "may not")], "/", Err(AlreadyExists)),
            ("/kafka-acl/Topic/orders", "may", &[], "/", MAKE),
            ("/feature", "1", &[("/feature", "2")], "/", Err(AlreadyExists)),
            ("/consumers/g/offsets/t/0", "1", &[("/consumers/g/offsets/t/0", "2")], "/", Err(AlreadyExists)),
            // Things that an older version would break, even if they are named explicitly.
            (STATE, LED_BY_1, &[(TOPIC, OLD), (STATE, "newer")], STATE, Err(MustNotRegress)),
            (PRODUCER_IDS, "1", &[(PRODUCER_IDS, "2")], PRODUCER_IDS, Err(MustNotRegress)),
            (PRODUCER_IDS, "1", &[], "/", MAKE),
            (CONTROLLER_EPOCH, "5", &[(CONTROLLER_EPOCH, "6")], CONTROLLER_EPOCH, Err(MustNotRegress)),
            (CONTROLLER_EPOCH, "5", &[(CONTROLLER_EPOCH, "4")], "/", SET),
            // Things that were only valid at the time.
            ("/migration", "1", &[], "/migration", Err(Transient)),
            ("/config/changes/config_change_0000000001", "1", &[], "/", Err(Transient)),
            ("/admin/reassign_partitions", "1", &[], "/", Err(Transient)),
            ("/admin/delete_topics/orders", "", &same_topic, "/", Err(Transient)),
            ("/admin/delete_topics/orders", "", &[], "/", MAKE),
            // A lost state of an existing topic.
            (STATE, LED_BY_1, &same_topic, "/", MAKE),
            (STATE, LED_BY_1, &[(TOPIC, GROWN)], "/", MAKE),
            (STATE, LED_BY_1, &[(TOPIC, WITHOUT_ID)], "/", MAKE),
            (STATE, LED_BY_1, &[(TOPIC, MOVED)], "/", Err(TopicMismatch)),
            (STATE, LED_BY_1, &[(TOPIC, ANEW)], "/", Err(TopicMismatch)),
            (STATE, LED_BY_1, &[(TOPIC, ANEW)], TOPIC, MAKE),
            (STATE, LED_BY_1, &[(TOPIC, ANEW), (STATE, "its own")], TOPIC, SET),
            (STATE, LED_BY_1, &[(TOPIC, GROWN), (STATE, "newer")], TOPIC, Err(MustNotRegress)),
        ];
        for (path, kept, present, asked, expected) in rows {
            let kept = if path == STATE { vec![(TOPIC, OLD), (path, kept)] } else { vec![(path, kept)] };
            let plan = restoration(&kept, present, &[asked]);
            let written = plan.ops.iter().find(|op| op.path() == path).map(|op| match op {
                ZkOp::Create { .. } => "make",
                _ => "set",
            });
            let left = plan.left.iter().find(|left| left.path == path).map(|left| left.why);
            assert_eq!((written, left), (expected.ok(), expected.err()), "{path} of {present:?}, asked for {asked}");
        }
    }

    #[test]
    fn what_a_topic_loses_is_said() {
        for (kept, present, parts) in [
            (OLD, GROWN, &["loses the partitions that were added since the backup, with their messages: 1"][..]),
            (OLD, MOVED, &["back to former brokers, which may have none of its messages, for partitions: 0"]),
            (OLD, ANEW, &["loses its id AAAAAAAAAAAAAAAAAAAACQ and gets gDrDjVLST_OnSyGrvP0Y7A back"]),
            (WITHOUT_ID, MOVED, &["loses its id gDrDjVLST_OnSyGrvP0Y7A: the next controller", "former brokers"]),
            (OLD, "{", &["what it loses is unknown"]),
            (GROWN, OLD, &[]),
            (OLD, WITHOUT_ID, &[]),
        ] {
            let said = restoration(&[(TOPIC, kept)], &[(TOPIC, present)], &[TOPIC]).warnings;
            assert_eq!(said.len(), parts.len(), "{said:?}");
            for (said, part) in said.iter().zip(parts) {
                assert!(said.starts_with("topic orders ") && said.contains(part), "{said}");
            }
        }
    }

    /// After an interruption, the next attempt still sees that these states belong to another topic.
    #[test]
    fn a_topic_is_replaced_after_the_states_of_its_partitions() {
        let plan = restoration(&[(TOPIC, OLD), (STATE, LED_BY_1)], &[(TOPIC, ANEW), (STATE, "its own")], &[TOPIC]);
        assert_eq!(plan.ops.iter().map(ZkOp::path).collect::<Vec<_>>(), [STATE, TOPIC]);
    }

    /// A right that was revoked looks exactly like one that was lost.
    #[test]
    fn users_that_get_access_again_are_named() {
        let users: Vec<_> = (0..6).map(|number| format!("/config/users/{number}")).collect();
        let credentials = users.iter().map(|path| (path.as_str(), r#"{"config":{"SCRAM-SHA-256":"x"}}"#));
        let others = [
            ("/config/users/quota", r#"{"config":{"consumer_byte_rate":"5"}}"#),
            ("/delegation_token/tokens/t", "{}"),
            ("/kafka-acl/Topic/orders", "{}"),
        ];
        let kept: Vec<_> = credentials.chain(others).collect();
        let said = restoration(&kept, &[], &["/"]).warnings;
        assert_eq!(said.len(), 1);
        assert!(said[0].ends_with("revoked since then: /config/users/0, /config/users/1, /config/users/2, /config/users/3, /config/users/4 and 3 more"), "{said:?}");
        assert_eq!(restoration(&kept, &kept, &["/"]), RestorePlan::default());
    }
}

#[cfg(test)]
mod on_the_fake {
    use zk_session::ZkConnector as _;
    use zk_session::fake::FakeZooKeeper;
    use znodes::backup::BackupOrigin;

    use super::*;

    async fn present(zookeeper: &FakeZooKeeper) -> ZkBackup {
        crate::backup::read_backup(&zookeeper.connector(), BackupOrigin::live("now")).await.unwrap()
    }

    #[tokio::test]
    async fn what_was_lost_comes_back_and_what_is_newer_stays() {
        let kept =
            ZkBackup::parse(include_str!("../../../libs/kafka/znodes/testdata/captured/kafka-3.9.2.jsonl")).unwrap();
        let zookeeper = FakeZooKeeper::holding(&kept);
        assert_eq!(present(&zookeeper).await.znodes, kept.znodes);

        let state = kept.znodes.keys().find(|path| path.ends_with("/0/state")).unwrap().clone();
        let topic = state.split('/').take(4).collect::<Vec<_>>().join("/");
        let config = format!("/config/topics/{}", topic.rsplit('/').next().unwrap());
        let lost: Vec<_> =
            kept.znodes.keys().filter(|path| path.starts_with(&format!("{topic}/")) || **path == topic).collect();
        let deletions = lost.iter().rev().map(|path| ZkOp::delete(path.as_str(), None));
        let others = [
            ZkOp::set_data(config.as_str(), "{}", None),
            ZkOp::set_data(CONTROLLER_EPOCH, "0", None),
            ZkOp::delete("/controller", None),
        ];
        zookeeper.foreign(deletions.chain(others).collect()).unwrap();

        let session = zookeeper.connector().connect().await.unwrap();
        let plan = plan_restore(&kept, &present(&zookeeper).await, std::slice::from_ref(&state));
        // The state, its three missing parents, and the epoch.
        assert_eq!((plan.ops.len(), plan.left.len()), (5, 0), "{plan:#?}");
        plan.carry_out(session.as_ref()).await.unwrap();
        let plan = plan_restore(&kept, &present(&zookeeper).await, &["/".to_owned()]);
        let left = |plan: &RestorePlan| plan.left.iter().map(|left| left.path.clone()).collect::<Vec<_>>();
        assert_eq!(left(&plan), [config.as_str(), "/controller"]);
        plan.carry_out(session.as_ref()).await.unwrap();
        let plan = plan_restore(&kept, &present(&zookeeper).await, &[config]);
        plan.carry_out(session.as_ref()).await.unwrap();
        let restored = present(&zookeeper).await;
        let data = |backup: &ZkBackup| -> Vec<_> {
            let lasting = backup.znodes.iter().filter(|(path, _)| *path != "/controller");
            lasting.map(|(path, znode)| (path.clone(), znode.data.clone(), znode.acl.clone())).collect()
        };
        assert_eq!(data(&restored), data(&kept));

        zookeeper
            .foreign(vec![ZkOp::set_data(state.as_str(), "newer", None), ZkOp::set_data(CONTROLLER_EPOCH, "99", None)])
            .unwrap();
        let plan = plan_restore(&kept, &present(&zookeeper).await, &[topic]);
        assert_eq!((plan.ops.len(), left(&plan)), (0, vec![state, CONTROLLER_EPOCH.to_owned()]));
    }

    #[tokio::test]
    async fn a_large_backup_goes_in_several_requests_and_what_changed_meanwhile_is_no_matter_of_luck() {
        let mut kept = ZkBackup { origin: BackupOrigin::live("x"), znodes: [].into() };
        let znode = BackupZnode {
            data: vec![b'x'; 1000].into(),
            version: 0,
            cversion: 0,
            czxid: None,
            ephemeral: false,
            acl: zk_session::ZkAcl::world_all(),
        };
        kept.znodes.insert("/config".to_owned(), znode.clone());
        kept.znodes.extend((0..3000).map(|number| (format!("/config/{number:04}"), znode.clone())));
        let zookeeper = FakeZooKeeper::new();
        let session = zookeeper.connector().connect().await.unwrap();
        let plan = plan_restore(&kept, &present(&zookeeper).await, &["/".to_owned()]);
        zookeeper.foreign(vec![ZkOp::create("/config", "", zk_session::ZkAcl::world_all())]).unwrap();
        assert!(plan.carry_out(session.as_ref()).await.is_err(), "another client wrote first");
        let before = zookeeper.multi_count();
        let plan = plan_restore(&kept, &present(&zookeeper).await, &["/".to_owned()]);
        plan.carry_out(session.as_ref()).await.unwrap();
        assert!(zookeeper.multi_count() - before > 5);
        assert_eq!(present(&zookeeper).await.znodes.len(), 3001);
    }
}
