//! Every batch and record of a metadata log, as JSON.

use std::collections::BTreeMap;
use std::io::Write;
use std::path::{Path, PathBuf};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use control_protocol::explain_store_error;
use data_directory::on_disk::is_torn_end;
use diagnostics::Failure;
use kafka_log::{
    DumpItem, DumpedBatch, DumpedRecord, FileDamage, LogDump, RecordContent, UnknownRecord, UnreadableRecord,
};
use metadata_core::foreign_text::PrintableText;
use metadata_core::record::{FieldValue, NamedFields as RecordFields, RecordKind};
use serde_json::{Map, Value, json};

/// Stands for a secret.
const REDACTED: &str = "[redacted]";

/// The summary of a dump that found no damage.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DumpSummary {
    /// How many batches were written.
    pub batches: u64,
    /// How many records they have.
    pub records: u64,
    /// The files whose last batch is incomplete, because a controller is writing it.
    pub files_being_written: Vec<PathBuf>,
}

#[derive(Default)]
struct DumpCounts {
    batches: u64,
    records: u64,
    /// Records of known types that can't be decoded.
    unreadable: u64,
    /// Records of a newer Kafka, by type.
    unknown: BTreeMap<UnknownRecord, u64>,
}

impl DumpCounts {
    fn add_record(&mut self, record: &DumpedRecord) {
        self.records += 1;
        match &record.content {
            Ok(_) => {}
            Err(UnreadableRecord::Unknown(unknown)) => *self.unknown.entry(*unknown).or_default() += 1,
            Err(UnreadableRecord::Damaged(_)) => self.unreadable += 1,
        }
    }
}

/// Writes a line for each batch and each record of a data directory, or of one of its files. `is_held` says that a
/// controller runs there, so that an incomplete last batch is not damage. It blocks.
///
/// # Errors
/// The path can't be read; or, after all lines are written, the log is damaged or has records of a newer Kafka.
pub fn dump_log(path: &Path, show_secrets: bool, is_held: bool, out: &mut impl Write) -> Result<DumpSummary, Failure> {
    let mut files_being_written = Vec::new();
    let mut counts = DumpCounts::default();
    let mut damage = Vec::new();
    let mut write_line = |line: Value| {
        // The reader may be gone, and the counts are useful even then.
        drop(writeln!(out, "{}", PrintableText(line)));
    };

    let items = LogDump::open(path).map_err(|error| {
        explain_store_error(error).next("name a data directory, its __cluster_metadata-0, or a file of it")
    })?;
    for item in items {
        let item = item.map_err(|error| explain_store_error(error).next("check the path and its permissions"))?;
        match item {
            DumpItem::Batch(batch) => {
                counts.batches += 1;
                write_line(batch_line(&batch));
                for record in &batch.records {
                    counts.add_record(record);
                    write_line(record_line(record, show_secrets));
                }
            }
            DumpItem::Damage(found) if is_held && is_torn_end(&found) => {
                files_being_written.push(found.file);
            }
            DumpItem::Damage(found) => {
                write_line(damage_line(&found));
                damage.push(found);
            }
        }
    }

    refuse_faults(path, &counts, &damage)?;
    Ok(DumpSummary { batches: counts.batches, records: counts.records, files_being_written })
}

fn refuse_faults(path: &Path, counts: &DumpCounts, damage: &[FileDamage]) -> Result<(), Failure> {
    let DumpCounts { batches, records, unreadable, unknown } = counts;
    let is_damaged = !damage.is_empty() || *unreadable > 0;
    if !is_damaged && unknown.is_empty() {
        return Ok(());
    }
    if *batches == 0 && is_damaged && !could_be_log_path(path) {
        let reasons = damage.iter().map(ToString::to_string);
        return Err(Failure::failed(format!("{} is not a metadata log", path.display()))
            .whys(reasons)
            .next("name a data directory, its __cluster_metadata-0, or a .log or .checkpoint file of it"));
    }

    let what = if is_damaged { "is damaged" } else { "has records of a newer Kafka" };
    let what = format!("{} {what}", path.display());
    let mut failure = if is_damaged { Failure::damaged(what) } else { Failure::failed(what) };
    for found in damage {
        failure = failure.why(found.to_string());
        if is_torn_end(found) {
            failure = failure.next("the end is torn, as after a kill: the controller repairs it at its next start");
        }
    }
    if *unreadable > 0 {
        failure = failure.why(format!("{unreadable} records can't be read: see their lines in the output"));
    }
    if is_damaged {
        failure = failure.next("restore the data directory from a backup, unless only its end is torn");
    }
    for (which, count) in unknown {
        failure = failure.why(format!("unknown {which}: {count} of them"));
    }
    if !unknown.is_empty() {
        failure = failure.next("this program does not know these records: read this log with the Kafka that wrote it");
    }

    let damage: Vec<_> = damage.iter().map(damage_line).collect();
    let unknown: Vec<_> = unknown.iter().map(|(which, count)| unknown_kind(*which, Some(*count))).collect();
    Err(failure.field("batches", batches).field("records", records).field("damage", damage).field("unknown", unknown))
}

