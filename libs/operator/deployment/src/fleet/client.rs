//! Finds the controller that leads, on this machine or on others, and asks it.

use std::io;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use control_protocol::{ControlRequest, NoAnswer, RequestProgress, StatusReport, ask, ask_over};
use diagnostics::{ExitStatus, Failure};
use futures::stream::{FuturesUnordered, StreamExt as _};
use metadata_core::id::NodeId;
use parking_lot::Mutex;
use serde::de::DeserializeOwned;
use terminal::wording::FailureText as _;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, join};
use tokio::process::{Child, Command};
use tokio::time::timeout;

use super::{STATUS_TIMEOUT, find_leader_dir};
use crate::machine::{LOGINS, expand_reach, is_shell_safe};
use crate::setup::{INSTALLED_PROGRAM, MigrationFile};

/// How long a machine may take to answer: a login with ssh can be slow.
const REMOTE_STATUS_TIMEOUT: Duration = Duration::from_secs(30);

/// How other machines are reached by default.
const REACH: &str = "ssh {host}";

/// A placeholder for `--data-dir` that stands for the directories in `zk2kraft.toml`.
const UNNAMED: &str = "zk2kraft.toml:";

/// Where the controllers are, for verbs that ask a running one.
#[derive(Debug, Clone, clap::Args)]
pub struct ControllersArgs {
    /// The active controller's data directory, or the parent folder of several. For controllers on other machines name
    /// these, too: one,two,three:/var/lib/zk2kraft. By default those in zk2kraft.toml
    #[arg(long, value_name = "DIR", default_value = UNNAMED, hide_default_value = true)]
    pub data_dir: PathBuf,
    /// How to run a program on another machine; {host} stands for its name in --data-dir
    #[arg(long, value_name = "COMMAND", default_value = REACH)]
    pub(crate) reach: String,
    /// What `zk2kraft.toml` says, if it stands in for these flags.
    #[arg(skip)]
    pub from_file: Option<Box<MigrationFile>>,
}

/// A controller that can be asked.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ControllerTarget {
    /// The controller of a data directory on this machine.
    Local(PathBuf),
    /// One on another machine.
    Remote {
        /// The machine's name.
        host: String,
        /// The command that runs `zk2kraft tool connect` there.
        command: String,
    },
}

impl ControllersArgs {
    /// The controllers of a data directory on this machine, or of the folder of several.
    pub fn from_local_dir(data_dir: &Path) -> Self {
        Self { data_dir: data_dir.to_owned(), reach: String::new(), from_file: None }
    }

    /// The controllers of `zk2kraft.toml`.
    pub fn of_file(file: &MigrationFile) -> Self {
        Self { from_file: Some(Box::new(file.clone())), ..Self::from_local_dir(Path::new(UNNAMED)) }
    }

    /// Whether the operator has named no controllers.
    pub fn is_unnamed(&self) -> bool {
        self.data_dir == Path::new(UNNAMED)
    }

    /// The directory, if it is on this machine.
    pub fn local(&self) -> Option<&Path> {
        self.machines().is_none().then_some(&self.data_dir)
    }

    /// The other machines, separated by commas, and the directory there; `None` if it is on this one.
    fn machines(&self) -> Option<(&str, &str)> {
        // As for scp, a colon before the first slash ends the name of a machine.
        self.data_dir.to_str()?.split_once(':').filter(|(hosts, _)| !hosts.contains('/'))
    }

    /// The places of the controllers on other machines; `None` if they are on this one.
    ///
    /// # Errors
    /// A host or directory name is not safe to pass through a remote shell.
    fn list_remote(&self) -> Result<Option<Vec<ControllerTarget>>, Failure> {
        if let Some(file) = &self.from_file {
            return Ok(Some(
                file.controllers.members().map(|(id, host)| ControllerTarget::of_member(file, id, host)).collect(),
            ));
        }
        let Some((hosts, dir)) = self.machines() else { return Ok(None) };
        if let Some(odd) = hosts.split(',').chain([dir]).find(|text| !is_shell_safe(text, "/._-@:+=~[]")) {
            return Err(Failure::usage(format!("--data-dir can't be used on other machines: {odd:?}"))
                .why("names of machines and directories may have letters, digits and /._-@:+=~[] there")
                .next("write it as one,two,three:/var/lib/zk2kraft"));
        }
        Ok(Some(hosts.split(',').map(|host| ControllerTarget::remote(&self.reach, host, "zk2kraft", dir)).collect()))
    }

