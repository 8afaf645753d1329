//! A release of Kafka: where its jars are, and what its own classes say about a configuration.

use std::path::{Path, PathBuf};

use diagnostics::{Failure, MissingFact};

/// The folder with the jars of the Kafka release in this one.
///
/// # Errors
/// There is none.
pub fn find_libs(release: &Path) -> Result<PathBuf, Failure> {
    ["libs", "lib"].map(|name| release.join(name)).into_iter().find(|libs| libs.is_dir()).ok_or_else(|| {
        Failure::failed(format!("{} has no folder `libs`", release.display()))
            .next("name the folder into which Kafka was unpacked")
    })
}

/// Parses the output of `kafka-storage.sh info`. Returns why the tool refuses the configuration, or `None` if it
/// accepts it.
///
/// # Errors
/// The tool has not run properly. The error has the most relevant line of the output.
pub fn parse_storage_tool_output(text: &str) -> Result<Option<String>, MissingFact> {
    // The tool lists directories only once it has accepted the configuration. Any problems that it finds concern them,
    // and not the file.
    if ["Found log director", "Found metadata", "Found problem"].iter().any(|line| text.contains(line)) {
        return Ok(None);
    }
    let refusal = text.lines().find_map(|line| {
        let (_, refusal) =
            line.split_once("ConfigException: ").or_else(|| line.split_once("IllegalArgumentException: "))?;
        Some(refusal.trim_start_matches("requirement failed: ").to_owned())
    });
    refusal.map(Some).ok_or_else(|| {
        let line = text.lines().find(|line| line.contains("UnsupportedClassVersionError")).or(text.lines().last());
        MissingFact::new(line.unwrap_or("it printed nothing").trim())
    })
}
