//! The screen that `status` and `migrate` show. Pure.

use controller::StatusReport;
use controller::roll::RollReport;

use super::survey::{MachineSurvey, MigrationStage, SurveyedMachine};
use crate::hosts::DataDirState;
use crate::setup::MigrationFile;
use crate::wording::labelled_lines;

const BAR_WIDTH: usize = 20;

/// Where the lines below a stage begin.
const INDENT: &str = "        ";

/// `roll` is what the leader says of the restarts.
pub(super) fn render_status_screen(
    file: &MigrationFile,
    survey: &MachineSurvey,
    roll: Option<&RollReport>,
) -> Vec<String> {
    let (now, status) = (survey.stage(), survey.newest_status());
    let way_back = match (now, survey.can_be_undone()) {
        (None, _) => "done",
        (_, Some(true)) => "can be undone",
        (_, Some(false)) => "can't be undone",
        (_, None) => "no controller leads, so how far it is can't be seen",
    };
    let release = file.brokers.release.rsplit('/').next().unwrap_or_default();
    let mut lines = vec![format!("cluster {}: ZooKeeper -> {release}    {way_back}", file.cluster)];
    for stage in MigrationStage::ALL {
        let mark = match now {
            Some(now) if stage == now => "now",
            Some(now) if stage as u8 == now as u8 + 1 => "next",
            Some(now) if stage > now => "",
            _ => "done",
        };
        let detail = match stage {
            MigrationStage::Controllers if survey.is_any_handed_over() => String::new(),
            MigrationStage::Controllers => describe_machines(survey),
            MigrationStage::Takeover if status.is_some_and(|it| it.taking_over) => "under way".to_owned(),
            MigrationStage::Takeover if mark != "done" && file.brokers.interim_release.is_some() => {
                "asks first; begins by restarting older brokers with Kafka 3.9, which is not undone".to_owned()
            }
            MigrationStage::Takeover if mark != "done" => "asks first".to_owned(),
            MigrationStage::Brokers => {
                status.filter(|_| now >= Some(MigrationStage::Brokers)).map(draw_bar).unwrap_or_default()
            }
            MigrationStage::Finalize if mark != "done" => "asks first; can't be undone".to_owned(),
            MigrationStage::HandOver if survey.is_any_handed_over() => describe_machines(survey),
            MigrationStage::HandOver => "Kafka's own controllers take the place of ours".to_owned(),
            MigrationStage::Finish if mark != "done" => "raises metadata.version, and removes zk2kraft".to_owned(),
            MigrationStage::Takeover | MigrationStage::Finalize | MigrationStage::Finish => String::new(),
        };
        lines.push(format!("{mark:<5} {:<12} {detail}", stage.name()).trim_end().to_owned());
        if stage == MigrationStage::Brokers {
            lines.extend(roll.iter().flat_map(|it| &it.waiting_for).map(|reason| format!("{INDENT}{reason}")));
        }
    }
    lines.extend(
        survey.machines.iter().filter_map(|it| it.state.as_ref().err()).map(|failure| format!("WARNING: {failure}")),
    );
    let down = survey.machines.iter().filter(|it| it.data_dir() == Some(DataDirState::Ours) && it.status().is_none());
    let has_journal = file.commands.start_controller.is_none();
    lines.extend(down.filter(|_| has_journal).map(|it| {
        format!(
            "on {} `journalctl --unit zk2kraft-{}` says why it is down; `zk2kraft migrate` starts it",
            it.host, it.id
        )
    }));
    let why_none_leads = status.filter(|_| survey.leader().is_none()).and_then(|it| it.reason.as_ref());
    lines.extend(why_none_leads.into_iter().flat_map(|reason| labelled_lines("WAITING: ", reason)));
    lines.extend(survey.leader().into_iter().flat_map(describe_health));
    lines
}

fn describe_machines(survey: &MachineSurvey) -> String {
    let describe = |machine: &SurveyedMachine| {
        let state = match machine.data_dir() {
            None => " (unknown)",
            Some(_) if machine.leads() => " (leads)",
            Some(_) if machine.status().is_some() => "",
            Some(DataDirState::Absent) if survey.is_in_charge() || survey.is_any_handed_over() => " (NO LOG)",
            Some(DataDirState::Absent) => " (not installed)",
            Some(DataDirState::Ours) => " (DOWN)",
            Some(DataDirState::RolledBack) => " (rolled back)",
            Some(DataDirState::HandedOver) => " (Kafka is NOT STARTED)",
            Some(DataDirState::KafkaStopped) => " (Kafka is DOWN)",
            Some(DataDirState::KafkaStarted) => " (Kafka knows no leader)",
            Some(DataDirState::KafkaInCharge) => "",
        };
        format!("{}{state}", machine.host)
    };
    survey.machines.iter().map(describe).collect::<Vec<_>>().join(", ")
}

/// A broker counts once it is back.
fn draw_bar(StatusReport { modes, .. }: &StatusReport) -> String {
    let done = modes.in_kraft_mode.iter().filter(|id| !modes.fenced.contains(id)).count();
    let all = modes.in_kraft_mode.len() + modes.remaining.len();
    let filled = (done * BAR_WIDTH).checked_div(all).unwrap_or_default();
    format!("{}{}  {done} of {all}", "#".repeat(filled), ".".repeat(BAR_WIDTH - filled))
}

fn describe_health(status: &StatusReport) -> Vec<String> {
    let mut lines: Vec<_> = status.warnings.iter().flat_map(|warning| labelled_lines("WARNING: ", warning)).collect();
    lines.extend(status.served.iter().flatten().flat_map(|it| it.sentences()).map(|lack| format!("WARNING: {lack}")));
    // Before the takeover the reason is that it waits for the operator.
    let reason = status
        .reason
        .as_ref()
        .filter(|_| !status.zookeeper_may_go && (status.lag_records.is_some() || status.taking_over));
    lines.extend(reason.into_iter().flat_map(|reason| labelled_lines("WAITING: ", reason)));
    if status.unrepresentable_count + status.held_back_count + status.foreign_writes > 0
        || !status.ignored_requests.is_empty()
    {
        lines.push(
            "WARNING: ZooKeeper and the log don't have the same metadata: see `zk2kraft status --details`".to_owned(),
        );
    }
    lines.extend(status.lag_records.filter(|_| !status.zookeeper_may_go).map(|lag| match lag {
        0 => "ZooKeeper is up to date".to_owned(),
        _ => "ZooKeeper is behind".to_owned(),
    }));
    lines
}

#[cfg(test)]
mod tests {
    use super::super::survey::tests::{copy, survey};
    use super::*;
    use crate::setup::example_file;

    #[test]
    fn a_broker_that_died_after_its_restart_is_not_counted_and_has_its_reason() {
        let survey = survey("LFo", |status| {
            copy(status, &[1, 2], &[3, 4]);
            (status.modes.fenced, status.lag_records) = (vec![2], Some(0));
        });
        let roll = RollReport { waiting_for: vec!["broker 2 is not back yet".to_owned()], ..RollReport::default() };
        assert_eq!(
            render_status_screen(&example_file(), &survey, Some(&roll)),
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
}
