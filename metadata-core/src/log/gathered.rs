//! Divides lists of any length into appends that a log accepts.

use super::RECORDS_PER_BATCH_MAX;
use super::credentials::{CredentialChange, TRANSACTION_RECORDS, isolate_credentials};
use crate::codec::EncodeError;
use crate::error::{Error, ErrorKind};
use crate::record::VersionedRecord;

/// How many records are gathered into one append; records that belong together may exceed it. (Kafka's own soft minimum
/// is 200; larger appends cost nothing here.)
pub const RECORDS_PER_APPEND: usize = 2_000;

/// How many encoded bytes are gathered into one append, as far below the log's limit as [`RECORDS_PER_APPEND`] is.
pub const BYTES_PER_APPEND: usize = 2 << 20;

/// The most encoded bytes of records that belong together: the 8 MiB of Kafka's batches
/// (`KafkaRaftClient.MAX_BATCH_SIZE_BYTES`), less what a batch contains beside its records.
const BYTES_TOGETHER_MAX: usize = 7 << 20;

/// Gathers records into appends, none of which exceeds the log's limits in number or bytes, or both sets and removes
/// SCRAM credentials.
#[derive(Debug, Default)]
pub struct Gathered {
    records: Vec<VersionedRecord>,
    bytes: usize,
    /// How many records, and how many bytes, come before the group that the last record belongs to.
    before: (usize, usize),
    /// The last change of a credential, and how many records there are up to it.
    credentials: Option<(CredentialChange, usize)>,
    scratch: Vec<u8>,
}

impl Gathered {
    /// Records that were decided on together, in as few appends as possible; none if there are no records. Those with SCRAM
    /// credentials are transactions: see [`isolate_credentials`].
    ///
    /// # Errors
    /// `Invalid`: one of them can't be written into any log.
    pub fn in_appends(records: Vec<VersionedRecord>) -> Result<Vec<Vec<VersionedRecord>>, Error> {
        let (mut gathered, mut appends) = (Self::default(), Vec::new());
        for record in records {
            let name = record.record.name();
            let full = gathered.add(record, true).map_err(|error| {
                Error::not_applied(ErrorKind::Invalid, format!("a {name} can't be written into the log"))
                    .with_source(error)
            })?;
            appends.extend(full);
        }
        appends.extend(Some(gathered.take()).filter(|rest| !rest.is_empty()));
        Ok(appends.into_iter().map(isolate_credentials).collect())
    }

    /// Adds a record. Records that no longer fit into the same append are returned, to be appended first.
    ///
    /// A record that `belongs` to the previous one, as a partition does to its topic, is appended together with it, as
    /// long as the whole group fits into one append.
    ///
    /// # Errors
    /// The record can't be written into any log, for example because one of its texts is too long. It is not added.
    pub fn add(&mut self, record: VersionedRecord, belongs: bool) -> Result<Option<Vec<VersionedRecord>>, EncodeError> {
        self.scratch.clear();
        record.encode(&mut self.scratch)?;
        let bytes = self.scratch.len();
        if !belongs {
            self.before = (self.records.len(), self.bytes);
        }
        let is_beyond = |records_max, bytes_max| self.records.len() >= records_max || self.bytes + bytes > bytes_max;
        let (change, earlier) = (CredentialChange::of(&record), self.credentials.map(|(earlier, _)| earlier));
        let reserved = if change.or(earlier).is_some() { TRANSACTION_RECORDS } else { 0 };
        let full = if change.zip(earlier).is_some_and(|(change, earlier)| change != earlier) {
            Some(self.take())
        } else if self.before.0 > 0 && is_beyond(RECORDS_PER_APPEND, BYTES_PER_APPEND) {
            Some(self.take_first(self.before))
        } else if !self.records.is_empty() && is_beyond(RECORDS_PER_BATCH_MAX - reserved, BYTES_TOGETHER_MAX) {
            Some(self.take())
        } else {
            None
        };
        self.bytes += bytes;
        self.records.push(record);
        self.credentials = change.map(|change| (change, self.records.len())).or(self.credentials);
        Ok(full)
    }

    /// The remaining records, to be appended last; empty if there are none.
    pub fn take(&mut self) -> Vec<VersionedRecord> {
        self.take_first((self.records.len(), self.bytes))
    }

    fn take_first(&mut self, (records, bytes): (usize, usize)) -> Vec<VersionedRecord> {
        let rest = self.records.split_off(records.min(self.records.len()));
        self.bytes -= bytes;
        self.before = (0, 0);
        self.credentials =
            self.credentials.filter(|(_, up_to)| *up_to > records).map(|(change, up_to)| (change, up_to - records));
        std::mem::replace(&mut self.records, rest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec::{EncodeReason, STRING_BYTES_MAX};
    use crate::record::ConfigRecord;

    fn record(bytes: usize) -> VersionedRecord {
        VersionedRecord::new(ConfigRecord { value: Some("x".repeat(bytes)), ..Default::default() }, 0)
    }

    #[test]
    fn credentials_are_set_or_removed_in_transactions_of_their_own_that_a_log_accepts() {
        use crate::record::{MetadataRecord, RemoveUserScramCredentialRecord, UserScramCredentialRecord};

        let of = |letter| match letter {
            's' => VersionedRecord::new(UserScramCredentialRecord::default(), 0),
            'r' => VersionedRecord::new(RemoveUserScramCredentialRecord::default(), 0),
            _ => record(1),
        };
        let letter = |it: &VersionedRecord| match it.record {
            MetadataRecord::BeginTransaction(_) => '(',
            MetadataRecord::EndTransaction(_) => ')',
            MetadataRecord::UserScramCredential(_) => 's',
            MetadataRecord::RemoveUserScramCredential(_) => 'r',
            _ => 'c',
        };
        let written = |text: &str| -> Vec<String> {
            let appends = Gathered::in_appends(text.chars().map(of).collect()).unwrap();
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
        let mut gathered = Gathered::default();
        let mut appends = Vec::new();
        for (bytes, belongs) in records {
            appends.extend(gathered.add(record(bytes), belongs).unwrap().map(|append| append.len()));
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
    fn what_no_log_can_hold_is_refused_and_the_rest_stays() {
        let mut gathered = Gathered::default();
        assert_eq!(gathered.add(record(1), false), Ok(None));
        let refused = gathered.add(record(STRING_BYTES_MAX + 1), false).unwrap_err();
        assert_eq!(refused.reason(), EncodeReason::StringTooLong { length: STRING_BYTES_MAX + 1 });
        assert_eq!(gathered.take(), [record(1)]);
    }
}
