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
//! written since the configs were put back, they are removed again. Our own notification says that they were put back,
//! so any later leader knows it too.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use metadata_core::error::Result;
use metadata_core::id::ZkVersion;
use metadata_core::image::{ConfigResource, MetadataImage};
use metadata_core::record::MetadataRecord;
use metadata_core::store::MetadataBatch;

use super::actor::Actor;
use super::notifications::KEPT_FOR_MS;
use super::shared::{Announcement, expected, recent_announcements};
use crate::client::{Stat, ZkOp};
use crate::compare::says_nothing;
use crate::project::{Entity, Projector};
use crate::read::BulkReader;
use crate::znode::config::ConfigZnode;
use crate::znode::notification::Notification;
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

/// The topics whose configs were emptied in silence.
pub(super) type Overwritten = BTreeMap<Arc<str>, EmptyConfig>;

/// The stats of a topic's znode and of its empty config znode.
#[derive(Debug, Clone, Copy)]
pub(super) struct EmptyConfig {
    topic: Stat,
    config: Stat,
}

impl EmptyConfig {
    /// The zxid after which a notification stands for the removal. The one that belongs to the creation comes before the
    /// topic's znode, or in the same multi; that of a removal of ours is in the same multi as the removal.
    fn silent_since(&self) -> i64 {
        self.topic.czxid.max(self.config.mzxid - 1)
    }

    fn is_early(&self) -> bool {
        between(self.topic.ctime_ms, self.config.mtime_ms) <= OVERWRITTEN_WITHIN
    }

    /// Applies the module's table. `announced` is the zxid of the topic's newest notification.
    fn is_overwritten(&self, announced: Option<i64>, now_ms: i64) -> bool {
        // Brokers delete notifications by their own clocks. Once they may have, a missing one shows nothing.
        let is_recent = now_ms.saturating_sub(self.config.mtime_ms) < KEPT_FOR_MS / 2;
        self.is_early() && is_recent && announced.is_none_or(|zxid| zxid <= self.silent_since())
    }
}

fn between(earlier_ms: i64, later_ms: i64) -> Duration {
    Duration::from_millis(u64::try_from(later_ms.saturating_sub(earlier_ms)).unwrap_or(0))
}

/// The topics whose configs may still be as they were put back. It saves reading all notifications at each look.
#[derive(Default)]
pub(super) struct Restorations(BTreeSet<Entity>);

impl Restorations {
    pub(super) fn note(&mut self, topic: &Entity) {
        self.0.insert(topic.clone());
    }

    pub(super) fn includes_any(&self, entities: &[Entity]) -> bool {
        entities.iter().any(|entity| self.0.contains(entity))
    }

    /// Returns the topics whose configs were put back although their removal has been announced, each with its config's
    /// version.
    pub(super) async fn read_anew(&mut self, reader: &BulkReader) -> Result<Vec<(Arc<str>, ZkVersion)>> {
        // The notifications come first, so that the configs have every write that they stand for.
        let announced = recent_announcements(reader).await?;
        let restored = announced.iter().filter_map(|(entity, all)| match entity {
            Entity::Topic(name) => Some((name, all.iter().rfind(|it| it.silent_since.is_some())?, all)),
            _ => None,
        });
        let restored: Vec<_> = restored.collect();
        let configs =
            reader.nodes_with_stats(restored.iter().map(|(name, ..)| path::topic_config(name)).collect()).await?;
        self.0.clear();
        let mut late = Vec::new();
        for ((name, restoration, all), config) in restored.into_iter().zip(configs) {
            let Some(config) = config.filter(|config| config.stat.mzxid == restoration.zxid) else { continue };
            self.0.insert(Entity::Topic(Arc::clone(name)));
            if all.iter().any(|other| announces_removal(other, restoration)) {
                late.push((Arc::clone(name), config.stat.version));
            }
        }
        Ok(late)
    }
}

