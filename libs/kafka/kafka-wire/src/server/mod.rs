//! The server side of Kafka's protocol: frames come in, decoded requests go to a [`RequestHandler`], responses go out. As in
//! Kafka, each connection has one request in progress at a time, and gets its responses in order.

mod api;
mod connection;
mod envelope;
mod error_responses;
#[cfg(feature = "fuzzing")]
pub(crate) mod fuzzing;
mod gssapi;
mod lanes;
mod listener;
mod login;
#[cfg(feature = "tls")]
mod principal_rules;
mod refusal;
mod relay;
mod response_errors;
mod security;
#[cfg(feature = "tls")]
mod subject;
#[cfg(feature = "tls")]
mod tls;

pub use api::{APIS, BROKER_LOGGER_RESOURCE, Request, Response, ServedApi, advertised_api_versions};
pub use connection::{HostBan, RequestCaller, RequestHandler};
pub use envelope::ForwardedRequest;
pub use error_responses::error_response;
pub use listener::{ClientLogin, ListenerLimits, ListenerPort, listen, listen_as_relay};
pub use login::{PLAIN, PlainUsers};
pub use refusal::ListenerRefusal;
pub use relay::{RelayTargets, UpstreamConnection};
pub use security::{
    ClientCertificates, ListenerFiles, ListenerSecurity, TlsPolicy, certificate_names_host, certificate_principal,
};
#[cfg(feature = "tls")]
pub use tls::ListenerTls;

pub use crate::frame::REQUEST_BYTES_MAX;
