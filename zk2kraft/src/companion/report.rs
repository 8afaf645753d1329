//! The status of a migration by Kafka's own controllers, for people and for programs.

use diagnostics::Failure;
use serde::Serialize;
use terminal::wording::counted;

use super::directory::KafkaDir;
use super::inspection::inspect_zookeeper;
use super::status::{CompanionStatus, RegistrationPlace, assess};
use crate::cli::ZooKeeperTarget;

/// The status of a migration by Kafka's own controllers.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct CompanionReport {
    /// The stage, what the migration waits for, and what comes next.
    #[serde(flatten)]
    pub standing: CompanionStatus,
    /// The migration state in the log, as Kafka spells it.
    pub migration_state: String,
    /// The cluster's id.
    pub cluster_id: String,
    /// The controller whose directory was read.
    pub node_id: i32,
    /// The path of that directory.
    pub data_dir: String,
    /// Whether a process holds it.
    pub running: bool,
    /// The leader of the quorum, as this controller last knew it.
    pub leader: Option<i32>,
    /// The log's metadata version, once it has one.
    pub metadata_version: Option<String>,
    /// End of the log in this directory (exclusive).
    pub log_end_offset: i64,
    /// How many topics the log has.
    pub topics: u64,
    /// How many partitions the log has.
    pub partitions: u64,
    /// The connect string of the ZooKeeper, if one was named.
    pub zookeeper: Option<String>,
    /// The controller in that ZooKeeper, in words.
    pub governed_by: Option<String>,
    /// The offset in the log up to which ZooKeeper was written (exclusive). Records that ZooKeeper can't hold may
    /// follow.
    pub zookeeper_offset: Option<i64>,
}

impl CompanionReport {
    /// Reads both sides, or the log alone.
    ///
    /// # Errors
    /// One of them can't be read.
    pub async fn read(dir: &KafkaDir, zookeeper: Option<&ZooKeeperTarget>) -> Result<Self, Failure> {
        let log = dir.read(None).await?;
        let side = match zookeeper {
            Some(zookeeper) => Some(inspect_zookeeper(dir, &log.image, zookeeper).await?),
            None => None,
        };
        let governed_by = side.as_ref().and_then(|side| side.controller).map(|(id, epoch)| match epoch {
            Some(_) => format!("KRaft controller {id}"),
            None => format!("broker {id}"),
        });
        Ok(Self {
            standing: assess(&log.image, side.as_ref()),
            migration_state: log.image.zk_migration_state().to_string(),
            cluster_id: dir.cluster_id.clone(),
            node_id: dir.node_id.0,
            data_dir: dir.path.display().to_string(),
            running: dir.is_locked(),
            leader: dir.quorum.leader.map(|id| id.0),
            metadata_version: log.image.features().metadata_version().map(|version| version.to_string()),
            log_end_offset: log.end.end_offset.0,
            topics: log.image.topics().len() as u64,
            partitions: log.image.topics().partition_count() as u64,
            governed_by,
            zookeeper_offset: side.as_ref().map(|side| side.position.end_offset.0),
            zookeeper: side.map(|side| side.connect_string),
        })
    }

    /// The most important lines, which `status --follow` prints whenever they change.
    pub(crate) fn headline(&self) -> Vec<String> {
        let CompanionStatus { stage, brokers, waits_for, next } = &self.standing;
        let mut lines =
            vec![format!("{} (log: {}), by Apache Kafka's own controllers", stage.name(), self.migration_state)];
        for (mode, words) in [
            (RegistrationPlace::ZooKeeper, "in ZooKeeper mode"),
            (RegistrationPlace::Kraft, "in KRaft mode"),
            (RegistrationPlace::Unregistered, "not registered with the controllers"),
            (RegistrationPlace::Absent, "not running"),
        ] {
            let ids: Vec<_> = brokers.iter().filter(|it| it.mode == mode).map(|it| it.id.to_string()).collect();
            if !ids.is_empty() {
                lines.push(format!("  brokers {words}: {}", ids.join(", ")));
            }
        }
        lines.extend(waits_for.iter().map(|reason| format!("  waits: {reason}")));
        lines.extend(next.iter().map(|step| format!("  next: {step}")));
        lines
    }

    /// All lines for people.
    pub fn lines(&self) -> Vec<String> {
        let mut lines = self.headline();
        let runs = if self.running { "runs" } else { "does not run" };
        let leader = self.leader.map_or_else(|| "none".to_owned(), |id| id.to_string());
        lines.push(format!("cluster {}, controller {} {runs}, leader {leader}", self.cluster_id, self.node_id));
        lines.push(format!(
            "log in {} ends at offset {}; {}, {}",
            self.data_dir,
            self.log_end_offset,
            counted(self.topics, "topic"),
            counted(self.partitions, "partition")
        ));
        lines.push(match &self.zookeeper {
            Some(place) => format!(
                "controller in ZooKeeper {place}: {}; written up to offset {}",
                self.governed_by.as_deref().unwrap_or("none"),
                self.zookeeper_offset.unwrap_or_default()
            ),
            None => "add --zookeeper to see which brokers are missing".to_owned(),
        });
        lines
    }
}

#[cfg(test)]
mod tests {
    use metadata_core::image::MetadataImage;

    use super::*;
    use crate::companion::CompanionBroker;

    #[test]
    fn its_fields_stand_in_the_reference() {
        let mut standing = assess(&MetadataImage::empty(), None);
        standing.brokers = vec![CompanionBroker { id: 1, mode: RegistrationPlace::Absent, fenced: false }];
        let report = CompanionReport {
            standing,
            migration_state: "NONE".to_owned(),
            cluster_id: "c".to_owned(),
            node_id: 3000,
            data_dir: "/d".to_owned(),
            running: true,
            leader: Some(3001),
            metadata_version: None,
            log_end_offset: 7,
            topics: 0,
            partitions: 0,
            zookeeper: Some("zk:1".to_owned()),
            governed_by: Some("broker 1".to_owned()),
            zookeeper_offset: Some(0),
        };
        let value = serde_json::to_value(&report).unwrap();
        let fields = value.as_object().unwrap().keys().chain(value["brokers"][0].as_object().unwrap().keys());
        crate::documents::assert_fields_are_documented(fields.map(String::as_str));
        assert_eq!(report.lines()[0], "NOT_MIGRATING (log: NONE), by Apache Kafka's own controllers");
        assert!(report.lines().contains(&"  brokers not running: 1".to_owned()), "{:#?}", report.lines());
    }
}
