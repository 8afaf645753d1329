//! The settings that brokers and clients change in a history, and where they are in ZooKeeper and in the log.

use std::collections::BTreeMap;

use bytes::Bytes;
use controller_engine::change::{ConfigTarget, MetadataChange, Secret};
use metadata_core::id::AclId;
use metadata_core::image::{ConfigResource, MetadataImage, QuotaEntity, ScramCredential, ScramKey};
use metadata_core::record::{
    AccessControlEntryRecord, ClientQuotaRecord, ConfigRecord, MetadataRecord, QuotaEntityData,
    RemoveAccessControlEntryRecord, RemoveUserScramCredentialRecord, UserScramCredentialRecord,
};
use metadata_core::uuid::Uuid;
use zk_session::{ZkAcl, ZkOp};
use znodes::znode::acl::{AclZnode, PatternType, ResourceAclEntry, ResourceType};
use znodes::znode::config::ConfigZnode;
use znodes::znode::notification::ChangeNotification;
use znodes::znode::{path, scram};

use crate::change::quota_change;

/// A setting that each znode always has, so that no znode is ever deleted and created again: brokers would lose each
/// other's changes then.
const ALWAYS_THERE: &str = "log.cleaner.threads";

/// A setting. Two settings of the same kind share a znode.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ContestedSetting {
    /// A config of a broker.
    Config(u8),
    /// A quota of a user.
    Quota(u8),
    /// The same user's credential, in the same znode. Only the controller changes it.
    Credential,
    /// An access control entry of a user.
    Right(u8),
}

const BROKER: i32 = 77;
const USER: &str = "eve";
const TOPIC: &str = "settled";

impl ContestedSetting {
    /// Every setting.
    pub const ALL: [Self; 7] = [
        Self::Config(0),
        Self::Config(1),
        Self::Quota(0),
        Self::Quota(1),
        Self::Credential,
        Self::Right(0),
        Self::Right(1),
    ];

    /// Whether brokers also change it themselves.
    pub fn is_shared(self) -> bool {
        self != Self::Credential
    }

    /// The path of the znode that has it.
    pub fn znode(self) -> String {
        match self {
            Self::Config(_) => path::broker_config(&BROKER.to_string()),
            Self::Quota(_) | Self::Credential => path::user(USER),
            Self::Right(_) => path::acl(PatternType::Literal, ResourceType::Topic, TOPIC),
        }
    }

    /// The settings in the same znode.
    pub fn beside(self) -> impl Iterator<Item = Self> {
        Self::ALL.into_iter().filter(move |other| *other != self && other.znode() == self.znode())
    }

    /// The notification that a broker writes after a change.
    pub fn announcement(self) -> ChangeNotification {
        match self {
            Self::Config(_) => ChangeNotification::config(&format!("brokers/{BROKER}")),
            Self::Quota(_) | Self::Credential => ChangeNotification::config(&format!("users/{USER}")),
            Self::Right(_) => ChangeNotification::acl(PatternType::Literal, ResourceType::Topic, TOPIC),
        }
    }

