//! The override file, and whether compose will read it.
//!
//! With `COMPOSE_FILE` compose reads only the files that are named there, and fails if one is missing. So a placeholder
//! stands in for the override file while there is none.

use std::fs;
use std::path::Path;

use diagnostics::Failure;
use serde_json::Value;

use super::OVERRIDE_FILE;
use super::docker::{attempt_docker, find_started_files, read_json, run_docker};

const PLACEHOLDER_COMMENT: &str = "# A placeholder, which `zk2kraft compose` will replace.\n";
const PROBE_SERVICE: &str = "zk2kraft-probe";

/// Whether the file `name` exists, and is more than our placeholder.
pub(super) fn has_override(name: &str) -> bool {
    Path::new(name).exists() && !fs::read_to_string(name).is_ok_and(|it| it.starts_with(PLACEHOLDER_COMMENT))
}

/// Replaces the file in one step.
pub(super) fn write_override(text: impl AsRef<[u8]>) -> Result<(), Failure> {
    let new = format!("{OVERRIDE_FILE}.new");
    let written = fs::write(&new, text).and_then(|()| fs::rename(&new, OVERRIDE_FILE));
    written.map_err(Failure::unwritten(Path::new(OVERRIDE_FILE)))
}

fn write_placeholder(services: &str) -> Result<(), Failure> {
    write_override(format!("{PLACEHOLDER_COMMENT}services: {{{services}}}\n"))
}

/// Removes the file, or leaves the placeholder if compose can't do without one.
pub(super) async fn withdraw_override() -> Result<(), Failure> {
    if Path::new(OVERRIDE_FILE).exists() {
        fs::remove_file(OVERRIDE_FILE).map_err(Failure::unwritten(Path::new(OVERRIDE_FILE)))?;
    }
    if let Ok(output) = attempt_docker(&["compose", "config", "--quiet"]).await
        && !output.status.success()
        && String::from_utf8_lossy(&output.stderr).contains(OVERRIDE_FILE)
    {
        write_placeholder("")?;
    }
    Ok(())
}

/// What compose makes of an override file in the working directory.
#[derive(Debug, PartialEq, Eq)]
enum OverrideUse {
    Read,
    Ignored,
    /// It looks for the file's relative paths in this other folder.
    ReadElsewhere(String),
}

impl OverrideUse {
    /// `config` is the output of `docker compose config` while the file has the probe.
    fn of(config: &Value, is_working_directory: impl Fn(&str) -> bool) -> Self {
        match config["services"][PROBE_SERVICE]["volumes"][0]["source"].as_str() {
            None => Self::Ignored,
            Some(folder) if is_working_directory(folder) => Self::Read,
            Some(folder) => Self::ReadElsewhere(folder.to_owned()),
        }
    }
}

/// The variables of compose, one on each line. Its older releases don't print them, and have those of this process and of `.env`.
async fn list_variables() -> String {
    if let Ok(printed) = run_docker(&["compose", "config", "--environment"]).await {
        return printed;
    }
    let own = std::env::var("COMPOSE_FILE").map(|files| format!("COMPOSE_FILE={files}\n")).unwrap_or_default();
    own + &fs::read_to_string(".env").unwrap_or_default()
}

/// Refuses if the services were started with `--file`, because our calls of compose would read other files, or none.
///
/// # Errors
/// Blocked: it is so. Or the placeholder can't be written.
pub(super) async fn require_same_files() -> Result<(), Failure> {
    let Some(started) = find_started_files().await else { return Ok(()) };
    let variables = list_variables().await;
    let named =
        variables.lines().find_map(|line| line.strip_prefix("COMPOSE_FILE=")).map(|it| it.trim_matches(['"', '\'']));
    if is_read_by_default(&started, named) {
        return Ok(());
    }
    write_placeholder("")?;
    Err(Failure::blocked("compose would not read the files from which the services were started, so no broker was stopped")
        .why(format!("they were started from {started}"))
        .next(format!(
            "write `COMPOSE_FILE={}:{OVERRIDE_FILE}` into .env, and leave out --file from now on; then run the same command again",
            started.trim_end_matches(&format!(":{OVERRIDE_FILE}"))
        )))
}

