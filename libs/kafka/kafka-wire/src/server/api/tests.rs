use std::assert_matches;
use std::collections::BTreeSet;

use bytes::{BufMut as _, BytesMut};
use kafka_common::KafkaError;

use super::*;
use crate::golden::golden;
use crate::server::error_response;

/// The golden bodies of the requests that are served. The others are sent.
fn served(suffix: &str) -> impl Iterator<Item = (&'static ServedApi, i16, Vec<u8>)> {
    golden(suffix).filter_map(|(name, version, body)| Some((api(name)?, version, body)))
}

fn api(name: &str) -> Option<&'static ServedApi> {
    APIS.iter().find(|api| api.name == name)
}

/// A whole request without its length.
fn framed(api: &ServedApi, version: i16, body: &[u8]) -> Bytes {
    let header = RequestHeader::default()
        .with_request_api_key(api.key)
        .with_request_api_version(version)
        .with_correlation_id(77)
        .with_client_id(Some(kafka_protocol::protocol::StrBytes::from_static_str("golden")));
    let mut frame = BytesMut::new();
    header.encode(&mut frame, header_version(api, version)).unwrap();
    frame.put_slice(body);
    frame.freeze()
}

#[test]
fn what_kafka_sends_is_read_in_every_version_that_is_served() {
    let mut seen = BTreeSet::new();
    for (api, version, body) in served("RequestData") {
        if !(api.min..=api.max).contains(&version) {
            let error = Request::read(framed(api, version, &body)).unwrap_err();
            assert_matches!(error, RequestDecodeError::Version { .. }, "{error}");
            continue;
        }
        let (heading, request) = Request::read(framed(api, version, &body)).unwrap();
        assert_eq!((heading.version, heading.correlation_id, request.name()), (version, 77, api.name));
        seen.insert((api.key, version));
    }
    let served: BTreeSet<_> =
        APIS.iter().flat_map(|api| (api.min..=api.max).map(|version| (api.key, version))).collect();
    assert_eq!(seen, served);
}

#[test]
fn every_refusal_can_be_sent_in_the_version_of_its_request() {
    for (api, version, body) in served("RequestData") {
        let Ok((heading, request)) = Request::read(framed(api, version, &body)) else { continue };
        let refusal = error_response(&request, KafkaError::ClusterAuthorizationFailed, version);
        assert_eq!(refusal.frame(&heading).err(), None, "{} {version}", api.name);
    }
}

#[test]
fn a_request_that_is_cut_is_none_wherever_it_is_cut_and_bytes_after_its_end_are_ignored() {
    for (api, version, body) in served("RequestData") {
        if !(api.min..=api.max).contains(&version) {
            continue;
        }
        let frame = framed(api, version, &body);
        for cut in 0..frame.len() {
            Request::read(frame.slice(..cut)).unwrap_err();
        }
        let longer = [&frame[..], &[0]].concat();
        assert_eq!(Request::read(longer.into()).unwrap().1.name(), api.name);
    }
}

/// However a request is corrupted, decoding it ends and takes little memory.
#[test]
fn flipped_bytes_are_no_panic() {
    for (api, version, body) in served("RequestData") {
        let frame = framed(api, version, &body);
        for at in 0..frame.len() {
            for value in [0x00, 0x7f, 0x80, 0xff] {
                let mut flipped = frame.to_vec();
                flipped[at] = value;
                let _ = Request::read(flipped.into());
            }
        }
    }
}

/// 2 MiB of resources without a name would be half a million of them, and need more than twenty times the memory once
/// decoded.
#[test]
fn a_request_of_very_many_small_things_is_none() {
    use kafka_protocol::messages::incremental_alter_configs_request::AlterConfigsResource;
    for (version, at_most) in [(0, 131_000), (1, 87_300)] {
        let read = |count: usize| {
            let request =
                IncrementalAlterConfigsRequest::default().with_resources(vec![AlterConfigsResource::default(); count]);
            let mut body = BytesMut::new();
            request.encode(&mut body, version).unwrap();
            Request::read(framed(api("IncrementalAlterConfigs").unwrap(), version, &body))
        };
        read(at_most).unwrap();
        let error = read(at_most + 100).unwrap_err().to_string();
        assert!(error.contains("more than 262144 fields"), "{error}");
    }
}

#[test]
fn answers_are_kafkas_bytes() {
    for (api, version, body) in served("ResponseData") {
        if !(api.min..=api.max).contains(&version) {
            continue;
        }
        let (response, header) = read_answer(api.name, version, Bytes::from(body.clone()));
        let frame = response
            .frame(&ResponseContext { version, correlation_id: 0x0102_0304, client_id: String::new() })
            .unwrap();
        assert_eq!(frame[..4], u32::try_from(frame.len() - 4).unwrap().to_be_bytes());
        assert_eq!(frame[4..8], [1, 2, 3, 4]);
        // The header of an ApiVersions response always has version 0 (KIP-511); others have tags once they are
        // flexible.
        let tagged = usize::from(header > 0);
        assert!(api.name != "ApiVersions" || tagged == 0);
        assert!(frame[8..8 + tagged].iter().all(|byte| *byte == 0));
        assert_eq!(frame[8 + tagged..], body, "{} {version}", api.name);
    }
}

#[test]
fn unknown_requests_and_versions_are_told_apart() {
    let read = |key: i16, version: i16| {
        let mut frame = BytesMut::new();
        frame.put_i16(key);
        frame.put_i16(version);
        frame.put_i32(9);
        Request::read(frame.freeze()).unwrap_err()
    };
    assert_eq!(read(0, 3), RequestDecodeError::Unknown { key: 0 });
    assert_eq!(read(-1, 0), RequestDecodeError::Unknown { key: -1 });
    assert_eq!(read(18, 5), RequestDecodeError::ApiVersions { version: 5, correlation_id: 9 });
    assert_eq!(read(1, 11), RequestDecodeError::Version { name: "Fetch", version: 11, min: 12, max: 17 });
}

#[test]
fn the_table_is_in_the_order_of_the_numbers_and_within_what_kafka_has() {
    assert!(APIS.is_sorted_by_key(|api| api.key));
    for told in advertised_api_versions() {
        assert!(told.min_version >= 0 && told.min_version <= told.max_version);
    }
}
