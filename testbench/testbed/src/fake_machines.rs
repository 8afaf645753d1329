//! Machines for the stand-ins, as far as a look before a restart goes: files, processes, a release, and a Java that
//! only prints.

use std::path::{Path, PathBuf};
use std::process::Stdio;

use diagnostics::Failure;
use tokio::process::{Child, Command};

/// The machines, all in one folder with their `zk2kraft.toml`. The function in its `reach.sh` logs in to them. The
/// command that stops a broker notes its id in the file `stopped`, and fails.
pub struct FakeMachines {
    folder: PathBuf,
    script_arguments: [String; 4],
    /// `ps` shows them as brokers.
    _processes: Vec<Child>,
}

impl FakeMachines {
    /// Makes them anew. `controller` is the address of the one controller.
    pub async fn lay_out(
        folder: &Path,
        cluster_id: &str,
        zookeeper: &str,
        brokers: u32,
        controller: &str,
    ) -> Result<Self, Failure> {
        let start = |id| {
            let mut process = Command::new("sh");
            process.arg0("java").args(["-c", "read${IFS}line", "-Xmx6G", "-Dcom.sun.management.jmxremote.port=1"]);
            process.arg("kafka.Kafka").arg(folder.join(format!("broker-{id}.properties")));
            process.env("JAVA_HOME", folder.join("jdk")).stdin(Stdio::piped()).kill_on_drop(true).spawn()
        };
        let machines = Self {
            folder: folder.to_owned(),
            script_arguments: [cluster_id, zookeeper, &brokers.to_string(), controller].map(str::to_owned),
            _processes: (1..=brokers).map(start).collect::<Result<_, _>>().map_err(Failure::from_error)?,
        };
        machines.run_script(include_str!("fake_machines.sh")).await?;
        Ok(machines)
    }

    /// Runs a shell script in their folder, with the arguments of `fake_machines.sh`.
    pub async fn run_script(&self, script: &str) -> Result<(), Failure> {
        let mut shell = Command::new("sh");
        shell.args(["-ec", script, "sh"]).args(&self.script_arguments).current_dir(&self.folder);
        let status = shell.status().await.map_err(Failure::from_error)?;
        if status.success() { Ok(()) } else { Err(Failure::failed("a script has failed").why(script)) }
    }

    /// A verb with its flags, to be run in their folder with `--json`.
    pub fn build_command(&self, program: &Path, line: &str) -> Command {
        let mut verb = Command::new(program);
        verb.args(line.split_whitespace()).arg("--json").env("JAVA_HOME", self.folder.join("jdk"));
        verb.current_dir(&self.folder).kill_on_drop(true);
        verb
    }
}
