//! Where a verb writes its result: a file that only its owner can read, or standard output.

use std::fmt;
use std::io::{self, Write as _};
use std::path::Path;

use diagnostics::Failure;
use kafka_config::private_file::PrivateFile;
use terminal::{Shell, VerbOutcome, VerbResult};

/// Stands for standard output in place of a file.
const STDOUT: &str = "-";

/// A place to write to. It is opened before the work, so that a typo in its path does not cost the operator minutes of
/// work.
pub(super) struct OutputTarget<'a> {
    path: &'a Path,
    /// None for standard output.
    file: Option<PrivateFile>,
}

impl<'a> OutputTarget<'a> {
    /// Opens `to`. An existing file is replaced only by [`Self::write`].
    ///
    /// # Errors
    /// Nothing can be written there; or it is standard output, where `--json` prints its object.
    pub(super) fn begin(to: &'a Path, shell: &Shell) -> Result<Self, Failure> {
        Self::open(to, shell, PrivateFile::begin)
    }

    /// Like [`Self::begin`], for a file that must not exist yet.
    ///
    /// # Errors
    /// As [`Self::begin`], or the file exists.
    pub(super) fn begin_new(to: &'a Path, shell: &Shell) -> Result<Self, Failure> {
        Self::open(to, shell, PrivateFile::begin_new)
    }

    fn open(to: &'a Path, shell: &Shell, begin: fn(&Path) -> io::Result<PrivateFile>) -> Result<Self, Failure> {
        if to != Path::new(STDOUT) {
            let file = begin(to).map_err(|error| {
                let is_invalid_path = error.kind() == io::ErrorKind::InvalidInput;
                let failure = Failure::unwritten(to)(error);
                if is_invalid_path { failure.next("`-` stands for standard output") } else { failure }
            })?;
            return Ok(Self { path: to, file: Some(file) });
        }

        if shell.json() {
            return Err(Failure::usage("standard output can't take both the file and the output of --json")
                .next("name a file in place of `-`, or leave out --json"));
        }
        Ok(Self { path: to, file: None })
    }

    /// Writes `text`. If it goes to standard output, the lines of `outcome` go to stderr.
    ///
    /// # Errors
    /// It can't be written.
    pub(super) fn write(self, text: &str, outcome: VerbOutcome, shell: &Shell) -> VerbResult {
        let Some(file) = self.file else {
            let mut stdout = io::stdout().lock();
            let written = stdout.write_all(text.as_bytes()).and_then(|()| stdout.flush());
            drop(stdout);
            written.map_err(Failure::unwritten(Path::new("standard output")))?;
            for line in outcome.text() {
                shell.note(line);
            }
            return Ok(VerbOutcome::done());
        };
        file.finish(text.as_bytes()).map_err(Failure::unwritten(self.path))?;
        Ok(outcome)
    }
}

/// The place, as the end of a sentence: "in FILE" or "on standard output".
impl fmt::Display for OutputTarget<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.file {
            Some(_) => write!(f, "in {}", self.path.display()),
            None => f.write_str("on standard output"),
        }
    }
}

#[cfg(test)]
mod on_files {
    use diagnostics::ExitStatus;
    use terminal::wording::FailureText as _;

    use super::*;

    #[test]
    fn what_can_not_be_written_is_told_before_the_work_and_leaves_nothing() {
        let folder = tempfile::tempdir().unwrap();
        let there = folder.path().join("there");
        std::fs::write(&there, "x").unwrap();
        let shell = |json| Shell::new("test", json);
        assert_eq!(
            OutputTarget::begin(Path::new(STDOUT), &shell(true)).err().map(|failure| failure.exit()),
            Some(ExitStatus::Usage)
        );
        assert_eq!(OutputTarget::begin(Path::new(STDOUT), &shell(false)).unwrap().to_string(), "on standard output");
        let no_folder = folder.path().join("no/folder");
        let missing = OutputTarget::begin(&no_folder, &shell(true)).err().unwrap();
        assert!(missing.lines().join("\n").contains("next: create its folder"), "{missing}");
        let taken = OutputTarget::begin_new(&there, &shell(true)).err().unwrap();
        assert!(taken.lines().join("\n").contains("next: choose a new file"), "{taken}");
        let device = OutputTarget::begin(Path::new("/dev/null"), &shell(true)).err().unwrap();
        assert!(device.lines().join("\n").contains("next: `-` stands for standard output"), "{device}");
        drop(OutputTarget::begin(&there, &shell(true)).unwrap());
        assert_eq!(std::fs::read_to_string(&there).unwrap(), "x", "nothing was written");
    }
}
