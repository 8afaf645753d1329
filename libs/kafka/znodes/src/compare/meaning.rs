//! Compares the meaning of two znodes.

use std::collections::BTreeMap;

use metadata_core::id::{PartitionEpoch, ProducerId};
use metadata_core::producer_ids::ReservedRange;

use super::CompareContext;
use crate::expected_znode::ExpectedZnode;
use crate::znode::acl::AclZnode;
use crate::znode::config::ConfigZnode;
use crate::znode::partition::PartitionState;
use crate::znode::password::{self, PasswordSecret};
use crate::znode::path::ZnodeKind;
use crate::znode::producer_ids::ProducerIdBlock;
use crate::znode::token::TokenZnode;
use crate::znode::topic::TopicZnode;
use crate::znode::{MalformedData, Znode, quota, scram};
use kafka_config::is_password_key;

/// Whether a znode with this data means the same as a missing one: a config without properties, or a resource without
/// entries.
pub fn is_empty_equivalent(kind: &ZnodeKind<'_>, data: Option<&[u8]>) -> bool {
    match kind {
        ZnodeKind::TopicConfig(_)
        | ZnodeKind::BrokerConfig(_)
        | ZnodeKind::User(_)
        | ZnodeKind::UserClient(..)
        | ZnodeKind::Client(_)
        | ZnodeKind::Ip(_) => ConfigZnode::decode(data).is_ok_and(|config| config.0.is_empty()),
        ZnodeKind::Acl(..) => AclZnode::decode(data).is_ok_and(|acl| acl.entries.is_empty()),
        _ => false,
    }
}

/// The result of comparing an expected znode with the existing one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ZnodeComparison {
    /// Both mean the same.
    Same {
        /// Whether their bytes differ.
        masked: bool,
    },
    /// A partition's state means the same, but its version is below the partition's epoch.
    VersionBehind {
        /// The znode's version.
        version: i32,
        /// The partition's epoch.
        epoch: i32,
    },
    /// A partition's state means the same, but its version is above the partition's epoch.
    VersionAhead {
        /// The znode's version.
        version: i32,
        /// The partition's epoch.
        epoch: i32,
    },
    /// Existing passwords can't be decrypted with our secret: they were encrypted with another one, or in a newer way.
    Undecryptable(MalformedData),
    /// More producer ids were handed out than the image contains.
    ProducerIdsAhead {
        /// The first id that was not handed out, according to the existing znode.
        found: ProducerId,
        /// The first id that was not handed out, according to the expected znode; `None` if no id was handed out.
        expected: Option<ProducerId>,
    },
    /// The two have different meanings.
    Different,
    /// The existing znode is malformed.
    Malformed(MalformedData),
}

impl From<MalformedData> for ZnodeComparison {
    fn from(reason: MalformedData) -> Self {
        Self::Malformed(reason)
    }
}

/// Compares the expected znode with the actual one by meaning, not by bytes. Both are of this `kind`.
pub(crate) fn compare_by_meaning(
    kind: &ZnodeKind<'_>,
    expected: &ExpectedZnode,
    actual: &Znode,
    context: &CompareContext,
) -> ZnodeComparison {
    let same_bytes = expected.data.as_deref().unwrap_or_default() == actual.data.as_deref().unwrap_or_default();
    let same = if same_bytes { Ok(true) } else { has_same_meaning(kind, expected, actual, context) };
    match same {
        Ok(true) => match expected.partition_epoch {
            Some(PartitionEpoch(epoch)) if actual.version.0 < epoch => {
                ZnodeComparison::VersionBehind { version: actual.version.0, epoch }
            }
            Some(PartitionEpoch(epoch)) if actual.version.0 > epoch => {
                ZnodeComparison::VersionAhead { version: actual.version.0, epoch }
            }
            _ => ZnodeComparison::Same { masked: !same_bytes },
        },
        Ok(false) => ZnodeComparison::Different,
        Err(comparison) => comparison,
    }
}

/// Whether two znodes with different bytes mean the same. `Err` is a more specific result than yes or no, for example
/// that a znode is malformed.
fn has_same_meaning(
    kind: &ZnodeKind<'_>,
    expected_znode: &ExpectedZnode,
    actual_znode: &Znode,
    context: &CompareContext,
) -> Result<bool, ZnodeComparison> {
    let expected = expected_znode.data.as_deref().unwrap_or_default();
    let found = actual_znode.data.as_deref().unwrap_or_default();
    match kind {
        ZnodeKind::Topic(_) => {
            let expected = TopicZnode::decode(expected)?;
            let found = TopicZnode::decode(found)?;
            Ok(expected.topic_id == found.topic_id && expected.partitions == found.partitions)
        }
        ZnodeKind::PartitionState(..) => Ok(same_state(expected, found, context)?),
        ZnodeKind::TopicConfig(_) | ZnodeKind::BrokerConfig(_) => {
            let expected = ConfigZnode::decode(Some(expected))?;
            let found = ConfigZnode::decode(actual_znode.content())?;
            same_configs(&expected, &found, context)
        }
        ZnodeKind::User(_) | ZnodeKind::UserClient(..) | ZnodeKind::Client(_) | ZnodeKind::Ip(_) => {
            let expected = ConfigZnode::decode(Some(expected))?;
            let found = ConfigZnode::decode(actual_znode.content())?;
            Ok(same_keys(&expected.0, &found.0, same_quota))
        }
        ZnodeKind::ProducerIds => {
            let expected = ProducerIdBlock::decode(Some(expected))?;
            let found = ProducerIdBlock::decode(actual_znode.content())?;
            same_producer_ids(expected, found, context)
        }
        ZnodeKind::Acl(..) => {
            let expected = AclZnode::decode(Some(expected))?;
            let found = AclZnode::decode(actual_znode.content())?;
            Ok(expected.entries == found.entries)
        }
        ZnodeKind::Token(_) => Ok(TokenZnode::decode(expected)? == TokenZnode::decode(found)?),
        // Other znodes may contain anything, because no reader looks at their data.
        _ => Ok(true),
    }
}

