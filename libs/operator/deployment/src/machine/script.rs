//! A script for a POSIX shell, and what it reports.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use metadata_core::foreign_text::{ShellArgument, ShellCommand};
use sha2::{Digest as _, Sha256};

const COMMON: &str = include_str!("common.sh");

/// The first line of a script's output. A login may print a greeting before it.
const BEGIN: &str = "zk2kraft begins";

/// Any bytes as one word, for the function `decode` in a script.
pub fn encode(bytes: impl AsRef<[u8]>) -> String {
    STANDARD.encode(bytes)
}

/// As `sha256sum` prints it.
pub(crate) fn checksum(bytes: &[u8]) -> String {
    Sha256::digest(bytes).iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Calls of functions from `common.sh` and from one more file. It has no `Debug`, because it may contain passwords.
#[derive(Clone)]
pub struct ShellScript {
    functions: &'static str,
    lines: Vec<String>,
}

impl ShellScript {
    /// A script that defines these shell functions, and calls none yet.
    pub fn new(functions: &'static str) -> Self {
        Self { functions, lines: Vec::new() }
    }

    /// Sets a variable.
    #[must_use]
    pub(crate) fn with(mut self, name: &'static str, value: impl ShellArgument) -> Self {
        self.lines.push(format!("{name}={}", value.quoted()));
        self
    }

    /// The same for a text that may have several lines, which quoting would not keep.
    #[must_use]
    pub(crate) fn with_text(mut self, name: &'static str, text: impl AsRef<[u8]>) -> Self {
        self.lines.push(format!("{name}=$(decode '{}')", encode(text)));
        self
    }

    /// Adds a command. The script ends at the first one that fails.
    #[must_use]
    pub fn then(mut self, command: ShellCommand) -> Self {
        self.lines.push(command.to_string());
        self
    }

    /// A shell reads the braces to their end before it runs anything in them, so a connection that breaks early changes
    /// nothing.
    pub(crate) fn text(&self) -> String {
        format!(
            "{COMMON}\n{}\n{{\necho; echo {BEGIN}; id -un 2>/dev/null | emit user\n{}\n}} </dev/null\n",
            self.functions,
            self.lines.join("\n")
        )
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

    /// A value that is such a report itself.
    pub(crate) fn nested(&self, name: &str) -> Option<Self> {
        self.has(name).then(|| Self::of_lines(self.text(name).lines()))
    }

    fn of_lines<'a>(lines: impl Iterator<Item = &'a str>) -> Self {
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

/// The version of the release that `inspect_machine` has reported, from a name such as `kafka-clients-4.4.0.jar`.
pub(crate) fn read_release(output: &ScriptOutput) -> Option<String> {
    let version =
        |name: &str| Some(name.strip_prefix("kafka-clients-")?.strip_suffix(".jar")?.split('-').next()?.to_owned());
    output.text("clients-jar").lines().find_map(version)
}
