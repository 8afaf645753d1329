//! The audition of a controller with new files: it leads for a moment, to show that the brokers can work with it.
//!
//! Only the leader serves brokers, so nothing else shows that. The controller judges itself, and resigns before it would
//! fence a broker, because the command line may be too slow for that, or be gone.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::time::Duration;

use control_protocol::RegisteredMode;
use control_protocol::{BrokerModes, ServedReport};
use diagnostics::Failure;
use metadata_core::id::NodeId;
use tokio::time::{Instant, sleep};

use super::Controller;

/// How long brokers in ZooKeeper mode have to prove that they work with a new leader, which first reads ZooKeeper. Their
/// sessions are with ZooKeeper, so the wait fences none of them.
const PROVED_WITHIN: Duration = Duration::from_secs(45);
/// The additional time for each partition.
const PROVED_WITHIN_PER_PARTITION: Duration = Duration::from_micros(200);

const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// What the leader knows of the brokers.
struct BrokerContacts {
    modes: BrokerModes,
    /// The brokers that send heartbeats, and have sent this leader none.
    unheard: BTreeSet<NodeId>,
    served: Option<Vec<ServedReport>>,
}

impl BrokerContacts {
    /// Why this broker does not work with the leader, as the rest of a sentence that begins with "broker 1".
    fn describe_lack(&self, id: NodeId) -> Option<String> {
        if self.unheard.contains(&id) {
            return Some("has sent this controller no heartbeat".to_owned());
        }
        match self.modes.get(id) {
            Some(RegisteredMode::InKraftMode) => None,
            Some(RegisteredMode::OnZooKeeper) => match self.served.iter().flatten().find(|served| served.id == id.0) {
                Some(served) => served.lacks.first().cloned(),
                None => Some("was not seen in ZooKeeper by this controller".to_owned()),
            },
            _ => Some("is fenced".to_owned()),
        }
    }
}

impl Controller {
    /// Takes the leadership, and waits until all of `brokers` work with this controller. It then goes on leading. A process
    /// that has passed once does not lead again for this.
    ///
    /// # Errors
    /// It was not elected, or a broker does not work with it. It has then resigned, unless it is the only voter.
    pub(super) async fn audition(&self, brokers: &BTreeSet<NodeId>) -> Result<(), Failure> {
        if brokers.is_empty() || self.has_passed_audition.load(Ordering::Relaxed) {
            return Ok(());
        }
        let id = self.data_dir.node_id;
        let refusal = Failure::blocked(format!("the brokers don't work with controller {id}"));
        let Some(service) = self.service() else { return Err(refusal.why("it has no listener for them")) };
        if !self.log.take_leadership().await {
            return Err(Failure::blocked(format!("the other controllers did not elect controller {id}")));
        }

        let began = Instant::now();
        let heard_within = service.broker_session() * 3 / 4;
        let partitions = u32::try_from(self.log.image().topics().partition_count()).unwrap_or(u32::MAX);
        let proved_within = PROVED_WITHIN + PROVED_WITHIN_PER_PARTITION * partitions;
        loop {
            sleep(CHECK_INTERVAL).await;
            if self.log.quorum().leader != Some(id) {
                return Err(refusal.why("it has lost the leadership, for example because it can't reach ZooKeeper"));
            }

            let contacts = self.read_contacts();
            let describe = |broker: &NodeId| Some(format!("broker {broker} {}", contacts.describe_lack(*broker)?));
            let lacks = Vec::from_iter(brokers.iter().filter_map(describe));
            if lacks.is_empty() {
                self.has_passed_audition.store(true, Ordering::Relaxed);
                return Ok(());
            }

            let limit = if contacts.unheard.is_disjoint(brokers) { proved_within } else { heard_within };
            if began.elapsed() >= limit {
                self.log.transfer_leadership().await;
                let hint = "brokers must be able to reach the addresses at which it listens, and to log in there";
                return Err(refusal.whys(lacks).why(format!("that was after {} s; {hint}", limit.as_secs())));
            }
        }
    }

    fn read_contacts(&self) -> BrokerContacts {
        let image = self.log.image();
        BrokerContacts {
            modes: BrokerModes::of(&image),
            unheard: self.handle.unheard_brokers(&image, None),
            served: self.served(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_broker_works_with_the_leader_only_on_evidence() {
        use RegisteredMode::{FencedInKraftMode, InKraftMode, OnZooKeeper};
        let served = |lacks: &[&str]| {
            Some(vec![ServedReport {
                id: 1,
                lacks: lacks.iter().map(ToString::to_string).collect(),
                ..Default::default()
            }])
        };
        for (what, mode, is_unheard, served, works) in [
            ("heard", Some(InKraftMode), false, None, true),
            ("not heard", Some(InKraftMode), true, None, false),
            ("fenced", Some(FencedInKraftMode), false, None, false),
            ("unregistered", None, false, served(&[]), false),
            ("proved", Some(OnZooKeeper), false, served(&[]), true),
            ("proved, but no heartbeat in migration mode", Some(OnZooKeeper), true, served(&[]), false),
            ("not proved", Some(OnZooKeeper), false, served(&["has not asked"]), false),
            ("gone from ZooKeeper", Some(OnZooKeeper), false, Some(Vec::new()), false),
            ("ZooKeeper is not read yet", Some(OnZooKeeper), false, None, false),
        ] {
            let contacts = BrokerContacts {
                modes: mode.map(|mode| (NodeId(1), mode)).into_iter().collect(),
                unheard: BTreeSet::from_iter(is_unheard.then_some(NodeId(1))),
                served,
            };
            assert_eq!(contacts.describe_lack(NodeId(1)).is_none(), works, "{what}");
        }
    }
}
