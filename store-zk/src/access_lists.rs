//! Checks the access lists in ZooKeeper for the controllers: whether they may write every znode that they need to
//! write, and whether the znodes that they create are as restricted as the existing ones.
//!
//! Brokers set a znode's list when they create it, and `zookeeper.set.acl` may have been turned on years after the
//! first topic. One znode's list therefore says nothing about another's, so all of them are read.
//!
//! The exception is a cluster with more than [`PARTITIONS_READ_MAX`] partitions. ZooKeeper can't read lists in batches,
//! so reading all of them would take minutes. In such a cluster only the oldest and the newest znode of each topic are
//! read: the topic's own, and the state of its last partition.

use std::collections::BTreeSet;
use std::sync::Arc;

use metadata_core::error::Result;
use zk_session::config::ZkClientConfig;
use zk_session::{ZkAcl, ZkAclEntry, ZkConnector, ZkPermissions, ZkSession};
use znodes::access_lists::{AccessLists, ZnodeGroup};
use znodes::backup::ZkBackup;
use znodes::znode::path;
use znodes::znode::path::{BROKER_IDS, ROOTS, ZnodeKind};

use crate::backup::for_each_acl;
use crate::error::connect_error;
use crate::read::{BulkReader, ReadCounters};

/// How many topics, users and so on have their znodes listed together.
const TREES_AT_ONCE: usize = 100;

/// Up to this many partitions in the cluster, the lists of all of them are read.
pub const PARTITIONS_READ_MAX: usize = 100_000;

/// Containers in which controllers never create anything.
const NOT_WRITTEN: [&str; 7] = [
    BROKER_IDS,
    "/brokers/seqid",
    "/cluster",
    "/consumers",
    "/feature",
    "/isr_change_notification",
    "/log_dir_event_notification",
];

/// Reads the access list of every Kafka znode; for partitions, see [`PARTITIONS_READ_MAX`].
///
/// # Errors
/// ZooKeeper can't be reached, or refuses a read.
pub async fn read_all_lists(connector: &dyn ZkConnector, client: &ZkClientConfig) -> Result<AccessLists> {
    read_lists(connector, client, ListScope::AllZnodes).await
}

/// Reads only the lists of the containers (for all topics, all configs and so on): a few dozen, however large the
/// cluster is.
///
/// # Errors
/// As [`read_all_lists`].
pub async fn read_container_lists(connector: &dyn ZkConnector, client: &ZkClientConfig) -> Result<AccessLists> {
    read_lists(connector, client, ListScope::Containers).await
}

/// The znodes whose access lists are read.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ListScope {
    Containers,
    AllZnodes,
}

async fn read_lists(connector: &dyn ZkConnector, client: &ZkClientConfig, scope: ListScope) -> Result<AccessLists> {
    let session = connector.connect().await.map_err(connect_error)?;
    let mut lists = AccessLists::default();
    let mut result = add_containers(&mut lists, &session, client).await;
    if result.is_ok() && scope == ListScope::AllZnodes {
        result = add_contained(&mut lists, &session, client, PARTITIONS_READ_MAX).await;
    }
    if let Err(error) = session.close().await {
        tracing::debug!("the session that read the access lists was not closed: {error}");
    }
    result.map(|()| lists)
}

async fn add_containers(lists: &mut AccessLists, session: &Arc<dyn ZkSession>, client: &ZkClientConfig) -> Result<()> {
    let identities = client_identities(client);
    let containers = path::containers().map(|path| (path, ())).collect();
    for_each_acl(session.as_ref(), containers, |path, (), acl| check_znode(lists, &path, &acl, &identities)).await
}

