//! The lists of test classes in `data/`, one for each mode of the brokers.

use std::collections::BTreeMap;

const KRAFT_MODE: &str = include_str!("../../../data/kafka-tests.tsv");
const ZOOKEEPER_MODE: &str = include_str!("../../../data/kafka-tests-zookeeper-mode.tsv");

/// Small classes that test decisions of the controller. They take a few minutes, for CI.
pub(super) const QUICK: [&str; 4] = [
    "kafka.admin.AddPartitionsTest",
    "kafka.server.AlterUserScramCredentialsRequestTest",
    "kafka.server.CreateTopicsRequestTest",
    "kafka.server.DeleteTopicsRequestTest",
];

/// Why a test may fail with our controller.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum TestException {
    /// It can't test a controller that is not one of Kafka's Java objects, or has a cluster that we refuse.
    NotApplicable(&'static str),
    /// It shows a difference that `docs/evidence/duties.md` announces.
    Differs(&'static str),
}

/// The exceptions of a class, by method; `*` stands for every method.
pub(super) type TestExceptions = BTreeMap<&'static str, TestException>;

/// Every class of Kafka's that has tests with brokers in this mode.
pub(super) fn classes(zookeeper_mode: bool) -> BTreeMap<&'static str, TestExceptions> {
    let mut classes: BTreeMap<_, TestExceptions> = BTreeMap::new();
    for line in if zookeeper_mode { ZOOKEEPER_MODE } else { KRAFT_MODE }.lines().skip(1) {
        let mut columns = line.split('\t');
        let mut next = || columns.next().unwrap_or_default();
        let class = next();
        let methods = next();
        let why = next();
        let exception = why.strip_prefix("differs: ").map_or(TestException::NotApplicable(why), TestException::Differs);
        classes.entry(class).or_default().extend(methods.split_whitespace().map(|method| (method, exception)));
    }
    classes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_exception_has_a_reason_and_the_quick_ones_are_among_all() {
        for classes in [false, true].map(classes) {
            assert!(classes.len() > 90);
            let has_reason =
                |(TestException::NotApplicable(why) | TestException::Differs(why)): &TestException| !why.is_empty();
            assert!(classes.values().flat_map(TestExceptions::values).all(has_reason));
            assert!(QUICK.iter().all(|class| classes.contains_key(class)));
        }
    }
}
