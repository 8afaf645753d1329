//! The addresses of one of Kafka's controllers, whether it is a broker too or not.

use crate::Properties;

/// The listener at which a controller is a voter.
#[derive(Debug, Clone, Copy)]
pub struct VoterListener<'a> {
    /// Its name, such as `CONTROLLER`.
    pub name: &'a str,
    /// Where it listens, as `HOST:PORT`. The host may be empty.
    pub bound: &'a str,
    /// Its address in `controller.quorum.voters`.
    pub voter_address: &'a str,
}

impl VoterListener<'_> {
    /// Adds this listener to the configuration of a node.
    ///
    /// The voter's address is advertised explicitly, because with `kraft.version` 1 the log stores each voter's
    /// advertised address, and `controller.quorum.voters` is ignored (KIP-853). The default would be the machine's host
    /// name, which changes with each new container.
    pub fn add_to(self, node: &mut Properties) {
        self.append(node, "listeners", self.bound);
        if self.bound != self.voter_address {
            self.append(node, "advertised.listeners", self.voter_address);
        }
    }

    fn append(self, node: &mut Properties, key: &str, address: &str) {
        let entry = format!("{}://{address}", self.name);
        let list = match node.get(key) {
            Some(others) => format!("{others},{entry}"),
            None => entry,
        };
        node.set(key, list);
    }
}
