//! The parts of a projection: entities, each with its own znodes.

use std::fmt;
use std::sync::Arc;

use super::SettingsAuthority;
use crate::znode::acl::{PatternType, ResourceType};
use crate::znode::path::{self, ZnodeKind};

/// A part of the image with its own znodes. Entities don't share znodes, so they can be synced one by one.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ProjectedEntity {
    /// The containers that always exist.
    Containers,
    /// A topic by its name: its assignment, partitions, config, and pending deletion.
    Topic(Arc<str>),
    /// A broker's config by the name of its znode.
    BrokerConfig(Arc<str>),
    /// A user by the name of its znode: quotas, credentials, and the quotas of the user with each client id.
    User(Arc<str>),
    /// A client id by the name of its znode.
    Client(Arc<str>),
    /// An IP address by the name of its znode.
    Ip(Arc<str>),
    /// The producer id block.
    ProducerIds,
    /// The entries of one access control resource.
    Acl(PatternType, ResourceType, Arc<str>),
    /// A delegation token by its id.
    Token(Arc<str>),
}

/// Kinds of entities, in the order in which they are written.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum EntityKind {
    /// [`ProjectedEntity::Containers`].
    Containers,
    /// [`ProjectedEntity::Topic`].
    Topics,
    /// [`ProjectedEntity::BrokerConfig`].
    BrokerConfigs,
    /// [`ProjectedEntity::User`].
    Users,
    /// [`ProjectedEntity::Client`].
    Clients,
    /// [`ProjectedEntity::Ip`].
    Ips,
    /// [`ProjectedEntity::ProducerIds`].
    ProducerIds,
    /// [`ProjectedEntity::Acl`].
    Acls,
    /// [`ProjectedEntity::Token`].
    Tokens,
}

impl EntityKind {
    /// All kinds, in the order in which they are written: Kafka's, containers first.
    pub const ALL: [Self; 9] = [
        Self::Containers,
        Self::Topics,
        Self::BrokerConfigs,
        Self::Users,
        Self::Clients,
        Self::Ips,
        Self::ProducerIds,
        Self::Acls,
        Self::Tokens,
    ];

    /// Whether plans write entities of this kind. Settings, such as configs, quotas and ACLs, are written only under
    /// [`SettingsAuthority::FromTheLog`].
    pub fn is_written_under(self, settings: SettingsAuthority) -> bool {
        settings == SettingsAuthority::FromTheLog || matches!(self, Self::Containers | Self::Topics | Self::ProducerIds)
    }

    /// The paths of the znodes whose children are the entities of this kind; [`ProjectedEntity::from_path`] returns the
    /// entity for such a child. The list is empty for the two kinds that have a single entity.
    pub fn parents(self) -> Vec<String> {
        let fixed = |paths: &[&str]| paths.iter().map(|path| (*path).to_owned()).collect();
        match self {
            Self::Containers | Self::ProducerIds => Vec::new(),
            Self::Topics => fixed(&[path::TOPICS, path::TOPIC_CONFIGS, path::PENDING_DELETIONS]),
            Self::BrokerConfigs => fixed(&[path::BROKER_CONFIGS]),
            Self::Users => fixed(&[path::USERS]),
            Self::Clients => fixed(&[path::CLIENTS]),
            Self::Ips => fixed(&[path::IPS]),
            Self::Acls => PatternType::ALL
                .into_iter()
                .flat_map(|pattern| {
                    path::sorted_resource_types().map(|resource| path::acl_directory(pattern, resource))
                })
                .collect(),
            Self::Tokens => fixed(&[path::TOKENS]),
        }
    }
}

