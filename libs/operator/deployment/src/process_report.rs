//! Reads the report of `describe_process` in `machine/process.sh`.
//!
//! A switch saves the report of the old process in the broker's folder, as `migration/process`. Each line has a name, a
//! space, and a value in base64.

use std::collections::BTreeSet;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use control_protocol::explain_store_error;
use diagnostics::Failure;
use launch::{ClassPathEntry, JavaProcess, OutputFile, ProcessContext};
use metadata_core::stored_format::{FormatVersion, UnreadableData};

use crate::machine::ScriptOutput;

/// `O_APPEND` on Linux.
const APPEND_FLAG: u32 = 0o2000;

/// The version of a saved report. It is the value `format` on the first line, which version 1 leaves out.
const FORMAT: FormatVersion = FormatVersion(1);

/// The values that every whole report has, even if they are empty.
const REQUIRED_VALUES: [&str; 9] = [
    "words",
    "ports",
    "written-files",
    "environ",
    "status",
    "first-ephemeral-port",
    "class-path",
    "java-home",
    "logging-checksum",
];

/// Parses the report of a broker's process in ZooKeeper mode, which is saved in the folder `copies` unless that process
/// still runs.
///
/// # Errors
/// It is incomplete, damaged, or of a newer format.
pub fn parse_old_process(report: &[u8], copies: &str) -> Result<JavaProcess, Failure> {
    let text = String::from_utf8_lossy(report);
    check_whole(&text).map_err(|why| {
        let step = format!(
            "if the broker has just stopped, run the same command again. Otherwise delete {copies}/process; a rollback then \
             works without trying the old launch first"
        );
        explain_store_error(why.at(format!("the report of the broker's old process ({copies}/process)")))
            .next(why.choose_step(step))
    })?;
    Ok(parse_process(&ScriptOutput::of_lines(text.lines())))
}

fn check_whole(text: &str) -> Result<(), UnreadableData> {
    let mut names = BTreeSet::new();
    for (number, line) in (1..).zip(text.lines()) {
        // A value may be a password, so only the number of its line is shown.
        let damage = || UnreadableData::damaged(format!("line {number} is not a name and a value"));
        let (name, encoded) = line.split_once(' ').ok_or_else(damage)?;
        let value = STANDARD.decode(encoded).map_err(|_| damage())?;
        if name == "format" {
            FORMAT.check_text(String::from_utf8_lossy(&value).trim())?;
        }
        names.insert(name);
    }
    match REQUIRED_VALUES.into_iter().find(|name| !names.contains(name)) {
        Some(name) => Err(UnreadableData::damaged(format!("it lacks `{name}`"))),
        None => Ok(()),
    }
}

/// Parses a report. A field that the report lacks is left empty.
pub(crate) fn parse_process(report: &ScriptOutput) -> JavaProcess {
    let parse_entry = |line: &str| {
        line.split_once('\t')
            .map(|(written, path)| ClassPathEntry { written: written.to_owned(), path: path.to_owned() })
    };
    let appends = u32::from_str_radix(&report.text("output-flags"), 8).is_ok_and(|flags| flags & APPEND_FLAG != 0);
    let output = if report.has("output") { Some(OutputFile { path: report.text("output"), appends }) } else { None };
    JavaProcess {
        context: ProcessContext::parse(&report.text("environ"), &report.text("status")),
        class_path: report.text("class-path").lines().filter_map(parse_entry).collect(),
        logging_checksum: report.text("logging-checksum"),
        output,
        ports: report.text("ports").lines().filter_map(|port| u16::from_str_radix(port, 16).ok()).collect(),
        first_ephemeral_port: report.text("first-ephemeral-port").parse().unwrap_or(u16::MAX),
        written_files: report.text("written-files").lines().map(str::to_owned).collect(),
        ..JavaProcess::of_command_line(&report.text("words"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_saved_report_is_whole_or_refused() {
        let whole: String =
            REQUIRED_VALUES.map(|name| format!("{name} \n")).concat().replace("words ", "words amF2YQA=");
        assert_eq!(parse_old_process(whole.as_bytes(), "b1:/m").unwrap().words, ["java"]);
        for (text, what) in [
            (String::new(), "is damaged: it lacks `words`"),
            (whole.replace("environ \n", ""), "is damaged: it lacks `environ`"),
            (format!("{whole}output L3Zhc"), "is damaged: line 10"),
            ("format Mg==\n{}".to_owned(), "was written by a newer zk2kraft: format 2"),
        ] {
            let failure = parse_old_process(text.as_bytes(), "b1:/m").err().unwrap();
            assert!(failure.what().contains(&format!("(b1:/m/process) {what}")), "{failure}");
        }
    }
}
