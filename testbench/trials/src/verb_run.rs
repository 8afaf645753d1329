//! One run of a verb, whose output is kept in `target/test-output`.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};

use serde_json::Value;

use crate::{Failed, TrialEnd, find_target_folder, repository_root};

/// How many lines from the end of the log a failure shows.
const LINES_SHOWN: usize = 150;

pub(crate) struct VerbRun {
    line: String,
    status: ExitStatus,
    /// Null if the verb has printed none.
    object: Value,
    log: PathBuf,
}

impl VerbRun {
    /// Runs the program with the words of `line`. Its files are named after the test.
    pub(crate) fn record(mut program: Command, line: &str, test: &str) -> Result<Self, Failed> {
        let folder = find_target_folder(Path::new(program.get_program()))?.join("test-output");
        fs::create_dir_all(&folder)?;
        let [json, log] = ["json", "log"].map(|kind| folder.join(format!("{}.{kind}", test.replace("::", "."))));
        program.args(line.split(' ')).arg("--json").current_dir(repository_root());
        let status = program.stdin(Stdio::null()).stdout(File::create(&json)?).stderr(File::create(&log)?).status()?;
        let object = fs::read_to_string(json)?.lines().last().and_then(|last| serde_json::from_str(last).ok());
        Ok(Self { line: line.to_owned(), status, object: object.unwrap_or_default(), log })
    }

    /// Only a machine that can't have containers is excused. A run that did not reach its end has failed.
    pub(crate) fn judge(
        &self,
        exit_code: Option<i32>,
        judge: impl Fn(&Value) -> Option<String>,
    ) -> Result<TrialEnd, Failed> {
        let Self { line, status, object, log } = self;
        if let Some(reason) = object["parts"][0]["no_machines"].as_str() {
            return Ok(TrialEnd::NotRun(reason.to_owned()));
        }
        let complaint = match (exit_code, judge(object)) {
            (Some(code), _) if status.code() != Some(code) => format!("ended with {status}, and {code} was expected"),
            (_, Some(shown)) => return Ok(TrialEnd::Passed(shown)),
            (_, None) => "did not show what this test expects".to_owned(),
        };
        let text = String::from_utf8_lossy(&fs::read(log)?).into_owned();
        let end: Vec<_> = text.lines().skip(text.lines().count().saturating_sub(LINES_SHOWN)).collect();
        Err(format!("{}\n`cargo xtask {line}` {complaint}: see {}", end.join("\n"), log.display()).into())
    }
}
