//! A broker's service and file, as its administrator sees them.

use diagnostics::Failure;
use metadata_core::shell_command;
use testbed::kafka::TestedRelease;

use super::cluster::SharedCluster;

/// The file of a broker with the shape `tidy` in ZooKeeper mode.
pub const OLD_FILE: &str = "/etc/kafka/server.properties";

/// A broker and its machine.
pub struct LabBroker<'a> {
    pub(super) cluster: &'a SharedCluster,
    /// Its `broker.id`, which is the number of its machine.
    pub id: i32,
}

impl LabBroker<'_> {
    /// Runs a script as root on its machine, and returns its output.
    pub async fn run(&self, script: &str) -> Result<String, Failure> {
        self.cluster.machines.run_on(&format!("broker{}", self.id), script).await
    }

    /// Runs a verb of `testbench/lab/broker.sh`, which works for every shape.
    pub async fn ask(&self, words: &str) -> Result<String, Failure> {
        self.run(&format!("broker {words}")).await
    }

    /// Whether its process has the jars of this release. Kafka 4 has only KRaft mode.
    pub async fn runs(&self, release: TestedRelease) -> Result<bool, Failure> {
        Ok(self.ask("version").await? == release.version())
    }

    /// Whether systemd starts it.
    pub async fn has_service(&self) -> Result<bool, Failure> {
        Ok(self.ask("started-by").await? == "systemd")
    }

    /// The folder that `migrate` creates for it.
    pub fn kraft_folder(&self) -> String {
        format!("/etc/kafka-broker-{}", self.id)
    }

    /// Its file in that folder.
    pub fn kraft_file(&self) -> String {
        format!("{}/server.properties", self.kraft_folder())
    }

    /// A checksum of the contents, owners and modes of its administrator's files.
    pub async fn describe_files(&self) -> Result<String, Failure> {
        self.ask("own-files | cksum").await
    }

    /// A text that changes when the broker is stopped or restarted, or one of its files is changed.
    pub async fn describe(&self) -> Result<String, Failure> {
        let live = self.run("echo process $(broker pid), file $(cksum <$(broker live-file))").await?;
        Ok(format!("{live}, others {}", self.describe_files().await?))
    }

    /// Puts a setting into the file that counts, in place of an earlier value.
    pub async fn set(&self, key: &str, value: &str) -> Result<(), Failure> {
        self.set_in(&self.ask("live-file").await?, key, value).await
    }

    /// The same in any file on its machine.
    pub async fn set_in(&self, file: &str, key: &str, value: &str) -> Result<(), Failure> {
        let deletion = format!("/^{key}=/d");
        let line = format!("{key}={value}");
        self.run(&shell_command!("sed -i {} {}; echo {} >>{}", deletion, file, line, file)).await.map(drop)
    }

    /// Stops it in the way of its shape.
    pub async fn stop(&self) -> Result<(), Failure> {
        self.ask("stop").await.map(drop)
    }

    /// Starts it unless it runs, and waits until it is in sync.
    pub async fn start(&self) -> Result<(), Failure> {
        self.ask("start").await?;
        self.cluster.wait_until_in_sync().await
    }

    /// Stops it, starts it, and waits until it is in sync.
    pub async fn restart(&self) -> Result<(), Failure> {
        self.stop().await?;
        self.start().await
    }
}
