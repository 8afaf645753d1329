//! Restarts brokers one by one, each with other settings, as an operator rolls a cluster.

use std::time::Duration;

use cluster::failed;
use controller::failure::Failure;
use kafka_config::Properties;

use super::brokers::ZkModeCluster;
use super::controllers::IDS;
use super::tools::{KafkaTools, wait_for_session_end};

/// What a ZooKeeper-mode broker logs when it receives metadata (`state.change.logger`), followed by the controller's
/// id.
const UPDATE: &str = "in response to UpdateMetadata request sent by controller ";

/// How long this may take after the role was given back.
const HEARD_WITHIN: Duration = Duration::from_secs(60);

/// Restarts one broker with other settings, and waits until all its replicas are in sync again.
pub(super) async fn restart(
    cluster: &mut ZkModeCluster,
    asked: &KafkaTools,
    id: i32,
    change: impl FnOnce(&mut Properties),
) -> Result<(), Failure> {
    let at = cluster.position(id)?;
    let was_in_zookeeper = cluster.brokers[at].spec().properties.get("zookeeper.connect").is_some();
    cluster.brokers[at].stop().await.map_err(failed("a broker does not stop"))?;
    if was_in_zookeeper {
        wait_for_session_end(cluster, id).await?;
    }
    change(cluster.brokers[at].properties_mut());
    cluster.brokers[at].restart().await.map_err(failed("a broker does not start with its new settings"))?;
    let online = asked.wait_until_online().await?;
    if online.partitions == 0 || online.with_leader != online.partitions {
        let left = online.without_leader.iter().take(5).cloned();
        return Err(
            Failure::failed(format!("broker {id} was restarted, and not all of its replicas came back")).whys(left)
        );
    }
    Ok(())
}

/// Waits until every broker has received metadata from a controller that is a broker. A broker that is stopped earlier
/// would wait five minutes for permission from a KRaft controller (`KafkaServer.shutdown`).
pub(super) async fn wait_until_broker_governs(cluster: &mut ZkModeCluster) -> Result<(), Failure> {
    for broker in &mut cluster.brokers {
        let heard = |log: &str| log.lines().rfind(|line| line.contains(UPDATE)).is_some_and(by_a_broker);
        let waited = broker.wait_for(heard, HEARD_WITHIN, "hear from a controller that is a broker").await;
        waited.map_err(failed("the brokers were given their role back"))?;
    }
    Ok(())
}

/// Whether a line reports metadata from a controller that is a broker.
fn by_a_broker(line: &str) -> bool {
    let id = line.split_once(UPDATE).and_then(|(_, rest)| rest.split_whitespace().next());
    id.and_then(|id| id.parse::<i32>().ok()).is_some_and(|id| !IDS.contains(&id))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_governs_is_read_from_what_a_broker_says() {
        let line = |id: &str| {
            format!(
                "[2026-11-27 10:00:00,000] INFO [Broker id=0] Add 3 partitions and deleted 0 partitions from metadata cache \
                 {UPDATE}{id} epoch 7 with correlation id 2 (state.change.logger)"
            )
        };
        assert!(by_a_broker(&line("1")));
        for other in ["3001", "", "x"] {
            assert!(!by_a_broker(&line(other)), "{other}");
        }
    }
}