    fn property(self) -> &'static str {
        match self {
            Self::Config(0) => "num.io.threads",
            Self::Config(_) => "num.network.threads",
            Self::Quota(0) => "producer_byte_rate",
            Self::Quota(_) => "consumer_byte_rate",
            Self::Credential => "SCRAM-SHA-256",
            Self::Right(_) => "",
        }
    }

    fn principal(self) -> String {
        let number = if let Self::Right(number) = self { number } else { 0 };
        format!("User:{USER}{number}")
    }

    /// The value in a znode's data.
    pub fn in_znode(self, data: &[u8]) -> Option<u32> {
        if let Self::Right(_) = self {
            let entries = AclZnode::decode(Some(data)).unwrap_or_default().entries;
            return entries.iter().find(|entry| entry.principal == self.principal()).map(|_| 1);
        }
        let properties = ConfigZnode::decode(Some(data)).unwrap_or_default().0;
        let text = properties.get(self.property())?;
        match self {
            Self::Credential => scram::decode(text).ok().map(|credential| value_of(&credential)),
            _ => text.parse::<f64>().ok().map(|value| value as u32),
        }
    }

    /// The znode's data with another value.
    pub fn set_in(self, data: &[u8], value: Option<u32>) -> Bytes {
        if let Self::Right(_) = self {
            let mut entries = AclZnode::decode(Some(data)).unwrap_or_default().entries;
            let entry =
                ResourceAclEntry { principal: self.principal(), host: "*".into(), operation: 3, permission_type: 3 };
            if value.is_some() {
                entries.insert(entry)
            } else {
                entries.remove(&entry)
            };
            return AclZnode::new(entries).encode();
        }
        let mut properties: BTreeMap<String, String> = ConfigZnode::decode(Some(data)).unwrap_or_default().0;
        match value {
            Some(value) => properties.insert(self.property().to_owned(), self.text(value)),
            None => properties.remove(self.property()),
        };
        ConfigZnode(properties).encode()
    }

    fn text(self, value: u32) -> String {
        match self {
            Self::Quota(_) => format!("{value}.0"),
            Self::Credential => scram::encode(&credential(value)),
            _ => value.to_string(),
        }
    }

    /// The znode's data before the migration.
    pub(crate) fn first_data(self) -> Bytes {
        if let Self::Right(_) = self {
            let entry =
                ResourceAclEntry { principal: "User:root".into(), host: "*".into(), operation: 3, permission_type: 3 };
            return AclZnode::new([entry]).encode();
        }
        let name = if let Self::Config(_) = self { ALWAYS_THERE } else { "request_percentage" };
        ConfigZnode([(name.to_owned(), "1.0".to_owned())].into()).encode()
    }

    /// All znodes of the settings, as they are before the migration.
    pub fn first_znodes() -> Vec<ZkOp> {
        let znodes: BTreeMap<String, Bytes> =
            Self::ALL.into_iter().map(|setting| (setting.znode(), setting.first_data())).collect();
        znodes.into_iter().map(|(path, data)| ZkOp::create(path, data, ZkAcl::world_all())).collect()
    }

    /// The request with which a client of the controller sets this value, if clients change this setting.
    pub fn change(self, value: Option<u32>) -> Option<MetadataChange> {
        let key = self.property().to_owned();
        let resource = ConfigTarget::Broker(BROKER);
        Some(match (self, value) {
            (Self::Config(_), Some(value)) => {
                MetadataChange::SetConfigs { resource, values: [(key, Secret::new(value.to_string()))].into() }
            }
            (Self::Config(_), None) => MetadataChange::DeleteConfigs { resource, keys: [key].into() },
            (Self::Quota(_), _) => quota_change(USER, &key, value),
            (Self::Credential | Self::Right(_), _) => return None,
        })
    }

    /// The value in an image.
    pub fn in_image(self, image: &MetadataImage) -> Option<u32> {
        match self {
            Self::Config(_) => {
                let resource = ConfigResource::broker(Some(metadata_core::id::NodeId(BROKER)));
                image.config(&resource)?.get(self.property())?.parse().ok()
            }
            Self::Quota(_) => {
                let entries = image.quotas().get(&QuotaEntity::of([("user", Some(USER))]))?;
                entries.get(self.property()).map(|value| value.0 as u32)
            }
            Self::Credential => {
                image.scram().get(&ScramKey { user: USER.into(), mechanism: 1 }).map(|credential| value_of(credential))
            }
            Self::Right(_) => self.entry(image).map(|_| 1),
        }
    }

    fn entry(self, image: &MetadataImage) -> Option<AclId> {
        let mut entries = image.acls().iter().filter(|(_, entry)| *entry.pattern.name == *TOPIC);
        entries.find(|(_, entry)| *entry.principal == *self.principal()).map(|(id, _)| id)
    }

    /// The record that sets this value in a log at `image`, as a controller would write it: none if the value is
    /// already set. `fresh` is an unused id.
    pub fn record(self, image: &MetadataImage, value: Option<u32>, fresh: u64) -> Option<MetadataRecord> {
        if self.in_image(image) == value {
            return None;
        }
        let name = self.property().to_owned();
        Some(match (self, value) {
            (Self::Config(_), value) => ConfigRecord {
                resource_type: 4,
                resource_name: BROKER.to_string(),
                name,
                value: value.map(|value| value.to_string()),
                ..Default::default()
            }
            .into(),
            (Self::Quota(_), value) => ClientQuotaRecord {
                entity: vec![QuotaEntityData {
                    entity_type: "user".into(),
                    entity_name: Some(USER.into()),
                    ..Default::default()
                }],
                key: name,
                value: value.map_or(0.0, f64::from),
                remove: value.is_none(),
                ..Default::default()
            }
            .into(),
            (Self::Credential, Some(value)) => {
                let ScramCredential { salt, stored_key, server_key, iterations } = credential(value);
                let name = USER.to_owned();
                UserScramCredentialRecord {
                    name,
                    mechanism: 1,
                    salt,
                    stored_key,
                    server_key,
                    iterations,
                    ..Default::default()
                }
                .into()
            }
            (Self::Credential, None) => {
                RemoveUserScramCredentialRecord { name: USER.into(), mechanism: 1, ..Default::default() }.into()
            }
            (Self::Right(_), Some(_)) => AccessControlEntryRecord {
                id: AclId(Uuid::from_u64_pair(0x5e77, fresh)),
                resource_type: ResourceType::Topic.code(),
                resource_name: TOPIC.into(),
                pattern_type: PatternType::Literal.code(),
                principal: self.principal(),
                host: "*".into(),
                operation: 3,
                permission_type: 3,
                ..Default::default()
            }
            .into(),
            (Self::Right(_), None) => {
                RemoveAccessControlEntryRecord { id: self.entry(image)?, ..Default::default() }.into()
            }
        })
    }
}

