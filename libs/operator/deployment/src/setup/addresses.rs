//! Where each controller listens, and what it advertises: `[controllers.addresses]` in `zk2kraft.toml`.

use std::collections::BTreeSet;

use kafka_config::{ConfigError, parse_host_port, split_address};
use metadata_core::id::NodeId;
use serde::Deserialize;

use super::migration_file::{ControllerPort, ControllersSection, MigrationFile};
use crate::machine::is_shell_safe;

/// The names of the two ports that are not Kafka listeners. Listener names are in upper case.
pub const QUORUM: &str = "quorum";
pub(crate) const METRICS: &str = "metrics";

/// Overrides for the addresses of one listener. The default is the controller's host with the listener's usual port.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ListenerAddresses {
    listen: Option<AddressList>,
    advertise: Option<AddressList>,
}

/// Each address is `HOST:PORT`, in which `{host}` stands for the controller's machine.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(untagged, expecting = "write \"HOST:PORT\", or a list with one for each controller")]
enum AddressList {
    Shared(String),
    InOrderOfHosts(Vec<String>),
}

impl ControllersSection {
    /// What the controller on this machine binds, unless a listener has an exception.
    pub(crate) fn bound_host(&self, host: &str) -> String {
        self.listen_host.clone().unwrap_or_else(|| self.address_or_name(host))
    }

    fn address_or_name(&self, host: &str) -> String {
        match self.ip_addresses.get(host) {
            Some(address) => address.to_string(),
            None => host.to_owned(),
        }
    }
}

impl MigrationFile {
    /// The name of each of a controller's listeners, with its usual port.
    pub(crate) fn list_listeners(&self) -> impl Iterator<Item = (&str, u16)> {
        let controllers = &self.controllers;
        let fixed = [
            (QUORUM, ControllerPort::Peers),
            (METRICS, ControllerPort::Metrics),
            (&controllers.listener, ControllerPort::Own),
        ];
        let fixed = fixed.map(|(name, port)| (name, controllers.port(port)));
        fixed.into_iter().chain(self.relays().map(|(name, port)| (name.as_str(), port)))
    }

    /// The address that controller `id` binds for this listener.
    pub(crate) fn bound_address(&self, listener: &str, id: NodeId) -> String {
        self.find_address(listener, id, |addresses| addresses.listen.as_ref(), |host| self.controllers.bound_host(host))
    }

    /// The address at which others reach controller `id` for this listener.
    pub fn advertised_address(&self, listener: &str, id: NodeId) -> String {
        // The quorum keeps the names, which are in its certificates. No controller connects to itself there.
        let usual_host =
            |host: &str| if listener == QUORUM { host.to_owned() } else { self.controllers.address_or_name(host) };
        self.find_address(listener, id, |addresses| addresses.advertise.as_ref(), usual_host)
    }

    /// The advertised addresses of all controllers for this listener.
    pub fn advertised_addresses(&self, listener: &str) -> Vec<String> {
        self.controllers.members().map(|(id, _)| self.advertised_address(listener, id)).collect()
    }

    /// The hosts that the certificate of controller `id` must name.
    pub(super) fn advertised_hosts(&self, id: NodeId) -> BTreeSet<String> {
        let host_at = |(name, _)| Some(split_address(&self.advertised_address(name, id))?.0.to_owned());
        self.list_listeners().filter_map(host_at).collect()
    }

    fn find_address(
        &self,
        listener: &str,
        id: NodeId,
        select: fn(&ListenerAddresses) -> Option<&AddressList>,
        usual_host: impl Fn(&str) -> String,
    ) -> String {
        let (index, (_, host)) =
            self.controllers.members().enumerate().find(|(_, (member, _))| *member == id).unwrap_or((0, (id, "")));
        let port = self.list_listeners().find(|(name, _)| *name == listener).map_or(0, |(_, port)| port);
        match self.controllers.addresses.get(listener).and_then(select) {
            Some(AddressList::Shared(address)) => address.replace("{host}", host),
            Some(AddressList::InOrderOfHosts(all)) => {
                all.get(index).map(|address| address.replace("{host}", host)).unwrap_or_default()
            }
            None => format!("{}:{port}", usual_host(host)),
        }
    }