/// Whether a path without any readable batch can still be a damaged log. That is so for a directory, in which only log
/// files are read, and for a file with the extension of a segment or a snapshot.
fn could_be_log_path(path: &Path) -> bool {
    let is_log_extension = |extension: &std::ffi::OsStr| extension == "log" || extension == "checkpoint";
    path.is_dir() || path.extension().is_some_and(is_log_extension)
}

/// An unknown kind of record, by Kafka's numbers, and how many there are.
fn unknown_kind(unknown: UnknownRecord, count: Option<u64>) -> Value {
    let mut kind = match unknown {
        UnknownRecord::Metadata(RecordKind { api_key, version }) => json!({"apiKey": api_key, "version": version}),
        UnknownRecord::Control(control_type) => json!({"controlType": control_type}),
    };
    if let Some(count) = count
        && let Some(object) = kind.as_object_mut()
    {
        object.insert("records".to_owned(), count.into());
    }
    kind
}

fn batch_line(batch: &DumpedBatch) -> Value {
    let header = &batch.header;
    json!({
        "item": "batch",
        "file": batch.file.display().to_string(),
        "position": batch.position,
        "size": header.size,
        "baseOffset": header.base_offset.0,
        "lastOffset": header.end_offset().0 - 1,
        "count": header.records,
        "partitionLeaderEpoch": header.epoch.0,
        "isControl": header.control,
        "timestamp": header.timestamp.0,
        "crc": header.crc,
    })
}

/// A record as a line of JSON.
fn record_line(record: &DumpedRecord, show_secrets: bool) -> Value {
    let mut line = Map::new();
    line.insert("item".to_owned(), "record".into());
    line.insert("offset".to_owned(), record.offset.0.into());
    line.insert("valueSize".to_owned(), record.value_len.into());
    match &record.content {
        Ok(RecordContent::Metadata(metadata)) => {
            line.insert("type".to_owned(), metadata.record.name().into());
            line.insert("version".to_owned(), metadata.version.into());
            line.insert("data".to_owned(), record_fields(metadata.fields(), show_secrets));
        }
        Ok(RecordContent::Control(control)) => {
            line.insert("type".to_owned(), control.name().into());
            line.insert("version".to_owned(), 0.into());
            line.insert("data".to_owned(), record_fields(control.fields(0), show_secrets));
        }
        Err(error) => {
            line.insert("error".to_owned(), error.to_string().into());
            if let UnreadableRecord::Unknown(unknown) = error {
                line.insert("unknown".to_owned(), unknown_kind(*unknown, None));
            }
        }
    }
    line.into()
}

fn damage_line(damage: &FileDamage) -> Value {
    json!({
        "item": "damage",
        "file": damage.file.display().to_string(),
        "position": damage.position,
        "offset": damage.offset.map(|offset| offset.0),
        "reason": damage.reason,
    })
}

/// The fields of a record as JSON.
pub fn record_fields(fields: RecordFields, show_secrets: bool) -> Value {
    let values = fields.into_iter().map(|(name, field)| (name.to_owned(), field_to_json(field, show_secrets)));
    values.collect::<Map<_, _>>().into()
}

