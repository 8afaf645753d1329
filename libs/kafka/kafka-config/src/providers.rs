//! Config providers: for example, `${file:/etc/kafka/secrets.properties:password}` in a value stands for the value of
//! `password` in that file.
//!
//! References to Kafka's own providers are resolved as Kafka does it (`AbstractConfig`, `ConfigTransformer` and
//! `org.apache.kafka.common.config.provider`):
//!
//! | provider | reference | replaced by |
//! | --- | --- | --- |
//! | `FileConfigProvider` | `${name:FILE:KEY}` | the value of a key in a property file, which is read as UTF-8 here |
//! | `DirectoryConfigProvider` | `${name:FOLDER:FILE}` | the whole content of a file, including a trailing newline |
//! | `EnvVarConfigProvider` | `${name:VARIABLE}` | an environment variable |
//!
//! `config.providers` defines their names. As in Kafka, a reference to a key that does not exist is left unchanged. So
//! is one to any other class, because only Java could load it. Restrictions (`allowed.paths`, `allowlist.pattern`) are
//! not applied.
//!
//! A reference names a file on the machine that the configuration is for. Only [`load`] and [`resolve`] read files on
//! this machine. Never use them for a configuration from elsewhere, because its author could refer to the operator's
//! secrets.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::{fs, io};

use crate::{ConfigError, Properties};

/// The setting that lists the providers' names.
const NAMES: &str = "config.providers";

/// One of Kafka's own providers.
#[derive(Debug, Clone, Copy)]
enum ConfigProvider {
    File,
    Directory,
    Environment,
}

impl ConfigProvider {
    fn of_class(class: &str) -> Option<Self> {
        match class.strip_prefix("org.apache.kafka.common.config.provider.")? {
            "FileConfigProvider" => Some(Self::File),
            "DirectoryConfigProvider" => Some(Self::Directory),
            "EnvVarConfigProvider" => Some(Self::Environment),
            _ => None,
        }
    }

    /// The file that has the value.
    fn find_file(self, reference: &ProviderReference<'_>) -> Option<PathBuf> {
        let ProviderReference { path, key, .. } = reference;
        if path.is_empty() {
            return None;
        }
        match self {
            Self::File => Some(path.into()),
            // A name that contains a path is not a file in the directory.
            Self::Directory if Path::new(key).file_name() != Some(key.as_ref()) => None,
            Self::Directory => Some(Path::new(path).join(key)),
            Self::Environment => None,
        }
    }

    /// The value, from the content of that file.
    fn find_value(self, content: io::Result<Vec<u8>>, key: &str) -> Result<Option<String>, ConfigError> {
        use io::ErrorKind::{NotADirectory, NotFound};
        match (self, content) {
            (Self::Directory, Ok(bytes)) => Ok(Some(String::from_utf8_lossy(&bytes).into_owned())),
            (Self::Directory, Err(error)) if matches!(error.kind(), NotFound | NotADirectory) => Ok(None),
            (_, Ok(bytes)) => {
                let text = String::from_utf8(bytes).map_err(ConfigError::new)?;
                Ok(Properties::parse(&text).map_err(ConfigError::new)?.get(key).map(str::to_owned))
            }
            (_, Err(error)) => Err(ConfigError::new(error)),
        }
    }
}

/// A configuration with its references resolved.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ResolvedConfig {
    /// All keys. A reference that could not be resolved is left in its value.
    pub properties: Properties,
    /// Keys that refer to files that can't be read, with the reason. Kafka does not start in this case.
    pub unreadable_keys: BTreeMap<String, String>,
}

/// Reads the file that this process is configured with, and follows its references, including those to environment
/// variables. A reference that can't be followed stays: use [`Properties::get_resolved`] for values in which it matters.
///
/// # Errors
/// As [`Properties::read`].
pub fn load(file: &Path) -> Result<Properties, ConfigError> {
    Ok(resolve(&Properties::read(file)?, |name| std::env::var(name).ok()).properties)
}

impl Properties {
    /// The value of a key, trimmed, as Kafka does when it parses values; `None` if it is absent or empty.
    ///
    /// # Errors
    /// The value contains a reference that could not be followed. Otherwise the reference's text might be used as a
    /// password.
    pub fn get_resolved(&self, key: &str) -> Result<Option<&str>, ConfigError> {
        let Some(value) = self.get(key).map(str::trim).filter(|value| !value.is_empty()) else { return Ok(None) };
        if has_reference(value) {
            return Err(ConfigError::new(format!(
                "{key} contains a reference to a config provider that can't be followed: the provider is not one of Kafka's own, \
                 or its file, key or variable is missing or can't be read. Fix the reference, or write the value itself"
            )));
        }
        Ok(Some(value))
    }
}

