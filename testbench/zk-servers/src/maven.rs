//! Downloads jars with Maven, each set into its own folder below cargo's target folder.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::{fs, io};

use super::debian;
use super::java::JAVA_QUICK_START;
use super::server::ServerError;

const DEBIAN_PACKAGE: &str = "maven";

/// A dependency, by its Maven coordinates.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MavenArtifact {
    /// The group id.
    pub group: &'static str,
    /// The artifact id.
    pub name: &'static str,
    /// The version.
    pub version: &'static str,
    /// The classifier, if it is not the main jar, for example `test`.
    pub classifier: Option<&'static str>,
    /// The groups of transitive dependencies that are excluded.
    pub without: &'static [&'static str],
}

impl MavenArtifact {
    /// The artifact with all its transitive dependencies.
    pub const fn new(group: &'static str, name: &'static str, version: &'static str) -> Self {
        Self { group, name, version, classifier: None, without: &[] }
    }
}

/// Downloads the artifacts and their dependencies once: they are kept below cargo's target folder, in a folder named
/// `name`, until other artifacts are requested under this name. Processes that request the same name wait for each
/// other. `say` is called before anything is downloaded or installed.
///
/// Blocks, for minutes if much has to be downloaded.
///
/// # Errors
/// There is no Maven and it can't be installed, or it can't download; the message contains a remedy.
pub fn maven_jars(name: &str, artifacts: &[MavenArtifact], say: &dyn Fn(&str)) -> Result<Vec<PathBuf>, ServerError> {
    JarCache { folder: find_target_folder().join(name), pom: pom(name, artifacts) }.jars(|pom, jars| {
        ensure_maven(say)?;
        say(&format!("fetching {name} with Maven into {}", jars.display()));
        fetch(pom, jars).map_err(|reason| {
            ServerError::new(format!(
                "mvn could not fetch {name}: {reason}. Check the network and Maven's settings, and try again"
            ))
        })
    })
}

/// The jars of one project.
struct JarCache {
    folder: PathBuf,
    pom: String,
}

impl JarCache {
    /// Returns the existing jars, or calls `fetch` with the project's file and the folder for the jars.
    fn jars(&self, fetch: impl FnOnce(&Path, &Path) -> Result<(), ServerError>) -> Result<Vec<PathBuf>, ServerError> {
        let in_cache = |error: io::Error| ServerError::new(format!("{}: {error}", self.folder.display()));
        fs::create_dir_all(&self.folder).map_err(in_cache)?;
        // Several test binaries may need it at once; the lock is released when the file is closed.
        let lock = fs::File::create(self.folder.join("lock")).map_err(in_cache)?;
        lock.lock().map_err(in_cache)?;
        let [complete, project, jars] = ["complete", "pom.xml", "lib"].map(|name| self.folder.join(name));
        // The mark contains the project that is complete, so that a change of the project is noticed.
        if fs::read_to_string(&complete).is_ok_and(|of| of == self.pom) {
            return list_jars(&jars).map_err(in_cache);
        }
        // An interrupted run may have left an incomplete jar.
        match fs::remove_dir_all(&jars) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(in_cache(error)),
            _ => {}
        }
        fs::write(&project, &self.pom).map_err(in_cache)?;
        fetch(&project, &jars)?;
        let found = list_jars(&jars).map_err(in_cache)?;
        fs::write(&complete, &self.pom).map_err(in_cache)?;
        Ok(found)
    }
}

fn ensure_maven(say: &dyn Fn(&str)) -> Result<(), ServerError> {
    let is_there = || Command::new("mvn").arg("--version").output().is_ok_and(|output| output.status.success());
    if is_there() {
        return Ok(());
    }
    let why = match debian::install(&[DEBIAN_PACKAGE], say) {
        Ok(()) if is_there() => return Ok(()),
        Ok(()) => "Maven was installed, but there is no mvn on the PATH".to_owned(),
        Err(reason) => format!("there is no mvn on the PATH, and {reason}"),
    };
    Err(ServerError::new(format!("{why}: install Maven (on Debian: apt-get install {DEBIAN_PACKAGE})")))
}

fn fetch(project: &Path, jars: &Path) -> Result<(), ServerError> {
    let java_options = std::env::var_os("MAVEN_OPTS").unwrap_or_else(|| JAVA_QUICK_START.join(" ").into());
    let fetched = Command::new("mvn")
        .env("MAVEN_OPTS", java_options)
        .args(["--batch-mode", "--quiet", "--file"])
        .arg(project)
        .arg("dependency:copy-dependencies")
        .arg(format!("-DoutputDirectory={}", jars.display()))
        .output()
        .map_err(|error| ServerError::new(format!("it can't be run: {error}")))?;
    if fetched.status.success() {
        return Ok(());
    }
    let output = String::from_utf8_lossy(&fetched.stdout).into_owned();
    Err(ServerError::new(output.lines().find(|line| line.contains("ERROR")).unwrap_or("no reason given").trim()))
}