    pub(super) fn validate_addresses(&self) -> Result<(), ConfigError> {
        let controllers = &self.controllers;
        if controllers.listen_host.as_ref().is_some_and(|host| !is_shell_safe(host, "._-")) {
            return Err(ConfigError::new(
                "controllers.listen_host: write a host name or an IPv4 address, such as 0.0.0.0",
            ));
        }
        if let Some(host) = controllers.ip_addresses.keys().find(|host| !controllers.hosts.contains(host)) {
            return Err(ConfigError::new(format!("controllers.ip_addresses: {host:?} is not in controllers.hosts")));
        }
        for (name, ListenerAddresses { listen, advertise }) in &controllers.addresses {
            let wrong = |why: &str| Err(ConfigError::new(format!("controllers.addresses.{name}: {why}")));
            if !self.list_listeners().any(|(listener, _)| listener == name) {
                let names: Vec<_> = self.list_listeners().map(|(listener, _)| listener).collect();
                return wrong(&format!("the controllers have only {}", names.join(", ")));
            }
            if advertise.is_some() && [QUORUM, METRICS].contains(&name.as_str()) {
                return wrong("it can only have listen, because it is reached by controllers.hosts and first_port");
            }

            let has_wrong_length = |list: &AddressList| match list {
                AddressList::Shared(_) => false,
                AddressList::InOrderOfHosts(all) => all.len() != controllers.hosts.len(),
            };
            if listen.iter().chain(advertise).any(has_wrong_length) {
                return wrong("a list must have one address for each of controllers.hosts");
            }

            let advertised = self.advertised_addresses(name);
            let bound = controllers.members().map(|(id, _)| self.bound_address(name, id));
            if let Some(invalid) = bound
                .chain(advertised.clone())
                .find(|address| !is_shell_safe(address, "._-:") || parse_host_port(address).is_err())
            {
                return wrong(&format!("{invalid:?} is not HOST:PORT"));
            }
            if advertised.iter().collect::<BTreeSet<_>>().len() < advertised.len() {
                return wrong(
                    "clients must find the active controller, so each needs an address of its own in advertise",
                );
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::setup::example_file as example;

    fn parse(lines: &str) -> Result<MigrationFile, ConfigError> {
        MigrationFile::parse(&example().text().replace("\n[brokers]", &format!("{lines}\n[brokers]")))
    }

    #[test]
    fn each_listener_has_an_address_to_listen_at_and_one_to_advertise() {
        let lines = "listen_host = \"0.0.0.0\"\n[controllers.addresses]\nquorum.listen = \"{host}:1\"\n\
                     CLIENTS = { listen = \"10.0.0.1:2\", advertise = [\"lb:3\", \"lb:4\", \"lb:5\"] }";
        let file = parse(lines).unwrap();
        let id = NodeId(3001);
        let found = [QUORUM, "INTERNAL", "CLIENTS"]
            .map(|name| [file.bound_address(name, id), file.advertised_address(name, id)]);
        assert_eq!(found, [["b:1", "b:9090"], ["0.0.0.0:9092", "b:9092"], ["10.0.0.1:2", "lb:4"]]);
        assert!(file.advertised_hosts(id).iter().eq(["b", "lb"]));
    }

    #[test]
    fn an_address_takes_the_place_of_a_name_that_its_own_machine_has_on_the_loopback_interface() {
        let mut file = example();
        file.controllers.ip_addresses.insert("b".into(), [10, 0, 0, 6].into());
        let file = MigrationFile::parse(&file.text()).unwrap();
        let find = |name, id| [file.bound_address(name, NodeId(id)), file.advertised_address(name, NodeId(id))];
        assert_eq!(find(QUORUM, 3001), ["10.0.0.6:9090", "b:9090"]);
        assert_eq!(find("CONTROLLER", 3001), ["10.0.0.6:9093"; 2]);
        assert_eq!(find("CONTROLLER", 3000), ["a:9093"; 2]);
        assert!(parse("ip_addresses = { d = \"10.0.0.6\" }").is_err());
    }

    #[test]
    fn addresses_that_could_not_work_are_refused() {
        for (line, expected) in [
            ("OTHER.listen = \"a:1\"", "only quorum, metrics, CONTROLLER, INTERNAL, CLIENTS"),
            ("quorum.advertise = \"{host}:1\"", "only have listen"),
            ("CLIENTS.advertise = [\"lb:1\"]", "one address for each"),
            ("CLIENTS.advertise = \"lb:1\"", "an address of its own"),
            ("CLIENTS.listen = \"a\"", "is not HOST:PORT"),
            ("CLIENTS.listen = \"a;b:1\"", "is not HOST:PORT"),
            ("CLIENTS.listen = 9094", "write \"HOST:PORT\""),
        ] {
            let error = parse(&format!("[controllers.addresses]\n{line}")).unwrap_err();
            assert!(error.to_string().contains(expected), "{line}: {error}");
        }
    }
}
