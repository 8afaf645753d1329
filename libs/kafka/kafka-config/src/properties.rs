//! Java's `.properties` format, read and written as `java.util.Properties` does.

use std::collections::BTreeMap;
use std::iter::Peekable;
use std::path::Path;
use std::{fmt, fs, io};

use indexmap::IndexMap;

use crate::ConfigError;
use crate::private_file::write_private;

/// The keys and values of a file, in the order in which they first appear. Setting a key again replaces its value, so
/// the last of several lines with the same key applies, as in Java.
#[derive(Clone, Default, Eq)]
pub struct Properties {
    values: IndexMap<String, String>,
    /// The comments that are written above some keys. Those of a file that is read are not kept.
    comments: BTreeMap<String, String>,
}

/// Comments are ignored in the comparison, because Java ignores them too.
impl PartialEq for Properties {
    fn eq(&self, other: &Self) -> bool {
        self.values == other.values
    }
}

impl Properties {
    /// An empty set of properties.
    pub fn new() -> Self {
        Self::default()
    }

    /// Returns the properties with this key set.
    #[must_use]
    pub fn with(mut self, key: &str, value: impl fmt::Display) -> Self {
        self.set(key, value);
        self
    }

    /// Reads a file as Kafka reads its own configuration: as Latin-1 (`Utils.loadProps`). For example, an umlaut in a
    /// password is two characters if the file was written as UTF-8, for Kafka and here.
    ///
    /// # Errors
    /// The file can't be read, or has a malformed `\u` escape.
    pub fn read(file: &Path) -> Result<Self, ConfigError> {
        let in_file = |reason: &dyn fmt::Display| ConfigError::new(format!("{}: {reason}", file.display()));
        let bytes = fs::read(file).map_err(|error| in_file(&error))?;
        Self::from_latin1(&bytes).map_err(|error| in_file(&error))
    }

    /// Parses the bytes of a file, one character per byte.
    ///
    /// # Errors
    /// As [`Self::parse`].
    pub fn from_latin1(bytes: &[u8]) -> Result<Self, ConfigError> {
        Self::parse(&bytes.iter().copied().map(char::from).collect::<String>())
    }

    /// Parses a text: `key=value`, `key:value` or `key value`; comments after `#` or `!`; a backslash at the end of a
    /// line continues it; `\t \n \r \f \uXXXX`, and a backslash before any other character.
    ///
    /// # Errors
    /// A malformed `\u` escape, or one that is half of a character, with its line.
    pub fn parse(text: &str) -> Result<Self, ConfigError> {
        let mut properties = Self::new();
        let mut lines = LogicalLines { chars: text.chars().peekable(), number: 0 };
        while let Some((number, line)) = lines.read_logical_line() {
            let (key, value) = split(&line);
            let at_line = |why: &str| ConfigError::new(format!("line {number}: {why}"));
            properties.values.insert(unescape(key).map_err(at_line)?, unescape(value).map_err(at_line)?);
        }
        Ok(properties)
    }

    /// Sets a key.
    pub fn set(&mut self, key: &str, value: impl fmt::Display) {
        self.values.insert(key.to_owned(), value.to_string());
    }

    /// Sets a key, with one line of ASCII text above it in the file.
    pub(crate) fn set_with_comment(&mut self, key: &str, value: impl fmt::Display, comment: &str) {
        self.set(key, value);
        self.comments.insert(key.to_owned(), format!("# {comment}\n"));
    }

    /// Removes a key, if it is there.
    pub fn remove(&mut self, key: &str) {
        self.values.shift_remove(key);
    }

    /// The value of a key.
    pub fn get(&self, key: &str) -> Option<&str> {
        self.values.get(key).map(String::as_str)
    }

    /// The value of a key for the listener with this name: its own (`listener.name.NAME.KEY`), or else the general one.
    pub fn get_for_listener(&self, listener: &str, key: &str) -> Option<&str> {
        self.get(&format!("listener.name.{}.{key}", listener.to_lowercase())).or_else(|| self.get(key))
    }

    /// All keys.
    pub fn keys(&self) -> impl Iterator<Item = &str> {
        self.values.keys().map(String::as_str)
    }

    /// All keys with their values.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.values.iter().map(|(key, value)| (key.as_str(), value.as_str()))
    }

    /// The text of a file that Java reads back as these properties. It is pure ASCII, so the file's encoding does not
    /// matter.
    pub fn text(&self) -> String {
        let mut text = String::new();
        for (key, value) in self.iter() {
            if let Some(comment) = self.comments.get(key) {
                text.push_str(comment);
            }
            text.push_str(&escape(key, LinePart::Key));
            text.push('=');
            text.push_str(&escape(value, LinePart::Value));
            text.push('\n');
        }
        text
    }

    /// Writes such a file. Only its owner can read it, because values may be passwords.
    ///
    /// # Errors
    /// The file can't be written.
    pub fn write(&self, file: &Path) -> io::Result<()> {
        write_private(file, self.text())
    }
}

