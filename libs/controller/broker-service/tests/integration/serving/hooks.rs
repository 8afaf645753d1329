//! A program's placer and policies, as clients meet them.

use std::sync::{Arc, mpsc};
use std::time::Duration;

use broker_service::hooks::WriteHooks;
use bytes::Bytes;
use futures::future::join_all;
use kafka_protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use kafka_protocol::messages::alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};
use kafka_protocol::messages::alter_user_scram_credentials_request::ScramCredentialUpsertion;
use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use kafka_protocol::messages::create_topics_request::{CreatableReplicaAssignment, CreatableTopic};
use kafka_protocol::messages::delete_acls_request::DeleteAclsFilter;
use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use kafka_protocol::messages::*;
use kafka_wire::convert::{text, topic_name};
use metadata_core::hooks::{Change, PlacementRequest, Placer, Policy, Requester, StripedPlacer, UsableBroker, Veto};
use metadata_core::id::NodeId;
use metadata_core::image::ConfigResource;
use metadata_core::log::MetadataLog as _;
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio::time::timeout;

use super::brokers::joined;
use super::client::{Client, PATIENCE};
use super::forwarded::{authorizing, forward};
use super::test_controller::TestController;

const UNKNOWN_SERVER_ERROR: i16 = -1;
const INVALID_REPLICATION_FACTOR: i16 = 38;
const POLICY_VIOLATION: i16 = 44;

fn policy(policy: impl Policy) -> WriteHooks {
    let mut hooks = patient_hooks();
    hooks.add_policy(Arc::new(policy));
    hooks
}

fn placer(placer: impl Placer) -> WriteHooks {
    let mut hooks = patient_hooks();
    hooks.set_placer(Arc::new(placer));
    hooks
}

fn patient_hooks() -> WriteHooks {
    let mut hooks = WriteHooks::default();
    hooks.set_time_limit(PATIENCE);
    hooks
}

/// A controller with the brokers 1, 2 and 3.
async fn start(hooks: WriteHooks) -> (TestController, Client) {
    let served = TestController::start_with_hooks(authorizing(), hooks).await;
    let mut client = served.client().await;
    for id in 1..=3 {
        joined(&served, &mut client, id).await;
    }
    (served, client)
}

/// Topics with two partitions and this many replicas.
fn topics(topics: &[(&str, i16)]) -> CreateTopicsRequest {
    let topic = |(name, replicas): &(&str, i16)| {
        CreatableTopic::default().with_name(topic_name(name)).with_num_partitions(2).with_replication_factor(*replicas)
    };
    CreateTopicsRequest::default().with_topics(topics.iter().map(topic).collect())
}

async fn create(client: &mut Client, request: &CreateTopicsRequest) -> Vec<(i16, String)> {
    let answer = forward(client, "admin", request, 7).await.unwrap();
    let outcomes = answer.topics.into_iter();
    outcomes.map(|topic| (topic.error_code, topic.error_message.unwrap_or_default().to_string())).collect()
}

async fn create_codes(client: &mut Client, wanted: &[(&str, i16)]) -> Vec<i16> {
    create(client, &topics(wanted)).await.into_iter().map(|(code, _)| code).collect()
}

async fn set_config(client: &mut Client, resource_type: i8, resources: &[&str], key: &str, value: &str) -> Vec<i16> {
    let config = AlterableConfig::default().with_name(text(key)).with_value(Some(text(value)));
    let resource = |name: &&str| {
        let resource = AlterConfigsResource::default().with_resource_type(resource_type).with_resource_name(text(name));
        resource.with_configs(vec![config.clone()])
    };
    let request = IncrementalAlterConfigsRequest::default().with_resources(resources.iter().map(resource).collect());
    forward(client, "admin", &request, 1).await.unwrap().responses.iter().map(|result| result.error_code).collect()
}

