//! Znodes, which many clients can write. Each line of an input is a path, a space, and the znode's data.

use std::collections::{BTreeMap, BTreeSet};

use metadata_core::id::ZkVersion;
use metadata_core::image::{MetadataDelta, MetadataImage};
use metadata_core::metadata_version::MetadataVersion;
use znodes::backup::ZkBackup;
use znodes::import::{ImportContext, import_tree};
use znodes::znode::password::PasswordSecret;
use znodes::znode::path::{ZnodeFamily, ZnodeKind};
use znodes::znode::{
    MalformedData, Znode, acl, broker, cluster, config, controller, marker, notification, partition, producer_ids,
    token, topic,
};

use crate::FuzzTarget;
use crate::captures::read_files;
use crate::script::asks_for_many_iterations;

/// The `password.encoder.secret` of the captured clusters.
const SECRET: &str = "encoders-secret";

macro_rules! targets {
    ($($target:ident $name:literal),+) => {
        $(pub(crate) const $target: FuzzTarget =
            FuzzTarget { name: $name, decode: |input| decode_tree($name, input), seeds: || captured_trees($name) };)+
    };
}

targets!(
    TOPICS "znodes_topics",
    CONFIGS "znodes_configs",
    USERS_AND_QUOTAS "znodes_users_and_quotas",
    ACLS "znodes_acls",
    TOKENS "znodes_tokens",
    BROKERS "znodes_brokers",
    CONTROLLER "znodes_controller",
    NOTIFICATIONS "znodes_notifications"
);

/// The name of the target for the znode at `path`; `None` if its data is never read. A new family does not compile until it has one.
fn target_of(path: &str) -> Option<&'static str> {
    let target = match ZnodeKind::of(path).family() {
        ZnodeFamily::Topics
        | ZnodeFamily::PartitionStates
        | ZnodeFamily::PendingDeletions
        | ZnodeFamily::AdminRequests => TOPICS,
        ZnodeFamily::TopicConfigs | ZnodeFamily::BrokerConfigs => CONFIGS,
        ZnodeFamily::Users | ZnodeFamily::Clients | ZnodeFamily::Ips => USERS_AND_QUOTAS,
        ZnodeFamily::Acls => ACLS,
        ZnodeFamily::DelegationTokens => TOKENS,
        ZnodeFamily::BrokerIds | ZnodeFamily::Features | ZnodeFamily::ClusterId => BROKERS,
        ZnodeFamily::Controller | ZnodeFamily::Migration | ZnodeFamily::ProducerIds => CONTROLLER,
        ZnodeFamily::Notifications | ZnodeFamily::BrokerEvents => NOTIFICATIONS,
        ZnodeFamily::Containers | ZnodeFamily::OldConsumers | ZnodeFamily::Unknown => return None,
    };
    Some(target.name)
}

/// Configs of a topic are imported with the topic, so their target needs both.
fn is_in(target: &str, path: &str) -> bool {
    target_of(path).is_some_and(|found| found == target || (target, found) == (CONFIGS.name, TOPICS.name))
}

fn decode_tree(target: &str, input: &[u8]) {
    if asks_for_many_iterations(input, "iterations:") {
        return;
    }
    let parse = |line: &[u8]| {
        let mut fields = line.splitn(2, |byte| *byte == b' ');
        let path = str::from_utf8(fields.next()?).ok().filter(|path| is_in(target, path))?;
        Some((path.to_owned(), Znode::new(fields.next()?.to_vec(), ZkVersion::default())))
    };
    let tree: BTreeMap<String, Znode> = input.split(|byte| *byte == b'\n').filter_map(parse).collect();
    for (path, znode) in &tree {
        decode_znode(path, znode.content().unwrap_or_default());
    }
    let context =
        ImportContext { secret: Some(PasswordSecret::new(SECRET)), metadata_version: MetadataVersion::V3_9_IV0 };
    // If the log refused what the import accepts, `check` would pass and the copy would fail after the claim.
    if let Ok((records, _)) = import_tree(&tree, context) {
        for record in records.iter() {
            record.encode(&mut Vec::new()).expect("imported records can be written");
        }
        MetadataDelta::new(&MetadataImage::empty()).replay_all(&records).expect("imported records can be replayed");
    }
}

