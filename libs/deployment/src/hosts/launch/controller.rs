//! Derives, tries and writes the service of Kafka's controller.

use diagnostics::Failure;
use kafka_config::kraft_mode::KafkaRelease;
use launch::{ControllerLaunch, JavaProcess, MetricsExporter};
use metadata_core::id::NodeId;
use metadata_core::shell_command;

use super::parse_java;
use super::trial::{TrialOutcome, try_launch};
use crate::hosts::units::locate_kafka_unit;
use crate::hosts::{BrokerHost, ControllerHost};
use crate::machine::{ShellScript, encode, read_release};
use crate::setup::ControllerPort;

/// Files by their names.
type NamedFiles = Vec<(&'static str, Vec<u8>)>;

impl BrokerHost<'_> {
    /// Reads as the broker's user, because that user has chosen the paths.
    async fn fetch_exporter(&self) -> Result<Option<(MetricsExporter, NamedFiles)>, Failure> {
        let Some(exporter) = self.read_old_process().await?.as_ref().and_then(MetricsExporter::find) else {
            return Ok(None);
        };
        let call = shell_command!(
            "find_user; run_as \"$user\" cat {} | emit jar; emit_file_as \"$user\" rules {}",
            exporter.jar,
            exporter.rules
        );
        let output = self.found.machine.run(&self.script().then(call)).await?;
        let rules = MetricsExporter::adapt_rules(&String::from_utf8_lossy(output.bytes("rules").unwrap_or_default()));
        Ok(Some((
            exporter,
            vec![
                ("exporter.jar", output.bytes("jar").unwrap_or_default().to_vec()),
                ("exporter.yml", rules.into_bytes()),
            ],
        )))
    }
}

impl ControllerHost<'_> {
    /// The exporter of the broker on this machine, or else that of the first one that can be read.
    async fn fetch_exporter(&self) -> Result<Option<(MetricsExporter, NamedFiles)>, Failure> {
        let (mut brokers, mut result) = (Vec::from_iter(&self.file.brokers.hosts), Ok(None));
        brokers.sort_by_key(|(_, host)| *host != self.host());
        for (id, _) in brokers {
            result = async { BrokerHost::read(self.file, NodeId(*id)).await?.fetch_exporter().await }.await;
            if result.is_ok() {
                break;
            }
        }
        result
    }

    /// Adds to `script` the writing of the service's files into `folder`, which the shell expands. Returns the launch's
    /// variables and its unit too, or `None` if the machine has that unit already.
    async fn derive_service(
        &self,
        mut script: ShellScript,
        folder: &str,
        port: u16,
        partitions: u64,
    ) -> Result<Option<(ShellScript, Vec<String>, String)>, Failure> {
        let call = shell_command!(
            "inspect_services; inspect_machine \"$data\"; find_java; emit_presence unit {}",
            locate_kafka_unit(self.id)
        );
        let (output, controllers) = (self.call(call).await?, &self.file.controllers);
        if output.has("unit") {
            return Ok(None);
        }
        let (exporter, files) = self.fetch_exporter().await?.unzip();
        let launch = ControllerLaunch {
            id: self.id.0,
            user: &controllers.user,
            release: &self.file.brokers.release,
            has_log4j_2: read_release(&output).is_some_and(|it| it.parse().is_ok_and(|it: KafkaRelease| it.is_4())),
            java_home: &parse_java(&output)?.home,
            config: &controllers.kafka_file(self.id),
            folder,
            data_dir: &controllers.data_dir(self.id),
            exporter: exporter
                .map(|it| it.render_option(folder, controllers.listen_host.as_deref().unwrap_or(self.host()), port)),
            partitions,
            available_mib: output.text("available-mib").parse().unwrap_or(u64::MAX),
        };
        let (name, logging) = launch.render_logging();
        for (name, bytes) in files.into_iter().flatten().chain([(name, logging.into())]) {
            script = script.then(shell_command!("put \"$folder\"/{} \"$user\" 600 {}", name, encode(bytes)));
        }
        Ok(Some((script, launch.list_variables(), launch.render_unit())))
    }

    /// Tries the launch that [`Self::write_service`] will write, and changes nothing.
    ///
    /// # Errors
    /// A machine can't be reached, or the launch fails.
    pub(crate) async fn try_service(&self) -> Result<(), Failure> {
        let begin = shell_command!(
            "inspect_services; sandbox=; begin_trial {}; folder=$trial; install -d -o \"$user\" \"$trial/logs\"",
            self.file.controllers.directory
        );
        let Some((script, variables, _)) = self.derive_service(self.script().then(begin), "$trial", 0, 0).await? else {
            return Ok(());
        };
        let (none, variables) = (JavaProcess::default(), format!("export {} LOG_DIR=$trial/logs", variables.join(" ")));
        let call = try_launch(
            &none,
            &variables,
            &shell_command!("{}/bin/kafka-server-start.sh trial", self.file.brokers.release),
        );
        let why = match TrialOutcome::of(&self.machine.run(&script.then(call)).await?, &none) {
            TrialOutcome::Launched(_) => return Ok(()),
            TrialOutcome::PortInUse => {
                "it needs a port that is in use, such as a JMX_PORT in the release's scripts".to_owned()
            }
            TrialOutcome::Failed(why) => why,
        };
        Err(Failure::blocked(format!("the launch of Kafka's controller was tried on {}, and has failed", self.host()))
            .why(why)
            .next(format!(
                "fix that there; or write your own {}, as in docs/guides/machines.md",
                locate_kafka_unit(self.id)
            )))
    }

    /// Writes the service unless the machine has one. Its exporter takes over the port of our controller's metrics.
    pub(crate) async fn write_service(&self, partitions: u64) -> Result<(), Failure> {
        let (folder, port) = (&self.file.controllers.directory, self.file.controllers.port(ControllerPort::Metrics));
        let Some((script, _, unit)) =
            self.derive_service(self.script().with("folder", folder), folder, port, partitions).await?
        else {
            return Ok(());
        };
        self.machine
            .run(&script.then(shell_command!("put {} root 644 {}", locate_kafka_unit(self.id), encode(unit))))
            .await
            .map(drop)
    }
}