/// A field as JSON: bytes in base64, ids in Kafka's text form.
fn field_to_json(field: FieldValue, show_secrets: bool) -> Value {
    match field {
        FieldValue::Bool(value) => value.into(),
        FieldValue::Int(value) => value.into(),
        // JSON has no NaN and no infinity; their names are better than null.
        FieldValue::Double(value) => match serde_json::Number::from_f64(value) {
            Some(number) => Value::Number(number),
            None => value.to_string().into(),
        },
        FieldValue::Text(value) => value.into(),
        FieldValue::Bytes(value) => STANDARD.encode(value).into(),
        FieldValue::Uuid(value) => value.to_string().into(),
        FieldValue::List(values) => {
            values.into_iter().map(|item| field_to_json(item, show_secrets)).collect::<Vec<_>>().into()
        }
        FieldValue::Struct(values) => record_fields(values, show_secrets),
        FieldValue::Null => Value::Null,
        FieldValue::Secret(secret) => match *secret {
            // That there is no value is not a secret.
            FieldValue::Null => Value::Null,
            secret if show_secrets => field_to_json(secret, true),
            _ => REDACTED.into(),
        },
    }
}

#[cfg(test)]
mod tests {
    use kafka_log::batch::BatchBuilder;
    use metadata_core::id::{KRaftLeaderEpoch, NodeId, Offset, TimestampMs};
    use metadata_core::record::{
        ConfigRecord, LeaderChangeMessage, TopicRecord, UserScramCredentialRecord, VersionedRecord,
    };
    use terminal::wording::FailureText as _;

    use super::*;

    fn metadata(record: impl Into<metadata_core::record::MetadataRecord>) -> DumpedRecord {
        let content = Ok(RecordContent::Metadata(VersionedRecord::new(record, 0)));
        DumpedRecord { offset: Offset(7), value_len: 9, content }
    }

    #[test]
    fn records_have_kafkas_names_and_fields() {
        let topic = TopicRecord {
            name: "orders".into(),
            topic_id: metadata_core::id::TopicId(metadata_core::uuid::Uuid::from_u64_pair(0, 1)),
            ..Default::default()
        };
        let expected = json!({
            "item": "record", "offset": 7, "valueSize": 9, "type": "TOPIC_RECORD", "version": 0,
            "data": {"name": "orders", "topicId": "AAAAAAAAAAAAAAAAAAAAAQ"},
        });
        assert_eq!(record_line(&metadata(topic), false), expected);
        let leader = LeaderChangeMessage { leader_id: NodeId(3000), ..Default::default() };
        let control =
            DumpedRecord { offset: Offset(0), value_len: 1, content: Ok(RecordContent::Control(leader.into())) };
        let line = record_line(&control, false);
        assert_eq!((&line["data"]["leaderId"], &line["version"]), (&3000.into(), &0.into()));
        assert!(line["type"].is_string());
    }

    #[test]
    fn secrets_are_shown_on_demand_alone() {
        let config =
            ConfigRecord { name: "ssl.key.password".into(), value: Some("hunter2".into()), ..Default::default() };
        let gone = ConfigRecord { value: None, ..config.clone() };
        let scram = UserScramCredentialRecord { salt: vec![1, 2, 3], iterations: 4096, ..Default::default() };
        assert_eq!(record_line(&metadata(config.clone()), false)["data"]["value"], "[redacted]");
        assert_eq!(record_line(&metadata(config), true)["data"]["value"], "hunter2");
        assert_eq!(record_line(&metadata(gone), false)["data"]["value"], Value::Null);
        let hidden = record_line(&metadata(scram.clone()), false);
        assert_eq!((&hidden["data"]["salt"], &hidden["data"]["iterations"]), (&"[redacted]".into(), &4096.into()));
        assert_eq!(record_line(&metadata(scram), true)["data"]["salt"], "AQID");
    }

    #[test]
    fn odd_numbers_have_names() {
        assert_eq!(field_to_json(FieldValue::Double(0.5), false), json!(0.5));
        assert_eq!(field_to_json(FieldValue::Double(f64::NAN), false), json!("NaN"));
        assert_eq!(field_to_json(FieldValue::Double(f64::NEG_INFINITY), false), json!("-inf"));
        assert_eq!(
            field_to_json(FieldValue::List(vec![FieldValue::Null, FieldValue::Bool(true)]), false),
            json!([null, true])
        );
    }