/// Whether a record changes a setting that brokers also write.
pub fn is_shared(record: &MetadataRecord) -> bool {
    matches!(
        record,
        MetadataRecord::Config(_)
            | MetadataRecord::ClientQuota(_)
            | MetadataRecord::UserScramCredential(_)
            | MetadataRecord::RemoveUserScramCredential(_)
            | MetadataRecord::AccessControlEntry(_)
            | MetadataRecord::RemoveAccessControlEntry(_)
            | MetadataRecord::DelegationToken(_)
            | MetadataRecord::RemoveDelegationToken(_)
    )
}

fn credential(value: u32) -> ScramCredential {
    let key = value.to_be_bytes().to_vec();
    ScramCredential { salt: key.clone(), stored_key: key.clone(), server_key: key, iterations: 4096 }
}

fn value_of(credential: &ScramCredential) -> u32 {
    credential.salt.iter().fold(0, |value, byte| value << 8 | u32::from(*byte))
}

#[cfg(test)]
mod tests {
    use metadata_core::image::MetadataDelta;

    use super::*;

    #[test]
    fn both_sides_say_what_was_set() {
        for setting in ContestedSetting::ALL {
            let mut data = setting.first_data();
            let mut image = MetadataDelta::new(&MetadataImage::empty());
            for (fresh, value) in (0..).zip([None, Some(1), None, Some(1)]) {
                data = setting.set_in(&data, value);
                assert_eq!(setting.in_znode(&data), value, "{setting:?}");
                if let Some(record) = setting.record(image.image(), value, fresh) {
                    image.replay(&record).unwrap();
                }
                assert_eq!(setting.in_image(image.image()), value, "{setting:?}");
            }
        }
    }
}
