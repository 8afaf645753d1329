//! Whether Apache Kafka's controllers lead after a hand-over, and the cluster is unchanged.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use diagnostics::{Failure, OperatorAction};
use kafka_config::{Properties, QuorumVoters};
use kafka_protocol::messages::{MetadataRequest, MetadataResponse};
use kafka_wire::client::{BrokerConnection, ChannelSecurity};
use kafka_wire::error::ChannelError;
use metadata_core::id::{NodeId, Offset};
use metadata_core::image::{ListenerEndpoint, MetadataImage};
use serde::Serialize;
use tokio::time::{Instant, sleep};

use super::directory::{HandOverRecord, read_quorum_state};
use super::successor::{KAFKA_PROPERTIES, VOTERS};
use crate::on_disk::LogOnDisk;

const LOOK_EVERY: Duration = Duration::from_millis(200);

/// A version of the Metadata request that every broker with KRaft supports.
const METADATA_VERSION: i16 = 12;

/// The cluster after a hand-over.
#[derive(Debug, Clone, PartialEq, Serialize, serde::Deserialize)]
pub struct HandOverOutcome {
    /// The id of Kafka's controller that leads.
    pub leader: i32,
    /// The epoch in which it leads.
    pub epoch: i32,
    /// Seconds until one of them led, counted from the stop of our controllers.
    pub led_after_seconds: f64,
    /// How many partitions the brokers report to clients.
    pub partitions: usize,
    /// How many of them have a leader.
    pub partitions_online: usize,
}

/// What a directory contained when it was handed over.
struct HandOverBaseline {
    directory: PathBuf,
    record: HandOverRecord,
    image: MetadataImage,
}

impl HandOverBaseline {
    fn read(directory: &Path) -> Result<Self, Failure> {
        let given = HandOverRecord::read(directory)?.ok_or_else(|| {
            Failure::failed(format!("{} was not handed over", directory.display())).next("check that path")
        })?;
        let image = LogOnDisk::read(directory, Some(Offset(given.end_offset)))?.image;
        Ok(Self { directory: directory.to_owned(), record: given, image })
    }

    /// Refuses a leader that was elected by other voters than those to which the log was handed over, because the rest
    /// may elect a second one.
    fn check_voters(&self, leader: NodeId) -> Result<(), Failure> {
        // Once the voters are in the log (KIP-853), the file does not name them.
        let now = read_quorum_state(&self.directory)?.voters;
        let path = self.directory.join(KAFKA_PROPERTIES);
        let written = Properties::read(&path).ok().and_then(|file| file.get(VOTERS)?.parse::<QuorumVoters>().ok());
        let Some(written) = written.filter(|_| !now.is_empty()) else { return Ok(()) };
        let written: BTreeSet<NodeId> = written.0.into_keys().collect();
        if now.iter().copied().collect::<BTreeSet<_>>() == written {
            return Ok(());
        }
        let ids = |ids: &mut dyn Iterator<Item = NodeId>| ids.map(|id| id.to_string()).collect::<Vec<_>>().join(", ");
        Err(Failure::blocked(format!(
            "Kafka's controller {leader} was started with other voters than our controllers had"
        ))
        .why(format!(
            "its {VOTERS} names {}, but should name {}: the others may elect a second leader, and then changes are \
             lost",
            ids(&mut now.into_iter()),
            ids(&mut written.into_iter()),
        ))
        .next("stop all of Kafka's controllers")
        .next(format!(
            "start controller {leader} and enough others for a majority with the settings of {} in their directories; \
             once they lead, start the rest",
            KAFKA_PROPERTIES
        )))
    }

    /// The present leader and its epoch, if there has been one since the hand-over.
    fn read_new_leader(&self) -> Option<(NodeId, i32)> {
        let found = read_quorum_state(&self.directory).ok()?;
        Some((found.leader?, found.leader_epoch.0)).filter(|(_, epoch)| *epoch > self.record.epoch)
    }
}

