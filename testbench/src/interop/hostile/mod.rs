//! Attacks on real controllers and brokers, by those whom docs/guides/security.md does not trust.
//!
//! All traffic stays on the loopback interface, and every flood has a fixed number of connections and ends with its
//! check.

mod banned_host;
mod false_broker;
mod floods;
mod forged_registration;
mod host_acls;
mod kerberos_relay;
mod lapsed_protection;
mod quorum_certificate;
mod refused_requests;
mod secured_cluster;
mod widened_access;

use std::net::Ipv4Addr;

use diagnostics::Failure;
use kafka_protocol::protocol::Request;
use testbed::kafka::KafkaConnection;

use super::scenario::{ScenarioCatalog, scenario};

pub(super) const ATTACKS: ScenarioCatalog = ScenarioCatalog {
    name: "hostile",
    scenarios: &[
        scenario!("refused-requests", refused_requests::run),
        scenario!("host-acls", host_acls::run),
        scenario!("forged-registration", forged_registration::run),
        scenario!("floods", floods::run),
        scenario!("quorum-certificate", quorum_certificate::run),
        scenario!("lapsed-protection", lapsed_protection::run),
        scenario!("banned-host", banned_host::run),
        scenario!("widened-access", widened_access::run),
        scenario!("false-broker", false_broker::run),
        scenario!("kerberos-relay", kerberos_relay::run),
    ],
    sample: &["refused-requests", "forged-registration"],
};

/// Sends one request over a new connection that comes from `source`.
async fn ask_from<R: Request>(
    source: Ipv4Addr,
    address: &str,
    request: &R,
    version: i16,
) -> Result<R::Response, Failure> {
    KafkaConnection::open_from(source, address).await?.ask(request, version).await
}
