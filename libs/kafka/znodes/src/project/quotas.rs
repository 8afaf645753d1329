//! Quotas of users, client ids and IP addresses, and the credentials of users.
//!
//! A user's quotas and credentials share one znode, and each write contains both. A node exists exactly as long as the
//! image has something for it. Kafka's migration leaves empty nodes behind, but then an image would not show whether a
//! node must be created or set. ZooKeeper-mode brokers delete such nodes too, and read a missing one as "no quotas".

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use imbl::ordmap::DiffItem;
use metadata_core::image::{MetadataImage, QuotaEntity, QuotaEntries, ScramKey};
use metadata_core::store::UnrepresentableEntity;

use super::planner::{OpPlanner, unrepresentable_entity};
use super::{ExpectedZnode, ProjectedEntity};
use crate::znode::name::{self, path_component_error};
use crate::znode::quota::{self, CLIENT_ID, IP, QuotaType, USER};
use crate::znode::{MalformedData, config, path, scram};

/// The properties of one znode. Where they are wrapped in an `Option`, `None` is used instead of an empty map.
type NodeProperties = BTreeMap<String, String>;

/// Where an entity's quotas are stored, as names of znodes.
#[derive(Debug, Clone, PartialEq, Eq)]
enum QuotaPlace {
    User(Arc<str>),
    UserClient(Arc<str>, Arc<str>),
    Client(Arc<str>),
    Ip(Arc<str>),
}

fn znode_name(name: Option<&str>) -> Result<Arc<str>, MalformedData> {
    let znode = name::entity(name);
    match path_component_error(&znode) {
        Some(reason) => Err(MalformedData::new(format!("its name is not a znode: {reason}"))),
        None => Ok(znode.into()),
    }
}

fn locate_znode(entity: &QuotaEntity) -> Result<QuotaPlace, MalformedData> {
    let name = |kind: &str| entity.0.get(kind).map(|name| znode_name(name.as_deref())).transpose();
    let place = match (name(USER)?, name(CLIENT_ID)?, name(IP)?) {
        (Some(user), None, None) => QuotaPlace::User(user),
        (Some(user), Some(client), None) => QuotaPlace::UserClient(user, client),
        (None, Some(client), None) => QuotaPlace::Client(client),
        (None, None, Some(ip)) => QuotaPlace::Ip(ip),
        _ => return Err(MalformedData::new("ZooKeeper has no such combination")),
    };
    if entity.0.keys().all(|kind| [USER, CLIENT_ID, IP].contains(&&**kind)) {
        Ok(place)
    } else {
        Err(MalformedData::new("ZooKeeper has no such combination"))
    }
}

/// Describes an entity: `user "alice", client-id default`.
fn describe(entity: &QuotaEntity) -> String {
    let parts = entity.0.iter().rev().map(|(kind, name)| match name {
        Some(name) => format!("{kind} {name:?}"),
        None => format!("{kind} default"),
    });
    parts.collect::<Vec<_>>().join(", ")
}

/// The properties of one znode, and the quotas and credentials that were left out because ZooKeeper can't hold them.
#[derive(Default)]
struct ProjectedProperties {
    properties: NodeProperties,
    losses: Vec<UnrepresentableEntity>,
}

/// The quotas of an entity as the properties of its znode.
fn quota_properties(entity: &QuotaEntity, entries: &QuotaEntries) -> ProjectedProperties {
    let place = match locate_znode(entity) {
        Ok(place) => place,
        Err(reason) => {
            let loss = unrepresentable_entity(format!("quotas of {}", describe(entity)), reason);
            return ProjectedProperties { properties: NodeProperties::new(), losses: vec![loss] };
        }
    };

    let quota_type_of: fn(&str) -> Option<QuotaType> = match place {
        QuotaPlace::Ip(_) => quota::ip_quota,
        QuotaPlace::User(_) | QuotaPlace::UserClient(..) | QuotaPlace::Client(_) => quota::user_or_client_quota,
    };
    let mut properties = NodeProperties::new();
    let mut losses = Vec::new();
    for (key, value) in entries {
        let text = match quota_type_of(key) {
            Some(quota) => quota::format_value(quota, value.0),
            None => Err("ZooKeeper has no such quota"),
        };
        match text {
            Ok(text) => {
                properties.insert(key.to_string(), text);
            }
            Err(reason) => losses.push(unrepresentable_entity(format!("{key} of {}", describe(entity)), reason)),
        }
    }
    ProjectedProperties { properties, losses }
}

