//! Imports a whole tree that is in memory. [`import_tree`] is also the reference for the order in which the families of
//! znodes are imported.

use std::collections::{BTreeMap, BTreeSet};

use metadata_core::id::PartitionId;
use metadata_core::record::VersionedRecord;

use super::{ImportContext, ImportError, ImportResult, TopicZnodes, ZnodeImporter};
use crate::znode::acl::{PatternType, ResourceType};
use crate::znode::topic::TopicZnode;
use crate::znode::{Znode, path};

/// A tree of znodes that can be read without waiting.
pub trait ZnodeTree {
    /// The znode at a path.
    fn get(&self, path: &str) -> Option<&Znode>;

    /// The names of a znode's children, sorted by their bytes; none if the znode doesn't exist.
    fn children(&self, path: &str) -> Vec<&str>;
}

impl ZnodeTree for BTreeMap<String, Znode> {
    fn get(&self, path: &str) -> Option<&Znode> {
        self.get(path)
    }

    fn children(&self, path: &str) -> Vec<&str> {
        let prefix = format!("{path}/");
        let below = self.range(prefix.clone()..).map_while(|(path, _)| path.strip_prefix(prefix.as_str()));
        // Descendants of a child don't always follow it directly: `/t/a-b` comes between `/t/a` and `/t/a/c`.
        let names: BTreeSet<&str> = below.filter_map(|rest| rest.split('/').next()).collect();
        names.into_iter().collect()
    }
}

/// Imports a tree. The order of the families is Kafka's: topics with their configs and partitions, configs of brokers,
/// users, client ids, users with client ids, IP addresses, the producer id block, access control entries, tokens.
///
/// # Errors
/// There was at least one problem.
pub fn import_tree(
    tree: &(impl ZnodeTree + ?Sized),
    context: ImportContext,
) -> Result<(Vec<VersionedRecord>, ImportResult), ImportError> {
    let mut importer = ZnodeImporter::new(context);
    let mut records = Vec::new();

    let pending =
        importer.select_pending_deletions(tree.children(path::PENDING_DELETIONS).into_iter().map(str::to_owned));
    for topic in tree.children(path::TOPICS) {
        if pending.contains(topic) {
            importer.note_pending_deletion(topic);
        } else {
            records.extend(import_topic(tree, topic, &mut importer));
        }
    }

    for parent in [path::BROKER_CONFIGS, path::USERS, path::CLIENTS] {
        import_children(tree, parent, &mut importer, &mut records);
    }
    for user in tree.children(path::USERS) {
        import_children(tree, &path::user_clients(user), &mut importer, &mut records);
    }
    import_children(tree, path::IPS, &mut importer, &mut records);

    for znode_path in [path::PRODUCER_IDS, path::REASSIGNMENTS] {
        if let Some(znode) = tree.get(znode_path) {
            records.extend(importer.import_znode(znode_path, znode));
        }
    }

    importer.note_acl_directories(path::EXTENDED_ACLS, tree.children(path::EXTENDED_ACLS), is_prefixed_acl_directory);
    for pattern in PatternType::ALL {
        let root = path::acl_root(pattern);
        importer.note_acl_directories(root, tree.children(root), is_resource_type);
        for resource in ResourceType::ALL {
            import_children(tree, &path::acl_directory(pattern, resource), &mut importer, &mut records);
        }
    }

    import_children(tree, path::TOKENS, &mut importer, &mut records);
    importer.finish().map(|imported| (records, imported))
}

/// Whether Kafka uses this child of `/kafka-acl-extended`.
pub fn is_prefixed_acl_directory(name: &str) -> bool {
    path::acl_root(PatternType::Prefixed).rsplit_once('/').is_some_and(|(_, prefixed)| prefixed == name)
}

/// Whether Kafka uses this directory of access control resources.
pub fn is_resource_type(name: &str) -> bool {
    ResourceType::from_directory(name).is_some()
}

fn import_topic(tree: &(impl ZnodeTree + ?Sized), name: &str, importer: &mut ZnodeImporter) -> Vec<VersionedRecord> {
    let topic = tree.get(&path::topic(name));
    let listed = topic.and_then(|znode| TopicZnode::decode(znode.data.as_deref()?).ok()).unwrap_or_default();

    let mut states: BTreeMap<PartitionId, Znode> = BTreeMap::new();
    let mut stateless = BTreeSet::new();
    for partition in listed.partitions.into_keys() {
        if let Some(state) = tree.get(&path::partition_state(name, partition)) {
            states.insert(partition, state.clone());
        } else if tree.get(&path::partition(name, partition)).is_some() {
            stateless.insert(partition);
        }
    }

    let config = tree.get(&path::topic_config(name));
    importer.import_topic(&TopicZnodes { name, topic, config, states: &states, stateless: &stateless })
}

fn import_children(
    tree: &(impl ZnodeTree + ?Sized),
    parent: &str,
    importer: &mut ZnodeImporter,
    records: &mut Vec<VersionedRecord>,
) {
    for child in tree.children(parent) {
        let child = format!("{parent}/{child}");
        // Only users may have children.
        if parent != path::USERS && !tree.children(&child).is_empty() {
            importer.note_unexpected_children(&child);
        }
        if let Some(znode) = tree.get(&child) {
            records.extend(importer.import_znode(&child, znode));
        }
    }
}
