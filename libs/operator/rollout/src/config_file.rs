//! A Java properties file, preserved byte for byte.

use std::fmt;

use diagnostics::Failure;
use kafka_config::Properties;

/// The content of a properties file. Each byte is kept as one character (ISO 8859-1), which is how Java reads it.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct ConfigFile(pub(crate) String);

/// Shows only the size, because the file may contain passwords.
impl fmt::Debug for ConfigFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ConfigFile({} bytes)", self.0.chars().count())
    }
}

impl ConfigFile {
    /// Wraps these bytes without checking them.
    pub fn new(bytes: impl AsRef<[u8]>) -> Self {
        Self(bytes.as_ref().iter().copied().map(char::from).collect())
    }

    /// The reverse of [`Self::new`].
    pub fn to_bytes(&self) -> Vec<u8> {
        self.0.chars().filter_map(|character| u8::try_from(character).ok()).collect()
    }

    /// Parses the settings.
    ///
    /// # Errors
    /// A line is malformed, so that Java would reject the file too.
    pub fn parse(&self) -> Result<Properties, Failure> {
        Properties::parse(&self.0).map_err(|error| Failure::from_error(error).next("correct that line"))
    }

    /// Whether `key` is set, to a value that `is_expected` accepts.
    pub(crate) fn has_setting(&self, key: &str, is_expected: impl Fn(&str) -> bool) -> bool {
        self.0.contains(key)
            && self.parse().is_ok_and(|settings| settings.get(key).is_some_and(|value| is_expected(value.trim())))
    }

    /// Whether a broker starts in KRaft mode with it.
    pub fn is_for_kraft_mode(&self) -> bool {
        self.has_setting("process.roles", |roles| !roles.is_empty())
    }

    /// Appends `lines` after an empty line. That keeps them apart from a last line that ends with a backslash, or has
    /// no line break.
    pub(crate) fn with_lines(&self, lines: &str) -> Self {
        Self(format!("{}\n\n{lines}", self.0))
    }
}
