//! A configuration that is in use somewhere: a file in `testbench/configurations`, whose comments say what is special
//! about it.
//!
//! | line | meaning |
//! | --- | --- |
//! | `#: source TEXT` | where configurations of this shape are in use |
//! | `#: zookeeper broker KEY=VALUE` | a dynamic config of this broker |
//! | `#: zookeeper default KEY=VALUE` | a dynamic config of all brokers |
//! | `#: env NAME=VALUE` | an environment variable of the broker |
//! | `#: override KEY=VALUE` | a setting on the broker's command line (`--override`), not in its file |
//! | `#: later KEY=VALUE` | a setting that was written into the file after the broker had started |
//! | `#: encoding ISO-8859-1` | the broker's file is in this encoding |
//!
//! `@zookeeper@`, `@data@`, `@tls@` and `@port:NAME@` stand for places that exist only during a run.

use std::path::Path;

use diagnostics::Failure;
use testbed::kafka::Properties;

/// A dynamic config.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct DynamicConfig {
    /// Whether it is set for all brokers.
    pub(super) is_default: bool,
    /// `KEY=VALUE`.
    pub(super) setting: String,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct SampleConfiguration {
    /// The file's name without its ending.
    pub(crate) name: String,
    /// What is special about it.
    pub(crate) what: String,
    /// Where it is in use.
    pub(crate) source: String,
    pub(super) dynamic: Vec<DynamicConfig>,
    pub(super) environment: Vec<(String, String)>,
    /// Settings on the command line, as `KEY=VALUE`.
    pub(super) overrides: Vec<String>,
    /// Settings that are written into the file while the broker runs, as `KEY=VALUE`.
    pub(super) later: Vec<String>,
    is_latin1: bool,
    text: String,
}

impl SampleConfiguration {
    /// Parses a file.
    ///
    /// # Errors
    /// A line that is not understood, or a missing one.
    pub(super) fn parse(name: &str, text: &str) -> Result<Self, Failure> {
        let mut shape = Self { name: name.to_owned(), text: text.to_owned(), ..Self::default() };
        let first = text.lines().next().and_then(|line| line.strip_prefix("# "));
        shape.what = first
            .ok_or_else(|| Failure::failed(format!("{name}: the first line does not say what is special")))?
            .to_owned();
        let pair = |text: &str| text.split_once('=').map(|(name, value)| (name.to_owned(), value.to_owned()));
        for line in text.lines().filter_map(|line| line.strip_prefix("#: ")) {
            let unknown = || Failure::failed(format!("{name}: not understood: {line}"));
            let (what, rest) = line.trim_end().split_once(' ').ok_or_else(unknown)?;
            match (what, rest) {
                ("source", rest) => rest.clone_into(&mut shape.source),
                ("zookeeper", rest) => {
                    let (whose, setting) = rest.split_once(' ').ok_or_else(unknown)?;
                    let is_default = whose == "default";
                    shape.dynamic.push(DynamicConfig { is_default, setting: setting.to_owned() });
                }
                ("env", rest) => shape.environment.push(pair(rest).ok_or_else(unknown)?),
                ("override", setting) => shape.overrides.push(setting.to_owned()),
                ("later", setting) => shape.later.push(setting.to_owned()),
                ("encoding", "ISO-8859-1") => shape.is_latin1 = true,
                _ => return Err(unknown()),
            }
        }
        if shape.source.is_empty() { Err(Failure::failed(format!("{name} has no source"))) } else { Ok(shape) }
    }

    /// The lines of its file, with their placeholders; `None` if that is not a valid file.
    pub(crate) fn settings(&self) -> Option<Properties> {
        Properties::parse(&self.text).ok()
    }

    /// Whether the broker has settings from ZooKeeper, its environment or its command line, or its file changes while it runs. A golden
    /// file can't show what becomes of those.
    pub(super) fn has_settings_outside_file(&self) -> bool {
        !self.dynamic.is_empty() || !self.environment.is_empty() || !self.overrides.is_empty() || !self.later.is_empty()
    }