fn reassignment(targets: &[(&str, &[i32])]) -> AlterPartitionReassignmentsRequest {
    let topic = |(name, target): &(&str, &[i32])| {
        let target = target.iter().copied().map(BrokerId).collect();
        let partition = ReassignablePartition::default().with_replicas(Some(target));
        ReassignableTopic::default().with_name(topic_name(name)).with_partitions(vec![partition])
    };
    AlterPartitionReassignmentsRequest::default().with_topics(targets.iter().map(topic).collect())
}

fn growth(names: &[&str], total: i32) -> CreatePartitionsRequest {
    let topic = |name: &&str| {
        CreatePartitionsTopic::default().with_name(topic_name(name)).with_count(total).with_assignments(None)
    };
    CreatePartitionsRequest::default().with_topics(names.iter().map(topic).collect())
}

fn topic_names(served: &TestController) -> Vec<String> {
    served.log.image().topics().iter_by_name().map(|(name, _)| name.to_string()).collect()
}

fn assignment(served: &TestController, name: &str) -> Vec<Vec<i32>> {
    let image = served.log.image();
    let partitions = image.topics().partitions(image.topics().id(name).unwrap());
    partitions.map(|(_, partition)| partition.replicas.iter().map(|id| id.0).collect()).collect()
}

/// Keeps a hook from returning, until it is opened or dropped.
struct Door {
    entered: Arc<Semaphore>,
    open: mpsc::Sender<()>,
}

impl Door {
    /// The door, and what a hook calls to wait at it.
    fn new() -> (Self, impl Fn() + Send + Sync) {
        let entered = Arc::new(Semaphore::new(0));
        let (open, opened) = mpsc::channel();
        let opened = Mutex::new(opened);
        let door = Self { entered: Arc::clone(&entered), open };
        let wait = move || {
            entered.add_permits(1);
            _ = opened.lock().recv();
        };
        (door, wait)
    }

    async fn until_a_hook_waits(&self) {
        timeout(PATIENCE, self.entered.acquire()).await.unwrap().unwrap().forget();
    }
}

