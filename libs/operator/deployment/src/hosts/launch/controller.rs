//! Derives, tries and writes the service of Kafka's controller.

use checks::{MachineFacts, MachineFault};
use diagnostics::Failure;
use kafka_config::kraft_mode::KafkaRelease;
use launch::{ControllerLaunch, JavaProcess, UnitLine, list_paths, list_sandbox_lines, render_lines};
use metadata_core::foreign_text::ShellCommand;
use metadata_core::shell_command;

use super::exporter::{BrokerMonitoring, FoundExporter};
use super::smoke_test::{SmokeTestOutcome, try_launch};
use crate::change::{FileRights, MachineStep};
use crate::hosts::ControllerHost;
use crate::hosts::units::locate_kafka_unit;
use crate::machine::{InstalledRelease, encode, encode_command};
use crate::setup::{ControllerPort, FILE_NAME};

/// The exporter's port in a smoke test. With port 0 the operating system chooses a free one.
const ANY_FREE_PORT: u16 = 0;

/// The service of Kafka's controller, ready to be tried or written.
struct DerivedService {
    /// The files that the service needs, by their names.
    files: Vec<(&'static str, Vec<u8>)>,
    variables: ShellCommand,
    unit: String,
    monitoring: BrokerMonitoring,
    has_exporter: bool,
    /// Whether the controllers' user has been created.
    has_user: bool,
}

impl DerivedService {
    /// The machine and the path from which the service's exporter is copied, if it has one.
    fn exporter_origin(&self) -> Option<&String> {
        match &self.monitoring.exporter {
            Some(found) if self.has_exporter => Some(&found.origin),
            _ => None,
        }
    }

    /// Adds to `facts` which parts of the brokers' monitoring the controller will inherit, and which it will not.
    fn add_monitoring_facts(&self, facts: &mut MachineFacts) {
        if let Some(origin) = self.exporter_origin() {
            facts.changes.push(format!("new copy of {origin}, the exporter that {FILE_NAME} names"));
        }

        if self.monitoring.logs_allowed_operations {
            facts.changes.push("Kafka's controller will log allowed operations, as the brokers do".to_owned());
            facts.faults.push(MachineFault::LaunchChanges {
                cause: "the brokers log allowed operations, but from the takeover on the controllers allow the changes of topics, configs and ACLs, and log them on their own machines".to_owned(),
                remedy: "collect the controllers' logs too; see docs/guides/secured.md".to_owned(),
            });
        }

        for cause in &self.monitoring.read_failures {
            facts.faults.push(describe_unread_broker(cause));
        }
        if let Some(exporter) = &self.monitoring.exporter
            && !self.has_exporter
        {
            facts.faults.push(describe_exporter_left_out(exporter));
        }
    }
}

fn describe_exporter_left_out(found: &FoundExporter) -> MachineFault {
    MachineFault::LaunchChanges {
        cause: "Kafka's controller will have no exporter, because zk2kraft copies no code from a broker's machine unless you name it"
            .to_owned(),
        remedy: format!(
            "if you trust {} and its rules, write exporter = \"{}\" under [controllers] in {FILE_NAME}",
            found.origin,
            found.checksum()
        ),
    }
}

fn describe_unread_broker(cause: &str) -> MachineFault {
    MachineFault::LaunchChanges {
        cause: format!(
            "Kafka's controller will be monitored like another broker, because one could not be read: {cause}"
        ),
        remedy: "fix that, and run `zk2kraft check` again".to_owned(),
    }
}

impl ControllerHost<'_> {
    /// Refuses if these options name a file, such as an agent's jar, that another user could replace.
    async fn require_protected_files(&self, options: &[String]) -> Result<(), Failure> {
        let mut search = ShellCommand::default();
        for path in options.iter().flat_map(|option| list_paths(option)) {
            search += shell_command!("[ ! -f {0} ] || find_open_part {0} \"$user_id\"; ", path);
        }
        if search.is_empty() {
            return Ok(());
        }

        let search = shell_command!("{{ {}}} | emit open-parts", search);
        let open_parts = self.call("check who can change the files in add_options", search).await?.text("open-parts");
        let Some(part) = open_parts.lines().next() else { return Ok(()) };
        let user = &self.file.controllers.user;
        Err(Failure::blocked(format!("controllers.add_options names a file that is not safe on {}", self.host()))
            .why(format!("a user other than root and {user} can change {part}"))
            .next(format!("copy that file into a folder of root, and name the copy in {FILE_NAME}")))
    }