/// Adds the lists of all znodes that are not containers.
async fn add_contained(
    lists: &mut AccessLists,
    session: &Arc<dyn ZkSession>,
    client: &ZkClientConfig,
    partitions_max: usize,
) -> Result<()> {
    let reader = BulkReader::new(Arc::clone(session), Arc::<ReadCounters>::default());
    let identities = client_identities(client);

    let containers: BTreeSet<String> = path::containers().collect();
    let children = reader.children_of(containers.iter().cloned().collect()).await?;
    let child_paths = containers
        .iter()
        .zip(children)
        .flat_map(|(container, names)| names.into_iter().flatten().map(move |name| format!("{container}/{name}")));
    let roots = ROOTS.iter().map(|root| (*root).to_owned());
    // `add_containers` has checked the containers. Every other path is the root of a subtree, which is checked as a
    // whole.
    let trees: BTreeSet<String> = child_paths.chain(roots).filter(|path| !containers.contains(path)).collect();

    let (topics, trees): (Vec<_>, Vec<_>) =
        trees.into_iter().partition(|path| matches!(ZnodeKind::of(path), ZnodeKind::Topic(_)));
    let partitions = reader.children_of(topics.iter().map(|topic| format!("{topic}/partitions")).collect()).await?;
    let reads_all = partitions.iter().flatten().map(Vec::len).sum::<usize>() <= partitions_max;
    let topic_paths = topics.into_iter().zip(partitions);
    let topic_paths =
        topic_paths.flat_map(|(topic, names)| znodes_of_topic(topic, names.unwrap_or_default(), reads_all));
    let topic_paths = topic_paths.map(|path| (path, ())).collect();
    for_each_acl(session.as_ref(), topic_paths, |path, (), acl| check_znode(lists, &path, &acl, &identities)).await?;

    for chunk in trees.chunks(TREES_AT_ONCE) {
        let found = reader.walk(chunk.to_vec(), |_| true).await?;
        let written = found.into_keys().filter(|path| is_written(path)).map(|path| (path, ()));
        for_each_acl(session.as_ref(), written.collect(), |path, (), acl| check_znode(lists, &path, &acl, &identities))
            .await?;
    }
    Ok(())
}

/// Like [`read_all_lists`], but takes the lists from a backup instead of reading them from ZooKeeper.
pub fn summarize_access_lists(backup: &ZkBackup, client: &ZkClientConfig) -> AccessLists {
    let mut lists = AccessLists::default();
    let identities = client_identities(client);
    for (path, znode) in &backup.znodes {
        check_znode(&mut lists, path, &znode.acl, &identities);
    }
    lists
}

/// Records in `lists` whether the znode is locked against a client with these `identities`, and whether it is
/// restricted.
fn check_znode(lists: &mut AccessLists, path: &str, acl: &ZkAcl, identities: &[(&str, &str)]) {
    if path == BROKER_IDS {
        let is_open = |entry: &ZkAclEntry| entry.scheme == "world" && entry.permissions.contains(ZkPermissions::CREATE);
        lists.anyone_may_register = acl.entries().iter().any(is_open);
    }
    if !is_written(path) {
        return;
    }
    let needed = find_needed_permissions(path);
    if !is_permitted(acl, needed, identities) {
        let writers = list_holders(acl, needed).map(describe_identity).collect::<Vec<_>>().join(", ");
        add_znode(lists.locked.entry(writers).or_insert_with(|| empty_group(path)), path);
    }
    if is_secure_acl(acl) {
        add_znode(lists.owned.get_or_insert_with(|| empty_group(path)), path);
    }
}

/// An empty group that `path` is about to be added to.
fn empty_group(path: &str) -> ZnodeGroup {
    ZnodeGroup { first: path.to_owned(), count: 0 }
}

fn add_znode(group: &mut ZnodeGroup, path: &str) {
    if *path < *group.first {
        path.clone_into(&mut group.first);
    }
    group.count += 1;
}

