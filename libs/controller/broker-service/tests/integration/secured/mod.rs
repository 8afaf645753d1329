//! TLS and SASL over real sockets, from the channel to simulated brokers.

mod broker;
#[cfg(feature = "tls")]
#[path = "../../../../../kafka/kafka-wire/tests/tls/certificates.rs"]
#[expect(dead_code, reason = "only the tests of listeners need its connector")]
mod certificates;
mod sasl;
#[cfg(feature = "tls")]
mod tls_channel;
