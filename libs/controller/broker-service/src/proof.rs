//! Whether a broker in ZooKeeper mode works with this controller: judged by the broker's behaviour, not by what was
//! sent to it.
//!
//! | a broker needs a controller | what proves that it has one |
//! | --- | --- |
//! | to learn the leaders and its replicas' roles | it has accepted the full state, and answered every request since |
//! | to move leaders away from a failed disk | it has reported no failed log directory, and has no offline replica |
//! | for clients that create topics or move partitions | its Metadata responses name the broker itself, and this controller has answered a request that it has forwarded; without the forwarding agent they name this controller |
//! | to change ISRs | this controller has answered an AlterPartition from it |
//! | to give ids to new producers | this controller has answered an AllocateProducerIds from it; nothing with protocol 2.8, where it takes them from ZooKeeper |
//! | for a controlled shutdown | nothing: it finds the controller in the same way as for ISRs |
//!
//! The last three rows only concern brokers without migration settings. A broker with them uses the controllers in its
//! `controller.quorum.voters`, and has registered in the same way.

use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

use metadata_core::foreign_text::abbreviate_list;
use metadata_core::id::NodeId;
use metadata_core::image::{MetadataImage, TopicPartition};
use tokio::time::Instant;

use crate::channel::DeliveryState;

/// A working broker answers within this time, even after a garbage collection pause.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);

/// What one run of a broker has proved.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct BrokerEvidence {
    /// What it has accepted; `None` if it gets no requests.
    pub delivery: Option<DeliveryState>,
    /// The requests that it has sent to this controller; `None` for a broker with migration settings.
    pub observed_requests: Option<ObservedRequests>,
    /// If one of its log directories has failed: the names of the partitions whose replicas are known to be offline.
    pub failed_directory: Option<PartitionNames>,
}

/// Partitions, of which the first few are named.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PartitionNames {
    /// At most five, for example `orders-3`.
    pub first: Vec<String>,
    /// How many there are, named or not.
    pub count: usize,
}

impl PartitionNames {
    const NAMED_MAX: usize = 5;

    /// The names that these partitions have in `image`.
    pub fn of(image: &MetadataImage, partitions: &BTreeSet<TopicPartition>) -> Self {
        let name =
            |place: &TopicPartition| Some(format!("{}-{}", image.topics().name(place.topic_id)?, place.partition));
        Self { first: partitions.iter().filter_map(name).take(Self::NAMED_MAX).collect(), count: partitions.len() }
    }
}

impl fmt::Display for PartitionNames {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&abbreviate_list(&self.first, Self::NAMED_MAX, self.count))
    }
}

/// The requests that a broker without migration settings has sent, and what it tells its clients.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ObservedRequests {
    /// The controller that it names to clients; `None` until it was asked.
    pub reported_controller: Option<NodeId>,
    /// Whether that is the broker itself, as it is with the forwarding agent.
    pub names_itself: bool,
    /// Whether it has forwarded a client's request, and got an answer.
    pub has_forwarded: bool,
    /// Whether it has asked for an ISR change, and got an answer.
    pub isr: bool,
    /// Whether it has no ISR to change, because there is no other broker that could follow it.
    pub is_alone: bool,
    /// Whether the operator has left it out, so that it is not made to ask for anything.
    pub is_left_out: bool,
    /// Whether it has asked for producer ids and got an answer, or takes them from ZooKeeper.
    pub producer_ids: bool,
}

/// Something that a broker has not proved. Its text continues a sentence that begins with "broker 1".
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MissingEvidence {
    /// It gets no requests, because it is fenced in the log.
    Fenced,
    /// One of its log directories has failed, and its replicas of these partitions are offline.
    FailedDirectory(PartitionNames),
    /// It does not accept requests.
    Unreached(String),
    /// It has not answered the requests with the full state.
    FullState,
    /// It refuses parts of the full state, with these errors.
    Refuses(Vec<String>),
    /// It has not answered a request for this long.
    Unanswered(Duration),
    /// It directs its clients to another controller, or, with [`NodeId::NONE`], to none.
    ReportsOtherController(NodeId),
    /// It directs its clients to itself, but has forwarded no request.
    Forwarding,
    /// It has not reported which controller it uses.
    ControllerNotReported,
    /// It has not asked for an ISR change.
    Isr,
    /// Some evidence is missing, and the controller does not prompt it for any, because the operator has left it out.
    LeftOut,
    /// It has not asked for producer ids.
    ProducerIds,
}

