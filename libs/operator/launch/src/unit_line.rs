//! The only way to build a line of a systemd unit. A value may come from another machine, so it is escaped, and can
//! never begin a line of its own.

use std::fmt::{self, Display, Write as _};

/// A setting or a comment in a unit. It has no `Debug`, because a service's own lines may contain passwords.
#[derive(Clone, PartialEq, Eq)]
pub struct UnitLine(String);

impl UnitLine {
    /// A setting whose value is meant as it is written: a `%` or a `\` in it is escaped.
    pub fn new(key: &'static str, value: impl Display) -> Self {
        Self::repeat(key, &value.to_string().replace('\\', r"\\").replace('%', "%%"))
    }

    /// A setting of an existing unit, whose specifiers and escapes keep their meaning.
    pub(crate) fn repeat(key: &str, value: &str) -> Self {
        let mut line = String::new();
        for character in key.chars().chain(['=']).chain(value.chars()) {
            if character.is_ascii_control() && character != '\t' {
                _ = write!(line, r"\x{:02x}", u32::from(character));
            } else {
                line.push(character);
            }
        }
        // An odd number of backslashes at the end would join the next line to this one.
        if line.chars().rev().take_while(|character| *character == '\\').count() % 2 == 1 {
            line.push('\\');
        }
        Self(line)
    }

    /// A comment of one line.
    pub fn comment(text: &'static str) -> Self {
        Self(format!("# {text}"))
    }
}

impl Display for UnitLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// These lines, each with its line break.
pub fn render_lines(lines: &[impl std::fmt::Display]) -> String {
    lines.iter().map(|line| format!("{line}\n")).collect()
}

/// A unit with these sections, each by its name.
pub fn render_unit(sections: &[(&'static str, &[UnitLine])]) -> String {
    Vec::from_iter(sections.iter().map(|(name, lines)| format!("[{name}]\n{}", render_lines(lines)))).join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_stays_on_its_line_and_means_what_it_says() {
        for (line, expected) in [
            (UnitLine::new("User", "a\nExecStartPre=+/bin/true"), r"User=a\x0aExecStartPre=+/bin/true"),
            (UnitLine::new("User", "a\r%h\\"), r"User=a\x0d%%h\\"),
            (UnitLine::repeat("Environment", "A=%i\tB=\\"), "Environment=A=%i\tB=\\\\"),
            (UnitLine::repeat("A\nB", "c"), r"A\x0aB=c"),
        ] {
            assert_eq!(line.to_string(), expected);
        }
    }
}
