//! The brokers to which a controller that acts as one of them relays requests.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use async_trait::async_trait;
use decisions::authorize::AclAuthorizer;
use decisions::named_users::{NamedUsers, as_login};
use kafka_common::KafkaPrincipal;
use kafka_protocol::messages::metadata_response::MetadataResponseBroker;
use kafka_protocol::messages::{ApiVersionsRequest, ApiVersionsResponse, MetadataResponse};
use kafka_wire::client::{ChannelSecurity, ask_broker};
use kafka_wire::convert::text;
use kafka_wire::error::ConnectionError;
use kafka_wire::server::{RelayTargets, Request, UpstreamConnection};
use metadata_core::id::NodeId;
use metadata_core::image::{ListenerEndpoint, MetadataImage};
use metadata_core::log::MetadataLog;
use metadata_core::record::ZkMigrationState;
use migration::propagate::best_suited_brokers;

use super::verified_brokers::VerifiedBrokers;
use super::{RelayListener, ServeOptions};

/// The brokers in the log, at the listener that one relay stands in for.
pub(super) struct RegisteredBrokers {
    log: Arc<dyn MetadataLog>,
    listener: String,
    inter_broker_listener: Option<String>,
    controller_id: NodeId,
    /// This controller's address at that listener.
    controller_endpoint: ListenerEndpoint,
    security: ChannelSecurity,
    /// `None` at a listener where no login is relayed.
    verified: Option<Arc<VerifiedBrokers>>,
    cluster_id: String,
    authorizer: AclAuthorizer,
    named_users: NamedUsers,
    has_custom_principal_builder: bool,
    /// Counts up, so that requests are spread over all brokers.
    round_robin_counter: AtomicUsize,
}

impl RegisteredBrokers {
    pub(super) fn new(
        log: Arc<dyn MetadataLog>,
        listener: String,
        relay: &RelayListener,
        security: ChannelSecurity,
        verified: Option<Arc<VerifiedBrokers>>,
        options: &ServeOptions,
    ) -> Self {
        Self {
            log,
            listener,
            inter_broker_listener: options.relay_endpoints.as_ref().map(|relays| relays.inter_broker_listener.clone()),
            controller_id: options.node_id,
            controller_endpoint: relay.endpoint.clone(),
            security,
            verified,
            cluster_id: options.cluster_id.clone(),
            authorizer: options.admin.authorizer.clone().unwrap_or_default(),
            named_users: options.admin.named_users.clone(),
            has_custom_principal_builder: relay.has_custom_principal_builder,
            round_robin_counter: AtomicUsize::new(0),
        }
    }

    fn candidates<'a>(&self, image: &'a MetadataImage) -> Vec<(NodeId, &'a ListenerEndpoint)> {
        brokers_with_protocol(image, &self.listener, self.controller_endpoint.security_protocol)
    }

    /// Picks the next broker to relay to, round-robin, and returns it with its address.
    async fn pick_broker(&self) -> Option<(NodeId, ListenerEndpoint)> {
        let image = self.log.image();
        let mut candidates = self.candidates(&image);
        if let Some(verified) = &self.verified {
            let selected = verified.select(&image, &candidates.iter().map(|(id, _)| *id).collect::<Vec<_>>()).await;
            candidates.retain(|(id, _)| selected.contains(id));
        }
        let turn = self.round_robin_counter.fetch_add(1, Ordering::Relaxed);
        candidates.get(turn.checked_rem(candidates.len())?).map(|(id, endpoint)| (*id, (*endpoint).clone()))
    }
}

#[async_trait]
impl RelayTargets for RegisteredBrokers {
    fn own_id(&self) -> NodeId {
        self.controller_id
    }

    fn is_between_brokers(&self) -> bool {
        self.inter_broker_listener.as_ref() == Some(&self.listener)
    }

    async fn connect(&self) -> Result<UpstreamConnection, ConnectionError> {
        let (id, endpoint) = self
            .pick_broker()
            .await
            .ok_or_else(|| ConnectionError::new("there is no broker that a request could be relayed to"))?;
        let stream = self.security.connect_for_others(&endpoint).await;
        let stream =
            stream.map_err(|why| ConnectionError::new(format!("a request can't be relayed to broker {id}: {why}")))?;
        Ok(UpstreamConnection { id, stream })
    }

    async fn fetch_api_versions(&self) -> Result<ApiVersionsResponse, ConnectionError> {
        let (id, endpoint) = self
            .pick_broker()
            .await
            .ok_or_else(|| ConnectionError::new("there is no broker whose requests could be looked up"))?;
        // Our credentials are for the listener between brokers. At another one we could leave a failed login, which the
        // roll call would take for a client's.
        let between_brokers = self
            .inter_broker_listener
            .as_ref()
            .and_then(|listener| self.log.image().cluster().broker(id)?.endpoints.get(listener).cloned());
        let endpoint = between_brokers.unwrap_or(endpoint);
        let asked = ask_broker(&endpoint, &self.security, NodeId::NONE, &ApiVersionsRequest::default(), 0).await;
        asked.map_err(|why| ConnectionError::new(format!("broker {id} does not say which requests it supports: {why}")))
    }

