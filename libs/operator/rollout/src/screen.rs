//! The screen that `status`, `migrate` and `rollback` show.

use std::collections::BTreeMap;

use control_protocol::roll::{RollDirection, RollPlace};
use control_protocol::{ProgramBuild, RegisteredMode, StatusReport};
use diagnostics::{Acceptance, Code, Failure, labelled_lines};
use metadata_core::id::NodeId;
use metadata_core::message_code::MessageCode;

use crate::broker_file::find_ignored_edits;
use crate::port::{BrokerState, ControllerState, DataDirState};
use crate::stages::list_stages;
use crate::survey::SurveyedMachine;
use crate::wording::{advise_on_absent_broker, advise_on_replaced_file, find_objection, name_brokers_with_verb};
use crate::{ClusterSurvey, ControllerSurvey, Rollout, StageName};

/// The indentation of the lines below a stage.
const INDENT: &str = "        ";

/// How many of the clients' faults the screen shows. The error message that follows the screen lists more.
const FAULTS_MAX: usize = 3;

impl Rollout<'_> {
    /// The lines of the screen.
    pub fn describe(&self, survey: &ClusterSurvey) -> Vec<String> {
        self.describe_towards(survey.direction(), survey)
    }

    fn describe_towards(&self, direction: RollDirection, survey: &ClusterSurvey) -> Vec<String> {
        render_screen(survey, direction, |id| self.controllers.call_locally(|port| port.name_log_command(id)))
    }

    pub(crate) fn show(&self, survey: &ClusterSurvey) {
        self.show_towards(survey.direction(), survey);
    }

    pub(crate) fn show_towards(&self, direction: RollDirection, survey: &ClusterSurvey) {
        // The screen is about machines and commands, which such a program does not have.
        if self.route.has_embedded_controllers {
            return;
        }
        self.console.print("");
        self.print_lines(&self.describe_towards(direction, survey));
        self.console.print("");
    }
}

impl ClusterSurvey {
    /// Whether the broker has finished starting in KRaft mode, or no report says otherwise. Before that it can't be
    /// compared with its old process, because it has not opened its ports and log files yet. And if the old process was
    /// killed, that may still be registered in ZooKeeper.
    fn has_started_in_kraft_mode(&self, id: NodeId) -> bool {
        self.roll().is_none_or(|roll| roll.place_of(id) == RollPlace::InKraftMode)
    }

    /// The codes of the screen's warnings, and of what the restarts wait for.
    pub fn list_warning_codes(&self) -> Vec<String> {
        let is_down = |state: &ControllerState| {
            state.status.is_none() && matches!(state.data_dir, DataDirState::Ours | DataDirState::KafkaStopped)
        };

        let mut codes = Vec::new();
        codes.extend(
            self.controllers.select(is_down).iter().map(|machine| MessageCode::ControllerDown.about(&machine.host)),
        );
        for machine in &self.controllers.machines {
            if machine.has_kept_files() {
                codes.push(MessageCode::UpdateUnfinished.about(&machine.host));
            } else if machine.has_older_build() {
                codes.push(MessageCode::ControllerOutdated.about(&machine.host));
            }
        }
        codes.extend(self.controllers.leader().iter().flat_map(|status| status.warning_codes.clone()));
        codes.extend(self.roll().iter().flat_map(|roll| roll.list_obstacle_codes()));
        codes.extend(self.lacking_agent.iter().map(|id| Acceptance::new(Code::ClientsRelayed, id).to_string()));

        for (id, state) in self.seen_brokers() {
            let is_serving = self.roll().is_none_or(|roll| roll.place_of(id).is_serving());
            let can_be_judged = self.has_started_in_kraft_mode(id) || is_serving && state.service_fault.is_some();
            if state.is_switched() && !state.is_switching && can_be_judged {
                codes.extend(find_warning(id, state).iter().flat_map(Failure::list_codes));
            }
        }
        codes
    }
}

/// The most serious problem of a broker that serves in KRaft mode. A moved link to the old release (an
/// `ignored_change`) is reported before edits of the old file, because moving the link replaces that file, and so looks
/// like an edit.
fn find_warning(id: NodeId, state: &BrokerState) -> Option<Failure> {
    find_objection(id, state).or_else(|| state.ignored_change.clone()).or_else(|| find_ignored_edits(state))
}

