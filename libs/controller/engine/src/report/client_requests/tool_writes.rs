//! Finds the changes that tools still write into ZooKeeper, among those that the log imports. It does no IO.

use std::collections::BTreeSet;
use std::time::Duration;

use metadata_core::foreign_text::{PrintableText, excerpt};
use metadata_core::image::{ConfigResourceType, MetadataImage};
use metadata_core::record::{MetadataRecord, VersionedRecord};
use tokio::time::Instant;

/// A broker's last write may be imported after it has come back in KRaft mode, if the writer had fallen behind. The
/// import then follows within milliseconds.
const LAST_WRITE_IMPORTED_WITHIN: Duration = Duration::from_secs(10);

/// The kind of a change, and what was changed. Neither has a value, because that may be a secret.
pub(crate) type ToolWrite = (&'static str, String);

/// Follows one writer of ZooKeeper, from its claim on.
#[derive(Debug, Default)]
pub(crate) struct ToolWriteWatch {
    /// Since when this writer has seen only brokers in KRaft mode.
    without_old_brokers_since: Option<Instant>,
    has_compared: bool,
}

impl ToolWriteWatch {
    /// Notes an image that the writer has reached. A fenced broker counts, because it may still be running.
    pub(crate) fn note_image(&mut self, image: &MetadataImage, now: Instant) {
        if image.cluster().brokers().any(|(_, broker)| broker.is_migrating_zk_broker) {
            self.without_old_brokers_since = None;
        } else if self.without_old_brokers_since.is_none() {
            self.without_old_brokers_since = Some(now);
        }
    }

    /// Notes a reading of ZooKeeper that begins `now`, and returns whether only a tool can have written what it finds. A
    /// comparison of `everything`, which the first one always is, may find what a broker wrote long ago.
    pub(crate) fn begin_reading(&mut self, image: &MetadataImage, everything: bool, now: Instant) -> bool {
        self.note_image(image, now);
        let is_first = !std::mem::replace(&mut self.has_compared, true);
        let are_brokers_done =
            self.without_old_brokers_since.is_some_and(|since| now >= since + LAST_WRITE_IMPORTED_WITHIN);
        are_brokers_done && !is_first && !everything
    }
}

/// The changes that these records make to `image`, once for each entity.
pub(crate) fn list_tool_writes(records: &[VersionedRecord], image: &MetadataImage) -> BTreeSet<ToolWrite> {
    let mut writes = BTreeSet::new();
    for versioned in records {
        if let Some((kind, entity)) = describe_change(&versioned.record, image) {
            writes.insert((kind, excerpt(&PrintableText(&entity).to_string()).to_owned()));
        }
    }
    writes
}

fn describe_change(record: &MetadataRecord, image: &MetadataImage) -> Option<ToolWrite> {
    let change = match record {
        MetadataRecord::Topic(topic) => ("topics", format!("topic {}", topic.name)),
        MetadataRecord::Config(config) => match ConfigResourceType::from_code(config.resource_type) {
            ConfigResourceType::Topic => ("configs", format!("topic {}", config.resource_name)),
            _ if config.resource_name.is_empty() => ("configs", "all brokers".to_owned()),
            _ => ("configs", format!("broker {}", config.resource_name)),
        },
        MetadataRecord::ClientQuota(quota) => {
            let mut parts = Vec::new();
            for part in &quota.entity {
                parts.push(format!("{} {}", part.entity_type, part.entity_name.as_deref().unwrap_or("(default)")));
            }
            ("quotas", parts.join(" with "))
        }
        MetadataRecord::UserScramCredential(credential) => ("credentials", format!("user {}", credential.name)),
        MetadataRecord::RemoveUserScramCredential(removal) => ("credentials", format!("user {}", removal.name)),
        MetadataRecord::AccessControlEntry(entry) => ("acls", entry.principal.clone()),
        MetadataRecord::RemoveAccessControlEntry(removal) => {
            ("acls", image.acls().get(removal.id)?.principal.to_string())
        }
        _ => return None,
    };
    Some(change)
}

#[cfg(test)]
mod tests {
    use metadata_core::id::{KRaftLeaderEpoch, Offset, Position, TimestampMs};
    use metadata_core::image::MetadataDelta;
    use metadata_core::record::{ConfigRecord, RegisterBrokerRecord, UserScramCredentialRecord};

    use super::*;

    /// A cluster with one broker, which is fenced.
    fn make_image(is_migrating_zk_broker: bool) -> MetadataImage {
        let mut delta = MetadataDelta::new(&MetadataImage::empty());
        let broker = RegisterBrokerRecord { is_migrating_zk_broker, fenced: true, ..Default::default() };
        delta.replay(&broker.into()).unwrap();
        delta.apply(Position { epoch: KRaftLeaderEpoch(1), end_offset: Offset(9) }, TimestampMs(0))
    }

    #[test]
    fn only_what_no_broker_can_have_written_is_taken_for_a_tools() {
        let old = make_image(true);
        let new = make_image(false);
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let mut watch = ToolWriteWatch::default();
        watch.note_image(&new, start);
        for (what, image, everything, seconds, expected) in [
            ("a new leader's first comparison", &new, false, 60, false),
            ("the next one", &new, false, 61, true),
            ("a comparison of everything", &new, true, 62, false),
            ("a broker has gone back", &old, false, 100, false),
            ("its last write", &new, false, 200, false),
            ("a later write", &new, false, 210, true),
        ] {
            assert_eq!(watch.begin_reading(image, everything, at(seconds)), expected, "{what}");
        }

        watch.note_image(&old, at(300));
        watch.note_image(&new, at(400));
        assert!(watch.begin_reading(&new, false, at(500)), "the first write since the last restart");
    }

    #[test]
    fn an_entity_is_named_once_and_without_its_values() {
        let config = |name: &str| {
            let value = Some("secret".to_owned());
            let record = ConfigRecord {
                resource_type: 4,
                resource_name: "1".into(),
                name: name.into(),
                value,
                ..Default::default()
            };
            VersionedRecord::new(record, 0)
        };
        let credential = UserScramCredentialRecord { name: "alice".into(), ..Default::default() };
        let records = [config("a"), config("b"), VersionedRecord::new(credential, 0)];
        let expected = [("configs", "broker 1".to_owned()), ("credentials", "user alice".to_owned())];
        assert_eq!(list_tool_writes(&records, &MetadataImage::empty()), BTreeSet::from(expected));
    }
}
