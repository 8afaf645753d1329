//! The files of the brokers' compose project, and the calls of `docker compose` with them.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Output;

use deployment::machine::RemoteMachine;
use diagnostics::Failure;
use metadata_core::foreign_text::ShellCommand;
use metadata_core::shell_command;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::docker::{attempt_docker, read_json, run_docker};

/// The override file that compose reads by itself.
pub(super) const USUAL_OVERRIDE: &str = "compose.override.yaml";

/// The override file for an operator who uses `--file`. It has another name, because compose would add the usual one to
/// any other project in the same folder.
const NAMED_OVERRIDE: &str = "compose.kraft.yaml";

/// The files that compose looks for by itself. It takes the first that exists.
const USUAL_FILES: [&str; 4] = ["compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml"];

/// How the operator calls compose in the working directory.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ComposeProject {
    /// The values of `--file`, without the override file. It is empty if compose finds the files by itself.
    files: Vec<String>,
}

/// The value of a variable of compose, such as `COMPOSE_FILE`.
pub(super) async fn read_variable(name: &str) -> Option<String> {
    let variables = match run_docker(&["compose", "config", "--environment"]).await {
        Ok(printed) => printed,
        // This command fails with older releases of compose, and with any release that finds no compose file.
        Err(_) => match std::env::var(name) {
            Ok(value) => return Some(value),
            Err(_) => fs::read_to_string(".env").ok()?,
        },
    };
    let value = variables.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix('='))?;
    Some(value.trim_matches(['"', '\'']).to_owned())
}

/// The files from which the running container of this service was started. There are none if the working directory has no such container.
async fn list_started_files(service: &str) -> Result<Vec<String>, Failure> {
    let here = std::env::current_dir().map_err(Failure::from_error)?;
    let labels = run_docker(&[
        "ps",
        &format!("--filter=label=com.docker.compose.project.working_dir={}", here.display()),
        &format!("--filter=label=com.docker.compose.service={service}"),
        "--format={{.Label \"com.docker.compose.project.config_files\"}}",
    ])
    .await?;
    let mut files = Vec::new();
    for path in labels.lines().take(1).flat_map(|line| line.split(',')).map(Path::new) {
        files.push(path.strip_prefix(&here).unwrap_or(path).display().to_string());
    }
    Ok(files)
}

impl ComposeProject {
    /// The project of this service, as it was started.
    ///
    /// # Errors
    /// Docker can't be asked.
    pub(super) async fn find(service: &str) -> Result<Self, Failure> {
        let started = list_started_files(service).await?;
        let usual_file = USUAL_FILES.into_iter().find(|file| Path::new(file).exists());
        let default_files = read_variable("COMPOSE_FILE").await.or(usual_file.map(str::to_owned));
        let resolve = |file: &str| fs::canonicalize(file).unwrap_or_else(|_| PathBuf::from(file));
        Ok(Self::of(started, &default_files.unwrap_or_default(), resolve))
    }

    /// The project that was started from the files `started`. It needs no `--file` if compose finds all of them by
    /// itself. `default_files` lists the files that compose finds, in the format of `COMPOSE_FILE`. `resolve` returns a
    /// file's full path, because files in different folders often have the same name.
    fn of(mut started: Vec<String>, default_files: &str, resolve: impl Fn(&str) -> PathBuf) -> Self {
        started.retain(|file| file != USUAL_OVERRIDE && file != NAMED_OVERRIDE);
        // The separator is a colon, unless `COMPOSE_PATH_SEPARATOR` chooses another.
        let default_paths = Vec::from_iter(default_files.split([':', ',', ';']).map(&resolve));
        if started.iter().all(|file| default_paths.contains(&resolve(file))) {
            return Self::default();
        }
        Self { files: started }
    }

    /// The name of the file that makes compose start the nodes in KRaft mode.
    pub fn override_file(&self) -> &'static str {
        if self.files.is_empty() { USUAL_OVERRIDE } else { NAMED_OVERRIDE }
    }

    /// Whether the operator must add the override file to each command, with `--file`.
    pub fn must_name_override(&self) -> bool {
        !self.files.is_empty()
    }

    /// The project once it has the override file.
    #[must_use]
    pub fn with_override(&self) -> Self {
        let mut files = self.files.clone();
        if self.must_name_override() {
            files.push(NAMED_OVERRIDE.to_owned());
        }
        Self { files }
    }

    /// The beginning of each command, such as `docker compose --file kafka.yml`.
    pub fn render_command(&self) -> ShellCommand {
        let mut command = shell_command!("docker compose");
        for file in &self.files {
            command += shell_command!(" --file {}", file);
        }
        command
    }

    fn list_docker_arguments<'a>(&'a self, arguments: &[&'a str]) -> Vec<&'a str> {
        let mut words = vec!["compose"];
        for file in &self.files {
            words.extend(["--file", file]);
        }
        words.extend(arguments);
        words
    }

    pub(super) async fn attempt(&self, arguments: &[&str]) -> Result<Output, Failure> {
        attempt_docker(&self.list_docker_arguments(arguments)).await
    }

    pub(super) async fn run(&self, arguments: &[&str]) -> Result<String, Failure> {
        run_docker(&self.list_docker_arguments(arguments)).await
    }

    /// The project's merged configuration, with its variables filled in.
    pub(super) async fn read_config(&self) -> Result<Value, Failure> {
        read_json(&self.list_docker_arguments(&["config", "--format=json"])).await
    }

    pub(super) fn reach_service(&self, service: &str) -> Result<RemoteMachine, Failure> {
        RemoteMachine::new(&format!("{} exec -T {{host}}", self.render_command()), service)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_named_only_if_compose_would_not_read_them_by_itself() {
        for (started, default_files, start) in [
            ("compose.yaml compose.override.yaml", "compose.yaml", "docker compose"),
            ("a.yml stacks/b.yml", "./a.yml:stacks/b.yml:compose.override.yaml", "docker compose"),
            ("a.yml", "compose.yaml", "docker compose --file a.yml --file compose.kraft.yaml"),
            ("a.yml", "/here/a.yml", "docker compose"),
            (
                "compose.yaml prod/compose.yaml",
                "compose.yaml",
                "docker compose --file compose.yaml --file prod/compose.yaml --file compose.kraft.yaml",
            ),
            (
                "a.yml b.yml compose.kraft.yaml",
                "",
                "docker compose --file a.yml --file b.yml --file compose.kraft.yaml",
            ),
        ] {
            let started = started.split(' ').map(str::to_owned).collect();
            let project = ComposeProject::of(started, default_files, |file| Path::new("/here").join(file));
            assert_eq!(&*project.with_override().render_command(), start);
        }
    }
}
