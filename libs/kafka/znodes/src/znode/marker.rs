//! `/migration`: the position of ZooKeeper in the metadata log (Kafka: `MigrationZNode`).
//!
//! It contains Kafka's five keys in Kafka's format, so that a Kafka controller could read the node. Our own keys are
//! beside them, and Kafka ignores them. A node without them was written by Kafka ([`MigrationMarker::chain`] is `None`).

use bytes::Bytes;
pub use fencing::{QuorumIdentity, SyncState};
use metadata_core::id::{KRaftLeaderEpoch, NodeId, Offset, Position, TimestampMs, ZkVersion};
use metadata_core::stored_format::{FormatVersion, USE_NEWER_BUILD};

use super::MalformedData;
use super::json::{JsonObject, ObjectWriter};

/// The content of `/migration`.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct MigrationMarker {
    /// The last controller that wrote the marker; −1 in the initial node.
    pub controller: Option<NodeId>,
    /// That controller's epoch; −1 in the initial node.
    pub controller_epoch: Option<KRaftLeaderEpoch>,
    /// The end of the last batch that is completely in ZooKeeper. The node contains the offset of the batch's last
    /// record (inclusive) and its epoch, or −1 and −1 for [`Position::START`].
    pub position: Position,
    /// Our own keys, which hold the state of the write chain; `None` if Kafka wrote the marker.
    pub chain: Option<ChainState>,
}

/// Our own keys in the marker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChainState {
    /// The log that is projected.
    pub quorum: QuorumIdentity,
    /// The data version that `/controller_epoch` has had since the claim.
    pub epoch_zk_version: ZkVersion,
    /// When the epoch of the controller that wrote the marker began, according to the LeaderChange record in its log;
    /// `None` if that is unknown.
    pub epoch_began: Option<TimestampMs>,
    /// Whether a full sync is in progress.
    pub sync: SyncState,
    /// The end (exclusive) of the batch that is half written, if there is one.
    pub batch_end: Option<Offset>,
    /// How many ops of that batch's plan are in ZooKeeper.
    pub next_op: u32,
    /// Whether that batch's plan contains notifications.
    pub notify: bool,
    /// The version of the planning code that made the plan.
    pub projection: u32,
    /// Whether ZooKeeper was found to have gone back in time, and its settings have not been repaired since.
    pub restored: bool,
    /// Whether a claim found the marker deleted or emptied, and wrote it anew. The znode's creation time then no longer
    /// shows how long the brokers have been without a ZooKeeper-mode controller.
    pub recreated: bool,
}

impl MigrationMarker {
    /// Whether the copy from ZooKeeper into a log is complete, by Kafka's criterion: an offset above 0.
    pub fn copy_is_complete(&self) -> bool {
        self.position.last().is_some_and(|offset| offset.0 > 0)
    }

    /// Decodes the znode's data.
    ///
    /// # Errors
    /// There is no data, or it is not a JSON object, has a version other than 0, lacks a value, has one of the wrong
    /// type, has only some of our keys, or has them in a newer format.
    pub fn decode(data: Option<&[u8]>) -> Result<Self, MalformedData> {
        let data = data.filter(|data| !data.is_empty()).ok_or_else(|| {
            MalformedData::new(
                "there is no data, so the progress of the migration is unknown; if no migration has begun, delete the node",
            )
        })?;
        let json = JsonObject::parse(data)?;
        match json.int("version")? {
            0 => {}
            other => {
                return Err(MalformedData::new(format!(
                    "version {other} is unknown, expected 0: a newer Kafka wrote it, which this library can't continue"
                )));
            }
        }

        let position = match (json.long("kraft_metadata_offset")?, json.int("kraft_metadata_epoch")?) {
            (..0, _) => Position::START,
            (offset, ..0) => {
                return Err(MalformedData::new(format!(
                    "`kraft_metadata_offset` is {offset} and its epoch is missing"
                )));
            }
            (i64::MAX, _) => return Err(MalformedData::new("`kraft_metadata_offset` is out of range")),
            (offset, epoch) => Position::after(Offset(offset), KRaftLeaderEpoch(epoch)),
        };
        let controller = NodeId(json.int("kraft_controller_id")?).known();
        let controller_epoch = match json.int("kraft_controller_epoch")? {
            ..0 => None,
            epoch => Some(KRaftLeaderEpoch(epoch)),
        };
        Ok(Self { controller, controller_epoch, position, chain: ChainState::decode(&json)? })
    }

