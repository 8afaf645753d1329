//! Finds or downloads the program of a real ZooKeeper.

use std::path::Path;

use super::java::find_java_for_zookeeper_mode;
use super::maven::{MavenArtifact, class_path, list_jars, maven_jars};
use super::server::ServerError;

/// A release line of ZooKeeper.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum ZooKeeperRelease {
    /// It comes with Kafka up to 2.3.
    V3_4,
    /// It comes with Kafka 2.4 to 2.8.
    V3_5,
    /// It comes with Kafka 3.0 to 3.5.
    V3_6,
    /// It comes with Kafka 3.6 to 3.9.
    #[default]
    V3_8,
    /// No release of Kafka comes with it.
    V3_9,
}

impl ZooKeeperRelease {
    /// All of them, oldest first.
    pub const ALL: [Self; 5] = [Self::V3_4, Self::V3_5, Self::V3_6, Self::V3_8, Self::V3_9];

    /// The version that is downloaded.
    pub const fn version(self) -> &'static str {
        match self {
            Self::V3_4 => "3.4.14",
            Self::V3_5 => "3.5.9",
            Self::V3_6 => "3.6.4",
            Self::V3_8 => "3.8.4",
            Self::V3_9 => "3.9.3",
        }
    }

    /// ZooKeeper's own logger logs everything by default, so the simple one is used instead. ZooKeeper's project file
    /// doesn't include the last two artifacts, but without them the server starts and never serves.
    fn artifacts(self) -> [MavenArtifact; 4] {
        let server = MavenArtifact::new("org.apache.zookeeper", "zookeeper", self.version());
        [
            MavenArtifact { without: &["ch.qos.logback"], ..server },
            MavenArtifact::new("org.slf4j", "slf4j-simple", "1.7.30"),
            MavenArtifact::new("io.dropwizard.metrics", "metrics-core", "4.1.12.1"),
            MavenArtifact::new("org.xerial.snappy", "snappy-java", "1.1.10.5"),
        ]
    }
}

impl std::str::FromStr for ZooKeeperRelease {
    type Err = &'static str;

    /// Reads a line, such as `3.5`.
    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let is_named = |release: &Self| release.version().rsplit_once('.').is_some_and(|(line, _)| line == text);
        Self::ALL.into_iter().find(is_named).ok_or("choose 3.4, 3.5, 3.6, 3.8 or 3.9")
    }
}

/// An installed ZooKeeper that can be started.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ZooKeeperProgram {
    /// The `java` to run it with.
    pub java: String,
    /// Java's class path.
    pub class_path: String,
    /// Where it was found, as text for people.
    pub source: String,
}

/// Finds a ZooKeeper or downloads one from Maven, which is cached below cargo's target folder. `ZOOKEEPER_HOME` replaces the
/// default release. Java is installed if it is missing and we have the permission. `say` is called before anything is
/// downloaded or installed.
///
/// Blocks, for minutes if something has to be downloaded.
///
/// # Errors
/// Why there is none, and what to install.
pub fn find_zookeeper(release: ZooKeeperRelease, say: &dyn Fn(&str)) -> Result<ZooKeeperProgram, ServerError> {
    let java = find_java_for_zookeeper_mode(say)?;
    if release == ZooKeeperRelease::default()
        && let Some(home) = std::env::var_os("ZOOKEEPER_HOME")
    {
        return from_home(Path::new(&home), &java);
    }
    let jars = maven_jars(&format!("zookeeper-{}", release.version()), &release.artifacts(), say)?;
    let source = format!("ZooKeeper {} from Maven", release.version());
    Ok(ZooKeeperProgram { java, class_path: class_path(&jars), source })
}

fn from_home(home: &Path, java: &str) -> Result<ZooKeeperProgram, ServerError> {
    let jars = list_jars(&home.join("lib")).or_else(|_| list_jars(home));
    match jars {
        Ok(jars) if jars.iter().any(|jar| is_zookeeper_jar(jar)) => Ok(ZooKeeperProgram {
            java: java.to_owned(),
            class_path: class_path(&jars),
            source: format!("ZOOKEEPER_HOME={}", home.display()),
        }),
        _ => Err(ServerError::new(format!(
            "ZOOKEEPER_HOME is {}, but there is no zookeeper-*.jar in it or in its lib folder: unset it, or point it to \
             an unpacked ZooKeeper release",
            home.display()
        ))),
    }
}

fn is_zookeeper_jar(jar: &Path) -> bool {
    let name = jar.file_name().and_then(|name| name.to_str()).unwrap_or_default();
    name.strip_prefix("zookeeper").is_some_and(|rest| {
        let rest = rest.trim_start_matches('-');
        rest == ".jar" || rest.starts_with(|c: char| c.is_ascii_digit())
    })
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn only_the_servers_own_jar_counts() {
        for (name, expected) in [
            ("zookeeper-3.8.4.jar", true),
            ("zookeeper.jar", true),
            ("zookeeper-jute-3.8.4.jar", false),
            ("zookeeper-prometheus-metrics-3.8.4.jar", false),
            ("netty.jar", false),
        ] {
            assert_eq!(is_zookeeper_jar(Path::new(name)), expected, "{name}");
        }
    }

    #[test]
    fn a_home_without_a_server_is_refused_with_the_remedy() {
        let home = tempfile::tempdir().unwrap();
        let error = from_home(home.path(), "java").unwrap_err();
        assert!(
            error.to_string().contains("no zookeeper-*.jar")
                && error.to_string().contains("unpacked ZooKeeper release"),
            "{error}"
        );

        fs::create_dir(home.path().join("lib")).unwrap();
        for jar in ["zookeeper-3.9.3.jar", "netty.jar", "notes.txt"] {
            fs::write(home.path().join("lib").join(jar), "").unwrap();
        }
        let program = from_home(home.path(), "java").unwrap();
        let names: Vec<_> = program.class_path.split(':').filter_map(|jar| jar.rsplit('/').next()).collect();
        assert_eq!(names, ["netty.jar", "zookeeper-3.9.3.jar"]);
    }
}