/// Whether a value contains a reference to a config provider.
pub(crate) fn has_reference(value: &str) -> bool {
    next_reference(value, 0).is_some()
}

/// Resolves every reference to one of Kafka's own providers, in a configuration of this machine. `variable` returns the value of an
/// environment variable.
pub fn resolve(properties: &Properties, variable: impl Fn(&str) -> Option<String>) -> ResolvedConfig {
    resolve_with(properties, read_regular_file, variable)
}

/// Refuses anything but a regular file, because reading a named pipe would wait for a writer.
fn read_regular_file(path: &Path) -> io::Result<Vec<u8>> {
    if !fs::metadata(path)?.is_file() {
        return Err(io::Error::new(io::ErrorKind::NotFound, "it is not a regular file"));
    }
    fs::read(path)
}

/// The files that a configuration from another machine refers to, as they were read there.
#[derive(Clone, Default)]
pub struct ReferencedFiles(BTreeMap<PathBuf, Vec<u8>>);

impl FromIterator<(PathBuf, Vec<u8>)> for ReferencedFiles {
    /// Each path is as [`list_files`] returns it.
    fn from_iter<T: IntoIterator<Item = (PathBuf, Vec<u8>)>>(files: T) -> Self {
        Self(files.into_iter().collect())
    }
}

/// Shows only the paths, because the files have secrets.
impl std::fmt::Debug for ReferencedFiles {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_set().entries(self.0.keys()).finish()
    }
}

impl ReferencedFiles {
    /// Resolves the references to these files. All others stay.
    pub fn resolve(&self, properties: &Properties) -> Properties {
        self.resolve_with_variables(properties, &BTreeMap::new())
    }

    /// Resolves the references to these files, and to these environment variables of the same machine.
    pub fn resolve_with_variables(&self, properties: &Properties, variables: &BTreeMap<String, String>) -> Properties {
        let read = |path: &Path| self.0.get(path).cloned().ok_or_else(|| io::ErrorKind::NotFound.into());
        resolve_with(properties, read, |name| variables.get(name).cloned()).properties
    }
}

fn resolve_with(
    properties: &Properties,
    read: impl Fn(&Path) -> io::Result<Vec<u8>>,
    variable: impl Fn(&str) -> Option<String>,
) -> ResolvedConfig {
    let providers = find_builtin_providers(properties);
    let mut resolved = ResolvedConfig { properties: properties.clone(), unreadable_keys: BTreeMap::new() };
    if providers.is_empty() {
        return resolved;
    }

    for (key, value) in properties.iter().filter(|(_, value)| value.contains("${")) {
        let look_up = |reference: &ProviderReference<'_>| match providers.get(reference.provider) {
            Some(provider @ (ConfigProvider::File | ConfigProvider::Directory)) => {
                let Some(file) = provider.find_file(reference) else { return Ok(None) };
                provider
                    .find_value(read(&file), reference.key)
                    .map_err(|why| ConfigError::new(format!("{}: {why}", file.display())))
            }
            Some(ConfigProvider::Environment) if reference.path.is_empty() => Ok(variable(reference.key)),
            Some(ConfigProvider::Environment) => {
                Err(ConfigError::new("an environment variable has no path before its name"))
            }
            None => Ok(None),
        };
        match replace_references(value, look_up) {
            Ok(value) => resolved.properties.set(key, value),
            Err(reason) => _ = resolved.unreadable_keys.insert(key.to_owned(), reason.to_string()),
        }
    }
    resolved
}

/// The environment variables that a configuration refers to.
pub fn list_variables(properties: &Properties) -> BTreeSet<String> {
    let is_variable = |(provider, reference): &(_, ProviderReference<'_>)| {
        matches!(provider, ConfigProvider::Environment) && reference.path.is_empty()
    };
    list_references(properties).filter(is_variable).map(|(_, reference)| reference.key.to_owned()).collect()
}

/// The files that a configuration refers to.
pub fn list_files(properties: &Properties) -> BTreeSet<PathBuf> {
    list_references(properties).filter_map(|(provider, reference)| provider.find_file(&reference)).collect()
}

fn list_references(properties: &Properties) -> impl Iterator<Item = (ConfigProvider, ProviderReference<'_>)> {
    let providers = find_builtin_providers(properties);
    let references_in = |value| {
        std::iter::successors(next_reference(value, 0), move |previous| next_reference(value, previous.span.end))
    };
    properties
        .iter()
        .flat_map(move |(_, value)| references_in(value))
        .filter_map(move |reference| Some((*providers.get(reference.provider)?, reference)))
}

