//! The override file, and whether compose will read it.
//!
//! With `COMPOSE_FILE` compose reads only the files that are named there, and fails if one is missing. So a placeholder
//! stands in for the override file while there is none.

use std::fs;
use std::path::Path;

use diagnostics::Failure;
use serde_json::Value;

use super::project::{ComposeProject, USUAL_OVERRIDE, read_variable};

const PLACEHOLDER_COMMENT: &str = "# A placeholder, which `zk2kraft compose` will replace.\n";

/// A dummy service that mounts `./`. Compose's merged configuration shows whether it was read, and where `./` is.
const PROBE_SERVICE: &str = "zk2kraft-probe";

/// Whether the file `name` exists, and is more than our placeholder.
pub(super) fn has_override(name: &str) -> bool {
    Path::new(name).exists() && !fs::read_to_string(name).is_ok_and(|text| text.starts_with(PLACEHOLDER_COMMENT))
}

/// Replaces the file in one step.
pub(super) fn write_override(project: &ComposeProject, text: impl AsRef<[u8]>) -> Result<(), Failure> {
    let name = project.override_file();
    let new = format!("{name}.new");
    let written = fs::write(&new, text).and_then(|()| fs::rename(&new, name));
    written.map_err(Failure::unwritten(Path::new(name)))
}

fn write_placeholder(project: &ComposeProject, services: &str) -> Result<(), Failure> {
    write_override(project, format!("{PLACEHOLDER_COMMENT}services: {{{services}}}\n"))
}

/// Removes the file, or leaves the placeholder if compose can't do without one.
pub(super) async fn withdraw_override(project: &ComposeProject) -> Result<(), Failure> {
    let name = project.override_file();
    if Path::new(name).exists() {
        fs::remove_file(name).map_err(Failure::unwritten(Path::new(name)))?;
    }
    if let Ok(output) = project.attempt(&["config", "--quiet"]).await
        && !output.status.success()
        && String::from_utf8_lossy(&output.stderr).contains(name)
    {
        write_placeholder(project, "")?;
    }
    Ok(())
}

/// How compose treats an override file in the working directory.
#[derive(Debug, PartialEq, Eq)]
enum OverrideUse {
    Read,
    Ignored,
    /// Compose reads the file, but resolves its relative paths in this other folder.
    ReadElsewhere(String),
}

impl OverrideUse {
    /// `config` is the output of `docker compose config` while the override file defines [`PROBE_SERVICE`].
    fn of(config: &Value, is_working_directory: impl Fn(&str) -> bool) -> Self {
        match config["services"][PROBE_SERVICE]["volumes"][0]["source"].as_str() {
            None => Self::Ignored,
            Some(folder) if is_working_directory(folder) => Self::Read,
            Some(folder) => Self::ReadElsewhere(folder.to_owned()),
        }
    }
}

/// Asks compose whether it would read the override file. There must be none yet.
///
/// # Errors
/// Blocked: it would not, and would start the old image on the converted volumes.
pub(super) async fn require_override_is_read(project: &ComposeProject) -> Result<(), Failure> {
    write_placeholder(project, &format!("{PROBE_SERVICE}: {{image: none, volumes: [\"./:/probe\"]}}"))?;
    let config = project.with_override().read_config().await;
    withdraw_override(project).await?;

    let here = fs::canonicalize(".").map_err(Failure::from_error)?;
    match OverrideUse::of(&config?, |folder| fs::canonicalize(folder).is_ok_and(|path| path == here)) {
        OverrideUse::Read => Ok(()),
        OverrideUse::ReadElsewhere(folder) => {
            Err(Failure::blocked("compose would not find the nodes' new files, so no broker was stopped")
                .why(format!("it looks for them in {folder}, beside the first compose file"))
                .next("run the same command in that folder"))
        }
        OverrideUse::Ignored => {
            let files = read_variable("COMPOSE_FILE").await;
            let separator = read_variable("COMPOSE_PATH_SEPARATOR").await;
            write_placeholder(project, "")?;
            Err(Failure::blocked(format!("compose would not read {USUAL_OVERRIDE}, so no broker was stopped"))
                .why("it would start the old image on the converted volumes")
                .next(advise_on_variable(files.as_deref(), separator.as_deref()))
                .next("if you have no COMPOSE_FILE, run the same command in the folder with your compose file"))
        }
    }
}

/// The advice to add the override file to `COMPOSE_FILE`. The arguments are the values of `COMPOSE_FILE` and
/// `COMPOSE_PATH_SEPARATOR`.
fn advise_on_variable(files: Option<&str>, separator: Option<&str>) -> String {
    let files = files.unwrap_or("YOUR_FILES");
    let separator = separator.unwrap_or(":");
    format!(
        "write `COMPOSE_FILE={files}{separator}{USUAL_OVERRIDE}` where you set that variable, such as in .env, then run the same \
         command again; an empty {USUAL_OVERRIDE} was written for that"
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
    fn the_line_to_write_keeps_the_operators_files() {
        assert!(
            advise_on_variable(Some("a.yml:b.yml"), None).contains("`COMPOSE_FILE=a.yml:b.yml:compose.override.yaml`")
        );
        assert!(advise_on_variable(Some("a.yml"), Some(",")).contains("`COMPOSE_FILE=a.yml,compose.override.yaml`"));
    }
}
