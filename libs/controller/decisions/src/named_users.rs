//! Authorizes requests if the brokers use a custom authorizer or principal builder. A controller can't run those Java
//! classes, so it serves only the users that the operator has named.
//!
//! | the brokers have | a request that a broker forwards is judged by | a request at a relay is judged by |
//! | --- | --- | --- |
//! | Kafka's classes | the ACLs | the ACLs |
//! | a custom principal builder | the ACLs, for the principal that the builder has made | the named users, as `Login:NAME` |
//! | a custom authorizer | the named users | the named users |
//!
//! Where the named users decide, `super.users` and `allow.everyone.if.no.acl.found` are ignored, because a custom
//! authorizer may not read them.

use std::collections::BTreeSet;

use kafka_common::{KafkaPrincipal, LOGIN_PRINCIPAL_TYPE};

use super::authorize::{AclAction, Operation, ResourceType};

/// The topics that a broker in KRaft mode creates in its own name.
const INTERNAL_TOPICS: [&str; 2] = ["__consumer_offsets", "__transaction_state"];

/// The users that the operator vouches for. With Kafka's own classes they play no part.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct NamedUsers {
    /// Whether `authorizer.class.name` is not one of Kafka's.
    pub has_custom_authorizer: bool,
    /// Those who may do everything.
    pub admins: BTreeSet<KafkaPrincipal>,
    /// Those who may do what brokers need.
    pub brokers: BTreeSet<KafkaPrincipal>,
}

impl NamedUsers {
    /// Whether these lists decide what `who` may do, because otherwise only a custom Java class could.
    pub fn is_in_charge_of(&self, who: &KafkaPrincipal) -> bool {
        self.has_custom_authorizer || who.kind == LOGIN_PRINCIPAL_TYPE
    }

    /// Whether `who` may do this; `None` if the access control entries decide.
    pub fn allows(&self, who: &KafkaPrincipal, action: &AclAction<'_>) -> Option<bool> {
        if !self.is_in_charge_of(who) {
            return None;
        }
        let is_for_brokers = match (action.operation, action.resource_type) {
            (Operation::ClusterAction, _) => true,
            (Operation::Create, ResourceType::Topic) => INTERNAL_TOPICS.contains(&action.name),
            _ => false,
        };
        Some(self.admins.contains(who) || (is_for_brokers && self.brokers.contains(who)))
    }
}

/// The principal `Login:NAME` for a client that has logged in as `who` at a listener with a custom principal builder.
pub fn as_login(who: &KafkaPrincipal) -> KafkaPrincipal {
    KafkaPrincipal { kind: LOGIN_PRINCIPAL_TYPE.to_owned(), name: who.name.clone() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn where_a_class_would_decide_only_named_users_are_served() {
        let principals = |names: &[&str]| names.iter().map(|name| name.parse().unwrap()).collect();
        let admins = principals(&["User:admin", "Login:root"]);
        let brokers = principals(&["User:kafka", "Login:b"]);
        let mut users = NamedUsers { has_custom_authorizer: false, admins, brokers };
        let actions = [
            AclAction::on_cluster(Operation::ClusterAction),
            AclAction::on_topic(Operation::Create, "__consumer_offsets"),
            AclAction::on_topic(Operation::Create, "orders"),
            AclAction::on_topic(Operation::Delete, "__consumer_offsets"),
        ];
        // How many of the actions are allowed, from the first on.
        for (has_custom_authorizer, who, expected) in [
            (false, "User:admin", None),
            (false, "User:guest", None),
            (false, "Login:admin", Some(0)),
            (false, "Login:root", Some(4)),
            (false, "Login:b", Some(2)),
            (true, "User:admin", Some(4)),
            (true, "User:root", Some(0)),
            (true, "User:kafka", Some(2)),
            (true, "Login:kafka", Some(0)),
        ] {
            users.has_custom_authorizer = has_custom_authorizer;
            for (number, action) in actions.iter().enumerate() {
                let allows = users.allows(&who.parse().unwrap(), action);
                assert_eq!(allows, expected.map(|count| number < count), "{who}: {action:?}");
            }
        }
    }
}
