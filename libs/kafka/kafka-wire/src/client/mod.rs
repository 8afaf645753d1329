//! The client side of Kafka's protocol: connects to a broker, logs in, and asks what any client could ask.

mod client_requests;
mod describe;
mod end_offsets;
#[cfg(feature = "fuzzing")]
pub(crate) mod fuzzing;
mod groups;
mod link;
mod list_offsets;
mod listener_probe;
mod release;
pub(crate) mod sasl;
mod security;
mod settings;
#[cfg(feature = "tls")]
mod tls;

pub use self::client_requests::{BrokerConnection, ask_broker};
pub use self::describe::{
    SettingsDenied, describe_broker, describe_broker_at, read_settings, read_start_settings, resolve_endpoint,
    verify_broker_id,
};
pub use self::end_offsets::{PartitionName, read_end_offsets};
pub use self::groups::{GroupMembers, ListedGroup, describe_groups, list_groups};
pub use self::link::BrokerLink;
pub use self::list_offsets::{ListedOffsets, OffsetKind, PartitionsByTopic, list_offsets};
pub use self::listener_probe::{ListenerAnswer, ListenerProbe, try_listener};
pub use self::release::{ask_for_release, conclude_release};
pub(crate) use self::sasl::ask_token_owner;
pub use self::sasl::{OAUTHBEARER, OAuthLogin, SaslCredentials, SaslMechanism, TokenProvider, TokenSource};
pub use self::security::{BrokerFiles, ChannelSecurity, ConnectionSecurity, IdentityFiles};
pub use self::settings::{BrokerSettings, KNOWN_AUTHORIZERS, is_loopback, key_at, keys};
