//! Reads the reports of `describe_process` and `find_java`.

use diagnostics::Failure;
use launch::{ClassPathEntry, JavaProcess, JavaRuntime, OutputFile, ProcessContext};

use crate::machine::{ScriptOutput, is_shell_safe};
use crate::setup::FILE_NAME;

/// `O_APPEND` on Linux.
const APPEND_FLAG: u32 = 0o2000;

/// Whatever the report lacks is empty.
pub(crate) fn parse_process(report: &ScriptOutput) -> JavaProcess {
    let parse_entry = |line: &str| {
        line.split_once('\t')
            .map(|(written, path)| ClassPathEntry { written: written.to_owned(), path: path.to_owned() })
    };
    let appends = u32::from_str_radix(&report.text("output-flags"), 8).is_ok_and(|it| it & APPEND_FLAG != 0);
    JavaProcess {
        context: ProcessContext::parse(&report.text("environ"), &report.text("status")),
        class_path: report.text("class-path").lines().filter_map(parse_entry).collect(),
        logging_checksum: report.text("logging-checksum"),
        output: report.has("output").then(|| OutputFile { path: report.text("output"), appends }),
        ports: report.text("ports").lines().filter_map(|it| u16::from_str_radix(it, 16).ok()).collect(),
        first_ephemeral_port: report.text("first-ephemeral-port").parse().unwrap_or(u16::MAX),
        written_files: report.text("written-files").lines().map(str::to_owned).collect(),
        ..JavaProcess::of_command_line(&report.text("words"))
    }
}

/// # Errors
/// The machine has no Java for the release.
pub(crate) fn parse_java(report: &ScriptOutput) -> Result<JavaRuntime, Failure> {
    let version = report.text("java-version").parse().map_err(|_| {
        Failure::failed(format!(
            "the new release needs Java {} or later, and none was found {}",
            report.text("java-needed"),
            report.text("java-places")
        ))
        .next(format!("install one beside the present Java, and keep that as the default; if it is not found, name its folder in brokers.java of {FILE_NAME}"))
    })?;
    let home = report.text("java-home");
    // The folder goes into units and scripts.
    if !is_shell_safe(&home, "/._-+@") {
        return Err(Failure::failed(format!(
            "the folder of Java, {home:?}, has other characters than letters, digits and /._-+@"
        ))
        .next(format!("name another one in brokers.java of {FILE_NAME}")));
    }
    Ok(JavaRuntime { home, version, is_the_brokers: report.has("java-is-own") })
}