    /// Asks for a controller's status, and returns the place that has answered. On a machine that `--data-dir` names,
    /// the program may also be where `migrate` installs it, which is not on the PATH.
    async fn read_status(&self, place: ControllerTarget) -> (Result<StatusReport, Failure>, ControllerTarget) {
        let status = place.ask(&ControlRequest::Status).await;
        if let (ControllerTarget::Remote { host, .. }, None, Some((_, dir))) =
            (&place, &self.from_file, self.machines())
            && status.as_ref().is_err_and(|it| it.what() == describe_silence(host))
        {
            let installed = ControllerTarget::remote(&self.reach, host, INSTALLED_PROGRAM, dir);
            match installed.ask(&ControlRequest::Status).await {
                Err(failure) if failure.what() == describe_silence(host) => {}
                status => return (status, installed),
            }
        }
        (status, place)
    }

    /// The controller that leads. On this machine it may also be one that does not run.
    ///
    /// # Errors
    /// None of those that answer leads.
    pub async fn find_leader(&self) -> Result<ControllerTarget, Failure> {
        let Some(places) = self.list_remote()? else {
            return Ok(ControllerTarget::Local(find_leader_dir(&self.data_dir).await?));
        };
        // The first that leads will do, because another machine may be off and answer late.
        let mut looks: FuturesUnordered<_> = places.into_iter().map(|place| self.read_status(place)).collect();
        let (mut reasons, mut steps) = (Vec::new(), Vec::new());
        while let Some((status, place)) = looks.next().await {
            match status {
                Ok(status) if let Some(file) = self.from_file.as_ref().filter(|it| it.cluster != status.cluster_id) => {
                    return Err(file.wrong_cluster_failure(&status.cluster_id, &format!("the controller at {place}")));
                }
                Ok(status) if status.quorum.as_ref().is_none_or(|quorum| quorum.leader == Some(status.node_id)) => {
                    return Ok(place);
                }
                Ok(status) => reasons.push(format!("{place}: controller {} does not lead", status.node_id)),
                Err(failure) => {
                    reasons.push(format!("{place}: {failure}"));
                    steps = failure.steps().to_vec();
                }
            }
        }
        reasons.sort();
        if self.from_file.is_some() {
            return Err(Failure::blocked("no controller leads")
                .whys(reasons)
                .next("`zk2kraft status` shows the state of each machine; `zk2kraft migrate` installs and starts the controllers"));
        }
        Err(steps
            .into_iter()
            .fold(Failure::blocked("no controller leads").whys(reasons), Failure::next)
            .next("all machines must be named, and most of the controllers must run; an election takes seconds")
            .next(
                "they stop after a rollback or a hand-over: `status` on one of their machines shows whether it was one",
            ))
    }
}

/// The controllers, with the one that led last, so that not every request has to look for it.
pub struct ControllerClient {
    /// Where the controllers are.
    pub args: ControllersArgs,
    cached_leader: Mutex<Option<ControllerTarget>>,
}

impl ControllerClient {
    /// Creates a client that does not know the leader yet.
    pub fn new(args: ControllersArgs) -> Self {
        Self { args, cached_leader: Mutex::default() }
    }

    /// Asks the one that leads.
    ///
    /// # Errors
    /// No controller leads, or as [`ControllerTarget::ask`]. The next request looks for the leader again.
    pub async fn ask<T: DeserializeOwned>(&self, request: &ControlRequest) -> Result<T, Failure> {
        // The last answer may be an hour old, so a step is only sent to a controller that has just said that it leads.
        let known = self.cached_leader.lock().clone().filter(|_| !request.survives_disconnect());
        if let Some(leader) = known {
            match leader.ask(request).await {
                // Such a request can be repeated, and the next leader may answer it.
                Err(failure) if failure.exit() != ExitStatus::Blocked => *self.cached_leader.lock() = None,
                answer => {
                    *self.cached_leader.lock() = answer.is_ok().then_some(leader);
                    return answer;
                }
            }
        }
        let leader = self.args.find_leader().await?;
        let answer = leader.ask(request).await;
        *self.cached_leader.lock() = answer.is_ok().then_some(leader);
        answer
    }
}