/// Values may be passwords, so only the keys are shown.
impl fmt::Debug for Properties {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.values.keys()).finish()
    }
}

/// What Java treats as white space in these files. A no-break space, for example, is part of a value.
fn is_java_whitespace(c: char) -> bool {
    matches!(c, ' ' | '\t' | '\u{c}')
}

struct LogicalLines<I: Iterator<Item = char>> {
    chars: Peekable<I>,
    number: usize,
}

impl<I: Iterator<Item = char>> LogicalLines<I> {
    /// The next line, joined with its continuation lines and still escaped, and the number of its first line. Comments
    /// and empty lines are skipped.
    fn read_logical_line(&mut self) -> Option<(usize, String)> {
        let mut logical = String::new();
        let mut first = 0;
        let mut is_continued = false;
        while let Some(line) = self.read_natural_line() {
            let line = line.trim_start_matches(is_java_whitespace);
            if logical.is_empty() {
                first = self.number;
                if line.is_empty() || line.starts_with(['#', '!']) {
                    is_continued = false;
                    continue;
                }
            }
            logical.push_str(line);
            // An odd number of backslashes at the end continues the line.
            is_continued = line.bytes().rev().take_while(|&b| b == b'\\').count() % 2 == 1;
            if !is_continued {
                return Some((first, logical));
            }
            logical.pop();
        }
        // The file ends in the middle of a continued line. Java counts such a line even if it is empty.
        if is_continued { Some((first, logical)) } else { None }
    }

    /// The next line of the file. It ends with `\n`, `\r`, or both.
    fn read_natural_line(&mut self) -> Option<String> {
        self.chars.peek()?;
        self.number += 1;
        let mut line = String::new();
        while let Some(c) = self.chars.next() {
            match c {
                '\n' => break,
                '\r' => {
                    self.chars.next_if_eq(&'\n');
                    break;
                }
                c => line.push(c),
            }
        }
        Some(line)
    }
}

/// Splits a line into its key and value, both still escaped. The key ends at the first `=`, `:` or white space that is
/// not escaped.
fn split(line: &str) -> (&str, &str) {
    let mut escaped = false;
    for (at, c) in line.char_indices() {
        if escaped {
            escaped = false;
        } else if c == '\\' {
            escaped = true;
        } else if c == '=' || c == ':' || is_java_whitespace(c) {
            let (key, rest) = line.split_at(at);
            let rest = rest.trim_start_matches(is_java_whitespace);
            let rest = rest.strip_prefix(['=', ':']).unwrap_or(rest);
            return (key, rest.trim_start_matches(is_java_whitespace));
        }
    }
    (line, "")
}

fn unescape(text: &str) -> Result<String, &'static str> {
    // Java's characters are UTF-16 units, and an escape may be half of a surrogate pair.
    let mut units = Vec::with_capacity(text.len());
    let mut chars = text.chars();
    while let Some(c) = chars.next() {
        let plain = match c {
            '\\' => match chars.next() {
                Some('t') => '\t',
                Some('n') => '\n',
                Some('r') => '\r',
                Some('f') => '\u{c}',
                Some('u') => {
                    let digits: String = chars.by_ref().take(4).collect();
                    let is_hexadecimal = digits.len() == 4 && digits.bytes().all(|b| b.is_ascii_hexdigit());
                    match u16::from_str_radix(&digits, 16) {
                        Ok(unit) if is_hexadecimal => units.push(unit),
                        _ => return Err("a \\u escape needs four hexadecimal digits"),
                    }
                    continue;
                }
                Some(other) => other,
                None => continue,
            },
            c => c,
        };
        units.extend_from_slice(plain.encode_utf16(&mut [0; 2]));
    }
    String::from_utf16(&units).map_err(|_| "a \\u escape is half of a character: the other half is missing")
}

/// A part of a line. In a key, more characters must be escaped than in a value.
#[derive(Clone, Copy, PartialEq, Eq)]
enum LinePart {
    Key,
    Value,
}

fn escape(text: &str, part: LinePart) -> String {
    let is_key = part == LinePart::Key;
    let mut out = String::with_capacity(text.len());
    for (at, c) in text.chars().enumerate() {
        match c {
            '\\' => out.push_str("\\\\"),
            '\n' => out.push_str("\\n"),
            '\r' => out.push_str("\\r"),
            '\t' => out.push_str("\\t"),
            '\u{c}' => out.push_str("\\f"),
            ' ' if is_key || at == 0 => out.push_str("\\ "),
            '=' | ':' | '#' | '!' if is_key => out.extend(['\\', c]),
            ' '..='~' => out.push(c),
            c => out.extend(c.encode_utf16(&mut [0; 2]).iter().map(|unit| format!("\\u{unit:04X}"))),
        }
    }
    out
}
