//! The screen that `status`, `migrate` and `rollback` show.

use std::collections::{BTreeMap, BTreeSet};

use control_protocol::roll::RollDirection;
use control_protocol::{ProgramBuild, RegisteredMode, StatusReport};
use diagnostics::{Acceptance, AcceptedFindings, Code, Failure, labelled_lines};
use metadata_core::id::NodeId;
use metadata_core::message_code::MessageCode;
use tokio::time::Instant;

use crate::broker_file::find_ignored_edits;
use crate::port::{BrokerState, ControllerState, DataDirState};
use crate::roll::{BrokerPhase, RollGoal, RollSituation, RollStep, WaitReason, plan_next_step};
use crate::stages::list_stages;
use crate::survey::SurveyedMachine;
use crate::wording::{
    advise_on_replaced_file, advise_on_reverted_broker, describe_unreadable_broker, find_objection, name_brokers,
    name_brokers_with_verb,
};
use crate::{ClusterSurvey, ControllerSurvey, Rollout, StageName};

/// The indentation of the lines below a stage.
const INDENT: &str = "        ";

/// How many of the clients' faults the screen shows. The error message that follows the screen lists more.
const FAULTS_MAX: usize = 3;

impl Rollout<'_> {
    /// The lines of the screen, with each broker's phase and the next step of the rolling restart.
    pub fn describe(&self, survey: &ClusterSurvey) -> Vec<String> {
        self.describe_towards(survey.direction(), survey, &describe_roll(survey, self.accepted()))
    }

    fn describe_towards(&self, direction: RollDirection, survey: &ClusterSurvey, roll_lines: &[String]) -> Vec<String> {
        render_screen(survey, direction, roll_lines, |id| {
            self.controllers.call_locally(|port| port.name_log_command(id))
        })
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
        self.print_lines(&self.describe_towards(direction, survey, &[]));
        self.console.print("");
    }
}

