//! The final check: reads every topic once more from its beginning to the end that Kafka reports, with a new group.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use cluster::failed;
use diagnostics::Failure;
use testbed::kafka::KafkaProgram;
use tokio::time::sleep;

use super::client::{SharedLedger, WorkloadClient};
use super::ledger::WorkloadTopic;
use super::plan::WorkloadPlan;

/// How long reading may take.
const READ_WITHIN: Duration = Duration::from_secs(180);

/// How long a reader may take to stop.
const STOP_MAX: Duration = Duration::from_secs(60);

const PAUSE: Duration = Duration::from_secs(1);

/// End offsets or positions, by partition.
type PartitionOffsets = BTreeMap<u32, u64>;

/// Parses the output of `kafka-get-offsets` for a topic: `TOPIC:PARTITION:OFFSET`.
fn ends(printed: &str, topic: &str) -> Option<PartitionOffsets> {
    let line = |line: &str| {
        let (partition, offset) = line.strip_prefix(topic)?.strip_prefix(':')?.split_once(':')?;
        Some((partition.parse().ok()?, offset.parse().ok()?))
    };
    printed.lines().map(str::trim).filter(|line| !line.is_empty()).map(line).collect()
}

/// Parses the output of `kafka-consumer-groups --describe`: the group's committed positions for a topic's partitions.
fn committed(printed: &str, topic: &str) -> PartitionOffsets {
    let line = |line: &str| {
        let mut columns = line.split_whitespace().skip_while(|&word| word != topic).skip(1);
        Some((columns.next()?.parse().ok()?, columns.next()?.parse().ok()?))
    };
    printed.lines().filter_map(line).collect()
}

/// The partitions whose position is not their end.
fn behind(ends: &PartitionOffsets, positions: &PartitionOffsets) -> Vec<String> {
    let shown = |partition: &u32, end: &u64| match positions.get(partition) {
        Some(position) if position == end => None,
        // An empty partition has no position.
        None if *end == 0 => None,
        Some(position) => Some(format!("partition {partition} at {position} of {end}")),
        None => Some(format!("partition {partition} at the beginning, of {end}")),
    };
    ends.iter().filter_map(|(partition, end)| shown(partition, end)).collect()
}

async fn read_end_offsets(plan: &WorkloadPlan, topic: &str) -> Result<PartitionOffsets, Failure> {
    let arguments = ["--bootstrap-server", &plan.plain_bootstrap, "--topic", topic];
    let printed = plan.kafka.run(KafkaProgram::GetOffsets, &arguments, "").await;
    let printed = printed.map_err(failed("can't get the end offsets of a topic"))?;
    let ends = ends(&printed, topic).filter(|ends| !ends.is_empty());
    ends.ok_or_else(|| Failure::failed(format!("Kafka reports no end offsets for {topic}")).why(printed))
}

async fn read_committed_offsets(plan: &WorkloadPlan, group: &str, topic: &str) -> Result<PartitionOffsets, Failure> {
    let arguments = ["--bootstrap-server", &plan.plain_bootstrap, "--describe", "--group", group];
    let printed = plan.kafka.run(KafkaProgram::ConsumerGroups, &arguments, "").await;
    Ok(committed(&printed.map_err(failed("a group can't be described"))?, topic))
}

/// Waits until a group's position is the end of a topic.
async fn wait_until_at_end(plan: &WorkloadPlan, group: &str, topic: &str) -> Result<(), Failure> {
    let ends = read_end_offsets(plan, topic).await?;
    let deadline = Instant::now() + READ_WITHIN;
    loop {
        // A group that has just started may not be known yet.
        let positions = read_committed_offsets(plan, group, topic).await;
        let over = Instant::now() > deadline;
        match positions.map(|positions| behind(&ends, &positions)) {
            Ok(behind) if behind.is_empty() => return Ok(()),
            Ok(behind) if over => {
                let limit = READ_WITHIN.as_secs();
                let what = format!("{group} has not read {topic} to its end within {limit} s");
                return Err(Failure::failed(what).whys(behind));
            }
            Err(failure) if over => return Err(failure),
            Ok(_) | Err(_) => sleep(PAUSE).await,
        }
    }
}

/// Reads one topic to its end.
async fn read(plan: &WorkloadPlan, heard: &SharedLedger, topic: WorkloadTopic) -> Result<(), Failure> {
    let mut reader = WorkloadClient::start(plan, &plan.strict(topic), heard)?;
    let reached = wait_until_at_end(plan, &plan.strict_group(topic), &plan.topic(topic)).await;
    reached.map_err(|failure| failure.why(reader.last_words()))?;
    reader.stop(STOP_MAX).await
}

/// Reads all topics for the ledger, and checks that the copiers have committed the end of their input, according to
/// Kafka.
///
/// # Errors
/// A topic can't be read to its end.
pub(super) async fn read_all(plan: &WorkloadPlan, heard: &SharedLedger) -> Result<Vec<String>, Failure> {
    let [plain, input, output] = WorkloadTopic::ALL.map(|topic| read(plan, heard, topic));
    tokio::try_join!(plain, input, output)?;
    let input = plan.topic(WorkloadTopic::Input);
    let ends = read_end_offsets(plan, &input).await?;
    let positions = read_committed_offsets(plan, &plan.copiers_group(), &input).await?;
    let behind = behind(&ends, &positions);
    Ok(behind.into_iter().map(|where_| format!("the copiers have not committed all of the input: {where_}")).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ends_are_read_as_kafka_prints_them() {
        let printed = "w-plain:0:12\nw-plain:1:0\n\n";
        assert_eq!(ends(printed, "w-plain"), Some([(0, 12), (1, 0)].into()));
        assert_eq!(ends("w-plain:0:", "w-plain"), None, "an offset that is not known");
        assert_eq!(ends("w-plainer:0:1", "w-plain"), None, "another topic");
        assert_eq!(ends("", "w-plain"), Some(PartitionOffsets::new()));
    }

    #[test]
    fn positions_are_read_as_kafka_prints_them() {
        let printed = "
GROUP           TOPIC           PARTITION  CURRENT-OFFSET  LOG-END-OFFSET  LAG             CONSUMER-ID     HOST            CLIENT-ID
w-group         w-plain         1          40              40              0               c-1             /127.0.0.1      c
w-group         w-plain         0          -               7               -               c-1             /127.0.0.1      c
w-group         w-other         2          9               9               0               c-1             /127.0.0.1      c
";
        assert_eq!(committed(printed, "w-plain"), [(1, 40)].into());
        assert_eq!(committed("Consumer group 'w-group' has no active members.\n", "w-plain"), PartitionOffsets::new());
    }

    #[test]
    fn a_partition_is_behind_unless_its_position_is_its_end() {
        let rows: [(u64, Option<u64>, bool); 5] =
            [(7, Some(7), false), (7, Some(6), true), (7, None, true), (0, None, false), (7, Some(8), true)];
        for (end, position, expected) in rows {
            let positions: PartitionOffsets = position.map(|position| (3, position)).into_iter().collect();
            assert_eq!(!behind(&[(3, end)].into(), &positions).is_empty(), expected, "{end} {position:?}");
        }
    }
}
