//! The steps that switch a broker, and those that tidy up afterwards. Pure.

use launch::{ENVIRONMENT_FILE, LaunchPlan};
use metadata_core::id::NodeId;
use metadata_core::shell_command;
use rollout::broker_file::ConfigFile;
use rollout::port::SwitchOrder;

use super::broker_files::BrokerFiles;
use super::broker_place::{locate_copies, locate_starter};
use crate::agent::JAR;
use crate::change::{FileRights, MachineStep, locate_parent};
use crate::setup::MigrationFile;

/// The steps of a switch, without the stop and the start.
#[derive(Default)]
pub(super) struct SwitchSteps {
    pub(super) before_stop: Vec<MachineStep>,
    pub(super) after_stop: Vec<MachineStep>,
}

/// Plans for one broker, from its files as they are now.
pub(super) struct SwitchPlanner<'a> {
    pub(super) file: &'a MigrationFile,
    pub(super) id: NodeId,
    pub(super) found: &'a BrokerFiles,
}

impl SwitchPlanner<'_> {
    fn locate_environment(&self) -> String {
        format!("{}/{ENVIRONMENT_FILE}", self.file.brokers.directory_of(self.id))
    }

    /// The path at which we keep our copy of this file.
    fn locate_copy(&self, path: &str) -> String {
        format!("{}/{}", locate_copies(self.file, self.id), path.rsplit('/').next().unwrap_or(path))
    }

    fn write_copy(&self, path: &str, bytes: impl Into<Vec<u8>>) -> MachineStep {
        MachineStep::write(self.locate_copy(path), FileRights::of_root("600"), bytes)
    }

    /// The path of the copy of the operator's file from before the migration settings were added.
    fn locate_original(&self) -> String {
        format!("{}.before-migration", self.found.config_path)
    }

    fn choose_config_rights(&self) -> FileRights {
        match &self.found.config {
            Some(config) => config.rights.clone(),
            None => FileRights::of_user(&self.found.user, "600"),
        }
    }

    /// The rights for a new configuration file. It may have passwords that the operator's file does not have, so it
    /// inherits that file's rights only if they keep other users out.
    fn choose_private_rights(&self) -> FileRights {
        match &self.found.config {
            Some(config) if config.rights.mode.ends_with('0') && !config.has_access_list => config.rights.clone(),
            _ => FileRights::of_user(&self.found.user, "600"),
        }
    }

    fn read_operators_file(&self) -> Vec<u8> {
        self.found.config.as_ref().map(|config| config.bytes.clone()).unwrap_or_default()
    }

    fn reload(&self) -> Option<MachineStep> {
        self.file.brokers.service_of(self.id).map(|_| MachineStep::follow_up("systemctl daemon-reload"))
    }

    /// Removes the broker's copy of the metadata log. The folder is checked first, because a user's topic may have the
    /// same name.
    fn remove_metadata_log(&self) -> MachineStep {
        let path = &self.found.metadata_log;
        MachineStep::remove(path).only_if(shell_command!("is_metadata_log {0} && is_in_users_folder {0}", path))
    }

    pub(super) fn plan_migration_mode(&self, order: &SwitchOrder) -> SwitchSteps {
        if !order.writes_file() {
            return SwitchSteps::default();
        }
        let original =
            MachineStep::write(self.locate_original(), self.choose_config_rights(), self.read_operators_file());
        let new = MachineStep::write(&self.found.config_path, self.choose_private_rights(), order.new_file.to_bytes());
        SwitchSteps { before_stop: vec![original], after_stop: vec![new] }
    }

    pub(super) fn plan_plain_mode(&self, order: &SwitchOrder) -> SwitchSteps {
        let mut steps = SwitchSteps::default();
        let rights = match &self.found.original {
            Some(original) => original.rights.clone(),
            None => {
                let rights = self.choose_config_rights();
                steps.before_stop.push(MachineStep::write(
                    self.locate_original(),
                    rights.clone(),
                    self.read_operators_file(),
                ));
                rights
            }
        };
        steps.after_stop.push(self.remove_metadata_log());
        if order.writes_file() {
            steps.after_stop.push(MachineStep::write(&self.found.config_path, rights, order.new_file.to_bytes()));
        }
        steps
    }

    /// The order of the steps matters. Our copy of the new file is the first file written after the stop, because it
    /// shows that there is something to undo. The starter is the last, so that until then a reboot starts the broker as
    /// it was.
    pub(super) fn plan_kraft_mode(
        &self,
        order: &SwitchOrder,
        launch: Option<&LaunchPlan>,
        agent: Option<&[u8]>,
    ) -> SwitchSteps {
        let mut before_stop = Vec::new();
        let mut after_stop = Vec::new();

        if let Some(folder) = self.file.brokers.agent_of(self.id)
            && let Some(jar) = agent
        {
            before_stop.push(MachineStep::write(format!("{folder}/{JAR}"), FileRights::of_root("644"), jar));
        }
        if let Some(report) = &self.found.old_process {
            before_stop.push(self.write_copy("process", report.clone()));
        }

        // Since an earlier switch the broker may have run in ZooKeeper mode again, without our drop-in. The controllers
        // then reject it until its copy of the metadata log is gone. It fetches a new copy.
        if self.found.has_kraft_file {
            after_stop.push(self.remove_metadata_log());
        }
        let kraft_path = self.file.brokers.kraft_config_of(self.id);
        if order.writes_file() {
            before_stop.push(self.write_copy("old.properties", self.read_operators_file()));
            after_stop.push(self.write_copy(&kraft_path, order.new_file.to_bytes()));
        }

        // An earlier attempt may have written the file of variables and the starter. If the operator has repaired them,
        // they stay.
        if let Some(launch) = launch
            && !self.found.is_environment_edited
        {
            let path = self.locate_environment();
            let agent_line = agent.and(render_agent_line(self.file, self.id)).unwrap_or_default();
            let text = launch.environment.clone() + &agent_line;
            after_stop.push(self.write_copy(&path, text.clone()));
            after_stop.push(MachineStep::write(path, FileRights::of_user(&self.found.user, "600"), text));
        }

        let starter_path = locate_starter(self.file, self.id);
        let starter = if self.found.is_starter_edited { None } else { launch };
        if let Some(launch) = starter {
            after_stop.push(self.write_copy(&starter_path, launch.starter.clone()));
        }
        if order.writes_file() {
            after_stop.push(MachineStep::write(kraft_path, self.choose_private_rights(), order.new_file.to_bytes()));
        }
        if let Some(launch) = starter {
            let mode = match self.file.brokers.service_of(self.id) {
                None => "755",
                // The old command line may contain a password.
                Some(_) if launch.repeats_command() => "600",
                Some(_) => "644",
            };
            after_stop.push(MachineStep::write(starter_path, FileRights::of_root(mode), launch.starter.clone()));
        }
        after_stop.extend(self.reload());
        SwitchSteps { before_stop, after_stop }
    }

    /// Our copy of the file for KRaft mode is removed last, because it shows that something is left to undo.
    pub(super) fn plan_zookeeper_mode(&self, order: &SwitchOrder) -> SwitchSteps {
        let mut after_stop = vec![self.remove_metadata_log()];

        // A broker with migration settings keeps its directory ids. Otherwise it would register new ones, and the
        // controller would consider its replicas lost.
        after_stop.extend(self.found.logs.plan_return(order.new_file.has_migration_settings()));
        if order.writes_file() {
            after_stop.push(MachineStep::write(
                &self.found.config_path,
                self.choose_config_rights(),
                order.new_file.to_bytes(),
            ));
        }

        let kraft_path = self.file.brokers.kraft_config_of(self.id);
        let kraft_copy = self.locate_copy(&kraft_path);
        let our_files = [locate_starter(self.file, self.id), self.locate_environment(), kraft_path, kraft_copy];
        after_stop.extend(our_files.map(MachineStep::remove));
        after_stop.extend(self.reload());
        SwitchSteps { before_stop: self.found.logs.remove_proof_strays().collect(), after_stop }
    }

    /// Takes the agent out of the file of variables. Returns `None` if there is no agent, or no such file.
    pub(super) fn plan_agent_unloading(&self) -> Option<MachineStep> {
        if !self.found.has_agent {
            return None;
        }
        let environment = self.found.environment.as_ref()?;
        let text = String::from_utf8_lossy(&environment.bytes).replace(&render_agent_line(self.file, self.id)?, "");
        Some(MachineStep::write(&environment.path, environment.rights.clone(), text))
    }

    /// Removes the migration settings from the operator's file, because with them Kafka 3.9 would accept the new
    /// `meta.properties`, and start in ZooKeeper mode.
    pub(super) fn plan_settings_removal(&self) -> Option<MachineStep> {
        let original = self.found.original.as_ref()?;
        let config = ConfigFile::new(&self.found.config.as_ref()?.bytes);
        Some(MachineStep::write(
            &self.found.config_path,
            original.rights.clone(),
            config.cut_migration_block().to_bytes(),
        ))
    }
}

