//! The keys of a controller's configuration file. We use Kafka's key wherever Kafka has one.

/// The beginning of every key that Kafka does not have.
pub const OUR_PREFIX: &str = "zk2kraft.";

/// Must be `controller`.
pub const PROCESS_ROLES: &str = "process.roles";
/// The controller's id, which no broker may have.
pub const NODE_ID: &str = "node.id";
/// The controller's data directory.
pub const LOG_DIRS: &str = "log.dirs";
/// Takes precedence over [`LOG_DIRS`], as in Kafka.
pub const METADATA_LOG_DIR: &str = "metadata.log.dir";
/// Where the controller listens for brokers in KRaft mode or with migration settings: `NAME://HOST:PORT`. Further
/// entries are for relays that bind a different address than they advertise.
pub const LISTENERS: &str = "listeners";
/// The name of that listener.
pub const LISTENER_NAMES: &str = "controller.listener.names";
/// The addresses of all controllers at that listener.
pub const VOTERS: &str = "controller.quorum.voters";
/// The listener that brokers use among themselves.
pub const INTER_BROKER_LISTENER: &str = "inter.broker.listener.name";
/// Determines that listener if [`INTER_BROKER_LISTENER`] is not set.
pub const INTER_BROKER_PROTOCOL: &str = "security.inter.broker.protocol";

/// The addresses at which the controllers reach each other.
pub const PEER_VOTERS: &str = "zk2kraft.quorum.voters";
/// Where the controller listens for the others, if not at its address in [`PEER_VOTERS`].
pub const PEER_LISTENER: &str = "zk2kraft.quorum.listener";
/// `SSL` or `PLAINTEXT`.
pub const PEER_PROTOCOL: &str = "zk2kraft.quorum.security.protocol";
/// A PEM file with the controller's key and certificate for the others.
pub const PEER_KEYSTORE: &str = "zk2kraft.quorum.ssl.keystore.location";
/// A PEM file with the authorities that signed the controllers' certificates.
pub const PEER_TRUSTSTORE: &str = "zk2kraft.quorum.ssl.truststore.location";
/// Followed by the name of one of the brokers' listeners: see [`relay`].
pub const RELAY_PREFIX: &str = "zk2kraft.relay.";
/// The unauthenticated listeners whose relays the operator protects with a firewall, separated by commas.
pub const FIREWALLED_LISTENERS: &str = "zk2kraft.firewalled.listeners";
/// Followed by a setting of a Kafka client, with which the controllers connect to brokers.
pub const CLIENT_PREFIX: &str = "zk2kraft.client.";
/// Where the controller serves `/metrics` and `/health`.
pub const METRICS_LISTENER: &str = "zk2kraft.metrics.listener";
/// The metadata version of a new log.
pub const METADATA_VERSION: &str = "zk2kraft.metadata.version";
/// The release that the brokers will run in KRaft mode: `3.9`, or by default `4`.
pub const TARGET_RELEASE: &str = "zk2kraft.target.release";
/// How long a broker in KRaft mode may be silent until it loses its partitions, in milliseconds.
pub const BROKER_SESSION: &str = "broker.session.timeout.ms";
/// The share of ZooKeeper's topics that a full sync may delete.
pub(crate) const DELETED_TOPICS_SHARE: &str = "zk2kraft.max.deleted.topics.share";
/// The path of a copy of any broker's file.
pub const BROKER_FILE: &str = "zk2kraft.brokers.config";
/// The brokers' `inter.broker.protocol.version`.
pub const BROKER_PROTOCOL_VERSION: &str = "zk2kraft.brokers.inter.broker.protocol.version";
/// If the brokers have a custom authorizer or principal builder: the users who may change all metadata, separated by
/// semicolons.
pub const ADMIN_USERS: &str = "zk2kraft.admin.users";
/// In the same case: the users as which brokers in ZooKeeper mode log in.
pub const BROKER_USERS: &str = "zk2kraft.broker.users";
/// Set to `true` to accept that only [`ADMIN_USERS`] and [`BROKER_USERS`] are served.
pub const NAMED_USERS_ONLY: &str = "zk2kraft.named.users.only";
/// The findings that the controllers accept in every request, written as for `--accept`: `CODE:THING,..`.
pub const ACCEPT: &str = "zk2kraft.accept";

/// All of our keys, except for the families that consist of a prefix and a name, such as `zk2kraft.relay.*`.
pub(crate) const OURS: [&str; 18] = [
    ACCEPT,
    ADMIN_USERS,
    BROKER_USERS,
    NAMED_USERS_ONLY,
    FIREWALLED_LISTENERS,
    PEER_VOTERS,
    PEER_LISTENER,
    PEER_PROTOCOL,
    PEER_KEYSTORE,
    PEER_TRUSTSTORE,
    METRICS_LISTENER,
    METADATA_VERSION,
    TARGET_RELEASE,
    DELETED_TOPICS_SHARE,
    BROKER_FILE,
    BROKER_PROTOCOL_VERSION,
    "zk2kraft.brokers.max.connections.per.ip",
    "zk2kraft.brokers.max.connections.per.ip.overrides",
];

/// The key for the addresses at which all controllers stand in for this listener of the brokers.
pub fn relay(listener: &str) -> String {
    format!("{RELAY_PREFIX}{}", listener.to_lowercase())
}
