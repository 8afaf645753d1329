//! The figures of a fleet.

use serde::Serialize;
use terminal::columns;
use testbed::ControllerKind;

use super::soak::SoakReport;

/// The measurements, in seconds unless noted otherwise; null for those that were not reached.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub(crate) struct FleetReport {
    /// The kind of controllers.
    pub(crate) controllers: String,
    pub(crate) brokers: u32,
    pub(crate) partitions: u64,
    /// The takeover of brokers without migration settings.
    pub(crate) takeover: Option<TakeoverFigures>,
    /// How long `controller status` takes, including the start of the program.
    pub(crate) status_seconds: Option<f64>,
    /// How long the leader takes to report which brokers may be restarted.
    pub(crate) roll_report_seconds: Option<f64>,
    /// The phase in which topics are created and deleted, if requested.
    pub(crate) held: Option<SoakReport>,
    /// The simultaneous death of the leading controller and a broker.
    pub(crate) deaths: Option<FailoverFigures>,
    /// The restarts of brokers in KRaft mode.
    pub(crate) restarts: Vec<RestartFigures>,
    /// From the operator's yes until the migration was finalized.
    pub(crate) finalize_seconds: Option<f64>,
    /// Number of leaderships that were lost without a kill. For our controllers, one fails the run.
    pub(crate) leaderships_lost: u32,
    /// The most memory that a controller has used, in MiB.
    pub(crate) controller_mib: Option<u64>,
}

/// The takeover, measured from the operator's yes.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
pub(crate) struct TakeoverFigures {
    /// The time until every broker had shown that it works with the new controllers.
    pub(crate) proved_seconds: Option<f64>,
    /// The time until every broker had the state of the log.
    pub(crate) told_seconds: f64,
    /// From the moment when the old controller lost its role until the last broker had learned of the new one.
    pub(crate) without_controller_seconds: f64,
    /// The part of that time until everything was copied to the log.
    pub(crate) copy_seconds: Option<f64>,
    /// How long ZooKeeper was then compared with the log.
    pub(crate) sync_seconds: Option<f64>,
}

/// The failover, measured from the moment when the leading controller and a broker die.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
pub(crate) struct FailoverFigures {
    /// The time until another controller led.
    pub(crate) elected_seconds: f64,
    /// The time until the last broker had learned of it.
    pub(crate) heard_seconds: f64,
    /// The time until every partition had a leader, and the brokers with its replicas knew it.
    pub(crate) led_seconds: f64,
    /// The time until every broker also reported this to its clients.
    pub(crate) told_seconds: f64,
}

/// One broker's restart, without its downtime.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
pub(crate) struct RestartFigures {
    pub(crate) broker: i32,
    /// The time until it may stop, and others lead its partitions and know it.
    pub(crate) leaves_seconds: f64,
    /// From its start until the controllers unfenced it.
    pub(crate) let_in_seconds: f64,
    /// From then on until all its replicas are in sync, and every broker knows it.
    pub(crate) in_sync_seconds: f64,
}

impl RestartFigures {
    pub(super) fn seconds(&self) -> f64 {
        self.leaves_seconds + self.let_in_seconds + self.in_sync_seconds
    }
}

impl FleetReport {
    /// A report without measurements.
    pub(super) fn of(whose: ControllerKind, brokers: u32, partitions: u64) -> Self {
        Self {
            controllers: whose.to_string(),
            brokers,
            partitions,
            takeover: None,
            status_seconds: None,
            roll_report_seconds: None,
            held: None,
            deaths: None,
            restarts: Vec::new(),
            finalize_seconds: None,
            leaderships_lost: 0,
            controller_mib: None,
        }
    }

    pub(super) fn slowest_restart(&self) -> Option<&RestartFigures> {
        self.restarts.iter().max_by(|one, other| one.seconds().total_cmp(&other.seconds()))
    }