impl std::fmt::Display for ControllerTarget {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Local(data_dir) => write!(f, "{}", data_dir.display()),
            Self::Remote { host, .. } => f.write_str(host),
        }
    }
}

/// What came of a request.
pub enum RequestOutcome<'a, T> {
    /// The controller's answer.
    Answer(T),
    /// No controller runs in this directory.
    NotRunning(&'a Path),
}

impl ControllerTarget {
    /// A controller of `zk2kraft.toml`.
    pub(crate) fn of_member(file: &MigrationFile, id: NodeId, host: &str) -> Self {
        Self::remote(&file.reach, host, &file.controllers.program, &file.controllers.data_dir(id))
    }

    fn remote(reach: &str, host: &str, program: &str, dir: &str) -> Self {
        Self::Remote {
            host: host.to_owned(),
            command: format!("{} {program} tool connect --data-dir {dir}", expand_reach(reach, host)),
        }
    }

    /// Sends a request to the controller there.
    ///
    /// # Errors
    /// The controller's own failure; or there is no answer, and then it is unknown whether it did what was asked.
    pub async fn ask<T: DeserializeOwned>(&self, request: &ControlRequest) -> Result<T, Failure> {
        self.ask_with_progress(request, |_| {}).await
    }

    /// [`Self::ask`], for a request whose progress the controller reports.
    pub async fn ask_with_progress<T: DeserializeOwned>(
        &self,
        request: &ControlRequest,
        progress: impl FnMut(RequestProgress),
    ) -> Result<T, Failure> {
        match self.ask_if_running(request, progress).await? {
            RequestOutcome::Answer(answer) => Ok(answer),
            RequestOutcome::NotRunning(data_dir) => {
                Err(Failure::failed(format!("no controller runs in {}", data_dir.display()))
                    .next("start it with `zk2kraft step controller FILE`, then run this again"))
            }
        }
    }

    /// [`Self::ask`], for verbs that can do the work themselves in a directory on this machine.
    ///
    /// # Errors
    /// As [`Self::ask`].
    pub async fn ask_if_running<T: DeserializeOwned>(
        &self,
        request: &ControlRequest,
        progress: impl FnMut(RequestProgress),
    ) -> Result<RequestOutcome<'_, T>, Failure> {
        match self {
            Self::Local(data_dir) => Ok(ask(data_dir, request, progress)
                .await?
                .map_or(RequestOutcome::NotRunning(data_dir), RequestOutcome::Answer)),
            Self::Remote { host, command } => {
                ask_remote(host, command, request, progress).await.map(RequestOutcome::Answer)
            }
        }
    }
}

async fn ask_remote<T: DeserializeOwned>(
    host: &str,
    command: &str,
    request: &ControlRequest,
    mut progress: impl FnMut(RequestProgress),
) -> Result<T, Failure> {
    let mut failures = 0;
    loop {
        LOGINS.wait_for_turn().await;
        let (stream, mut child) =
            start(command).map_err(|error| Failure::failed(format!("can't run {command}")).because(&error))?;
        let answer = match request {
            ControlRequest::Status => timeout(REMOTE_STATUS_TIMEOUT, ask_over(stream, request, &mut progress)).await,
            _ => Ok(ask_over(stream, request, &mut progress).await),
        };
        return match answer {
            Ok(Ok(answer)) => Ok(answer),
            Ok(Err(NoAnswer::Failed(failure))) => Err(failure),
            Ok(Err(NoAnswer::Lost(reason))) => {
                let stderr = read_stderr(&mut child).await;
                if LOGINS.wait_for_retry(&stderr, &mut failures).await {
                    continue;
                }
                let failure = not_reached(host, command, &reason, stderr);
                let unknown = "it may have done what you asked all the same: `zk2kraft status` shows it";
                let again = "if that controller has died, another one leads soon: run the same command again";
                Err(if request.survives_disconnect() { failure.why(unknown).next(again) } else { failure })
            }
            Err(_) => {
                let reason = format!("there was no answer within {} s", REMOTE_STATUS_TIMEOUT.as_secs());
                Err(not_reached(host, command, &reason, String::new()))
            }
        };
    }
}

