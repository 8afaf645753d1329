//! An archive of Kafka's classes as Java has loaded them (class data sharing, JEP 350). Loading classes is half of what
//! a tool does, and a third of a server's start.

use std::fs::{self, File};
use std::path::{Path, PathBuf};

/// The class archive of a release. The first server that is stopped properly writes it, and every later process uses
/// it. If Java or the jars have changed, Java runs without it.
#[derive(Debug, Clone)]
pub(super) struct ClassArchive(PathBuf);

/// Among all processes that start servers of a release, only one records the archive. The lock disappears with its
/// owner.
#[derive(Debug)]
pub(super) struct ArchiveRecording {
    part: PathBuf,
    archive: PathBuf,
    _lock: File,
}

impl ClassArchive {
    /// The archive is next to the jars, so that it is deleted with them.
    pub(super) fn beside(jars: &[PathBuf]) -> Self {
        Self(jars.first().and_then(|jar| jar.parent()).unwrap_or(Path::new("")).join("classes.jsa"))
    }

    /// The options for Java. If an archive does not fit, Java would print a warning to stdout, where the output of
    /// tools is read.
    pub(super) fn options(&self) -> Vec<String> {
        let mut options =
            ["-XX:+IgnoreUnrecognizedVMOptions", "-Xlog:disable", "-Xlog:all=error:stderr"].map(str::to_owned).to_vec();
        if self.0.exists() {
            options.push(format!("-XX:SharedArchiveFile={}", self.0.display()));
        }
        options
    }

    /// Makes a server that is about to start record its classes; `None` if the archive exists or another process
    /// records it.
    pub(super) fn record(&self) -> Option<ArchiveRecording> {
        let lock = File::create(self.0.with_extension("lock")).ok()?;
        // The previous owner of the lock may have written it.
        if lock.try_lock().is_err() || self.0.exists() {
            return None;
        }
        Some(ArchiveRecording { part: self.0.with_extension("part"), archive: self.0.clone(), _lock: lock })
    }
}

impl ArchiveRecording {
    /// The option for Java.
    pub(super) fn option(&self) -> String {
        format!("-XX:ArchiveClassesAtExit={}", self.part.display())
    }

    /// Keeps the archive, which is complete because the server was stopped properly. Errors are ignored, because
    /// everything works without the archive.
    pub(super) fn keep(self) {
        let _ = fs::rename(&self.part, &self.archive);
    }
}

#[cfg(test)]
mod on_files {
    use super::*;

    #[test]
    fn one_server_records_and_what_it_wrote_is_used_once_it_is_whole() {
        let folder = tempfile::tempdir().unwrap();
        let archive = ClassArchive::beside(&[folder.path().join("a.jar")]);
        let used = |archive: &ClassArchive| archive.options().iter().any(|option| option.contains("SharedArchiveFile"));
        let killed = archive.record().unwrap();
        assert!(archive.record().is_none(), "another one records");
        fs::write(&killed.part, "half").unwrap();
        drop(killed);
        assert!(!used(&archive));
        let stopped = archive.record().unwrap();
        assert!(stopped.option().ends_with(&stopped.part.display().to_string()));
        fs::write(&stopped.part, "whole").unwrap();
        stopped.keep();
        assert!(used(&archive) && archive.record().is_none());
        assert_eq!(fs::read_to_string(&archive.0).unwrap(), "whole");
    }
}
