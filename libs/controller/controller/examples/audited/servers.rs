//! Brokers on this machine, with the files `broker-ID.properties`. Your script `./servers` starts and stops them:
//!
//! ```text
//! ./servers is_running ID                       exits with 0 if the broker has a process, and with 1 if it has none
//! ./servers stop_broker ID                      returns when its process has ended
//! ./servers start_broker ID FILE OPTIONS..      starts Kafka 4, with these options in KAFKA_OPTS
//! ./servers start_old_broker ID FILE            starts the old release, in a rollback
//! ./servers start_kafka_controller ID FILE
//! ```

use std::path::{Path, PathBuf};
use std::{fs, io};

use async_trait::async_trait;
use controller::{BrokerChange, Brokers, NodeId};
use tokio::process::Command;

#[derive(Clone)]
pub(crate) struct Servers {
    folder: PathBuf,
    controller: NodeId,
}

impl Servers {
    pub(crate) fn new(controller: NodeId) -> io::Result<Self> {
        Ok(Self { folder: std::env::current_dir()?, controller })
    }

    pub(crate) async fn stop(&self, broker: NodeId) -> io::Result<()> {
        run(&mut script("stop_broker", broker)).await
    }

    pub(crate) async fn restart(&self, broker: &BrokerChange) -> io::Result<()> {
        self.stop(broker.id()).await?;
        broker.apply_locally()?;
        let start = if broker.is_for_kraft_mode() { "start_broker" } else { "start_old_broker" };
        run(script(start, broker.id()).arg(self.locate_config(broker.id())).args(broker.java_options())).await
    }

    pub(crate) fn edit(&self, brokers: &[BrokerChange]) -> io::Result<()> {
        for broker in brokers {
            broker.apply_locally()?;
        }
        Ok(())
    }

    pub(crate) async fn start_kafka_controller(&self, file: &Path) -> io::Result<()> {
        run(script("start_kafka_controller", self.controller).arg(file)).await
    }
}

#[async_trait]
impl Brokers for Servers {
    fn locate_config(&self, broker: NodeId) -> PathBuf {
        self.folder.join(format!("broker-{broker}.properties"))
    }

    async fn read_file(&self, _: NodeId, path: &Path) -> io::Result<Vec<u8>> {
        fs::read(path)
    }

    async fn list_folder(&self, _: NodeId, path: &Path) -> io::Result<Vec<String>> {
        fs::read_dir(path)?.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned())).collect()
    }

    async fn is_running(&self, broker: NodeId) -> io::Result<bool> {
        let status = script("is_running", broker).status().await?;
        match status.code() {
            Some(0) => Ok(true),
            Some(1) => Ok(false),
            _ => Err(io::Error::other(format!("./servers is_running has ended with {status}"))),
        }
    }
}

fn script(verb: &str, server: NodeId) -> Command {
    let mut command = Command::new("./servers");
    command.arg(verb).arg(server.to_string());
    command
}

async fn run(command: &mut Command) -> io::Result<()> {
    let status = command.status().await?;
    if status.success() {
        Ok(())
    } else {
        Err(io::Error::other(format!("{:?} has ended with {status}", command.as_std())))
    }
}
