//! What a verdict on the clients can wait for.

use std::fmt;

use diagnostics::counted;
use metadata_core::foreign_text::abbreviate_list;
use metadata_core::id::NodeId;
use serde::{Deserialize, Serialize};

use super::NameSample;

/// How many things a sentence names.
const NAMED_MAX: usize = 3;

/// Something that the controller must see before it has a verdict.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", content = "of", rename_all = "snake_case")]
pub enum AwaitedEvidence {
    /// The end of a broker's restart.
    RestartEnd,
    /// What clients do before the next restart.
    Baseline,
    /// The first query of the brokers after the last restart.
    FirstQuery,
    /// An answer of the broker that was restarted last.
    BrokerAnswer(NodeId),
    /// The turn of the topics and groups that have not been read often enough since the last restart.
    Readings {
        /// How many topics.
        topics: usize,
        /// How many groups.
        groups: usize,
    },
    /// The next use of topics and groups that are expected to be used soon.
    Usage {
        /// The topics.
        topics: NameSample,
        /// The groups.
        groups: NameSample,
    },
    /// The end of the open transactions in these topics.
    TransactionEnd(NameSample),
    /// These brokers must finish loading their groups and transactions.
    CoordinatorLoading(Vec<NodeId>),
}

impl fmt::Display for AwaitedEvidence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::RestartEnd => f.write_str("a broker's restart is not over"),
            Self::Baseline => f.write_str(
                "the controller is noting what clients do before the next restart, which rarely takes more than a minute",
            ),
            Self::FirstQuery => f.write_str("the controller has not yet read the offsets of topics and groups since the restart"),
            Self::BrokerAnswer(id) => write!(f, "broker {id} has not answered since its restart"),
            Self::Readings { topics, groups } => {
                let topics = counted(topics, "topic");
                write!(f, "the controller has yet to read the offsets of {topics} and {}", counted(groups, "group"))
            }
            Self::Usage { topics, groups } => {
                let mut names: Vec<_> = topics.names.iter().map(|name| format!("topic {name}")).collect();
                names.extend(groups.names.iter().map(|name| format!("group {name}")));
                let names = abbreviate_list(&names, NAMED_MAX, topics.count + groups.count);
                write!(f, "the verdict waits for the clients of {names}")
            }
            Self::TransactionEnd(topics) => {
                let topics = abbreviate_list(&topics.names, NAMED_MAX, topics.count);
                write!(f, "the verdict waits for the end of transactions in {topics}")
            }
            Self::CoordinatorLoading(ids) => {
                let ids = abbreviate_list(ids, NAMED_MAX, ids.len());
                write!(f, "the verdict waits for the loading of groups and transactions at broker {ids}")
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::AwaitedEvidence::*;
    use super::*;

    #[test]
    fn each_kind_has_its_sentence_and_is_read_back_from_json() {
        let names = || NameSample::from_iter(["a", "b"]);
        for (awaited, sentence) in [
            (RestartEnd, "a broker's restart is not over"),
            (
                Baseline,
                "the controller is noting what clients do before the next restart, which rarely takes more than a minute",
            ),
            (FirstQuery, "the controller has not yet read the offsets of topics and groups since the restart"),
            (BrokerAnswer(NodeId(1)), "broker 1 has not answered since its restart"),
            (
                Usage { topics: names(), groups: names() },
                "the verdict waits for the clients of topic a, topic b, group a and 1 more",
            ),
            (
                Readings { topics: 1, groups: 3000 },
                "the controller has yet to read the offsets of 1 topic and 3000 groups",
            ),
            (TransactionEnd(names()), "the verdict waits for the end of transactions in a, b"),
            (
                CoordinatorLoading(vec![NodeId(1), NodeId(2)]),
                "the verdict waits for the loading of groups and transactions at broker 1, 2",
            ),
        ] {
            assert_eq!(awaited.to_string(), sentence);
            let json = serde_json::to_value(&awaited).unwrap();
            assert_eq!(serde_json::from_value::<AwaitedEvidence>(json).unwrap(), awaited);
        }
    }
}
