//! Puts back the configs that a topic was created with, after a broker has overwritten them by accident.
//!
//! A broker in ZooKeeper mode that is asked for a topic it does not know yet tries to create it: it checks that the
//! topic's znode is missing, writes an empty config, and creates the topic (`AdminZkClient.createTopicWithAssignment`).
//! If our creation comes after the check, the broker's last step fails, and a topic that was to keep its messages for
//! ever keeps them for a week. No fence stops that write, but it can be recognized:
//!
//! | the config znode of a topic that has configs in the log | meaning |
//! | --- | --- |
//! | has any config | a client has changed it |
//! | was emptied long after the topic's creation | a client has removed its configs |
//! | was emptied at once, and a notification has followed | the same |
//! | was emptied at once, and none has followed | it was overwritten; or a broker died before it answered its client |
//!
//! A broker may also just have paused between its write and its notification. So if one still arrives, and nothing was
//! written since the configs were put back, they are removed again.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use metadata_core::error::Result;
use metadata_core::id::ZkVersion;
use metadata_core::image::{ConfigResource, MetadataImage};
use metadata_core::record::MetadataRecord;
use metadata_core::store::MetadataBatch;
use tokio::time::Instant;

use super::actor::{Actor, Tag};
use super::shared::{expected, recent_announcements};
use super::window::Failure;
use crate::client::{Stat, ZkOp};
use crate::compare::says_nothing;
use crate::error::zk_error;
use crate::project::{Entity, Projector};
use crate::read::BulkReader;
use crate::znode::config::ConfigZnode;
use crate::znode::path::{self, Place};

/// How long after a topic's creation a broker may overwrite its configs. It usually takes milliseconds; a broker that
/// pauses for longer than this has lost its session.
const OVERWRITTEN_WITHIN: Duration = Duration::from_secs(30);

/// How long a broker may take between a client's change and its notification.
const ANNOUNCED_WITHIN: Duration = Duration::from_secs(1);

/// How long a notification may still belong to a removal that was taken for an accident. It is limited because operators
/// create notifications by hand, to have brokers read a config again.
const WITHDRAWN_WITHIN: Duration = Duration::from_secs(60);

/// When the configs of a new topic are looked at, because nothing signals their loss. The first look is late enough not
/// to wait for a notification.
const LOOKS_AFTER: [Duration; 2] = [Duration::from_millis(1_200), OVERWRITTEN_WITHIN.saturating_add(ANNOUNCED_WITHIN)];

/// Topics, each with the stat of its empty config znode.
pub(super) type Overwritten = BTreeMap<Arc<str>, Stat>;

/// The config znodes that were put back a moment ago, by topic.
#[derive(Default)]
pub(super) struct Restorations(BTreeMap<Arc<str>, Restoration>);

struct Restoration {
    /// The stat of the empty znode that was written.
    replaced: Stat,
    at: Instant,
}

impl Restorations {
    /// Those of these entities that have got a notification without a write, each with its config's version.
    pub(super) async fn announced_late(
        &mut self,
        reader: &BulkReader,
        entities: &[Entity],
    ) -> Result<Vec<(Arc<str>, ZkVersion)>> {
        self.0.retain(|_, restoration| restoration.at.elapsed() < WITHDRAWN_WITHIN);
        let restored = entities.iter().filter_map(|entity| match entity {
            Entity::Topic(name) => self.0.get_key_value(name),
            _ => None,
        });
        let restored: Vec<_> = restored.collect();
        if restored.is_empty() {
            return Ok(Vec::new());
        }
        // The notifications come first, so that the configs have every write that they stand for.
        let announced = recent_announcements(reader).await?;
        let configs =
            reader.nodes_with_stats(restored.iter().map(|(name, _)| path::topic_config(name)).collect()).await?;
        let late = restored.into_iter().zip(configs).filter_map(|((name, Restoration { replaced, .. }), config)| {
            let now = config?.stat;
            let is_as_restored = now.czxid == replaced.czxid && now.version == replaced.version.next();
            let is_announced = announced.get(&Entity::Topic(Arc::clone(name))).is_some_and(|zxid| *zxid > now.mzxid);
            (is_as_restored && is_announced).then(|| (Arc::clone(name), now.version))
        });
        Ok(late.collect())
    }
}

