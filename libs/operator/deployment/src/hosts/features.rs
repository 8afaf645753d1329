//! Reads and raises `metadata.version` and Kafka's other features, with Kafka's own tool.

use std::time::Duration;

use diagnostics::Failure;
use kafka_config::Properties;
use kafka_config::kraft_mode::KafkaRelease;
use kafka_wire::settings::client_settings_among_controllers;
use metadata_core::shell_command;
use rollout::port::FeatureState;
use tokio::time::{Instant, sleep};

use super::ControllerHost;
use super::controller::FeaturesToolRun;

/// Kafka's controllers report the versions that they support only some seconds after their start. Until then their
/// leader refuses an upgrade.
const FEATURE_UPGRADE_TIMEOUT: Duration = Duration::from_secs(45);
const POLL_INTERVAL: Duration = Duration::from_secs(1);

const METADATA_VERSION: &str = "metadata.version";

/// Each feature with its finalized level, in the output of `kafka-features.sh describe`.
fn list_levels(described: &str) -> impl Iterator<Item = (&str, &str)> {
    described.lines().filter_map(|line| {
        let name = line.strip_prefix("Feature:")?.split_whitespace().next()?;
        Some((name, line.split_once("FinalizedVersionLevel:")?.1.split_whitespace().next()?))
    })
}

fn find_metadata_version(described: &str) -> Option<&str> {
    list_levels(described).find(|(name, _)| *name == METADATA_VERSION).map(|(_, level)| level)
}

/// `None` if that output does not have `metadata.version` in a form such as `3.9-IV0`.
fn classify_features(described: &str, release: KafkaRelease) -> Option<FeatureState> {
    let version = find_metadata_version(described)?;
    let major: u32 = version.split_once('.')?.0.parse().ok()?;
    if major >= 4 || version.starts_with(&format!("{release}-")) {
        return Some(FeatureState::Raised);
    }
    let are_others_off = list_levels(described).all(|(name, level)| name == METADATA_VERSION || level == "0");
    Some(if release.is_4() && are_others_off { FeatureState::Reversible } else { FeatureState::Unraised })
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
    /// The Java for Kafka's tool, and the settings with which it logs in as this machine's controller does.
    async fn prepare_features_tool(&self) -> Result<(String, Properties), Failure> {
        let (protocol, client) = client_settings_among_controllers(&self.read_kafka_file().await?)?;
        Ok((self.find_release().await?.java?.home, client.with("security.protocol", protocol)))
    }

    /// Asks Kafka's controllers whether their features are raised.
    pub async fn read_features(&self) -> Result<FeatureState, Failure> {
        let ((java_home, client), release) = tokio::try_join!(self.prepare_features_tool(), self.read_release())?;
        let described = self.run_features_tool(&java_home, &client, shell_command!("describe")).await?.output;
        if let Some(features) = classify_features(&described, release) {
            return Ok(features);
        }
        Err(Failure::failed(format!("kafka-features.sh on {} does not show Kafka's features", self.host()))
            .why(described)
            .next("Kafka's controllers must have a leader; then run the same command again"))
    }

    /// Raises `metadata.version` to that of `release`, with Kafka's own tool.
    pub async fn raise_metadata_version(&self, release: KafkaRelease) -> Result<(), Failure> {
        let (java_home, client) = self.prepare_features_tool().await?;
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

    #[test]
    fn the_way_back_is_open_only_beside_kafka_4_and_with_no_feature_raised() {
        use FeatureState::{Raised, Reversible, Unraised};
        let line = |name, level| {
            format!(
                "Feature: {name}\tSupportedMinVersion: 0\tSupportedMaxVersion: 1\tFinalizedVersionLevel: {level}\tEpoch: 9\n"
            )
        };
        for (release, version, kraft_version, expected) in [
            ("4.4", "3.9-IV0", "0", Some(Reversible)),
            ("4.4", "3.3-IV3", "0", Some(Reversible)),
            ("4.4", "3.9-IV0", "1", Some(Unraised)),
            ("4.4", "4.4-IV0", "1", Some(Raised)),
            ("4.5", "4.4-IV0", "1", Some(Raised)),
            ("3.9", "3.3-IV3", "0", Some(Unraised)),
            ("3.9", "3.9-IV0", "0", Some(Raised)),
            ("4.4", "UNKNOWN 99", "0", None),
        ] {
            let described = line("kraft.version", kraft_version) + &line("metadata.version", version);
            assert_eq!(classify_features(&described, release.parse().unwrap()), expected, "{release} {version}");
        }
        assert_eq!(classify_features("Timed out", KafkaRelease::V3_9), None);
    }
}