/// Renders the screen. In a rollback no stage is marked "now" or "next".
fn render_screen(
    survey: &ClusterSurvey,
    direction: RollDirection,
    name_log_command: impl Fn(NodeId) -> Option<String>,
) -> Vec<String> {
    let ClusterSurvey { route, controllers, .. } = survey;
    let current_stage = survey.stage();
    let way_back = match (current_stage, controllers.can_be_undone()) {
        (None, _) => "done",
        _ if survey.direction() == RollDirection::Back => "GOING BACK: `zk2kraft rollback` finishes that",
        (_, Some(true)) => "can be undone",
        (_, Some(false)) => "can't be undone",
        (_, None) => "none of zk2kraft's controllers is active, so the progress is unknown",
    };
    let mut lines = vec![format!("cluster {}: ZooKeeper -> {}    {way_back}", route.cluster, route.release)];

    let mut marks = ["now", "next"].into_iter();
    let width = list_stages(route).map(|stage| stage.name().as_str().len() + 1).max().unwrap_or_default();
    for stage in list_stages(route) {
        let is_done = current_stage.is_none_or(|current| stage.name() < current);
        let mark = match direction {
            _ if is_done => "done",
            RollDirection::Forward => marks.next().unwrap_or_default(),
            RollDirection::Back if stage.name() == StageName::Brokers && controllers.has_taken_over() => "begun",
            RollDirection::Back => continue,
        };
        lines.push(
            format!("{mark:<5} {:<width$} {}", stage.name().as_str(), stage.describe(survey, is_done))
                .trim_end()
                .to_owned(),
        );

        if stage.name() == StageName::Brokers
            && let Some(roll) = survey.roll()
        {
            lines.extend(
                roll.list_permits().iter().map(|(id, holder)| format!("{INDENT}{holder} restarts broker {id}")),
            );
            lines.extend(roll.list_obstacles().iter().map(|reason| format!("{INDENT}{reason}")));
            if direction == RollDirection::Forward {
                let faults = roll.clients.faults.iter().take(FAULTS_MAX);
                lines.extend(faults.map(|fault| format!("{INDENT}HARMED: {}", fault.cause)));
            }
        }
    }

    lines.extend(list_warnings(survey).iter().flat_map(|warning| labelled_lines("WARNING: ", warning)));
    for machine in controllers.select(|state| state.data_dir == DataDirState::Ours && state.status.is_none()) {
        if let Some(command) = name_log_command(machine.id) {
            lines.push(format!("on {} `{command}` says why it is down; `zk2kraft migrate` starts it", machine.host));
        }
    }
    lines.extend(describe_builds(controllers));
    if let Some(leader) = controllers.leader() {
        lines.extend(describe_health(leader));
    } else if let Some(status) = controllers.newest_status()
        && let Some(why_none_leads) = &status.reason
    {
        lines.extend(labelled_lines("WAITING: ", why_none_leads));
    }
    lines
}

/// The builds on the controllers' machines, and whether an update is due.
fn describe_builds(controllers: &ControllerSurvey) -> Vec<String> {
    let mut hosts_by_build = BTreeMap::<String, Vec<&str>>::new();
    for (host, build) in controllers.list_builds() {
        hosts_by_build.entry(build.to_string()).or_default().push(host);
    }
    let mut lines =
        Vec::from_iter(hosts_by_build.iter().map(|(build, hosts)| format!("build {build} is on {}", hosts.join(", "))));
    if controllers.machines.iter().any(SurveyedMachine::has_kept_files) {
        lines.push("WARNING: an update of the controllers is unfinished: `zk2kraft migrate --until controllers` goes on with it".to_owned());
    } else if controllers.machines.iter().any(SurveyedMachine::has_older_build) {
        lines.push(format!(
            "this program is the newer {}: `zk2kraft migrate --until controllers` updates the machines",
            ProgramBuild::own()
        ));
    }
    lines
}

/// What could not be seen, and what is wrong on the brokers' machines.
fn list_warnings(survey: &ClusterSurvey) -> Vec<String> {
    let mut warnings = Vec::new();
    for machine in &survey.controllers.machines {
        if let Err(failure) = &machine.state {
            warnings.push(failure.to_string());
        }
    }
    if let Some(Err(failure)) = &survey.zookeeper {
        warnings.push(failure.to_string());
    }
    for (id, state) in &survey.brokers {
        match state {
            Ok(state) => warnings.extend(describe_broker_trouble(survey, *id, state)),
            Err(failure) => warnings.push(format!(
                "broker {id} can't be inspected: {failure}\n  next: {}",
                advise_on_absent_broker(*id).text
            )),
        }
    }
    if !survey.lacking_agent.is_empty() {
        warnings.push(format!(
            "{} without the forwarding agent, so clients are sent to the controllers\n  next: `zk2kraft migrate --until controllers` \
             attaches it, and restarts no broker",
            name_brokers_with_verb(&survey.lacking_agent)
        ));
    }
    // The brokers of a StatefulSet all report the same faults, so show each only once.
    warnings.dedup();
    warnings
}