/// Whether two producer id blocks lead to the same next id. Fails with `ProducerIdsAhead` if ZooKeeper's next id is
/// higher than expected.
fn same_producer_ids(
    expected_block: Option<ProducerIdBlock>,
    found_block: Option<ProducerIdBlock>,
    context: &CompareContext,
) -> Result<bool, ZnodeComparison> {
    let expected = expected_block.map(|block| block.next());
    let found = found_block.map(|block| block.next());

    // Kafka's own controllers write a block that starts at the next id, whereas ours ends just before it.
    let found_start = found_block.map(|block| ProducerId(block.first));
    if context.written_by_kafka.is_some() && found_start == expected {
        return Ok(true);
    }

    // While the log hands out ids from a reserved range, ZooKeeper's counter may be anywhere at or above that range's
    // end.
    let ends_reserved_range = ReservedRange::containing(expected.map(|end| ProducerId(end.0 - 1))).is_some();
    if ends_reserved_range {
        return Ok(found >= expected);
    }
    match found {
        Some(found) if Some(found) > expected => Err(ZnodeComparison::ProducerIdsAhead { found, expected }),
        _ => Ok(expected == found),
    }
}

/// Whether two partition states are equal apart from their controller epochs. The epoch that was found must still be
/// valid, because a ZooKeeper-mode controller refuses to change a partition whose controller epoch is higher than its
/// own.
fn same_state(expected: &[u8], found: &[u8], context: &CompareContext) -> Result<bool, MalformedData> {
    let expected = PartitionState::decode(expected)?;
    let found = PartitionState::decode(found)?;
    let highest = if context.written_by_kafka.is_some() { i32::MAX } else { context.zk_epoch.0 };
    let valid_epoch = (1..=highest).contains(&found.controller_epoch.0);
    Ok(valid_epoch && PartitionState { controller_epoch: expected.controller_epoch, ..found } == expected)
}

type ConfigProperties = BTreeMap<String, String>;

/// Whether both have the same keys, and `same` holds for each key with its two values.
fn same_keys(one: &ConfigProperties, other: &ConfigProperties, same: impl Fn(&str, &str, &str) -> bool) -> bool {
    one.len() == other.len()
        && one.iter().zip(other).all(|((key, one), (other_key, other))| key == other_key && same(key, one, other))
}

/// Compares passwords in clear text. Without a secret they can't be projected, so they are not compared at all.
fn same_configs(
    expected: &ConfigZnode,
    found: &ConfigZnode,
    context: &CompareContext,
) -> Result<bool, ZnodeComparison> {
    let Some(secret) = &context.secret else {
        let without_passwords = |properties: &ConfigProperties| -> ConfigProperties {
            let others = properties.iter().filter(|(key, _)| !is_password_key(key));
            others.map(|(key, value)| (key.clone(), value.clone())).collect()
        };
        return Ok(without_passwords(&expected.0) == without_passwords(&found.0));
    };
    if let Some((key, reason)) = password::undecryptable(found, Some(secret)).pop_first() {
        return Err(ZnodeComparison::Undecryptable(MalformedData::new(format!("`{key}`: {reason}"))));
    }
    Ok(same_keys(&expected.0, &found.0, |key, one, other| same_property(key, one, other, Some(secret))))
}

/// Whether two values of a config mean the same. Passwords are compared after decryption, because brokers encrypt them
/// again, with a new salt, whenever they write the znode.
pub fn same_property(key: &str, one: &str, other: &str, secret: Option<&PasswordSecret>) -> bool {
    let decrypt = |text: &str| secret.and_then(|secret| password::decode(text, secret).ok());
    one == other || (is_password_key(key) && decrypt(one).is_some_and(|one| decrypt(other) == Some(one)))
}

fn same_quota(key: &str, one: &str, other: &str) -> bool {
    if one == other {
        return true;
    }
    if scram::mechanism_code(key).is_some() {
        return scram::decode(one).is_ok_and(|credential| scram::decode(other) == Ok(credential));
    }
    quota::parse(one).is_some_and(|value| quota::parse(other) == Some(value))
}
