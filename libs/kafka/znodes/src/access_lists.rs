//! A summary of the znodes' ACLs, as input for the rules in `checks`. `store_zk::access_lists` reads it from ZooKeeper.

use std::collections::BTreeMap;
use std::fmt;

/// A group of znodes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ZnodeGroup {
    /// The path of the first one.
    pub first: String,
    /// How many there are, at least one.
    pub count: usize,
}

impl fmt::Display for ZnodeGroup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.count {
            0 | 1 => f.write_str(&self.first),
            count => write!(f, "{} and {} more znodes", self.first, count - 1),
        }
    }
}

/// A summary of the access lists of all znodes that controllers write.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AccessLists {
    /// The znodes that our client may not write, grouped by the identity that may write them, for example `sasl:kafka`.
    pub locked: BTreeMap<String, ZnodeGroup>,
    /// The znodes that only an authenticated identity may write, as brokers create them with `zookeeper.set.acl`.
    pub owned: Option<ZnodeGroup>,
    /// Whether every client of ZooKeeper may register a broker in `/brokers/ids`.
    pub anyone_may_register: bool,
}