    /// Every figure in seconds, with its description.
    fn figures(&self) -> [(&'static str, Option<f64>); FIGURES] {
        let takeover = self.takeover.as_ref();
        let deaths = self.deaths.as_ref();
        let restart = self.slowest_restart();
        [
            (
                "takeover: until every broker has shown that it works",
                takeover.and_then(|takeover| takeover.proved_seconds),
            ),
            ("takeover: until every broker is up to date", takeover.map(|takeover| takeover.told_seconds)),
            ("brokers without a controller meanwhile", takeover.map(|takeover| takeover.without_controller_seconds)),
            ("  of that, the copy", takeover.and_then(|takeover| takeover.copy_seconds)),
            ("status", self.status_seconds),
            ("the report on the roll", self.roll_report_seconds),
            (
                "the leading controller and a broker die: until another leads",
                deaths.map(|deaths| deaths.elected_seconds),
            ),
            ("  until every broker knows the new leader", deaths.map(|deaths| deaths.heard_seconds)),
            ("  until every partition has a leader, and its brokers know it", deaths.map(|deaths| deaths.led_seconds)),
            ("  until every broker reports it to its clients", deaths.map(|deaths| deaths.told_seconds)),
            ("slowest restart of a broker, without its downtime", restart.map(RestartFigures::seconds)),
            ("  of that, until the controllers unfence it", restart.map(|restart| restart.let_in_seconds)),
            ("finalize", self.finalize_seconds),
        ]
    }
}

/// Number of figures.
const FIGURES: usize = 13;

/// The report as text, for people: the fleets of each size side by side, and the last time divided by the first.
pub(crate) fn lines(fleets: &[FleetReport]) -> Vec<String> {
    let sizes = fleets.chunk_by(|one, next| (one.brokers, one.partitions) == (next.brokers, next.partitions));
    sizes.flat_map(side_by_side).collect()
}

fn side_by_side(fleets: &[FleetReport]) -> Vec<String> {
    let [first, others @ ..] = fleets else { return Vec::new() };
    let last = others.last();
    let mut lines = vec![format!("fleet: {} brokers, {} partitions", first.brokers, first.partitions)];
    let text = |fleet: Option<&FleetReport>, of: &dyn Fn(&FleetReport) -> Option<String>| match fleet {
        Some(fleet) => of(fleet).unwrap_or_else(|| "-".to_owned()),
        None => String::new(),
    };
    let row = |name: &str, of: &dyn Fn(&FleetReport) -> Option<String>, ratio: Option<f64>| {
        let ratio = match ratio {
            Some(ratio) => format!("{ratio:.1}"),
            None => String::new(),
        };
        [format!("  {name}"), text(Some(first), of), text(last, of), ratio]
    };
    let ratio = |of: &dyn Fn(&FleetReport) -> Option<f64>| Some(of(last?)? / of(first).filter(|least| *least > 0.0)?);
    let mut rows = vec![row("seconds", &|fleet| Some(fleet.controllers.clone()), None)];
    if last.is_some() {
        "times".clone_into(&mut rows[0][3]);
    }
    for (at, (name, _)) in first.figures().into_iter().enumerate() {
        let figure = move |fleet: &FleetReport| fleet.figures()[at].1;
        rows.push(row(name, &|fleet| Some(format!("{:.1}", figure(fleet)?)), ratio(&figure)));
    }
    rows.push(row("brokers restarted in KRaft mode", &|fleet| Some(fleet.restarts.len().to_string()), None));
    if let Some(held) = &first.held {
        let row = |name: &str, figure: String| [format!("  {name}"), figure, String::new(), String::new()];
        rows.push(row("partitions created and deleted", held.partitions.to_string()));
        rows.push(row("MiB on the disk of a controller, at most", held.disk_mib.to_string()));
        rows.push(row("files", held.files.to_string()));
    }
    rows.push(row("leaderships lost without a kill", &|fleet| Some(fleet.leaderships_lost.to_string()), None));
    let memory = |fleet: &FleetReport| fleet.controller_mib.map(|mib| mib as f64);
    rows.push(row(
        "MiB of memory of a controller, at most",
        &|fleet| Some(fleet.controller_mib?.to_string()),
        ratio(&memory),
    ));
    lines.extend(columns(&rows, 1));
    lines
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    pub(in super::super) fn report(whose: ControllerKind, seconds: f64) -> FleetReport {
        let restart = |broker, in_sync_seconds| RestartFigures {
            broker,
            leaves_seconds: 1.0,
            let_in_seconds: 0.5,
            in_sync_seconds,
        };
        let mut report = FleetReport::of(whose, 10, 10_100);
        report.restarts = vec![restart(1, 0.5), restart(2, seconds), restart(3, 1.5)];
        report
    }

    #[test]
    fn the_slowest_restart_stands_for_all_and_what_was_not_measured_is_a_dash() {
        let one = lines(&[report(ControllerKind::Ours, 2.5)]);
        assert_eq!(one[0], "fleet: 10 brokers, 10100 partitions");
        let of = |lines: &[String], name: &str| {
            let line = lines.iter().find(|line| line.contains(name)).unwrap();
            line.split_whitespace().rev().take(3).map(str::to_owned).collect::<Vec<_>>()
        };
        assert_eq!(of(&one, "slowest restart")[0], "4.0");
        assert_eq!(of(&one, "finalize")[0], "-");
        let both = lines(&[report(ControllerKind::Ours, 2.5), report(ControllerKind::Kafkas, 38.5)]);
        assert_eq!(of(&both, "slowest restart"), ["10.0", "40.0", "4.0"]);
    }
}