    /// The service with its files in `folder`. Returns `None` if the machine has that unit already.
    async fn derive_service(
        &self,
        release: &InstalledRelease,
        folder: &str,
        port: u16,
        partitions: u64,
    ) -> Result<Option<DerivedService>, Failure> {
        let inspection = shell_command!(
            "inspect_services; inspect_machine \"$data\"; emit_presence unit {}",
            locate_kafka_unit(self.id)
        );
        let output = self.call("look for the service of Kafka's controller", inspection).await?;
        if output.has("unit") {
            return Ok(None);
        }

        let controllers = &self.file.controllers;
        let added_options = controllers.options_for(self.host());
        self.require_protected_files(&added_options).await?;
        let monitoring = self.find_monitoring().await?;
        let exporter_files =
            monitoring.exporter.as_ref().and_then(|found| found.files_if_approved(controllers.exporter.as_deref()));
        let exporter = if exporter_files.is_some() { monitoring.exporter.as_ref() } else { None };

        let host = &controllers.bound_host(self.host());
        let kerberos_config = self.file.locate_kerberos_config();
        let is_kafka_4 = release
            .version
            .as_ref()
            .is_some_and(|version| version.parse().is_ok_and(|version: KafkaRelease| version.is_4()));
        let launch = ControllerLaunch {
            id: self.id.0,
            user: &controllers.user,
            release: &self.file.brokers.release,
            has_log4j_2: is_kafka_4,
            java_home: &release.java.clone()?.home,
            config: &controllers.kafka_file(self.id),
            folder,
            data_dir: &controllers.data_dir(self.id),
            exporter: exporter.map(|found| found.exporter.render_option(folder, host, port)),
            added_options: &added_options,
            kerberos_config: kerberos_config.as_deref(),
            logs_allowed_operations: monitoring.logs_allowed_operations,
            partitions,
            available_mib: output.text("available-mib").parse().unwrap_or(u64::MAX),
        };

        let has_exporter = exporter_files.is_some();
        let mut files = Vec::new();
        if let Some(exporter_files) = exporter_files {
            files.extend(exporter_files);
        }
        let (name, logging) = launch.render_logging();
        files.push((name, logging.into_bytes()));
        Ok(Some(DerivedService {
            has_exporter,
            files,
            variables: launch.export_variables(),
            unit: launch.render_unit(),
            monitoring,
            has_user: output.has("has-user"),
        }))
    }

    /// Tries the launch that [`Self::plan_service`] will write, and changes nothing. Adds to `facts` which parts of the
    /// brokers' monitoring the controller will inherit, and which it will not.
    ///
    /// # Errors
    /// A machine can't be reached, or the launch fails.
    pub(crate) async fn try_service(
        &self,
        release: &InstalledRelease,
        facts: &mut MachineFacts,
    ) -> Result<(), Failure> {
        let Some(service) = self.derive_service(release, ".", ANY_FREE_PORT, 0).await? else { return Ok(()) };

        let why = match self.smoke_test_launch(&service).await? {
            SmokeTestOutcome::Launched(_) => {
                service.add_monitoring_facts(facts);
                return Ok(());
            }
            SmokeTestOutcome::PortInUse => {
                "it needs a port that is in use, such as a JMX_PORT in the release's scripts".to_owned()
            }
            SmokeTestOutcome::Failed(why) => why,
        };
        Err(Failure::blocked(format!("the smoke test of Kafka's controller failed on {}", self.host()))
            .why(why)
            .whys(service.exporter_origin().map(|origin| format!("the smoke test used a copy of {origin}")))
            .next(format!(
                "the user {} must be able to read the release. Fix that there; or write your own {}, as in docs/guides/machines.md",
                self.file.controllers.user,
                locate_kafka_unit(self.id)
            )))
    }

    /// systemd can only apply the sandbox once the controllers' user exists. So `check` tries the sandbox only with our
    /// program, and the smoke test before the finalization tries it with Kafka too.
    async fn smoke_test_launch(&self, service: &DerivedService) -> Result<SmokeTestOutcome, Failure> {
        let controllers = &self.file.controllers;
        let mut lines = list_sandbox_lines(&[]);
        lines.push(UnitLine::new("User", &controllers.user));
        let sandbox = if service.has_user { encode_command(&render_lines(&lines)) } else { String::new() };
        let mut script = self.script().with("sandbox", sandbox).then(shell_command!(
            "begin_trial {}; create_folder \"$trial/logs\" \"$user_id\" 700",
            controllers.directory
        ));
        for (name, bytes) in &service.files {
            script = script.then(shell_command!("put \"$trial\"/{} \"$user_id\" 600 {}", name, encode(bytes)));
        }

        // The test must avoid these ports, because our controller listens on them until the hand-over.
        let ports = [ControllerPort::Peers, ControllerPort::Metrics].map(|port| controllers.port(port));
        let running = JavaProcess { ports: ports.into(), ..JavaProcess::default() };
        let variables = shell_command!("cd \"$trial\"; {} LOG_DIR=\"$trial/logs\"", service.variables);
        let start = ControllerLaunch::render_start(&self.file.brokers.release, "trial --version");
        let script = script.then(try_launch(&running, &variables, &start));
        Ok(SmokeTestOutcome::of(&self.machine.run("try the launch of Kafka's controller", &script).await?, &running))
    }

    /// The step that brings the machine's unit up to date, if an earlier release of zk2kraft has written it.
    async fn plan_unit_update(&self) -> Result<Option<MachineStep>, Failure> {
        let path = locate_kafka_unit(self.id);
        let reading = shell_command!("emit_file unit {}", path);
        let output = self.call("read the service of Kafka's controller", reading).await?;
        let unit = String::from_utf8_lossy(output.bytes("unit").unwrap_or_default());
        let config = self.file.controllers.kafka_file(self.id);
        let updated = ControllerLaunch::update_unit(&unit, &self.file.brokers.release, &config);
        Ok(updated.map(|unit| MachineStep::write(path, FileRights::of_root("644"), unit)))
    }

    /// The steps that write the service, unless the machine has one or needs none. Its exporter takes over the port of
    /// our controller's metrics.
    pub(crate) async fn plan_service(&self, partitions: u64) -> Result<Vec<MachineStep>, Failure> {
        if !self.uses_systemd() {
            return Ok(Vec::new());
        }
        let controllers = &self.file.controllers;
        let folder = &controllers.directory;
        let release = self.find_release().await?;
        let port = controllers.port(ControllerPort::Metrics);
        let Some(service) = self.derive_service(&release, folder, port, partitions).await? else {
            return Ok(Vec::from_iter(self.plan_unit_update().await?));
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