fn describe_broker_trouble(survey: &ClusterSurvey, id: NodeId, state: &BrokerState) -> Option<String> {
    if state.is_switching {
        return None;
    }
    if state.is_switched() && survey.has_migration() == Ok(false) {
        return Some(format!(
            "broker {id} is set up for KRaft mode, which has no controllers: `zk2kraft rollback` returns it"
        ));
    }
    if let Some(advice) = advise_on_replaced_file(state) {
        return Some(advice);
    }
    if state.is_switched()
        && let Some(fault) = &state.service_fault
    {
        return Some(describe_with_remedies(fault));
    }
    if !state.is_running {
        return Some(format!("broker {id} is down: no process has {}", state.location));
    }

    let is_fenced = survey.modes.iter().flatten().any(|modes| modes.get(id).is_some_and(RegisteredMode::is_fenced));
    if survey.roll.is_none() && is_fenced {
        return Some(format!("broker {id} has a process, but is not in the cluster"));
    }
    if state.is_switched() && survey.has_started_in_kraft_mode(id) {
        return find_warning(id, state).as_ref().map(describe_with_remedies);
    }
    None
}

fn describe_with_remedies(failure: &Failure) -> String {
    let mut text = failure.to_string();
    for step in failure.remedies() {
        text += &format!("\n  next: {}", step.text);
    }
    text
}

fn describe_health(status: &StatusReport) -> Vec<String> {
    let mut lines: Vec<_> = status.warnings.iter().flat_map(|warning| labelled_lines("WARNING: ", warning)).collect();
    let obstacles = status.served.iter().flatten().flat_map(|served| served.list_obstacles());
    lines.extend(obstacles.map(|obstacle| format!("WARNING: {obstacle}")));

    // Before the takeover, `reason` only says that the controllers wait for the operator, which is not worth showing.
    let is_takeover_begun = status.lag_records.is_some() || status.taking_over;
    if !status.finalized
        && is_takeover_begun
        && let Some(reason) = &status.reason
    {
        lines.extend(labelled_lines("WAITING: ", reason));
    }

    let difference_count = status.unrepresentable_count + status.held_back_count + status.foreign_writes;
    if difference_count > 0 || !status.ignored_requests.is_empty() {
        lines.push(
            "WARNING: ZooKeeper and the log don't have the same metadata: see `zk2kraft status --details`".to_owned(),
        );
    }

    if !status.finalized
        && let Some(lag) = status.lag_records
    {
        let line = if lag == 0 { "ZooKeeper is up to date" } else { "ZooKeeper is behind" };
        lines.push(line.to_owned());
    }
    lines
}

#[cfg(test)]
mod tests {
    use control_protocol::RegisteredMode::{FencedInKraftMode, InKraftMode, OnZooKeeper};
    use control_protocol::roll::{RollObstacle, RollReport};

    use super::*;
    use crate::survey::tests::{copy, survey};

    #[test]
    fn a_broker_that_died_after_its_restart_is_not_counted_and_has_its_reason() {
        let survey = survey("LFo", |status| {
            copy(status, &[1, 2], &[3, 4]);
            let modes = [InKraftMode, FencedInKraftMode, OnZooKeeper, OnZooKeeper];
            status.modes = (1..).map(NodeId).zip(modes).collect();
            status.lag_records = Some(0);
        });
        let roll =
            RollReport { cluster_obstacles: vec![RollObstacle::BrokerFenced(NodeId(2))], ..RollReport::default() };
        assert_eq!(
            render_screen(&ClusterSurvey { roll: Some(Ok(roll)), ..survey }, RollDirection::Forward, |id| Some(
                format!("journalctl --unit zk2kraft-{id}")
            )),
            [
                "cluster id: ZooKeeper -> kafka_2.13-4.4.0    can be undone",
                "done  controllers  c1 (leads), c2, c3 (DOWN)",
                "done  takeover",
                "now   brokers      #####...............  1 of 4",
                "        broker 2 is not back yet",
                "next  finalize     asks first; can't be undone",
                "      hand-over    Kafka's own controllers take the place of ours",
                "      finish       raises metadata.version, and removes zk2kraft",
                "on c3 `journalctl --unit zk2kraft-3002` says why it is down; `zk2kraft migrate` starts it",
                "ZooKeeper is up to date",
            ]
        );
    }

    #[test]
    fn a_change_without_an_effect_is_a_warning_and_no_objection() {
        let state = BrokerState { ignored_change: Some(Failure::blocked("a moved link")), ..BrokerState::default() };
        assert!(find_warning(NodeId(1), &state).is_some());
        assert!(find_objection(NodeId(1), &state).is_none());
    }

    #[test]
    fn the_way_back_shows_what_there_is_to_undo() {
        let survey = survey("LFF", |status| copy(status, &[1], &[2]));
        assert_eq!(
            render_screen(&survey, RollDirection::Back, |_| None)[1..4].join("\n"),
            "done  controllers  c1 (leads), c2, c3\ndone  takeover\nbegun brokers      ##########..........  1 of 2"
        );
        assert!(!render_screen(&survey, RollDirection::Back, |_| None).concat().contains("finalize"));
    }
}