/// The providers in the configuration that are Kafka's own, by name.
fn find_builtin_providers(properties: &Properties) -> BTreeMap<&str, ConfigProvider> {
    let names = properties.get(NAMES).unwrap_or_default().split(',');
    let class = |name: &str| properties.get(&format!("{NAMES}.{name}.class"));
    names.filter_map(|name| Some((name, ConfigProvider::of_class(class(name)?.trim())?))).collect()
}

/// `${provider:path:key}`, or `${provider:key}` with an empty path.
#[derive(Debug, PartialEq, Eq)]
struct ProviderReference<'a> {
    span: Range<usize>,
    provider: &'a str,
    path: &'a str,
    key: &'a str,
}

/// The next reference at or after `from`.
fn next_reference(value: &str, mut from: usize) -> Option<ProviderReference<'_>> {
    loop {
        let start = from + value[from..].find("${")?;
        let end = start + value[start..].find('}')?;
        let inner = &value[start + 2..end];
        if let Some((provider, rest)) = inner.split_once(':') {
            let (path, key) = rest.split_once(':').unwrap_or(("", rest));
            return Some(ProviderReference { span: start..end + 1, provider, path, key });
        }
        from = end + 1;
    }
}

fn replace_references(
    value: &str,
    look_up: impl Fn(&ProviderReference<'_>) -> Result<Option<String>, ConfigError>,
) -> Result<String, ConfigError> {
    let mut text = String::with_capacity(value.len());
    let mut copied_up_to = 0;
    while let Some(reference) = next_reference(value, copied_up_to) {
        text.push_str(&value[copied_up_to..reference.span.start]);
        match look_up(&reference)? {
            Some(known) => text.push_str(&known),
            None => text.push_str(&value[reference.span.clone()]),
        }
        copied_up_to = reference.span.end;
    }
    text.push_str(&value[copied_up_to..]);
    Ok(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn references_are_found_as_kafka_finds_them() {
        let inner = |value: &'static str| {
            next_reference(value, 0).map(|reference| (reference.provider, reference.path, reference.key))
        };
        for (value, found) in [
            ("plain", None),
            ("${nothing}", None),
            ("${open:x", None),
            ("a ${nothing} ${env:X}", Some(("env", "", "X"))),
            ("${file:/a/b:c}", Some(("file", "/a/b", "c"))),
            ("${file:/a:b:c}", Some(("file", "/a", "b:c"))),
            ("${:}", Some(("", "", ""))),
        ] {
            assert_eq!(inner(value), found, "{value}");
        }
    }

    #[test]
    fn each_provider_reads_its_own_place() {
        let folder = tempfile::tempdir().unwrap();
        let place = folder.path().display();
        fs::write(folder.path().join("secrets"), "password=hünter2\nempty=\n").unwrap();
        let classes = "org.apache.kafka.common.config.provider.";
        let properties = Properties::new()
            .with("config.providers", "f,d,e,vault")
            .with("config.providers.f.class", format!("{classes}FileConfigProvider"))
            .with("config.providers.d.class", format!("{classes}DirectoryConfigProvider"))
            .with("config.providers.e.class", format!("{classes}EnvVarConfigProvider"))
            .with("config.providers.vault.class", "com.example.Vault");
        for (value, expected) in [
            ("<${f:@/secrets:password}>", Ok("<hünter2>")),
            ("${f:@/secrets:empty}${e:HOST}", Ok("broker-1")),
            ("${f:@/secrets:absent}", Ok("${f:@/secrets:absent}")),
            ("${d:@:secrets}", Ok("password=hünter2\nempty=\n")),
            ("${d:@:../secrets}", Ok("${d:@:../secrets}")),
            ("${e:ABSENT} ${vault:a:b} ${other:c}", Ok("${e:ABSENT} ${vault:a:b} ${other:c}")),
            ("${f:@/nowhere:password}", Err("nowhere")),
            ("${f:/dev/null:password}", Err("not a regular file")),
            ("${e:path:HOST}", Err("no path")),
        ] {
            let here = |text: &str| text.replace('@', &place.to_string());
            let found = resolve(&properties.clone().with("it", here(value)), |name| {
                (name == "HOST").then(|| "broker-1".to_owned())
            });
            match expected {
                Ok(expected) => assert_eq!(found.properties.get("it"), Some(here(expected).as_str()), "{value}"),
                Err(part) => assert!(found.unreadable_keys["it"].contains(part), "{found:?}"),
            }
            assert_eq!(found.unreadable_keys.len(), usize::from(expected.is_err()));
        }
        // Without `config.providers` there are no providers.
        let unnamed = Properties::new().with("it", "${e:HOST}");
        assert_eq!(resolve(&unnamed, |_| Some("broker-1".to_owned())).properties, unnamed);
    }
}
