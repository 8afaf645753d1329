//! Requests that arrive at a controller, and responses to its own.

use kafka_protocol::messages::ApiKey;
use kafka_wire::fuzzing::{read_response, serve_connection};

use crate::FuzzTarget;
use crate::captures::{GoldenMessage, read_golden_messages};
use crate::script::{complete, frame_all, join, split, unframed};

/// Each part of the input is a request.
pub(crate) const REQUESTS: FuzzTarget = FuzzTarget {
    name: "requests",
    decode: |input| complete(serve_connection(&frame_all(split(input)), false)),
    seeds: || {
        let mut seeds: Vec<_> =
            golden("RequestData").map(|(key, message)| request(key, message.version, &message.body)).collect();
        let forwarded = golden("RequestData").filter(|(key, _)| *key == ApiKey::DeleteTopics);
        seeds.extend(forwarded.map(|(key, message)| envelope(&request(key, message.version, &message.body))));
        seeds.push(join(&[unframed(&frame_all([&seeds[0][..]])), seeds[1].clone()]));
        seeds
    },
};

/// The input is an API key and a version, a byte each, and a response.
pub(crate) const RESPONSES: FuzzTarget = FuzzTarget {
    name: "responses",
    decode: |input| {
        if let [key, version, response @ ..] = input {
            complete(read_response((*key).into(), (*version).into(), &frame_all([response])));
        }
    },
    seeds: || {
        let seed = |(key, message): (ApiKey, GoldenMessage)| {
            [vec![key as u8, message.version as u8], response(key, message.version, 1, &message.body)].concat()
        };
        golden("ResponseData").map(seed).collect()
    },
};

/// The messages that Kafka has encoded with classes whose names have this suffix.
pub(crate) fn golden(suffix: &str) -> impl Iterator<Item = (ApiKey, GoldenMessage)> {
    read_golden_messages("libs/kafka/kafka-wire/testdata/golden-rpcs.tsv").into_iter().filter_map(move |message| {
        let name = message.name.strip_suffix(suffix)?;
        Some((ApiKey::iter().find(|key| format!("{key:?}") == name)?, message))
    })
}

/// A request with its header, which has the correlation id 1 and an empty client id.
pub(crate) fn request(key: ApiKey, version: i16, body: &[u8]) -> Vec<u8> {
    let tags: &[u8] = if key.request_header_version(version) > 1 { &[0] } else { &[] };
    [&(key as i16).to_be_bytes()[..], &version.to_be_bytes(), &[0, 0, 0, 1, 0, 0], tags, body].concat()
}

/// A response with its header.
pub(crate) fn response(key: ApiKey, version: i16, correlation_id: i32, body: &[u8]) -> Vec<u8> {
    let tags: &[u8] = if key.response_header_version(version) > 0 { &[0] } else { &[] };
    [&correlation_id.to_be_bytes()[..], tags, body].concat()
}

/// Bytes with their length, as in flexible versions.
pub(crate) fn compact(bytes: &[u8]) -> Vec<u8> {
    let mut field = Vec::new();
    metadata_core::codec::put_uvarint(&mut field, bytes.len() as u32 + 1);
    field.extend(bytes);
    field
}

/// Kafka's own envelopes in the table have random content, which is refused before it is decoded.
fn envelope(forwarded: &[u8]) -> Vec<u8> {
    let principal = [&[0, 0][..], &compact(b"User"), &compact(b"alice"), &[0, 0]].concat();
    request(ApiKey::Envelope, 0, &[compact(forwarded), compact(&principal), compact(&[127, 0, 0, 1]), vec![0]].concat())
}
