//! Compares what Kafka's `DumpLogSegments` and our `dump-log` report about a file, batch by batch, record by record,
//! field by field. It works on their output and runs neither.

use std::collections::{BTreeMap, BTreeSet};

use diagnostics::Failure;
use serde_json::{Map, Value, json};

use super::{KafkaBatch, KafkaDump, KafkaRecord, RecordText, TestedRelease};

/// The record types in a log after a copy of the seed and every kind of change.
pub const TYPES_OF_OURS: [&str; 16] = [
    "ACCESS_CONTROL_ENTRY_RECORD",
    "BEGIN_TRANSACTION_RECORD",
    "CLIENT_QUOTA_RECORD",
    "CONFIG_RECORD",
    "DELEGATION_TOKEN_RECORD",
    "END_TRANSACTION_RECORD",
    "FEATURE_LEVEL_RECORD",
    "PARTITION_CHANGE_RECORD",
    "PARTITION_RECORD",
    "PRODUCER_IDS_RECORD",
    "REMOVE_ACCESS_CONTROL_ENTRY_RECORD",
    "REMOVE_DELEGATION_TOKEN_RECORD",
    "REMOVE_TOPIC_RECORD",
    "TOPIC_RECORD",
    "USER_SCRAM_CREDENTIAL_RECORD",
    "ZK_MIGRATION_STATE_RECORD",
];

/// Fields that Kafka's tool omits if they have these default values, because they are tagged in the schema. Our tool
/// prints every field. The values are in JSON, so that the table is a constant. All releases omit the same fields.
const TAGGED_DEFAULTS: [(&str, &str, &str); 20] = [
    ("REGISTER_BROKER_RECORD", "logDirs", "[]"),
    ("REGISTER_BROKER_RECORD", "cordonedLogDirs", "null"),
    ("PARTITION_RECORD", "leaderRecoveryState", "0"),
    ("PARTITION_RECORD", "eligibleLeaderReplicas", "null"),
    ("PARTITION_RECORD", "lastKnownElr", "null"),
    ("PARTITION_CHANGE_RECORD", "isr", "null"),
    ("PARTITION_CHANGE_RECORD", "leader", "-2"),
    ("PARTITION_CHANGE_RECORD", "replicas", "null"),
    ("PARTITION_CHANGE_RECORD", "removingReplicas", "null"),
    ("PARTITION_CHANGE_RECORD", "addingReplicas", "null"),
    ("PARTITION_CHANGE_RECORD", "leaderRecoveryState", "-1"),
    ("PARTITION_CHANGE_RECORD", "directories", "null"),
    ("PARTITION_CHANGE_RECORD", "eligibleLeaderReplicas", "null"),
    ("PARTITION_CHANGE_RECORD", "lastKnownElr", "null"),
    ("BROKER_REGISTRATION_CHANGE_RECORD", "fenced", "0"),
    ("BROKER_REGISTRATION_CHANGE_RECORD", "inControlledShutdown", "0"),
    ("BROKER_REGISTRATION_CHANGE_RECORD", "logDirs", "[]"),
    ("BROKER_REGISTRATION_CHANGE_RECORD", "cordonedLogDirs", "null"),
    ("BEGIN_TRANSACTION_RECORD", "name", "null"),
    ("ABORT_TRANSACTION_RECORD", "reason", "null"),
];

/// Kafka's two names for each control record: that of the type, which we print, and the one in front of the fields.
const CONTROL_NAMES: [(&str, &str); 5] = [
    ("LEADER_CHANGE", "LeaderChange"),
    ("SNAPSHOT_HEADER", "SnapshotHeader"),
    ("SNAPSHOT_FOOTER", "SnapshotFooter"),
    ("KRAFT_VERSION", "KRaftVersion"),
    ("KRAFT_VOTERS", "KRaftVoters"),
];

/// The control record whose fields Kafka 3.9 does not print.
const WITHOUT_FIELDS: &str = "LEADER_CHANGE";

/// Number of differences to report for each file.
const DIFFERENCES_MAX: usize = 8;

/// Record types that can contain secrets, whose values are never reported.
const SECRET_TYPES: [&str; 2] = ["CONFIG_RECORD", "USER_SCRAM_CREDENTIAL_RECORD"];

/// A tool's output for a file, in a common form.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct DumpSummary {
    /// The batches, in the order of the file.
    pub batches: Vec<BatchSummary>,
    /// Bytes at the end of the file that are not a whole batch.
    pub torn_bytes: u64,
    /// Number of records that were written by a newer Kafka and can't be decoded.
    pub unknown: u64,
}

/// A batch and its records.
#[derive(Debug, Clone, PartialEq)]
pub struct BatchSummary {
    /// The header.
    pub header: Value,
    /// The records, in order.
    pub records: Vec<Value>,
}