/// A project that only has dependencies.
fn pom(name: &str, artifacts: &[MavenArtifact]) -> String {
    let dependencies: String = artifacts.iter().map(dependency).collect();
    format!(
        r#"<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>store-zk.testkit</groupId>
  <artifactId>{name}</artifactId>
  <version>1</version>
  <dependencies>
{dependencies}  </dependencies>
</project>
"#
    )
}

fn dependency(artifact: &MavenArtifact) -> String {
    let MavenArtifact { group, name, version, classifier, without } = artifact;
    let classifier = classifier.map(|name| format!("<classifier>{name}</classifier>")).unwrap_or_default();
    let exclusions: String = without
        .iter()
        .map(|group| format!("<exclusion><groupId>{group}</groupId><artifactId>*</artifactId></exclusion>"))
        .collect();
    let exclusions = if exclusions.is_empty() { exclusions } else { format!("<exclusions>{exclusions}</exclusions>") };
    format!(
        "    <dependency><groupId>{group}</groupId><artifactId>{name}</artifactId>\
         <version>{version}</version>{classifier}{exclusions}</dependency>\n"
    )
}

pub(super) fn list_jars(folder: &Path) -> io::Result<Vec<PathBuf>> {
    let mut jars = Vec::new();
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        if path.extension().is_some_and(|extension| extension == "jar") {
            jars.push(path);
        }
    }
    if jars.is_empty() {
        return Err(io::Error::new(io::ErrorKind::NotFound, "no jars"));
    }
    jars.sort();
    Ok(jars)
}

/// Java's class path for these jars.
pub fn class_path(jars: &[PathBuf]) -> String {
    jars.iter().map(|jar| jar.to_string_lossy()).collect::<Vec<_>>().join(":")
}

/// Cargo's target folder, which contains the running binary and is marked by cargo. For an installed binary the
/// system's temporary folder is used.
pub fn find_target_folder() -> PathBuf {
    let binary = std::env::current_exe().unwrap_or_default();
    let target = binary.ancestors().find(|folder| folder.join("CACHEDIR.TAG").exists());
    match target {
        Some(target) => target.to_path_buf(),
        None => std::env::temp_dir(),
    }
}

#[cfg(test)]
mod on_files {
    use super::*;

    fn put(jars: &Path, names: &[&str]) -> Result<(), ServerError> {
        fs::create_dir_all(jars).unwrap();
        for name in names {
            fs::write(jars.join(name), "").unwrap();
        }
        Ok(())
    }

    fn names(jars: &[PathBuf]) -> Vec<&str> {
        jars.iter().map(|jar| jar.file_name().unwrap().to_str().unwrap()).collect()
    }

    #[test]
    fn what_is_complete_is_not_fetched_again_until_something_else_is_asked_for() {
        let folder = tempfile::tempdir().unwrap();
        let cache = |pom: &str| JarCache { folder: folder.path().join("kafka"), pom: pom.to_owned() };
        let first = cache("one").jars(|project, jars| {
            assert_eq!(fs::read_to_string(project).unwrap(), "one");
            put(jars, &["b.jar", "a.jar", "notes.txt"])
        });
        assert_eq!(names(&first.unwrap()), ["a.jar", "b.jar"]);
        let again = cache("one").jars(|_, _| panic!("it is there"));
        assert_eq!(names(&again.unwrap()), ["a.jar", "b.jar"]);
        let other = cache("two").jars(|_, jars| put(jars, &["c.jar"]));
        assert_eq!(names(&other.unwrap()), ["c.jar"], "what was there before is gone");
    }

    #[test]
    fn what_was_not_fetched_to_its_end_is_fetched_anew() {
        let folder = tempfile::tempdir().unwrap();
        let cache = JarCache { folder: folder.path().to_owned(), pom: "one".to_owned() };
        let failed = cache.jars(|_, jars| {
            put(jars, &["half.jar"])?;
            Err(ServerError::new("the network went away"))
        });
        assert_eq!(failed.unwrap_err().to_string(), "the network went away");
        assert!(cache.jars(|_, jars| put(jars, &[])).unwrap_err().to_string().contains("no jars"));
        assert_eq!(names(&cache.jars(|_, jars| put(jars, &["whole.jar"])).unwrap()), ["whole.jar"]);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_project_names_each_artifact_and_what_is_left_out() {
        let plain = MavenArtifact::new("g", "a", "1");
        let text = pom("x-1", &[plain, MavenArtifact { name: "b", without: &["log"], ..plain }]);
        for expected in [
            "<artifactId>x-1</artifactId>",
            "<dependency><groupId>g</groupId><artifactId>a</artifactId><version>1</version></dependency>",
            "<version>1</version><exclusions><exclusion><groupId>log</groupId><artifactId>*</artifactId></exclusion>\
             </exclusions></dependency>",
        ] {
            assert!(text.contains(expected), "{expected}: {text}");
        }
    }
}
