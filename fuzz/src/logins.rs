//! Everything that is decoded before it is known who has sent it.

use std::sync::LazyLock;

use kafka_protocol::messages::ApiKey;
use kafka_wire::fuzzing::{
    CapturedLogin, answer_scram_server, log_in_with_plain, map_certificate, relay_connection, serve_connection,
};
use kafka_wire::kerberos::{KerberosService, KeytabLogin};

use crate::captures::read_base64_lines;
use crate::requests::{compact, golden, request, response};
use crate::script::{asks_for_many_iterations, complete, frame_all, join, split};
use crate::{FuzzTarget, in_repository};

const PLAIN_MESSAGE: &[u8] = b"\0alice\0secret";

/// Each part of the input is a request to a listener that requires PLAIN.
pub(crate) const SASL_SERVER: FuzzTarget = FuzzTarget {
    name: "sasl_server",
    decode: |input| complete(serve_connection(&frame_all(split(input)), true)),
    seeds: || {
        let is_login = |key| [ApiKey::ApiVersions, ApiKey::SaslHandshake, ApiKey::SaslAuthenticate].contains(&key);
        let seed = |first| join(&[first, handshake("PLAIN"), authenticate(PLAIN_MESSAGE), deletion()]);
        golden("RequestData")
            .filter(|request| is_login(request.0))
            .map(|(key, message)| seed(request(key, message.version, &message.body)))
            .collect()
    },
};

/// The parts are a broker's responses to a login with PLAIN, and also its two messages of SCRAM.
pub(crate) const SASL_CLIENT: FuzzTarget = FuzzTarget {
    name: "sasl_client",
    decode: |input| {
        let parts = split(input);
        complete(log_in_with_plain(&frame_all(parts.iter().copied())));
        if let [challenge, signature] = parts[..]
            && !asks_for_many_iterations(challenge, "i=")
        {
            answer_scram_server(challenge, signature);
        }
    },
    seeds: || {
        let logins =
            golden("ResponseData").filter(|(key, message)| (*key, message.version) == (ApiKey::SaslAuthenticate, 2));
        let plain = logins.map(|(key, message)| join(&[agreement(), response(key, 2, 2, &message.body)]));
        plain.chain([join(&["r=nonce1,s=c2FsdA==,i=4096", "v=c2lnbmF0dXJl"])]).collect()
    },
};

/// Each part begins with its sender: `c` for the client, `b` for the broker, and `o` for the broker when it is asked for the owner
/// of an OAuth token.
pub(crate) const RELAY: FuzzTarget = FuzzTarget {
    name: "relay",
    decode: |input| {
        let parts = split(input);
        let [client, broker, owner] =
            [b"c", b"b", b"o"].map(|sender| frame_all(parts.iter().filter_map(|part| part.strip_prefix(sender))));
        complete(relay_connection(&client, [&broker, &owner]));
    },
    seeds: relayed_logins,
};

fn relayed_logins() -> Vec<Vec<u8>> {
    let logins: [(&str, &[&[u8]]); 4] = [
        ("PLAIN", &[PLAIN_MESSAGE]),
        ("SCRAM-SHA-256", &[b"n,,n=al=2Cice,r=nonce", b"c=biws,r=nonce1,p=cHJvb2Y="]),
        ("SCRAM-SHA-512", &[b"n,,n=token,r=nonce,tokenauth=true", b"c=biws,r=nonce1,p=cHJvb2Y="]),
        // The token has no signature, and claims {"sub":"alice"}.
        ("OAUTHBEARER", &[b"n,,\x01auth=Bearer eyJhbGciOiJub25lIn0.eyJzdWIiOiJhbGljZSJ9.\x01\x01"]),
    ];
    let from = |sender: &str, frame: Vec<u8>| [sender.as_bytes(), &frame].concat();
    let consent = || response(ApiKey::SaslAuthenticate, 2, 2, &[0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0x17, 0x70, 0]);
    let mut seeds = Vec::new();
    for (mechanism, messages) in logins {
        let mut parts = vec![from("c", handshake(mechanism)), from("b", agreement())];
        parts.extend(messages.iter().flat_map(|message| [from("c", authenticate(message)), from("b", consent())]));
        parts.extend([from("o", agreement()), from("o", consent()), from("c", deletion())]);
        parts.push(from("c", request(ApiKey::Metadata, 12, &[1, 0, 0, 0])));
        seeds.push(join(&parts));
    }
    for (key, message) in golden("ResponseData").filter(|(key, _)| *key == ApiKey::ApiVersions) {
        let versions = response(key, message.version, 1, &message.body);
        seeds.push(join(&[from("c", request(key, message.version, &[1, 1, 0])), from("b", versions)]));
    }
    // No brokers, no cluster id, controller 0 and no topics; then the same in an old version.
    for (version, body) in [(12, &[0, 0, 0, 0, 1, 0, 0, 0, 0, 0, 1, 0][..]), (2, &[0; 14])] {
        let key = ApiKey::Metadata;
        seeds.push(join(&[from("c", request(key, version, &[])), from("b", response(key, version, 1, body))]));
    }
    seeds
}