impl DumpSummary {
    /// The type and version of each record.
    pub fn kinds(&self) -> impl Iterator<Item = (String, i64)> {
        let records = self.batches.iter().flat_map(|batch| &batch.records);
        records.map(|record| (kind(record).to_owned(), record["version"].as_i64().unwrap_or(-1)))
    }

    /// The number of records of each type.
    pub fn types(&self) -> BTreeMap<String, u64> {
        let mut types = BTreeMap::new();
        for (kind, _) in self.kinds() {
            *types.entry(kind).or_default() += 1;
        }
        types
    }

    /// The total number of records.
    pub fn records(&self) -> u64 {
        self.batches.iter().map(|batch| batch.records.len() as u64).sum()
    }
}

fn kind(record: &Value) -> &str {
    record["type"].as_str().unwrap_or("unknown")
}

/// The summary of what Kafka's tool of this release printed.
///
/// # Errors
/// A record lacks its fields, or a batch has a wrong checksum.
pub fn kafkas(release: TestedRelease, dump: &KafkaDump) -> Result<DumpSummary, Failure> {
    if let Some(batch) = dump.batches.iter().find(|batch| !batch.is_valid) {
        return Err(Failure::failed(format!("Kafka finds the batch at byte {} not valid", batch.position)));
    }
    let batches = dump.batches.iter().map(|batch| {
        let records = batch.records.iter().map(|record| kafkas_record(release, record)).collect::<Result<_, _>>()?;
        Ok(BatchSummary { header: kafkas_header(batch), records })
    });
    Ok(DumpSummary { batches: batches.collect::<Result<_, Failure>>()?, torn_bytes: dump.invalid_bytes, unknown: 0 })
}

fn kafkas_header(batch: &KafkaBatch) -> Value {
    json!({
        "position": batch.position, "size": batch.size, "baseOffset": batch.base_offset,
        "lastOffset": batch.last_offset, "count": batch.count, "partitionLeaderEpoch": batch.epoch,
        "isControl": batch.is_control, "timestamp": batch.timestamp, "crc": batch.crc,
    })
}

fn kafkas_record(release: TestedRelease, record: &KafkaRecord) -> Result<Value, Failure> {
    let said = match &record.text {
        RecordText::Metadata(said) => said.clone(),
        RecordText::Control(name, data) => {
            let known = CONTROL_NAMES.iter().find(|(of_type, of_fields)| name == of_type || name == of_fields);
            let (kind, _) =
                known.ok_or_else(|| Failure::failed(format!("Kafka prints an unknown control record {name}")))?;
            if data.is_none() && !(release == TestedRelease::V3_9 && *kind == WITHOUT_FIELDS) {
                return Err(Failure::failed(format!(
                    "Kafka prints no fields for the control record at offset {}",
                    record.offset
                )));
            }
            json!({"type": kind, "version": 0, "data": data})
        }
    };
    let Value::Object(mut told) = said else {
        return Err(Failure::failed(format!("Kafka prints no fields for the record at offset {}", record.offset)));
    };
    told.insert("offset".to_owned(), record.offset.into());
    told.insert("valueSize".to_owned(), record.value_size.into());
    Ok(told.into())
}

/// The summary of what our `dump-log --json --show-secrets` printed for one file of `file_size` bytes, with the same
/// details as Kafka's tool of this release.
///
/// # Errors
/// A line does not belong to a dump.
pub fn ours(release: TestedRelease, lines: &str, file_size: u64) -> Result<DumpSummary, Failure> {
    let mut told = DumpSummary::default();
    for line in lines.lines() {
        let wrong = || Failure::failed(format!("an invalid line of dump-log: {line}"));
        let Ok(Value::Object(mut fields)) = serde_json::from_str(line) else { return Err(wrong()) };
        match fields.remove("item").as_ref().and_then(Value::as_str) {
            Some("batch") => {
                fields.remove("file");
                told.batches.push(BatchSummary { header: fields.into(), records: Vec::new() });
            }
            Some("record") => {
                told.unknown += u64::from(fields.contains_key("unknown"));
                let record = without_what_kafka_leaves_out(release, fields);
                told.batches.last_mut().ok_or_else(wrong)?.records.push(record);
            }
            Some("damage") => {
                let position = fields.get("position").and_then(Value::as_u64).ok_or_else(wrong)?;
                told.torn_bytes = file_size.saturating_sub(position);
            }
            // The final object of `--json`.
            _ => {}
        }
    }
    Ok(told)
}