impl ProjectedEntity {
    /// The entity that the znode at `path` belongs to, if any.
    pub fn from_path(path: &str) -> Option<Self> {
        let entity = match ZnodeKind::of(path) {
            ZnodeKind::Container => Self::Containers,
            ZnodeKind::Topic(name)
            | ZnodeKind::Partitions(name)
            | ZnodeKind::Partition(name, _)
            | ZnodeKind::PartitionState(name, _)
            | ZnodeKind::TopicConfig(name)
            | ZnodeKind::PendingDeletion(name) => Self::Topic(name.into()),
            ZnodeKind::BrokerConfig(name) => Self::BrokerConfig(name.into()),
            ZnodeKind::User(user) | ZnodeKind::UserClients(user) | ZnodeKind::UserClient(user, _) => {
                Self::User(user.into())
            }
            ZnodeKind::Client(name) => Self::Client(name.into()),
            ZnodeKind::Ip(name) => Self::Ip(name.into()),
            ZnodeKind::ProducerIds => Self::ProducerIds,
            ZnodeKind::Acl(pattern, resource, name) => Self::Acl(pattern, resource, name.into()),
            ZnodeKind::Token(id) => Self::Token(id.into()),
            _ => return None,
        };
        Some(entity)
    }

    /// The entity's kind.
    pub fn kind(&self) -> EntityKind {
        match self {
            Self::Containers => EntityKind::Containers,
            Self::Topic(_) => EntityKind::Topics,
            Self::BrokerConfig(_) => EntityKind::BrokerConfigs,
            Self::User(_) => EntityKind::Users,
            Self::Client(_) => EntityKind::Clients,
            Self::Ip(_) => EntityKind::Ips,
            Self::ProducerIds => EntityKind::ProducerIds,
            Self::Acl(..) => EntityKind::Acls,
            Self::Token(_) => EntityKind::Tokens,
        }
    }

    /// The paths of the entity's topmost znodes. Everything below them belongs to the entity too, except for
    /// [`ProjectedEntity::Containers`], which consists of only these znodes.
    pub fn roots(&self) -> Vec<String> {
        match self {
            Self::Containers => path::containers().filter(|path| path != path::PRODUCER_IDS).collect(),
            Self::Topic(name) => vec![path::pending_deletion(name), path::topic(name), path::topic_config(name)],
            Self::BrokerConfig(name) => vec![path::broker_config(name)],
            Self::User(user) => vec![path::user(user)],
            Self::Client(name) => vec![path::client(name)],
            Self::Ip(name) => vec![path::ip(name)],
            Self::ProducerIds => vec![path::PRODUCER_IDS.to_owned()],
            Self::Acl(pattern, resource, name) => vec![path::acl(*pattern, *resource, name)],
            Self::Token(id) => vec![path::token(id)],
        }
    }
}

impl fmt::Display for ProjectedEntity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Containers => f.write_str("the containers"),
            Self::Topic(name) => write!(f, "topic {name}"),
            Self::BrokerConfig(name) => write!(f, "config of broker {name}"),
            Self::User(user) => write!(f, "user {user}"),
            Self::Client(name) => write!(f, "client id {name}"),
            Self::Ip(name) => write!(f, "IP address {name}"),
            Self::ProducerIds => f.write_str("the producer id block"),
            Self::Acl(PatternType::Literal, resource, name) => write!(f, "acl of {} {name}", resource.directory()),
            Self::Acl(PatternType::Prefixed, resource, name) => write!(f, "acl of {} {name}*", resource.directory()),
            Self::Token(id) => write!(f, "delegation token {id}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_root_belongs_to_its_entity() {
        let name: Arc<str> = "x".into();
        let entities = [
            ProjectedEntity::Containers,
            ProjectedEntity::Topic(name.clone()),
            ProjectedEntity::BrokerConfig(name.clone()),
            ProjectedEntity::User(name.clone()),
            ProjectedEntity::Client(name.clone()),
            ProjectedEntity::Ip(name.clone()),
            ProjectedEntity::ProducerIds,
            ProjectedEntity::Acl(PatternType::Prefixed, ResourceType::Group, name.clone()),
            ProjectedEntity::Token(name),
        ];
        assert_eq!(entities.each_ref().map(ProjectedEntity::kind), EntityKind::ALL);
        for entity in entities {
            for root in entity.roots() {
                assert_eq!(ProjectedEntity::from_path(&root).as_ref(), Some(&entity), "{root}");
            }
            for parent in entity.kind().parents() {
                assert_eq!(
                    ProjectedEntity::from_path(&format!("{parent}/x")).map(|child| child.kind()),
                    Some(entity.kind())
                );
            }
        }
        assert_eq!(ProjectedEntity::from_path("/controller"), None);
        assert_eq!(ProjectedEntity::from_path("/config/changes/config_change_0000000001"), None);
    }
}
