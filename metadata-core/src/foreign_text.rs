//! Escapes text from ZooKeeper, brokers and clients before it reaches an operator's terminal, log or shell.
//!
//! Names of racks, listeners, users and configs can contain any character, and their authors are not trusted with the
//! operator's account. They are migrated unchanged, so they are made harmless only where they are shown.

use std::fmt::{self, Display, Write as _};
use std::ops::{AddAssign, Deref};
use std::path::{Path, PathBuf};

/// The target of log events that any client can cause, such as failed logins and refusals. A program should log them by
/// default, and limit their rate.
pub const SECURITY_LOG: &str = "security";

/// The most bytes of an [`excerpt`]: more than any valid topic name has.
const EXCERPT_BYTES_MAX: usize = 300;

/// The first `named_max` items of a list that has `count` in all: "a, b and 7 more".
pub fn abbreviate_list(items: impl IntoIterator<Item: Display>, named_max: usize, count: usize) -> String {
    let named: Vec<_> = items.into_iter().take(named_max).map(|item| item.to_string()).collect();
    match count.saturating_sub(named.len()) {
        0 => named.join(", "),
        more => format!("{} and {more} more", named.join(", ")),
    }
}

/// The beginning of a text whose length a client chooses, for a line of the log.
pub fn excerpt(text: &str) -> &str {
    text.get(..text.floor_char_boundary(EXCERPT_BYTES_MAX)).unwrap_or_default()
}

/// Shows a value on one line, without any character that a terminal would act on. Escapes are written as in JSON, for
/// example `\n` and `\u001b`, so compact JSON keeps its meaning.
#[derive(Debug, Clone, Copy)]
pub struct PrintableText<T>(pub T);

impl<T: Display> Display for PrintableText<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(EscapingWriter(f), "{}", self.0)
    }
}

struct EscapingWriter<'a, 'f>(&'a mut fmt::Formatter<'f>);

impl fmt::Write for EscapingWriter<'_, '_> {
    fn write_str(&mut self, mut text: &str) -> fmt::Result {
        while let Some((at, character)) = text.char_indices().find(|(_, character)| is_unprintable(*character)) {
            let (plain, rest) = text.split_at(at);
            match character {
                '\n' => write!(self.0, "{plain}\\n")?,
                other => write!(self.0, "{plain}\\u{:04x}", u32::from(other))?,
            }
            text = rest.split_at(character.len_utf8()).1;
        }
        self.0.write_str(text)
    }
}

/// Control characters except the tab, Unicode's line breaks, and the marks that reorder text (Unicode's UAX #9).
fn is_unprintable(character: char) -> bool {
    (character.is_control() && character != '\t')
        || matches!(character, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// A command for a POSIX shell, or a part of one. It is made by [`shell_command!`](crate::shell_command), so only text in
/// the source code can be syntax.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ShellCommand(String);

/// Makes a [`ShellCommand`](crate::foreign_text::ShellCommand) as `format!` makes a string, and quotes each argument that needs
/// it. Variables can't be captured by name, because they would not be quoted. Don't put `{}` between quotes.
///
/// ```
/// let command = metadata_core::shell_command!("kafka-topics.sh --delete --topic {}", "a; reboot");
/// assert_eq!(&*command, "kafka-topics.sh --delete --topic 'a; reboot'");
/// ```
#[macro_export]
macro_rules! shell_command {
    ($format:literal $(, $argument:expr)* $(,)?) => {
        $crate::foreign_text::ShellCommand::from_macro(::std::format_args!(
            ::std::concat!($format) $(, $crate::foreign_text::ShellArgument::quoted(&$argument))*
        ))
    };
}

impl ShellCommand {
    #[doc(hidden)]
    pub fn from_macro(quoted: fmt::Arguments<'_>) -> Self {
        Self(quoted.to_string())
    }
}

impl Deref for ShellCommand {
    type Target = str;

    fn deref(&self) -> &str {
        &self.0
    }
}

impl Display for ShellCommand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl AddAssign for ShellCommand {
    fn add_assign(&mut self, part: Self) {
        self.0 += &part;
    }
}

impl FromIterator<Self> for ShellCommand {
    fn from_iter<T: IntoIterator<Item = Self>>(parts: T) -> Self {
        Self(parts.into_iter().map(|part| part.0).collect())
    }
}

/// A value that can be put into a [`ShellCommand`].
pub trait ShellArgument {
    /// The text that a shell reads as this value.
    fn quoted(&self) -> String;
}

impl ShellArgument for str {
    fn quoted(&self) -> String {
        let is_plain = |character: char| character.is_ascii_alphanumeric() || "/._-+=:,@%".contains(character);
        if !self.is_empty() && self.chars().all(is_plain) {
            return self.to_owned();
        }
        // A command must stay on one line to be copied, so control characters are escaped, although that changes the name.
        // That also removes NUL, the only character that can't be quoted.
        let printable = PrintableText(self).to_string();
        match shlex::try_quote(&printable) {
            Ok(quoted) => quoted.into_owned(),
            Err(_) => "''".to_owned(),
        }
    }
}

impl ShellArgument for ShellCommand {
    fn quoted(&self) -> String {
        self.0.clone()
    }
}

impl<T: ShellArgument + ?Sized> ShellArgument for &T {
    fn quoted(&self) -> String {
        (**self).quoted()
    }
}

macro_rules! quote_as_text {
    ($($kind:ty => $text:expr),+) => {$(
        impl ShellArgument for $kind {
            fn quoted(&self) -> String {
                let text: fn(&Self) -> String = $text;
                text(self).as_str().quoted()
            }
        }
    )+};
}

quote_as_text!(
    String => Clone::clone,
    Path => |path| path.display().to_string(),
    PathBuf => |path| path.display().to_string(),
    i32 => ToString::to_string,
    u16 => ToString::to_string,
    usize => ToString::to_string
);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_that_a_terminal_acts_on_is_shown() {
        for (text, shown) in [
            ("rack é\t1", "rack é\t1"),
            ("a\n$ b\r", r"a\n$ b\u000d"),
            ("\x1b]0;title\x07", r"\u001b]0;title\u0007"),
            ("\u{9b}2K\x7f", r"\u009b2K\u007f"),
            ("a\u{202e}b\u{2028}", r"a\u202eb\u2028"),
        ] {
            assert_eq!(PrintableText(text).to_string(), shown);
        }
    }

    #[test]
    fn an_excerpt_ends_between_two_characters() {
        assert_eq!((excerpt("orders"), excerpt(&format!("a{}", "é".repeat(500))).len()), ("orders", 299));
    }

    #[test]
    fn a_shell_reads_each_argument_as_one_word() {
        let printable = (' '..='~').flat_map(|character| {
            [character.to_string(), format!("a{character}b"), format!("{character}{character}a")]
        });
        let words: Vec<_> = printable.chain(["", "$(echo a)", "`echo a`", "{a,b}", "é"].map(str::to_owned)).collect();
        let mut command = shell_command!(r"printf '%s\n'");
        command += words.iter().map(|word| shell_command!(" {}", word)).collect();
        let output = std::process::Command::new("sh").args(["-c", &command]).output().unwrap();
        assert_eq!(String::from_utf8(output.stdout).unwrap().lines().collect::<Vec<_>>(), words);
    }
}