fn without_what_kafka_leaves_out(release: TestedRelease, mut record: Map<String, Value>) -> Value {
    let kind = record.get("type").and_then(Value::as_str).unwrap_or_default().to_owned();
    if kind == WITHOUT_FIELDS && release == TestedRelease::V3_9 {
        record.insert("data".to_owned(), Value::Null);
    }
    if let Some(Value::Object(data)) = record.get_mut("data") {
        for (_, field, default) in TAGGED_DEFAULTS.iter().filter(|(of, ..)| *of == kind) {
            let default: Value = serde_json::from_str(default).unwrap_or_default();
            if data.get(*field) == Some(&default) {
                data.remove(*field);
            }
        }
    }
    record.into()
}

/// The first differences between the two; empty if they agree.
pub fn differences(kafkas: &DumpSummary, ours: &DumpSummary) -> Vec<String> {
    let mut found = Vec::new();
    if kafkas.batches.len() != ours.batches.len() {
        found.push(format!("Kafka sees {} batches, we {}", kafkas.batches.len(), ours.batches.len()));
    }
    if kafkas.torn_bytes != ours.torn_bytes {
        let theirs = kafkas.torn_bytes;
        let own = ours.torn_bytes;
        found.push(format!("Kafka sees {theirs} bytes at the end that are not a batch, we {own}"));
    }
    for (theirs, own) in kafkas.batches.iter().zip(&ours.batches) {
        let offset = &theirs.header["baseOffset"];
        found.extend(fields_that_differ(&theirs.header, &own.header, false, &format!("batch at {offset}")));
        if theirs.records.len() != own.records.len() {
            let theirs = theirs.records.len();
            let own = own.records.len();
            found.push(format!("batch at {offset}: Kafka sees {theirs} records, we {own}"));
        }
        for (theirs, own) in theirs.records.iter().zip(&own.records) {
            let secret = [theirs, own].iter().any(|record| SECRET_TYPES.contains(&kind(record)));
            let place = format!("{} at {}", kind(theirs), theirs["offset"]);
            found.extend(fields_that_differ(theirs, own, secret, &place));
        }
        if found.len() > DIFFERENCES_MAX {
            break;
        }
    }
    found.truncate(DIFFERENCES_MAX);
    found
}

