//! Why a roll waits. Only `Display` puts that into words.

use std::fmt;

use control_protocol::roll::RollObstacle;
use control_protocol::verdict::AwaitedEvidence;
use diagnostics::Failure;
use metadata_core::id::NodeId;

use crate::port::HealthObstacle;

/// A reason to wait. Each either goes away by itself, or is fixed by an operator.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum WaitReason {
    /// Our active controller allows no restart.
    Cluster(RollObstacle),
    /// The active controller has no verdict on the clients yet.
    Clients(AwaitedEvidence),
    /// A restart is not safe now, while one of the brokers is the controller.
    Health(HealthObstacle),
    /// This broker is in `/brokers/ids`, and does not answer.
    Silent(NodeId),
    /// Too few polls in a row have found everything in sync.
    JustInSync,
    /// This restarted broker is still away.
    NotInKraftMode(NodeId),
    /// This restarted broker is in `/brokers/ids`.
    StillOnZooKeeper(NodeId),
    /// This broker is in `/brokers/ids`, but not in the log.
    NotRegistered(NodeId),
    /// A broker that is away can't be started, because its topic ids were never compared.
    StartUnsafe,
    /// Another run has launched this broker.
    Starting(NodeId),
    /// This broker has yet to register in ZooKeeper mode.
    NotBackOnZooKeeper(NodeId),
    /// A switch is running on the machine of this broker.
    Switching(NodeId),
    /// Another run has a permit.
    PermitHeld { broker: NodeId, holder: String },
    /// The servers dictate that this broker is next, and it must not be stopped now.
    NextInLineNeeded(NodeId),
    /// A machine could not be read.
    Unseen(Failure),
}

impl fmt::Display for WaitReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Cluster(obstacle) => write!(f, "{obstacle}"),
            Self::Clients(awaited) => write!(f, "{awaited}"),
            Self::Health(HealthObstacle::MetadataUnreadable) => {
                f.write_str("the metadata in ZooKeeper can't be read: run `zk2kraft check`")
            }
            Self::Health(HealthObstacle::Finding(finding)) => write!(f, "{finding}"),
            Self::Silent(id) => write!(f, "broker {id} does not answer"),
            Self::JustInSync => f.write_str("the replicas have only just come into sync"),
            Self::NotInKraftMode(id) => write!(f, "broker {id} has not registered in KRaft mode"),
            Self::StillOnZooKeeper(id) => {
                write!(f, "broker {id} runs in ZooKeeper mode: was it started with its old file?")
            }
            Self::NotRegistered(id) => {
                write!(f, "broker {id} is alive in /brokers/ids, but not registered in the metadata log")
            }
            Self::StartUnsafe => f.write_str("a broker can't be started in KRaft mode yet"),
            Self::Starting(id) => write!(f, "broker {id} is starting, and has not registered yet"),
            Self::NotBackOnZooKeeper(id) => write!(f, "broker {id} is not back in ZooKeeper mode yet"),
            Self::Switching(id) => write!(f, "an earlier restart of broker {id} is still in progress on its machine"),
            Self::PermitHeld { broker, holder } => {
                write!(f, "{holder} restarts broker {broker}; if that run was killed, its permit will expire")
            }
            Self::NextInLineNeeded(id) => write!(f, "{}, which can't be stopped safely now", describe_order(*id)),
            Self::Unseen(failure) => write!(f, "{failure}"),
        }
    }
}

/// Why no other broker than `next` can be restarted.
pub(super) fn describe_order(next: NodeId) -> String {
    format!("a StatefulSet changes its pods in their order, and broker {next} is next")
}

#[cfg(test)]
mod tests {
    use super::WaitReason::*;
    use super::*;

    #[test]
    fn each_reason_has_its_sentence() {
        let id = NodeId(1);
        for (reason, sentence) in [
            (Cluster(RollObstacle::BrokerFenced(id)), "broker 1 is not back yet"),
            (Clients(AwaitedEvidence::RestartEnd), "a broker's restart is not over"),
            (
                Health(HealthObstacle::MetadataUnreadable),
                "the metadata in ZooKeeper can't be read: run `zk2kraft check`",
            ),
            (Silent(id), "broker 1 does not answer"),
            (JustInSync, "the replicas have only just come into sync"),
            (NotInKraftMode(id), "broker 1 has not registered in KRaft mode"),
            (StillOnZooKeeper(id), "broker 1 runs in ZooKeeper mode: was it started with its old file?"),
            (NotRegistered(id), "broker 1 is alive in /brokers/ids, but not registered in the metadata log"),
            (StartUnsafe, "a broker can't be started in KRaft mode yet"),
            (Starting(id), "broker 1 is starting, and has not registered yet"),
            (NotBackOnZooKeeper(id), "broker 1 is not back in ZooKeeper mode yet"),
            (Switching(id), "an earlier restart of broker 1 is still in progress on its machine"),
            (
                PermitHeld { broker: id, holder: "zoe".to_owned() },
                "zoe restarts broker 1; if that run was killed, its permit will expire",
            ),
            (
                NextInLineNeeded(id),
                "a StatefulSet changes its pods in their order, and broker 1 is next, which can't be stopped safely now",
            ),
            (Unseen(Failure::failed("no route")), "no route"),
        ] {
            assert_eq!(reason.to_string(), sentence);
        }
    }
}
