//! Protects the configs that a topic is created with from brokers in ZooKeeper mode.
//!
//! A broker that is asked for a topic it does not know tries to create it: it checks that the topic's znode is missing,
//! writes an empty config, and creates the topic (`AdminZkClient.createTopicWithAssignment`). If our creation comes after
//! the check, the last step fails, and a topic that was to keep its messages for ever keeps them for a week. No fence stops
//! that write, and afterwards it looks exactly like a client's removal of all configs.
//!
//! But a broker changes only the configs of topics that it knows (`ZkAdminManager.alterTopicConfigs`). So brokers learn
//! of a new topic with configs a moment late, and the dual writer checks the configs in that moment:
//!
//! | the configs in ZooKeeper | at the time of the check, brokers | result |
//! | --- | --- | --- |
//! | are not empty | | they stay |
//! | are empty | know no topic of that name | an accident: they are put back, unless they were written again since |
//! | are empty | may know it: ZooKeeper was slow, or the topic is older than this claim | they stay empty, as with Kafka's controller |

#![expect(clippy::disallowed_methods, reason = "the check waits for a broker's write")]

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use imbl::ordmap::DiffItem;
use metadata_core::error::Result;
use metadata_core::id::{Offset, TopicId};
use metadata_core::image::{ConfigResource, MetadataImage};
use metadata_core::message_code::MessageCode;
use metadata_core::store::StoreWriter;
use tokio::sync::watch;
use tokio::time::Instant;

/// How long a broker may take between its check and its write. It usually takes a few milliseconds.
const BROKER_WRITE_WAIT: Duration = Duration::from_millis(200);

/// The longest that a new topic is withheld from brokers for the check of its configs. It is short, because leader
/// changes are delayed along with the topic.
const WITHHELD_MAX: Duration = Duration::from_secs(1);

/// How many times the configs are put back. Each broker empties them at most once, and a write may be lost.
const ATTEMPTS_MAX: usize = 10;

/// Tracks which topics the brokers in ZooKeeper mode may know. The task that sends them metadata shares it with the
/// dual writer.
#[derive(Clone)]
pub(crate) struct TopicDisclosure(Arc<watch::Sender<DisclosureProgress>>);

struct DisclosureProgress {
    /// Brokers know no topic that is newer than this image.
    disclosed: MetadataImage,
    /// The new topics up to here were checked; `None` while no dual writer checks them.
    checked_exclusive: Option<Offset>,
}

impl Default for TopicDisclosure {
    fn default() -> Self {
        Self(Arc::new(watch::Sender::new(DisclosureProgress {
            disclosed: MetadataImage::empty(),
            checked_exclusive: None,
        })))
    }
}

impl TopicDisclosure {
    /// Returns once `image` may be sent to brokers, which is at once unless it has a new topic with configs.
    pub(crate) async fn disclose(&self, image: &MetadataImage) {
        let end = image.position().end_offset;
        let is_checked =
            |progress: &DisclosureProgress| progress.checked_exclusive.is_none_or(|checked| checked >= end);
        let mut progress = self.0.subscribe();
        let must_wait = {
            let current = progress.borrow();
            !is_checked(&current) && new_topics_with_configs(&current.disclosed, image).next().is_some()
        };
        if must_wait && tokio::time::timeout(WITHHELD_MAX, progress.wait_for(is_checked)).await.is_err() {
            tracing::debug!("brokers learn of a new topic before its configs were checked, because ZooKeeper is slow");
        }
        self.note_disclosed(image);
    }

    fn note_disclosed(&self, image: &MetadataImage) {
        self.0.send_modify(|progress| {
            if image.position().end_offset > progress.disclosed.position().end_offset {
                progress.disclosed = image.clone();
            }
        });
    }

    fn note_checked(&self, end_exclusive: Option<Offset>) {
        self.0.send_modify(|progress| progress.checked_exclusive = end_exclusive);
    }

    /// Whether no broker can know a topic of this name yet.
    fn is_withheld(&self, topic: &str) -> bool {
        self.0.borrow().disclosed.topics().id(topic).is_none()
    }
}