    fn has_better_broker(&self, current: NodeId) -> bool {
        let image = self.log.image();
        let candidates = self.candidates(&image);
        !candidates.is_empty() && candidates.iter().all(|(id, _)| *id != current)
    }

    fn may_authorize_by_host(&self, user: Option<&KafkaPrincipal>) -> bool {
        // A custom principal builder or authorizer may use the client's address, and there is no way to find out.
        if self.has_custom_principal_builder || self.named_users.has_custom_authorizer {
            return user.is_none_or(|user| {
                needs_plugin_to_authorize(user, &self.named_users, self.has_custom_principal_builder)
            });
        }
        may_authorize_by_host(&self.log.image(), &self.authorizer, user)
    }

    fn needs_broker_plugin(&self, request: &Request, user: &KafkaPrincipal) -> bool {
        needs_broker_plugin(request, user, &self.named_users, self.has_custom_principal_builder)
    }

    async fn list_brokers(&self) -> Option<MetadataResponse> {
        let controller = self.describe_self().await?;
        let image = self.log.image();
        let running = image.cluster().brokers().filter(|(_, broker)| !broker.fenced);
        let entries = running.filter_map(|(id, broker)| {
            let entry = metadata_entry(id, broker.endpoints.get(&self.listener)?);
            Some(entry.with_rack(broker.rack.as_deref().map(text)))
        });
        let response = MetadataResponse::default().with_cluster_id(Some(text(&self.cluster_id)));
        Some(response.with_controller_id(controller.node_id).with_brokers(entries.chain([controller]).collect()))
    }

    /// This controller is listed among the brokers only while it is active and a broker in ZooKeeper mode is running.
    async fn describe_self(&self) -> Option<MetadataResponseBroker> {
        let is_active = self.log.wait_for_leadership(None).await.ok()?.active;
        let is_listed = is_active
            && self.log.image().cluster().brokers().any(|(_, broker)| broker.is_migrating_zk_broker && !broker.fenced);
        if is_listed { Some(metadata_entry(self.controller_id, &self.controller_endpoint)) } else { None }
    }

    fn delegation_token_owner(&self, token_id: &str) -> Option<KafkaPrincipal> {
        let owner: KafkaPrincipal = self.log.image().tokens().get(token_id)?.owner.parse().ok()?;
        // Kafka keeps only the name (`ScramSaslServer`, `DefaultKafkaPrincipalBuilder`).
        Some(KafkaPrincipal::user(owner.name))
    }
}

fn metadata_entry(id: NodeId, ListenerEndpoint { host, port, .. }: &ListenerEndpoint) -> MetadataResponseBroker {
    MetadataResponseBroker::default().with_node_id(id.0.into()).with_host(text(host)).with_port((*port).into())
}

/// The brokers that requests may be relayed to, limited to those whose listener uses `protocol`. Any client that can
/// write to ZooKeeper can register a broker with a weaker protocol, and clients' passwords must not leave with less
/// protection than they arrived with.
fn brokers_with_protocol<'a>(
    image: &'a MetadataImage,
    listener: &str,
    protocol: i16,
) -> Vec<(NodeId, &'a ListenerEndpoint)> {
    let mut brokers = best_suited_brokers(image, listener);
    brokers.retain(|(_, endpoint)| endpoint.security_protocol == protocol);
    brokers
}

/// Whether only the brokers' custom authorizer or principal builder could say what the client with this login may do.
fn needs_plugin_to_authorize(user: &KafkaPrincipal, named: &NamedUsers, has_custom_principal_builder: bool) -> bool {
    // A custom principal builder hides the real principal, so the client is known only by its login. Those whom the
    // operator has named as administrators need no plugin.
    let user = if has_custom_principal_builder { as_login(user) } else { user.clone() };
    named.is_in_charge_of(&user) && !named.admins.contains(&user)
}

fn needs_broker_plugin(
    request: &Request,
    user: &KafkaPrincipal,
    named: &NamedUsers,
    has_custom_principal_builder: bool,
) -> bool {
    let needs_plugin = needs_plugin_to_authorize(user, named, has_custom_principal_builder);
    match request {
        Request::AlterConfigs(_) | Request::IncrementalAlterConfigs(_) | Request::AlterClientQuotas(_) => needs_plugin,
        // A custom authorizer stores the ACLs itself.
        Request::CreateAcls(_) | Request::DeleteAcls(_) => needs_plugin || named.has_custom_authorizer,
        // A custom principal builder determines who owns a token.
        Request::CreateDelegationToken(_) | Request::RenewDelegationToken(_) | Request::ExpireDelegationToken(_) => {
            needs_plugin || has_custom_principal_builder
        }
        _ => false,
    }
}

