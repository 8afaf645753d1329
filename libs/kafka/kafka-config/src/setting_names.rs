//! Names of settings that several modules read.

/// With this prefix before a setting's name, and the value `true`, the controllers' file accepts that its value of that
/// setting is not the brokers'.
pub const ACCEPT_PREFIX: &str = "zk2kraft.accept.";

/// Kafka's setting for the users whom no ACL restricts, separated by semicolons.
pub const SUPER_USERS: &str = "super.users";
