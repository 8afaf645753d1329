//! A script for a POSIX shell, and what it reports.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use metadata_core::foreign_text::{ShellArgument, ShellCommand};
use sha2::{Digest as _, Sha256};

const COMMON: &str = concat!(include_str!("common.sh"), include_str!("rights.sh"), include_str!("java.sh"));

/// The first line of a script's output. A login may print a greeting before it.
const BEGIN: &str = "zk2kraft begins";

/// The labels before encoded bytes, which tell the record of scripts whether it may show them.
pub(super) const HIDDEN_LABEL: &str = "hidden:";
pub(super) const SHOWN_LABEL: &str = "shown:";

/// Any bytes as one word, for the function `decode` in a script. Secrets enter a script only in this form, because the
/// record of scripts leaves it out.
pub fn encode(bytes: impl AsRef<[u8]>) -> String {
    format!("{HIDDEN_LABEL}{}", STANDARD.encode(bytes))
}

/// Like [`encode`], for a command that contains no secret, and may have several lines. The record of scripts shows it.
pub(crate) fn encode_command(command: &str) -> String {
    format!("{SHOWN_LABEL}{}", STANDARD.encode(command))
}

/// As `sha256sum` prints it.
pub(crate) fn checksum(bytes: &[u8]) -> String {
    Sha256::digest(bytes).iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Calls of the common shell functions, and of further ones. It has no `Debug`, because it may contain passwords.
#[derive(Clone)]
pub struct ShellScript {
    functions: &'static str,
    /// The server's user; empty for the one who runs the script.
    user: String,
    lines: Vec<String>,
}

impl ShellScript {
    /// A script that defines these shell functions, and calls none yet.
    pub fn new(functions: &'static str) -> Self {
        Self { functions, user: String::new(), lines: Vec::new() }
    }

    /// Sets the user of the server that the script is about, by name or by id. The script switches to that user
    /// wherever it must not act as root.
    #[must_use]
    pub(crate) fn for_user(self, user: &str) -> Self {
        Self { user: user.to_owned(), ..self }
    }

    /// Sets a variable.
    #[must_use]
    pub(crate) fn with(mut self, name: &'static str, value: impl ShellArgument) -> Self {
        self.lines.push(format!("{name}={}", value.quoted()));
        self
    }

    /// Sets a variable to a command. It is encoded, because it may have several lines, which quoting would not
    /// preserve.
    #[must_use]
    pub(crate) fn with_command(mut self, name: &'static str, command: &str) -> Self {
        self.lines.push(format!("{name}=$(decode {})", encode_command(command)));
        self
    }

    /// Adds a command. The script ends at the first one that fails.
    #[must_use]
    pub fn then(mut self, command: ShellCommand) -> Self {
        self.lines.push(command.to_string());
        self
    }

    /// The whole script. The calls are in braces, because a shell reads up to the closing brace before it runs any of
    /// them. So a connection that breaks early changes nothing.
    pub(crate) fn text(&self) -> String {
        format!(
            "{}\n{{\necho; echo {BEGIN}; exec 3>&1 >/dev/null; id -un 2>/dev/null | emit user\n{}\n}} </dev/null\n",
            self.render_functions(),
            self.render_calls()
        )
    }

    /// The part that is the same in each run.
    pub(super) fn render_functions(&self) -> String {
        format!("{COMMON}\n{}", self.functions)
    }

    pub(super) fn render_calls(&self) -> String {
        format!("set_user {}\n{}", self.user.quoted(), self.lines.join("\n"))
    }
}

/// What a script has reported with `emit NAME`. It has no `Debug` of its values, because they may contain passwords.
#[derive(Default)]
pub struct ScriptOutput(BTreeMap<String, Vec<u8>>);

impl std::fmt::Debug for ScriptOutput {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_set().entries(self.0.keys()).finish()
    }
}

impl ScriptOutput {
    /// `None` if the script has not begun.
    pub(super) fn parse(stdout: &[u8]) -> Option<Self> {
        let text = String::from_utf8_lossy(stdout);
        let mut lines = text.lines();
        lines.find(|line| *line == BEGIN)?;
        Some(Self::of_lines(lines))
    }

    /// Parses a value that is itself the output of a script.
    pub(crate) fn nested(&self, name: &str) -> Option<Self> {
        if !self.has(name) {
            return None;
        }
        Some(Self::of_lines(self.text(name).lines()))
    }

    pub(crate) fn of_lines<'a>(lines: impl Iterator<Item = &'a str>) -> Self {
        let value = |line: &str| {
            let (name, value) = line.split_once(' ')?;
            Some((name.to_owned(), STANDARD.decode(value).ok()?))
        };
        Self(lines.filter_map(value).collect())
    }

    pub(crate) fn has(&self, name: &str) -> bool {
        self.0.contains_key(name)
    }

    pub fn bytes(&self, name: &str) -> Option<&[u8]> {
        self.0.get(name).map(Vec::as_slice)
    }

    /// The value without white space around it; empty if there is none.
    pub fn text(&self, name: &str) -> String {
        String::from_utf8_lossy(self.bytes(name).unwrap_or_default()).trim().to_owned()
    }
}
