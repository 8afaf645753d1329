//! Running brokers of one release get the forwarding agent, forward every kind of request, and give the agent back.

use cluster::{
    ClusterFixture as _, ClusterSetup, FIRST_CONTROLLER, REACTION_MAX, ScenarioRun, TestCluster, holds_within,
    wait_until,
};
use diagnostics::Failure;
use kafka_protocol::ResponseError::{ElectionNotNeeded, NotController, RequestTimedOut, UnknownServerError};
use kafka_protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use kafka_protocol::messages::alter_configs_request::{AlterConfigsResource, AlterableConfig};
use kafka_protocol::messages::alter_user_scram_credentials_request::ScramCredentialUpsertion;
use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use kafka_protocol::messages::delete_acls_request::DeleteAclsFilter;
use kafka_protocol::messages::elect_leaders_request::TopicPartitions;
use kafka_protocol::messages::update_features_request::FeatureUpdateKey;
use kafka_protocol::messages::{
    AlterClientQuotasRequest, AlterConfigsRequest, AlterUserScramCredentialsRequest, CreateAclsRequest,
    CreatePartitionsRequest, DeleteAclsRequest, DeleteTopicsRequest, ElectLeadersRequest,
    ListPartitionReassignmentsRequest, UpdateFeaturesRequest,
};
use kafka_wire::convert::text;
use metadata_core::image::ConfigResourceType;
use testbed::kafka::acl::{ALLOW, ANY, LITERAL, READ, TOPIC};
use testbed::kafka::{TestedRelease, check_code, check_codes, topic_name};

use super::listed_nodes::{ListedNodes, check_nodes, check_real_controller_is_named};

const TIMEOUT_MS: i32 = 20_000;
const SHA_256: i8 = 1;

pub(super) async fn run(run: &ScenarioRun) -> Result<(), Failure> {
    let setup = ClusterSetup::brokers(2)
        .setting("authorizer.class.name", "kafka.security.authorizer.AclAuthorizer")
        .setting("super.users", "User:ANONYMOUS")
        .controller_setting("zk2kraft.accept.super.users", "true");
    let mut cluster = TestCluster::start(run, setup).await?;
    cluster.fill_topic("orders", &[&[0, 1], &[1, 0]], 10).await?;
    cluster.take_over().await?;
    let itself = async |controller: i32| Some(ListedNodes { ids: cluster.broker_ids(), controller });
    check_nodes(&cluster, "after the takeover each broker names itself, and lists only brokers", itself).await;

    for id in cluster.broker_ids() {
        let broker = ForwardingBroker { cluster: &cluster, id, name: format!("through-{id}") };
        broker.create_and_move_topic().await?;
        broker.ask_what_only_a_controller_knows().await?;
        broker.change_settings().await?;
        broker.delete_topic().await?;
    }

    cluster.roll_back().await?;
    check_real_controller_is_named(&cluster, "after the rollback").await;
    // `init` chooses this for these releases, but the file of a controller that is started by hand lacks it.
    if (TestedRelease::V3_5..=TestedRelease::V3_8).contains(&run.from) {
        cluster.controllers.set("zk2kraft.metadata.version", "3.7-IV3")?;
    }
    // An agent that was left behind would hide this controller too, because it has the same id.
    cluster.take_over_by_hand().await?;
    let ours = async |_: i32| Some(ListedNodes { ids: vec![0, 1, FIRST_CONTROLLER], controller: FIRST_CONTROLLER });
    check_nodes(&cluster, "the agent is gone: after a takeover without `migrate` the controller is listed", ours).await;
    let restarts = Vec::from_iter(cluster.brokers.iter().map(|broker| broker.count_restarts()));
    run.check("no broker was restarted", restarts == [0, 0], format_args!("{restarts:?}"));
    cluster.check_works().await
}

struct ForwardingBroker<'a> {
    cluster: &'a TestCluster<'a>,
    id: i32,
    /// That of the topic, the user and the client that its requests are about.
    name: String,
}

