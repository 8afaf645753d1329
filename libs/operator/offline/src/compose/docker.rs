//! The command `docker`, in the folder with the compose file.

use std::collections::{BTreeMap, BTreeSet};
use std::process::Output;

use deployment::containers::{ContainerDefinition, list_called_programs};
use deployment::machine::{RecordedCommand, RemoteMachine, collect_answer};
use diagnostics::Failure;
use serde_json::Value;

use super::ComposeProject;

/// Runs `docker`, and returns its output even if it has failed. It runs under `setsid`, so that Ctrl-C does not reach
/// it.
pub(super) async fn attempt_docker(arguments: &[&str]) -> Result<Output, Failure> {
    let purpose = format!("run `docker {}`", arguments.first().unwrap_or(&""));
    let record = RecordedCommand::begin("Docker", &purpose, &format!("docker {}", arguments.join(" ")));
    let output = collect_answer(tokio::process::Command::new("setsid").arg("docker").args(arguments), &[]).await;
    record.end(&output);
    output.map_err(|error| Failure::failed("docker can't be run").because(&error))
}

/// Runs `docker`, and returns its trimmed standard output. Fails unless it exits successfully.
pub(super) async fn run_docker(arguments: &[&str]) -> Result<String, Failure> {
    let output = attempt_docker(arguments).await?;
    if output.status.success() {
        return Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned());
    }
    Err(Failure::failed(format!("`docker {}` has failed", arguments.join(" ")))
        .why(format!("{:.600}", String::from_utf8_lossy(&output.stderr).trim()))
        .next("fix that, then run the same command again, in the folder with the compose file"))
}

pub(super) async fn read_json(arguments: &[&str]) -> Result<Value, Failure> {
    serde_json::from_str(&run_docker(arguments).await?)
        .map_err(|error| Failure::failed("the output of docker can't be read").because(&error))
}

/// The volumes of a container that its compose file does not name, by their paths. `inspected` is the output of `docker inspect`.
fn list_anonymous_volumes(inspected: &Value, declared: &[String]) -> BTreeMap<String, String> {
    let mut volumes = BTreeMap::new();
    for mount in inspected["Mounts"].as_array().into_iter().flatten() {
        if let Some(path) = mount["Destination"].as_str()
            && let Some(name) = mount["Name"].as_str()
            && !declared.iter().any(|target| target.trim_end_matches('/') == path)
        {
            volumes.insert(path.to_owned(), name.to_owned());
        }
    }
    volumes
}

/// A service's running container.
pub(super) struct ServiceContainer {
    pub(super) id: String,
    pub(super) definition: ContainerDefinition,
    /// Whether the container uses the host's network, where the names of services don't resolve.
    pub(super) uses_host_network: bool,
    /// Docker's name for each anonymous volume, by the path at which it is mounted.
    pub(super) anonymous_volumes: BTreeMap<String, String>,
}