/// The option for Java that loads a broker's agent.
pub(super) fn name_agent_option(file: &MigrationFile, id: NodeId) -> Option<String> {
    file.brokers.agent_of(id).map(|folder| format!("-javaagent:{folder}/{JAR}"))
}

/// The line in a broker's file of variables that loads its agent.
pub(super) fn render_agent_line(file: &MigrationFile, id: NodeId) -> Option<String> {
    name_agent_option(file, id).map(|option| launch::render_added_option(&option))
}

/// Deletes the agent of a broker, and the folder of all agents once that is empty.
pub(super) fn plan_agent_removal(file: &MigrationFile, id: NodeId) -> Vec<MachineStep> {
    let Some(folder) = file.brokers.agent_of(id) else { return Vec::new() };
    let remove_parent = shell_command!("rmdir {} 2>/dev/null || true", locate_parent(&folder));
    vec![MachineStep::remove(folder), MachineStep::follow_up(remove_parent)]
}

/// Deletes our copies, and what interrupted runs have left. `config_path` is the operator's file.
pub(super) fn plan_copy_removal(file: &MigrationFile, id: NodeId, config_path: &str) -> Vec<MachineStep> {
    let home = file.brokers.directory_of(id);
    let leftovers = shell_command!("{0}.zk2kraft-trial.* {0}.zk2kraft-lock", home);
    let starter = locate_starter(file, id);
    vec![
        MachineStep::remove(format!("{config_path}.before-migration")),
        MachineStep::remove(locate_copies(file, id)),
        MachineStep::follow_up(shell_command!("rmdir {} {} 2>/dev/null || true", home, locate_parent(&starter))),
        MachineStep::run(shell_command!("rm -rf {}", leftovers), shell_command!("! has_any {}", leftovers)),
    ]
}
