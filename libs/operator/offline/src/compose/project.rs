//! How the brokers' compose project was started, and the calls of `docker compose` that reach it.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::Output;

use deployment::machine::RemoteMachine;
use diagnostics::Failure;
use metadata_core::foreign_text::ShellCommand;
use metadata_core::shell_command;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::docker::{attempt_docker, read_json, run_docker};

/// A line for each container, which [`StartedProject::parse`] reads.
const LABELS: &str = "--format={{.Label \"com.docker.compose.project\"}}\t{{.Label \"com.docker.compose.project.environment_file\"}}\t\
    {{.Label \"com.docker.compose.project.config_files\"}}\t{{.Label \"com.docker.compose.project.working_dir\"}}";

/// A project as the labels of a running container describe it. They don't show which of that the operator has typed.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct StartedProject {
    name: String,
    env_files: Vec<String>,
    /// Its compose files, in their order.
    pub(super) files: Vec<String>,
}

impl StartedProject {
    /// The project in the working directory in which this service runs.
    ///
    /// # Errors
    /// Docker can't be asked, or there is not exactly one such project.
    pub(super) async fn find(service: &str) -> Result<Self, Failure> {
        let here = fs::canonicalize(".").map_err(Failure::from_error)?;
        let is_here = |folder: &str| fs::canonicalize(folder).is_ok_and(|path| path == here);
        let of_service = format!("--filter=label=com.docker.compose.service={service}");
        let lines = run_docker(&["ps", &of_service, "--filter=label=com.docker.compose.oneoff=False", LABELS]).await?;
        let mut found = BTreeSet::from_iter(lines.lines().filter_map(|line| Self::parse(line, is_here)));

        if found.len() > 1 {
            let names = Vec::from_iter(found.iter().map(|project| project.name.as_str())).join(", ");
            let several = Failure::blocked(format!("the service {service} runs in several projects here: {names}"))
                .next("choose one with the variable COMPOSE_PROJECT_NAME");
            let usual = ComposeProject::default().read_config().await.unwrap_or_default();
            let chosen = std::env::var("COMPOSE_PROJECT_NAME").ok().or(usual["name"].as_str().map(str::to_owned));
            return found.into_iter().find(|project| Some(&project.name) == chosen.as_ref()).ok_or(several);
        }
        found.pop_first().ok_or_else(|| {
            Failure::failed(format!("no container of the service {service} runs that was started for this folder"))
                .next("start it as it is, and run this in the folder of its first compose file")
        })
    }

    /// Returns `None` for a project of another folder.
    fn parse(line: &str, is_here: impl Fn(&str) -> bool) -> Option<Self> {
        let [name, env_files, files, folder] = Vec::from_iter(line.split('\t')).try_into().ok()?;
        if !is_here(folder) {
            return None;
        }
        let list = |paths: &str| {
            let paths = paths.split(',').filter(|path| !path.is_empty()).map(Path::new);
            Vec::from_iter(paths.map(|path| path.strip_prefix(folder).unwrap_or(path).display().to_string()))
        };
        Some(Self { name: name.to_owned(), env_files: list(env_files), files: list(files) })
    }

    fn name_flag(&self) -> String {
        format!("--project-name={}", self.name)
    }

    /// The call that leaves nothing to compose's defaults, with `files` in place of the project's.
    pub(super) fn spell_out(&self, files: &[String]) -> ComposeProject {
        let mut flags = vec![self.name_flag(), "--project-directory=.".to_owned()];
        flags.extend(self.env_files.iter().map(|file| format!("--env-file={file}")));
        ComposeProject { files: files.to_vec(), flags }
    }

    /// The shortest call for which compose has this `config`, with the profiles that these services need.
    pub(super) async fn choose_call(&self, config: &Value, services: &[String]) -> ComposeProject {
        let mut chosen = self.spell_out(&self.files);
        'search: for files in [Vec::new(), self.files.clone()] {
            for flags in [Vec::new(), vec![self.name_flag()]] {
                let shorter = ComposeProject { files: files.clone(), flags };
                if shorter.read_config().await.is_ok_and(|read| read == *config) {
                    chosen = shorter;
                    break 'search;
                }
            }
        }
        let profiles = services.iter().filter_map(|service| config["services"][service]["profiles"][0].as_str());
        chosen.flags.extend(BTreeSet::from_iter(profiles).iter().map(|profile| format!("--profile={profile}")));
        chosen
    }
}

/// How compose is called in the working directory.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ComposeProject {
    /// The values of `--file`. It is empty if compose finds the files by itself.
    pub(super) files: Vec<String>,
    #[serde(default)]
    flags: Vec<String>,
}

impl ComposeProject {
    /// The beginning of each command, such as `docker compose --file kafka.yml`.
    pub fn render_command(&self) -> ShellCommand {
        let mut command = shell_command!("docker");
        for word in self.list_docker_arguments(&[]) {
            command += shell_command!(" {}", word);
        }
        command
    }

    /// The command that starts the project.
    pub fn render_start(&self) -> String {
        format!("{} up --detach", self.render_command())
    }

    fn list_docker_arguments<'a>(&'a self, arguments: &[&'a str]) -> Vec<&'a str> {
        let mut words = vec!["compose"];
        for file in &self.files {
            words.extend(["--file", file]);
        }
        words.extend(self.flags.iter().map(String::as_str));
        words.extend(arguments);
        words
    }

    pub(super) async fn attempt(&self, arguments: &[&str]) -> Result<Output, Failure> {
        attempt_docker(&self.list_docker_arguments(arguments)).await
    }

    pub(super) async fn run(&self, arguments: &[&str]) -> Result<String, Failure> {
        run_docker(&self.list_docker_arguments(arguments)).await
    }

    /// The project's merged configuration, with its variables filled in, and with the services of all profiles.
    pub(super) async fn read_config(&self) -> Result<Value, Failure> {
        read_json(&self.list_docker_arguments(&["--profile=*", "config", "--format=json"])).await
    }

    pub(super) fn reach_service(&self, service: &str) -> Result<RemoteMachine, Failure> {
        RemoteMachine::new(&format!("{} exec -T {{host}}", self.render_command()), service)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_labels_give_a_call_that_needs_no_default() {
        let call = |line: &str| {
            let project = StartedProject::parse(line, |folder| folder == "/here")?;
            Some(project.spell_out(&project.files).render_command().to_string())
        };
        assert_eq!(
            call("shop\t\t/here/a.yml,/other/my b.yml\t/here").unwrap(),
            "docker compose --file a.yml --file '/other/my b.yml' --project-name=shop --project-directory=."
        );
        assert!(call("shop\t/here/test.env\t/here/a.yml\t/here").unwrap().ends_with(" --env-file=test.env"));
        assert_eq!(call("shop\t\t/there/a.yml\t/there"), None);
    }
}
