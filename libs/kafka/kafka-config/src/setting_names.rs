//! Names of settings that several modules read.

/// Setting this prefix plus a setting's name to `true` in the controllers' file accepts that the controllers' value of
/// that setting differs from the brokers'.
pub const ACCEPT_PREFIX: &str = "zk2kraft.accept.";

/// Kafka's setting for the users whom no ACL restricts, separated by semicolons.
pub const SUPER_USERS: &str = "super.users";
