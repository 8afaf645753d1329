//! The configuration of a broker that becomes a controller too.

use std::collections::BTreeSet;

use metadata_core::id::NodeId;

use super::old_releases::derive_listeners;
use super::{QuorumAddresses, VoterListener, trim_values};
use crate::controller_config::keys::{BROKER_SESSION, METADATA_LOG_DIR};
use crate::{BrokerConfig, Properties, QuorumVoters, split_address};

/// The usual port of the controllers.
const FIRST_PORT: u16 = 9093;

impl BrokerConfig {
    /// The configuration of this broker in KRaft mode, with the role of a controller too if it is among the voters.
    pub fn as_combined_node(&self, id: NodeId, voters: &QuorumVoters) -> Properties {
        let quorum = QuorumAddresses { node_id: id, voters: voters.clone(), data_dir: Default::default() };
        let mut node = self.as_broker(id, &quorum);
        // Without this key, Kafka looks for the metadata log in the first of `log.dirs`, which is where it is. With it,
        // Kafka would start an empty log, and treat all replicas as strays.
        node.remove(METADATA_LOG_DIR);

        let (listeners, advertised) = self.find_listeners();
        if let Some(advertised) = &advertised {
            node.set("advertised.listeners", advertised);
        }
        node.set("listeners", &listeners);

        if let Some(address) = voters.0.get(&id)
            && let Some((_, port)) = split_address(address)
        {
            // Set `advertised.listeners` explicitly, because Kafka falls back on `listeners` only while it is unset.
            // Kafka refuses to advertise 0.0.0.0, so that becomes an empty host.
            let of_broker =
                advertised.filter(|list| !list.is_empty()).unwrap_or_else(|| listeners.replace("://0.0.0.0:", "://:"));
            node.set("advertised.listeners", of_broker);

            let bound = format!(":{port}");
            VoterListener { name: self.controllers_listener(), bound: &bound, voter_address: address }
                .add_to(&mut node);
            node.set("process.roles", "broker,controller");
            node.set(BROKER_SESSION, self.kraft_session().as_millis());
            self.add_controllers_user(&mut node);
            trim_values(&mut node);
        }
        node
    }

    /// The values of `listeners` and `advertised.listeners`. Before Kafka 3.0, each could be given as a host and a port
    /// instead.
    fn find_listeners(&self) -> (String, Option<String>) {
        let kept = self.without_zookeeper();
        let (listener, advertised) = derive_listeners(|key| self.get(key));
        let listeners = kept.get("listeners").map(str::to_owned).or(listener);
        (
            listeners.unwrap_or_else(|| "PLAINTEXT://:9092".to_owned()),
            kept.get("advertised.listeners").map(str::to_owned).or(advertised),
        )
    }

    /// The host at which other brokers reach it, if the configuration specifies it.
    fn find_host(&self) -> Option<String> {
        let name = self
            .get("inter.broker.listener.name")
            .or(self.get("security.inter.broker.protocol"))
            .unwrap_or("PLAINTEXT");
        let (listeners, advertised) = self.find_listeners();
        let list = advertised.unwrap_or(listeners);
        let (_, address) = list
            .split(',')
            .filter_map(|entry| entry.trim().split_once("://"))
            .find(|(listener, _)| listener.eq_ignore_ascii_case(name))?;
        let (host, _) = address.rsplit_once(':')?;
        if ["", "0.0.0.0"].contains(&host) { None } else { Some(host.to_owned()) }
    }
}