/// Waits until Kafka's controllers lead and every partition that had a leader has one, as the brokers report to
/// clients.
///
/// # Errors
/// This does not happen `within` that time, or the metadata is not what was handed over. The failure names what is
/// missing.
pub async fn confirm_hand_over(
    directory: &Path,
    security: &ChannelSecurity,
    within: Duration,
) -> Result<HandOverOutcome, Failure> {
    let (began, deadline) = (Instant::now(), Instant::now() + within);
    let before = HandOverBaseline::read(directory)?;
    let (leader, epoch) = loop {
        match before.read_new_leader() {
            Some(led) => break led,
            None if Instant::now() > deadline => {
                return Err(Failure::failed("Apache Kafka's controllers do not lead")
                    .why(format!(
                        "none did within {} s; brokers keep serving clients, but the cluster has no active controller",
                        within.as_secs()
                    ))
                    .next("start at least a majority of them, and check their logs")
                    .next("if they run, put controller.quorum.voters back into their files: the log does not name the voters, so \
                           controller.quorum.bootstrap.servers can't take its place"));
            }
            None => sleep(LOOK_EVERY).await,
        }
    };
    let led_after_seconds = began.elapsed().as_secs_f64();
    before.check_voters(leader)?;
    let now = LogOnDisk::read(directory, Some(Offset(before.record.end_offset)))?.image;
    if !now.same_metadata(&before.image) {
        return Err(Failure::damaged("Kafka's log is not the one that was handed over")
            .why(format!("its records below offset {} differ", before.record.end_offset))
            .next(format!("stop Kafka's controllers, and keep {} as it is", directory.display())));
    }
    let expected = before.image.topics().all_partitions().filter(|(_, partition)| partition.leader.is_some()).count();
    loop {
        let asked = fetch_metadata(&before.image, security).await;
        let told = asked.as_ref().map(count_partitions);
        match told {
            Ok((partitions, online)) if online >= expected => {
                return Ok(HandOverOutcome {
                    leader: leader.0,
                    epoch,
                    led_after_seconds,
                    partitions,
                    partitions_online: online,
                });
            }
            told if Instant::now() > deadline => {
                return Err(match told {
                    Ok((partitions, online)) => {
                        Failure::failed(format!("controller {leader} leads, but not every partition has a leader"))
                            .why(format!("{online} of {partitions} have one, but {expected} had one before"))
                            .next("`kafka-topics --describe --unavailable-partitions` names them")
                    }
                    Err(reason) => {
                        Failure::failed(format!("controller {leader} leads, but the partitions can't be checked"))
                            .why(format!("no broker answers: {reason}"))
                            .next("check that brokers run")
                            .next_by(
                                OperatorAction::LogInAtBrokers,
                                "if they need TLS or a login, name a file with those settings",
                            )
                    }
                });
            }
            _ => sleep(LOOK_EVERY).await,
        }
    }
}

/// The metadata that the first broker to answer reports to clients. Its most complete answer counts, because on some listeners we are a user
/// from whom it hides topics.
async fn fetch_metadata(image: &MetadataImage, security: &ChannelSecurity) -> Result<MetadataResponse, ChannelError> {
    let request = MetadataRequest::default().with_topics(None).with_allow_auto_topic_creation(false);
    let mut reason = "none is registered".to_owned();
    let brokers = image.cluster().brokers().filter(|(_, broker)| !broker.fenced);
    let brokers: Vec<Vec<ListenerEndpoint>> =
        brokers.map(|(_, broker)| broker.endpoints.values().cloned().collect()).collect();
    for endpoints in &brokers {
        let mut fullest: Option<MetadataResponse> = None;
        for endpoint in endpoints {
            let asked = async {
                let connection = BrokerConnection::open(endpoint, security, NodeId::NONE).await?;
                connection.with_large_responses().ask(&request, METADATA_VERSION).await
            };
            match asked.await {
                Ok(answer) if answer.topics.len() >= image.topics().len() => return Ok(answer),
                Ok(answer) => fullest = fullest.into_iter().chain([answer]).max_by_key(|it| it.topics.len()),
                Err(why) => reason = why.to_string(),
            }
        }
        if let Some(answer) = fullest {
            return Ok(answer);
        }
    }
    Err(ChannelError::transient(reason))
}

/// How many partitions there are, and how many have a leader.
fn count_partitions(answer: &MetadataResponse) -> (usize, usize) {
    let partitions = || answer.topics.iter().flat_map(|topic| &topic.partitions);
    let led = partitions().filter(|partition| partition.error_code == 0 && partition.leader_id.0 >= 0);
    (partitions().count(), led.count())
}
