//! The hook that can refuse a change.

use std::fmt;
use std::net::IpAddr;

use super::Change;

/// Decides whether a change may be made, as Kafka's `CreateTopicPolicy` and `AlterConfigPolicy` do. Any
/// `Fn(&Change, &Requester) -> Result<(), Veto>` is a policy.
///
/// It is asked after the request was authorized and found valid, once for each topic, resource or entry in it. It is not
/// asked about:
///
/// - what brokers in ZooKeeper mode, or other programs, write to ZooKeeper themselves;
/// - elections, ISRs, the brokers' registrations and producer ids;
/// - the controller's own duties, such as the copy, or the removal of expired tokens;
/// - a request that changes nothing.
pub trait Policy: Send + Sync + 'static {
    /// Approves `change`, which `user` has asked for.
    ///
    /// # Errors
    /// The change is not made, and the client gets POLICY_VIOLATION with the reason. The other changes of its request
    /// are not affected.
    fn check(&self, change: &Change, user: &Requester) -> Result<(), Veto>;
}

impl<F> Policy for F
where
    F: Fn(&Change, &Requester) -> Result<(), Veto> + Send + Sync + 'static,
{
    fn check(&self, change: &Change, user: &Requester) -> Result<(), Veto> {
        self(change, user)
    }
}

/// A hook's refusal.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{reason}")]
pub struct Veto {
    reason: String,
}

impl Veto {
    /// A refusal for this reason. The client gets the first 1,000 bytes of it.
    pub fn new(reason: impl Into<String>) -> Self {
        Self { reason: reason.into() }
    }

    /// Why it was refused.
    pub fn reason(&self) -> &str {
        &self.reason
    }
}

/// The user who asks for a change: a client, or the controller itself.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Requester {
    /// The principal and the address; `None` for the controller itself.
    client: Option<(String, IpAddr)>,
}

impl Requester {
    /// A client with this principal, such as `User:alice`.
    pub fn client(principal: impl Into<String>, address: IpAddr) -> Self {
        Self { client: Some((principal.into(), address)) }
    }

    /// The controller itself, on an operator's order.
    pub fn controller() -> Self {
        Self { client: None }
    }

    /// The client's principal, such as `User:alice` or `User:ANONYMOUS`; `None` for the controller itself. If a broker
    /// has forwarded the request, it is that of the broker's client.
    pub fn principal(&self) -> Option<&str> {
        self.client.as_ref().map(|(principal, _)| principal.as_str())
    }

    /// The client's address; `None` for the controller itself.
    pub fn address(&self) -> Option<IpAddr> {
        self.client.as_ref().map(|(_, address)| *address)
    }

    /// Whether the controller itself asks, on an operator's order: for example, to retire a broker.
    pub fn is_controller(&self) -> bool {
        self.client.is_none()
    }
}

impl fmt::Display for Requester {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.client {
            Some((principal, address)) => write!(f, "{principal} at {address}"),
            None => f.write_str("the controller"),
        }
    }
}
