//! What may enter a file of variables or a start script. Their lines are made by `shell_command!`, so only text in the
//! source code can be syntax.

use metadata_core::foreign_text::ShellArgument;

use crate::quote;

/// The name of a variable, which a shell can't take for anything else.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct VariableName<'a>(&'a str);

impl<'a> VariableName<'a> {
    /// `None` if the text is not a valid name for a shell variable.
    pub(crate) fn parse(name: &'a str) -> Option<Self> {
        let is_name = name.starts_with(|character: char| !character.is_ascii_digit())
            && name.chars().all(|character| character.is_ascii_alphanumeric() || character == '_');
        if is_name { Some(Self(name)) } else { None }
    }

    pub(crate) fn as_str(self) -> &'a str {
        self.0
    }
}

impl ShellArgument for VariableName<'_> {
    fn quoted(&self) -> String {
        self.0.to_owned()
    }
}

/// A value that is quoted with its line breaks intact, as a PEM key in a variable needs. So it must not be used in a
/// comment.
pub(crate) struct ExactText<'a>(pub(crate) &'a str);

impl ShellArgument for ExactText<'_> {
    fn quoted(&self) -> String {
        quote(self.0)
    }
}
