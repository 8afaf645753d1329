//! One step of a change. Pure.

use std::path::PathBuf;

use metadata_core::foreign_text::ShellCommand;

/// Who owns a file, and who may read it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct FileRights {
    /// `None` for the user as which `reach` runs commands, usually root.
    pub(crate) owner: Option<String>,
    pub(crate) group: Option<String>,
    /// In octal digits, such as `600`.
    pub(crate) mode: String,
    /// The file on the machine from which these rights were read. If the new file is in the same folder, our own shell
    /// copies that file's access list too.
    pub(crate) model: Option<String>,
}

impl FileRights {
    pub(crate) fn of_root(mode: &str) -> Self {
        Self { owner: None, group: None, mode: mode.to_owned(), model: None }
    }

    pub(crate) fn of_user(user: &str, mode: &str) -> Self {
        Self { owner: Some(user.to_owned()), ..Self::of_root(mode) }
    }
}

/// The content of a file to write. It has no `Debug`, because it may contain passwords.
#[derive(Clone)]
pub(crate) enum FileContent {
    Bytes(Vec<u8>),
    /// The content that the file at this path on the same machine has at the time of the step.
    CopyOf(String),
    /// This program, which is too large for a script, and is uploaded to `temporary_path` first.
    Program {
        local_path: PathBuf,
        checksum: String,
        temporary_path: String,
    },
}

/// What a step does.
#[derive(Clone)]
pub(crate) enum StepAction {
    /// Creates a user without a login, unless it exists.
    CreateUser(String),
    /// Creates a folder, unless it exists.
    CreateFolder { path: String, rights: FileRights },
    /// Creates or replaces a file atomically, and creates the folders above it.
    WriteFile { path: String, rights: FileRights, content: FileContent },
    /// Deletes a file, or a folder with all that is in it.
    Remove(String),
    /// Runs a command. `is_done` is a test that changes nothing, and succeeds once the command is no longer needed.
    Run { command: String, is_done: ShellCommand },
    /// Runs a command that is only needed after other steps, such as a reload.
    FollowUp(String),
}

/// An action, and when it applies.
#[derive(Clone)]
pub(crate) struct MachineStep {
    pub(crate) action: StepAction,
    /// A test that changes nothing. The step is left out if it fails.
    pub(crate) condition: Option<ShellCommand>,
}

impl From<StepAction> for MachineStep {
    fn from(action: StepAction) -> Self {
        Self { action, condition: None }
    }
}

impl MachineStep {
    pub(crate) fn write(path: impl Into<String>, rights: FileRights, bytes: impl Into<Vec<u8>>) -> Self {
        StepAction::WriteFile { path: path.into(), rights, content: FileContent::Bytes(bytes.into()) }.into()
    }

    pub(crate) fn create_folder(path: impl Into<String>, rights: FileRights) -> Self {
        StepAction::CreateFolder { path: path.into(), rights }.into()
    }

    pub(crate) fn remove(path: impl Into<String>) -> Self {
        StepAction::Remove(path.into()).into()
    }

    pub(crate) fn run(command: impl ToString, is_done: ShellCommand) -> Self {
        StepAction::Run { command: command.to_string(), is_done }.into()
    }

    pub(crate) fn follow_up(command: impl ToString) -> Self {
        StepAction::FollowUp(command.to_string()).into()
    }

    pub(crate) fn only_if(self, condition: ShellCommand) -> Self {
        Self { condition: Some(condition), ..self }
    }
}

/// The folder that contains this file.
pub(crate) fn locate_parent(path: &str) -> &str {
    match path.rsplit_once('/') {
        Some(("", _)) | None => "/",
        Some((parent, _)) => parent,
    }
}
