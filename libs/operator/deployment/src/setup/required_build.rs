//! The line `build` of `zk2kraft.toml`: the oldest build that may use the folder. It is the version of all files there that
//! have none of their own.

use control_protocol::ProgramBuild;
use diagnostics::Failure;
use serde::Deserialize;

use super::folder::replace_line;
use super::{FILE_NAME, MigrationFile, MigrationFolder};

/// What every release can read of the file of every other.
#[derive(Deserialize)]
struct FileHeader {
    build: Option<ProgramBuild>,
}

/// The line for this build, with its comment.
pub(super) fn render_build_line(build: &ProgramBuild) -> String {
    format!("build = \"{build}\" # No older zk2kraft may use this folder.\n")
}

/// Refuses the text of a file that a newer build has written, before its other keys could be taken for mistakes.
pub(super) fn refuse_newer_file(text: &str) -> Result<(), Failure> {
    match toml::from_str(text) {
        Ok(FileHeader { build: Some(build) }) => build.refuse_if_newer(FILE_NAME),
        // The full reading reports what is wrong.
        Ok(FileHeader { build: None }) | Err(_) => Ok(()),
    }
}

impl MigrationFolder {
    /// Keeps older builds out of this folder from now on.
    ///
    /// # Errors
    /// The file can't be read or written.
    pub fn require_own_build(&self) -> Result<(), Failure> {
        let own = ProgramBuild::own();
        let Some(file) = self.read()? else { return Ok(()) };
        let line = render_build_line(own);
        let text = match &file.build {
            Some(build) if !own.is_newer_than(build) => return Ok(()),
            Some(_) => replace_line(&self.read_text()?, "build", |_| line.clone()),
            None => replace_line(&self.read_text()?, "zookeeper", |old| format!("{line}{old}")),
        };
        if MigrationFile::parse(&text).ok() != Some(MigrationFile { build: Some(own.clone()), ..file }) {
            return Err(Failure::failed(format!(
                "the controllers are up to date, but {FILE_NAME} could not be edited"
            ))
            .next(format!("make this its first line, then run the same command again: {}", line.trim_end())));
        }
        self.write_page(FILE_NAME, &text)
    }
}

#[cfg(test)]
mod on_files {
    use super::*;
    use crate::setup::example_file;

    fn plant(root: &std::path::Path, build: Option<&str>, more: &str) -> MigrationFolder {
        let folder = MigrationFolder::at(root);
        let file = MigrationFile { build: build.map(|build| build.parse().unwrap()), ..example_file() };
        folder.create(&format!("{more}{}", file.text())).unwrap();
        folder
    }

    #[test]
    fn the_build_is_raised_and_the_rest_of_the_file_stays() {
        for (build, first_line) in [(None, "# Mine.\n"), (Some("0.0.1"), "# Mine.\r\n"), (None, "\u{feff}# Mine.\n")] {
            let root = tempfile::tempdir().unwrap();
            let folder = plant(root.path(), build, first_line);
            folder.require_own_build().unwrap();
            let expected = MigrationFile { build: Some(ProgramBuild::own().clone()), ..example_file() };
            assert_eq!(folder.read().unwrap(), Some(expected));
            assert!(folder.read_text().unwrap().starts_with(first_line));
        }
    }

    #[test]
    fn the_file_of_a_newer_build_is_refused_by_that_name_and_not_for_its_new_keys() {
        let root = tempfile::tempdir().unwrap();
        let refusal = plant(root.path(), Some("99.0.0"), "new_key = 1\n").read().unwrap_err();
        assert_eq!(refusal.details()["needed_build"], "99.0.0");
    }
}
