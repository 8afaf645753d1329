//! Kafka's codes in access control entries.

use kafka_protocol::messages::DescribeAclsRequest;

/// In a filter, for each of the kinds below.
pub const ANY: i8 = 1;
/// `ResourceType.TOPIC`.
pub const TOPIC: i8 = 2;
/// `ResourceType.CLUSTER`.
pub const CLUSTER: i8 = 4;
/// `PatternType.LITERAL`.
pub const LITERAL: i8 = 3;
/// `PatternType.PREFIXED`.
pub const PREFIXED: i8 = 4;
/// `AclOperation.ALL`.
pub const ALL: i8 = 2;
/// `AclOperation.READ`.
pub const READ: i8 = 3;
/// `AclPermissionType.DENY`.
pub const DENY: i8 = 2;
/// `AclPermissionType.ALLOW`.
pub const ALLOW: i8 = 3;

/// The request for every entry.
pub fn describe_all() -> DescribeAclsRequest {
    DescribeAclsRequest::default()
        .with_resource_type_filter(ANY)
        .with_resource_name_filter(None)
        .with_pattern_type_filter(ANY)
        .with_principal_filter(None)
        .with_host_filter(None)
        .with_operation(ANY)
        .with_permission_type(ANY)
}
