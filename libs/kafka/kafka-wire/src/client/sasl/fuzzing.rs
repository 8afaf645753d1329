//! Fuzzing entry points for the controller's own logins, against a broker whose messages are scripted.

use kafka_common::ScramHash;
use metadata_core::id::NodeId;
use metadata_core::secret::Secret;

use super::scram::ScramClient;
use super::{BrokerLink, SaslCredentials, SaslLogin, SaslMechanism, authenticate};
use crate::scripted_stream::scripted_stream;

/// Logs in at a `broker` that sends these frames.
pub async fn log_in_with_plain(broker: &[u8]) {
    let user = "alice".to_owned();
    let password = Secret::new("secret");
    let login = SaslLogin::Password(SaslCredentials { mechanism: SaslMechanism::Plain, user, password });
    drop(authenticate(&mut BrokerLink::new(scripted_stream(broker)), &login, "broker", NodeId(3000)).await);
}

/// Reads both messages of a SCRAM server, after a first message with the nonce `nonce`.
pub fn answer_scram_server(challenge: &[u8], signature: &[u8]) {
    let scram = ScramClient { hash: ScramHash::Sha256, user: "alice".to_owned(), nonce: "nonce".to_owned() };
    drop(scram.prove(challenge, "secret").and_then(|proof| proof.check(signature)));
}