/// Whether the ACLs may treat `user`, or any user if it is `None`, differently depending on the host. Before the copy
/// this must be assumed, because the log does not have the brokers' ACLs yet.
fn may_authorize_by_host(image: &MetadataImage, authorizer: &AclAuthorizer, user: Option<&KafkaPrincipal>) -> bool {
    if image.zk_migration_state() == ZkMigrationState::PreMigration {
        return true;
    }
    match user {
        Some(user) => authorizer.may_depend_on_host(image.acls(), user),
        None => image.acls().has_host_specific_entry(),
    }
}

#[cfg(test)]
mod tests {
    use metadata_core::id::{AclId, Position, TimestampMs};
    use metadata_core::image::MetadataDelta;
    use metadata_core::record::{
        AccessControlEntryRecord, BrokerEndpoint, RegisterBrokerRecord, RemoveAccessControlEntryRecord, VersionedRecord,
    };
    use metadata_core::uuid::Uuid;

    use super::*;

    fn image_of(records: &[VersionedRecord]) -> MetadataImage {
        let mut delta = MetadataDelta::new(&MetadataImage::empty());
        delta.replay_all(records).unwrap();
        delta.apply(Position::START, TimestampMs(0))
    }

    #[test]
    fn nothing_is_relayed_to_a_listener_with_another_protocol() {
        let broker = |id, security_protocol| {
            let end_points = vec![BrokerEndpoint { name: "INTERNAL".into(), security_protocol, ..Default::default() }];
            RegisterBrokerRecord { broker_id: NodeId(id), fenced: false, end_points, ..Default::default() }.into()
        };
        let image = image_of(&[broker(1, 2), broker(2, 3)]);
        let ids: Vec<_> = brokers_with_protocol(&image, "INTERNAL", 3).into_iter().map(|(id, _)| id).collect();
        assert_eq!(ids, [NodeId(2)]);
    }

    #[test]
    fn what_any_broker_can_do_is_left_to_them_where_only_their_classes_can_do_it() {
        let requests = [
            Request::CreateTopics(Default::default()),
            Request::AlterClientQuotas(Default::default()),
            Request::DeleteAcls(Default::default()),
            Request::CreateDelegationToken(Default::default()),
        ];
        let admins = ["User:admin", "Login:root"].map(|name| name.parse().unwrap()).into();
        let mut named = NamedUsers { admins, ..NamedUsers::default() };
        for (has_authorizer, has_builder, user, expected) in [
            (false, false, "guest", [false; 4]),
            (true, false, "guest", [false, true, true, true]),
            (true, false, "admin", [false, false, true, false]),
            (false, true, "admin", [false, true, true, true]),
            (false, true, "root", [false, false, false, true]),
        ] {
            named.has_custom_authorizer = has_authorizer;
            let found = requests
                .each_ref()
                .map(|request| needs_broker_plugin(request, &KafkaPrincipal::user(user), &named, has_builder));
            assert_eq!(found, expected, "{has_authorizer} {has_builder} {user}");
        }
    }

    #[test]
    fn hosts_matter_before_the_copy_and_for_users_whom_an_acl_names_with_one() {
        let state = |state: ZkMigrationState| state.to_record().into();
        let id = |number| AclId(Uuid::from_u64_pair(1, number));
        let acl = |number, principal: &str, host: &str| {
            AccessControlEntryRecord {
                id: id(number),
                principal: principal.into(),
                host: host.into(),
                ..Default::default()
            }
            .into()
        };
        let removal = |number| RemoveAccessControlEntryRecord { id: id(number), ..Default::default() }.into();
        let copied = || state(ZkMigrationState::Migration);
        let of_alice = |number| acl(number, "User:alice", "10.0.0.9");
        let authorizer =
            AclAuthorizer { super_users: [KafkaPrincipal::user("admin")].into(), ..AclAuthorizer::default() };
        // For a user that is not known, alice, bob, and the super user.
        for (records, expected) in [
            (vec![state(ZkMigrationState::PreMigration)], [true; 4]),
            (vec![copied(), acl(1, "User:alice", "*")], [false; 4]),
            (vec![copied(), of_alice(1)], [true, true, false, false]),
            (vec![copied(), acl(1, "User:*", "10.0.0.9")], [true, true, true, false]),
            (vec![copied(), of_alice(1), of_alice(2), removal(1)], [true, true, false, false]),
            (vec![copied(), of_alice(1), removal(1)], [false; 4]),
        ] {
            let users = [None, Some("alice"), Some("bob"), Some("admin")].map(|name| name.map(KafkaPrincipal::user));
            let found = users.map(|user| may_authorize_by_host(&image_of(&records), &authorizer, user.as_ref()));
            assert_eq!(found, expected, "{records:?}");
        }
    }
}