fn decode_znode(path: &str, data: &[u8]) {
    macro_rules! round_trip {
        ($znode:ty $(, $wrap:ident)?) => {
            check_round_trip(data, |data| <$znode>::decode($($wrap)?(data)), |znode| znode.encode().to_vec())
        };
    }
    match ZnodeKind::of(path) {
        ZnodeKind::Topic(_) => round_trip!(topic::TopicZnode),
        ZnodeKind::PartitionState(..) => round_trip!(partition::PartitionState),
        ZnodeKind::TopicConfig(_)
        | ZnodeKind::BrokerConfig(_)
        | ZnodeKind::User(_)
        | ZnodeKind::UserClient(..)
        | ZnodeKind::Client(_)
        | ZnodeKind::Ip(_) => {
            round_trip!(config::ConfigZnode, Some);
        }
        ZnodeKind::Acl(..) => round_trip!(acl::AclZnode, Some),
        ZnodeKind::Token(_) => round_trip!(token::TokenZnode),
        ZnodeKind::Controller => round_trip!(controller::ControllerZnode),
        ZnodeKind::Migration => round_trip!(marker::MigrationMarker, Some),
        ZnodeKind::ControllerEpoch => drop(controller::decode_epoch(data)),
        ZnodeKind::ProducerIds => {
            drop(producer_ids::ProducerIdBlock::decode(Some(data)).map(|decoded| decoded.map(|block| block.next())))
        }
        ZnodeKind::BrokerId(_) => drop(broker::BrokerIdZnode::decode(data).map(|znode| znode.metadata_versions())),
        ZnodeKind::Feature => drop(cluster::FeatureZnode::decode(data)),
        ZnodeKind::ClusterId => drop(cluster::decode_cluster_id(data)),
        ZnodeKind::ConfigChange => drop(notification::decode_config_change(data)),
        ZnodeKind::AclChange => {
            drop((notification::decode_acl_change(data), notification::decode_extended_acl_change(data)))
        }
        ZnodeKind::LogDirEvent => drop(notification::decode_log_dir_event(data)),
        _ => {}
    }
}

/// What we write must be readable, and be written in the same way again. The first decoding may keep more, for warnings.
fn check_round_trip<T>(
    data: &[u8],
    decode: impl Fn(&[u8]) -> Result<T, MalformedData>,
    encode: impl Fn(&T) -> Vec<u8>,
) {
    if let Ok(written) = decode(data).map(|value| encode(&value)) {
        let again = encode(&decode(&written).expect("a znode that we write can be read"));
        assert_eq!(String::from_utf8_lossy(&again), String::from_utf8_lossy(&written));
    }
}

/// One seed for each captured znode, but a topic's znodes stay together, up to its second partition.
fn captured_trees(target: &str) -> Vec<Vec<u8>> {
    let mut seeds = BTreeSet::from_iter(
        UNCAPTURED.iter().filter(|znode| is_in(target, znode.0)).map(|znode| line(znode.0, znode.1.as_bytes())),
    );
    for file in read_files("libs/kafka/znodes/testdata/captured", "jsonl") {
        let mut groups: BTreeMap<String, Vec<u8>> = BTreeMap::new();
        let tree = ZkBackup::parse(&String::from_utf8_lossy(&file)).expect("the capture is valid").znodes;
        for (path, znode) in tree.iter().filter(|(path, _)| is_in(target, path)) {
            let group = match ZnodeKind::of(path) {
                ZnodeKind::Partition(_, partition) | ZnodeKind::PartitionState(_, partition) if partition.0 > 1 => {
                    continue;
                }
                ZnodeKind::Topic(name) | ZnodeKind::PartitionState(name, _) | ZnodeKind::TopicConfig(name) => name,
                _ => path,
            };
            groups.entry(group.to_owned()).or_default().extend(line(path, &znode.data));
        }
        seeds.extend(groups.into_values());
    }
    seeds.into_iter().collect()
}

/// Znodes that a cluster at rest does not have.
const UNCAPTURED: [(&str, &str); 2] = [
    ("/log_dir_event_notification/log_dir_event_0000000000", r#"{"version":1,"broker":1,"event":1}"#),
    (
        "/migration",
        r#"{"version":0,"kraft_controller_id":3000,"kraft_controller_epoch":2,"kraft_metadata_offset":9,"kraft_metadata_epoch":2}"#,
    ),
];

fn line(path: &str, data: &[u8]) -> Vec<u8> {
    [path.as_bytes(), b" ", data, b"\n"].concat()
}
