//! Rules for transactions that already hang before the migration. They still hang afterwards, and the migration is then
//! easily blamed for them.

use std::time::Duration;

use diagnostics::Code;
use metadata_core::foreign_text::abbreviate_list;

use crate::remedies::KafkaTools;
use crate::{ClusterFacts, Finding, FindingSubject};

/// A transaction that has been open for longer than this is unusual. It is the default of the producers'
/// `transaction.timeout.ms`.
pub const OPEN_TRANSACTION_AGE: Duration = Duration::from_secs(60);

/// How many partitions or topics the subject of a finding names.
const NAMED_MAX: usize = 3;

pub(super) fn stuck_transactions(facts: &ClusterFacts) -> Vec<Finding> {
    let stuck = &facts.transactions.stuck;
    let Some(((topic, partition), offset)) = stuck.first_key_value() else { return Vec::new() };
    let affected =
        Vec::from_iter(stuck.iter().map(|((topic, number), offset)| format!("{topic}-{number} at offset {offset}")));
    let subject = FindingSubject::Other(abbreviate_list(&affected, NAMED_MAX, affected.len()));
    let cause = "a transaction has been open for over a minute, by its timestamps, so `read_committed` consumers and compaction \
                 stop there. It may be hanging, or just long-running";
    let remedy = format!(
        "check again after `transaction.max.timeout.ms` (15 minutes by default). If the offset is the same, it hangs: abort it \
         as in `{}`, with the tool of Kafka 3.0 or later (docs/guides/troubleshooting.md)",
        KafkaTools::of(facts).abort_transaction(topic, *partition, *offset)
    );
    vec![Finding { affected, ..Finding::new(Code::TransactionOpen, subject, cause, remedy) }]
}

pub(super) fn unread_offsets(facts: &ClusterFacts) -> Vec<Finding> {
    let mut found = Vec::new();
    for (id, reason) in &facts.transactions.unread_brokers {
        let cause = format!("it is not known whether a transaction hangs in the partitions that it leads: {reason}");
        found.push(Finding::new(Code::TransactionsUnknown, *id, cause, "check again when it answers"));
    }
    let affected = Vec::from_iter(facts.transactions.unread_topics.iter().map(ToString::to_string));
    if !affected.is_empty() {
        let subject = FindingSubject::Other(abbreviate_list(&affected, NAMED_MAX, affected.len()));
        let cause = "it is not known whether a transaction hangs there, because the leaders gave no offsets";
        let remedy =
            "let the controllers' user describe these topics, or check again if their leaders have just changed";
        found.push(Finding { affected, ..Finding::new(Code::TransactionsUnknown, subject, cause, remedy) });
    }
    found
}

#[cfg(test)]
mod tests {
    use diagnostics::Code;
    use metadata_core::id::{NodeId, PartitionId};

    use crate::{ClusterFacts, check_all};

    #[test]
    fn every_stuck_partition_is_named_and_so_is_what_was_not_seen() {
        let mut facts = ClusterFacts::default();
        let before = check_all(&facts);
        facts.transactions.stuck = (0..5).map(|number| (("t".into(), PartitionId(number)), 7)).collect();
        facts.transactions.unread_brokers.insert(NodeId(1), "it did not respond".to_owned());
        facts.transactions.unread_topics.insert("secret".into());
        let mut found = check_all(&facts);
        found.retain(|finding| !before.contains(finding));
        assert_eq!(
            Vec::from_iter(found.iter().map(|finding| (finding.code, finding.affected.len()))),
            [(Code::TransactionOpen, 5), (Code::TransactionsUnknown, 0), (Code::TransactionsUnknown, 1)]
        );
    }
}
