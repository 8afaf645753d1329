//! Parses the output of a test program, which libtest or libtest-mimic prints.

use std::collections::BTreeMap;

use super::results::TestResult;

/// The output of one or more runs, one after the other.
#[derive(Debug, Default)]
pub(super) struct LibtestOutput {
    /// The number of announced tests.
    pub(super) announced: usize,
    /// The tests that ended, by name.
    pub(super) ended: BTreeMap<String, TestResult>,
}

/// Parses the plain format, as printed with `--show-output`. A test that is marked as ignored gets `if_ignored`.
pub(super) fn parse(stdout: &str, if_ignored: &TestResult) -> LibtestOutput {
    let mut printed = LibtestOutput::default();
    // The last heading, and the test whose output is being shown below it.
    let mut heading = "";
    let mut shown_test = None;
    for line in stdout.lines() {
        if matches!(line, "successes:" | "failures:") || line.starts_with("test result: ") {
            heading = line;
            shown_test = None;
        } else if let Some(name) = line.strip_circumfix("---- ", " ----") {
            shown_test = Some(name.trim_end_matches(" stdout"));
        } else if let Some(name) = shown_test {
            if let Some(TestResult::Failed(output)) = printed.ended.get_mut(name) {
                output.extend([line, "\n"]);
            } else if let Some(reason) = read_skip_reason(name, line) {
                printed.ended.insert(name.to_owned(), TestResult::Skipped(reason));
            }
        } else if heading == "successes:"
            && let Some(name) = line.strip_prefix("    ")
        {
            // A test's own line is lost if another one writes to standard output at that moment.
            printed.ended.entry(name.to_owned()).or_insert(TestResult::Passed);
        } else {
            printed.announced += read_announcement(line).unwrap_or(0);
            printed.ended.extend(read_result(line, if_ignored));
        }
    }
    printed
}

/// Parses, for example, `running 7 tests`.
fn read_announcement(line: &str) -> Option<usize> {
    line.strip_prefix("running ")?.trim_end_matches('s').strip_suffix(" test")?.parse().ok()
}

/// Parses, for example, `test a::b ... ok`, without the suffixes that attributes add to the name.
fn read_result(line: &str, if_ignored: &TestResult) -> Option<(String, TestResult)> {
    let (name, end) = line.strip_prefix("test ")?.split_once(" ... ")?;
    let result = match end {
        "ok" => TestResult::Passed,
        "FAILED" => TestResult::Failed(String::new()),
        _ if end.starts_with("ignored") => if_ignored.clone(),
        _ => return None,
    };
    let suffixes = [" - should panic", " - compile fail", " - compile"];
    let name = suffixes.iter().find_map(|suffix| name.strip_suffix(suffix)).unwrap_or(name);
    Some((name.trim_end().to_owned(), result))
}

/// The reason in `case NAME: not run, REASON`. A line that begins with `contract case NAME` counts only if `test` is
/// the test of that case, because the test of a mutant runs all cases.
fn read_skip_reason(test: &str, line: &str) -> Option<String> {
    let (case, reason) = line.split_once(": not run, ")?;
    if case.starts_with("case ") {
        return Some(reason.to_owned());
    }
    let is_own_case = case.strip_prefix("contract case ") == test.rsplit("::").next();
    if !is_own_case {
        return None;
    }
    Some(format!("this case of the contract does not apply to the store: {reason}"))
}

#[cfg(test)]
mod tests {
    use super::TestResult::{Failed, Passed, Skipped};
    use super::*;

    #[test]
    fn runs_with_every_result_add_up_and_an_aborted_one_shows() {
        let stdout = "
running 6 tests
test a::sync ... ok
test b::panics - should panic ... ok
test c::fails ... FAILED
test d::marked ... ignored, needs a moon
test e::garbled ... noise
test f::mounts ... ok
successes:
---- a::sync stdout ----
contract case sync: not run, it is read-only
test c::fails ... ok
---- b::panics stdout ----
contract case sync: not run, it is read-only
---- f::mounts stdout ----
case disk: not run, no root
successes:
    a::sync
    e::garbled
failures:
---- c::fails stdout ----
case disk: not run, no root
failures:
    c::fails
test result: FAILED. 4 passed; 1 failed; 1 ignored
running 2 tests
test g::lab   ... ok
test h::hangs ... ";
        let expected = [
            ("a::sync", Skipped("this case of the contract does not apply to the store: it is read-only".into())),
            ("b::panics", Passed),
            ("c::fails", Failed("case disk: not run, no root\n".into())),
            ("d::marked", Failed("ignored".into())),
            ("e::garbled", Passed),
            ("f::mounts", Skipped("no root".into())),
            ("g::lab", Passed),
        ];
        let printed = parse(stdout, &Failed("ignored".into()));
        assert_eq!(
            (printed.announced, printed.ended),
            (8, expected.map(|(name, result)| (name.to_owned(), result)).into())
        );
    }
}