fn quotas_of(image: &MetadataImage, entity: &QuotaEntity) -> ProjectedProperties {
    image.quotas().get(entity).map(|entries| quota_properties(entity, entries)).unwrap_or_default()
}

/// The quotas and credentials of one user; `None` is the default user, which can't have credentials.
fn user_properties(image: &MetadataImage, user: Option<&Arc<str>>) -> ProjectedProperties {
    let ProjectedProperties { mut properties, mut losses } =
        quotas_of(image, &QuotaEntity::of([(USER, user.map(|name| &**name))]));
    let Some(user) = user else { return ProjectedProperties { properties, losses } };

    let key = |mechanism| ScramKey { user: Arc::clone(user), mechanism };
    for (key, credential) in image.scram().range(key(i8::MIN)..=key(i8::MAX)) {
        let reason = match (scram::mechanism_name(key.mechanism), znode_name(Some(user))) {
            (Some(mechanism), Ok(_)) => {
                properties.insert(mechanism.to_owned(), scram::encode(credential));
                continue;
            }
            (_, Err(reason)) => reason,
            (None, _) => MalformedData::new("ZooKeeper has no such mechanism"),
        };
        losses.push(unrepresentable_entity(
            format!("SCRAM credential of mechanism {} of user {user:?}", key.mechanism),
            reason,
        ));
    }
    ProjectedProperties { properties, losses }
}

fn encode_properties(properties: &NodeProperties) -> Bytes {
    config::encode(properties.iter().map(|(key, text)| (key.as_str(), text.as_str())))
}

/// The names of the znodes that hold quotas and credentials, and what ZooKeeper can't hold of them.
#[derive(Debug, Default)]
pub(super) struct QuotaNames {
    pub(super) users: BTreeSet<Arc<str>>,
    pub(super) clients: BTreeSet<Arc<str>>,
    pub(super) ips: BTreeSet<Arc<str>>,
    pub(super) losses: Vec<UnrepresentableEntity>,
}

impl QuotaNames {
    /// Collects all quotas and credentials of the image.
    pub(super) fn of(image: &MetadataImage) -> Self {
        let mut names = Self::default();
        let mut users: BTreeSet<Option<Arc<str>>> =
            image.scram().keys().map(|key| Some(Arc::clone(&key.user))).collect();
        for (entity, entries) in image.quotas() {
            let place = locate_znode(entity);
            if let Ok(QuotaPlace::User(_)) = place {
                users.extend(entity.0.values().cloned());
                continue;
            }
            let ProjectedProperties { properties, losses } = quota_properties(entity, entries);
            names.losses.extend(losses);
            if properties.is_empty() {
                continue;
            }
            match place {
                Ok(QuotaPlace::UserClient(user, _)) => drop(names.users.insert(user)),
                Ok(QuotaPlace::Client(client)) => drop(names.clients.insert(client)),
                Ok(QuotaPlace::Ip(ip)) => drop(names.ips.insert(ip)),
                Ok(QuotaPlace::User(_)) | Err(_) => {}
            }
        }

        for user in users {
            let ProjectedProperties { properties, losses } = user_properties(image, user.as_ref());
            names.losses.extend(losses);
            if !properties.is_empty()
                && let Ok(znode) = znode_name(user.as_deref())
            {
                names.users.insert(znode);
            }
        }
        names
    }
}

/// The znodes of one user by the name of the user's znode, in the order of a walk.
pub(super) fn user_nodes(image: &MetadataImage, znode: &str) -> Vec<ExpectedZnode> {
    let Ok(user) = name::parse_entity(znode) else { return Vec::new() };
    let own = user_properties(image, user.as_deref().map(Arc::from).as_ref()).properties;
    let clients = clients_of(image, user.as_deref());
    if own.is_empty() && clients.is_empty() {
        return Vec::new();
    }
    let mut nodes = vec![ExpectedZnode::with_data(path::user(znode), encode_properties(&own))];
    if !clients.is_empty() {
        nodes.push(ExpectedZnode::container(path::user_clients(znode)));
    }
    for (client, properties) in &clients {
        nodes.push(ExpectedZnode::with_data(path::user_client(znode, client), encode_properties(properties)));
    }
    nodes
}

