//! Kafka's codes in access control entries.

/// `ResourceType.TOPIC`.
pub(crate) const TOPIC: i8 = 2;
/// `PatternType.LITERAL`.
pub(crate) const LITERAL: i8 = 3;
/// `AclOperation.READ`.
pub(crate) const READ: i8 = 3;
/// `AclPermissionType.ALLOW`.
pub(crate) const ALLOW: i8 = 3;
