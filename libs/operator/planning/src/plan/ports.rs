//! The ports that a migration opens.

use deployment::setup::{ControllerPort, FIRST_PORT};

use super::RunbookFacts;

impl RunbookFacts {
    /// The listeners that the controllers relay, apart from the inter-broker listener. By default clients' listeners
    /// with mTLS are left out, because a relay can't pass a client's certificate on.
    fn extra_relay_listeners(&self) -> Vec<&String> {
        if self.choices.migration_mode {
            return Vec::new();
        }
        let Some(inter_broker) = &self.inter_broker_listener else { return Vec::new() };
        let served: Vec<_> = match &self.choices.file {
            Some(file) => file.brokers.listeners.keys().collect(),
            None => self
                .listeners
                .keys()
                .filter(|name| !self.mtls_listeners.contains(*name) || self.is_control_plane(name))
                .collect(),
        };
        served.into_iter().filter(|name| *name != inter_broker).collect()
    }

    fn is_control_plane(&self, listener: &str) -> bool {
        self.control_plane_listener.as_deref() == Some(listener)
    }

    /// What firewalls must allow.
    pub fn describe_ports(&self) -> String {
        let first_port = match &self.choices.file {
            Some(file) => file.controllers.first_port,
            None => FIRST_PORT,
        };
        let port = |port: ControllerPort| first_port.saturating_add(port as u16);
        let inter_broker = self.inter_broker_listener.as_deref().unwrap_or("the inter-broker listener");
        let mut ports = vec![
            format!("{} for each other", port(ControllerPort::Peers)),
            format!("{} for each other and for brokers", port(ControllerPort::Own)),
        ];
        if !self.choices.migration_mode {
            ports.push(format!("{} for brokers and for clients of {inter_broker}", port(ControllerPort::InterBroker)));
        }
        for (name, port) in self.extra_relay_listeners().into_iter().zip(port(ControllerPort::Clients)..) {
            let users = if self.is_control_plane(name) { "brokers, in place" } else { "clients" };
            ports.push(format!("{port} for {users} of {name}"));
        }

        let has_exceptions = self.choices.file.as_ref().is_some_and(|file| !file.controllers.addresses.is_empty());
        let for_clients = if self.choices.migration_mode || self.are_clients_relayed() {
            ""
        } else {
            ". Clients need none of these ports while their brokers have the forwarding agent"
        };
        format!(
            "on the controllers {}, {} for Prometheus{}. They connect to ZooKeeper, and to every listener of the brokers{for_clients}",
            ports.join(", "),
            port(ControllerPort::Metrics),
            if has_exceptions { ", unless [controllers.addresses] has others" } else { "" }
        )
    }
}
