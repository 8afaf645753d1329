//! Access control entries (Kafka: `AclBinding`).

use std::fmt;

use decisions::acls::AclFilter;
use metadata_core::image::{AccessControlEntry, ResourcePattern};
use serde::{Deserialize, Serialize};

/// The type of the resource that an entry is about. The codes are Kafka's.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[expect(missing_docs, reason = "the names are Kafka's own words")]
pub enum AclResourceType {
    Topic = 2,
    Group = 3,
    Cluster = 4,
    TransactionalId = 5,
    DelegationToken = 6,
    User = 7,
}

/// How an entry's resource name is matched. The codes are Kafka's.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum AclPatternType {
    /// This exact name, or `*` for all.
    Literal = 3,
    /// Every name with this prefix.
    Prefixed = 4,
}

/// What is allowed or denied. The codes are Kafka's.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[expect(missing_docs, reason = "the names are Kafka's own words")]
pub enum AclOperation {
    All = 2,
    Read = 3,
    Write = 4,
    Create = 5,
    Delete = 6,
    Alter = 7,
    Describe = 8,
    ClusterAction = 9,
    DescribeConfigs = 10,
    AlterConfigs = 11,
    IdempotentWrite = 12,
    CreateTokens = 13,
    DescribeTokens = 14,
}

/// Whether it is allowed. The codes are Kafka's.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[expect(missing_docs, reason = "the names are Kafka's own words")]
pub enum AclPermission {
    Deny = 2,
    Allow = 3,
}

/// An access control entry.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct AclBinding {
    /// The type of the resource.
    pub resource_type: AclResourceType,
    /// The resource's name, or what names begin with.
    pub resource_name: String,
    /// How the name is matched.
    pub pattern_type: AclPatternType,
    /// The principal that it applies to, for example `User:alice`.
    pub principal: String,
    /// The host that it applies to; `*` for all.
    pub host: String,
    /// The operation that is allowed or denied.
    pub operation: AclOperation,
    /// Whether it is allowed or denied.
    pub permission: AclPermission,
}

impl AclBinding {
    pub(super) fn to_image_entry(&self) -> AccessControlEntry {
        AccessControlEntry {
            pattern: ResourcePattern {
                resource_type: self.resource_type as i8,
                name: self.resource_name.as_str().into(),
                pattern_type: self.pattern_type as i8,
            },
            principal: self.principal.as_str().into(),
            host: self.host.as_str().into(),
            operation: self.operation as i8,
            permission_type: self.permission as i8,
        }
    }

    /// A filter for the entries that equal this one.
    pub(super) fn filter(&self) -> AclFilter {
        AclFilter {
            resource_type: self.resource_type as i8,
            resource_name: Some(self.resource_name.clone()),
            pattern_type: self.pattern_type as i8,
            principal: Some(self.principal.clone()),
            host: Some(self.host.clone()),
            operation: self.operation as i8,
            permission_type: self.permission as i8,
        }
    }
}

impl fmt::Display for AclBinding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { resource_name, principal, host, .. } = self;
        let prefixed = if self.pattern_type == AclPatternType::Prefixed { "*" } else { "" };
        write!(
            f,
            "{:?} {:?} to {principal} from {host} on {:?} {resource_name}{prefixed}",
            self.permission, self.operation, self.resource_type
        )
    }
}
