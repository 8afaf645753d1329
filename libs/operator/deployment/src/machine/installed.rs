//! Recognizes the new release on a machine, and chooses its Java, from what `list_installed` has reported. Pure.

use std::path::Path;

use diagnostics::Failure;
use launch::JavaRuntime;
use metadata_core::shell_command;

use super::{ScriptOutput, is_shell_safe};
use crate::file_names::FILE_NAME;

/// Where a Java was found, from the most to the least preferred.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum JavaOrigin {
    /// `brokers.java` names it.
    Named,
    /// The broker runs with it.
    Server,
    /// It is in one of the usual folders.
    Installed,
    /// It is in `JAVA_HOME` or on the `PATH`.
    Default,
}

/// A folder with `bin/java`.
#[derive(Debug)]
struct JavaCandidate<'a> {
    origin: JavaOrigin,
    home: &'a str,
    /// Its major version; `None` if it was not run.
    version: Option<u32>,
    /// A path in it, or above it, that another user can change; empty if there is none.
    open_part: &'a str,
}

impl<'a> JavaCandidate<'a> {
    fn parse(line: &'a str) -> Option<Self> {
        let mut fields = line.split('\t');
        let origin = match fields.next()? {
            "named" => JavaOrigin::Named,
            "server" => JavaOrigin::Server,
            "installed" => JavaOrigin::Installed,
            _ => JavaOrigin::Default,
        };
        // The folder must be safe for a shell, because it is written into units and scripts.
        let home = fields.next().filter(|home| home.starts_with('/') && is_shell_safe(home, "/._-+@"))?;
        let version = fields.next().and_then(|version| version.parse().ok());
        Some(Self { origin, home, version, open_part: fields.next().unwrap_or_default() })
    }

    /// The sort key. After the origin, releases with long-term support come first, and then shorter paths, because a
    /// long one has a version that an update changes.
    fn rank(&self) -> (JavaOrigin, u8, usize, &str) {
        let support = match self.version {
            Some(17) => 0,
            Some(21) => 1,
            _ => 2,
        };
        (self.origin, support, self.home.len(), self.home)
    }
}

/// The new release on one machine.
#[derive(Debug, Clone)]
pub(crate) struct InstalledRelease {
    /// Such as `4.4.0`; `None` if the folder has no Kafka.
    pub(crate) version: Option<String>,
    /// The Java for it, or why it may not be run.
    pub(crate) java: Result<JavaRuntime, Failure>,
}

impl InstalledRelease {
    /// `named_java` is the folder that the operator has named, if any.
    pub(crate) fn parse(output: &ScriptOutput, named_java: Option<&str>) -> Self {
        let version = output.text("clients-jar").lines().find_map(|name| read_jar_version(name, "kafka-clients-"));
        let is_3 = version.as_ref().is_some_and(|version| version.starts_with("3."));
        let needed_java = if is_3 { 8 } else { 17 };
        let java = match output.text("release-open-part").as_str() {
            "" => choose_java(&output.text("javas"), needed_java, named_java),
            part => Err(refuse_open_release(part, &output.text("release-folder"))),
        };
        Self { version, java }
    }

    /// The value of `$java_home` in a script. Without one the script runs nothing of the release.
    pub(crate) fn java_home(&self) -> &str {
        self.java.as_ref().map_or("", |java| &java.home)
    }

    /// Whether its tools may be run.
    pub(crate) fn is_runnable(&self) -> bool {
        self.version.is_some() && self.java.is_ok()
    }
}

/// The version in a name such as `kafka-clients-4.4.0.jar`.
fn read_jar_version(name: &str, prefix: &str) -> Option<String> {
    Some(name.strip_circumfix(prefix, ".jar")?.split('-').next()?.to_owned())
}