impl fmt::Display for MissingEvidence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Fenced => f.write_str("is alive in /brokers/ids, but fenced in the metadata log"),
            Self::FailedDirectory(offline) => {
                f.write_str("has a failed log directory")?;
                if offline.count > 0 {
                    write!(f, ", so its replicas of {offline} are offline")?;
                }
                f.write_str(
                    ": replace the disk or remove it from log.dirs, then restart the broker, still in ZooKeeper mode",
                )
            }
            Self::Unreached(why) => write!(f, "does not accept the controller's requests: {why}"),
            Self::FullState => f.write_str("has not accepted the cluster's metadata (UpdateMetadata, LeaderAndIsr)"),
            Self::Refuses(errors) => {
                write!(f, "refuses some of the cluster's metadata: {}; its log names the partitions", errors.join(", "))
            }
            Self::Unanswered(since) => write!(f, "has not answered the controller for {} s", since.as_secs()),
            Self::ReportsOtherController(NodeId::NONE) => {
                f.write_str("tells its clients that there is no controller (Metadata)")
            }
            Self::ReportsOtherController(other) => {
                write!(f, "tells its clients that {other} is the controller (Metadata)")
            }
            Self::Forwarding => f.write_str(
                "tells its clients that it is the controller itself (Metadata), but has not forwarded a request to this \
                 controller (Envelope): check its log for errors that it can't reach or authenticate to the controller",
            ),
            Self::ControllerNotReported => f.write_str("has not reported which controller it uses (Metadata)"),
            Self::Isr => f.write_str(
                "has not asked this controller to change an ISR (AlterPartition): check its log for errors that it \
                 can't reach or authenticate to the controller",
            ),
            Self::ProducerIds => f.write_str(
                "has not asked this controller for producer ids (AllocateProducerIds) yet, which is normal for a few seconds. \
                 If it lasts, new producers hang: check its log for errors that it can't reach or authenticate to the controller",
            ),
            Self::LeftOut => f.write_str(
                "was left out of the takeover, and has not shown that it works with this controller: to test it, \
                 restart it, or order the takeover again without leaving it out",
            ),
        }
    }
}

impl BrokerEvidence {
    /// What is missing at the moment, for a broker that should use controller `controller_id`. Empty if the broker
    /// works with it.
    pub fn missing_evidence(&self, controller_id: NodeId, now: Instant) -> Vec<MissingEvidence> {
        let Some(delivery) = &self.delivery else { return vec![MissingEvidence::Fenced] };
        if let Some(offline) = &self.failed_directory {
            return vec![MissingEvidence::FailedDirectory(offline.clone())];
        }
        if let Some(why) = &delivery.last_error {
            return vec![MissingEvidence::Unreached(why.clone())];
        }
        if !delivery.answered_everything {
            return vec![MissingEvidence::FullState];
        }

        let mut gaps = Vec::new();
        if !delivery.refused.is_empty() {
            gaps.push(MissingEvidence::Refuses(delivery.refused.clone()));
        }
        if let Some(request) = delivery.unanswered {
            let unanswered_for = now.saturating_duration_since(request.since);
            if unanswered_for > ANSWER_TIMEOUT {
                gaps.push(MissingEvidence::Unanswered(unanswered_for));
            }
        }

        let Some(observed) = self.observed_requests else { return gaps };
        let missing = observed.missing_evidence(controller_id);
        if observed.is_left_out && !missing.is_empty() {
            gaps.push(MissingEvidence::LeftOut);
        } else {
            gaps.extend(missing);
        }
        gaps
    }
}

impl ObservedRequests {
    /// Whether it has the forwarding agent, so that its clients see no controller.
    pub fn is_forwarding(self) -> bool {
        self.names_itself && self.has_forwarded
    }

    /// Whether it sends its clients to the relay of this controller.
    pub fn is_relayed(self, controller_id: NodeId) -> bool {
        self.reported_controller == Some(controller_id)
    }

    fn missing_evidence(self, controller_id: NodeId) -> Vec<MissingEvidence> {
        let mut missing = Vec::new();
        match self.reported_controller {
            None => missing.push(MissingEvidence::ControllerNotReported),
            Some(_) if self.is_forwarding() || self.is_relayed(controller_id) => {}
            Some(_) if self.names_itself => missing.push(MissingEvidence::Forwarding),
            Some(named) => missing.push(MissingEvidence::ReportsOtherController(named)),
        }
        // It is not prompted for an ISR before it has asked for producer ids.
        if !self.producer_ids {
            missing.push(MissingEvidence::ProducerIds);
        } else if !self.isr && !self.is_alone {
            missing.push(MissingEvidence::Isr);
        }
        missing
    }
}