fn three_replicas(change: &Change, _: &Requester) -> Result<(), Veto> {
    match change {
        Change::CreateTopic(topic) if topic.replicas() < 3 => {
            Err(Veto::new(format!("{} needs three replicas", topic.name())))
        }
        Change::ReassignPartition(moved) if moved.replicas() < 3 => Err(Veto::new("three replicas")),
        _ => Ok(()),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_vetoed_topic_fails_alone_with_the_reason_also_if_it_is_only_validated() {
    let (served, mut client) = start(policy(three_replicas)).await;
    // The default is one replica.
    let mut request = topics(&[("thin", 2), ("safe", 3), ("default", -1)]);
    let by_hand = CreatableReplicaAssignment::default().with_broker_ids(vec![BrokerId(1)]);
    let assigned = CreatableTopic::default().with_name(topic_name("assigned")).with_assignments(vec![by_hand]);
    request.topics.push(assigned.with_num_partitions(-1).with_replication_factor(-1));
    let vetoed = |name| (POLICY_VIOLATION, format!("{name} needs three replicas"));
    let expected = [vetoed("thin"), (0, String::new()), vetoed("default"), vetoed("assigned")];

    assert_eq!(create(&mut client, &request.clone().with_validate_only(true)).await, expected);
    assert_eq!(topic_names(&served), [""; 0]);
    assert_eq!(create(&mut client, &request).await, expected);
    assert_eq!(topic_names(&served), ["safe"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_second_reassignment_in_the_same_request_does_not_get_past_the_policy() {
    let (served, mut client) = start(policy(three_replicas)).await;
    assert_eq!(create_codes(&mut client, &[("orders", 3)]).await, [0]);
    let mut reversed = assignment(&served, "orders").remove(0);
    reversed.reverse();
    let request = reassignment(&[("orders", &reversed), ("orders", &[1])]);
    assert_eq!(forward(&mut client, "admin", &request, 0).await.unwrap().error_code, POLICY_VIOLATION);
    assert_eq!(assignment(&served, "orders")[0].len(), 3);
}

#[tokio::test(flavor = "multi_thread")]
async fn every_kind_of_request_is_shown_to_the_policy_and_a_vetoed_item_fails_alone() {
    let forbidden = Arc::new(Mutex::new("nothing yet"));
    let word = Arc::clone(&forbidden);
    let check = move |change: &Change, _: &Requester| {
        if format!("{change:?}").contains(*word.lock()) { Err(Veto::new("not that one")) } else { Ok(()) }
    };
    let (served, mut client) = start(policy(check)).await;
    let client = &mut client;
    let both = ["guarded", "free"];
    let acl = |name: &str, operation| {
        let resource = AclCreation::default().with_resource_type(2).with_resource_name(text(name));
        let right = resource.with_resource_pattern_type(3).with_operation(operation).with_permission_type(3);
        right.with_principal(text("User:alice")).with_host(text("*"))
    };
    let acls = |operation| CreateAclsRequest::default().with_creations(both.map(|name| acl(name, operation)).into());
    let token = CreateDelegationTokenRequest::default().with_max_lifetime_ms(-1);
    assert_eq!(create_codes(client, &[("guarded", 1), ("free", 1)]).await, [0, 0]);
    forward(client, "admin", &acls(3), 3).await.unwrap();
    let guarded_token = forward(client, "guarded", &token, 3).await.unwrap().hmac;
    let free_token = forward(client, "free", &token, 3).await.unwrap().hmac;
    let mut feed = served.feed_from_now();
    *forbidden.lock() = "guarded";

    /// Forwards a request, and expects that only the first of its two items is vetoed.
    macro_rules! first_is_vetoed {
        ($request:expr, $version:literal, $results:ident) => {
            let answer = forward(client, "admin", &$request, $version).await.unwrap();
            let mut codes: Vec<_> = answer.$results.iter().map(|result| result.error_code).collect();
            codes.sort_unstable();
            assert_eq!(codes, [0, POLICY_VIOLATION], "{answer:?}");
        };
    }
    first_is_vetoed!(growth(&both, 3), 3, results);
    assert_eq!(set_config(client, 2, &both, "retention.ms", "5").await, [POLICY_VIOLATION, 0]);
    let replaced = both.map(|name| {
        let config = alter_configs_request::AlterableConfig::default().with_name(text("retention.ms"));
        let resource = alter_configs_request::AlterConfigsResource::default().with_resource_type(2);
        resource.with_resource_name(text(name)).with_configs(vec![config.with_value(Some(text("6")))])
    });
    first_is_vetoed!(AlterConfigsRequest::default().with_resources(replaced.into()), 2, responses);
    let moved = forward(client, "admin", &reassignment(&[("guarded", &[1, 2]), ("free", &[1, 2])]), 0).await.unwrap();
    let codes: Vec<_> = moved.responses.iter().map(|topic| topic.partitions[0].error_code).collect();
    assert_eq!(codes, [POLICY_VIOLATION, 0]);
    first_is_vetoed!(acls(4), 3, results);
    let filters = both.map(|name| {
        let any = DeleteAclsFilter::default().with_resource_type_filter(1).with_pattern_type_filter(1);
        let any = any.with_principal_filter(None).with_host_filter(None).with_permission_type(1);
        any.with_operation(3).with_resource_name_filter(Some(text(name)))
    });
    first_is_vetoed!(DeleteAclsRequest::default().with_filters(filters.into()), 3, filter_results);
    let quotas = both.map(|name| {
        let user = EntityData::default().with_entity_type(text("user")).with_entity_name(Some(text(name)));
        let rate = OpData::default().with_key(text("producer_byte_rate")).with_value(7.0);
        EntryData::default().with_entity(vec![user]).with_ops(vec![rate])
    });
    first_is_vetoed!(AlterClientQuotasRequest::default().with_entries(quotas.into()), 1, entries);
    let passwords = both.map(|name| {
        let user = ScramCredentialUpsertion::default().with_name(text(name)).with_mechanism(1).with_iterations(4096);
        user.with_salt(Bytes::from_static(b"salt")).with_salted_password(Bytes::from_static(b"salted"))
    });
    first_is_vetoed!(AlterUserScramCredentialsRequest::default().with_upsertions(passwords.into()), 0, results);
    for (user, hmac, code) in [("guarded", guarded_token, POLICY_VIOLATION), ("free", free_token, 0)] {
        assert_eq!(forward(client, user, &token, 3).await.unwrap().error_code, code);
        let renew = RenewDelegationTokenRequest::default().with_hmac(hmac.clone()).with_renew_period_ms(600_000);
        assert_eq!(forward(client, user, &renew, 2).await.unwrap().error_code, code);
        let expire = ExpireDelegationTokenRequest::default().with_hmac(hmac).with_expiry_time_period_ms(-1);
        assert_eq!(forward(client, user, &expire, 2).await.unwrap().error_code, code);
    }
    first_is_vetoed!(DeleteTopicsRequest::default().with_topic_names(both.map(topic_name).into()), 5, responses);

    *forbidden.lock() = "UnregisterBroker { id: NodeId(2) }";
    let unregister = |id| UnregisterBrokerRequest::default().with_broker_id(BrokerId(id));
    let refused = forward(client, "admin", &unregister(2), 0).await.unwrap();
    assert_eq!((refused.error_code, refused.error_message), (POLICY_VIOLATION, Some(text("not that one"))));
    assert_eq!(forward(client, "admin", &unregister(3), 0).await.unwrap().error_code, 0);

    let mut written = Vec::new();
    while feed.offset() < served.log.extent().end_offset.0 {
        written.extend(feed.next().await.unwrap().changes().iter().map(|change| format!("{change:?}")));
    }
    assert!(!written.concat().contains("guarded"), "{written:#?}");
    let kinds: Vec<_> = written.iter().filter_map(|change| change.split([' ', '(']).next()).collect();
    let expected = "CreatePartitions AlterConfigs AlterConfigs ReassignPartition CreateAcl DeleteAcl AlterQuotas \
                    SetCredential CreateToken SetTokenExpiry DeleteToken DeleteTopic UnregisterBroker";
    assert_eq!(kinds.join(" "), expected);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_policy_sees_the_client_and_not_its_broker_and_no_password() {
    let seen = Arc::new(Mutex::new(Vec::new()));
    let noted = Arc::clone(&seen);
    let note = move |change: &Change, user: &Requester| {
        noted.lock().push((change.clone(), user.clone()));
        Ok(())
    };
    let (served, mut client) = start(policy(note)).await;
    assert_eq!(set_config(&mut client, 4, &["1"], "listener.name.a.ssl.key.password", "hunter2").await, [0]);
    assert_eq!(set_config(&mut client, 4, &["1"], "log.retention.ms", "5").await, [0]);
    assert_eq!(client.ask(&topics(&[("direct", 1)]), 7).await.topics[0].error_code, 0);
    served.serving.service.unregister_broker(NodeId(3)).await.unwrap();

    let seen = seen.lock();
    let users: Vec<_> = seen.iter().map(|(_, user)| user.to_string()).collect();
    let forwarded = "User:admin at 10.0.0.7";
    assert_eq!(users, [forwarded, forwarded, "User:ANONYMOUS at 127.0.0.1", "the controller"]);
    let Change::AlterConfigs(update) = &seen[1].0 else { panic!("{seen:?}") };
    assert!(update.altered().eq(["log.retention.ms"]));
    assert!(update.configs().iter().eq([("listener.name.a.ssl.key.password", None), ("log.retention.ms", Some("5"))]));
    assert!(!format!("{seen:?}").contains("hunter2"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_placer_places_new_topics_and_added_partitions_and_the_policy_sees_its_answer() {
    let mut hooks = placer(|topic: &PlacementRequest, brokers: &[UsableBroker]| match topic.name() {
        "nowhere" => Err(Veto::new("no room")),
        "default" => StripedPlacer::new().place(topic, &brokers[..1]),
        "on-3" => Ok(vec![vec![NodeId(3)]; topic.partitions()]),
        _ => {
            let numbers = (topic.first_partition()..).take(topic.partitions());
            Ok(numbers.map(|number| vec![brokers[number / 2].id()]).collect())
        }
    });
    hooks.add_policy(Arc::new(|change: &Change, _: &Requester| match change {
        Change::CreateTopic(topic) if topic.assignment()[0] == [NodeId(3)] => Err(Veto::new("3 is full")),
        _ => Ok(()),
    }));
    let (served, mut client) = start(hooks).await;

    let wanted = topics(&[("orders", 1), ("default", 1), ("nowhere", 1), ("on-3", 1), ("wide", 4)]);
    let outcomes = create(&mut client, &wanted).await;
    let codes: Vec<_> = outcomes.iter().map(|(code, _)| *code).collect();
    assert_eq!(codes, [0, 0, POLICY_VIOLATION, POLICY_VIOLATION, INVALID_REPLICATION_FACTOR]);
    assert_eq!([&outcomes[2].1, &outcomes[3].1], ["no room", "3 is full"]);
    assert_eq!(forward(&mut client, "admin", &growth(&["orders"], 5), 3).await.unwrap().results[0].error_code, 0);
    assert_eq!(assignment(&served, "orders"), [[1], [1], [2], [2], [3]]);
    assert_eq!(assignment(&served, "default"), [[1], [1]]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_hook_that_panics_or_answers_nonsense_fails_one_topic() {
    let mut hooks = placer(|topic: &PlacementRequest, brokers: &[UsableBroker]| match topic.name() {
        "placer-panics" => panic!("on purpose"),
        "too-few" => Ok(Vec::new()),
        "unknown" => Ok(vec![vec![NodeId(3000)]; 2]),
        _ => StripedPlacer::new().place(topic, brokers),
    });
    hooks.add_policy(Arc::new(|change: &Change, _: &Requester| match change {
        Change::CreateTopic(topic) if topic.name() == "policy-panics" => panic!("on purpose"),
        _ => Ok(()),
    }));
    let (served, mut client) = start(hooks).await;

    let failures = [
        ("placer-panics", "placer has panicked"),
        ("too-few", "it has 0 partitions instead of 2"),
        ("unknown", "broker 3000, which is not usable"),
        ("policy-panics", "policy has panicked"),
    ];
    let wanted: Vec<_> = failures.iter().map(|(name, _)| (*name, 1)).chain([("fine", 1)]).collect();
    for ((code, message), (_, reason)) in create(&mut client, &topics(&wanted)).await.iter().zip(failures) {
        assert!(*code == UNKNOWN_SERVER_ERROR && message.ends_with(reason), "{code} {message}");
    }
    assert_eq!(create_codes(&mut client, &[("later", 1)]).await, [0]);
    assert_eq!(topic_names(&served), ["fine", "later"]);
}

/// A policy that waits for the topic `stuck`.
fn stuck_at(wait: impl Fn() + Send + Sync + 'static) -> WriteHooks {
    policy(move |change: &Change, _: &Requester| {
        if matches!(change, Change::CreateTopic(topic) if topic.name() == "stuck") {
            wait();
        }
        Ok(())
    })
}

/// The runtime has one thread, so a hook that ran on it would stop everything.
#[tokio::test]
async fn while_a_hook_hangs_leaders_are_elected_brokers_join_and_other_topics_are_created() {
    let (door, wait) = Door::new();
    let (served, mut client) = start(stuck_at(wait)).await;
    assert_eq!(create_codes(&mut client, &[("orders", 2)]).await, [0]);
    let mut other = served.client().await;

    let meanwhile = async {
        door.until_a_hook_waits().await;
        let [leader, follower] = assignment(&served, "orders")[0][..] else { panic!("two replicas") };
        forward(&mut other, "admin", &reassignment(&[("orders", &[follower, leader])]), 0).await.unwrap();
        let elect = ElectLeadersRequest::default().with_topic_partitions(None);
        assert_eq!(forward(&mut other, "admin", &elect, 2).await.unwrap().error_code, 0);
        let image = served.log.image();
        assert_eq!(image.topics().all_partitions().next().unwrap().1.leader, Some(NodeId(follower)));

        let epoch = joined(&served, &mut other, 4).await;
        let ids = AllocateProducerIdsRequest::default().with_broker_id(BrokerId(4)).with_broker_epoch(epoch);
        assert_eq!(other.ask(&ids, 0).await.error_code, 0);
        assert_eq!(create_codes(&mut other, &[("meanwhile", 1)]).await, [0]);
        assert_eq!(topic_names(&served), ["meanwhile", "orders"]);
        drop(door);
    };
    assert_eq!(tokio::join!(create_codes(&mut client, &[("stuck", 1)]), meanwhile).0, [0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_hook_that_hangs_fails_its_request_and_its_late_answer_changes_nothing() {
    let (door, wait) = Door::new();
    let mut hooks = stuck_at(wait);
    hooks.set_time_limit(Duration::from_secs(2));
    let (served, mut client) = start(hooks).await;
    let reason = "nothing was changed, because the controller's policy has not answered within 2s";
    assert_eq!(create(&mut client, &topics(&[("stuck", 1)])).await, [(UNKNOWN_SERVER_ERROR, reason.to_owned())]);
    assert_eq!(create_codes(&mut client, &[("meanwhile", 1)]).await, [0]);
    drop(door);
    assert_eq!(create_codes(&mut client, &[("later", 1)]).await, [0]);
    assert_eq!(topic_names(&served), ["later", "meanwhile"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn two_changes_that_are_allowed_alone_do_not_add_up_to_one_that_is_not() {
    let (door, wait) = Door::new();
    let not_both = move |change: &Change, _: &Requester| {
        let Change::AlterConfigs(update) = change else { return Ok(()) };
        let configs = update.configs();
        if configs.contains("retention.ms") && configs.contains("retention.bytes") {
            return Err(Veto::new("one kind of retention"));
        }
        if configs.contains("retention.ms") {
            wait();
        }
        Ok(())
    };
    let (served, mut client) = start(policy(not_both)).await;
    assert_eq!(create_codes(&mut client, &[("orders", 1)]).await, [0]);
    let mut other = served.client().await;

    let overtaking = async {
        door.until_a_hook_waits().await;
        assert_eq!(set_config(&mut other, 2, &["orders"], "retention.bytes", "5").await, [0]);
        door.open.send(()).unwrap();
    };
    let (overtaken, ()) = tokio::join!(set_config(&mut client, 2, &["orders"], "retention.ms", "5"), overtaking);
    assert_eq!(overtaken, [POLICY_VIOLATION]);
    assert!(served.log.image().config(&ConfigResource::topic("orders")).unwrap().keys().eq(["retention.bytes"]));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_placer_is_asked_again_if_a_broker_has_gone_meanwhile() {
    let (door, wait) = Door::new();
    let on_the_last = move |topic: &PlacementRequest, brokers: &[UsableBroker]| {
        wait();
        Ok(vec![vec![brokers.last().unwrap().id()]; topic.partitions()])
    };
    let (served, mut client) = start(placer(on_the_last)).await;
    let removing = async {
        door.until_a_hook_waits().await;
        served.serving.service.unregister_broker(NodeId(3)).await.unwrap();
        drop(door);
    };
    assert_eq!(tokio::join!(create_codes(&mut client, &[("orders", 1)]), removing).0, [0]);
    assert_eq!(assignment(&served, "orders"), [[2], [2]]);
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_changes_of_one_topic_all_get_through() {
    let (served, mut client) = start(policy(three_replicas)).await;
    assert_eq!(create_codes(&mut client, &[("orders", 3)]).await, [0]);
    let keys = ["retention.ms", "retention.bytes", "segment.ms", "flush.ms", "flush.messages", "delete.retention.ms"];
    let changing = keys.map(async |key| {
        let mut client = served.client().await;
        for value in 1..=10 {
            assert_eq!(set_config(&mut client, 2, &["orders"], key, &value.to_string()).await, [0], "{key}");
        }
    });
    join_all(changing).await;
    assert!(served.log.image().config(&ConfigResource::topic("orders")).unwrap().values().eq(["10"; 6]));
}
