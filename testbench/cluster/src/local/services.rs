//! In place of systemd. The `[commands]` of `zk2kraft.toml` ask the fixture to start and stop the servers, so that
//! these are open to faults, and none outlives the scenario. Each command creates a file, and ends when that is
//! deleted.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use diagnostics::Failure;
use metadata_core::id::NodeId;
use tokio::time::{Instant, sleep};

use crate::command::COMMAND_MAX;
use crate::{ClusterFixture as _, CommandOutput, RunningCommand, TestCluster};

/// Each command, and the placeholders that it passes on.
const COMMANDS: [(&str, &str); 6] = [
    ("stop_broker", ""),
    ("start_broker", "{config} {agent}"),
    ("start_old_broker", "{config}"),
    ("start_controller", ""),
    ("stop_controller", ""),
    ("start_kafka_controller", "{config} $CLASSPATH"),
];
const POLL: Duration = Duration::from_millis(20);

/// A command that waits to be carried out.
struct ServiceRequest {
    command: String,
    server: i32,
    file: PathBuf,
}

impl ServiceRequest {
    fn acknowledge(&self) -> Result<(), Failure> {
        fs::remove_file(&self.file).map_err(Failure::unwritten(&self.file))
    }
}

impl<'a> TestCluster<'a> {
    pub(super) fn requests_folder(&self) -> PathBuf {
        self.run.folder.join("requests")
    }

    /// The table for `zk2kraft.toml`.
    pub(super) fn describe_commands(&self) -> String {
        let line = |(name, arguments)| {
            let file = format!("{}/{name}.{{id}}", self.requests_folder().display());
            let ask = format!("echo {arguments} > {file}.new$$ && mv {file}.new$$ {file}");
            format!("{name} = \"{ask} && while [ -e {file} ]; do sleep 0.05; done\"\n")
        };
        format!("[commands]\n{}", COMMANDS.map(line).concat())
    }

    fn list_requests(&self) -> Vec<ServiceRequest> {
        let parse = |entry: fs::DirEntry| {
            let name = entry.file_name().into_string().ok()?;
            let (command, id) = name.split_once('.')?;
            Some(ServiceRequest { command: command.to_owned(), server: id.parse().ok()?, file: entry.path() })
        };
        fs::read_dir(self.requests_folder()).into_iter().flatten().flatten().filter_map(parse).collect()
    }

    /// The ids of the servers for which a command waits.
    pub fn list_requested(&self) -> Vec<i32> {
        self.list_requests().iter().map(|request| request.server).collect()
    }

    /// Carries out the commands that wait.
    pub async fn serve_waiting_commands(&self) -> Result<(), Failure> {
        self.serve(self.list_requests()).await
    }

    /// Lets the commands of a verb that was killed end without any effect.
    pub async fn drop_waiting_commands(&self) -> Result<(), Failure> {
        for request in self.list_requests() {
            request.acknowledge()?;
        }
        // They hold a lock until they have noticed.
        sleep(Duration::from_secs(1)).await;
        Ok(())
    }

    async fn serve(&self, requests: Vec<ServiceRequest>) -> Result<(), Failure> {
        for request @ ServiceRequest { command, server, file } in &requests {
            let arguments = fs::read_to_string(file).map_err(Failure::unwritten(file))?;
            let config = PathBuf::from(arguments.split_whitespace().next().unwrap_or_default());
            match (command.as_str(), self.brokers.iter().find(|broker| broker.id == *server)) {
                ("stop_broker", Some(broker)) if broker.is_started() => broker.stop().await?,
                ("start_broker" | "start_old_broker", Some(broker)) if !broker.is_started() => {
                    let kafka = match arguments.split_once("-javaagent:") {
                        Some((_, jar)) => broker.kraft_mode_release.clone().with_agent(Path::new(jar.trim())),
                        None if command == "start_broker" => broker.kraft_mode_release.clone(),
                        None => broker.zookeeper_mode_release.clone(),
                    };
                    broker.starts.update(|starts| starts + 1);
                    broker.launch_release(&kafka, Some(config))?;
                }
                ("start_controller", _) => self.controllers.launch_ours(NodeId(*server), &[])?,
                ("stop_controller", _) => self.controllers.kill_ours(NodeId(*server)),
                ("start_kafka_controller", _) => {
                    let class_path = arguments.split_whitespace().nth(1);
                    self.controllers.launch_kafkas_with(NodeId(*server), config, class_path)?;
                }
                // The broker is in that state already.
                _ => {}
            }
            request.acknowledge()?;
        }
        Ok(())
    }

    /// Carries out a verb's commands until it announces the code `moment`, or waits in the command of that name. Returns `false` if
    /// it ends first.
    pub async fn serve_until(&self, verb: &mut RunningCommand<'a>, moment: Option<&str>) -> Result<bool, Failure> {
        let deadline = Instant::now() + COMMAND_MAX;
        while Instant::now() < deadline {
            let has_ended = verb.has_ended();
            let requests = self.list_requests();
            if self.is_shown {
                for line in verb.take_new_lines() {
                    self.run.lab.shell().print_line(line);
                }
            }
            if has_ended {
                return Ok(false);
            }
            if moment.is_some_and(|moment| {
                verb.has_announced(moment) || requests.iter().any(|request| request.command == moment)
            }) {
                return Ok(true);
            }
            self.serve(requests).await?;
            sleep(POLL).await;
        }
        Err(Failure::failed(format!("zk2kraft did not end within {} s", COMMAND_MAX.as_secs())))
    }

    /// Runs a verb until it waits in a `command` such as `start_broker`. Returns it, and the id of that server.
    pub async fn hold_at(&self, words: &str, command: &str) -> Result<(RunningCommand<'a>, i32), Failure> {
        let mut verb = self.spawn(words)?;
        self.serve_until(&mut verb, Some(command)).await?;
        match self.list_requested().first() {
            Some(server) => Ok((verb, *server)),
            None => Err(Failure::failed(format!("`{words}` has ended early")).why(verb.finish().await?.to_string())),
        }
    }

    /// Runs a verb, and kills it when it announces the code `moment`, or runs the command of that name. Returns its output if it
    /// ends first.
    pub async fn kill_at(&self, words: &str, moment: &str) -> Result<Option<CommandOutput>, Failure> {
        let mut verb = self.spawn(words)?;
        if self.serve_until(&mut verb, Some(moment)).await? { Ok(None) } else { verb.finish().await.map(Some) }
    }

    /// How often zk2kraft has started each broker, without those that it never has.
    pub fn broker_starts(&self) -> Vec<usize> {
        self.brokers.iter().map(|broker| broker.starts.get()).filter(|starts| *starts > 0).collect()
    }

    /// The same, and the count begins again.
    pub fn take_broker_starts(&self) -> Vec<usize> {
        self.brokers.iter().map(|broker| broker.starts.take()).filter(|starts| *starts > 0).collect()
    }
}
