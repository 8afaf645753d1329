//! The whole tree of an image.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use metadata_core::image::{ConfigResourceType, MetadataFamily, MetadataImage};
use metadata_core::store::UnrepresentableEntity;

use super::quotas::QuotaNames;
use super::{EntityKind, ExpectedZnode, ProjectedEntity, ProjectionContext, acls, configs, quotas, tokens, topics};
use crate::znode::acl::{PatternType, ResourceType};
use crate::znode::path::{self, sorted_resource_types};
use crate::znode::quota::{CLIENT_ID, IP};

/// The tree that an image projects to. Creating a projector costs nothing: znodes are only built on request, and quotas
/// and credentials are only examined when their entities are listed.
#[derive(Debug)]
pub struct ImageProjector<'a> {
    image: &'a MetadataImage,
    context: &'a ProjectionContext,
    quotas: OnceLock<QuotaNames>,
}

impl<'a> ImageProjector<'a> {
    /// The projection of `image`.
    pub fn new(image: &'a MetadataImage, context: &'a ProjectionContext) -> Self {
        Self { image, context, quotas: OnceLock::new() }
    }

    fn quotas(&self) -> &QuotaNames {
        self.quotas.get_or_init(|| QuotaNames::of(self.image))
    }

    /// The names of brokers' config nodes, in order.
    fn broker_config_names(&self) -> Vec<Arc<str>> {
        let resources = self.image.configs().keys();
        let resources = resources.filter(|resource| resource.resource_type == ConfigResourceType::Broker);
        let names = resources.filter_map(|resource| match configs::locate_znode(resource, self.image) {
            Ok(configs::ConfigPlace::Broker(znode)) => Some(znode),
            _ => None,
        });
        let mut names: Vec<_> = names.collect();
        names.sort();
        names
    }

