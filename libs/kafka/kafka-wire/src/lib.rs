//! Kafka's protocol on both ends of a connection. This crate knows nothing about migrations, and leaves the handling of
//! requests to its callers.
//!
//! - [`server`] accepts connections, logs their users in, and passes decoded requests to a handler.
//! - [`client`] connects to a broker, with the security that its listener requires.
//! - [`settings`] reads the security of both ends from Kafka's configuration files.
//! - [`kerberos`] has both sides of SASL GSSAPI (feature `kerberos`).
//! - [`network`] has the traits through which connections are opened and accepted.
//!
//! TLS needs the feature `tls`. Every message is decoded through `guard`, because kafka-protocol reserves as much memory
//! as an array claims to need.

pub mod client;
pub mod convert;
pub mod error;
mod frame;
#[cfg(feature = "fuzzing")]
pub mod fuzzing;
#[cfg(test)]
mod golden;
mod guard;
#[cfg(any(feature = "kerberos", feature = "tls"))]
mod java_regex;
pub mod kerberos;
pub mod network;
#[cfg(feature = "fuzzing")]
mod scripted_stream;
pub mod server;
pub mod settings;

/// The error if TLS is requested but not compiled in.
#[cfg(not(feature = "tls"))]
fn not_compiled_in(what: &str) -> metadata_core::error::Error {
    let message = format!("{what} is not compiled in: build the crate `kafka-wire` with its feature \"tls\"");
    metadata_core::error::Error::not_applied(metadata_core::error::ErrorKind::Unsupported, message)
}
