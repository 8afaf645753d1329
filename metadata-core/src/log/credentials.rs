//! Keeps changes of SCRAM credentials apart, so that Kafka's brokers apply them correctly.
//!
//! A broker applies all the batches that it reads at once as one change, and at its start that is the whole log. If
//! such a change removes a user while the broker knows no other user yet, the broker also drops all users that follow
//! it in hash table order (`ScramDelta.apply`). Usually that is every user of the mechanism, so no client can log in.
//!
//! However, when a transaction begins, a broker first applies what it has read so far
//! (`MetadataBatchLoader.loadBatch`). So we write each batch with credentials as a transaction, and never mix setting
//! and removing them in one batch.

use crate::record::{BeginTransactionRecord, EndTransactionRecord, MetadataRecord, VersionedRecord};

/// How many records [`in_transaction`] adds.
pub(super) const TRANSACTION_RECORDS: usize = 2;

/// What a record does to a credential.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum CredentialChange {
    Set,
    Removal,
}

impl CredentialChange {
    pub(super) fn of(record: &VersionedRecord) -> Option<Self> {
        match record.record {
            MetadataRecord::UserScramCredential(_) => Some(Self::Set),
            MetadataRecord::RemoveUserScramCredential(_) => Some(Self::Removal),
            _ => None,
        }
    }
}

/// The records of one append, as a transaction if they change a credential. [`AppendChunker`](super::AppendChunker) leaves room for that.
#[doc(hidden)]
pub fn isolate_credentials(records: Vec<VersionedRecord>) -> Vec<VersionedRecord> {
    if records.iter().any(|record| CredentialChange::of(record).is_some()) {
        in_transaction("SCRAM credentials", records)
    } else {
        records
    }
}

/// Wraps the records of one append in a transaction, which makes brokers apply everything before it first.
#[doc(hidden)]
pub fn in_transaction(name: &str, records: Vec<VersionedRecord>) -> Vec<VersionedRecord> {
    let begin = BeginTransactionRecord { name: Some(name.to_owned()), ..Default::default() };
    let begin = VersionedRecord::new(begin, 0);
    let end = VersionedRecord::new(EndTransactionRecord::default(), 0);
    [begin].into_iter().chain(records).chain([end]).collect()
}