    #[test]
    fn a_file_that_is_no_log_is_told_from_a_damaged_one() {
        use diagnostics::ExitStatus;

        let folder = tempfile::tempdir().unwrap();
        let mut log = BatchBuilder::data(TimestampMs(1));
        log.push(&[1, 20, 0, 0]).unwrap();
        let log = log.finish(Offset(0), KRaftLeaderEpoch(1));
        for (name, bytes, exit, says) in [
            (
                "notes.txt",
                &b"this is not a log, but it has enough bytes to look for a batch's head in it"[..],
                ExitStatus::Failed,
                "not a metadata log",
            ),
            ("notes", b"short", ExitStatus::Failed, "not a metadata log"),
            ("00000000000000000000.log", b"short", ExitStatus::Damaged, "is damaged"),
            ("copy-of-a-log", &[log.as_slice(), b"torn"].concat(), ExitStatus::Damaged, "is damaged"),
        ] {
            let path = folder.path().join(name);
            std::fs::write(&path, bytes).unwrap();
            let failure = dump_log(&path, false, false, &mut Vec::new()).unwrap_err();
            assert_eq!(failure.exit(), exit, "{name}");
            assert!(failure.what().contains(says), "{name}: {failure}");
        }
    }

    #[test]
    fn records_of_a_newer_kafka_are_listed_by_number_and_end_in_failure() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("00000000000000000000.log");
        let dumped = |frames: &[&[u8]]| {
            let mut builder = BatchBuilder::data(TimestampMs(1));
            for frame in frames {
                builder.push(frame).unwrap();
            }
            std::fs::write(&file, builder.finish(Offset(0), KRaftLeaderEpoch(1))).unwrap();
            let mut out = Vec::new();
            let failure = dump_log(&file, false, false, &mut out).unwrap_err();
            let lines: Vec<Value> =
                String::from_utf8(out).unwrap().lines().map(|line| serde_json::from_str(line).unwrap()).collect();
            (failure, lines)
        };
        let no_op: &[u8] = &[1, 20, 0, 0];
        let new: &[u8] = &[1, 30, 2, 9, 9];
        let newer: &[u8] = &[1, 20, 7, 0];
        let (failure, lines) = dumped(&[new, no_op, new, newer]);
        assert_eq!(failure.exit(), diagnostics::ExitStatus::Failed, "it is not damaged");
        let expected = json!({
            "item": "record", "offset": 0, "valueSize": 5, "unknown": {"apiKey": 30, "version": 2},
            "error": "unknown record type 30 version 2: a newer Kafka may have written it",
        });
        assert_eq!((&lines[1], &lines[2]["type"]), (&expected, &"NO_OP_RECORD".into()));
        let said = failure.lines().join("\n");
        assert!(said.contains("unknown record type 30 version 2: 2 of them"), "{said}");
        assert!(said.contains("unknown record type 20 version 7: 1 of them"), "{said}");
        let fields = failure.to_object();
        let unknown = json!([
            {"apiKey": 20, "version": 7, "records": 1}, {"apiKey": 30, "version": 2, "records": 2},
        ]);
        assert_eq!((&fields["unknown"], &fields["records"]), (&unknown, &4.into()));

        let (failure, _) = dumped(&[new, &[1, 2, 0]]);
        assert_eq!(failure.exit(), diagnostics::ExitStatus::Damaged, "wrong bytes are damage");
    }

    #[test]
    fn damage_says_where_and_a_torn_end_is_told_from_it() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("00000000000000000000.log");
        let mut frame = Vec::new();
        VersionedRecord::new(TopicRecord::default(), 0).encode(&mut frame).unwrap();
        let mut builder = BatchBuilder::data(TimestampMs(1));
        builder.push(&frame).unwrap();
        let sound = builder.finish(Offset(0), KRaftLeaderEpoch(1));
        let dumped = |bytes: &[u8], held| {
            std::fs::write(&file, bytes).unwrap();
            dump_log(&file, false, held, &mut std::io::sink())
        };
        let whole = dumped(&sound, false).unwrap();
        assert_eq!((whole.batches, whole.records), (1, 1));

        let torn = [&sound[..], &sound[..30]].concat();
        let failure = dumped(&torn, false).unwrap_err();
        assert_eq!(failure.exit(), diagnostics::ExitStatus::Damaged);
        assert!(failure.lines().join("\n").contains("the controller repairs it at its next start"));
        let fields = failure.to_object();
        assert_eq!((&fields["damage"][0]["position"], &fields["batches"]), (&sound.len().into(), &1.into()));
        assert!(dumped(&torn, true).is_ok(), "a process may be writing it");

        let mut flipped = sound.clone();
        flipped[70] ^= 1;
        let failure = dumped(&flipped, true).unwrap_err();
        assert_eq!(failure.exit(), diagnostics::ExitStatus::Damaged, "held or not, this is damage");
        assert!(!failure.lines().join("\n").contains("repairs"));
    }
}
