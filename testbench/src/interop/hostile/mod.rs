//! Attacks on real controllers and brokers, by those whom docs/guides/security.md does not trust.
//!
//! All traffic stays on the loopback interface, and every flood has a fixed number of connections and ends with its check.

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

use controller::failure::Failure;
use kafka_protocol::protocol::Request;

use super::scenario::{FaultScenario, ScenarioCatalog};
use crate::kafka::KafkaConnection;

pub(super) const ATTACKS: ScenarioCatalog = ScenarioCatalog {
    name: "hostile",
    scenarios: &[
        FaultScenario {
            name: "refused-requests",
            labels: &["X1", "X5", "X9", "X10", "X12"],
            run: |run| Box::pin(refused_requests::run(run)),
        },
        FaultScenario { name: "host-acls", labels: &["X2"], run: |run| Box::pin(host_acls::run(run)) },
        FaultScenario {
            name: "forged-registration",
            labels: &["X3", "X6"],
            run: |run| Box::pin(forged_registration::run(run)),
        },
        FaultScenario { name: "floods", labels: &["X4", "X11"], run: |run| Box::pin(floods::run(run)) },
        FaultScenario {
            name: "quorum-certificate",
            labels: &["X7"],
            run: |run| Box::pin(quorum_certificate::run(run)),
        },
        FaultScenario { name: "lapsed-protection", labels: &["X8"], run: |run| Box::pin(lapsed_protection::run(run)) },
        FaultScenario { name: "banned-host", labels: &[], run: |run| Box::pin(banned_host::run(run)) },
        FaultScenario { name: "widened-access", labels: &[], run: |run| Box::pin(widened_access::run(run)) },
        FaultScenario { name: "false-broker", labels: &[], run: |run| Box::pin(false_broker::run(run)) },
        FaultScenario { name: "kerberos-relay", labels: &[], run: |run| Box::pin(kerberos_relay::run(run)) },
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
