//! The forwarding agent of a broker on a machine, and its *watcher*: a service that runs as the broker's user, and
//! attaches the agent again after each restart in ZooKeeper mode.

use std::collections::BTreeSet;

use diagnostics::{Failure, MissingFact};
use launch::ServiceUnit;
use metadata_core::id::NodeId;
use metadata_core::shell_command;

use super::broker_place::begin_script;
use super::controller::UNITS;
use super::units::render_watcher_unit;
use super::{BrokerHost, BrokerPlace};
use crate::change::{FileRights, MachineChange, MachineStep, locate_parent};
use crate::forwarding::{AgentHost, AgentOrder, write_watcher};
use crate::machine::checksum;
use crate::setup::MigrationFile;

/// Where a broker's watcher is.
pub(super) struct WatcherFiles {
    service: String,
    pub(super) unit: String,
    pub(super) script: String,
}

impl WatcherFiles {
    pub(super) fn locate(file: &MigrationFile, id: NodeId) -> Self {
        let service = format!("zk2kraft-forwarding-{id}.service");
        let script = format!("{}/zk2kraft-forwarding.sh", file.brokers.directory_of(id));
        Self { unit: format!("{UNITS}/{service}"), service, script }
    }

    /// Leaves a watcher alone that has these texts and runs, because it may be in the middle of an order.
    fn plan_installation(&self, script_text: String, unit_text: String) -> Vec<MachineStep> {
        let Self { service, unit, script } = self;
        let has_script = shell_command!("has_checksum {} {}", script, checksum(script_text.as_bytes()));
        let has_unit = shell_command!("has_checksum {} {}", unit, checksum(unit_text.as_bytes()));
        let is_active = shell_command!("systemctl is-active --quiet {}", service);
        let is_started = shell_command!("{} && systemctl is-enabled --quiet {}", is_active, service);
        let start = format!("systemctl daemon-reload && systemctl enable {service} && systemctl start {service}");
        vec![
            MachineStep::run(format!("systemctl stop {service}"), shell_command!("! {}", is_active))
                .only_if(shell_command!("{} && ! {{ {} && {}; }}", is_active, has_script, has_unit)),
            MachineStep::write(script, FileRights::of_root("644"), script_text)
                .only_if(shell_command!("! {}", has_script)),
            MachineStep::write(unit, FileRights::of_root("644"), unit_text).only_if(shell_command!("! {}", has_unit)),
            MachineStep::run(start, is_started.clone()).only_if(shell_command!("! {{ {}; }}", is_started)),
        ]
    }

    /// The script is removed last, because it shows that something is left to do.
    fn plan_removal(&self) -> Vec<MachineStep> {
        let Self { service, unit, script } = self;
        let stop =
            format!("[ ! -f {unit} ] || {{ systemctl disable --no-reload {service} && systemctl stop {service}; }}");
        vec![
            MachineStep::run(stop, shell_command!("[ ! -f {} ]", unit)),
            MachineStep::remove(unit),
            MachineStep::follow_up("systemctl daemon-reload").only_if(shell_command!("[ -f {} ]", script)),
            MachineStep::remove(script),
            MachineStep::follow_up(shell_command!("rmdir {} 2>/dev/null || true", locate_parent(script))),
        ]
    }
}

/// Refuses a watcher beside a broker with this unit if it could not attach the agent. The watcher reaches the broker's
/// `/tmp`, private or not, through `/proc`. By ptrace(2) that takes the same ids, the same user namespace and all of the
/// broker's capabilities, which the watcher does not get because it runs outside the broker's sandbox.
fn check_unit(unit: &ServiceUnit) -> Result<(), MissingFact> {
    let text = unit.render_settings();
    let read = |key: &str| text.lines().rev().find_map(|line| line.strip_prefix(key)?.strip_prefix('='));
    let is_on = |key: &str| {
        read(key).is_some_and(|value| !["0", "no", "n", "false", "f", "off"].contains(&value.to_lowercase().as_str()))
    };
    let is_root = read("User").is_none_or(|user| user == "root" || user == "0");

    // A dynamic id may belong to another service after the broker's next stop.
    let obstacle = if is_on("DynamicUser") {
        "DynamicUser"
    } else if is_on("PrivateUsers") && !is_root {
        "PrivateUsers"
    } else if read("AmbientCapabilities").is_some() && !is_root {
        "AmbientCapabilities"
    } else {
        return Ok(());
    };
    Err(MissingFact::new(format!("its service has {obstacle}")))
}

