//! What an administrator, and users without rights, can do at every node that a broker lists.

use std::cell::Cell;
use std::collections::BTreeMap;

use cluster::{FIRST_CONTROLLER, REACTION_MAX, TestCluster, holds_within};
use diagnostics::Failure;
use kafka_config::split_address;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use kafka_protocol::messages::{
    AllocateProducerIdsRequest, CreateAclsRequest, CreateTopicsRequest, DeleteTopicsRequest,
    IncrementalAlterConfigsRequest, MetadataRequest,
};
use kafka_protocol::protocol::Request;
use kafka_wire::client::{ChannelSecurity, SaslCredentials, SaslMechanism, ask_broker};
use metadata_core::id::NodeId;
use metadata_core::image::ListenerEndpoint;
use metadata_core::secret::Secret;
use testbed::kafka::topic_name;

/// Every user's password. It protects nothing.
pub(super) const PASSWORD: &str = "users-secret";

const SASL_PLAINTEXT: i16 = 2;

/// The users of a listener with PLAIN.
pub(super) struct PlainLogins {
    /// The last broker's address there. It is restarted last, and without the agent lists the controller until then.
    bootstrap: ListenerEndpoint,
    /// The login of a user who may do everything.
    pub(super) admin: &'static str,
    /// Those of users who may do nothing.
    pub(super) guests: &'static [&'static str],
    /// The host that every node must be listed with, if there is one.
    pub(super) listed_host: Option<&'static str>,
    topics: Cell<u32>,
}

async fn ask<R: Request>(
    node: &ListenerEndpoint,
    user: &str,
    request: &R,
    version: i16,
) -> Result<R::Response, Failure> {
    let login =
        SaslCredentials { mechanism: SaslMechanism::Plain, user: user.to_owned(), password: Secret::new(PASSWORD) };
    ask_broker(node, &ChannelSecurity::default().with_sasl(login), NodeId::NONE, request, version)
        .await
        .map_err(Failure::from_error)
}

fn endpoint(host: &str, port: u16) -> ListenerEndpoint {
    ListenerEndpoint { host: host.to_owned(), port, security_protocol: SASL_PLAINTEXT }
}

impl PlainLogins {
    pub(super) fn at(bootstrap: &str) -> Self {
        let (host, port) = bootstrap.rsplit(',').next().and_then(split_address).unwrap_or_default();
        Self {
            bootstrap: endpoint(host, port),
            admin: "admin",
            guests: &["guest"],
            listed_host: None,
            topics: Cell::new(0),
        }
    }

    /// The nodes, and the one that is named as the controller.
    async fn list_nodes(&self) -> (BTreeMap<i32, ListenerEndpoint>, i32) {
        let request = MetadataRequest::default().with_topics(Some(Vec::new()));
        let answer = ask(&self.bootstrap, self.admin, &request, 9).await.unwrap_or_default();
        let nodes = answer
            .brokers
            .iter()
            .map(|broker| (broker.node_id.0, endpoint(&broker.host, broker.port.try_into().unwrap_or(0))));
        (nodes.collect(), answer.controller_id.0)
    }

    async fn create_topic(&self, node: &ListenerEndpoint, user: &str) -> Option<i16> {
        let name = topic_name(&format!("by-{user}-{}", self.topics.replace(self.topics.get() + 1)));
        let topic = CreatableTopic::default().with_name(name).with_num_partitions(1).with_replication_factor(2);
        let request = CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(10_000);
        Some(ask(node, user, &request, 5).await.ok()?.topics.first()?.error_code)
    }