fn describe_silence(host: &str) -> String {
    format!("the controller at {host} did not answer")
}

fn not_reached(host: &str, command: &str, reason: &str, stderr: String) -> Failure {
    let failure = Failure::failed(describe_silence(host)).why(reason);
    let failure = if stderr.is_empty() { failure } else { failure.whys(stderr.lines().map(str::to_owned)) };
    failure.next(format!("try this command, which must wait in silence until you press Ctrl-C: {command}"))
}

/// What a command has written to stderr.
async fn read_stderr(child: &mut Child) -> String {
    let mut said = Vec::new();
    if let Some(stderr) = child.stderr.take() {
        // It may hold the stream open after it has failed.
        _ = timeout(STATUS_TIMEOUT, stderr.take(4096).read_to_end(&mut said)).await;
    }
    String::from_utf8_lossy(&said).trim().to_owned()
}

/// Starts a command, with its standard input and output as one stream. It is killed when the child is dropped.
fn start(command: &str) -> io::Result<(impl AsyncRead + AsyncWrite, Child)> {
    let mut shell = Command::new("sh");
    shell.args(["-c", command]).kill_on_drop(true);
    let mut child = shell.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
    match (child.stdout.take(), child.stdin.take()) {
        (Some(output), Some(input)) => Ok((join(output, input), child)),
        _ => Err(io::Error::other("it has no pipes")),
    }
}

#[cfg(test)]
mod on_files {
    use super::*;

    async fn refusal(printed: &str, stream: u8) -> Failure {
        let reach = format!("zk2kraft() {{ printf '%s' '{printed}' >&{stream}; exit 1; }};");
        ControllersArgs { from_file: None, data_dir: "b,a:/d".into(), reach }.find_leader().await.unwrap_err()
    }

    #[tokio::test]
    async fn a_greeting_of_the_login_shell_is_skipped() {
        let line =
            String::from_utf8(control_protocol::write_failure_line(&Failure::failed("its answer")).unwrap()).unwrap();
        for greeting in ["Welcome\n\n{}\n", "no line break"] {
            assert_eq!(refusal(&format!("{greeting}{line}"), 1).await.reasons()[0], "a: its answer");
        }
    }

    #[tokio::test]
    async fn the_program_is_found_on_the_path_and_where_migrate_installs_it() {
        let line = control_protocol::write_failure_line(&Failure::failed("its answer")).unwrap();
        let line = String::from_utf8(line).unwrap();
        for (program, reason) in
            [("zk2kraft", "its answer"), (INSTALLED_PROGRAM, "its answer"), ("/elsewhere", "; zk2kraft: not found")]
        {
            let reach = format!(
                "reach() {{ if [ $1 = {program} ]; then printf '%s' '{line}'; else echo $1: not found >&2; fi; }}; reach"
            );
            let args = ControllersArgs { from_file: None, data_dir: "a:/d".into(), reach };
            let failure = args.find_leader().await.unwrap_err();
            assert!(failure.reasons()[0].ends_with(reason), "{program}: {failure}");
        }
    }

    #[tokio::test]
    async fn each_machine_gets_one_line_with_what_it_said_and_advice_is_given_once() {
        let failure = || Failure::failed("/d is closed").why("permission denied").next("use sudo");
        let (there, line) = (failure(), control_protocol::write_failure_line(&failure()).unwrap());
        let ours = refusal(&String::from_utf8(line).unwrap(), 1).await;
        assert_eq!(ours.reasons(), ["a", "b"].map(|host| format!("{host}: {there}")));
        assert_eq!(ours.steps().iter().filter(|step| *step == "use sudo").count(), 1);

        let of_ssh = refusal("ssh: no route to host", 2).await;
        assert!(of_ssh.reasons()[0].ends_with("ssh: no route to host"), "{of_ssh}");
        assert!(of_ssh.steps()[0].starts_with("try this command"), "{of_ssh:?}");
    }
}
