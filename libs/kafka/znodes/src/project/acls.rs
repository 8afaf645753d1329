//! Access control entries. ZooKeeper holds all entries of a resource in one znode, without ids.

use std::collections::BTreeSet;

use imbl::ordmap::DiffItem;
use metadata_core::image::{AccessControlEntry, MetadataImage, ResourcePattern};
use metadata_core::store::UnrepresentableEntity;

use super::planner::{OpPlanner, unrepresentable_entity};
use super::{ExpectedZnode, ProjectedEntity};
use crate::znode::acl::{AclZnode, PatternType, ResourceAclEntry, ResourceType, operation_word, permission_word};
use crate::znode::name::path_component_error;
use crate::znode::path;

/// Where the entries for a pattern are stored.
#[derive(Debug, Clone, Copy)]
pub(super) struct AclPlace<'a> {
    pattern: PatternType,
    resource: ResourceType,
    name: &'a str,
}

impl AclPlace<'_> {
    fn entity(&self) -> ProjectedEntity {
        ProjectedEntity::Acl(self.pattern, self.resource, self.name.into())
    }

    fn path(&self) -> String {
        path::acl(self.pattern, self.resource, self.name)
    }
}

/// Where a pattern is stored in ZooKeeper, or why it can't be. KRaft allows names with slashes, which would be nested
/// znodes in ZooKeeper.
pub(super) fn locate_znode(pattern: &ResourcePattern) -> Result<AclPlace<'_>, UnrepresentableEntity> {
    let unrepresentable = |reason: String| {
        let ResourcePattern { resource_type, name, pattern_type } = pattern;
        let kind = match ResourceType::from_code(*resource_type) {
            Some(resource) => resource.directory().to_owned(),
            None => format!("resource type {resource_type}"),
        };
        let mark = if *pattern_type == PatternType::Prefixed.code() { "*" } else { "" };
        unrepresentable_entity(format!("acl of {kind} {name:?}{mark}"), reason)
    };
    let resource = ResourceType::from_code(pattern.resource_type)
        .ok_or_else(|| unrepresentable("ZooKeeper has no such resource type".to_owned()))?;
    let kind = PatternType::from_code(pattern.pattern_type)
        .ok_or_else(|| unrepresentable(format!("ZooKeeper has no pattern type {}", pattern.pattern_type)))?;
    match path_component_error(&pattern.name) {
        Some(reason) => Err(unrepresentable(format!("its name is not a znode: {reason}"))),
        None => Ok(AclPlace { pattern: kind, resource, name: &pattern.name }),
    }
}

/// Why one entry can't be stored in its resource's znode, if it can't.
fn unrepresentable_entry(entry: &AccessControlEntry) -> Option<UnrepresentableEntity> {
    let reason = if operation_word(entry.operation).is_none() {
        format!("ZooKeeper has no name for operation {}", entry.operation)
    } else if permission_word(entry.permission_type).is_none() {
        format!("ZooKeeper has no name for permission {}", entry.permission_type)
    } else if !entry.principal.contains(':') {
        "its principal is not of the form type:name".to_owned()
    } else {
        return None;
    };
    Some(unrepresentable_entity(format!("acl of {:?} for {:?}", entry.pattern.name, entry.principal), reason))
}

/// The entries for a pattern that ZooKeeper can hold.
fn representable_entries(image: &MetadataImage, pattern: &ResourcePattern) -> BTreeSet<ResourceAclEntry> {
    let representable =
        image.acls().entries_for_pattern(pattern).filter(|(_, entry)| unrepresentable_entry(entry).is_none());
    representable
        .map(|(_, entry)| ResourceAclEntry {
            principal: entry.principal.to_string(),
            host: entry.host.to_string(),
            operation: entry.operation,
            permission_type: entry.permission_type,
        })
        .collect()
}

/// The entries of one pattern that can't be stored.
pub(super) fn unrepresentable_entries(image: &MetadataImage, pattern: &ResourcePattern) -> Vec<UnrepresentableEntity> {
    if let Err(whole_pattern) = locate_znode(pattern) {
        return vec![whole_pattern];
    }
    image.acls().entries_for_pattern(pattern).filter_map(|(_, entry)| unrepresentable_entry(entry)).collect()
}

/// The znode of one resource; `None` without entries.
pub(super) fn node(
    image: &MetadataImage,
    pattern: PatternType,
    resource: ResourceType,
    name: &str,
) -> Option<ExpectedZnode> {
    let pattern = ResourcePattern { resource_type: resource.code(), name: name.into(), pattern_type: pattern.code() };
    let place = locate_znode(&pattern).ok()?;
    let entries = representable_entries(image, &pattern);
    if entries.is_empty() {
        return None;
    }
    Some(ExpectedZnode::with_data(place.path(), AclZnode::new(entries).encode()))
}

/// The names of all resources in one directory that have entries.
pub(super) fn names(image: &MetadataImage, pattern: PatternType, resource: ResourceType) -> Vec<&str> {
    // Patterns are sorted by resource type first, so this range has all patterns of that type.
    let from = ResourcePattern { resource_type: resource.code(), name: "".into(), pattern_type: i8::MIN };
    let to = ResourcePattern { resource_type: resource.code() + 1, name: "".into(), pattern_type: i8::MIN };
    let patterns = image.acls().pattern_map().range(from..to).map(|(key, _)| key);
    patterns.filter(|key| key.pattern_type == pattern.code()).map(|key| &*key.name).collect()
}

/// Rewrites the whole znode of each resource whose entries have changed. The changed resources are taken from the
/// entries of both images, because a removed entry is only in the earlier one.
pub(super) fn project(before: &MetadataImage, after: &MetadataImage, planner: &mut OpPlanner<'_>) {
    let mut touched: BTreeSet<&ResourcePattern> = BTreeSet::new();
    for item in before.acls().entry_map().diff(after.acls().entry_map()) {
        match item {
            DiffItem::Add(_, entry) | DiffItem::Remove(_, entry) => {
                touched.insert(&entry.pattern);
            }
            DiffItem::Update { old: (_, old), new: (_, new) } => {
                touched.insert(&old.pattern);
                touched.insert(&new.pattern);
            }
        }
    }

    for pattern in touched {
        if let Ok(place) = locate_znode(pattern) {
            let old_entries = representable_entries(before, pattern);
            let new_entries = representable_entries(after, pattern);
            let old = if old_entries.is_empty() { None } else { Some(&old_entries) };
            let new = if new_entries.is_empty() { None } else { Some(&new_entries) };
            planner.replace(&place.entity(), &place.path(), old, new, |entries| {
                AclZnode::new(entries.iter().cloned()).encode()
            });
        }
        if after.acls().entries_for_pattern(pattern).next().is_some() {
            planner.note_unrepresentable(unrepresentable_entries(after, pattern));
        }
    }
}
