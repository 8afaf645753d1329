//! A file in Java's format for properties, byte for byte.

use std::fmt;

use diagnostics::Failure;
use kafka_config::Properties;

/// The content of a file in Java's format. Each byte is kept as the character of that number, as Java reads it.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct ConfigFile(pub(crate) String);

/// It may contain passwords.
impl fmt::Debug for ConfigFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ConfigFile({} bytes)", self.0.chars().count())
    }
}

impl ConfigFile {
    /// A file with any content.
    pub fn new(bytes: impl AsRef<[u8]>) -> Self {
        Self(bytes.as_ref().iter().copied().map(char::from).collect())
    }

    /// The reverse of [`Self::new`].
    pub fn to_bytes(&self) -> Vec<u8> {
        self.0.chars().filter_map(|character| u8::try_from(character).ok()).collect()
    }

    /// Its settings.
    ///
    /// # Errors
    /// Java could not read it either.
    pub fn parse(&self) -> Result<Properties, Failure> {
        Properties::parse(&self.0).map_err(|error| Failure::from_error(error).next("correct that line"))
    }

    pub(crate) fn has_setting(&self, key: &str, is_meant: impl Fn(&str) -> bool) -> bool {
        self.0.contains(key)
            && self.parse().is_ok_and(|settings| settings.get(key).is_some_and(|value| is_meant(value.trim())))
    }

    /// Whether a broker starts in KRaft mode with it.
    pub fn is_for_kraft_mode(&self) -> bool {
        self.has_setting("process.roles", |roles| !roles.is_empty())
    }

    /// The empty line in between ends a last line that is continued, or has no line break.
    pub(crate) fn with_lines(&self, lines: &str) -> Self {
        Self(format!("{}\n\n{lines}", self.0))
    }
}
