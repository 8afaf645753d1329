//! Compares two sets of records, regardless of their order.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::entry::{ComparableRecord, same, same_fields};

/// The comparison of the records that Kafka and we created from the same znodes.
#[derive(Debug, Default)]
pub(super) struct RecordComparison {
    /// Number of records that are identical on both sides.
    pub(super) equal: u64,
    pub(super) differences: Vec<RecordDifference>,
}

/// A single difference: records that differ in two fields have two.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct RecordDifference {
    /// What differs.
    pub(super) what: DifferenceKind,
    pub(super) kafka: Option<ComparableRecord>,
    pub(super) ours: Option<ComparableRecord>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum DifferenceKind {
    /// Our log lacks the record.
    Missing,
    /// Kafka's log lacks the record.
    Extra,
    /// The record versions differ.
    Version,
    /// This field differs, or exists only in one of the versions.
    Field(&'static str),
    /// All fields are equal, but the bytes differ.
    Bytes,
}

impl RecordDifference {
    /// The difference as JSON, with redacted secrets.
    pub(super) fn object(&self) -> Value {
        let what = match self.what {
            DifferenceKind::Missing => "we lack it".to_owned(),
            DifferenceKind::Extra => "Kafka lacks it".to_owned(),
            DifferenceKind::Version => "version".to_owned(),
            DifferenceKind::Field(name) => format!("field {name}"),
            DifferenceKind::Bytes => "bytes".to_owned(),
        };
        let of = |entry: &Option<ComparableRecord>| entry.as_ref().map(ComparableRecord::object);
        json!({"difference": what, "kafka": of(&self.kafka), "ours": of(&self.ours)})
    }
}

/// Compares as multisets: a record that exists twice on one side and once on the other is a difference.
pub(super) fn compare(kafka: &[ComparableRecord], ours: &[ComparableRecord]) -> RecordComparison {
    let mut groups: BTreeMap<String, (Vec<&ComparableRecord>, Vec<&ComparableRecord>)> = BTreeMap::new();
    for entry in kafka {
        groups.entry(entry.identity()).or_default().0.push(entry);
    }
    for entry in ours {
        groups.entry(entry.identity()).or_default().1.push(entry);
    }
    let mut comparison = RecordComparison::default();
    for (kafka, ours) in groups.into_values() {
        comparison.compare_group(kafka, ours);
    }
    comparison
}

impl RecordComparison {
    /// Compares records with the same identity. Equal ones are removed first, so that the number of differences is as
    /// small as possible.
    fn compare_group(&mut self, kafka: Vec<&ComparableRecord>, mut ours: Vec<&ComparableRecord>) {
        let mut rest = Vec::new();
        for entry in kafka {
            match ours.iter().position(|other| differing(entry, other).is_empty()) {
                Some(at) => {
                    ours.remove(at);
                    self.equal += 1;
                }
                None => rest.push(entry),
            }
        }
        let mut ours = ours.into_iter();
        for entry in rest {
            match ours.next() {
                Some(other) => {
                    for what in differing(entry, other) {
                        self.add(what, Some(entry), Some(other));
                    }
                }
                None => self.add(DifferenceKind::Missing, Some(entry), None),
            }
        }
        for other in ours {
            self.add(DifferenceKind::Extra, None, Some(other));
        }
    }

    fn add(&mut self, what: DifferenceKind, kafka: Option<&ComparableRecord>, ours: Option<&ComparableRecord>) {
        self.differences.push(RecordDifference { what, kafka: kafka.cloned(), ours: ours.cloned() });
    }
}

/// All differences between two records.
fn differing(kafka: &ComparableRecord, ours: &ComparableRecord) -> Vec<DifferenceKind> {
    let mut found = Vec::new();
    if kafka.record.version != ours.record.version {
        found.push(DifferenceKind::Version);
    }
    let theirs = kafka.record.fields();
    let own = ours.record.fields();
    if !same_fields(&theirs, &own) {
        for (name, value) in &theirs {
            let other = own.iter().find_map(|(known, value)| (known == name).then_some(value));
            if !other.is_some_and(|other| same(value, other)) {
                found.push(DifferenceKind::Field(name));
            }
        }
        let only_ours = own.iter().filter(|(name, _)| theirs.iter().all(|(known, _)| known != name));
        found.extend(only_ours.map(|(name, _)| DifferenceKind::Field(name)));
    }
    // Fields that are not in the schema only show in the bytes.
    if found.is_empty() && kafka.size != ours.size {
        found.push(DifferenceKind::Bytes);
    }
    found
}

#[cfg(test)]
mod tests {
    use metadata_core::id::{NodeId, PartitionEpoch};
    use metadata_core::record::ClientQuotaRecord;

    use super::super::entry::tests::{acl, entry, partition, topic};
    use super::*;

    fn whats(kafka: &[ComparableRecord], ours: &[ComparableRecord]) -> (u64, Vec<DifferenceKind>) {
        let comparison = compare(kafka, ours);
        (comparison.equal, comparison.differences.iter().map(|difference| difference.what).collect())
    }

    fn log() -> Vec<ComparableRecord> {
        vec![entry(topic("a", 1)), entry(partition(1, 0)), entry(partition(1, 1)), entry(acl("User:a", 1))]
    }

    #[test]
    fn the_same_records_in_another_order_are_the_same() {
        let mut other = log();
        other.reverse();
        assert_eq!(whats(&log(), &other), (4, vec![]));
    }

    #[test]
    fn a_record_that_we_lack_and_one_that_kafka_lacks_are_found() {
        for at in 0..log().len() {
            let mut fewer = log();
            let gone = fewer.remove(at);
            assert_eq!(whats(&log(), &fewer), (3, vec![DifferenceKind::Missing]), "{at}");
            assert_eq!(whats(&fewer, &log()), (3, vec![DifferenceKind::Extra]), "{at}");
            let found = compare(&log(), &fewer).differences;
            assert_eq!((found[0].kafka.as_ref(), found[0].ours.as_ref()), (Some(&gone), None));
        }
    }

    #[test]
    fn a_duplicate_is_found_on_either_side() {
        for at in 0..log().len() {
            let mut more = log();
            more.push(more[at].clone());
            assert_eq!(whats(&more, &log()), (4, vec![DifferenceKind::Missing]), "{at}");
            assert_eq!(whats(&log(), &more), (4, vec![DifferenceKind::Extra]), "{at}");
        }
    }

    #[test]
    fn each_field_that_differs_is_a_difference_of_its_own() {
        let mut changed = partition(1, 0);
        changed.leader = NodeId(2);
        changed.partition_epoch = PartitionEpoch(7);
        let expected = (0, vec![DifferenceKind::Field("leader"), DifferenceKind::Field("partitionEpoch")]);
        assert_eq!(whats(&[entry(partition(1, 0))], &[entry(changed)]), expected);
        // The order of replicas determines the preferred leader.
        let mut reordered = partition(1, 0);
        reordered.replicas.reverse();
        assert_eq!(whats(&[entry(partition(1, 0))], &[entry(reordered)]).1, [DifferenceKind::Field("replicas")]);
    }

    #[test]
    fn another_version_is_found_with_the_fields_that_only_one_has() {
        let mut newer = entry(partition(1, 0));
        newer.record.version = 1;
        assert_eq!(
            whats(&[entry(partition(1, 0))], &[newer.clone()]).1,
            [DifferenceKind::Version, DifferenceKind::Field("directories")]
        );
        assert_eq!(
            whats(&[newer], &[entry(partition(1, 0))]).1,
            [DifferenceKind::Version, DifferenceKind::Field("directories")]
        );
    }

    #[test]
    fn bytes_that_no_field_shows_are_found() {
        let mut longer = entry(topic("a", 1));
        longer.size += 2;
        assert_eq!(whats(&[entry(topic("a", 1))], &[longer]).1, [DifferenceKind::Bytes]);
    }

    #[test]
    fn equal_records_are_matched_before_others() {
        let quota = |value| entry(ClientQuotaRecord { key: "k".into(), value, ..Default::default() });
        let kafka = [quota(1.0), quota(2.0)];
        let ours = [quota(2.0), quota(3.0)];
        let comparison = compare(&kafka, &ours);
        assert_eq!(comparison.equal, 1);
        let first = quota(1.0);
        let last = quota(3.0);
        let expected = RecordDifference { what: DifferenceKind::Field("value"), kafka: Some(first), ours: Some(last) };
        assert_eq!(comparison.differences, [expected]);
    }
}