impl ClusterSurvey {
    /// The brokers that have not finished starting in KRaft mode, if there is a report. They can't be compared with their
    /// old processes, because they have not opened their ports and log files yet.
    fn list_unstarted(&self) -> BTreeSet<NodeId> {
        if self.roll().is_none() {
            return BTreeSet::new();
        }
        let situation = RollSituation::of_survey(RollGoal::Kraft, self, &AcceptedFindings::default());
        let mut phases = situation.list_phases(Instant::now());
        phases.retain(|_, phase| !matches!(phase, BrokerPhase::Done | BrokerPhase::CatchingUp));
        phases.into_keys().collect()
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

        let unstarted = self.list_unstarted();
        for (id, state) in self.seen_brokers() {
            let is_serving = self.roll().is_none_or(|roll| roll.place_of(id).is_serving());
            let can_be_judged = !unstarted.contains(&id) || is_serving && state.service_fault.is_some();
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

/// The brokers in each phase, and what the rolling restart would do next. Empty unless one is due.
fn describe_roll(survey: &ClusterSurvey, accepted: &AcceptedFindings) -> Vec<String> {
    let goal = match (survey.direction(), survey.stage()) {
        (RollDirection::Back, _) if survey.roll().is_some() => RollGoal::ZooKeeper,
        (RollDirection::Forward, Some(StageName::Brokers)) if survey.roll().is_some() => RollGoal::Kraft,
        (RollDirection::Forward, Some(StageName::MigrationMode)) if matches!(survey.health, Some(Ok(_))) => {
            RollGoal::Migration
        }
        _ => return Vec::new(),
    };
    let situation = RollSituation::of_survey(goal, survey, accepted);
    let phases = situation.list_phases(Instant::now());

    let mut by_phase = BTreeMap::<BrokerPhase, Vec<NodeId>>::new();
    for (id, phase) in &phases {
        by_phase.entry(*phase).or_default().push(*id);
    }
    let mut lines =
        Vec::from_iter(by_phase.iter().map(|(phase, ids)| format!("{}: {}", name_brokers(ids), phase.describe())));
    if goal == RollGoal::Kraft {
        lines.extend(survey.seen_brokers().filter_map(|(id, state)| advise_on_reverted_broker(id, state)));
    }

    let command = if goal == RollGoal::ZooKeeper { "`zk2kraft rollback`" } else { "`zk2kraft migrate`" };
    match plan_next_step(&situation, &phases) {
        Ok(RollStep::Restart(ids)) if ids.iter().all(|id| phases.get(id) == Some(&BrokerPhase::Down)) => {
            lines.push(format!("{command} would first start {}", name_brokers(&ids)));
        }
        // The broker is not named, because a StatefulSet may dictate another one.
        Ok(RollStep::Restart(_)) => lines.push(format!("{command} would restart the next broker")),
        Ok(RollStep::Wait(reasons)) => {
            let obstacles = survey.roll().map(|roll| roll.list_obstacles()).unwrap_or_default();
            let is_shown_elsewhere = |reason: &WaitReason| match reason {
                WaitReason::Cluster(obstacle) => obstacles.contains(obstacle),
                WaitReason::PermitHeld { .. } => true,
                _ => false,
            };
            lines.extend(reasons.iter().filter(|reason| !is_shown_elsewhere(reason)).map(ToString::to_string));
            lines.push(format!("{command} would wait"));
        }
        Ok(_) => {}
        Err(failure) => lines.push(format!("{command} would stop: {}", failure.what())),
    }
    lines
}

/// Renders the screen, with `roll_lines` below the stage that restarts brokers. In a rollback no stage is marked "now"
/// or "next".
fn render_screen(
    survey: &ClusterSurvey,
    direction: RollDirection,
    roll_lines: &[String],
    name_log_command: impl Fn(NodeId) -> Option<String>,
) -> Vec<String> {
    let ClusterSurvey { route, controllers, .. } = survey;
    let current_stage = survey.stage();
    let way_back = match (current_stage, controllers.can_be_undone()) {
        (None, _) => "done",
        _ if survey.features().is_some_and(crate::port::FeatureState::has_way_back) => {
            "the way back to Kafka 3.9 is open"
        }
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
        let rolling_stage = if survey.roll().is_some() { StageName::Brokers } else { StageName::MigrationMode };
        if stage.name() == rolling_stage {
            lines.extend(roll_lines.iter().map(|line| format!("{INDENT}{line}")));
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
    let unstarted = survey.list_unstarted();
    for (id, state) in &survey.brokers {
        match state {
            Ok(state) => warnings.extend(describe_broker_trouble(survey, *id, state, !unstarted.contains(id))),
            Err(failure) => {
                warnings.push(describe_with_remedies(&describe_unreadable_broker(
                    *id,
                    failure,
                    survey.has_session(*id),
                )));
            }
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

fn describe_broker_trouble(
    survey: &ClusterSurvey,
    id: NodeId,
    state: &BrokerState,
    has_started: bool,
) -> Option<String> {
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
    if state.is_switched() && has_started {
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
    use control_protocol::roll::{RollObstacle, RollPlace, RollReport};

    use super::*;
    use crate::broker_file::ConfigFile;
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
            render_screen(&ClusterSurvey { roll: Some(Ok(roll)), ..survey }, RollDirection::Forward, &[], |id| Some(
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
                "      clean-up     writes the report and the runbook, and removes zk2kraft",
                "      finish       asks first; raises Kafka's features",
                "on c3 `journalctl --unit zk2kraft-3002` says why it is down; `zk2kraft migrate` starts it",
                "ZooKeeper is up to date",
            ]
        );
    }

    /// The screen, the last line and the refusal before `finalize`, with this broker 1 alone.
    fn describe_everywhere(mode: RegisteredMode, place: RollPlace, state: Result<BrokerState, Failure>) -> [String; 3] {
        let mut report = RollReport::default();
        report.broker_mut(NodeId(1)).place = place;
        report.next_group = report.list(RollPlace::is_remaining);
        let survey = survey("LFF", |status| {
            copy(status, &[], &[]);
            status.modes = [(NodeId(1), mode)].into_iter().collect();
        });
        let survey = ClusterSurvey { roll: Some(Ok(report)), brokers: [(NodeId(1), state)].into(), ..survey };
        let roll_lines = describe_roll(&survey, &AcceptedFindings::default());
        [
            render_screen(&survey, RollDirection::Forward, &roll_lines, |_| None).join("\n"),
            survey.summarize().to_string(),
            format!("{:#}", survey.require_brokers_in_kraft_mode().unwrap_err()),
        ]
    }

    #[test]
    fn a_broker_that_was_added_is_to_be_listed_and_not_retired() {
        let unlisted = Failure::failed("zk2kraft.toml names no machine for it").next("add it under [brokers.hosts]");
        for (mode, place) in [(OnZooKeeper, RollPlace::OnZooKeeper), (InKraftMode, RollPlace::InKraftMode)] {
            for text in describe_everywhere(mode, place, Err(unlisted.clone())) {
                assert!(text.contains("[brokers.hosts]") && !text.contains("retire"), "{text}");
            }
        }
        for text in describe_everywhere(FencedInKraftMode, RollPlace::FencedInKraftMode, Err(unlisted)) {
            assert!(text.contains("zk2kraft retire --broker 1"), "{text}");
        }
    }

    #[test]
    fn a_broker_that_a_tool_has_put_back_is_not_retired() {
        let state =
            BrokerState { zookeeper_file: Some(ConfigFile::default()), is_running: true, ..BrokerState::default() };
        for (mode, place, phase) in [
            (OnZooKeeper, RollPlace::OnZooKeeper, "broker 1: to be restarted"),
            (FencedInKraftMode, RollPlace::FencedInKraftMode, "broker 1: not back yet"),
        ] {
            let texts = describe_everywhere(mode, place, Ok(state.clone()));
            assert!(!texts.concat().contains("retire"), "{texts:?}");
            let [screen, _, refusal] = texts;
            assert!(screen.contains(phase) && screen.contains("Argo CD"), "{screen}");
            assert!(refusal.contains("Argo CD"), "{refusal}");
        }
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
            render_screen(&survey, RollDirection::Back, &[], |_| None)[1..4].join("\n"),
            "done  controllers  c1 (leads), c2, c3\ndone  takeover\nbegun brokers      ##########..........  1 of 2"
        );
        assert!(!render_screen(&survey, RollDirection::Back, &[], |_| None).concat().contains("finalize"));
    }
}