    /// The broker's file, with places instead of their placeholders.
    pub(super) fn render_file(&self, places: &mut PlaceholderValues<'_>) -> Result<Vec<u8>, Failure> {
        let text = places.fill(&self.text)?;
        if !self.is_latin1 {
            return Ok(text.into_bytes());
        }
        let byte =
            |char| u8::try_from(u32::from(char)).map_err(|_| Failure::failed(format!("{char} is not in ISO-8859-1")));
        text.chars().map(byte).collect()
    }
}

/// The places that placeholders stand for.
pub(super) struct PlaceholderValues<'a> {
    pub(super) zookeeper: &'a str,
    pub(super) data: &'a Path,
    pub(super) tls: &'a Path,
    /// By name.
    pub(super) ports: Vec<(String, u16)>,
    /// Finds a free port.
    pub(super) free_port: &'a dyn Fn() -> Result<u16, Failure>,
}

impl PlaceholderValues<'_> {
    /// Replaces every placeholder.
    pub(super) fn fill(&mut self, text: &str) -> Result<String, Failure> {
        let place = |path: &Path| path.display().to_string();
        let text = text.replace("@zookeeper@", self.zookeeper);
        let text = text.replace("@data@", &place(self.data)).replace("@tls@", &place(self.tls));
        let mut parts = text.split("@port:");
        let mut filled = parts.next().unwrap_or_default().to_owned();
        for part in parts {
            let (name, rest) = part.split_once('@').ok_or_else(|| Failure::failed("a placeholder has no end"))?;
            let known = self.ports.iter().find(|(known, _)| known == name).map(|(_, port)| *port);
            let port = match known {
                Some(port) => port,
                None => {
                    let port = (self.free_port)()?;
                    self.ports.push((name.to_owned(), port));
                    port
                }
            };
            filled.push_str(&port.to_string());
            filled.push_str(rest);
        }
        Ok(filled)
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;
    use crate::interop::configurations::load_configurations;

    #[test]
    fn a_file_says_what_it_needs_and_its_placeholders_are_filled() {
        let text = "# Umlauts.\n#: source a forum\n#: zookeeper default a.b=1\n#: env NAME=v=w\n\
                    #: encoding ISO-8859-1\nlisteners=A://:@port:a@,B://:@port:b@\nx=ü @port:a@ @data@/1\n";
        let shape = SampleConfiguration::parse("it", text).unwrap();
        assert_eq!((shape.what.as_str(), shape.source.as_str()), ("Umlauts.", "a forum"));
        assert_eq!(shape.dynamic, [DynamicConfig { is_default: true, setting: "a.b=1".to_owned() }]);
        assert_eq!(shape.environment, [("NAME".to_owned(), "v=w".to_owned())]);
        let next = Cell::new(7);
        let free_port = || Ok(next.replace(next.get() + 1));
        let data = Path::new("/d");
        let tls = Path::new("/t");
        let mut places = PlaceholderValues { zookeeper: "z:1", data, tls, ports: Vec::new(), free_port: &free_port };
        let file = shape.render_file(&mut places).unwrap();
        assert!(file.ends_with(b"listeners=A://:7,B://:8\nx=\xfc 7 /d/1\n"));
    }

    #[test]
    fn every_file_is_understood() {
        let all = load_configurations().unwrap();
        assert!(all.len() >= 60, "{}", all.len());
    }

    #[test]
    fn a_line_that_is_not_understood_is_named() {
        for (text, part) in
            [("x=1\n", "special"), ("# A.\n", "no source"), ("# A.\n#: source b\n#: encoding UTF-16\n", "UTF-16")]
        {
            assert!(SampleConfiguration::parse("it", text).unwrap_err().to_string().contains(part), "{text}");
        }
    }
}