/// Whether a notification stands for the removal that `restoration` has undone. It may be the older of the two.
fn announces_removal(notification: &Announcement, restoration: &Announcement) -> bool {
    notification.silent_since.is_none()
        && restoration.silent_since.is_some_and(|zxid| notification.zxid > zxid)
        && between(restoration.time_ms, notification.time_ms) < WITHDRAWN_WITHIN
}

/// The time by ZooKeeper's clock when the marker was last written, which every claim does.
async fn marker_time_ms(reader: &BulkReader) -> Result<i64> {
    let marker = reader.nodes_with_stats(vec![path::MIGRATION.to_owned()]).await?.pop().flatten();
    Ok(marker.map_or(0, |marker| marker.stat.mtime_ms))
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
    let mut suspects = Overwritten::new();
    for (name, znodes) in names.into_iter().zip(found.chunks(2)) {
        if let [Some(topic), Some(config)] = znodes
            && says_nothing(&Place::TopicConfig(name), Some(&config.data[..]).filter(|data| !data.is_empty()))
            && let empty = (EmptyConfig { topic: topic.stat, config: config.stat })
            && empty.is_early()
        {
            suspects.insert(Arc::clone(name), empty);
        }
    }
    if !suspects.is_empty() {
        let (announced, now_ms) = (recent_announcements(reader).await?, marker_time_ms(reader).await?);
        suspects.retain(|name, empty| {
            let newest = announced.get(&Entity::Topic(Arc::clone(name))).and_then(|all| all.last());
            empty.is_overwritten(newest.map(|it| it.zxid), now_ms)
        });
    }
    Ok(suspects)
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
        let Some(newest_ms) = found.values().map(|empty| empty.config.mtime_ms).max() else { return Ok(()) };
        let topics: Vec<_> = found.keys().cloned().map(Entity::Topic).collect();
        if let Some(shared) = &mut self.shared {
            shared.look_again(topics.clone(), ANNOUNCED_WITHIN);
        }
        // A write of the marker shows the time by ZooKeeper's clock.
        if !self.write_alone(Vec::new()).await? {
            return Ok(());
        }
        let age = between(newest_ms, marker_time_ms(&self.reader()).await?);
        tokio::time::sleep(ANNOUNCED_WITHIN.saturating_sub(age)).await;
        // Also a barrier, so that the server that answers the reads has every notification.
        if !self.write_alone(Vec::new()).await? {
            return Ok(());
        }
        let context = self.context(true);
        let projector = Projector::new(image, &context);
        for (name, empty) in find_overwritten(&self.reader(), image, &topics).await? {
            let znode = path::topic_config(&name);
            let data = expected(&projector, &Entity::Topic(Arc::clone(&name))).remove(&znode).and_then(|it| it.data);
            let has_waited = found.get(&name).is_some_and(|before| before.config == empty.config);
            let Some(data) = data.filter(|_| has_waited) else { continue };
            let notification = self.creation_of(Notification::restored_configs(&name, empty.silent_since()));
            if !self.write_alone(vec![ZkOp::set_data(znode, data, empty.config.version), notification]).await? {
                break;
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
            assert_eq!(EmptyConfig { topic, config }.is_overwritten(announced, 40_000), expected, "{what}");
        }
        let empty = EmptyConfig { topic, config: stat(11, 5_002) };
        assert!(!empty.is_overwritten(None, KEPT_FOR_MS), "its notification may have been deleted");
    }

    #[test]
    fn a_notification_stands_for_the_removal_if_it_comes_after_it_and_soon() {
        let restoration = Announcement { zxid: 20, time_ms: 6_000, silent_since: Some(10) };
        for (what, zxid, time_ms, silent_since, expected) in [
            ("that of the creation", 10, 5_000, None, false),
            ("just before the configs were put back", 19, 5_999, None, true),
            ("after that", 21, 9_000, None, true),
            ("ours", 20, 6_000, Some(10), false),
            ("an operator's", 21, 66_000, None, false),
        ] {
            assert_eq!(
                announces_removal(&Announcement { zxid, time_ms, silent_since }, &restoration),
                expected,
                "{what}"
            );
        }
    }
}