impl BrokerHost<'_> {
    pub(crate) fn reach_agent(&self) -> AgentHost<'_> {
        AgentHost { found: &self.found, id: self.id, is_in_container: false, java_home: self.release.java_home() }
    }

    /// Whether the forwarding agent would work. It is not tried if it is forbidden or not needed, or if the broker does
    /// not run in ZooKeeper mode.
    pub async fn run_agent_trial(&self) -> Option<Result<(), MissingFact>> {
        if !self.file.brokers.uses_forwarding_agent() || !self.runs_on_zookeeper() {
            return None;
        }
        Some(self.reach_agent().run_trial().await)
    }

    /// Whether the broker can have a watcher. `None` if it has no service, or only the operator may change its machine.
    pub fn judge_watcher(&self) -> Option<Result<(), MissingFact>> {
        if self.file.restarts_by_operator {
            return None;
        }
        self.unit.as_ref().map(check_unit)
    }

    /// Installs and starts the watcher of a running broker. `None` if it can't have one.
    pub(crate) async fn plan_watcher(&self, controllers: &BTreeSet<NodeId>) -> Result<Option<MachineChange>, Failure> {
        let Self { file, id, .. } = *self;
        if !matches!(self.judge_watcher(), Some(Ok(()))) {
            return Ok(None);
        }
        let reading = shell_command!("require_process; echo \"$user_id,$user_groups\" | emit process-ids");
        let output = self.call("read the broker's user and groups", reading).await?;
        let ids: Result<Vec<u32>, _> = output.text("process-ids").split(',').map(str::parse).collect();
        let Ok([user, groups @ ..]) = ids.as_deref() else {
            return Err(Failure::failed(format!("the user and the groups of broker {id} can't be read"))
                .next("run the same command again"));
        };

        let files = WatcherFiles::locate(file, id);
        let order = AgentOrder::Forward(controllers.clone());
        let script_text = write_watcher(id, self.release.java_home(), &file.brokers.config_of(id), &order);
        Ok(Some(MachineChange {
            machine: self.found.machine.clone(),
            script: self.script(),
            purpose: format!("have the forwarding agent attached after each restart of broker {id}"),
            lock: None,
            checks: vec![shell_command!("require_roots_folders \"$home\"")],
            steps: files.plan_installation(script_text, render_watcher_unit(id, &files.script, *user, groups)),
        }))
    }
}

impl BrokerPlace<'_> {
    /// Stops and removes the watcher, whether or not the broker runs.
    pub(crate) fn plan_watcher_removal(&self) -> MachineChange {
        MachineChange {
            machine: self.machine.clone(),
            script: begin_script(self.file, self.id),
            purpose: format!("remove the forwarding agent's service beside broker {}", self.id),
            lock: None,
            checks: Vec::new(),
            steps: WatcherFiles::locate(self.file, self.id).plan_removal(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_watcher_is_refused_only_where_it_could_not_reach_the_brokers_process() {
        for (lines, is_possible) in [
            ("User=kafka PrivateTmp=yes ProtectSystem=strict NoNewPrivileges=yes", true),
            ("User=kafka AmbientCapabilities=CAP_NET_BIND_SERVICE", false),
            ("User=kafka AmbientCapabilities=CAP_NET_BIND_SERVICE AmbientCapabilities=", true),
            ("AmbientCapabilities=CAP_NET_BIND_SERVICE", true),
            ("User=kafka PrivateUsers=true", false),
            ("DynamicUser=yes", false),
            ("DynamicUser=yes DynamicUser=No", true),
        ] {
            let unit = ServiceUnit::parse("kafka.service", &format!("[Service]\n{}", lines.replace(' ', "\n")));
            assert_eq!(check_unit(&unit).is_ok(), is_possible, "{lines}");
        }
    }
}