/// The paths of a topic whose lists are read: all of them if `reads_all` is set, otherwise only the topic's own znode
/// and the state of its last partition.
fn znodes_of_topic(topic: String, partitions: Vec<String>, reads_all: bool) -> Vec<String> {
    let parent = format!("{topic}/partitions");
    if !reads_all {
        let last = partitions.iter().max_by_key(|name| name.parse::<i32>().ok());
        return match last {
            Some(name) => vec![format!("{parent}/{name}/state"), topic],
            None => vec![topic],
        };
    }
    let below = partitions.iter().flat_map(|name| [format!("{parent}/{name}"), format!("{parent}/{name}/state")]);
    below.chain([topic, parent.clone()]).collect()
}

/// This client's identities, as scheme and user.
fn client_identities(client: &ZkClientConfig) -> Vec<(&str, &str)> {
    let mut identities = Vec::new();
    if let Some(login) = &client.sasl {
        identities.push(("sasl", login.user.as_str()));
    }
    if let Some(login) = &client.digest {
        identities.push(("digest", login.user.as_str()));
    }
    identities
}

/// Whether controllers set this znode's data, or create or delete children of it.
fn is_written(path: &str) -> bool {
    match ZnodeKind::of(path) {
        ZnodeKind::Container => !NOT_WRITTEN.contains(&path),
        // Either it disappears with its session, or controllers only read it.
        ZnodeKind::Controller
        | ZnodeKind::ControllerGuard
        | ZnodeKind::ClusterId
        | ZnodeKind::BrokerId(_)
        | ZnodeKind::ConfigChange
        | ZnodeKind::IgnoredDeletion(_)
        | ZnodeKind::Reassignment
        | ZnodeKind::PreferredElection
        | ZnodeKind::IsrChange
        | ZnodeKind::LogDirEvent
        | ZnodeKind::AclChange
        | ZnodeKind::TokenChange
        | ZnodeKind::Feature
        | ZnodeKind::OldConsumer
        | ZnodeKind::Unknown => false,
        ZnodeKind::ControllerEpoch
        | ZnodeKind::Migration
        | ZnodeKind::Topic(_)
        | ZnodeKind::Partitions(_)
        | ZnodeKind::Partition(..)
        | ZnodeKind::PartitionState(..)
        | ZnodeKind::TopicConfig(_)
        | ZnodeKind::BrokerConfig(_)
        | ZnodeKind::User(_)
        | ZnodeKind::UserClients(_)
        | ZnodeKind::UserClient(..)
        | ZnodeKind::Client(_)
        | ZnodeKind::Ip(_)
        | ZnodeKind::PendingDeletion(_)
        | ZnodeKind::ProducerIds
        | ZnodeKind::Acl(..)
        | ZnodeKind::Token(_) => true,
    }
}

/// The permissions that controllers need on a znode that they write. Parents need more, because ZooKeeper checks the
/// parent's list when a child is created or deleted.
fn find_needed_permissions(path: &str) -> ZkPermissions {
    use ZnodeKind::{Container, Partition, Partitions, Topic, User, UserClients};
    match ZnodeKind::of(path) {
        Container | Topic(_) | Partitions(_) | Partition(..) | User(_) | UserClients(_) => {
            ZkPermissions::WRITE | ZkPermissions::CREATE | ZkPermissions::DELETE
        }
        _ => ZkPermissions::WRITE,
    }
}

/// The entries that grant all of `permissions`.
fn list_holders(acl: &ZkAcl, permissions: ZkPermissions) -> impl Iterator<Item = &ZkAclEntry> {
    acl.entries().iter().filter(move |entry| entry.permissions.contains(permissions))
}

/// The user of an entry. The id of a digest ends in a hash of the password, which is cut off.
fn user(entry: &ZkAclEntry) -> &str {
    entry.id.split(':').next().unwrap_or_default()
}

fn describe_identity(entry: &ZkAclEntry) -> String {
    format!("{}:{}", entry.scheme, user(entry))
}

/// Whether a client with these identities has these permissions. An entry for a certificate or an address can't be
/// checked here, so it is assumed to match.
fn is_permitted(acl: &ZkAcl, permissions: ZkPermissions, identities: &[(&str, &str)]) -> bool {
    list_holders(acl, permissions).any(|entry| match entry.scheme.as_ref() {
        scheme @ ("sasl" | "digest") => identities.contains(&(scheme, user(entry))),
        _ => true,
    })
}

