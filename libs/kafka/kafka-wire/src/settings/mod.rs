//! The settings in Kafka's configuration files that matter for connections. The file format, and the meaning of
//! individual settings, are in `kafka_config`.
//!
//! - [`ListenerSettings`]: the security of the controllers' listener, and its users;
//! - [`BrokersListener`]: the security of the listener between brokers;
//! - [`channel_security`]: the credentials for connections to brokers, from a client's settings.

mod client;
mod kerberos;
mod listener;
mod oauth;

pub use self::client::{
    channel_security, client_security, client_settings_among_controllers, inter_controller_security,
};
pub use self::kerberos::kerberos_listeners;
pub use self::listener::{BrokersListener, ListenerSettings, listener_files};