    /// Encodes the znode's data: Kafka's keys, then ours.
    pub fn encode(&self) -> Bytes {
        let (offset, epoch) = match self.position.last() {
            Some(offset) => (offset.0, self.position.epoch.0),
            None => (-1, -1),
        };
        let json = ObjectWriter::new()
            .int("version", 0)
            .int("kraft_controller_id", self.controller.unwrap_or(NodeId::NONE).0)
            .int("kraft_controller_epoch", self.controller_epoch.map_or(-1, |epoch| epoch.0))
            .int("kraft_metadata_offset", offset)
            .int("kraft_metadata_epoch", epoch);
        match &self.chain {
            Some(chain) => chain.encode(json).finish(),
            None => json.finish(),
        }
    }
}

/// If a marker has any of these keys, one of our controllers wrote it.
const OUR_KEYS: [&str; 8] =
    ["quorum", "epoch_zk_version", "epoch_began", "sync", "batch_end", "next_op", "notify", "projection"];

/// The version of our keys. Kafka's `version` must stay 0, so they have a key of their own, which version 1 leaves out.
const FORMAT: FormatVersion = FormatVersion(1);
const FORMAT_KEY: &str = "zk2kraft_format";

fn read_u32(json: &JsonObject, key: &str) -> Result<u32, MalformedData> {
    let value = json.long(key)?;
    u32::try_from(value).map_err(|_| MalformedData::new(format!("`{key}` {value} is out of range")))
}

impl ChainState {
    fn decode(json: &JsonObject) -> Result<Option<Self>, MalformedData> {
        if json.has(FORMAT_KEY) {
            let checked = FORMAT.check(read_u32(json, FORMAT_KEY)?.into());
            checked.map_err(|why| MalformedData::new(format!("{why}; {USE_NEWER_BUILD}")))?;
        }
        if !OUR_KEYS.iter().any(|key| json.has(key)) {
            return Ok(None);
        }
        let quorum = json.opt_object("quorum")?.ok_or_else(|| MalformedData::new("`quorum` is missing"))?;
        let sync = match json.string("sync")? {
            "copied" => SyncState::Copied,
            "running" => SyncState::Running,
            "overruling" => SyncState::Overruling,
            "done" => SyncState::Done,
            other => return Err(MalformedData::new(format!("`sync` {other:?} is unknown"))),
        };
        let batch_end = json.opt_long("batch_end")?;
        if let Some(end) = batch_end.filter(|end| *end < 0) {
            return Err(MalformedData::new(format!("`batch_end` {end} is out of range")));
        }
        Ok(Some(Self {
            quorum: QuorumIdentity {
                cluster_id: quorum.string("cluster_id")?.to_owned(),
                log_id: quorum.string("log_id")?.to_owned(),
            },
            epoch_zk_version: ZkVersion(json.int("epoch_zk_version")?),
            epoch_began: json.opt_long("epoch_began")?.map(TimestampMs),
            sync,
            batch_end: batch_end.map(Offset),
            next_op: read_u32(json, "next_op")?,
            notify: json.bool("notify")?,
            projection: read_u32(json, "projection")?,
            restored: json.has("restored") && json.bool("restored")?,
            recreated: json.has("recreated") && json.bool("recreated")?,
        }))
    }

