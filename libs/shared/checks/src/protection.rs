//! How a broker keeps clients out, as far as its settings show.

use kafka_wire::client::BrokerSettings;

/// A protection that the controllers must not undo.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BrokerProtection {
    /// One of its listeners asks for a login.
    Login,
    /// Its connection limits admit only the hosts in a list.
    AllowedHosts,
    /// Its connection limits ban some hosts.
    BannedHosts,
}

impl BrokerProtection {
    /// The first of these that a broker has.
    pub fn of(broker: &BrokerSettings) -> Option<Self> {
        let limits = broker.address_limits();
        if broker.listeners().any(|(name, _)| broker.has_login_at(&name.to_uppercase())) {
            Some(Self::Login)
        } else if !limits.admits_others() {
            Some(Self::AllowedHosts)
        } else if limits.hosts().into_values().any(|limit| limit == 0) {
            Some(Self::BannedHosts)
        } else {
            None
        }
    }

    pub(crate) fn describe(self) -> &'static str {
        match self {
            Self::Login => "brokers ask clients for a login",
            Self::AllowedHosts => "brokers admit only the hosts in a list",
            Self::BannedHosts => "brokers ban hosts",
        }
    }
}