impl ServiceContainer {
    /// Inspects the service's one running container. `declared` is the service's entry in `docker compose config`,
    /// where an anonymous volume has no source.
    pub(super) async fn read(project: &ComposeProject, service: &str, declared: &Value) -> Result<Self, Failure> {
        let id = project.run(&["ps", "--quiet", service]).await?;
        if id.lines().count() != 1 {
            return Err(Failure::failed(format!(
                "the service {service} has {} running containers",
                id.lines().count()
            ))
            .next("start it as it is; each broker needs a service of its own"));
        }

        let list = |key: &str| declared[key].as_array().into_iter().flatten();
        let target = |mount: &Value| Some(mount["target"].as_str()?.to_owned());
        let files = list("secrets").chain(list("configs")).filter_map(target).chain(["/run/secrets".to_owned()]);
        let mut lasting_mounts = Vec::from_iter(
            list("volumes").filter(|volume| volume["source"].is_string()).filter_map(target).chain(files),
        );
        let inspected = read_json(&["inspect", "--format={{json .}}", &id]).await?;
        let anonymous_volumes = list_anonymous_volumes(&inspected, &lasting_mounts);
        lasting_mounts.extend(anonymous_volumes.keys().cloned());

        let health_check =
            Vec::from_iter(declared["healthcheck"]["test"].as_array().into_iter().flatten().filter_map(Value::as_str));
        let programs = match health_check.as_slice() {
            ["CMD-SHELL", script] => list_called_programs(&["sh", "-c", script]),
            words => list_called_programs(words.get(1..).unwrap_or_default()),
        };
        let variables = declared["environment"].as_object().into_iter().flatten();
        let definition = ContainerDefinition {
            mounts: lasting_mounts.clone(),
            lasting_mounts,
            variables: variables
                .map(|(name, value)| (name.clone(), value.as_str().unwrap_or_default().to_owned()))
                .collect(),
            programs: BTreeSet::from_iter(programs),
            keeps_name: declared["hostname"].is_string() || declared["network_mode"] == "host",
            ..ContainerDefinition::default()
        };
        Ok(Self { id, definition, uses_host_network: declared["network_mode"] == "host", anonymous_volumes })
    }

    /// The host ports that Docker has chosen by itself, and will choose anew for the next container.
    pub(super) async fn list_random_ports(&self) -> Result<BTreeSet<String>, Failure> {
        let inspected = read_json(&["inspect", "--format={{json .}}", &self.id]).await?;
        let host_ports = |bindings: &Value| {
            let all =
                bindings.as_object().into_iter().flat_map(|ports| ports.values()).filter_map(Value::as_array).flatten();
            BTreeSet::from_iter(all.filter_map(|binding| binding["HostPort"].as_str()).map(str::to_owned))
        };
        Ok(&host_ports(&inspected["NetworkSettings"]["Ports"]) - &host_ports(&inspected["HostConfig"]["PortBindings"]))
    }

    /// Finds the innermost mount that contains `path`. Returns the volume's name, or the host's folder for a bind
    /// mount, and the path within it.
    pub(super) async fn locate(&self, path: &std::path::Path) -> Result<(String, String), Failure> {
        let mounts = read_json(&["inspect", "--format={{json .Mounts}}", &self.id]).await?;
        let split = |mount: &Value| {
            let rest = path.strip_prefix(mount["Destination"].as_str()?).ok()?.display().to_string();
            Some((mount["Name"].as_str().or(mount["Source"].as_str())?.to_owned(), rest))
        };
        let found = mounts.as_array().into_iter().flatten().filter_map(split).min_by_key(|(_, rest)| rest.len());
        found.ok_or_else(|| Failure::failed(format!("{} is on no volume", path.display())))
    }
}

/// An idle container of the new image, in which the smoke tests run. It is removed when this is dropped, and after ten
/// minutes at the latest.
pub(super) struct SmokeTestContainer(String);

impl SmokeTestContainer {
    /// Starts the container, with read-only access to the volumes of the container `beside`.
    pub(super) async fn start(image: &str, beside: &str, user: &str) -> Result<Self, Failure> {
        let volumes = format!("--volumes-from={beside}:ro");
        run_docker(&[
            "run",
            "--detach",
            "--rm",
            "--network=none",
            "--user",
            user,
            &volumes,
            "--entrypoint=sleep",
            image,
            "600",
        ])
        .await
        .map(Self)
    }

    pub(super) fn reach(&self) -> Result<RemoteMachine, Failure> {
        RemoteMachine::new("docker exec --interactive {host}", &self.0)
    }
}

impl Drop for SmokeTestContainer {
    fn drop(&mut self) {
        let record = RecordedCommand::begin("Docker", "end the smoke test", &format!("docker rm --force {}", self.0));
        record.end(&std::process::Command::new("docker").args(["rm", "--force", &self.0]).output());
    }
}