/// The fields that differ between two objects; if both have `data`, the fields within it.
fn fields_that_differ(theirs: &Value, own: &Value, secret: bool, place: &str) -> Vec<String> {
    let Some((theirs, own)) = theirs.as_object().zip(own.as_object()) else {
        let what = if secret { "a secret".to_owned() } else { format!("Kafka prints {theirs}, we {own}") };
        return if theirs == own { Vec::new() } else { vec![format!("{place}: {what}")] };
    };
    let names: BTreeSet<&String> = theirs.keys().chain(own.keys()).collect();
    let differing = names.into_iter().filter(|name| theirs.get(*name) != own.get(*name));
    differing
        .flat_map(|name| {
            let [theirs, own] = [theirs, own].map(|object| object.get(name).unwrap_or(&Value::Null));
            if name == "data" && theirs.is_object() && own.is_object() {
                return fields_that_differ(theirs, own, secret, place);
            }
            let hidden = secret && !["offset", "type", "version", "valueSize"].contains(&name.as_str());
            let what = if hidden { "[redacted]".to_owned() } else { format!("Kafka prints {theirs}, we {own}") };
            vec![format!("{place}: {name}: {what}")]
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const HEADER: &str = r#""position":0,"size":90,"baseOffset":0,"lastOffset":1,"count":2,"partitionLeaderEpoch":1,
        "isControl":false,"timestamp":7,"crc":9"#;

    fn kafka(records: Vec<RecordText>) -> KafkaDump {
        let records = (0..).zip(records).map(|(offset, text)| KafkaRecord { offset, value_size: 5, text }).collect();
        let batch = KafkaBatch {
            base_offset: 0,
            last_offset: 1,
            count: 2,
            epoch: 1,
            is_control: false,
            position: 0,
            timestamp: 7,
            size: 90,
            crc: 9,
            is_valid: true,
            records,
        };
        KafkaDump { batches: vec![batch], ..KafkaDump::default() }
    }

    fn own(records: &[Value]) -> String {
        let batch = format!(r#"{{"item":"batch","file":"x.log",{}}}"#, HEADER.replace('\n', ""));
        let records = (0..).zip(records).map(|(offset, record)| {
            let mut record = record.clone();
            record["item"] = "record".into();
            record["offset"] = json!(offset);
            record["valueSize"] = 5.into();
            record.to_string()
        });
        [vec![batch], records.collect(), vec![r#"{"ok":true,"verb":"dump-log"}"#.to_owned()]].concat().join("\n")
    }

    fn compared(release: TestedRelease, theirs: Vec<RecordText>, records: &[Value]) -> Vec<String> {
        differences(&kafkas(release, &kafka(theirs)).unwrap(), &ours(release, &own(records), 90).unwrap())
    }

    fn metadata(kind: &str, data: Value) -> (RecordText, Value) {
        let said = json!({"type": kind, "version": 0, "data": data});
        (RecordText::Metadata(said.clone()), said)
    }

    #[test]
    fn what_kafka_leaves_out_is_no_difference_and_what_it_says_is_compared() {
        let (theirs, _) = metadata("PARTITION_CHANGE_RECORD", json!({"partitionId": 1, "leader": 3}));
        let full = |leader: i32| {
            metadata(
                "PARTITION_CHANGE_RECORD",
                json!({"partitionId": 1, "leader": leader, "isr": null, "leaderRecoveryState": -1, "directories": null}),
            )
            .1
        };
        assert!(compared(TestedRelease::V3_9, vec![theirs.clone()], &[full(3)]).is_empty());
        let told = compared(TestedRelease::V3_9, vec![theirs.clone()], &[full(4)]);
        assert_eq!(told, ["PARTITION_CHANGE_RECORD at 0: leader: Kafka prints 3, we 4"]);
        // A default that Kafka does print, and a value that is not a default, are kept.
        let told = compared(TestedRelease::V4, vec![theirs], &[full(-2)]);
        assert_eq!(told, ["PARTITION_CHANGE_RECORD at 0: leader: Kafka prints 3, we null"]);
    }

    #[test]
    fn a_leader_change_has_fields_in_kafka_4_and_none_in_3_9() {
        let data = json!({"version": 0, "leaderId": 1});
        let ours = json!({"type": "LEADER_CHANGE", "version": 0, "data": data});
        let without = RecordText::Control("LEADER_CHANGE".into(), None);
        let with = RecordText::Control("LeaderChange".into(), Some(data));
        assert!(compared(TestedRelease::V3_9, vec![without.clone()], std::slice::from_ref(&ours)).is_empty());
        assert!(compared(TestedRelease::V4, vec![with], &[ours]).is_empty());
        assert!(kafkas(TestedRelease::V4, &kafka(vec![without])).is_err());
        assert!(kafkas(TestedRelease::V4, &kafka(vec![RecordText::Control("Hello".into(), None)])).is_err());
    }

    #[test]
    fn batches_records_and_torn_ends_are_counted() {
        let (theirs, ours_too) = metadata("NO_OP_RECORD", json!({}));
        let agreed = compared(TestedRelease::V4, vec![theirs.clone()], std::slice::from_ref(&ours_too));
        assert!(agreed.is_empty(), "{agreed:?}");
        let told = compared(TestedRelease::V4, vec![theirs.clone(), theirs.clone()], std::slice::from_ref(&ours_too));
        assert_eq!(told, ["batch at 0: Kafka sees 2 records, we 1"]);

        let mut torn = kafka(vec![theirs]);
        torn.invalid_bytes = 30;
        let damage = r#"{"item":"damage","file":"x.log","position":90,"offset":1,"reason":"cut off"}"#;
        let lines = format!("{}\n{damage}", own(&[ours_too]));
        let kafkas = kafkas(TestedRelease::V4, &torn).unwrap();
        assert!(differences(&kafkas, &ours(TestedRelease::V4, &lines, 120).unwrap()).is_empty());
        let told = differences(&kafkas, &ours(TestedRelease::V4, &lines, 121).unwrap());
        assert_eq!(told, ["Kafka sees 30 bytes at the end that are not a batch, we 31"]);
        torn.batches[0].is_valid = false;
        assert!(super::kafkas(TestedRelease::V4, &torn).is_err());
    }

    #[test]
    fn unknown_records_are_counted_and_secrets_are_not_told() {
        let unknown = json!({"error": "unknown record type 99 version 0", "unknown": {"apiKey": 99, "version": 0}});
        let told = ours(TestedRelease::V4, &own(&[unknown]), 90).unwrap();
        assert_eq!((told.unknown, told.records()), (1, 1));
        assert_eq!(told.types().into_iter().collect::<Vec<_>>(), [("unknown".to_owned(), 1)]);
        let (theirs, _) = metadata("CONFIG_RECORD", json!({"name": "a", "value": "hunter2"}));
        let (_, other) = metadata("CONFIG_RECORD", json!({"name": "a", "value": "hunter3"}));
        assert_eq!(compared(TestedRelease::V4, vec![theirs], &[other]), ["CONFIG_RECORD at 0: value: [redacted]"]);
    }

    #[test]
    fn what_is_no_dump_is_refused() {
        for lines in ["{", "[]", r#"{"item":"record"}"#] {
            assert!(ours(TestedRelease::V4, lines, 0).is_err(), "{lines}");
        }
    }
}