    /// The context of the projection.
    pub fn context(&self) -> &'a ProjectionContext {
        self.context
    }

    /// The entities of one kind that have znodes, in the order of the names' bytes.
    pub fn entities(&self, kind: EntityKind) -> Box<dyn Iterator<Item = ProjectedEntity> + '_> {
        match kind {
            EntityKind::Containers => Box::new(std::iter::once(ProjectedEntity::Containers)),
            EntityKind::Topics => {
                let names = self.image.topics().iter_by_name().map(|(name, _)| name);
                let representable = names.filter(|name| topics::unrepresentable_topic(name).is_none());
                Box::new(representable.cloned().map(ProjectedEntity::Topic))
            }
            EntityKind::BrokerConfigs => {
                Box::new(self.broker_config_names().into_iter().map(ProjectedEntity::BrokerConfig))
            }
            EntityKind::Users => Box::new(self.quotas().users.iter().cloned().map(ProjectedEntity::User)),
            EntityKind::Clients => Box::new(self.quotas().clients.iter().cloned().map(ProjectedEntity::Client)),
            EntityKind::Ips => Box::new(self.quotas().ips.iter().cloned().map(ProjectedEntity::Ip)),
            EntityKind::ProducerIds => Box::new(std::iter::once(ProjectedEntity::ProducerIds)),
            EntityKind::Acls => {
                let directories = PatternType::ALL
                    .into_iter()
                    .flat_map(|pattern| sorted_resource_types().map(|resource| (pattern, resource)));
                Box::new(directories.flat_map(move |(pattern, resource)| self.acl_entities(pattern, resource)))
            }
            EntityKind::Tokens => {
                let all = self.image.tokens().iter();
                let representable = all.filter(|(id, token)| tokens::unrepresentable_token(id, token).is_none());
                Box::new(representable.map(|(id, _)| ProjectedEntity::Token(Arc::clone(id))))
            }
        }
    }

    /// The resources in one directory of access control entries that have a znode.
    fn acl_entities(&self, pattern: PatternType, resource: ResourceType) -> impl Iterator<Item = ProjectedEntity> {
        acls::names(self.image, pattern, resource)
            .into_iter()
            .filter(move |name| acls::node(self.image, pattern, resource, name).is_some())
            .map(move |name| ProjectedEntity::Acl(pattern, resource, name.into()))
    }

    /// The znodes of one entity, parents before children; none if the image has no such entity.
    pub fn expected(&self, entity: &ProjectedEntity) -> Vec<ExpectedZnode> {
        match entity {
            ProjectedEntity::Containers => entity.roots().into_iter().map(ExpectedZnode::container).collect(),
            ProjectedEntity::Topic(name) => match self.image.topics().id(name) {
                Some(id) => {
                    let config = configs::topic_node(self.image, name, self.context);
                    topics::nodes(self.image, name, id, self.context).into_iter().chain(config).collect()
                }
                None => Vec::new(),
            },
            ProjectedEntity::BrokerConfig(znode) => {
                configs::broker_node(self.image, znode, self.context).into_iter().collect()
            }
            ProjectedEntity::User(znode) => quotas::user_nodes(self.image, znode),
            ProjectedEntity::Client(znode) => quotas::node(self.image, CLIENT_ID, znode).into_iter().collect(),
            ProjectedEntity::Ip(znode) => quotas::node(self.image, IP, znode).into_iter().collect(),
            ProjectedEntity::ProducerIds => vec![self.producer_ids_znode()],
            ProjectedEntity::Acl(pattern, resource, name) => {
                acls::node(self.image, *pattern, *resource, name).into_iter().collect()
            }
            ProjectedEntity::Token(id) => tokens::node(self.image, id).into_iter().collect(),
        }
    }

    /// The znodes of an entity that contain settings. For a topic this is cheaper than building all of them.
    pub fn settings(&self, entity: &ProjectedEntity) -> Vec<ExpectedZnode> {
        let mut znodes = match entity {
            ProjectedEntity::Containers | ProjectedEntity::ProducerIds => Vec::new(),
            ProjectedEntity::Topic(name) => {
                let config =
                    self.image.topics().id(name).and_then(|_| configs::topic_node(self.image, name, self.context));
                config.into_iter().collect()
            }
            entity => self.expected(entity),
        };
        znodes.retain(|znode| znode.data.is_some());
        znodes
    }

    fn producer_ids_znode(&self) -> ExpectedZnode {
        ExpectedZnode { data: super::producer_id_block(self.image), ..ExpectedZnode::container(path::PRODUCER_IDS) }
    }

    /// Every znode of the projection, in the order of a walk ([`path::walk_order`]), made one entity at a time.
    pub fn znodes(&self) -> impl Iterator<Item = ExpectedZnode> + '_ {
        path::containers().flat_map(move |container| {
            let below = self.znodes_below(&container);
            let node = if container == path::PRODUCER_IDS {
                self.producer_ids_znode()
            } else {
                ExpectedZnode::container(container)
            };
            std::iter::once(node).chain(below)
        })
    }

    /// The znodes below `container`, except for nested containers and their content.
    fn znodes_below(&self, container: &str) -> Box<dyn Iterator<Item = ExpectedZnode> + '_> {
        let kind = match container {
            path::TOPICS => {
                let topics = self.image.topics().iter_by_name();
                return Box::new(topics.flat_map(|(name, id)| topics::nodes(self.image, name, id, self.context)));
            }
            path::TOPIC_CONFIGS => {
                let names = self.image.topics().iter_by_name().map(|(name, _)| name);
                return Box::new(names.filter_map(|name| configs::topic_node(self.image, name, self.context)));
            }
            path::BROKER_CONFIGS => EntityKind::BrokerConfigs,
            path::USERS => EntityKind::Users,
            path::CLIENTS => EntityKind::Clients,
            path::IPS => EntityKind::Ips,
            path::TOKENS => EntityKind::Tokens,
            other => return self.acls_below(other),
        };
        Box::new(self.entities(kind).flat_map(|entity| self.expected(&entity)))
    }

    fn acls_below(&self, container: &str) -> Box<dyn Iterator<Item = ExpectedZnode> + '_> {
        let directories = PatternType::ALL
            .into_iter()
            .flat_map(|pattern| ResourceType::ALL.into_iter().map(move |resource| (pattern, resource)));
        let found =
            directories.into_iter().find(|(pattern, resource)| path::acl_directory(*pattern, *resource) == container);
        let Some((pattern, resource)) = found else { return Box::new(std::iter::empty()) };
        let names = acls::names(self.image, pattern, resource).into_iter();
        Box::new(names.filter_map(move |name| acls::node(self.image, pattern, resource, name)))
    }

    /// Why an entity's znodes must not be written although the image contains the entity; `None` if they may be
    /// written.
    pub(crate) fn withholding_reason(&self, entity: &ProjectedEntity) -> Option<UnrepresentableEntity> {
        configs::withholding_reason(self.image, entity, self.context)
    }

    /// The passwords in an entity's configs.
    pub fn passwords(&self, entity: &ProjectedEntity) -> BTreeMap<&'a str, &'a str> {
        configs::passwords(self.image, entity)
    }

    /// Everything in the image that ZooKeeper can't hold.
    pub fn unrepresentable(&self) -> Vec<UnrepresentableEntity> {
        MetadataFamily::ALL.iter().flat_map(|family| self.unrepresentable_in_family(*family)).collect()
    }

    fn unrepresentable_in_family(&self, family: MetadataFamily) -> Vec<UnrepresentableEntity> {
        match family {
            // These only exist in the log: after a rollback brokers register in ZooKeeper, and there are no feature
            // levels.
            MetadataFamily::Features | MetadataFamily::Registrations => Vec::new(),
            MetadataFamily::Topics => {
                self.image.topics().iter_by_name().filter_map(|(name, _)| topics::unrepresentable_topic(name)).collect()
            }
            MetadataFamily::Configs => {
                let resources = self.image.configs().keys();
                let lost = resources.filter_map(|resource| match configs::locate_znode(resource, self.image) {
                    Ok(configs::ConfigPlace::Topic(name)) => self.withholding_reason(&ProjectedEntity::Topic(name)),
                    Ok(configs::ConfigPlace::Broker(znode)) => {
                        self.withholding_reason(&ProjectedEntity::BrokerConfig(znode))
                    }
                    Err(lost) => Some(lost),
                });
                lost.collect()
            }
            // Credentials are found together with the quotas, because a user's znode contains both.
            MetadataFamily::Quotas => self.quotas().losses.clone(),
            MetadataFamily::Credentials | MetadataFamily::ProducerIds => Vec::new(),
            MetadataFamily::Acls => self
                .image
                .acls()
                .patterns()
                .flat_map(|pattern| acls::unrepresentable_entries(self.image, pattern))
                .collect(),
            MetadataFamily::Tokens => {
                self.image.tokens().iter().filter_map(|(id, token)| tokens::unrepresentable_token(id, token)).collect()
            }
        }
    }
}
