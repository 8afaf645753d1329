//! The groups that a broker coordinates.

use std::collections::BTreeSet;

use kafka_protocol::messages::{DescribeGroupsRequest, GroupId, ListGroupsRequest};

use super::BrokerConnection;
use crate::convert::text;
use crate::error::ChannelError;

/// Every broker from 2.8 to 4.x supports these versions.
const LIST_GROUPS: i16 = 4;
const DESCRIBE_GROUPS: i16 = 5;

/// How many groups one request describes. It is small, because the response includes every member's assignment.
const DESCRIBED_AT_ONCE: usize = 20;

/// A group, as its coordinator lists it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListedGroup {
    /// Its `group.id`.
    pub name: String,
    /// Whether it has members. Consumers that assign partitions themselves commit offsets without being members.
    pub has_members: bool,
}

/// The members of a group.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct GroupMembers {
    /// How many there are.
    pub count: usize,
    /// The addresses from which they have joined.
    pub hosts: BTreeSet<String>,
}

/// Lists a coordinator's groups, sorted by name. The inner error is Kafka's error code if the list is incomplete. A
/// user who lacks Describe on the cluster gets only the groups that it may describe.
///
/// # Errors
/// As [`BrokerConnection::ask`].
pub async fn list_groups(broker: &mut BrokerConnection) -> Result<Result<Vec<ListedGroup>, i16>, ChannelError> {
    let listed = broker.ask(&ListGroupsRequest::default(), LIST_GROUPS).await?;
    if listed.error_code != 0 {
        return Ok(Err(listed.error_code));
    }

    let mut groups = Vec::new();
    for group in listed.groups {
        groups.push(ListedGroup { name: group.group_id.to_string(), has_members: *group.group_state != *"Empty" });
    }
    groups.sort_by(|one, other| one.name.cmp(&other.name));
    Ok(Ok(groups))
}

/// The members of these groups. A group that the broker does not describe, for example for lack of a right, is left out.
///
/// # Errors
/// As [`BrokerConnection::ask`].
pub async fn describe_groups(
    broker: &mut BrokerConnection,
    names: &[String],
) -> Result<Vec<(String, GroupMembers)>, ChannelError> {
    let mut described = Vec::new();
    for chunk in names.chunks(DESCRIBED_AT_ONCE) {
        let request =
            DescribeGroupsRequest::default().with_groups(chunk.iter().map(|name| GroupId(text(name))).collect());
        for group in broker.ask(&request, DESCRIBE_GROUPS).await?.groups {
            if group.error_code != 0 {
                continue;
            }
            // Java prints an address as `NAME/ADDRESS`, and the name is usually empty.
            let hosts =
                group.members.iter().filter_map(|member| member.client_host.rsplit('/').next().map(str::to_owned));
            let members = GroupMembers { count: group.members.len(), hosts: hosts.collect() };
            described.push((group.group_id.to_string(), members));
        }
    }
    Ok(described)
}
