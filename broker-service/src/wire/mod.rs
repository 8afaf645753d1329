//! The server side of Kafka's protocol: frames come in, decoded requests go to a [`Service`], responses go out. As in
//! Kafka, each connection has one request in progress at a time, and gets its responses in order.

mod api;
mod connection;
mod envelope;
mod frame;
#[cfg(feature = "fuzzing")]
pub(crate) mod fuzzing;
mod gssapi;
mod guard;
mod lanes;
mod listener;
mod login;
#[cfg(feature = "tls")]
mod principal_rules;
mod relay;
mod security;
#[cfg(feature = "tls")]
mod subject;
#[cfg(feature = "tls")]
mod tls;

pub use api::{APIS, Api, Request, Response, advertised};
pub use connection::{Ban, Caller, Service, Stream};
pub(crate) use envelope::Forwarded;
pub use frame::REQUEST_BYTES_MAX;
pub(crate) use frame::framed;
pub(crate) use guard::decode_response;
pub use listener::{ClientLogin, ListenerLimits, ListenerPort, listen, listen_among_brokers};
pub use login::{PLAIN, PlainUsers};
pub use relay::{Neighbour, Neighbours};
pub use security::{
    ClientCertificates, ListenerFiles, ListenerSecurity, certificate_names_host, certificate_principal,
};
#[cfg(feature = "tls")]
pub use tls::ListenerTls;
