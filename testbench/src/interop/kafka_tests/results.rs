//! Reads the results of a class of Kafka's tests, as `java/judge/Results.java` writes them.

use std::collections::BTreeSet;
use std::path::PathBuf;

use diagnostics::Failure;
use serde::Serialize;

use super::classes::{TestException, TestExceptions};

/// The error of tests that access the controller's own Java objects (`StandIn.java`).
const WHITE_BOX: &str = "looks into the controller's own Java objects";

/// The error of tests that have not begun, because the takeover has failed (`Takeover.java`).
const NOT_TAKEN_OVER: &str = "the brokers were not taken over";

/// A test in a class.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(super) struct NamedTest {
    /// The method, and its parameters.
    pub(super) name: String,
    pub(super) reason: String,
}

impl NamedTest {
    fn method(&self) -> &str {
        self.name.split(' ').next().unwrap_or_default()
    }
}

/// The results of a class.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub(super) struct ClassResult {
    pub(super) passed: usize,
    /// The methods with a run that has passed.
    #[serde(skip)]
    passed_methods: BTreeSet<String>,
    /// Number of passed tests that expected another wording.
    pub(super) in_other_words: usize,
    pub(super) failed: Vec<NamedTest>,
    /// Tests that fail because of a difference that operators are told of.
    pub(super) differing: Vec<NamedTest>,
    /// Methods that are listed as differing, although all their runs have passed.
    pub(super) no_longer_differing: Vec<String>,
    /// Tests that can't be applied to our controller.
    pub(super) not_applicable: Vec<NamedTest>,
    /// Number of runs in the other mode, of those without a broker, and of those that Kafka itself skips.
    pub(super) left_out: usize,
    /// How often a leading controller was killed or suspended meanwhile.
    pub(super) disturbances: usize,
    pub(super) seconds: f64,
    /// The file with what the brokers and the controller have logged, if a test has failed.
    pub(super) output: Option<PathBuf>,
}

impl ClassResult {
    /// Parses the lines.
    ///
    /// # Errors
    /// A line is invalid.
    pub(super) fn read(text: &str) -> Result<Self, Failure> {
        let mut result = Self::default();
        for line in text.lines() {
            let columns: Vec<&str> = line.split('\t').collect();
            let &[_, method, run, outcome, millis, reason, wording] = columns.as_slice() else {
                return Err(Failure::failed(format!("an invalid result: {line}")));
            };
            result.seconds += millis.parse::<f64>().unwrap_or_default() / 1000.0;
            let test = || NamedTest { name: format!("{method} {run}").trim().to_owned(), reason: reason.to_owned() };
            match outcome {
                "passed" => {
                    result.passed += 1;
                    result.passed_methods.insert(method.to_owned());
                    result.in_other_words += usize::from(!wording.is_empty());
                }
                "skipped" => result.left_out += 1,
                _ if reason.contains(WHITE_BOX) => result.not_applicable.push(test()),
                _ => result.failed.push(test()),
            }
        }
        Ok(result)
    }

    /// How many tests passed, passed in other words, failed, differ, and are not applicable.
    pub(super) fn counts(&self) -> [usize; 5] {
        [self.passed, self.in_other_words, self.failed.len(), self.differing.len(), self.not_applicable.len()]
    }

    /// Removes failures that have a reason, by the name of their method, and notes the differences that have gone.
    pub(super) fn remove_excepted(&mut self, exceptions: &TestExceptions) {
        for method in &self.passed_methods {
            let is_listed = matches!(exceptions.get(method.as_str()), Some(TestException::Differs(_)));
            let has_failed = self.failed.iter().chain(&self.not_applicable).any(|test| test.method() == method);
            if is_listed && !has_failed {
                self.no_longer_differing.push(method.clone());
            }
        }
        for test in std::mem::take(&mut self.failed) {
            let exception = exceptions.get(test.method()).or(exceptions.get("*")).copied();
            match exception {
                Some(TestException::NotApplicable(why)) => {
                    self.not_applicable.push(NamedTest { reason: why.to_owned(), ..test })
                }
                Some(TestException::Differs(how)) if !test.reason.contains(NOT_TAKEN_OVER) => {
                    // The error shows whether the listed difference is still the cause.
                    let reason = format!("{how}; the error: {}", test.reason);
                    self.differing.push(NamedTest { reason, ..test });
                }
                _ => self.failed.push(test),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LINES: &str = "kafka.T\ttestA\t[1] quorum=zk\tskipped\t0\tZooKeeper mode\t\n\
                         kafka.T\ttestA\t[2] quorum=kraft\tpassed\t1500\t\t\n\
                         kafka.T\ttestB\t[2] quorum=kraft\tpassed\t500\t\texpected <a b c>, found <d e f>\n\
                         kafka.T\ttestC\t[2] quorum=kraft\tfailed\t1000\tjava.lang.AssertionError: 0\t\n\
                         kafka.T\ttestD\t[2] quorum=kraft\tfailed\t0\tjava.lang.X: looks into the controller's own Java objects: Y\t\n";

    #[test]
    fn outcomes_are_counted_and_those_that_no_other_controller_can_have_stand_apart() {
        let mut result = ClassResult::read(LINES).unwrap();
        assert_eq!((result.passed, result.in_other_words, result.left_out, result.seconds), (2, 1, 1, 3.0));
        let names = |tests: &[NamedTest]| tests.iter().map(|test| test.name.clone()).collect::<Vec<_>>();
        assert_eq!(names(&result.failed), ["testC [2] quorum=kraft"]);
        assert_eq!(names(&result.not_applicable), ["testD [2] quorum=kraft"]);
        let mut differs = result.clone();
        differs.remove_excepted(&[("testE", TestException::Differs("another test"))].into());
        assert_eq!(differs, result);
        differs.remove_excepted(&[("*", TestException::Differs("it is sooner"))].into());
        assert_eq!((names(&differs.differing), differs.not_applicable.len()), (names(&result.failed), 1));
        result.remove_excepted(&[("testC", TestException::NotApplicable("it wants a policy in Java"))].into());
        assert!(result.failed.is_empty());
        assert_eq!(result.not_applicable[1].reason, "it wants a policy in Java");
        assert!(ClassResult::read("half a line").is_err());
    }

    #[test]
    fn a_difference_has_gone_only_if_every_run_of_its_method_passes() {
        let lines = format!("{LINES}kafka.T\ttestB\t[3] quorum=other\tfailed\t0\tjava.lang.AssertionError: 1\t\n");
        let mut result = ClassResult::read(&lines).unwrap();
        let listed = ["testA", "testB", "testC", "testD", "testNotRun"];
        result.remove_excepted(&listed.map(|method| (method, TestException::Differs("it is sooner"))).into());
        assert_eq!(result.no_longer_differing, ["testA"]);
        assert_eq!(result.differing[1].reason, "it is sooner; the error: java.lang.AssertionError: 1");
    }

    #[test]
    fn a_failed_takeover_is_not_an_announced_difference() {
        let mut result = ClassResult::read(&format!("kafka.T\ttestA\t\tfailed\t0\t{NOT_TAKEN_OVER}\t\n")).unwrap();
        result.remove_excepted(&[("testA", TestException::Differs("it is sooner"))].into());
        assert_eq!((result.failed.len(), result.differing.len()), (1, 0));
    }
}
