//! A reference controller that speaks the protocol of Kafka's brokers, built on the crates of this workspace, for
//! developers who build their own.
//!
//! ```text
//!   brokers ──requests──> wire ──> serve ──> decide ──records──> write ──> the log
//!      ^                             │                                       │
//!      │                             └────────── batches, snapshots <────────┤
//!      └──────────────────────── channel <── migration::propagate <──────────┘
//! ```
//!
//! - [`kafka_wire`]: frames in, decoded requests to a service, responses out, with limits for all input.
//! - [`decisions`]: what the active controller decides, as pure functions over the image.
//! - [`serve`]: the response to each request; the brokers' sessions; leader elections when brokers come and go.
//! - [`settings`]: the relevant settings of Kafka's configuration files.
//! - [`mod@write`]: the only way to append to the log. Administrative changes wait there while ZooKeeper is far behind.
//! - [`hooks`]: the placement and the policies of a program that embeds the controller.
//! - [`channel`]: the requests to brokers in ZooKeeper mode, with a queue and a connection for each.
//! - [`proof`]: whether such a broker works with this controller, according to its own behaviour.
//!
//! Brokers connect in clear text or over TLS ([`kafka_wire::server::ListenerSecurity`]). Connections to brokers use what the brokers'
//! listeners require: clear text, TLS, SASL, or both ([`kafka_wire::client::ChannelSecurity`]). TLS needs the feature `tls`.
//!
//! The crate serves the requests that brokers of Kafka 3.9 send to a controller, in ZooKeeper mode and in KRaft mode,
//! including those that they forward for their clients; [`kafka_wire::server::APIS`] lists them.

pub mod channel;
#[cfg(test)]
#[path = "../../../kafka/kafka-wire/src/golden.rs"]
mod golden;
pub mod hooks;
pub mod proof;
pub mod serve;
pub mod settings;
pub mod write;
