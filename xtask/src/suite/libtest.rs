//! Parses the output of a test program.

/// The verdict about a test.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum TestVerdict {
    /// It passed.
    Passed,
    /// It failed.
    Failed,
    /// The test has an `ignore` attribute, perhaps with a reason.
    Ignored(String),
}

/// A test that has ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct FinishedTest {
    /// Its path within the program.
    pub(crate) name: String,
    /// The verdict about the test.
    pub(crate) verdict: TestVerdict,
    /// What it printed.
    pub(crate) output: String,
}

/// The output of one or more runs, one after the other.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct LibtestOutput {
    /// The number of announced tests.
    pub(crate) announced: usize,
    /// The number of passed tests, according to the program's own summary.
    pub(crate) passed: usize,
    /// The tests that ended.
    pub(crate) finished: Vec<FinishedTest>,
}

/// Parses the plain format, as printed with `--show-output`.
pub(crate) fn parse(stdout: &str) -> LibtestOutput {
    let mut printed = LibtestOutput::default();
    // The index of the test that the following output belongs to.
    let mut showing = None;
    for line in stdout.lines() {
        if let Some(count) = announcement(line) {
            printed.announced += count;
            showing = None;
        } else if let Some(name) = line.strip_prefix("---- ").and_then(|rest| rest.strip_suffix(" stdout ----")) {
            showing = printed.finished.iter().rposition(|test| test.name == name);
        } else if let Some(result) = line.strip_prefix("test result: ") {
            printed.passed += passed(result).unwrap_or(0);
            showing = None;
        } else if matches!(line, "successes:" | "failures:") {
            showing = None;
        } else if let Some(test) = showing.and_then(|index| printed.finished.get_mut(index)) {
            test.output.push_str(line);
            test.output.push('\n');
        } else if let Some(test) = result(line) {
            printed.finished.push(test);
        }
    }
    for test in &mut printed.finished {
        test.output.truncate(test.output.trim_end().len());
    }
    printed
}

/// Parses the output of `--list --format terse`.
pub(crate) fn parse_list(stdout: &str) -> Vec<String> {
    stdout.lines().filter_map(|line| line.strip_suffix(": test")).map(str::to_owned).collect()
}

/// Parses, for example, `running 7 tests`.
fn announcement(line: &str) -> Option<usize> {
    let (count, what) = line.strip_prefix("running ")?.split_once(' ')?;
    matches!(what, "test" | "tests").then(|| count.parse().ok())?
}

/// Parses, for example, `ok. 7 passed; ...`.
fn passed(result: &str) -> Option<usize> {
    result.split_once(". ")?.1.split_once(" passed; ")?.0.parse().ok()
}

/// Parses, for example, `test a::b ... ok`, without suffixes that attributes add to the name (` - should panic`, ` -
/// compile`).
fn result(line: &str) -> Option<FinishedTest> {
    let (name, end) = line.strip_prefix("test ")?.rsplit_once(" ... ")?;
    let verdict = match end {
        "ok" => TestVerdict::Passed,
        "FAILED" => TestVerdict::Failed,
        _ => TestVerdict::Ignored(end.strip_prefix("ignored")?.trim_start_matches(", ").to_owned()),
    };
    let added = [" - should panic", " - compile fail", " - compile"];
    let name = added.iter().find_map(|added| name.strip_suffix(added)).unwrap_or(name);
    Some(FinishedTest { name: name.to_owned(), verdict, output: String::new() })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn finished(name: &str, verdict: TestVerdict, output: &str) -> FinishedTest {
        FinishedTest { name: name.to_owned(), verdict, output: output.to_owned() }
    }

    #[test]
    fn a_run_with_every_verdict() {
        let stdout = "
running 5 tests
test a::passes ... ok
test a::panics - should panic ... ok
test b::fails ... FAILED
test b::is_left_out ... ignored
test b::is_left_out_too ... ignored, needs a moon

successes:

---- a::passes stdout ----
contract case passes: not run, the store is read-only
second line, of test b::fails ... ok


successes:
    a::passes
    a::panics

failures:

---- b::fails stdout ----

thread 'b::fails' panicked at src/lib.rs:1:1:
no

failures:
    b::fails

test result: FAILED. 2 passed; 1 failed; 2 ignored; 0 measured; 0 filtered out; finished in 0.10s
";
        let expected = vec![
            finished(
                "a::passes",
                TestVerdict::Passed,
                "contract case passes: not run, the store is read-only\nsecond line, of test b::fails ... ok",
            ),
            finished("a::panics", TestVerdict::Passed, ""),
            finished("b::fails", TestVerdict::Failed, "\nthread 'b::fails' panicked at src/lib.rs:1:1:\nno"),
            finished("b::is_left_out", TestVerdict::Ignored(String::new()), ""),
            finished("b::is_left_out_too", TestVerdict::Ignored("needs a moon".to_owned()), ""),
        ];
        assert_eq!(parse(stdout), LibtestOutput { announced: 5, passed: 2, finished: expected });
    }

    #[test]
    fn runs_one_after_the_other_add_up_and_an_aborted_one_shows() {
        let stdout = "
running 1 test
test fencing/src/lib.rs - (line 9) ... ok

test result: ok. 1 passed; 0 failed; 0 ignored; 0 measured; 0 filtered out; finished in 0.00s


running 3 tests
test migration/src/lib.rs - (line 11) - compile ... ok
";
        let expected = vec![
            finished("fencing/src/lib.rs - (line 9)", TestVerdict::Passed, ""),
            finished("migration/src/lib.rs - (line 11)", TestVerdict::Passed, ""),
        ];
        assert_eq!(parse(stdout), LibtestOutput { announced: 4, passed: 1, finished: expected });
    }

    #[test]
    fn a_list_names_tests_and_no_benchmarks() {
        assert_eq!(
            parse_list("a::b: test\nc: benchmark\nd - should panic: test\n\n2 tests"),
            ["a::b", "d - should panic"]
        );
    }
}
