//! Finds Java. Kafka 4 runs on the machine's default. ZooKeeper and earlier releases of Kafka run on Java 17, as they do in
//! the clusters that we migrate, and because most of them can't log in with SASL from Java 23 on (KAFKA-17078).

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::debian;
use super::server::ServerError;

/// Options for a Java process that is short-lived or mostly idle, where the optimizing compiler costs more CPU time than it saves.
pub const JAVA_QUICK_START: [&str; 2] = ["-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"];

/// Where Linux distributions install each Java.
const INSTALLED_JAVAS: &str = "/usr/lib/jvm";

/// Returns the default `java`: the one in `JAVA_HOME`, or else on the `PATH`.
///
/// # Errors
/// There is none that can be run.
pub fn find_default_java() -> Result<String, ServerError> {
    let mut candidates = Vec::new();
    if let Ok(home) = std::env::var("JAVA_HOME") {
        candidates.push(format!("{home}/bin/java"));
    }
    candidates.push("java".to_owned());
    let can_run = |java: &String| Command::new(java).arg("-version").output().is_ok_and(|run| run.status.success());
    let found = candidates.into_iter().find(can_run);
    found.ok_or_else(|| ServerError::new("there is no Java in JAVA_HOME or on the PATH: install Java 25"))
}

/// Returns the `java` of Java 17, whether or not that is the default.
///
/// # Errors
/// It is neither in `JAVA_HOME` nor in `/usr/lib/jvm`.
pub fn find_java_17() -> Result<String, ServerError> {
    let mut homes = Vec::from_iter(std::env::var_os("JAVA_HOME").map(PathBuf::from));
    if let Ok(entries) = fs::read_dir(INSTALLED_JAVAS) {
        homes.extend(entries.flatten().map(|entry| entry.path()));
    }
    match homes.iter().find(|home| is_java_17(home)) {
        Some(home) => Ok(home.join("bin/java").display().to_string()),
        None => Err(ServerError::new(format!(
            "old releases of Kafka need Java 17, and it is neither in JAVA_HOME nor in {INSTALLED_JAVAS}: install it beside \
             your default Java (on Debian 12: apt-get install openjdk-17-jre-headless)"
        ))),
    }
}

/// Returns Java 17 if it is installed, and otherwise the default, which is enough for ZooKeeper and Kafka 3.9. Without any Java
/// it installs Debian's, if we have the permission, and calls `say` first.
///
/// # Errors
/// There is no Java, and none can be installed.
pub fn find_java_for_zookeeper_mode(say: &dyn Fn(&str)) -> Result<String, ServerError> {
    let missing = match find_java_17().or_else(|_| find_default_java()) {
        Ok(java) => return Ok(java),
        Err(error) => error,
    };
    match debian::install(&["default-jre-headless"], say) {
        Ok(()) => find_default_java(),
        Err(reason) => Err(ServerError::new(format!("{missing} ({reason})"))),
    }
}

fn is_java_17(home: &Path) -> bool {
    let release = fs::read_to_string(home.join("release")).unwrap_or_default();
    let is_17 = release.lines().any(|line| line.starts_with("JAVA_VERSION=\"17"));
    is_17 && home.join("bin/java").exists()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_java_is_recognized_by_its_release_file_and_its_program() {
        for (version, has_program, expected) in [("17.0.19", true, true), ("25.0.3", true, false), ("17", false, false)]
        {
            let home = tempfile::tempdir().unwrap();
            fs::write(home.path().join("release"), format!("OS_NAME=\"Linux\"\nJAVA_VERSION=\"{version}\"\n")).unwrap();
            if has_program {
                fs::create_dir(home.path().join("bin")).unwrap();
                fs::write(home.path().join("bin/java"), "").unwrap();
            }
            assert_eq!(is_java_17(home.path()), expected, "{version}");
        }
    }
}
