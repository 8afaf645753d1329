//! Writes a change into one of the operator's compose files, and takes it back. What the operator has written since is never
//! overwritten.

use std::fs;
use std::io::{self, Write as _};
use std::os::unix::fs::{MetadataExt as _, fchown};
use std::path::{Path, PathBuf};

use diagnostics::Failure;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tempfile::NamedTempFile;

use super::project::StartedProject;
use super::service_change::{ServiceChange, change_files, require_exact_change};

/// It has no `Debug`, because a compose file may have passwords.
#[derive(Serialize, Deserialize)]
pub(super) struct FileEdit {
    pub(super) path: String,
    pub(super) original: String,
    pub(super) converted: String,
    /// A text that the file has for as long as it has the change, whatever else is edited.
    pub(super) mark: String,
}

/// What a file has now.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum FileState {
    Original,
    Converted,
    /// The operator has edited it, and it lacks the change.
    EditedOriginal,
    /// The operator has edited it, and it has the change.
    EditedConverted,
}

impl FileState {
    pub(super) fn has_change(self) -> bool {
        matches!(self, Self::Converted | Self::EditedConverted)
    }
}

fn explain_unreadable(path: &str, error: &io::Error) -> Failure {
    Failure::failed(format!("{path} can't be read"))
        .because(error)
        .next("see that it is readable, and saved as UTF-8, then run the same command again")
}

/// Edits the files of the project in memory, and asks compose whether the result is right. `config` is what it says of the
/// present files.
///
/// # Errors
/// A file can't be read, or could not be replaced. Blocked: it can't be edited safely.
pub(super) async fn plan_edits(
    project: &StartedProject,
    config: &Value,
    changes: &[ServiceChange],
) -> Result<Vec<FileEdit>, Failure> {
    let mut originals = Vec::new();
    for path in &project.files {
        originals.push(fs::read_to_string(path).map_err(|error| explain_unreadable(path, &error))?);
    }
    let files = Vec::from_iter(project.files.iter().map(String::as_str).zip(originals.iter().map(String::as_str)));

    let mut edits = Vec::new();
    let mut drafts = Vec::new();
    let mut draft_paths = project.files.clone();
    for (index, converted) in change_files(&files, changes)?.into_iter().enumerate() {
        let (path, original) = files[index];
        let is_added = |script: &String| converted.contains(script) && !original.contains(script);
        let Some(mark) = changes.iter().map(ServiceChange::name_script).find(is_added) else { continue };
        let (draft, _) = write_draft(Path::new(path), &converted).map_err(Failure::unwritten(Path::new(path)))?;
        draft_paths[index] = draft.path().display().to_string();
        drafts.push(draft);
        edits.push(FileEdit { path: path.to_owned(), original: original.to_owned(), converted, mark });
    }
    require_exact_change(config, &project.spell_out(&draft_paths).read_config().await?, changes)?;
    Ok(edits)
}

/// Writes a file that can take the place of `path`, with the same owner and mode. Returns it, and that place behind any links.
fn write_draft(path: &Path, text: &str) -> io::Result<(NamedTempFile, PathBuf)> {
    let place = if path.exists() { fs::canonicalize(path)? } else { std::path::absolute(path)? };
    let mut draft = NamedTempFile::new_in(place.parent().unwrap_or(&place))?;
    if place.exists() {
        let old = fs::metadata(&place)?;
        fchown(draft.as_file(), Some(old.uid()), Some(old.gid()))?;
        draft.as_file().set_permissions(old.permissions())?;
    }
    draft.write_all(text.as_bytes())?;
    draft.as_file().sync_all()?;
    Ok((draft, place))
}

impl FileEdit {
    /// A missing file counts as empty.
    ///
    /// # Errors
    /// It can't be read.
    pub(super) fn read_state(&self) -> Result<FileState, Failure> {
        let text = match fs::read_to_string(&self.path) {
            Ok(text) => text,
            Err(error) if error.kind() == io::ErrorKind::NotFound => String::new(),
            Err(error) => return Err(explain_unreadable(&self.path, &error)),
        };
        Ok(if text == self.converted {
            FileState::Converted
        } else if text == self.original {
            FileState::Original
        } else if text.contains(&self.mark) {
            FileState::EditedConverted
        } else {
            FileState::EditedOriginal
        })
    }

    /// Whether the change can be written, or is there already.
    ///
    /// # Errors
    /// Blocked: the file was edited after it had been read.
    pub(super) fn require_applicable(&self) -> Result<FileState, Failure> {
        match self.read_state()? {
            FileState::EditedOriginal => {
                Err(Failure::blocked(format!("{} was edited after zk2kraft had read it", self.path)))
            }
            state => Ok(state),
        }
    }

    /// # Errors
    /// As [`Self::require_applicable`], or the file can't be written.
    pub(super) fn apply(&self) -> Result<(), Failure> {
        if self.require_applicable()?.has_change() { Ok(()) } else { self.replace(&self.converted) }
    }

    /// Puts the original back, if the file is exactly as [`Self::apply`] has left it. Returns whether it did.
    ///
    /// # Errors
    /// The file can't be read or written.
    pub(super) fn take_back(&self) -> Result<bool, Failure> {
        if self.read_state()? != FileState::Converted {
            return Ok(false);
        }
        self.replace(&self.original).map(|()| true)
    }

    fn replace(&self, text: &str) -> Result<(), Failure> {
        let path = Path::new(&self.path);
        let replace = || -> io::Result<()> {
            let (draft, place) = write_draft(path, text)?;
            draft.persist(&place)?;
            fs::File::open(place.parent().unwrap_or(&place))?.sync_all()
        };
        replace().map_err(Failure::unwritten(path))
    }
}

#[cfg(test)]
mod on_files {
    use std::fs::Permissions;
    use std::os::unix::fs::{PermissionsExt as _, symlink};

    use super::*;

    fn make_edit(path: &Path) -> FileEdit {
        let path = path.display().to_string();
        FileEdit { path, original: "old".to_owned(), converted: "new ours".to_owned(), mark: "ours".to_owned() }
    }

    #[test]
    fn a_file_keeps_its_mode_and_the_link_to_it() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("stack.yaml");
        let link = folder.path().join("compose.yaml");
        fs::write(&file, "old").unwrap();
        fs::set_permissions(&file, Permissions::from_mode(0o640)).unwrap();
        symlink("stack.yaml", &link).unwrap();

        let edit = make_edit(&link);
        edit.apply().unwrap();
        assert_eq!(fs::read_to_string(&file).unwrap(), "new ours");
        assert!(edit.take_back().unwrap());
        assert_eq!(fs::read_to_string(&file).unwrap(), "old");
        assert_eq!(fs::metadata(&file).unwrap().mode() & 0o777, 0o640);
        assert!(link.is_symlink());
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 2);
    }

    #[test]
    fn what_the_operator_has_written_meanwhile_is_never_overwritten() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("compose.yaml");
        let edit = make_edit(&file);
        for (text, has_change) in [("old, and theirs", false), ("new ours, and theirs", true)] {
            fs::write(&file, text).unwrap();
            assert_eq!(edit.read_state().unwrap().has_change(), has_change);
            assert_eq!(edit.apply().is_ok(), has_change);
            assert!(!edit.take_back().unwrap());
            assert_eq!(fs::read_to_string(&file).unwrap(), text);
        }
    }
}