/// The quotas of a user combined with client ids, by the names of their znodes.
fn clients_of(image: &MetadataImage, user: Option<&str>) -> BTreeMap<Arc<str>, NodeProperties> {
    let clients = image.quotas_of_user(user).filter_map(|(entity, entries)| match locate_znode(entity) {
        Ok(QuotaPlace::UserClient(_, client)) => Some((client, quota_properties(entity, entries).properties)),
        _ => None,
    });
    clients.filter(|(_, properties)| !properties.is_empty()).collect()
}

/// The znode of a client id, or of an IP address, by its name.
pub(super) fn node(image: &MetadataImage, kind: &str, znode: &str) -> Option<ExpectedZnode> {
    let name = name::parse_entity(znode).ok()?;
    let properties = quotas_of(image, &QuotaEntity::of([(kind, name.as_deref())])).properties;
    if properties.is_empty() {
        return None;
    }
    let znode_path = if kind == IP { path::ip(znode) } else { path::client(znode) };
    Some(ExpectedZnode::with_data(znode_path, encode_properties(&properties)))
}

/// The properties before and after a change.
#[derive(Debug, Default, PartialEq, Eq)]
struct PropertiesChange {
    before: NodeProperties,
    after: NodeProperties,
}

impl PropertiesChange {
    fn creates_znode(&self) -> bool {
        self.before.is_empty() && !self.after.is_empty()
    }

    fn deletes_znode(&self) -> bool {
        !self.before.is_empty() && self.after.is_empty()
    }

    fn plan(&self, entity: &ProjectedEntity, znode_path: &str, planner: &mut OpPlanner<'_>) {
        let before = if self.before.is_empty() { None } else { Some(&self.before) };
        let after = if self.after.is_empty() { None } else { Some(&self.after) };
        planner.replace(entity, znode_path, before, after, encode_properties);
    }
}

/// The changes of one user.
#[derive(Debug, Default)]
struct UserChange {
    /// The change of the user's own znode.
    own: PropertiesChange,
    /// The changes of the user's quotas for single client ids, by the name of the client id's znode.
    clients: BTreeMap<Arc<str>, PropertiesChange>,
}

impl UserChange {
    /// Whether a node is created or deleted, so that it matters whether the user has other client ids.
    fn creates_or_deletes_znodes(&self) -> bool {
        let mut changes = self.clients.values().chain([&self.own]);
        changes.any(|change| change.creates_znode() || change.deletes_znode())
    }
}

/// Plans the changes of quotas and credentials: users first, then client ids, then IP addresses, each sorted by znode
/// name.
pub(super) fn project(before: &MetadataImage, after: &MetadataImage, planner: &mut OpPlanner<'_>) {
    let mut users: BTreeMap<Arc<str>, UserChange> = BTreeMap::new();
    let mut clients: BTreeMap<Arc<str>, PropertiesChange> = BTreeMap::new();
    let mut ips: BTreeMap<Arc<str>, PropertiesChange> = BTreeMap::new();
    // The users that a change concerns, by name (`None` is the default user). The value is true if the user's own
    // quotas or credentials changed, and false if only quotas for one of its client ids did.
    let mut touched_users: BTreeMap<Option<Arc<str>>, bool> = BTreeMap::new();

    for item in before.quotas().diff(after.quotas()) {
        let entity = match item {
            DiffItem::Add(entity, _) | DiffItem::Remove(entity, _) | DiffItem::Update { new: (entity, _), .. } => {
                entity
            }
        };
        let user = entity.0.get(USER).cloned();
        let place = locate_znode(entity);
        if let Some(user) = &user
            && let Ok(QuotaPlace::User(_)) = &place
        {
            touched_users.insert(user.clone(), true);
            continue;
        }

        let old = quotas_of(before, entity).properties;
        let ProjectedProperties { properties: new, losses } = quotas_of(after, entity);
        planner.note_unrepresentable(losses);
        let change = PropertiesChange { before: old, after: new };
        match (place, user) {
            (Ok(QuotaPlace::UserClient(znode, client)), Some(user)) => {
                users.entry(znode).or_default().clients.insert(client, change);
                touched_users.entry(user).or_insert(false);
            }
            (Ok(QuotaPlace::Client(client)), _) => {
                clients.insert(client, change);
            }
            (Ok(QuotaPlace::Ip(ip)), _) => {
                ips.insert(ip, change);
            }
            _ => {}
        }
    }

    for item in before.scram().diff(after.scram()) {
        let key = match item {
            DiffItem::Add(key, _) | DiffItem::Remove(key, _) | DiffItem::Update { new: (key, _), .. } => key,
        };
        touched_users.insert(Some(Arc::clone(&key.user)), true);
    }

    for (user, own_changed) in touched_users {
        let old = user_properties(before, user.as_ref()).properties;
        let ProjectedProperties { properties: new, losses } = user_properties(after, user.as_ref());
        if own_changed {
            planner.note_unrepresentable(losses);
        }
        if let Ok(znode) = znode_name(user.as_deref()) {
            users.entry(znode).or_default().own = PropertiesChange { before: old, after: new };
        }
    }

    project_users(before, after, &users, planner);
    for (znode, change) in clients {
        change.plan(&ProjectedEntity::Client(Arc::clone(&znode)), &path::client(&znode), planner);
    }
    for (znode, change) in ips {
        change.plan(&ProjectedEntity::Ip(Arc::clone(&znode)), &path::ip(&znode), planner);
    }
}

