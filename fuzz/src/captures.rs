//! Reads what was captured from real programs. The README or the script beside each file says how to capture it again.

use std::fs;
use std::path::PathBuf;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use crate::in_repository;

fn read_text(file: &str) -> String {
    fs::read_to_string(in_repository(file)).expect(file)
}

pub(crate) fn read_base64_lines(file: &str) -> Vec<Vec<u8>> {
    read_text(file).lines().map(|line| STANDARD.decode(line).expect(file)).collect()
}

/// The contents of all files with this extension in a folder and below it, in the order of their names.
pub(crate) fn read_files(folder: &str, extension: &str) -> Vec<Vec<u8>> {
    let mut pending = vec![in_repository(folder)];
    let mut files = Vec::<PathBuf>::new();
    while let Some(path) = pending.pop() {
        if path.is_dir() {
            pending.extend(fs::read_dir(path).expect(folder).map(|entry| entry.expect(folder).path()));
        } else if path.extension().is_some_and(|found| found == extension) {
            files.push(path);
        }
    }
    files.sort();
    files.into_iter().map(|file| fs::read(file).expect(folder)).collect()
}

/// A message or record as Kafka has encoded it.
pub(crate) struct GoldenMessage {
    pub(crate) name: String,
    pub(crate) version: i16,
    pub(crate) body: Vec<u8>,
}

/// The rows of a table whose first two columns are a name and a version, and whose last one is hexadecimal.
pub(crate) fn read_golden_messages(file: &str) -> Vec<GoldenMessage> {
    let parse = |line: &str| {
        let mut columns = line.split('\t');
        let name = columns.next()?.to_owned();
        let version = columns.next()?.parse().ok()?;
        let hex = columns.next_back()?;
        let body = (0..hex.len()).step_by(2).map(|at| u8::from_str_radix(hex.get(at..at + 2)?, 16).ok());
        Some(GoldenMessage { name, version, body: body.collect::<Option<_>>()? })
    };
    read_text(file).lines().skip(1).map(|line| parse(line).expect(file)).collect()
}
