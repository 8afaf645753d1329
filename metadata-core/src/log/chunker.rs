//! Divides lists of any length into appends that a log accepts.

use super::RECORDS_PER_BATCH_MAX;
use super::credentials::{CredentialChange, TRANSACTION_RECORDS, isolate_credentials};
use crate::codec::EncodeError;
use crate::error::{Error, ErrorKind};
use crate::image::ConfigResourceType;
use crate::record::{MetadataRecord, VersionedRecord};

/// How many records are gathered into one append; records that belong together may exceed it. (Kafka's own soft minimum
/// is 200; larger appends cost nothing here.)
pub(crate) const RECORDS_PER_APPEND: usize = 2_000;

/// How many encoded bytes are gathered into one append. Like `RECORDS_PER_APPEND`, this is far below the log's limit.
pub(crate) const BYTES_PER_APPEND: usize = 2 << 20;

/// The most encoded bytes of records that belong together: the 8 MiB of Kafka's batches
/// (`KafkaRaftClient.MAX_BATCH_SIZE_BYTES`), less what a batch contains beside its records.
const GROUP_BYTES_MAX: usize = 7 << 20;

/// Gathers records into appends. No append exceeds the log's limits on records and bytes, and none both sets and
/// removes SCRAM credentials.
///
/// A leader can die between two appends. So the records that create or delete a topic, and the configs of one resource,
/// stay together, unless they alone are too many for an append.
#[derive(Debug, Default)]
#[doc(hidden)]
pub struct AppendChunker {
    /// Whether appends are filled up to the log's limits, instead of `RECORDS_PER_APPEND` and `BYTES_PER_APPEND`.
    is_packed: bool,
    records: Vec<VersionedRecord>,
    bytes: usize,
    /// The start of the group that the last record belongs to.
    current_group_start: CutPoint,
    /// The last change of a credential, and how many records there are up to it.
    last_credential_change: Option<(CredentialChange, usize)>,
    scratch: Vec<u8>,
}

/// A place in the gathered records, given by how many records and how many bytes come before it.
#[derive(Debug, Clone, Copy, Default)]
struct CutPoint {
    records: usize,
    bytes: usize,
}

impl AppendChunker {
    /// Splits the records of one decision into as few appends as possible; none if there are no records. An append with
    /// SCRAM credentials becomes a transaction: see `isolate_credentials`.
    ///
    /// # Errors
    /// `Invalid`: one of them can't be written into any log.
    pub fn split_into_appends(records: Vec<VersionedRecord>) -> Result<Vec<Vec<VersionedRecord>>, Error> {
        let mut chunker = Self { is_packed: true, ..Self::default() };
        let mut appends = Vec::new();
        for record in records {
            let name = record.record.name();
            let full = chunker.add(record).map_err(|error| {
                Error::not_applied(ErrorKind::Invalid, format!("a {name} can't be written into the log"))
                    .with_source(error)
            })?;
            appends.extend(full);
        }
        let rest = chunker.take();
        if !rest.is_empty() {
            appends.push(rest);
        }
        Ok(appends.into_iter().map(isolate_credentials).collect())
    }

    /// Adds a record. Records that no longer fit into the same append are returned, to be appended first.
    ///
    /// # Errors
    /// The record can't be written into any log, for example because one of its texts is too long. It is not added.
    pub fn add(&mut self, record: VersionedRecord) -> Result<Option<Vec<VersionedRecord>>, EncodeError> {
        self.scratch.clear();
        record.encode(&mut self.scratch)?;
        let bytes = self.scratch.len();
        if !self.records.last().is_some_and(|last| is_same_group(&record.record, &last.record)) {
            self.current_group_start = CutPoint { records: self.records.len(), bytes: self.bytes };
        }

        let would_exceed = |records_max, bytes_max| self.records.len() >= records_max || self.bytes + bytes > bytes_max;
        let change = CredentialChange::of(&record);
        let earlier = self.last_credential_change.map(|(earlier, _)| earlier);
        let reserved = if change.or(earlier).is_some() { TRANSACTION_RECORDS } else { 0 };
        let is_full = would_exceed(RECORDS_PER_BATCH_MAX - reserved, GROUP_BYTES_MAX);
        let has_enough = is_full || (!self.is_packed && would_exceed(RECORDS_PER_APPEND, BYTES_PER_APPEND));
        let mixes_credential_changes = change.is_some() && earlier.is_some() && change != earlier;

        // Prefer to cut before the current group. A group is only split if it alone reaches the log's limits.
        let finished = if mixes_credential_changes {
            Some(self.take())
        } else if self.current_group_start.records > 0 && has_enough {
            Some(self.take_first(self.current_group_start))
        } else if !self.records.is_empty() && is_full {
            Some(self.take())
        } else {
            None
        };

        self.bytes += bytes;
        self.records.push(record);
        self.last_credential_change = change.map(|change| (change, self.records.len())).or(self.last_credential_change);
        Ok(finished)
    }

