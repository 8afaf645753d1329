//! Raises `metadata.version` and Kafka's other features, with Kafka's own tool.

use std::time::Duration;

use diagnostics::Failure;
use kafka_config::kraft_mode::KafkaRelease;
use kafka_wire::settings::client_settings_among_controllers;
use metadata_core::shell_command;
use tokio::time::{Instant, sleep};

use super::ControllerHost;
use super::controller::FeaturesToolRun;

/// Kafka's controllers report the versions that they support only some seconds after their start. Until then their
/// leader refuses an upgrade.
const FEATURE_UPGRADE_TIMEOUT: Duration = Duration::from_secs(45);
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The finalized `metadata.version` in the output of `kafka-features.sh describe`.
fn find_metadata_version(described: &str) -> Option<&str> {
    let line = described.lines().find(|line| line.contains("metadata.version"))?;
    line.split_once("FinalizedVersionLevel:")?.1.split_whitespace().next()
}

fn describe_refusal(host: &str, release: KafkaRelease, reason: String) -> Failure {
    Failure::failed(format!("metadata.version was not raised to {release} through {host}"))
        .why(reason)
        .next("every broker and controller must run, with that release; then run the same command again")
        .next("remove a broker that has left for good with `kafka-cluster.sh unregister --id ID`")
}

/// The controllers may lose their leader between the upgrade and the check of its result.
fn describe_unconfirmed_upgrade(host: &str, release: KafkaRelease, described: String) -> Failure {
    Failure::failed(format!("Kafka has accepted metadata.version {release}, but does not show it through {host} yet"))
        .why(described)
        .next("run the same command again")
}

impl ControllerHost<'_> {
    /// Raises `metadata.version` to that of `release`, with Kafka's own tool.
    pub async fn raise_metadata_version(&self, release: KafkaRelease) -> Result<(), Failure> {
        let (protocol, client) = client_settings_among_controllers(&self.read_kafka_file().await?)
            .map_err(|error| describe_refusal(self.host(), release, error.to_string()))?;
        let client = client.with("security.protocol", protocol);
        let java_home = self.find_release().await?.java?.home;
        let flag = if release.is_4() { "--release-version" } else { "--metadata" };

        let deadline = Instant::now() + FEATURE_UPGRADE_TIMEOUT;
        let mut last_upgrade: Option<FeaturesToolRun> = None;
        loop {
            let described = self.run_features_tool(&java_home, &client, shell_command!("describe")).await?.output;
            if find_metadata_version(&described).is_some_and(|version| version.starts_with(&format!("{release}-"))) {
                return Ok(());
            }

            if let Some(upgrade) = last_upgrade
                && Instant::now() > deadline
            {
                if upgrade.has_succeeded {
                    return Err(describe_unconfirmed_upgrade(self.host(), release, described));
                }
                return Err(describe_refusal(self.host(), release, upgrade.output));
            }

            let upgrade = self
                .run_features_tool(&java_home, &client, shell_command!("upgrade {} {}", flag, release.to_string()))
                .await?;
            if !upgrade.has_succeeded {
                sleep(POLL_INTERVAL).await;
            }
            last_upgrade = Some(upgrade);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_finalized_level_counts_and_not_the_supported_one() {
        let line = "Feature: metadata.version\tSupportedMinVersion: 3.3-IV3\tSupportedMaxVersion: 4.4-IV0\tFinalizedVersionLevel: 3.9-IV0\tEpoch: 9";
        assert_eq!([line, "Timed out"].map(find_metadata_version), [Some("3.9-IV0"), None]);
    }
}