/// The failure for a release that another user can change. `part` is only the first such path, so if it lies within the
/// release, the advice covers the whole release.
fn refuse_open_release(part: &str, release: &str) -> Failure {
    let command = if !release.is_empty() && Path::new(part).starts_with(release) {
        shell_command!("chown -R root {0} && chmod -R go-w {0}", release)
    } else {
        shell_command!("chown root {0} && chmod go-w {0}", part)
    };
    Failure::blocked(format!("the new release is not run, because another user can change {part}")).next(format!(
        "run `{command}` there. Or, if that is the brokers' user, have the controllers share it: name it in controllers.user"
    ))
}

fn advise_on_owner(part: &str) -> String {
    format!("have root own {part} and the programs in it, and let no other user write there (`chown`, `chmod go-w`)")
}

fn choose_java(listing: &str, needed: u32, named: Option<&str>) -> Result<JavaRuntime, Failure> {
    let mut candidates = Vec::from_iter(listing.lines().filter_map(JavaCandidate::parse));
    let brokers_home = candidates.iter().find(|java| java.origin == JavaOrigin::Server).map(|java| java.home);
    candidates.retain(|java| named.is_none_or(|named| java.home == named));
    candidates.sort_by(|one, other| one.rank().cmp(&other.rank()));
    for JavaCandidate { home, version, open_part, .. } in &candidates {
        if let Some(version) = *version
            && version >= needed
            && open_part.is_empty()
        {
            return Ok(JavaRuntime { home: (*home).to_owned(), version, is_the_brokers: brokers_home == Some(home) });
        }
    }

    let place = named.unwrap_or("the usual places");
    let mut failure =
        Failure::failed(format!("the new release needs Java {needed} or later, and none was found in {place}"));
    if let Some(JavaCandidate { home, open_part, .. }) = candidates.iter().find(|java| !java.open_part.is_empty()) {
        failure = failure
            .why(format!("the Java in {home} was skipped, because another user can change {open_part}"))
            .next(format!("if that is the one, {}", advise_on_owner(open_part)));
    }
    Err(failure.next(format!(
        "install one beside the present Java, and keep that as the default; if it is not found, name its folder in brokers.java of {FILE_NAME}"
    )))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_brokers_java_comes_first_and_that_of_another_user_never() {
        let own = |version: u32| format!("server\t/own\t{version}\t\n");
        let installed =
            "installed\t/jvm/java-22\t22\t\ninstalled\t/jvm/java-17.0.9\t17\t\ninstalled\t/jvm/java-17\t17\t\n";
        let planted = "installed\t/opt/app-17\t17\t/opt/app-17\n";
        for (listing, named, expected) in [
            (own(21) + installed, None, Ok(("/own", true))),
            (own(11) + installed, None, Ok(("/jvm/java-17", false))),
            (format!("{planted}{installed}"), None, Ok(("/jvm/java-17", false))),
            ("default\t/usr\t17\t\ninstalled\t/jvm/java-22\t22\t".to_owned(), None, Ok(("/jvm/java-22", false))),
            (format!("named\t/own\t17\t\n{}", own(17)), Some("/own"), Ok(("/own", true))),
            (format!("named\t/old\t11\t\n{}", own(17)), Some("/old"), Err("none was found in /old")),
            (own(11) + planted, None, Err("another user can change /opt/app-17")),
            ("installed\t/a b\t17\t".to_owned(), None, Err("none was found")),
        ] {
            match (choose_java(&listing, 17, named), expected) {
                (Ok(java), Ok(expected)) => assert_eq!((java.home.as_str(), java.is_the_brokers), expected),
                (Err(failure), Err(expected)) => assert!(failure.to_string().contains(expected), "{failure}"),
                (found, _) => panic!("{listing}: {found:?}"),
            }
        }
    }

    #[test]
    fn one_command_closes_all_of_a_release() {
        for (part, command) in [
            ("/opt/k/libs", "`chown -R root /opt/k && chmod -R go-w /opt/k`"),
            ("/opt", "`chown root /opt && chmod go-w /opt`"),
        ] {
            let failure = refuse_open_release(part, "/opt/k");
            assert!(failure.remedies()[0].text.contains(command), "{part}");
        }
    }
}