#[cfg(test)]
mod tests {
    use metadata_core::id::Offset;

    use super::*;
    use crate::channel::UnansweredRequest;

    const OWN: NodeId = NodeId(3000);

    #[test]
    fn a_broker_works_with_this_controller_once_it_has_shown_each_act() {
        let now = Instant::now() + Duration::from_secs(3600);
        let acts = ObservedRequests {
            reported_controller: Some(OWN),
            isr: true,
            producer_ids: true,
            ..ObservedRequests::default()
        };
        let taken =
            DeliveryState { answered_everything: true, delivered_end: Some(Offset(9)), ..DeliveryState::default() };
        let of = |delivery: DeliveryState, acts| BrokerEvidence {
            delivery: Some(delivery),
            observed_requests: acts,
            failed_directory: None,
        };
        let waits = |seconds| {
            let unanswered = Some(UnansweredRequest { since: now - Duration::from_secs(seconds), end: Offset(10) });
            of(DeliveryState { unanswered, ..taken.clone() }, Some(acts))
        };
        let shown = |acts| of(taken.clone(), Some(acts));
        let with_agent = ObservedRequests { reported_controller: Some(NodeId(1)), names_itself: true, ..acts };
        let refused = vec!["INCONSISTENT_TOPIC_ID".to_owned()];
        for (what, evidence, lacks) in [
            ("everything", shown(acts), vec![]),
            ("a request is under way", waits(10), vec![]),
            ("or for too long", waits(11), vec![MissingEvidence::Unanswered(Duration::from_secs(11))]),
            (
                "a failed disk",
                BrokerEvidence { failed_directory: Some(PartitionNames::default()), ..shown(acts) },
                vec![MissingEvidence::FailedDirectory(PartitionNames::default())],
            ),
            ("no queue", BrokerEvidence::default(), vec![MissingEvidence::Fenced]),
            (
                "nothing yet",
                of(DeliveryState::default(), Some(ObservedRequests::default())),
                vec![MissingEvidence::FullState],
            ),
            (
                "it refuses a part",
                of(DeliveryState { refused: refused.clone(), ..taken.clone() }, Some(acts)),
                vec![MissingEvidence::Refuses(refused)],
            ),
            (
                "it can't be reached",
                of(DeliveryState { last_error: Some("x".into()), ..taken.clone() }, Some(acts)),
                vec![MissingEvidence::Unreached("x".into())],
            ),
            (
                "another controller",
                shown(ObservedRequests { reported_controller: Some(NodeId(2)), ..acts }),
                vec![MissingEvidence::ReportsOtherController(NodeId(2))],
            ),
            ("it forwards", shown(ObservedRequests { has_forwarded: true, ..with_agent }), vec![]),
            ("it only names itself", shown(with_agent), vec![MissingEvidence::Forwarding]),
            (
                "it has forwarded, but names another",
                shown(ObservedRequests { reported_controller: Some(NodeId(2)), has_forwarded: true, ..acts }),
                vec![MissingEvidence::ReportsOtherController(NodeId(2))],
            ),
            (
                "no word on it",
                shown(ObservedRequests { reported_controller: None, ..acts }),
                vec![MissingEvidence::ControllerNotReported],
            ),
            ("no ISR", shown(ObservedRequests { isr: false, ..acts }), vec![MissingEvidence::Isr]),
            ("none to ask for", shown(ObservedRequests { isr: false, is_alone: true, ..acts }), vec![]),
            (
                "no producer ids",
                shown(ObservedRequests { producer_ids: false, ..acts }),
                vec![MissingEvidence::ProducerIds],
            ),
            (
                "not asked yet",
                shown(ObservedRequests::default()),
                vec![MissingEvidence::ControllerNotReported, MissingEvidence::ProducerIds],
            ),
            (
                "left out",
                shown(ObservedRequests { is_left_out: true, ..ObservedRequests::default() }),
                vec![MissingEvidence::LeftOut],
            ),
            ("with migration settings", of(taken.clone(), None), vec![]),
        ] {
            assert_eq!(evidence.missing_evidence(OWN, now), lacks, "{what}");
        }
    }
}