fn project_users(
    before: &MetadataImage,
    after: &MetadataImage,
    users: &BTreeMap<Arc<str>, UserChange>,
    planner: &mut OpPlanner<'_>,
) {
    let restructured_users: BTreeSet<&Arc<str>> =
        users.iter().filter(|(_, change)| change.creates_or_deletes_znodes()).map(|(znode, _)| znode).collect();
    let had_clients = users_with_clients(before, &restructured_users);
    let has_clients = users_with_clients(after, &restructured_users);
    for (znode, change) in users {
        project_user(znode, change, had_clients.contains(znode), has_clients.contains(znode), planner);
    }
}

/// Which of these users have quotas combined with a client id.
fn users_with_clients(image: &MetadataImage, users: &BTreeSet<&Arc<str>>) -> BTreeSet<Arc<str>> {
    let has_clients =
        |znode: &str| name::parse_entity(znode).is_ok_and(|user| !clients_of(image, user.as_deref()).is_empty());
    users.iter().filter(|znode| has_clients(znode)).map(|znode| Arc::clone(znode)).collect()
}

/// Plans the change of one user. Child znodes are deleted before the user's own znode is changed, and created after it.
///
/// `had_clients` and `has_clients` say whether the user has quotas for client ids before and after the change. They are
/// only correct, and only needed, if znodes are created or deleted.
fn project_user(
    znode: &Arc<str>,
    change: &UserChange,
    had_clients: bool,
    has_clients: bool,
    planner: &mut OpPlanner<'_>,
) {
    let entity = ProjectedEntity::User(Arc::clone(znode));
    for (client, change) in change.clients.iter().filter(|(_, change)| change.deletes_znode()) {
        change.plan(&entity, &path::user_client(znode, client), planner);
    }
    if had_clients && !has_clients {
        planner.delete(&entity, path::user_clients(znode));
    }

    let own = &change.own;
    let znode_path = path::user(znode);
    let existed = had_clients || !own.before.is_empty();
    let exists = has_clients || !own.after.is_empty();
    match (existed, exists) {
        (false, true) => planner.create(&entity, znode_path.as_str(), Some(encode_properties(&own.after))),
        (true, true) if own.before != own.after => {
            planner.set(&entity, znode_path.as_str(), Some(encode_properties(&own.after)))
        }
        (true, false) => planner.delete(&entity, znode_path.as_str()),
        _ => {}
    }
    if own.before != own.after {
        planner.notify(&entity, &znode_path);
    }

    if !had_clients && has_clients {
        planner.create(&entity, path::user_clients(znode), None);
    }
    for (client, change) in change.clients.iter().filter(|(_, change)| !change.deletes_znode()) {
        change.plan(&entity, &path::user_client(znode, client), planner);
    }
}
