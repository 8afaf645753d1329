//! Plans the changes to a controller's machine. Pure.

use std::collections::BTreeMap;
use std::time::Duration;

use kafka_config::Properties;
use launch::ControllerLaunch;
use metadata_core::foreign_text::ShellCommand;
use metadata_core::shell_command;

use super::controller::UNITS;
use super::units::{kafka_service, name_controller_service, render_hand_over_units};
use super::{ControllerHost, OwnProgram};
use crate::change::{FileContent, FileRights, MachineChange, MachineStep, StepAction, locate_parent};
use crate::machine::encode;
use crate::pod_commands::{START_COMMAND, STOP_COMMAND};
use crate::setup::CommandPlaceholders;

/// The commands that start and stop our controller, and that start Kafka's.
pub(super) struct ControllerCommands {
    pub(super) start: String,
    pub(super) stop: String,
    start_kafka: String,
}

/// The files with which systemd starts Kafka's controller as soon as the directory is handed over, and at each boot
/// after that. So no matter when the machine loses power, it starts either our controller or Kafka's.
struct HandOverUnit {
    name: String,
    script: String,
    service: String,
    path_unit: String,
}

impl ControllerHost<'_> {
    pub(super) fn choose_commands(&self) -> ControllerCommands {
        let Self { file, id, .. } = *self;
        let fill = |command: &str, config: &str| CommandPlaceholders { file, id, config }.substitute(command);
        if file.statefulset.is_some() {
            // The pod starts Kafka's controller by itself.
            let own_file = self.own_file();
            return ControllerCommands {
                start: fill(START_COMMAND, &own_file),
                stop: fill(STOP_COMMAND, &own_file),
                start_kafka: ":".to_owned(),
            };
        }

        let commands = &file.commands;
        if let Some(start) = &commands.start_controller
            && let Some(stop) = &commands.stop_controller
            && let Some(start_kafka) = &commands.start_kafka_controller
        {
            return ControllerCommands {
                start: fill(start, &self.own_file()),
                stop: fill(stop, &self.own_file()),
                start_kafka: self.offer_retry_jar(&fill(start_kafka, &file.controllers.kafka_file(id))),
            };
        }

        let our_unit = name_controller_service(id);
        let kafka_unit = kafka_service(id);
        // At the hand-over the cluster has no controller while `stop` and `start_kafka` run. So they avoid reloads,
        // each of which takes up to a second. `--now` is not used, because systemd 219 lacks it.
        ControllerCommands {
            start: format!("systemctl daemon-reload && systemctl enable {our_unit} && systemctl start {our_unit}"),
            stop: format!(
                "[ ! -f {UNITS}/{our_unit} ] || {{ systemctl disable --no-reload {our_unit} && systemctl stop {our_unit}; }}"
            ),
            start_kafka: format!(
                "{{ systemctl show --property NeedDaemonReload {kafka_unit} | grep -q =no || systemctl daemon-reload; }} && \
                 systemctl start {kafka_unit} && systemctl enable --no-reload {kafka_unit}"
            ),
        }
    }

    fn locate_hand_over_unit(&self) -> HandOverUnit {
        let name = format!("zk2kraft-{}-hand-over", self.id);
        HandOverUnit {
            script: format!("{}/{name}.sh", self.file.controllers.directory),
            service: format!("{UNITS}/{name}.service"),
            path_unit: format!("{UNITS}/{name}.path"),
            name,
        }
    }

    pub(super) fn plan(&self, purpose: String, check: Option<ShellCommand>, steps: Vec<MachineStep>) -> MachineChange {
        MachineChange {
            machine: self.machine.clone(),
            script: self.script(),
            purpose,
            lock: None,
            checks: Vec::from_iter(check),
            steps,
        }
    }

    fn choose_private_rights(&self) -> FileRights {
        FileRights::of_user(&self.file.controllers.user, "600")
    }

    fn stop_ours(&self) -> MachineStep {
        MachineStep::run(self.choose_commands().stop, shell_command!("! is_ours_running && ! is_enabled \"$service\""))
    }

    fn start_kafka(&self) -> MachineStep {
        let mut is_started = shell_command!("is_kafka_running");
        if self.uses_systemd() {
            is_started += shell_command!(" && is_enabled {}", kafka_service(self.id));
        }
        MachineStep::run(self.choose_commands().start_kafka, is_started)
    }

    /// Creates the user and the data directory, and writes the program, its service and `files`. Only the paths in
    /// `outdated` are written. The controller must not be running.
    pub(crate) fn plan_installation(
        &self,
        files: BTreeMap<String, Vec<u8>>,
        program: &OwnProgram,
        outdated: &[String],
    ) -> MachineChange {
        let controllers = &self.file.controllers;
        let mut steps = vec![
            StepAction::CreateUser(controllers.user.clone()).into(),
            MachineStep::create_folder(&controllers.data_directory, FileRights::of_root("755")),
            MachineStep::create_folder(controllers.data_dir(self.id), FileRights::of_user(&controllers.user, "700")),
        ];

        if outdated.contains(&controllers.program) {
            steps.push(self.write_program(program, controllers.program.clone()));
        }

        for (path, bytes) in self.with_unit(files) {
            if outdated.contains(&path) {
                let rights = self.choose_rights(&path);
                steps.push(MachineStep::write(path, rights, bytes));
            }
        }
        self.plan(format!("install controller {}", self.id), Some(shell_command!("stop_all_listeners")), steps)
    }

    pub(super) fn write_program(&self, program: &OwnProgram, path: String) -> MachineStep {
        let content = FileContent::Program {
            local_path: program.path.clone(),
            checksum: program.checksum.clone(),
            temporary_path: self.locate_program_copy(),
        };
        StepAction::WriteFile { path, rights: FileRights::of_root("755"), content }.into()
    }

    fn choose_rights(&self, path: &str) -> FileRights {
        if path.starts_with(UNITS) { FileRights::of_root("644") } else { self.choose_private_rights() }
    }

    /// Writes the files from which the operator's folder can be rebuilt. Only root can read or change them.
    pub(crate) fn plan_setup_copy(&self, files: BTreeMap<String, String>) -> MachineChange {
        let steps = files.into_iter().map(|(path, text)| MachineStep::write(path, FileRights::of_root("600"), text));
        self.plan(format!("keep a copy of this folder's settings beside controller {}", self.id), None, steps.collect())
    }

    pub(crate) fn plan_start(&self) -> MachineChange {
        let is_started = shell_command!("is_ours_running && {{ [ -z \"$service\" ] || is_enabled \"$service\"; }}");
        self.plan(
            format!("start controller {}", self.id),
            None,
            vec![MachineStep::run(self.choose_commands().start, is_started)],
        )
    }

    pub(crate) fn plan_stop(&self) -> MachineChange {
        self.plan(format!("stop controller {}", self.id), None, vec![self.stop_ours()])
    }

    /// Installs the service of Kafka's controller with the steps in `service`, and has systemd wait for the hand-over.
    /// Also removes the configuration that an earlier hand-over has left, if that was undone.
    pub(crate) fn plan_kafka_preparation(&self, service: Vec<MachineStep>) -> MachineChange {
        let controllers = &self.file.controllers;
        let has_our_log = shell_command!("[ -d \"$data/raft\" ]");
        let mut steps = vec![MachineStep::remove(controllers.kafka_file(self.id)).only_if(has_our_log)];
        steps.extend(service);
        if self.uses_systemd() {
            let log_folder = ControllerLaunch::locate_logs(self.id.0);
            steps.push(MachineStep::create_folder(log_folder, FileRights::of_user(&controllers.user, "755")));
            steps.extend(self.arm_hand_over());
        }
        self.plan(format!("have Kafka's controller {} start at the hand-over", self.id), None, steps)
    }

    /// The steps that write and enable the [`HandOverUnit`].
    fn arm_hand_over(&self) -> [MachineStep; 4] {
        let HandOverUnit { name, script, service, path_unit } = self.locate_hand_over_unit();
        let trigger = format!("{}/before-hand-over/raft", self.file.controllers.data_dir(self.id));
        let [service_text, path_text] = render_hand_over_units(self.id, &script, &trigger);
        let enable = format!(
            "systemctl daemon-reload && systemctl enable --no-reload {name}.path && systemctl start {name}.path && \
             sync {UNITS}/multi-user.target.wants"
        );
        [
            MachineStep::write(
                script,
                FileRights::of_root("600"),
                self.plan_kafka_start(Duration::ZERO).render().text(),
            ),
            MachineStep::write(service, FileRights::of_root("644"), service_text),
            MachineStep::write(path_unit, FileRights::of_root("644"), path_text),
            MachineStep::run(
                enable,
                shell_command!("is_enabled {0}.path && systemctl is-active --quiet {0}.path", name),
            ),
        ]
    }

    /// Waits for up to `within` until our controller has handed the directory over, reports `handed-over`, and starts
    /// Kafka's controller.
    pub(crate) fn plan_kafka_start(&self, within: Duration) -> MachineChange {
        let controllers = &self.file.controllers;
        let data = controllers.data_dir(self.id);
        let is_first_start = shell_command!("[ ! -f \"$kafka_file\" ]");
        let content = FileContent::CopyOf(format!("{data}/kafka.properties"));
        let file = StepAction::WriteFile {
            path: controllers.kafka_file(self.id),
            rights: self.choose_private_rights(),
            content,
        };
        let steps = vec![self.stop_ours(), MachineStep::from(file).only_if(is_first_start), self.start_kafka()];
        // `wait_for_hand_over` counts in tenths of a second.
        let wait = shell_command!("wait_for_hand_over {}", (within.as_millis() / 100).to_string());
        self.plan(format!("start Kafka's controller {} at once", self.id), Some(wait), steps)
    }

    /// Formats an empty directory, and starts Kafka's controller there with this file. The quorum must already have a
    /// leader.
    pub(crate) fn plan_kafka_start_without_log(&self, file: &Properties, java_home: &str) -> MachineChange {
        let format = shell_command!(
            "java_home={}; format_empty_directory {} {}",
            java_home,
            encode(file.text()),
            self.file.cluster
        );
        let path = self.file.controllers.kafka_file(self.id);
        let steps = vec![MachineStep::write(path, self.choose_private_rights(), file.text()), self.start_kafka()];
        self.plan(format!("start Kafka's controller {}", self.id), Some(format), steps)
    }

    fn remove_services(&self) -> Vec<MachineStep> {
        if !self.uses_systemd() {
            return Vec::new();
        }
        let HandOverUnit { name, script, service, path_unit } = self.locate_hand_over_unit();
        let disarm = format!("systemctl disable --no-reload {name}.path && systemctl stop {name}.path {name}.service");
        let our_unit = name_controller_service(self.id);
        vec![
            MachineStep::follow_up(disarm).only_if(shell_command!("[ -f {} ]", path_unit)),
            MachineStep::remove(path_unit),
            MachineStep::remove(service),
            MachineStep::remove(script),
            MachineStep::follow_up(format!("systemctl reset-failed {our_unit} 2>/dev/null || true")),
            MachineStep::remove(format!("{UNITS}/{our_unit}")),
            MachineStep::follow_up("systemctl daemon-reload"),
        ]
    }

    /// The program is removed last, because its presence shows that the removal is not complete.
    fn remove_program(&self) -> [MachineStep; 2] {
        [MachineStep::remove(self.locate_program_copy()), MachineStep::remove(&self.file.controllers.program)]
    }

    /// Removes our service, the program, and those of these files that Kafka's controller does not read.
    pub(crate) fn plan_removal_beside_kafka(&self, paths: &[String]) -> MachineChange {
        let data = self.file.controllers.data_dir(self.id);
        let mut steps = Vec::new();
        for name in ["before-hand-over", "rolled-back", "kafka.properties"] {
            steps.push(MachineStep::remove(format!("{data}/{name}")));
        }
        for path in paths {
            steps.push(MachineStep::remove(path).only_if(shell_command!("! grep -qF {} \"$kafka_file\"", path)));
        }
        steps.extend(self.remove_retry_jar());
        steps.extend(self.remove_services());
        steps.extend(self.remove_kept_files());
        steps.extend(self.remove_program());
        self.plan(
            format!("remove zk2kraft beside Kafka's controller {}", self.id),
            Some(shell_command!("require_kafkas_directory")),
            steps,
        )
    }

    /// Removes our service, the program, these files and the data directory.
    pub(crate) fn plan_removal(&self, paths: &[String]) -> MachineChange {
        let controllers = &self.file.controllers;
        let data = controllers.data_dir(self.id);
        let mut steps = vec![self.stop_ours()];
        steps.extend(self.remove_retry_jar());
        steps.extend(self.remove_services());

        // The directory is renamed first, so that a half-deleted one can't be mistaken for a log.
        steps.push(MachineStep::remove(format!("{data}.removed")));
        let remove_data = shell_command!("mv {0} {0}.removed && rm -rf {0}.removed", data);
        steps.push(MachineStep::run(remove_data, shell_command!("false")).only_if(shell_command!("[ -d \"$data\" ]")));
        steps.extend(paths.iter().map(MachineStep::remove));
        steps.extend(self.remove_kept_files());
        let folders = shell_command!("{} {}", locate_parent(&data), controllers.directory);
        steps.push(MachineStep::follow_up(shell_command!("rmdir {} 2>/dev/null || true", folders)));
        steps.extend(self.remove_program());
        self.plan(format!("remove controller {}", self.id), Some(shell_command!("require_unused_directory")), steps)
    }
}
