//! Runs `kubectl`, with the operator's own credentials.

use std::process::{Command, Output, Stdio};
use std::time::Duration;

use control_protocol::explain_store_error;
use diagnostics::Failure;
use metadata_core::stored_format::FormatVersion;
use serde_json::{Value, json};
use tokio::time::timeout;

use super::{list, text};
use crate::machine::{RecordedCommand, collect_answer};

/// A little more than the longest call, which waits five minutes for pods.
const CALL_TIMEOUT: Duration = Duration::from_secs(330);

/// How long a pod may take to start. It is looked at once a second.
const POD_START_SECONDS_MAX: u32 = 300;

/// The version of what we keep in an object, and the annotation for it, which version 1 leaves out.
const FORMAT: FormatVersion = FormatVersion(1);
const FORMAT_ANNOTATION: &str = "zk2kraft/format";

fn check_format(object: &Value) -> Result<(), Failure> {
    let Some(version) = object["metadata"]["annotations"][FORMAT_ANNOTATION].as_str() else { return Ok(()) };
    FORMAT.check_text(version).map_err(|why| {
        let name = format!("the {} {}", text(&object["kind"]), text(&object["metadata"]["name"]));
        explain_store_error(why.at(name)).next(why.choose_step(format!("remove its annotation {FORMAT_ANNOTATION}")))
    })
}

/// Runs `kubectl` for one namespace of one cluster.
#[derive(Debug, Clone, Copy)]
pub(super) struct Kubectl<'a> {
    pub(super) program: &'a str,
    /// Empty for the current context.
    pub(super) context: &'a str,
    pub(super) namespace: &'a str,
}

impl Kubectl<'_> {
    pub(super) fn list_flags(&self) -> Vec<String> {
        let mut flags = Vec::new();
        if !self.context.is_empty() {
            flags.push(format!("--context={}", self.context));
        }
        if !self.namespace.is_empty() {
            flags.push(format!("--namespace={}", self.namespace));
        }
        flags
    }

    fn record(&self, arguments: &[&str]) -> RecordedCommand {
        let command = format!("{} {} {}", self.program, self.list_flags().join(" "), arguments.join(" "));
        let purpose = format!("{} objects in {}", arguments.first().unwrap_or(&"get"), self.namespace);
        RecordedCommand::begin("Kubernetes", &purpose, &command)
    }

    /// Runs a call synchronously, for use in `Drop`, and ignores its result.
    pub(super) fn run_blocking(&self, arguments: &[&str]) {
        self.record(arguments).end(&self.begin(arguments).output());
    }

    /// Builds the command. It runs in a session of its own, so that Ctrl-C does not reach it.
    fn begin(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new("setsid");
        command.arg(self.program).args(self.list_flags()).args(arguments);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        command
    }

    /// Runs a call, and returns its output. Objects are passed as `input`, because other users can see a command line.
    ///
    /// # Errors
    /// It fails or hangs. A change may have been made all the same.
    pub(super) async fn run(&self, arguments: &[&str], input: &[u8]) -> Result<String, Failure> {
        read_output(arguments, &self.attempt(arguments, input).await?)
    }

    /// As [`Self::run`], but an exit code other than 0 is not an error.
    async fn attempt(&self, arguments: &[&str], input: &[u8]) -> Result<Output, Failure> {
        let failed = || describe_failed_call(arguments);
        let record = self.record(arguments);
        let mut command = tokio::process::Command::from(self.begin(arguments));
        let running = collect_answer(command.kill_on_drop(true), input);
        let output = timeout(CALL_TIMEOUT, running).await.map_err(|_| failed().why("it timed out"))?;
        record.end(&output);
        output.map_err(|error| failed().because(&error))
    }

    /// The objects that a call prints, one after the other or as a list.
    pub(super) async fn read(&self, arguments: &[&str], input: &[u8]) -> Result<Vec<Value>, Failure> {
        let printed = self.run(&[arguments, &["--output=json"]].concat(), input).await?;
        let objects: Result<Vec<Value>, _> = serde_json::Deserializer::from_str(&printed).into_iter().collect();
        let objects =
            objects.map_err(|error| Failure::failed("the output of kubectl can't be read").because(&error))?;
        let unpack = |object: Value| {
            if object["items"].is_array() { list(&object["items"]).cloned().collect() } else { vec![object] }
        };
        Ok(objects.into_iter().flat_map(unpack).collect())
    }

    /// Reads the objects with these names. One that does not exist is left out, and one of a newer format is refused.
    pub(super) async fn get(&self, names: &[&str]) -> Result<Vec<Value>, Failure> {
        let objects = self.read(&[&["get", "--ignore-not-found"], names].concat(), b"").await?;
        for object in &objects {
            check_format(object)?;
        }
        Ok(objects)
    }

    /// Replaces an object that was read from the API server, or creates a new one. Fails if the object has changed
    /// since it was read, or if the new one exists already.
    pub(super) async fn write(&self, object: &Value) -> Result<(), Failure> {
        let verb = if object["metadata"]["resourceVersion"].is_null() { "create" } else { "replace" };
        self.run(&[verb, "--filename=-"], object.to_string().as_bytes()).await.map(drop)
    }

    /// Creates or overwrites objects of ours, with server-side apply.
    pub(super) async fn apply(&self, objects: &[Value]) -> Result<(), Failure> {
        let all = json!({"apiVersion": "v1", "kind": "List", "items": objects}).to_string();
        self.run(&["apply", "--server-side", "--force-conflicts", "--filename=-"], all.as_bytes()).await.map(drop)
    }

    /// Deletes this very pod, and not the one that may have replaced it.
    pub(super) async fn delete_pod(&self, pod: &Value) -> Result<(), Failure> {
        let path = format!("--raw=/api/v1/namespaces/{}/pods/{}", self.namespace, text(&pod["metadata"]["name"]));
        let options =
            json!({"apiVersion": "v1", "kind": "DeleteOptions", "preconditions": {"uid": pod["metadata"]["uid"]}});
        let arguments = ["delete", &path, "--filename=-"];
        let output = self.attempt(&arguments, options.to_string().as_bytes()).await?;
        let stderr = String::from_utf8_lossy(&output.stderr);
        let is_gone = stderr.contains("(Conflict)") || stderr.contains("(NotFound)");
        if is_gone { Ok(()) } else { read_output(&arguments, &output).map(drop) }
    }

    /// Waits until a pod exists, and its containers run.
    ///
    /// # Errors
    /// They don't run within five minutes, or can't start, as when the image can't be pulled. The failure has the pod's
    /// latest warnings.
    pub(super) async fn wait_for_pod(&self, name: &str) -> Result<Value, Failure> {
        for _ in 0..POD_START_SECONDS_MAX {
            let pod = self.get(&["pod", name]).await?.pop().unwrap_or_default();
            let states = Vec::from_iter(list(&pod["status"]["containerStatuses"]).map(|status| &status["state"]));
            let all_containers_run = !states.is_empty() && states.iter().all(|state| state["running"].is_object());
            if all_containers_run && pod["metadata"]["deletionTimestamp"].is_null() {
                return Ok(pod);
            }
            if states.iter().any(|state| is_stuck(state)) {
                break;
            }
            tokio::time::sleep(Duration::from_secs(1)).await;
        }

        let events =
            self.get(&["events", &format!("--field-selector=involvedObject.name={name},type=Warning")]).await?;
        Err(Failure::failed(format!("the pod {name} does not start"))
            .whys(events.iter().rev().take(3).map(|event| text(&event["message"]).to_owned()))
            .next(
                "fix that, in zk2kraft.toml if it is about the image or the volumes, and otherwise in controller-pod.yaml, then run the same command again",
            ))
    }

    /// The objects in a text of YAML, which may name any namespace.
    pub(super) async fn parse(&self, yaml: &[u8]) -> Result<Vec<Value>, Failure> {
        Kubectl { namespace: "", ..*self }
            .read(&["create", "--dry-run=client", "--validate=false", "--filename=-"], yaml)
            .await
    }

    /// Objects as YAML.
    pub(super) async fn render(&self, objects: &[Value]) -> Result<String, Failure> {
        let all = String::from_iter(objects.iter().map(Value::to_string));
        self.run(&["create", "--dry-run=client", "--validate=false", "--output=yaml", "--filename=-"], all.as_bytes())
            .await
    }
}

