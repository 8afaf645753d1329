//! Authorization by the access control entries in the log (KIP-801, `StandardAuthorizer`). Brokers do not authorize the
//! requests that they forward, the controller does.

use std::collections::BTreeSet;
use std::net::IpAddr;

use kafka_common::KafkaPrincipal;
use metadata_core::image::{AccessControlEntry, AclsImage, ResourcePattern};

/// The only name that the cluster has as a resource.
pub(crate) const CLUSTER_NAME: &str = "kafka-cluster";
/// Any name, any host.
pub(crate) const WILDCARD: &str = "*";
/// Any user.
const ANY_USER: &str = "User:*";

macro_rules! codes {
    ($(#[$doc:meta])* $name:ident { $($variant:ident = $code:literal),+ $(,)? }) => {
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        #[expect(missing_docs, reason = "the names are Kafka's own words")]
        pub enum $name {
            $($variant = $code),+
        }

        impl $name {
            /// The variant with Kafka's code; `None` for invalid codes, and for codes that only filters use.
            pub fn from_code(code: i8) -> Option<Self> {
                match code {
                    $($code => Some(Self::$variant),)+
                    _ => None,
                }
            }

            /// Kafka's code.
            pub fn code(self) -> i8 {
                self as i8
            }
        }
    };
}

codes! {
    /// What an entry is about (Kafka: `ResourceType`).
    ResourceType { Topic = 2, Group = 3, Cluster = 4, TransactionalId = 5, DelegationToken = 6, User = 7 }
}

codes! {
    /// How an entry's name is matched (Kafka: `PatternType`).
    PatternType { Literal = 3, Prefixed = 4 }
}

codes! {
    /// What is allowed or denied (Kafka: `AclOperation`).
    Operation {
        All = 2, Read = 3, Write = 4, Create = 5, Delete = 6, Alter = 7, Describe = 8, ClusterAction = 9,
        DescribeConfigs = 10, AlterConfigs = 11, IdempotentWrite = 12, CreateTokens = 13, DescribeTokens = 14,
    }
}

codes! {
    /// Whether it is allowed (Kafka: `AclPermissionType`).
    PermissionType { Deny = 2, Allow = 3 }
}

/// A controller's authorization settings.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AclAuthorizer {
    /// The principals that may do everything: `super.users`.
    pub super_users: BTreeSet<KafkaPrincipal>,
    /// Whether everyone may access a resource that has no entries: `allow.everyone.if.no.acl.found`.
    pub allow_everyone_if_no_acl_found: bool,
}

/// An action that a principal wants to perform.
#[derive(Debug, Clone, Copy)]
pub struct AclAction<'a> {
    /// The operation.
    pub operation: Operation,
    /// The type of the resource.
    pub resource_type: ResourceType,
    /// The resource's name.
    pub name: &'a str,
}

impl<'a> AclAction<'a> {
    /// An operation on the cluster.
    pub fn on_cluster(operation: Operation) -> Self {
        Self { operation, resource_type: ResourceType::Cluster, name: CLUSTER_NAME }
    }

    /// An operation on a topic.
    pub fn on_topic(operation: Operation, name: &'a str) -> Self {
        Self { operation, resource_type: ResourceType::Topic, name }
    }
}

impl AclAuthorizer {
    /// Whether the rights of `who` may depend on the address that it connects from.
    pub fn may_depend_on_host(&self, acls: &AclsImage, who: &KafkaPrincipal) -> bool {
        !self.super_users.contains(who)
            && (acls.has_host_specific_entry_for(&who.to_string()) || acls.has_host_specific_entry_for(ANY_USER))
    }

    /// Whether `who`, connecting from `host`, may do this. A deny entry takes precedence over an allow entry.
    pub fn allows(&self, acls: &AclsImage, who: &KafkaPrincipal, host: IpAddr, action: &AclAction<'_>) -> bool {
        if self.super_users.contains(who) {
            return true;
        }
        let who = who.to_string();
        let host = format_java_host_address(host);
        // `User:*` stands for every principal, even if it is not a user
        // (`StandardAuthorizerData.WILDCARD_KAFKA_PRINCIPAL`).
        let applies_to_caller = |entry: &AccessControlEntry| {
            let concerns_principal = *entry.principal == *who || &*entry.principal == ANY_USER;
            concerns_principal && (*entry.host == *host || &*entry.host == WILDCARD)
        };

        let mut has_any_entry = false;
        let mut allowed = false;
        for pattern in matching_patterns(acls, action) {
            for (_, entry) in acls.entries_for_pattern(pattern) {
                has_any_entry = true;
                let Some(operation) = Operation::from_code(entry.operation) else { continue };
                match PermissionType::from_code(entry.permission_type) {
                    Some(PermissionType::Deny)
                        if applies_to_caller(entry) && is_denied_by(action.operation, operation) =>
                    {
                        return false;
                    }
                    Some(PermissionType::Allow)
                        if applies_to_caller(entry) && is_allowed_by(action.operation, operation) =>
                    {
                        allowed = true;
                    }
                    _ => {}
                }
            }
        }
        allowed || (!has_any_entry && self.allow_everyone_if_no_acl_found)
    }
}

/// An address in the form that Kafka compares with the hosts of entries (`InetAddress.getHostAddress`): an IPv6 address
/// has all eight groups, without leading zeros.
fn format_java_host_address(address: IpAddr) -> String {
    match address.to_canonical() {
        IpAddr::V4(address) => address.to_string(),
        IpAddr::V6(address) => address.segments().map(|group| format!("{group:x}")).join(":"),
    }
}

/// Every pattern that has entries and matches the name.
fn matching_patterns<'a>(acls: &'a AclsImage, action: &AclAction<'_>) -> Vec<&'a ResourcePattern> {
    let resource_type = action.resource_type.code();
    let name = action.name;
    let is_literal =
        |pattern: &ResourcePattern| pattern.pattern_type == PatternType::Literal.code() && *pattern.name == *name;
    let is_prefix =
        |pattern: &ResourcePattern| pattern.pattern_type == PatternType::Prefixed.code() && !pattern.name.is_empty();
    let mut patterns = acls.find_prefix_patterns(resource_type, name);
    patterns.retain(|pattern| is_prefix(pattern) || is_literal(pattern));
    // In a request, the wildcard is a name like any other.
    if name != WILDCARD {
        let wildcard =
            ResourcePattern { resource_type, name: WILDCARD.into(), pattern_type: PatternType::Literal.code() };
        patterns.extend(acls.pattern_map().get_key_value(&wildcard).map(|(pattern, _)| pattern));
    }
    patterns
}

fn is_denied_by(wanted: Operation, denied: Operation) -> bool {
    denied == Operation::All || denied == wanted
}

/// Some operations imply others (`StandardAuthorizerData`: `IMPLIES_DESCRIBE`, `IMPLIES_DESCRIBE_CONFIGS`).
fn is_allowed_by(wanted: Operation, allowed: Operation) -> bool {
    if allowed == Operation::All || allowed == wanted {
        return true;
    }
    match wanted {
        Operation::Describe => {
            matches!(allowed, Operation::Read | Operation::Write | Operation::Delete | Operation::Alter)
        }
        Operation::DescribeConfigs => allowed == Operation::AlterConfigs,
        _ => false,
    }
}

#[cfg(test)]
mod tests;