/// The topics with configs whose names `before` does not have.
fn new_topics_with_configs<'a>(
    before: &'a MetadataImage,
    after: &'a MetadataImage,
) -> impl Iterator<Item = (TopicId, &'a Arc<str>)> {
    let added = before.topics().names().diff(after.topics().names()).filter_map(|item| match item {
        DiffItem::Add(id, name) => Some((*id, name)),
        _ => None,
    });
    added.filter(|(_, name)| before.topics().id(name).is_none() && has_configs(after, name))
}

fn has_configs(image: &MetadataImage, topic: &Arc<str>) -> bool {
    image.config(&ConfigResource::topic(Arc::clone(topic))).is_some()
}

/// The dual writer's side of the protection: checks the configs of new topics before brokers learn of them. It exists
/// only if brokers write settings too. Once it is dropped, no topic is withheld from brokers any more.
pub(crate) struct FirstConfigs {
    disclosure: TopicDisclosure,
    /// What ZooKeeper has acknowledged.
    written: MetadataImage,
    /// The new topics whose configs have yet to be checked.
    unchecked: BTreeMap<TopicId, Arc<str>>,
    /// When the newest of them may be checked.
    due: Instant,
}

impl FirstConfigs {
    /// Starts at `written`, which ZooKeeper holds. Another leader may have sent brokers everything in `newest`.
    pub(crate) fn new(disclosure: TopicDisclosure, written: MetadataImage, newest: &MetadataImage) -> Self {
        disclosure.note_disclosed(newest);
        let this = Self { disclosure, written, unchecked: BTreeMap::new(), due: Instant::now() };
        this.publish();
        this
    }

    /// Whether [`Self::check`] has anything to do.
    pub(crate) fn has_unchecked(&self) -> bool {
        !self.unchecked.is_empty()
    }

    /// Records that ZooKeeper has acknowledged `image`, and schedules the check of the new topics that brokers don't
    /// know yet.
    pub(crate) fn note_written(&mut self, image: &MetadataImage) {
        for (id, name) in new_topics_with_configs(&self.written, image) {
            if self.disclosure.is_withheld(name) {
                self.unchecked.insert(id, Arc::clone(name));
                self.due = Instant::now() + BROKER_WRITE_WAIT;
            }
        }
        self.written = image.clone();
        self.publish();
    }

    /// Excludes from the check topics that were imported from ZooKeeper, because a tool that has created one there may
    /// change its configs at once, on purpose.
    pub(crate) fn leave_out(&mut self, topics: &BTreeSet<TopicId>) {
        self.unchecked.retain(|id, _| !topics.contains(id));
        self.publish();
    }

    /// Checks the configs of the new topics, and restores them as the module's table says. No batch may be in flight.
    pub(crate) async fn check(&mut self, writer: &mut dyn StoreWriter) -> Result<()> {
        if !self.has_unchecked() {
            return Ok(());
        }
        tokio::time::sleep_until(self.due).await;
        // The barrier makes sure that the ZooKeeper server that answers the reads has all that brokers have written so
        // far.
        writer.barrier().await?;

        let Some(settings) = writer.shared_settings() else { return Ok(()) };
        let image = &self.written;
        let mut topics: Vec<_> = std::mem::take(&mut self.unchecked).into_values().collect();
        topics.retain(|name| has_configs(image, name));

        for _ in 0..ATTEMPTS_MAX {
            let mut empty = settings.find_empty_configs(image, topics).await?;
            // This is tested after the read, because a broker that knew the topic by then may have emptied its configs
            // on purpose.
            empty.retain(|config| self.disclosure.is_withheld(&config.topic));
            if empty.is_empty() {
                break;
            }
            topics = empty.iter().map(|config| Arc::clone(&config.topic)).collect();
            for topic in &topics {
                let code = MessageCode::ConfigsRestored.about(topic);
                tracing::warn!(%code, %topic, "a broker that also tried to create this topic erased its configs: restoring them");
            }
            settings.restore_configs(image, empty).await?;
        }
        self.publish();
        Ok(())
    }

    /// Lets brokers learn of the topics in `written`, unless one of them is still unchecked.
    fn publish(&self) {
        if !self.has_unchecked() {
            self.disclosure.note_checked(Some(self.written.position().end_offset));
        }
    }
}

impl Drop for FirstConfigs {
    fn drop(&mut self) {
        self.disclosure.note_checked(None);
    }
}