fn describe_failed_call(arguments: &[&str]) -> Failure {
    Failure::failed(format!("`kubectl {}` has failed", arguments.join(" ")))
}

/// What a call has printed, or its failure.
fn read_output(arguments: &[&str], output: &Output) -> Result<String, Failure> {
    if output.status.success() {
        return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
    }
    let stderr = String::from_utf8_lossy(&output.stderr);
    let step = if stderr.contains("quota") || stderr.contains("admission") || stderr.contains("violates") {
        "if that is about the controllers' pods, change controller-pod.yaml; then run the same command again"
    } else if stderr.contains("forbidden") {
        "docs/guides/kubernetes.md has the rights that you need; fix that, then run the same command again"
    } else {
        "fix that, then run the same command again"
    };
    Err(describe_failed_call(arguments).why(format!("{:.600}", stderr.trim())).next(step))
}

/// Whether a container in this state will not start unless the operator intervenes.
pub(super) fn is_stuck(state: &Value) -> bool {
    ["CrashLoopBackOff", "ImagePullBackOff", "InvalidImageName", "CreateContainerConfigError"]
        .contains(&text(&state["waiting"]["reason"]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_object_of_a_newer_format_is_refused_by_name() {
        let secret = |annotations| json!({"kind": "Secret", "metadata": {"name": "k", "annotations": annotations}});
        assert_eq!(check_format(&secret(Value::Null)), Ok(()));
        assert_eq!(check_format(&secret(json!({FORMAT_ANNOTATION: "1"}))), Ok(()));
        assert_eq!(
            check_format(&secret(json!({FORMAT_ANNOTATION: "2"}))).unwrap_err().what(),
            "the Secret k was written by a newer zk2kraft: format 2, and this build reads up to 1"
        );
    }
}