/// Applies the module's table to an empty config znode. `announced` is the zxid of the topic's newest notification.
fn is_overwritten(topic: &Stat, config: &Stat, announced: Option<i64>) -> bool {
    let after_ms = u64::try_from(config.mtime_ms.saturating_sub(topic.ctime_ms)).unwrap_or(0);
    // The notification that belongs to the creation comes before the topic's znode, or in the same multi.
    let is_announced = announced.is_some_and(|zxid| zxid >= config.mzxid && zxid > topic.czxid);
    Duration::from_millis(after_ms) <= OVERWRITTEN_WITHIN && !is_announced
}

/// Those of the entities that are topics with configs in `image`, and look overwritten now.
pub(super) async fn find_overwritten(
    reader: &BulkReader,
    image: &MetadataImage,
    entities: &[Entity],
) -> Result<Overwritten> {
    let configured = entities.iter().filter_map(|entity| match entity {
        Entity::Topic(name) => image.config(&ConfigResource::topic(Arc::clone(name))).map(|_| name),
        _ => None,
    });
    let names: Vec<_> = configured.collect();
    let paths = names.iter().flat_map(|name| [path::topic(name), path::topic_config(name)]);
    let found = reader.nodes_with_stats(paths.collect()).await?;
    let mut suspects = Vec::new();
    for (name, znodes) in names.into_iter().zip(found.chunks(2)) {
        if let [Some(topic), Some(config)] = znodes
            && says_nothing(&Place::TopicConfig(name), Some(&config.data[..]).filter(|data| !data.is_empty()))
            && is_overwritten(&topic.stat, &config.stat, None)
        {
            suspects.push((Arc::clone(name), topic.stat, config.stat));
        }
    }
    if suspects.is_empty() {
        return Ok(Overwritten::new());
    }
    let announced = recent_announcements(reader).await?;
    suspects.retain(|(name, topic, config)| {
        is_overwritten(topic, config, announced.get(&Entity::Topic(Arc::clone(name))).copied())
    });
    Ok(suspects.into_iter().map(|(name, _, config)| (name, config)).collect())
}

impl Actor {
    /// Arranges the looks at the topics that a batch has created with configs.
    pub(super) fn look_after_new_topics(&mut self, batch: &MetadataBatch) {
        let Some(shared) = &mut self.shared else { return };
        let created = batch.records.iter().filter_map(|record| match &record.record {
            MetadataRecord::Topic(topic) => Some(topic.name.as_str()),
            _ => None,
        });
        let configured = created.filter(|name| batch.after.config(&ConfigResource::topic(*name)).is_some());
        let topics: Vec<_> = configured.map(|name| Entity::Topic(name.into())).collect();
        for delay in LOOKS_AFTER {
            shared.look_again(topics.clone(), delay);
        }
    }

