//! The Java agent for brokers in KRaft mode beside releases before 3.5 (`docs/guides/old-releases.md`). This program embeds its source, which is
//! compiled on the machine that has the new release.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use diagnostics::Failure;

/// The files from which it is built, by name.
pub(crate) const SOURCES: [(&str, &str); 2] =
    [("Agent.java", include_str!("../agent/Agent.java")), ("build.sh", include_str!("../agent/build.sh"))];

/// The name of the result.
pub(crate) const JAR: &str = "agent.jar";

/// Builds the agent in `folder`, which is created, and tries it with the jars of a Kafka release in `libs`. Returns the jar's absolute
/// path. This blocks for some seconds.
///
/// # Errors
/// The folder can't be written, there is no Java with a compiler, or the agent refuses that release.
pub fn build(libs: &Path, folder: &Path) -> Result<PathBuf, Failure> {
    let failed = || Failure::failed("the agent was not built");
    fs::create_dir_all(folder).map_err(Failure::unwritten(folder))?;
    let [libs, folder] = [libs, folder].map(std::path::absolute);
    let (libs, folder) = libs.and_then(|libs| Ok((libs, folder?))).map_err(|error| failed().because(&error))?;
    SOURCES
        .iter()
        .try_for_each(|(name, text)| fs::write(folder.join(name), text))
        .map_err(Failure::unwritten(&folder))?;
    let output =
        Command::new("sh").arg(folder.join("build.sh")).arg(libs).output().map_err(|error| failed().because(&error))?;
    if output.status.success() {
        return Ok(folder.join(JAR));
    }
    Err(failed()
        .why(find_reason(&String::from_utf8_lossy(&output.stderr)))
        .next("use a release of Kafka that docs/guides/old-releases.md names, and a Java with the module jdk.compiler on which that release runs"))
}

/// The line of a failed build that says why.
pub(crate) fn find_reason(stderr: &str) -> String {
    let is_cause = |line: &&str| line.contains("agent stops") || line.contains("error:");
    stderr.lines().find(is_cause).or(stderr.lines().last()).unwrap_or("it printed nothing").trim().to_owned()
}
