//! What Kafka's configuration means. No other crate interprets it.
//!
//! - [`Properties`]: reads and writes Java's property files; [`load`] also follows references to config providers;
//! - `definitions`: every setting of topics and brokers, with its type, default and allowed values, as printed by
//!   Kafka's own classes;
//! - [`BrokerConfig`]: a broker's file; [`QuorumVoters`], [`SecurityProtocol`], `jaas`: the formats of single settings;
//! - [`BrokerRelease`], [`ProtocolVersion`]: how old a broker is;
//! - [`controller_config`]: the file from which a controller is started;
//! - `differences`: whether a running broker was started with its file;
//! - [`cluster_settings`]: the settings that controllers must share with the brokers;
//! - `kraft_mode`: how a broker's settings change when it leaves ZooKeeper;
//! - `private_file`: writes configurations so that only their owner can read them, because they may contain
//!   passwords.
//!
//! Settings for a single subject are read by the crate that needs them: `zk_session::config` reads those for
//! ZooKeeper, `kafka_wire::settings` those for serving brokers and clients.

pub mod address_limits;
mod broker_config;
mod broker_release;
pub mod cluster_settings;
pub mod controller_config;
pub mod definitions;
mod error;
pub mod jaas;
pub mod kraft_mode;
mod passwords;
pub mod private_file;
mod properties;
mod providers;
mod running_config;
mod security_protocol;
mod setting_names;
mod setting_role;
mod voters;

pub use self::broker_config::BrokerConfig;
pub use self::broker_release::{BrokerRelease, OldestRelease, ProtocolVersion};
pub use self::definitions::RemoteStorage;
pub use self::error::ConfigError;
pub use self::kraft_mode::TargetRelease;
pub use self::passwords::{is_password_key, is_secret};
pub use self::properties::Properties;
pub use self::providers::{ReferencedFiles, ResolvedConfig, list_files, list_variables, load, resolve};
pub use self::running_config::{RunningDifference, differences};
pub use self::security_protocol::SecurityProtocol;
pub use self::voters::{QuorumVoters, parse_host_port, split_address};
