//! Whether Apache Kafka's controllers lead after a hand-over, and the cluster is unchanged.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;

use control_protocol::HandOverOutcome;
use diagnostics::{Failure, OperatorAction};
use kafka_config::{Properties, QuorumVoters, SecurityProtocol};
use kafka_protocol::messages::{MetadataRequest, MetadataResponse};
use kafka_wire::client::{BrokerConnection, ChannelSecurity};
use kafka_wire::convert::from_kafka;
use kafka_wire::error::ChannelError;
use metadata_core::foreign_text::abbreviate_list;
use metadata_core::id::{NodeId, Offset, PartitionId, TopicId};
use metadata_core::image::{ListenerEndpoint, MetadataImage, TopicPartition, TopicsImage};
use tokio::time::{Instant, sleep};

use super::directory::{HandOverRecord, read_quorum_state};
use super::successor::{KAFKA_PROPERTIES, VOTERS};
use crate::on_disk::{LogOnDisk, is_cleaned_past};

const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Reading a large log takes seconds, and competes with Kafka's controller, which has just started on this machine. So
/// the interval between two readings is this multiple of the time that the last one took.
const READING_INTERVAL_FACTOR: u32 = 10;

/// How many partitions a failure names.
const NAMED_MAX: usize = 5;

/// A version of the Metadata request that every broker with KRaft supports.
const METADATA_VERSION: i16 = 12;

/// What a directory contained when it was handed over.
struct HandOverBaseline {
    directory: PathBuf,
    record: HandOverRecord,
    /// The metadata at the hand-over; `None` once Kafka has deleted that part of the log. That can happen because
    /// `migrate` may be continued weeks after the hand-over.
    image: Option<MetadataImage>,
}

impl HandOverBaseline {
    fn read(directory: &Path) -> Result<Self, Failure> {
        let record = HandOverRecord::read(directory)?.ok_or_else(|| {
            Failure::failed(format!("{} was not handed over", directory.display())).next("check that path")
        })?;
        let end = Offset(record.end_offset);
        let image =
            if is_cleaned_past(directory, end) { None } else { Some(LogOnDisk::read(directory, Some(end))?.image) };
        Ok(Self { directory: directory.to_owned(), record, image })
    }

    /// Refuses a log in which Kafka's leader has replaced what was handed over.
    fn check_unchanged(&self) -> Result<(), Failure> {
        let Some(before) = &self.image else { return Ok(()) };
        let Some(reread) = Self::read(&self.directory)?.image else { return Ok(()) };
        if reread.same_metadata(before) {
            return Ok(());
        }
        Err(Failure::damaged("Kafka's log is not the one that was handed over")
            .why(format!("its records below offset {} differ", self.record.end_offset))
            .next(format!("stop Kafka's controllers, and keep {} as it is", self.directory.display())))
    }

