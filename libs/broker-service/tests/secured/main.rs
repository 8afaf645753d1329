//! TLS and SASL over real sockets, from the channel to simulated brokers.

// Everything here is test code, helpers included; the attribute tells the lints so.
#[cfg(test)]
mod broker;
#[cfg(test)]
#[cfg(feature = "tls")]
#[path = "../../../kafka-wire/tests/tls/certificates.rs"]
#[expect(dead_code, reason = "only the tests of listeners need its connector")]
mod certificates;
#[cfg(test)]
mod sasl;
#[cfg(test)]
#[cfg(feature = "tls")]
mod tls_channel;