/// Whether compose reads each of the `started` files without a flag. `named` is the value of `COMPOSE_FILE`.
fn is_read_by_default(started: &str, named: Option<&str>) -> bool {
    let name_of = |path: &str| path.rsplit('/').next().unwrap_or(path).to_owned();
    let read = match named {
        Some(named) => Vec::from_iter(named.split([':', ',', ';']).map(name_of)),
        None => {
            let usual = ["compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml"];
            Vec::from_iter(usual.into_iter().find(|it| Path::new(it).exists()).map(str::to_owned))
        }
    };
    started.split(':').map(name_of).all(|name| name == OVERRIDE_FILE || read.contains(&name))
}

/// Asks compose whether it would read the override file. There must be none yet.
///
/// # Errors
/// Blocked: it would not, and would start the old image on the converted volumes.
pub(super) async fn require_override_is_read() -> Result<(), Failure> {
    write_placeholder(&format!("{PROBE_SERVICE}: {{image: none, volumes: [\"./:/probe\"]}}"))?;
    let config = read_json(&["compose", "config", "--format=json"]).await;
    withdraw_override().await?;
    let here = fs::canonicalize(".").map_err(Failure::from_error)?;
    match OverrideUse::of(&config?, |folder| fs::canonicalize(folder).is_ok_and(|it| it == here)) {
        OverrideUse::Read => Ok(()),
        OverrideUse::ReadElsewhere(folder) => {
            Err(Failure::blocked("compose would not find the nodes' new files, so no broker was stopped")
                .why(format!("it looks for them in {folder}, beside the first compose file"))
                .next(format!("run the same command in that folder, with the {OVERRIDE_FILE} there in COMPOSE_FILE")))
        }
        OverrideUse::Ignored => {
            let variables = list_variables().await;
            write_placeholder("")?;
            Err(Failure::blocked(format!("compose would not read {OVERRIDE_FILE}, so no broker was stopped"))
                .why("it would start the old image on the converted volumes")
                .next(advise_on_variable(&variables))
                .next("if you have no COMPOSE_FILE, run the same command in the folder with your compose file"))
        }
    }
}

/// `variables` is the result of [`list_variables`].
fn advise_on_variable(variables: &str) -> String {
    let find = |name: &str| variables.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix('='));
    let files = find("COMPOSE_FILE").unwrap_or("YOUR_FILES");
    let separator = find("COMPOSE_PATH_SEPARATOR").unwrap_or(":");
    format!(
        "write `COMPOSE_FILE={files}{separator}{OVERRIDE_FILE}` where you set that variable, such as in .env, then run the same \
         command again; an empty {OVERRIDE_FILE} was written for that"
    )
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_override_counts_as_read_only_if_compose_shows_it_with_paths_in_this_folder() {
        let with_probe = |source| json!({"services": {"kafka": {}, PROBE_SERVICE: {"volumes": [{"source": source}]}}});
        for (config, expected) in [
            (with_probe("/here"), OverrideUse::Read),
            (with_probe("/here/stacks"), OverrideUse::ReadElsewhere("/here/stacks".to_owned())),
            (json!({"services": {"kafka": {"volumes": [{"source": "/here"}]}}}), OverrideUse::Ignored),
        ] {
            assert_eq!(OverrideUse::of(&config, |folder| folder == "/here"), expected);
        }
    }

    #[test]
    fn every_file_of_the_running_services_must_be_read_without_a_flag() {
        assert!(is_read_by_default("a.yml:stacks/b.yml", Some("./a.yml:stacks/b.yml:compose.override.yaml")));
        assert!(!is_read_by_default("a.yml:b.yml", Some("a.yml:compose.override.yaml")));
        assert!(!is_read_by_default("a.yml", None));
    }

    #[test]
    fn the_line_to_write_keeps_the_operators_files() {
        for (variables, line) in [
            ("A=1\nCOMPOSE_FILE=a.yml:b.yml", "`COMPOSE_FILE=a.yml:b.yml:compose.override.yaml`"),
            ("COMPOSE_FILE=a.yml\nCOMPOSE_PATH_SEPARATOR=,", "`COMPOSE_FILE=a.yml,compose.override.yaml`"),
        ] {
            assert!(advise_on_variable(variables).contains(line), "{variables}");
        }
    }
}
