//! Reads the report of `describe_process` in `machine/process.sh`.

use launch::{ClassPathEntry, JavaProcess, OutputFile, ProcessContext};

use crate::machine::ScriptOutput;

/// `O_APPEND` on Linux.
const APPEND_FLAG: u32 = 0o2000;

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