/// Proposes a quorum of all these brokers. Each voter gets its broker's host, and the first free port from 9093 on.
///
/// # Errors
/// The id of a broker whose host is not known.
pub fn propose_voters(brokers: &[(NodeId, BrokerConfig)]) -> Result<QuorumVoters, NodeId> {
    let lists: Vec<_> = brokers.iter().map(|(_, config)| config.find_listeners().0).collect();
    let entries = lists.iter().flat_map(|list| list.split(','));
    let taken: BTreeSet<u16> = entries.filter_map(|entry| entry.rsplit_once(':')?.1.trim().parse().ok()).collect();

    let mut voters = QuorumVoters::default();
    for (id, config) in brokers {
        // A single node may advertise an address that only works from outside its container.
        let host = if brokers.len() == 1 { "localhost".to_owned() } else { config.find_host().ok_or(*id)? };
        let free_ports = (FIRST_PORT..=u16::MAX).filter(|port| !taken.contains(port));
        let mut addresses = free_ports.map(|port| format!("{host}:{port}"));
        let address = addresses.find(|address| !voters.0.values().any(|other| other == address)).ok_or(*id)?;
        voters.0.insert(*id, address);
    }
    Ok(voters)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn brokers(files: &[&str]) -> Vec<(NodeId, BrokerConfig)> {
        (1..).map(NodeId).zip(files.iter().map(|file| BrokerConfig::parse(file).unwrap())).collect()
    }

    #[test]
    fn voters_are_where_brokers_reach_each_other_and_take_no_port_of_theirs() {
        let two =
            "listeners=A://:9092,B://:9093\ninter.broker.listener.name=b\nadvertised.listeners=A://out:1,B://one:9093";
        for (files, expected) in [
            (&[two][..], Ok("1@localhost:9094")),
            (&[two, "advertised.host.name=two"], Ok("1@one:9094,2@two:9094")),
            (&["host.name=h", "host.name=h\nport=9094"], Ok("1@h:9093,2@h:9095")),
            (&[two, "listeners=PLAINTEXT://0.0.0.0:1"], Err(NodeId(2))),
        ] {
            assert_eq!(
                propose_voters(&brokers(files)).map(|voters| voters.to_string()),
                expected.map(str::to_owned),
                "{files:?}"
            );
        }
    }

    #[test]
    fn an_advertised_port_counts_without_an_advertised_host() {
        let config = BrokerConfig::parse("host.name=h\nadvertised.port=1").unwrap();
        assert_eq!(config.find_listeners().1.as_deref(), Some("PLAINTEXT://h:1"));
    }

    #[test]
    fn a_voter_advertises_its_address_beside_what_the_broker_has_advertised() {
        for (file, expected) in [
            ("", "PLAINTEXT://:9092,CONTROLLER://k:9093"),
            ("listeners=A://a:1,B://0.0.0.0:2", "A://a:1,B://:2,CONTROLLER://k:9093"),
            ("listeners=A://:1,B://:2\nadvertised.listeners=A://a:1", "A://a:1,CONTROLLER://k:9093"),
            ("listeners=CONTROLLER://a:1", "CONTROLLER://a:1,KRAFT_CONTROLLER://k:9093"),
        ] {
            let node = BrokerConfig::parse(file).unwrap().as_combined_node(NodeId(1), &"1@k:9093".parse().unwrap());
            assert_eq!(node.get("advertised.listeners"), Some(expected), "{file}");
        }
    }

    #[test]
    fn only_a_voter_gets_the_role_and_the_listener() {
        let config = BrokerConfig::parse(
            "advertised.host.name=k\nauthorizer.class.name=a.B\nsuper.users=User:a\nmetadata.log.dir=/m",
        )
        .unwrap();
        let voters = "1@k:9093".parse().unwrap();
        let keys = ["process.roles", "listeners", "advertised.listeners", "super.users"];
        for (id, expected) in [
            (
                1,
                [
                    "broker,controller",
                    "PLAINTEXT://:9092,CONTROLLER://:9093",
                    "PLAINTEXT://k:9092,CONTROLLER://k:9093",
                    "User:a;User:controller",
                ],
            ),
            (2, ["broker", "PLAINTEXT://:9092", "PLAINTEXT://k:9092", "User:a"]),
        ] {
            let node = config.as_combined_node(NodeId(id), &voters);
            assert_eq!(keys.map(|key| node.get(key)), expected.map(Some));
            assert_eq!(node.get(METADATA_LOG_DIR), None);
        }
    }
}
