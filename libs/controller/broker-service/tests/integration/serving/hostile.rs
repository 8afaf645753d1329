//! A client that breaks a rule gets Kafka's error code or is disconnected, without affecting the others.

use broker_service::serve::AdminOptions;
use kafka_config::address_limits::{AddressLimits, PER_IP_OVERRIDES};
use kafka_protocol::messages::{
    AllocateProducerIdsRequest, ApiKey, ApiVersionsRequest, BrokerId, BrokerRegistrationRequest, FetchRequest,
    ProduceRequest,
};
use kafka_protocol::protocol::StrBytes;
use kafka_wire::server::{APIS, ListenerLimits, ServedApi};
use metadata_core::image::ConfigResourceType;
use metadata_core::log::MetadataLog as _;
use metadata_core::record::ConfigRecord;
use tokio::io::AsyncWriteExt as _;

use super::brokers::{fetch, joined, registration};
use super::client::Client;
use super::logins::{guarded, guarded_by_custom_authorizer, logged_in};
use super::test_controller::TestController;

#[tokio::test(flavor = "multi_thread")]
async fn what_is_no_request_ends_its_connection_alone() {
    let served = TestController::start().await;
    let mut bystander = served.client().await;
    let long = u32::MAX.to_be_bytes().to_vec();
    let half = [0, 0, 1, 0, 7].to_vec();
    for bytes in [long, half, b"GET / HTTP/1.1\r\n\r\n".to_vec(), vec![0, 0, 0, 0]] {
        let mut client = served.client().await;
        client.stream.write_all(&bytes).await.unwrap();
        client.stream.shutdown().await.unwrap();
        assert!(client.is_closed().await, "{bytes:?}");
    }
    let mut client = served.client().await;
    client.raw(&[0xff; 64]).await;
    assert!(client.is_closed().await);
    // A request with an array that claims more elements than it has.
    let mut client = served.client().await;
    client
        .raw(&[
            0, 56, 0, 3, 0, 0, 0, 1, 0xff, 0xff, 0, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff, 0xff, 0xff, 0x0f,
        ])
        .await;
    assert!(client.is_closed().await);
    // A request that controllers do not serve.
    let mut client = served.client().await;
    client.send(&ProduceRequest::default(), 9).await;
    assert!(client.is_closed().await);
    let versions = bystander.ask(&ApiVersionsRequest::default(), 3).await;
    assert_eq!(versions.error_code, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_newer_client_learns_which_versions_there_are() {
    let served = TestController::start().await;
    let mut client = served.client().await;
    // ApiVersions in version 9, whose body is unknown.
    client.raw(&[0, 18, 0, 9, 0, 0, 0, 5, 0xff, 0xff, 1, 2, 3]).await;
    let answer = client.frame().await.unwrap();
    // Correlation id, UNSUPPORTED_VERSION, one entry: ApiVersions from 0 to 4.
    assert_eq!(answer, [0, 0, 0, 5, 0, 35, 0, 0, 0, 1, 0, 18, 0, 0, 0, 4][..]);
    let versions = client.ask(&ApiVersionsRequest::default(), 3).await;
    assert_eq!(versions.error_code, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn who_does_not_fit_is_told_by_kafkas_code() {
    let served = TestController::start().await;
    let mut client = served.client().await;
    let elsewhere = registration(1, 1).with_cluster_id(StrBytes::from_static_str("another"));
    assert_eq!(client.ask(&elsewhere, 4).await.error_code, 104);
    joined(&served, &mut client, 1).await;
    // A second process with its id, while the first is unfenced; and a broker of an older metadata version.
    assert_eq!(client.ask(&registration(1, 2), 4).await.error_code, 101);
    let mut old: BrokerRegistrationRequest = registration(2, 1);
    old.features[0].max_supported_version = 20;
    assert_eq!(client.ask(&old, 4).await.error_code, 35);
    let migrating = registration(3, 1).with_is_migrating_zk_broker(true);
    assert_eq!(client.ask(&migrating, 4).await.error_code, 102, "there is no migration here");

    let epoch = served.log.wait_for_leadership(None).await.unwrap().epoch.0;
    let code = async |client: &mut Client, request: FetchRequest| {
        client.ask(&request, 17).await.responses[0].partitions[0].error_code
    };
    assert_eq!(code(&mut client, fetch(1, epoch - 1, 0, 0)).await, 74);
    assert_eq!(code(&mut client, fetch(1, epoch + 1, 0, 0)).await, 75);
    let other = fetch(1, epoch, 0, 0).with_cluster_id(Some(StrBytes::from_static_str("another")));
    assert_eq!(client.ask(&other, 17).await.error_code, 104);
    let mut two = fetch(1, epoch, 0, 0);
    two.topics.push(two.topics[0].clone());
    assert_eq!(client.ask(&two, 17).await.error_code, 3);
    // A broker with a diverging log learns where it diverges.
    let parted = client.ask(&fetch(1, epoch, 1_000, epoch), 17).await;
    let diverging = &parted.responses[0].partitions[0].diverging_epoch;
    assert_eq!(diverging.epoch, epoch);
    assert_eq!(diverging.end_offset, served.log.extent().end_offset.0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_flood_of_strangers_is_bounded_and_keeps_no_broker_out() {
    let served = TestController::start().await;
    let mut broker = served.client().await;
    let epoch = joined(&served, &mut broker, 1).await;
    let mut flood = Vec::new();
    for _ in 0..ListenerLimits::default().connections_per_ip_max {
        let mut client = served.client().await;
        // It is accepted before the next one connects.
        client.ask(&ApiVersionsRequest::default(), 3).await;
        flood.push(client);
    }
    // With the broker's connection there was one too many: the first stranger's was closed.
    assert!(flood[0].is_closed().await);
    let mut back = served.client().await;
    assert_eq!(back.ask(&registration(2, 1), 4).await.error_code, 0);
    assert!(flood[1].is_closed().await);
    let allocate = AllocateProducerIdsRequest::default().with_broker_id(BrokerId(1)).with_broker_epoch(epoch);
    assert_eq!(broker.ask(&allocate, 0).await.error_code, 0);
}

/// Kafka's samples of a request in the versions that are served, with a header of 11 bytes at most, the lowest version first.
pub(crate) fn golden_frames(api: &ServedApi) -> Vec<Vec<u8>> {
    let name = format!("{}RequestData\t", api.name);
    let lines = include_str!("../../../../../kafka/kafka-wire/testdata/golden-rpcs.tsv").lines();
    let samples = lines.filter_map(|line| line.strip_prefix(&name)?.split_once('\t'));
    let samples = samples.map(|(version, hex)| (version.parse::<i16>().unwrap(), hex));
    let frame = |(version, hex): (i16, &str)| {
        let mut frame = [api.key.to_be_bytes(), version.to_be_bytes(), [0, 0], [0, 7], [0, 0]].concat();
        frame.extend((ApiKey::try_from(api.key).unwrap().request_header_version(version) > 1).then_some(0));
        frame.extend((0..hex.len()).step_by(2).map(|at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap()));
        frame
    };
    samples.filter(|(version, _)| (api.min..=api.max).contains(version)).map(frame).collect()
}

/// A request that is added to [`APIS`] is covered as soon as it has samples.
#[tokio::test(flavor = "multi_thread")]
async fn no_request_of_a_user_without_rights_reaches_the_log() {
    assert_mallory_changes_nothing(guarded().await).await;
    assert_mallory_changes_nothing(guarded_by_custom_authorizer().await).await;
}

async fn assert_mallory_changes_nothing(served: TestController) {
    assert_eq!(logged_in(&served, "broker").await.ask(&registration(1, 1), 4).await.error_code, 0);
    let before = served.log.image().position();
    for api in APIS {
        let mut answered = 0;
        for frame in golden_frames(api) {
            let mut mallory = logged_in(&served, "mallory").await;
            mallory.raw(&frame).await;
            answered += usize::from(mallory.frame().await.is_some());
        }
        assert!(answered > 0, "no sample of {} was answered", api.name);
        assert_eq!(served.log.image().position(), before, "{}", api.name);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_host_that_the_brokers_ban_gets_no_answer_to_any_request() {
    let brokers_address_limits = AddressLimits::read("", |key| (key == PER_IP_OVERRIDES).then_some("127.0.0.1:0"));
    let served = TestController::start_with(AdminOptions { brokers_address_limits, ..AdminOptions::default() }).await;
    for api in APIS {
        let mut client = served.client().await;
        client.raw(&golden_frames(api)[0]).await;
        assert!(client.is_closed().await, "{}", api.name);
    }
}

/// The address may be the second one of a broker, which must go on working, and be able to forward the end of the ban.
#[tokio::test(flavor = "multi_thread")]
async fn a_host_that_a_dynamic_config_bans_can_only_log_in_and_send_what_brokers_send() {
    let served = TestController::start().await;
    let ban = ConfigRecord {
        resource_type: ConfigResourceType::Broker.code(),
        name: PER_IP_OVERRIDES.into(),
        value: Some("127.0.0.1:0".into()),
        ..Default::default()
    };
    served.append(vec![ban.into()]).await;
    let mut answered = Vec::new();
    for api in APIS {
        let mut client = served.client().await;
        client.raw(&golden_frames(api)[0]).await;
        answered.extend(client.frame().await.map(|_| api.name));
    }
    let expected = "Fetch ControlledShutdown SaslHandshake ApiVersions SaslAuthenticate AlterPartition Envelope FetchSnapshot \
                    BrokerRegistration BrokerHeartbeat AllocateProducerIds AssignReplicasToDirs";
    assert_eq!(answered.join(" "), expected);
}