/// Whether this is a list as brokers set it with `zookeeper.set.acl`.
fn is_secure_acl(acl: &ZkAcl) -> bool {
    list_holders(acl, ZkPermissions::WRITE).any(|entry| matches!(entry.scheme.as_ref(), "sasl" | "x509"))
        && !list_holders(acl, ZkPermissions::WRITE).any(|entry| entry.scheme == "world")
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use kafka_config::Properties;
    use zk_session::config::ZkSettings;
    use zk_session::fake::FakeZooKeeper;
    use znodes::backup::{BackupOrigin, BackupZnode};

    use super::*;

    fn entry(permissions: ZkPermissions, scheme: &'static str, id: &'static str) -> ZkAclEntry {
        ZkAclEntry { permissions, scheme: scheme.into(), id: id.into() }
    }

    fn znode(path: &str, acl: ZkAcl) -> (String, BackupZnode) {
        let data = Default::default();
        let version = 0;
        (path.to_owned(), BackupZnode { data, version, cversion: 0, czxid: None, ephemeral: false, acl })
    }

    #[test]
    fn the_list_of_brokers_is_open_if_the_world_may_create_children() {
        for (permissions, is_open) in
            [(ZkPermissions::ALL, true), (ZkPermissions::CREATE, true), (ZkPermissions::READ, false)]
        {
            let mut lists = AccessLists::default();
            let acl =
                ZkAcl::new(vec![entry(ZkPermissions::ALL, "sasl", "kafka"), entry(permissions, "world", "anyone")]);
            check_znode(&mut lists, BROKER_IDS, &acl, &[]);
            assert_eq!(lists.anyone_may_register, is_open, "{permissions:?}");
        }
    }

    #[test]
    fn a_parent_needs_more_than_the_permission_to_write() {
        let acl = ZkAcl::new(vec![entry(ZkPermissions::READ | ZkPermissions::WRITE, "world", "anyone")]);
        for (path, expected) in [("/brokers/topics", false), ("/brokers/topics/t", false), ("/config/topics/t", true)] {
            assert_eq!(is_permitted(&acl, find_needed_permissions(path), &[]), expected, "{path}");
        }
    }

    #[test]
    fn who_may_write_is_read_from_the_list() {
        let all = |scheme, id| entry(ZkPermissions::ALL, scheme, id);
        let read = entry(ZkPermissions::READ, "world", "anyone");
        let kafka: &[(&str, &str)] = &[("sasl", "kafka")];
        for (entries, identities, writes, owned) in [
            (vec![all("world", "anyone")], &[][..], true, false),
            (vec![all("sasl", "kafka"), read.clone()], kafka, true, true),
            (vec![all("sasl", "kafka"), read.clone()], &[], false, true),
            (vec![all("sasl", "kafka"), all("world", "anyone")], &[], true, false),
            (vec![all("sasl", "other"), read.clone()], kafka, false, true),
            (vec![all("digest", "kafka:aGFzaA=="), read.clone()], kafka, false, false),
            (vec![all("digest", "kafka:aGFzaA==")], &[("digest", "kafka")], true, false),
            (vec![all("x509", "CN=kafka")], &[], true, true),
            (vec![read], kafka, false, false),
        ] {
            let acl = ZkAcl::new(entries);
            assert_eq!(
                (is_permitted(&acl, ZkPermissions::WRITE, identities), is_secure_acl(&acl)),
                (writes, owned),
                "{acl:?} {identities:?}"
            );
        }
    }

    #[test]
    fn a_single_znode_that_is_locked_is_found_below_open_ones() {
        let owned = || ZkAcl::new(vec![entry(ZkPermissions::ALL, "sasl", "kafka")]);
        let open = ["/brokers/topics", "/brokers/topics/old", "/config/topics", "/config/topics/old"];
        let mut znodes: BTreeMap<_, _> = open.iter().map(|path| znode(path, ZkAcl::world_all())).collect();
        // A broker's registration, which no controller writes.
        znodes.extend([znode("/brokers/ids/1", owned())]);
        let settings = |login: &str| {
            let text = format!("zookeeper.connect=z:1\n{login}");
            let read = |_: &std::path::Path| Ok("username=kafka\npassword=p".to_owned());
            ZkSettings::from_properties(&Properties::parse(&text).unwrap(), &read).unwrap().client
        };
        let stranger = settings("");
        let kafka = settings("zookeeper.auth.sasl.file=f");
        let judged = |znodes: &BTreeMap<_, _>, client| {
            summarize_access_lists(&ZkBackup { origin: BackupOrigin::live("x"), znodes: znodes.clone() }, client)
        };
        assert_eq!(judged(&znodes, &stranger), AccessLists::default());
        znodes.extend(["/brokers/topics/new", "/config/topics/new"].map(|path| znode(path, owned())));
        let found = ZnodeGroup { first: "/brokers/topics/new".to_owned(), count: 2 };
        assert_eq!(found.to_string(), "/brokers/topics/new and 1 more znodes");
        let locked = BTreeMap::from([("sasl:kafka".to_owned(), found.clone())]);
        assert_eq!(
            judged(&znodes, &stranger),
            AccessLists { locked, owned: Some(found.clone()), ..AccessLists::default() }
        );
        assert_eq!(judged(&znodes, &kafka), AccessLists { owned: Some(found), ..AccessLists::default() });
    }

    #[tokio::test]
    async fn in_a_large_cluster_only_the_last_partition_of_each_topic_is_read() {
        let client = ZkClientConfig::from_connect_string("z:1").unwrap();
        for (locked, partitions_max, is_found) in
            [(5, 11, true), (5, 10, false), (0, 10, false), (10, 10, true), (9, 10, false)]
        {
            let state = |partition| format!("/brokers/topics/t/partitions/{partition}/state");
            let above =
                ["/brokers", "/brokers/topics", "/brokers/topics/t", "/brokers/topics/t/partitions"].map(str::to_owned);
            let below =
                (0..11).flat_map(|partition| [format!("/brokers/topics/t/partitions/{partition}"), state(partition)]);
            let mut znodes: BTreeMap<_, _> =
                above.into_iter().chain(below).map(|path| znode(&path, ZkAcl::world_all())).collect();
            znodes.extend([znode(&state(locked), ZkAcl::new(vec![entry(ZkPermissions::ALL, "sasl", "kafka")]))]);
            let connector = FakeZooKeeper::holding(&ZkBackup { origin: BackupOrigin::live("x"), znodes })
                .connector()
                .as_superuser();
            let mut lists = AccessLists::default();
            add_contained(&mut lists, &connector.connect().await.unwrap(), &client, partitions_max).await.unwrap();
            assert_eq!(lists.owned.map(|znodes| znodes.first), is_found.then(|| state(locked)), "{partitions_max}");
        }
    }

    /// The result doesn't depend on how much is read at a time.
    #[tokio::test]
    async fn a_tree_that_is_read_piece_by_piece_is_judged_as_a_whole_one() {
        for captured in [
            include_str!("../../libs/kafka/znodes/testdata/captured/kafka-3.9.2.jsonl"),
            include_str!("../../libs/kafka/znodes/testdata/captured/kafka-3.9.2-secure.jsonl"),
        ] {
            let backup = ZkBackup::parse(captured).unwrap();
            let client = ZkClientConfig::from_connect_string("z:1").unwrap();
            let connector = FakeZooKeeper::holding(&backup).connector().as_superuser();
            assert_eq!(read_all_lists(&connector, &client).await.unwrap(), summarize_access_lists(&backup, &client));
        }
    }
}