    /// Refuses a leader that was elected by other voters than those to which the log was handed over, because the rest
    /// may elect a second one.
    fn check_voters(&self, leader: NodeId) -> Result<(), Failure> {
        // Once the voters are in the log (KIP-853), `quorum-state` no longer names them, and the list is empty.
        let elected_by = read_quorum_state(&self.directory)?.voters;
        let path = self.directory.join(KAFKA_PROPERTIES);
        let configured = Properties::read(&path).ok().and_then(|file| file.get(VOTERS)?.parse::<QuorumVoters>().ok());
        let Some(configured) = configured else { return Ok(()) };
        if elected_by.is_empty() {
            return Ok(());
        }

        let configured: BTreeSet<NodeId> = configured.0.into_keys().collect();
        if elected_by.iter().copied().collect::<BTreeSet<_>>() == configured {
            return Ok(());
        }

        let ids = |ids: &mut dyn Iterator<Item = NodeId>| ids.map(|id| id.to_string()).collect::<Vec<_>>().join(", ");
        Err(Failure::blocked(format!(
            "Kafka's controller {leader} was started with other voters than our controllers had"
        ))
        .why(format!(
            "its {VOTERS} names {}, but should name {}: the others may elect a second leader, and then changes are \
             lost",
            ids(&mut elected_by.into_iter()),
            ids(&mut configured.into_iter()),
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
        let state = read_quorum_state(&self.directory).ok()?;
        let leader = state.leader?;
        let epoch = state.leader_epoch.0;
        if epoch > self.record.epoch { Some((leader, epoch)) } else { None }
    }
}

/// Waits until Kafka's controllers lead and every partition that had a leader has one, as the brokers report to
/// clients. A topic that Kafka's log has deleted since does not count. If that log no longer reaches back to the hand-over,
/// the brokers are compared with its end. `listener` is the one for which `security` is meant, if that is known.
///
/// # Errors
/// This does not happen `within` that time, or the metadata is not what was handed over. The failure names what is
/// missing.
pub async fn confirm_hand_over(
    directory: &Path,
    security: &ChannelSecurity,
    listener: Option<&str>,
    within: Duration,
) -> Result<HandOverOutcome, Failure> {
    let began = Instant::now();
    let deadline = Instant::now() + within;
    let before = HandOverBaseline::read(directory)?;

    let (leader, epoch) = loop {
        match before.read_new_leader() {
            Some(leader_and_epoch) => break leader_and_epoch,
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
            None => sleep(POLL_INTERVAL).await,
        }
    };

    let led_after_seconds = began.elapsed().as_secs_f64();
    before.check_voters(leader)?;
    before.check_unchanged()?;

    let expected = match before.image {
        Some(image) => image,
        None => LogOnDisk::read(directory, None)?.image,
    };
    let answer = wait_for_leaders(directory, &expected, security, listener, leader, deadline).await?;
    let (partitions, partitions_online) = count_partitions(&answer);
    Ok(HandOverOutcome { leader: leader.0, epoch, led_after_seconds, partitions, partitions_online })
}

/// Asks the brokers for their metadata until every partition that had a leader in `before`, and still exists, has one
/// again. Returns that answer.
async fn wait_for_leaders(
    directory: &Path,
    before: &MetadataImage,
    security: &ChannelSecurity,
    listener: Option<&str>,
    controller: NodeId,
    deadline: Instant,
) -> Result<MetadataResponse, Failure> {
    let mut newest = before.clone();
    let mut next_reading = Instant::now();
    loop {
        let failure = match fetch_metadata(&newest, security, listener).await {
            Ok(answer) => {
                let leaderless = list_leaderless(before.topics(), newest.topics(), &answer);
                if leaderless.is_empty() {
                    return Ok(answer);
                }
                let names = abbreviate_list(&leaderless, NAMED_MAX, leaderless.len());
                Failure::failed(format!("controller {controller} leads, but not every partition has a leader"))
                    .why(format!("these had one before: {names}"))
                    .next("start the brokers that have their replicas, then run the same command again")
            }
            Err(reason) => {
                Failure::failed(format!("controller {controller} leads, but the partitions can't be checked"))
                    .why(format!("no broker answers: {reason}"))
                    .next("check that brokers run")
                    .next_by(
                        OperatorAction::LogInAtBrokers,
                        "if they need TLS or a login, name a file with those settings",
                    )
            }
        };
        if Instant::now() > deadline {
            return Err(failure);
        }
        sleep(POLL_INTERVAL).await;

        let began = Instant::now();
        if began >= next_reading {
            // Topics may have been deleted, and brokers replaced. Kafka is writing these files, so a single read can fail.
            if let Ok(log) = LogOnDisk::read_async(directory, None).await {
                newest = log.image;
            }
            next_reading = began + began.elapsed() * READING_INTERVAL_FACTOR;
        }
    }
}

/// The names of the partitions that had a leader `before`, still exist `now`, and have no leader in a broker's answer.
/// Only `now` says which topics are deleted, because a topic can be missing from the answer for other reasons.
fn list_leaderless(before: &TopicsImage, now: &TopicsImage, answer: &MetadataResponse) -> Vec<String> {
    let led = BTreeSet::from_iter(list_led_partitions(answer));
    let lost = before.all_partitions().filter(|(key, partition)| partition.leader.is_some() && !led.contains(key));
    lost.filter_map(|(key, _)| Some(format!("{}-{}", now.name(key.topic_id)?, key.partition))).collect()
}

/// The endpoints at which to ask a broker, in order: first `listener`, for which our credentials are meant, then the
/// plaintext ones. Other listeners may have other users, and a failed login there would be counted as a client that is
/// refused. If `listener` is unknown, all endpoints are tried.
fn choose_endpoints<'a>(
    all: &'a BTreeMap<String, ListenerEndpoint>,
    listener: Option<&str>,
) -> Vec<&'a ListenerEndpoint> {
    let Some(preferred) = listener.and_then(|name| all.get(name)) else { return all.values().collect() };
    let mut chosen = vec![preferred];
    for other in all.values() {
        if other != preferred && other.security_protocol == SecurityProtocol::PLAINTEXT.number() {
            chosen.push(other);
        }
    }
    chosen
}

/// Fetches the metadata from the first broker that answers. Our user may not see all topics on some listeners, so if
/// topics are missing, the broker's other listeners are tried too, and the answer with the most topics is returned.
async fn fetch_metadata(
    image: &MetadataImage,
    security: &ChannelSecurity,
    listener: Option<&str>,
) -> Result<MetadataResponse, ChannelError> {
    let request = MetadataRequest::default().with_topics(None).with_allow_auto_topic_creation(false);
    let mut reason = "none is registered".to_owned();
    let brokers = Vec::from_iter(image.cluster().brokers().filter(|(_, broker)| !broker.fenced));
    for (_, broker) in brokers {
        let mut fullest: Option<MetadataResponse> = None;
        for endpoint in choose_endpoints(&broker.endpoints, listener) {
            let asked = async {
                let connection = BrokerConnection::open(endpoint, security, NodeId::NONE).await?;
                connection.with_large_responses().ask(&request, METADATA_VERSION).await
            };
            match asked.await {
                Ok(answer) if answer.topics.len() >= image.topics().len() => return Ok(answer),
                Ok(answer) => {
                    if fullest.as_ref().is_none_or(|fullest| answer.topics.len() >= fullest.topics.len()) {
                        fullest = Some(answer);
                    }
                }
                Err(why) => reason = why.to_string(),
            }
        }
        if let Some(answer) = fullest {
            return Ok(answer);
        }
    }
    Err(ChannelError::transient(reason))
}

fn list_led_partitions(answer: &MetadataResponse) -> impl Iterator<Item = TopicPartition> {
    answer.topics.iter().flat_map(|topic| {
        let topic_id = TopicId(from_kafka(topic.topic_id));
        let led = topic.partitions.iter().filter(|partition| partition.error_code == 0 && partition.leader_id.0 >= 0);
        led.map(move |partition| TopicPartition { topic_id, partition: PartitionId(partition.partition_index) })
    })
}

/// How many partitions there are, and how many have a leader.
fn count_partitions(answer: &MetadataResponse) -> (usize, usize) {
    (answer.topics.iter().map(|topic| topic.partitions.len()).sum(), list_led_partitions(answer).count())
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::BrokerId;
    use kafka_protocol::messages::metadata_response::{MetadataResponsePartition, MetadataResponseTopic};
    use metadata_core::image::MetadataDelta;
    use metadata_core::record::{PartitionRecord, TopicRecord};
    use uuid::Uuid;

    use super::*;

    /// Topics with one partition: the name, a number for the id, and the leader.
    type TopicRows<'a> = &'a [(&'a str, u64, i32)];

    fn make_topics(rows: TopicRows<'_>) -> TopicsImage {
        let mut delta = MetadataDelta::new(&MetadataImage::empty());
        for (name, id, leader) in rows {
            let topic_id = TopicId(from_kafka(Uuid::from_u64_pair(1, *id)));
            let replicas = || [NodeId(1)].into_iter().collect();
            delta.replay(&TopicRecord { name: (*name).into(), topic_id, ..TopicRecord::default() }.into()).unwrap();
            let partition = PartitionRecord {
                topic_id,
                partition_id: PartitionId(0),
                replicas: replicas(),
                isr: replicas(),
                leader: NodeId(*leader),
                ..Default::default()
            };
            delta.replay(&partition.into()).unwrap();
        }
        delta.image().topics().clone()
    }

    fn make_answer(rows: TopicRows<'_>) -> MetadataResponse {
        let topics = rows.iter().map(|(_, id, leader)| {
            let partition = MetadataResponsePartition::default().with_leader_id(BrokerId(*leader));
            MetadataResponseTopic::default().with_topic_id(Uuid::from_u64_pair(1, *id)).with_partitions(vec![partition])
        });
        MetadataResponse::default().with_topics(topics.collect())
    }

    #[test]
    fn the_brokers_login_is_not_tried_at_a_listener_for_clients() {
        let mut all = BTreeMap::new();
        for (name, port, security_protocol) in [("CLIENT", 1, 2), ("EXTERNAL", 2, 0), ("INTERNAL", 3, 2)] {
            all.insert(name.to_owned(), ListenerEndpoint { host: "b1".to_owned(), port, security_protocol });
        }
        let list_ports =
            |listener| Vec::from_iter(choose_endpoints(&all, listener).iter().map(|endpoint| endpoint.port));
        assert_eq!(list_ports(Some("INTERNAL")), [3, 2]);
        assert_eq!(list_ports(None), [1, 2, 3]);
    }

    #[test]
    fn each_partition_that_had_a_leader_needs_one_unless_the_log_has_deleted_it() {
        let before: TopicRows<'_> = &[("a", 1, 1), ("offline", 2, -1)];
        let replaced: TopicRows<'_> = &[("a", 3, 1)];
        let beside_new: TopicRows<'_> = &[("a", 1, -1), ("new", 3, 1)];
        let cases: [(&str, TopicRows<'_>, TopicRows<'_>, &[&str]); 6] = [
            ("nothing has changed", before, before, &[]),
            ("it is deleted", &[], &[], &[]),
            ("it is deleted and created again", replaced, replaced, &[]),
            ("only the broker lacks it", before, &[], &["a-0"]),
            ("the broker has another topic with its name", before, replaced, &["a-0"]),
            ("a new topic does not make up for it", beside_new, beside_new, &["a-0"]),
        ];
        for (case, log, broker, expected) in cases {
            assert_eq!(
                list_leaderless(&make_topics(before), &make_topics(log), &make_answer(broker)),
                expected,
                "{case}"
            );
        }
    }
}