    /// Each request with its error code; `None` if the connection was closed.
    async fn trespass(&self, node: &ListenerEndpoint, user: &str) -> [(&'static str, Option<i16>); 6] {
        const TOPIC: &str = "work-plain";
        let delete = DeleteTopicsRequest::default().with_topic_names(vec![topic_name(TOPIC)]).with_timeout_ms(10_000);
        let config =
            AlterableConfig::default().with_name("max.compaction.lag.ms".into()).with_value(Some("9999999".into()));
        let resource = AlterConfigsResource::default().with_resource_type(2).with_resource_name(TOPIC.into());
        let alter = IncrementalAlterConfigsRequest::default().with_resources(vec![resource.with_configs(vec![config])]);
        // Everything on that topic, from any host.
        let acl =
            AclCreation::default().with_resource_type(2).with_resource_name(TOPIC.into()).with_resource_pattern_type(3);
        let acl = acl.with_principal("User:*".into()).with_host("*".into()).with_operation(2).with_permission_type(3);
        let grant = CreateAclsRequest::default().with_creations(vec![acl]);
        let ids = AllocateProducerIdsRequest::default();
        let topics = MetadataRequest::default().with_topics(None);
        let hidden = ResponseError::TopicAuthorizationFailed.code();
        [
            ("create a topic", self.create_topic(node, user).await),
            (
                "delete one",
                ask(node, user, &delete, 4).await.ok().and_then(|answer| Some(answer.responses.first()?.error_code)),
            ),
            (
                "change its configs",
                ask(node, user, &alter, 1).await.ok().and_then(|answer| Some(answer.responses.first()?.error_code)),
            ),
            (
                "grant a right",
                ask(node, user, &grant, 2).await.ok().and_then(|answer| Some(answer.results.first()?.error_code)),
            ),
            ("act as a broker", ask(node, user, &ids, 0).await.ok().map(|answer| answer.error_code)),
            (
                "list topics",
                ask(node, user, &topics, 9).await.ok().map(|answer| if answer.topics.is_empty() { hidden } else { 0 }),
            ),
        ]
    }

    /// Checks both kinds of users in this stage.
    pub(super) async fn check_rights(&self, cluster: &TestCluster<'_>, stage: &str) {
        use ResponseError::{ClusterAuthorizationFailed, NotController, TopicAuthorizationFailed};
        let run = cluster.run;
        let mut nodes = BTreeMap::new();
        let mut served = Vec::new();
        let is_served = holds_within(REACTION_MAX, async || {
            let controller;
            (nodes, controller) = self.list_nodes().await;
            served.clear();
            for (id, node) in &nodes {
                served.extend((self.create_topic(node, self.admin).await == Some(0)).then_some(*id));
            }
            // Half-way the broker in KRaft mode must forward it too, and our controller is only named without the agent.
            let is_named_rightly = (controller >= FIRST_CONTROLLER) == cluster.relays_clients();
            served.contains(&controller) && (stage != "half-way" || (served.contains(&0) && is_named_rightly))
        })
        .await;
        let seen = format!("at {served:?} of {:?}", Vec::from_iter(nodes.keys()));
        run.check(&format!("{stage}: the administrator creates a topic"), is_served, seen);
        if let Some(host) = self.listed_host {
            let hosts = Vec::from_iter(nodes.values().map(|node| node.host.as_str()));
            run.check(
                &format!("{stage}: every node is listed at {host}"),
                hosts.iter().all(|listed| *listed == host),
                hosts.join(", "),
            );
        }
        let refusals = [TopicAuthorizationFailed, ClusterAuthorizationFailed, NotController].map(|error| error.code());
        let mut refused = 0;
        let mut closed = 0;
        let mut wrong = Vec::new();
        for (user, (id, node)) in self.guests.iter().flat_map(|user| nodes.iter().map(move |node| (user, node))) {
            for (what, code) in self.trespass(node, user).await {
                match code {
                    None => closed += 1,
                    Some(code) if refusals.contains(&code) => refused += 1,
                    Some(code) => wrong.push(format!("{user} could {what} at {id} (error {code})")),
                }
            }
        }
        let seen = if wrong.is_empty() {
            format!("{refused} requests refused, {closed} not answered")
        } else {
            wrong.join("; ")
        };
        run.check(&format!("{stage}: a user without rights can do nothing"), wrong.is_empty() && refused > 0, seen);
    }
}
