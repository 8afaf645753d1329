//! Has Kafka's own classes read a configuration.

use std::env;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use checks::MissingFact;
use diagnostics::Failure;
use kafka_config::Properties;
use kafka_config::private_file::write_private;
use tokio::process::Command;
use tokio::time::timeout;

/// Java and Kafka's classes take a second or two.
const ANSWERED_WITHIN: Duration = Duration::from_secs(60);

/// Kafka's `kafka-storage.sh`. `info` reads a configuration as a server does, and changes nothing.
const TOOL: [&str; 2] = ["kafka.tools.StorageTool", "info"];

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

/// The version of the Kafka release in this folder, for example `4.4.0`, if its jars show it.
pub(super) fn read_version(release: &Path) -> Option<String> {
    let version =
        |name: &str| Some(name.strip_prefix("kafka-clients-")?.strip_suffix(".jar")?.split('-').next()?.to_owned());
    std::fs::read_dir(find_libs(release).ok()?).ok()?.flatten().find_map(|jar| version(jar.file_name().to_str()?))
}

/// Has the Kafka release in this folder read a configuration. Returns why that release refuses it, if it does.
///
/// # Errors
/// There is no Kafka in the folder, or no Java.
pub async fn validate_config_with_kafka(release: &Path, config: &Properties) -> Result<Option<String>, Failure> {
    let unasked = |why: String| {
        Failure::failed("Kafka can't check the new configuration").why(why).next(
            "name the folder of the Kafka release that the broker will run, with its `libs`; Kafka 4 needs Java 17, in JAVA_HOME or as `java`",
        )
    };
    let libs = find_libs(release).map_err(|failure| unasked(failure.what().to_owned()))?;
    let folder = tempfile::tempdir().map_err(|error| unasked(error.to_string()))?;
    let file = folder.path().join("server.properties");
    write_private(&file, config.text()).map_err(|error| unasked(error.to_string()))?;
    let java = env::var_os("JAVA_HOME").map_or_else(|| PathBuf::from("java"), |home| Path::new(&home).join("bin/java"));
    let mut command = Command::new(&java);
    command.arg("-cp").arg(libs.join("*")).args(TOOL).arg("--config").arg(&file);
    command.stdin(Stdio::null()).kill_on_drop(true);
    let output = timeout(ANSWERED_WITHIN, command.output());
    let output = output.await.map_err(|_| unasked(format!("no answer within {} s", ANSWERED_WITHIN.as_secs())))?;
    let output = output.map_err(|error| unasked(format!("{}: {error}", java.display())))?;
    let text = format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    parse_storage_tool_output(&text).map_err(|error| unasked(error.to_string()))
}

/// What Kafka's output says: `None` if it accepts the configuration.
///
/// # Errors
/// The output is not that of the tool: its last line.
pub(crate) fn parse_storage_tool_output(text: &str) -> Result<Option<String>, MissingFact> {
    // It prints directories once it has accepted the configuration, and their problems, which are not the file's.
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