    fn encode(&self, json: ObjectWriter) -> ObjectWriter {
        let quorum =
            ObjectWriter::new().string("cluster_id", &self.quorum.cluster_id).string("log_id", &self.quorum.log_id);
        let sync = match self.sync {
            SyncState::Copied => "copied",
            SyncState::Running => "running",
            SyncState::Overruling => "overruling",
            SyncState::Done => "done",
        };

        let json = json.object("quorum", quorum).int("epoch_zk_version", self.epoch_zk_version.0);
        let json = match self.epoch_began {
            Some(began) => json.int("epoch_began", began.0),
            None => json,
        };
        let json = json.string("sync", sync);
        let json = match self.batch_end {
            Some(end) => json.int("batch_end", end.0),
            None => json.null("batch_end"),
        };
        let json = if self.restored { json.bool("restored", true) } else { json };
        let json = if self.recreated { json.bool("recreated", true) } else { json };
        json.int("next_op", self.next_op).bool("notify", self.notify).int("projection", self.projection)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn kafkas_marker_is_read_and_written() {
        let json = r#"{"version":0,"kraft_controller_id":3000,"kraft_controller_epoch":7,"kraft_metadata_offset":1042,"kraft_metadata_epoch":6}"#;
        let marker = MigrationMarker::decode(Some(json.as_bytes())).unwrap();
        assert_eq!(marker.controller, Some(NodeId(3000)));
        assert_eq!(marker.controller_epoch, Some(KRaftLeaderEpoch(7)));
        assert_eq!(marker.position, Position::after(Offset(1042), KRaftLeaderEpoch(6)));
        assert_eq!(marker.chain, None);
        assert!(marker.copy_is_complete());
        assert_eq!(marker.encode(), json);
    }

    #[test]
    fn the_marker_of_a_newer_build_is_not_taken_for_kafkas() {
        let json = r#"{"version":0,"kraft_controller_id":3000,"kraft_controller_epoch":7,"kraft_metadata_offset":1042,"kraft_metadata_epoch":6,"zk2kraft_format":2}"#;
        let error = MigrationMarker::decode(Some(json.as_bytes())).unwrap_err().to_string();
        assert!(error.starts_with("written by a newer zk2kraft: format 2, and this build reads up to 1"), "{error}");
    }

    #[test]
    fn the_first_marker_of_kafka_is_at_the_start() {
        let json = r#"{"version":0,"kraft_controller_id":-1,"kraft_controller_epoch":-1,"kraft_metadata_offset":-1,"kraft_metadata_epoch":-1}"#;
        let marker = MigrationMarker::decode(Some(json.as_bytes())).unwrap();
        assert_eq!(marker, MigrationMarker::default());
        assert!(!marker.copy_is_complete());
        assert_eq!(marker.encode(), json);
    }

    #[test]
    fn an_offset_of_zero_is_no_complete_copy() {
        let marker =
            MigrationMarker { position: Position::after(Offset(0), KRaftLeaderEpoch(1)), ..Default::default() };
        assert!(!marker.copy_is_complete());
        assert_eq!(MigrationMarker::decode(Some(&marker.encode())), Ok(marker));
    }

    #[test]
    fn a_marker_without_data_says_what_to_do() {
        for none in [None, Some("".as_bytes())] {
            assert!(MigrationMarker::decode(none).unwrap_err().to_string().contains("delete the node"));
        }
    }

    #[test]
    fn what_is_wrong_is_said() {
        let kafka =
            r#""kraft_controller_id":1,"kraft_controller_epoch":1,"kraft_metadata_offset":1,"kraft_metadata_epoch":1"#;
        let cases = [
            (r#"{"version":1}"#.to_owned(), "version 1"),
            (r#"{"kraft_controller_id":1}"#.to_owned(), "`version`"),
            (r#"{"version":"0"}"#.to_owned(), "`version`"),
            (
                r#"{"version":0,"kraft_controller_id":1,"kraft_controller_epoch":1,"kraft_metadata_offset":5,"kraft_metadata_epoch":-1}"#
                    .to_owned(),
                "epoch is missing",
            ),
            (format!(r#"{{"version":0,{kafka},"sync":"done"}}"#), "`quorum`"),
            (format!(r#"{{"version":0,{kafka},"quorum":{{"cluster_id":"c","log_id":"l"}},"sync":"maybe"}}"#), "`sync`"),
            (
                format!(
                    r#"{{"version":0,{kafka},"quorum":{{"cluster_id":"c","log_id":"l"}},"sync":"done","epoch_zk_version":1,"batch_end":null,"next_op":-1,"notify":true,"projection":1}}"#
                ),
                "`next_op`",
            ),
        ];
        for (json, reason) in cases {
            let error = MigrationMarker::decode(Some(json.as_bytes())).unwrap_err().to_string();
            assert!(error.contains(reason), "{json}: {error}");
        }
    }

    #[test]
    fn keys_of_others_are_ignored() {
        let json = r#"{"version":0,"kraft_controller_id":1,"kraft_controller_epoch":1,"kraft_metadata_offset":1,"kraft_metadata_epoch":1,"later":{}}"#;
        assert_eq!(MigrationMarker::decode(Some(json.as_bytes())).unwrap().chain, None);
    }

    proptest! {
        #[test]
        fn any_marker_survives_the_round_trip(
            id in proptest::option::of(0..i32::MAX),
            epoch in proptest::option::of(0..i32::MAX),
            last in proptest::option::of((0..i64::MAX, 0..i32::MAX)),
            batch_end in proptest::option::of(0..i64::MAX),
            next_op: u32,
            notify: bool,
            (running, restored, recreated) in any::<(bool, bool, bool)>(),
            projection: u32,
            version: i32,
            began: Option<i64>,
            names: (String, String),
        ) {
            let marker = MigrationMarker {
                controller: id.map(NodeId),
                controller_epoch: epoch.map(KRaftLeaderEpoch),
                position: last.map_or(Position::START, |(o, e)| Position::after(Offset(o), KRaftLeaderEpoch(e))),
                chain: Some(ChainState {
                    quorum: QuorumIdentity { cluster_id: names.0, log_id: names.1 },
                    epoch_zk_version: ZkVersion(version),
                    epoch_began: began.map(TimestampMs),
                    sync: if running { SyncState::Running } else { SyncState::Done },
                    batch_end: batch_end.map(Offset),
                    next_op,
                    notify,
                    projection,
                    restored,
                    recreated,
                }),
            };
            prop_assert_eq!(MigrationMarker::decode(Some(&marker.encode())), Ok(marker));
        }
    }
}
