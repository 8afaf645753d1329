//! The containers of `testbench/lab.sh`, and a way into their network.

use std::io;
use std::path::{Path, PathBuf};
use std::process::{Output, Stdio};

use diagnostics::Failure;
use kafka_wire::network::{ConnectionStream, NetworkListener, NetworkTransport};
use tempfile::TempDir;
use testbed::kafka::TestedRelease;
use testbed::repository_root;
use testbed::subprocess::RUN_MAX;
use tokio::net::UnixStream;
use tokio::process::Command;
use tokio::time::timeout;
use zk_servers::find_target_folder;

/// The operator's machine, which has ZooKeeper too unless that runs beside the brokers.
pub const DESK: &str = "zk1";

/// The script's exit code if such machines can't be had here.
const UNAVAILABLE: i32 = 69;

/// Running machines, which are taken down when this is dropped.
pub struct LabMachines {
    sockets: TempDir,
}

/// A folder with a Unix socket for each listener, because the machines' network is not connected to ours.
#[derive(Debug)]
pub(super) struct ForwardedNetwork(PathBuf);

/// A call of the script.
pub(super) fn lab_command(arguments: &[&str]) -> Command {
    call_script("lab.sh", arguments)
}

fn call_script(script: &str, arguments: &[&str]) -> Command {
    let mut command = Command::new(repository_root().join("testbench").join(script));
    command.args(arguments).env("CARGO_TARGET_DIR", find_target_folder()).stdin(Stdio::null()).kill_on_drop(true);
    command
}

/// Why the lab of `script`, which is `lab.sh` or `containers.sh`, can't be started here, if that is so.
pub async fn find_obstacle(script: &str) -> Result<Option<String>, Failure> {
    match call_script(script, &["probe"]).output().await {
        Ok(output) if output.status.code() == Some(UNAVAILABLE) => {
            Ok(Some(String::from_utf8_lossy(&output.stderr).lines().last().unwrap_or_default().to_owned()))
        }
        output => require_success(&format!("{script} probe"), output).map(|_| None),
    }
}

fn require_success(typed: &str, output: io::Result<Output>) -> Result<String, Failure> {
    let failed = || Failure::failed(format!("`{typed}` has failed"));
    match output.map_err(|error| failed().because(&error))? {
        output if output.status.success() => Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned()),
        output => Err(failed().why(String::from_utf8_lossy(&output.stderr).trim().to_owned())),
    }
}

impl LabMachines {
    /// Starts a cluster with these words of `lab.sh up`, and gives the operator this build of zk2kraft.
    pub(super) async fn start(words: &[&str], program: &Path) -> Result<Self, Failure> {
        let machines = Self { sockets: TempDir::with_prefix("lab-").map_err(Failure::from_error)? };
        machines.call(&["start-cluster"], words).await?;
        machines.install(program).await?;
        machines.call(&["forward"], &[&machines.sockets.path().to_string_lossy()]).await?;
        Ok(machines)
    }

    /// Gives the operator this build of zk2kraft.
    pub async fn install(&self, program: &Path) -> Result<(), Failure> {
        let program = std::path::absolute(program).map_err(Failure::from_error)?;
        self.call(&["install"], &[&program.to_string_lossy()]).await.map(drop)
    }

    pub(super) fn network(&self) -> ForwardedNetwork {
        ForwardedNetwork(self.sockets.path().to_owned())
    }

    /// Runs a script as root at the console of a machine, and returns its output. It fails with its first command that
    /// fails.
    pub async fn run_on(&self, host: &str, script: &str) -> Result<String, Failure> {
        self.call(&["enter"], &[host, script]).await
    }

    /// Sets a broker up on the machine with its number, and launches it.
    pub async fn start_broker(&self, id: i32, release: TestedRelease) -> Result<(), Failure> {
        self.call(&["start-broker", &id.to_string(), "plain", release.version()], &["tidy"]).await.map(drop)
    }

    /// Boots these machines.
    pub async fn power_on(&self, hosts: &[&str]) -> Result<(), Failure> {
        self.call(&["power-on"], hosts).await.map(drop)
    }

    /// Cuts their power.
    pub async fn power_off(&self, hosts: &[&str]) -> Result<(), Failure> {
        self.call(&["power-off"], hosts).await.map(drop)
    }

    /// Puts an empty machine of the same name in its place.
    pub async fn replace(&self, host: &str) -> Result<(), Failure> {
        self.call(&["replace"], &[host]).await.map(drop)
    }

    /// Copies every machine's journal into this folder.
    pub async fn save_journals(&self, folder: &Path) -> Result<(), Failure> {
        self.call(&["save-journals"], &[&folder.to_string_lossy()]).await.map(drop)
    }

    async fn call(&self, beginning: &[&str], rest: &[&str]) -> Result<String, Failure> {
        let arguments = [beginning, rest].concat();
        let output = timeout(RUN_MAX, lab_command(&arguments).output()).await;
        require_success(&format!("lab.sh {}", arguments.join(" ")), output.unwrap_or_else(|late| Err(late.into())))
    }
}

impl Drop for LabMachines {
    fn drop(&mut self) {
        if let Err(failure) = require_success("lab.sh down", lab_command(&["down"]).as_std_mut().output()) {
            tracing::warn!("{failure}");
        }
    }
}

#[async_trait::async_trait]
impl NetworkTransport for ForwardedNetwork {
    async fn connect(&self, host: &str, port: u16) -> io::Result<Box<dyn ConnectionStream>> {
        Ok(Box::new(UnixStream::connect(self.0.join(format!("{host}-{port}"))).await?))
    }

    async fn listen(&self, _: &str) -> io::Result<Box<dyn NetworkListener>> {
        Err(io::Error::new(io::ErrorKind::Unsupported, "connections are only forwarded into the lab"))
    }
}
