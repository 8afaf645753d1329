//! Derives, tries and writes the service of Kafka's controller.

use diagnostics::Failure;
use kafka_config::kraft_mode::KafkaRelease;
use launch::{ControllerLaunch, JavaProcess, MetricsExporter};
use metadata_core::id::NodeId;
use metadata_core::shell_command;

use super::trial::{TrialOutcome, try_launch};
use super::{parse_java, parse_process};
use crate::change::{FileRights, MachineStep};
use crate::hosts::units::locate_kafka_unit;
use crate::hosts::{BrokerHost, ControllerHost};
use crate::machine::{encode, read_release};
use crate::setup::ControllerPort;

/// A broker's exporter with its files.
struct CopiedExporter {
    exporter: MetricsExporter,
    /// The machine and the path of its jar.
    origin: String,
    /// The files by their names.
    files: Vec<(&'static str, Vec<u8>)>,
}

/// The service of Kafka's controller, ready to be tried or written.
struct DerivedService {
    /// The files that the service needs, by their names.
    files: Vec<(&'static str, Vec<u8>)>,
    variables: Vec<String>,
    unit: String,
    /// The machine and the path of the exporter's jar, if it has one.
    exporter_origin: Option<String>,
}

impl BrokerHost<'_> {
    /// Reads as the broker's user, because that user has chosen the paths.
    async fn fetch_exporter(&self) -> Result<Option<CopiedExporter>, Failure> {
        let call = shell_command!(
            "read_old_process; for dir in{}; do stat -L -c %u \"$dir/meta.properties\" 2>/dev/null || true; done | emit owners",
            self.quote_log_dirs()
        );
        let output = self.found.machine.run(&self.script().then(call)).await?;
        let Some(report) = output.nested("old-process") else { return Ok(None) };
        let Some(exporter) = MetricsExporter::find(&parse_process(&report)) else { return Ok(None) };
        // Any user can start a process that looks like a broker. The real one has written meta.properties.
        let user = report.text("real-uid");
        if !output.text("owners").lines().any(|owner| owner == user) {
            return Err(Failure::blocked(format!("the exporter of broker {} is not copied from {}", self.id, self.host()))
                .why(format!("its process was started by the user with the id {user}, who does not own the broker's meta.properties"))
                .next("if that process is not the broker, end it; if it is, make its user the owner of meta.properties in its log directories"));
        }
        let call = shell_command!(
            "find_user; run_as \"$user\" cat {} | emit jar; emit_file_as \"$user\" rules {}",
            exporter.jar,
            exporter.rules
        );
        let output = self.found.machine.run(&self.script().then(call)).await?;
        let rules = MetricsExporter::adapt_rules(&String::from_utf8_lossy(output.bytes("rules").unwrap_or_default()));
        let files = vec![
            ("exporter.jar", output.bytes("jar").unwrap_or_default().to_vec()),
            ("exporter.yml", rules.into_bytes()),
        ];
        Ok(Some(CopiedExporter { origin: format!("{}:{}", self.host(), exporter.jar), exporter, files }))
    }
}

impl ControllerHost<'_> {
    /// The exporter of the broker on this machine, or else that of the first one that can be read.
    async fn fetch_exporter(&self) -> Result<Option<CopiedExporter>, Failure> {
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

    /// The service with its files in `folder`. Returns `None` if the machine has that unit already.
    async fn derive_service(
        &self,
        folder: &str,
        port: u16,
        partitions: u64,
    ) -> Result<Option<DerivedService>, Failure> {
        let call = shell_command!(
            "inspect_services; inspect_machine \"$data\"; find_java; emit_presence unit {}",
            locate_kafka_unit(self.id)
        );
        let (output, controllers) = (self.call(call).await?, &self.file.controllers);
        if output.has("unit") {
            return Ok(None);
        }
        let copied = self.fetch_exporter().await?;
        let host = controllers.listen_host.as_deref().unwrap_or(self.host());
        let launch = ControllerLaunch {
            id: self.id.0,
            user: &controllers.user,
            release: &self.file.brokers.release,
            has_log4j_2: read_release(&output).is_some_and(|it| it.parse().is_ok_and(|it: KafkaRelease| it.is_4())),
            java_home: &parse_java(&output)?.home,
            config: &controllers.kafka_file(self.id),
            folder,
            data_dir: &controllers.data_dir(self.id),
            exporter: copied.as_ref().map(|it| it.exporter.render_option(folder, host, port)),
            partitions,
            available_mib: output.text("available-mib").parse().unwrap_or(u64::MAX),
        };
        let (name, logging) = launch.render_logging();
        let exporter_origin = copied.as_ref().map(|it| it.origin.clone());
        let files = copied.into_iter().flat_map(|it| it.files).chain([(name, logging.into())]).collect();
        Ok(Some(DerivedService {
            files,
            variables: launch.list_variables(),
            unit: launch.render_unit(),
            exporter_origin,
        }))
    }

    /// Tries the launch that [`Self::plan_service`] will write, and changes nothing. Returns the machine and the path
    /// of the exporter's jar, if it has run one.
    ///
    /// # Errors
    /// A machine can't be reached, or the launch fails.
    pub(crate) async fn try_service(&self) -> Result<Option<String>, Failure> {
        let begin = shell_command!(
            "inspect_services; sandbox=; begin_trial {};  install -d -o \"$user\" \"$trial/logs\"",
            self.file.controllers.directory
        );
        let Some(service) = self.derive_service("$trial", 0, 0).await? else {
            return Ok(None);
        };
        let mut script = self.script().then(begin);
        for (name, bytes) in &service.files {
            script = script.then(shell_command!("put \"$trial\"/{} \"$user\" 600 {}", name, encode(bytes)));
        }
        let none = JavaProcess::default();
        // The shell must expand $trial in them. Whatever else they contain has been parsed, or checked to be plain.
        let variables = format!("export \"{}\" LOG_DIR=$trial/logs", service.variables.join("\" \""));
        let call = try_launch(
            &none,
            &variables,
            &shell_command!("{}/bin/kafka-server-start.sh trial", self.file.brokers.release),
        );
        let why = match TrialOutcome::of(&self.machine.run(&script.then(call)).await?, &none) {
            TrialOutcome::Launched(_) => return Ok(service.exporter_origin),
            TrialOutcome::PortInUse => {
                "it needs a port that is in use, such as a JMX_PORT in the release's scripts".to_owned()
            }
            TrialOutcome::Failed(why) => why,
        };
        Err(Failure::blocked(format!("the launch of Kafka's controller was tried on {}, and has failed", self.host()))
            .why(why)
            .whys(service.exporter_origin.map(|it| format!("it was tried with a copy of {it}")))
            .next(format!(
                "fix that there; or write your own {}, as in docs/guides/machines.md",
                locate_kafka_unit(self.id)
            )))
    }

    /// The steps that write the service, unless the machine has one or needs none. Its exporter takes over the port of
    /// our controller's metrics.
    pub(crate) async fn plan_service(&self, partitions: u64) -> Result<Vec<MachineStep>, Failure> {
        if !self.uses_systemd() {
            return Ok(Vec::new());
        }
        let controllers = &self.file.controllers;
        let folder = &controllers.directory;
        let Some(service) = self.derive_service(folder, controllers.port(ControllerPort::Metrics), partitions).await?
        else {
            return Ok(Vec::new());
        };
        let mut steps = Vec::new();
        for (name, bytes) in service.files {
            steps.push(MachineStep::write(
                format!("{folder}/{name}"),
                FileRights::of_user(&controllers.user, "600"),
                bytes,
            ));
        }
        steps.push(MachineStep::write(locate_kafka_unit(self.id), FileRights::of_root("644"), service.unit));
        Ok(steps)
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::MetadataExt as _;

    use super::*;

    #[tokio::test]
    async fn only_a_process_of_the_brokers_user_chooses_the_jar_that_is_copied() {
        let folder = tempfile::tempdir().unwrap();
        let at = |name: &str| folder.path().join(name).display().to_string();
        fs::write(at("file"), format!("broker.id=1\nlog.dirs={}", at(""))).unwrap();
        fs::write(at("meta.properties"), "").unwrap();
        fs::write(at("a.jar"), "code").unwrap();
        fs::create_dir_all(at("own-1/migration")).unwrap();
        let mut file = crate::setup::example_file();
        file.reach = "env".to_owned();
        file.commands.start_broker = Some("true".to_owned());
        file.brokers.config = at("file");
        file.brokers.hosts = [(1, "b1".to_owned())].into();
        file.brokers.service = None;
        file.brokers.directory = at("own-{id}");
        let owner = fs::metadata(at("meta.properties")).unwrap().uid();
        let words = format!("java\0-javaagent:{}=7071:/rules\0kafka.Kafka\0", at("a.jar"));
        for (user, is_copied) in [(owner.to_string(), true), ((owner + 1).to_string(), false), (String::new(), false)] {
            let report = format!("words {}\nreal-uid {}\n", encode(&words), encode(&user));
            fs::write(at("own-1/migration/process"), report).unwrap();
            let copied = BrokerHost::read(&file, NodeId(1)).await.unwrap().fetch_exporter().await;
            let origin = copied.ok().map(|it| it.unwrap().origin);
            assert_eq!(origin, is_copied.then(|| format!("b1:{}", at("a.jar"))), "{user}");
        }
    }
}