impl ForwardingBroker<'_> {
    fn check_answer(&self, request: &str, answer: Result<(), Failure>) {
        let promise = format!("broker {} takes {request}", self.id);
        self.cluster.run.check(&promise, answer.is_ok(), format_args!("{answer:?}"));
    }

    /// Checks whether the znode with its name in `folder` comes to contain a text, or to lack it.
    async fn check_znode(&self, folder: &str, wanted: &str, is_there: bool) {
        let path = format!("{folder}/{}", self.name);
        let mut seen = Ok(String::new());
        let holds = holds_within(REACTION_MAX, async || {
            seen = self.cluster.zookeeper.get(&path).await.map(|znode| znode.unwrap_or_default().to_string());
            seen.as_ref().is_ok_and(|content| content.contains(wanted) == is_there)
        })
        .await;
        let promise = format!("{path} {} {wanted}", if is_there { "has" } else { "lacks" });
        self.cluster.run.check(&promise, holds, format_args!("{seen:?}"));
    }

    async fn create_and_move_topic(&self) -> Result<(), Failure> {
        let Self { cluster, id, name } = self;
        let client = &cluster.client;
        // The fixture sends these to the node that the broker names, which is the broker itself.
        self.check_answer("CreateTopics", client.try_create_topic(*id, name, &[&[0]]).await);

        let more = CreatePartitionsTopic::default().with_name(topic_name(name)).with_count(2).with_assignments(None);
        let request = CreatePartitionsRequest::default().with_topics(vec![more]).with_timeout_ms(TIMEOUT_MS);
        let answer = client.ask(*id, &request, 2).await?;
        self.check_answer("CreatePartitions", check_codes(answer.results.iter().map(|result| result.error_code)));
        wait_until("there are two partitions", async || client.read_partition(*id, name, 1).await.is_ok()).await?;

        self.check_answer("AlterPartitionReassignments", client.reassign(*id, name, &[0, 1]).await);
        let has_moved = async || client.read_partition(*id, name, 0).await.is_ok_and(|now| now.isr.len() == 2);
        wait_until("the partition has two replicas", has_moved).await
    }

    async fn ask_what_only_a_controller_knows(&self) -> Result<(), Failure> {
        let Self { cluster, id, name } = self;
        let answer = cluster.client.ask(*id, &ListPartitionReassignmentsRequest::default(), 0).await?;
        self.check_answer("ListPartitionReassignments", check_code(answer.error_code));

        let partition = TopicPartitions::default().with_topic(topic_name(name)).with_partitions(vec![0]);
        let request = ElectLeadersRequest::default().with_topic_partitions(Some(vec![partition]));
        let answer = cluster.client.ask(*id, &request.with_timeout_ms(TIMEOUT_MS), 2).await?;
        let results = answer.replica_election_results.iter().flat_map(|topic| &topic.partition_result);
        let codes = Vec::from_iter(results.map(|result| result.error_code));
        let promise = format!("broker {id} takes ElectLeaders");
        cluster.run.check(&promise, codes == [ElectionNotNeeded.code()], format_args!("errors {codes:?}"));

        // No feature can be changed in this stage, so the controller's refusal is all that there is to see.
        let update = FeatureUpdateKey::default().with_feature(text("unknown")).with_max_version_level(1);
        let request = UpdateFeaturesRequest::default().with_feature_updates(vec![update]).with_timeout_ms(TIMEOUT_MS);
        let answer = cluster.client.ask(*id, &request, 0).await?;
        let codes = Vec::from_iter(answer.results.iter().map(|result| result.error_code).chain([answer.error_code]));
        let unforwarded = [NotController, RequestTimedOut, UnknownServerError].map(|error| error.code());
        let is_refused = codes.iter().any(|code| *code != 0) && !codes.iter().any(|code| unforwarded.contains(code));
        cluster.run.check(&format!("broker {id} takes UpdateFeatures"), is_refused, format_args!("errors {codes:?}"));
        Ok(())
    }

    /// Without the agent the broker would write these itself, so it is cut off from ZooKeeper meanwhile.
    async fn change_settings(&self) -> Result<(), Failure> {
        let link = &self.cluster.brokers[self.id.unsigned_abs() as usize].link;
        link.cut();
        let changed = self.change_settings_of_each_kind().await;
        link.heal();
        changed
    }

    async fn change_settings_of_each_kind(&self) -> Result<(), Failure> {
        let Self { cluster, id, name } = self;
        let client = &cluster.client;
        let config = AlterableConfig::default().with_name(text("retention.ms")).with_value(Some(text("777000777")));
        let resource = AlterConfigsResource::default().with_resource_type(TOPIC).with_resource_name(text(name));
        let request = AlterConfigsRequest::default().with_resources(vec![resource.with_configs(vec![config])]);
        let answer = client.ask(*id, &request, 1).await?;
        self.check_answer("AlterConfigs", check_codes(answer.responses.iter().map(|result| result.error_code)));
        self.check_znode("/config/topics", "777000777", true).await;

        let answer = client.set_config(*id, ConfigResourceType::Topic, name, "segment.ms", "888000888").await;
        self.check_answer("IncrementalAlterConfigs", answer);
        self.check_znode("/config/topics", "888000888", true).await;

        let entity = EntityData::default().with_entity_type(text("client-id")).with_entity_name(Some(text(name)));
        let quota = OpData::default().with_key(text("producer_byte_rate")).with_value(1000.0);
        let entry = EntryData::default().with_entity(vec![entity]).with_ops(vec![quota]);
        let answer = client.ask(*id, &AlterClientQuotasRequest::default().with_entries(vec![entry]), 0).await?;
        self.check_answer("AlterClientQuotas", check_codes(answer.entries.iter().map(|entry| entry.error_code)));
        self.check_znode("/config/clients", "producer_byte_rate", true).await;

        let user = ScramCredentialUpsertion::default().with_name(text(name)).with_mechanism(SHA_256);
        let user = user.with_iterations(4096).with_salt(vec![1; 16].into()).with_salted_password(vec![2; 32].into());
        let request = AlterUserScramCredentialsRequest::default().with_upsertions(vec![user]);
        let answer = client.ask(*id, &request, 0).await?;
        let codes = answer.results.iter().map(|result| result.error_code);
        self.check_answer("AlterUserScramCredentials", check_codes(codes));
        self.check_znode("/config/users", "SCRAM-SHA-256", true).await;

        let right = AclCreation::default()
            .with_resource_type(TOPIC)
            .with_resource_name(text(name))
            .with_resource_pattern_type(LITERAL)
            .with_principal(text("User:reader"))
            .with_host(text("*"))
            .with_operation(READ)
            .with_permission_type(ALLOW);
        let answer = client.ask(*id, &CreateAclsRequest::default().with_creations(vec![right]), 2).await?;
        self.check_answer("CreateAcls", check_codes(answer.results.iter().map(|result| result.error_code)));
        self.check_znode("/kafka-acl/Topic", "User:reader", true).await;

        let filter = DeleteAclsFilter::default()
            .with_resource_type_filter(TOPIC)
            .with_resource_name_filter(Some(text(name)))
            .with_pattern_type_filter(LITERAL)
            .with_principal_filter(None)
            .with_host_filter(None)
            .with_operation(ANY)
            .with_permission_type(ANY);
        let answer = client.ask(*id, &DeleteAclsRequest::default().with_filters(vec![filter]), 2).await?;
        self.check_answer("DeleteAcls", check_codes(answer.filter_results.iter().map(|result| result.error_code)));
        self.check_znode("/kafka-acl/Topic", "User:reader", false).await;
        Ok(())
    }

    async fn delete_topic(&self) -> Result<(), Failure> {
        let request = DeleteTopicsRequest::default().with_topic_names(vec![topic_name(&self.name)]);
        let answer = self.cluster.client.ask(self.id, &request.with_timeout_ms(TIMEOUT_MS), 4).await?;
        self.check_answer("DeleteTopics", check_codes(answer.responses.iter().map(|topic| topic.error_code)));
        self.check_znode("/brokers/topics", "partitions", false).await;
        Ok(())
    }
}