    /// Gives the notifications time to arrive, and writes the configs of `image` where none has. Whatever comes of it,
    /// these topics are looked at again. Nothing may be in flight.
    pub(super) async fn restore_first_configs(&mut self, image: &MetadataImage, found: Overwritten) -> Result<()> {
        let Some(newest_ms) = found.values().map(|config| config.mtime_ms).max() else { return Ok(()) };
        let topics: Vec<_> = found.keys().cloned().map(Entity::Topic).collect();
        if let Some(shared) = &mut self.shared {
            shared.look_again(topics.clone(), ANNOUNCED_WITHIN);
        }
        // A write of the marker shows the time by ZooKeeper's clock.
        if !self.write_alone(Vec::new()).await? {
            return Ok(());
        }
        let marker = self.window.session().exists(path::MIGRATION).await;
        let now_ms = marker.map_err(|error| zk_error("look at the marker", error))?.map_or(0, |stat| stat.mtime_ms);
        let age = Duration::from_millis(u64::try_from(now_ms.saturating_sub(newest_ms)).unwrap_or(0));
        tokio::time::sleep(ANNOUNCED_WITHIN.saturating_sub(age)).await;
        // Also a barrier, so that the server that answers the reads has every notification.
        if !self.write_alone(Vec::new()).await? {
            return Ok(());
        }
        let context = self.context(true);
        let projector = Projector::new(image, &context);
        for (name, config) in find_overwritten(&self.reader(), image, &topics).await? {
            let znode = path::topic_config(&name);
            let data = expected(&projector, &Entity::Topic(Arc::clone(&name))).remove(&znode).and_then(|it| it.data);
            let Some(data) = data.filter(|_| found.get(&name) == Some(&config)) else { continue };
            let ops =
                [ZkOp::set_data(znode.as_str(), data, config.version)].into_iter().chain(self.announcement(&znode));
            if !self.write_alone(ops.collect()).await? {
                break;
            }
            if let Some(shared) = &mut self.shared {
                shared.restorations.0.insert(Arc::clone(&name), Restoration { replaced: config, at: Instant::now() });
            }
            tracing::warn!(
                topic = &*name,
                "a broker that tried to create it too has emptied its configs: they are back"
            );
        }
        Ok(())
    }

    /// Empties these configs again, if they still have these versions. The next look takes that over.
    pub(super) async fn withdraw_restorations(&mut self, late: Vec<(Arc<str>, ZkVersion)>) -> Result<()> {
        for (name, version) in late {
            if let Some(shared) = &mut self.shared {
                shared.look_again(vec![Entity::Topic(Arc::clone(&name))], Duration::ZERO);
            }
            let znode = path::topic_config(&name);
            let removal = ZkOp::set_data(znode.as_str(), ConfigZnode::default().encode(), version);
            if self.write_alone([removal].into_iter().chain(self.announcement(&znode)).collect()).await? {
                tracing::warn!(topic = &*name, "a client had removed its configs after all: they are removed again");
            }
        }
        Ok(())
    }

    /// Sends a multi that leaves the marker's position as it is. Returns whether it is known to be applied.
    ///
    /// # Errors
    /// The chain has stopped.
    async fn write_alone(&mut self, ops: Vec<ZkOp>) -> Result<bool> {
        let marker = self.window.confirmed().marker.clone();
        self.window.issue(marker, ops, Tag { indices: Vec::new(), last: false });
        match self.window.next().await {
            Ok(_) => return Ok(true),
            Err(Failure::ForeignWrite { .. }) => drop(self.window.drain().await),
            Err(failure) => self.settle(failure).await,
        }
        self.stopped.as_ref().map_or(Ok(false), |_| Err(self.stop_error()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stat(zxid: i64, time_ms: i64) -> Stat {
        Stat {
            czxid: zxid,
            mzxid: zxid,
            ctime_ms: time_ms,
            mtime_ms: time_ms,
            version: ZkVersion(0),
            cversion: 0,
            ephemeral_owner: 0,
            data_length: 0,
            num_children: 0,
        }
    }

    #[test]
    fn only_a_config_that_was_emptied_at_once_and_in_silence_counts_as_overwritten() {
        let topic = stat(10, 5_000);
        for (what, config, announced, expected) in [
            ("no notification", stat(11, 5_002), None, true),
            ("only that of the creation", stat(11, 5_002), Some(10), true),
            ("between the multis of the creation", stat(8, 4_999), Some(9), true),
            ("only that of an earlier change", stat(13, 5_002), Some(12), true),
            ("a broker has announced it", stat(11, 5_002), Some(12), false),
            ("we have, in the same multi", stat(11, 5_002), Some(11), false),
            ("long after the creation", stat(11, 35_001), None, false),
        ] {
            assert_eq!(is_overwritten(&topic, &config, announced), expected, "{what}");
        }
    }
}