fn handshake(mechanism: &str) -> Vec<u8> {
    request(ApiKey::SaslHandshake, 1, &[&(mechanism.len() as u16).to_be_bytes(), mechanism.as_bytes()].concat())
}

fn agreement() -> Vec<u8> {
    response(ApiKey::SaslHandshake, 1, 1, b"\0\0\0\0\0\x01\0\x05PLAIN")
}

fn authenticate(message: &[u8]) -> Vec<u8> {
    request(ApiKey::SaslAuthenticate, 2, &[compact(message), vec![0]].concat())
}

fn deletion() -> Vec<u8> {
    request(ApiKey::DeleteTopics, 1, b"\0\0\0\x01\0\x06orders\0\0\0\0")
}

fn kerberos_message() -> Vec<u8> {
    read_base64_lines("fuzz/captures/kerberos-login.txt").remove(0)
}

static KERBEROS: LazyLock<CapturedLogin> = LazyLock::new(|| {
    let [keytab, config] = ["kafka.keytab", "krb5.conf"].map(|name| in_repository("fuzz/captures").join(name));
    let login = KeytabLogin { principal: "kafka/localhost".to_owned(), keytab, krb5_conf: Some(config) };
    let rules = "RULE:[2:$1@$0](kafka@.*)s/@.*//,RULE:[1:$1@$0](.*@OTHER)s/@.*//L,DEFAULT".to_owned();
    CapturedLogin::open(&KerberosService { login, rules }, &kerberos_message()).expect("the capture is valid")
});

/// One part is a first or a last message as it is sent. Two parts are a ticket and an authenticator, which are encrypted first.
pub(crate) const KERBEROS_TICKETS: FuzzTarget = FuzzTarget {
    name: "kerberos_tickets",
    decode: |input| match split(input)[..] {
        [ticket, authenticator] => drop(KERBEROS.encrypt(ticket, authenticator).map(|token| KERBEROS.accepts(&token))),
        _ => _ = KERBEROS.accepts(input) | KERBEROS.finishes(input),
    },
    seeds: || {
        let [ticket, authenticator] = KERBEROS.decrypt().expect("the capture is valid");
        let again = KERBEROS.encrypt(&ticket, &authenticator).expect("it can be encrypted again");
        assert!(KERBEROS.accepts(&again), "variations would not get past the decryption");
        vec![kerberos_message(), join(&[ticket, authenticator]), KERBEROS.last_message().expect("it can be signed")]
    },
};

/// The input is a certificate in DER.
pub(crate) const CERTIFICATE_SUBJECTS: FuzzTarget = FuzzTarget {
    name: "certificate_subjects",
    decode: |input| drop(map_certificate(input)),
    seeds: || {
        let certificates = read_base64_lines("fuzz/captures/certificates.txt");
        assert!(
            certificates.iter().all(|certificate| map_certificate(certificate).is_some()),
            "a captured certificate has no user"
        );
        certificates
    },
};
