//! Operations that can't complete: a reassignment to a stopped broker, and the deletion of a topic with a replica
//! there.

use cluster::{ClusterFixture as _, TestCluster};
use diagnostics::Failure;

use super::calls::ToolAddresses;
use super::created_metadata::PopulatedTopic;
use super::{run, run_all};

/// Throttle in bytes per second, so that the reassignment lasts until its target is stopped.
const THROTTLE: u64 = 1;

/// Number of records that the target must fetch, for the same purpose, and their size in bytes.
const RECORDS: u32 = 8_000;
const RECORD_SIZE: u32 = 1_000;

/// The operations that never complete.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PendingOperations {
    /// The topic that is being reassigned.
    pub moving: String,
    /// The current replicas of its partition.
    pub source: Vec<i32>,
    /// The target replicas of its partition.
    pub target: Vec<i32>,
    /// The topic that is being deleted.
    pub doomed: String,
    /// The broker that was stopped.
    pub stopped: i32,
}

/// Starts a reassignment to the last broker, stops that broker, and deletes a topic with replicas on it.
///
/// # Errors
/// There are fewer than three brokers, a tool fails, or the broker does not stop.
pub async fn leave_half_done(cluster: &TestCluster<'_>) -> Result<PendingOperations, Failure> {
    let ids = cluster.broker_ids();
    let [first, second, .., last] = *ids else {
        return Err(Failure::failed("unfinished operations need a cluster of at least three brokers"));
    };
    cluster.run.step(format_args!("leaving a reassignment and a deletion that wait for broker {last}"));
    let topic = |name: &str, replicas: &[Vec<i32>]| PopulatedTopic {
        name: name.to_owned(),
        replicas: replicas.to_vec(),
        created_with: replicas.len(),
        configs: [("retention.ms".to_owned(), "3600000".to_owned())].into(),
    };
    let half_done = PendingOperations {
        moving: "moving".to_owned(),
        source: vec![first, second],
        target: vec![second, last],
        doomed: "doomed".to_owned(),
        stopped: last,
    };
    let kafka = cluster.old_kafka.clone();
    let tools = ToolAddresses::of(cluster);
    let moving = topic(&half_done.moving, std::slice::from_ref(&half_done.source));
    let doomed = topic(&half_done.doomed, &[vec![first, last], vec![last, second]]);
    run_all(&kafka, vec![tools.create_topic(&moving), tools.create_topic(&doomed)]).await?;
    run(&kafka, &tools.perf(&half_done.moving, RECORDS, RECORD_SIZE)).await?;

    let plan = cluster.run.folder.join("reassignment.json");
    std::fs::write(&plan, reassignment(&half_done))
        .map_err(|error| Failure::failed(format!("can't write {}", plan.display())).because(&error))?;
    run(&kafka, &tools.reassign(&plan, THROTTLE)).await?;
    cluster.brokers[ids.len() - 1].stop().await?;
    run(&kafka, &tools.delete_topic(&half_done.doomed)).await?;
    Ok(half_done)
}

fn reassignment(half_done: &PendingOperations) -> String {
    let partition = serde_json::json!({ "topic": half_done.moving, "partition": 0, "replicas": half_done.target });
    serde_json::json!({ "version": 1, "partitions": [partition] }).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reassignment_is_written_as_the_tool_reads_it() {
        let half_done = PendingOperations {
            moving: "m".into(),
            source: vec![0, 1],
            target: vec![1, 2],
            doomed: "d".into(),
            stopped: 2,
        };
        let expected =
            serde_json::json!({"version": 1, "partitions": [{"topic": "m", "partition": 0, "replicas": [1, 2]}]});
        assert_eq!(serde_json::from_str::<serde_json::Value>(&reassignment(&half_done)).unwrap(), expected);
    }
}
