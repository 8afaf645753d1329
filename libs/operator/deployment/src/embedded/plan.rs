//! The files that a broker gets. Pure.
//!
//! The program may stop after any file of a list. So our copies come first on the way to KRaft and go last on the way back, and
//! the next list is planned from what is there.

use std::fmt;
use std::path::PathBuf;

use diagnostics::Failure;
use kafka_config::kraft_mode::allowed_urls_option;
use metadata_core::id::NodeId;
use rollout::broker_file::ConfigFile;

use super::reading::{FoundBroker, KRAFT_COPY, ZOOKEEPER_COPY};
use crate::agent::{AGENT_JAR, JAR};
use crate::meta_properties;

/// What the program is to do with a broker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum BrokerTask {
    /// Stop it, so that its log directories can be checked.
    Stop(NodeId),
    /// Stop it, change its files, and start it.
    Restart(BrokerEdit),
    /// Change its files while it runs.
    Edit(BrokerEdit),
}

/// A change of one broker's files.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BrokerEdit {
    /// The broker.
    pub id: NodeId,
    /// Whether it runs in KRaft mode afterwards.
    pub is_for_kraft_mode: bool,
    /// The files, in the order in which they must change.
    pub files: Vec<FileEdit>,
    /// The options that its Java needs beside its own.
    pub java_options: Vec<String>,
}

/// A file to write, or a file or folder to remove.
#[derive(Clone, PartialEq, Eq)]
pub struct FileEdit {
    /// Where it is on the broker's machine.
    pub path: PathBuf,
    /// Its new content; `None` to remove it.
    pub content: Option<Vec<u8>>,
}

/// Shows only the size, because the content may have passwords.
impl fmt::Debug for FileEdit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.content {
            Some(content) => write!(f, "write {} ({} bytes)", self.path.display(), content.len()),
            None => write!(f, "remove {}", self.path.display()),
        }
    }
}

fn write(path: impl Into<PathBuf>, content: impl Into<Vec<u8>>) -> FileEdit {
    FileEdit { path: path.into(), content: Some(content.into()) }
}

fn remove(path: impl Into<PathBuf>) -> FileEdit {
    FileEdit { path: path.into(), content: None }
}

pub(super) fn plan_kraft_mode(
    found: &FoundBroker<'_>,
    new_file: &ConfigFile,
    metadata_logs: Vec<PathBuf>,
    with_agent: bool,
) -> Result<BrokerEdit, Failure> {
    let mut files = Vec::new();
    let mut java_options = Vec::from_iter(allowed_urls_option(&new_file.parse()?));
    if with_agent {
        let jar = found.copies.join(JAR);
        java_options.push(format!("-javaagent:{}", jar.display()));
        files.push(write(jar, AGENT_JAR));
    }

    if *new_file != found.file {
        // The broker has got its old file back since an earlier switch. The controllers reject it until its copy of the log is gone.
        if found.kraft_copy.is_some() {
            files.extend(metadata_logs.into_iter().map(remove));
        }
        files.push(write(found.copies.join(ZOOKEEPER_COPY), found.file.to_bytes()));
        files.push(write(found.copies.join(KRAFT_COPY), new_file.to_bytes()));
        files.push(write(&found.path, new_file.to_bytes()));
    }
    Ok(BrokerEdit { id: found.id, is_for_kraft_mode: true, files, java_options })
}

pub(super) fn plan_zookeeper_mode(
    found: &FoundBroker<'_>,
    old_file: &ConfigFile,
    metadata_logs: Vec<PathBuf>,
    meta_files: &[(PathBuf, Vec<u8>)],
) -> BrokerEdit {
    let mut files = Vec::from_iter(metadata_logs.into_iter().map(remove));
    files.extend(edit_each(meta_files, |text| meta_properties::derive_for_return(text, meta_files.len(), false)));
    if *old_file != found.file {
        files.push(write(&found.path, old_file.to_bytes()));
    }
    files.push(remove(&found.copies));
    BrokerEdit { id: found.id, is_for_kraft_mode: false, files, java_options: Vec::new() }
}

/// The marks with which an old release refuses to start.
pub(super) fn plan_lock_out(id: NodeId, meta_files: &[(PathBuf, Vec<u8>)]) -> BrokerEdit {
    let files = edit_each(meta_files, meta_properties::convert_to_kraft_mode);
    BrokerEdit { id, is_for_kraft_mode: true, files, java_options: Vec::new() }
}

fn edit_each(files: &[(PathBuf, Vec<u8>)], edit: impl Fn(&str) -> String) -> Vec<FileEdit> {
    let mut edits = Vec::new();
    for (path, bytes) in files {
        let old = String::from_utf8_lossy(bytes);
        let new = edit(&old);
        if new != old {
            edits.push(write(path, new));
        }
    }
    edits
}