    /// The remaining records, to be appended last; empty if there are none.
    pub fn take(&mut self) -> Vec<VersionedRecord> {
        self.take_first(CutPoint { records: self.records.len(), bytes: self.bytes })
    }

    /// Removes and returns the first `records` records, which take `bytes` bytes.
    fn take_first(&mut self, CutPoint { records, bytes }: CutPoint) -> Vec<VersionedRecord> {
        let rest = self.records.split_off(records.min(self.records.len()));
        self.bytes -= bytes;
        self.current_group_start = CutPoint::default();
        self.last_credential_change = self
            .last_credential_change
            .filter(|(_, up_to)| *up_to > records)
            .map(|(change, up_to)| (change, up_to - records));
        std::mem::replace(&mut self.records, rest)
    }
}

/// Whether `record` continues the change of a topic or of a resource's configs that `last` is part of.
fn is_same_group(record: &MetadataRecord, last: &MetadataRecord) -> bool {
    use MetadataRecord::{Config, Partition, RemoveTopic, Topic};

    let is_topic = |code| ConfigResourceType::from_code(code) == ConfigResourceType::Topic;
    match (last, record) {
        (Config(last), Config(next)) => {
            last.resource_type == next.resource_type && last.resource_name == next.resource_name
        }
        (Partition(last), Partition(next)) => last.topic_id == next.topic_id,
        (Topic(_), Partition(_)) => true,
        (Config(config), Partition(_)) | (Topic(_) | Partition(_) | RemoveTopic(_), Config(config)) => {
            is_topic(config.resource_type)
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec::{EncodeReason, STRING_BYTES_MAX};
    use crate::id::TopicId;
    use crate::record::{ConfigRecord, PartitionRecord, RemoveTopicRecord, TopicRecord};
    use crate::uuid::Uuid;

    fn config(topic: usize, bytes: usize) -> VersionedRecord {
        let resource_type = ConfigResourceType::Topic.code();
        let resource_name = format!("{topic:06}");
        let value = Some("x".repeat(bytes));
        VersionedRecord::new(ConfigRecord { resource_type, resource_name, value, ..Default::default() }, 0)
    }

    fn record(bytes: usize) -> VersionedRecord {
        config(0, bytes)
    }

    #[test]
    fn credentials_are_set_or_removed_in_transactions_of_their_own_that_a_log_accepts() {
        use crate::record::{RemoveUserScramCredentialRecord, UserScramCredentialRecord};

        let of = |letter| match letter {
            's' => VersionedRecord::new(UserScramCredentialRecord::default(), 0),
            'r' => VersionedRecord::new(RemoveUserScramCredentialRecord::default(), 0),
            _ => record(1),
        };
        let letter = |versioned: &VersionedRecord| match versioned.record {
            MetadataRecord::BeginTransaction(_) => '(',
            MetadataRecord::EndTransaction(_) => ')',
            MetadataRecord::UserScramCredential(_) => 's',
            MetadataRecord::RemoveUserScramCredential(_) => 'r',
            _ => 'c',
        };
        let written = |text: &str| -> Vec<String> {
            let appends = AppendChunker::split_into_appends(text.chars().map(of).collect()).unwrap();
            appends.iter().map(|append| append.iter().map(letter).collect()).collect()
        };
        assert_eq!(written("cc"), ["cc"]);
        assert_eq!(written("r"), ["(r)"]);
        assert_eq!(written("csscrrs"), ["(cssc)", "(rr)", "(s)"]);
        let lengths: Vec<_> = written(&"r".repeat(RECORDS_PER_BATCH_MAX)).iter().map(String::len).collect();
        assert_eq!(lengths, [RECORDS_PER_BATCH_MAX, 4]);
    }

    /// How many records each append gets.
    fn appends(records: impl IntoIterator<Item = (usize, bool)>) -> Vec<usize> {
        let mut gathered = AppendChunker::default();
        let mut appends = Vec::new();
        let mut topic = 0;
        for (bytes, belongs) in records {
            topic += usize::from(!belongs);
            appends.extend(gathered.add(config(topic, bytes)).unwrap().map(|append| append.len()));
        }
        appends.push(gathered.take().len());
        assert_eq!((gathered.take().len(), gathered.bytes), (0, 0));
        appends
    }

    #[test]
    fn a_list_is_cut_by_records_and_by_bytes_and_what_belongs_together_stays_together() {
        let alone = |count, bytes| vec![(bytes, false); count];
        let together = |count, bytes| (0..count).map(move |number| (bytes, number > 0));
        let cases = [
            ("nothing", vec![], vec![0]),
            ("as many as there may be", alone(2_000, 1), vec![2_000]),
            ("one more", alone(2_001, 1), vec![2_000, 1]),
            ("many", alone(10_050, 1), vec![2_000, 2_000, 2_000, 2_000, 2_000, 50]),
            ("large ones", alone(100, 32_000), vec![65, 35]),
            ("what belongs together", together(9_000, 1).collect(), vec![9_000]),
            (
                "that does not fit behind others",
                alone(1_500, 1).into_iter().chain(together(900, 1)).collect(),
                vec![1_500, 900],
            ),
            ("and others behind it", together(2_500, 1).chain(alone(10, 1)).collect(), vec![2_500, 10]),
            ("more than one append holds", together(10_050, 1).collect(), vec![10_000, 50]),
            ("more bytes than one append holds", together(300, 32_000).collect(), vec![229, 71]),
        ];
        for (what, records, expected) in cases {
            assert_eq!(appends(records), expected, "{what}");
        }
    }

    #[test]
    fn a_request_is_cut_only_between_topics() {
        // Neither 3 nor 7 divides the limit.
        for (change, per_append) in [("rcc", 9_999), ("tccpppp", 9_996), ("tppppcc", 9_996), ("ppp", 9_999)] {
            let of_topic = |topic: usize| {
                change.chars().map(move |letter| match letter {
                    'r' => VersionedRecord::new(RemoveTopicRecord::default(), 0),
                    't' => VersionedRecord::new(TopicRecord::default(), 0),
                    'c' => config(topic, 1),
                    _ => {
                        let topic_id = TopicId(Uuid::from_u64_pair(1, topic as u64));
                        VersionedRecord::new(PartitionRecord { topic_id, ..Default::default() }, 0)
                    }
                })
            };
            let records: Vec<_> = (0..10_500 / change.len()).flat_map(of_topic).collect();
            let lengths: Vec<_> = AppendChunker::split_into_appends(records).unwrap().iter().map(Vec::len).collect();
            assert_eq!(lengths, [per_append, 10_500 - per_append], "{change}");
        }
    }

    #[test]
    fn what_no_log_can_hold_is_refused_and_the_rest_stays() {
        let mut gathered = AppendChunker::default();
        assert_eq!(gathered.add(record(1)), Ok(None));
        let refused = gathered.add(record(STRING_BYTES_MAX + 1)).unwrap_err();
        assert_eq!(refused.reason(), EncodeReason::StringTooLong { length: STRING_BYTES_MAX + 1 });
        assert_eq!(gathered.take(), [record(1)]);
    }
}
