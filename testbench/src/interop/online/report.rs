//! The results of the script, for people and for programs.

use std::time::Duration;

use diagnostics::Failure;
use serde::Serialize;
use terminal::columns;
use workload::clients::{PhasePauses, WorkloadOutcome};

use super::changes::ChangeResults;
use super::franz_go::FranzGoResult;
use super::settings::ChurnResults;
use super::storage_checks::StorageReport;
use super::tools::PartitionHealth;
use super::{MigrationPhase, OnlineOptions};

/// Numbers of checks in a phase.
#[derive(Debug, Clone, Default)]
pub(super) struct PhaseChecks {
    /// Partitions that had to be online, each as often as it was looked at.
    partitions: usize,
    /// Changes that were looked for at the brokers.
    visible_changes: usize,
    /// Requests to the controllers by users with and without rights.
    pub(super) requests: usize,
    /// Brokers whose directories were searched for replicas that were set aside.
    pub(super) brokers: usize,
}

/// A phase, or a part of one.
#[derive(Debug, Clone, Serialize)]
pub(super) struct PhaseReport {
    pub(super) name: String,
    /// The time until the phase was reached.
    pub(super) entered_seconds: f64,
    /// Number of metadata changes in this phase.
    pub(super) changes: usize,
    pub(super) partitions: usize,
    pub(super) partitions_online: usize,
    /// How many of the checks that have no figure of their own were made.
    #[serde(skip)]
    pub(super) checked: PhaseChecks,
    /// Number of znodes that were compared with the log.
    pub(super) compared: Option<u64>,
    /// The time from the kill of a leader until another led, and until it had resumed the work.
    pub(super) elected_ms: Option<u64>,
    pub(super) resumed_ms: Option<u64>,
    /// The longest time in which a partition got no acknowledged message, in which its consumer group read none, and in
    /// which no committed message was read. Copying works in rounds; the time between two rounds is included in the
    /// last one.
    pub(super) produce_pause_ms: u64,
    pub(super) consume_pause_ms: u64,
    pub(super) committed_pause_ms: u64,
    /// The highest memory use of a controller, in MiB.
    pub(super) controller_mib: Option<u64>,
    /// The results of the franz-go tests, if they ran.
    pub(super) franz_go: Option<FranzGoResult>,
    pub(super) broken: Vec<String>,
}

impl PhaseReport {
    pub(super) fn new(name: String) -> Self {
        Self {
            name,
            entered_seconds: 0.0,
            changes: 0,
            partitions: 0,
            partitions_online: 0,
            checked: PhaseChecks::default(),
            compared: None,
            elected_ms: None,
            resumed_ms: None,
            produce_pause_ms: 0,
            consume_pause_ms: 0,
            committed_pause_ms: 0,
            controller_mib: None,
            franz_go: None,
            broken: Vec::new(),
        }
    }

    /// With `two_kinds` of brokers, they name different controllers.
    pub(super) fn add_franz_go(&mut self, result: Option<FranzGoResult>, two_kinds: bool) {
        let result = if two_kinds { result.map(FranzGoResult::separate_misled) } else { result };
        let failed = result.iter().flat_map(|result| &result.failed);
        self.broken.extend(failed.map(|test| format!("{}: franz-go: {test}", self.name)));
        self.franz_go = result;
    }

    pub(super) fn add_changes(&mut self, ChangeResults { made, looked_for, broken }: ChangeResults) {
        self.changes = made;
        self.checked.visible_changes += looked_for;
        self.broken.extend(broken);
    }

    pub(super) fn add_health(&mut self, online: &PartitionHealth) {
        self.checked.partitions += online.partitions;
        self.partitions = online.partitions;
        self.partitions_online = online.with_leader;
        if online.partitions == 0 || online.with_leader != online.partitions {
            let left = online.without_leader.iter().take(5).cloned().collect::<Vec<_>>().join("; ");
            let counts = format!("{} of {} partitions online", online.with_leader, online.partitions);
            self.broken.push(format!("{}: {counts}: {left}", self.name));
        }
    }

    pub(super) fn add_failover(&mut self, elected: Duration, resumed: Duration) {
        let ms = |duration: Duration| u64::try_from(duration.as_millis()).ok();
        self.elected_ms = ms(elected);
        self.resumed_ms = ms(resumed);
    }
}

#[derive(Debug, Clone, Serialize)]
pub(super) struct OnlineReport {
    pub(super) controllers: String,
    #[serde(flatten)]
    options: OnlineOptions,
    pub(super) phases: Vec<PhaseReport>,
    seconds: f64,
    /// Number of restarts of the broker that was restarted most often.
    pub(super) restarts: usize,
    /// Why the run ended prematurely.
    ended_early: Vec<String>,
    /// `None` if the clients could not be evaluated.
    clients: Option<WorkloadOutcome>,
    /// The settings that were changed continuously, if requested.
    settings: Option<ChurnResults>,
    stored: StorageReport,
}

/// The longest pause of a phase, as measured by `of`.
fn longest(pauses: &[PhasePauses], phase: &str, of: fn(&PhasePauses) -> u64) -> u64 {
    pauses.iter().filter(|pause| pause.phase == phase).map(of).max().unwrap_or_default()
}

impl OnlineReport {
    pub(super) fn new(
        options: OnlineOptions,
        mut phases: Vec<PhaseReport>,
        clients: Option<WorkloadOutcome>,
        settings: Option<ChurnResults>,
        failures: &[Failure],
        took: Duration,
        restarts: usize,
    ) -> Self {
        let of_a_partition = |pause: &PhasePauses| pause.longest_of_a_partition_ms;
        for phase in &mut phases {
            let Some(WorkloadOutcome { pauses, .. }) = &clients else { break };
            phase.produce_pause_ms = longest(&pauses.acknowledgements, &phase.name, of_a_partition);
            phase.consume_pause_ms = longest(&pauses.reads, &phase.name, of_a_partition);
            phase.committed_pause_ms = longest(&pauses.committed_reads, &phase.name, |pause| pause.longest_ms);
        }
        let OnlineOptions { whose, one_restart, .. } = options;
        Self {
            controllers: if one_restart { format!("{whose}, one restart") } else { whose.to_string() },
            options,
            phases,
            seconds: took.as_secs_f64(),
            restarts,
            ended_early: failures.iter().flat_map(terminal::wording::FailureText::lines).collect(),
            clients,
            settings,
            stored: StorageReport::default(),
        }
    }

    pub(super) fn with_stored(self, stored: StorageReport) -> Self {
        Self { stored, ..self }
    }

    pub(super) fn lines(&self) -> Vec<String> {
        let ms = |ms: Option<u64>| match ms {
            Some(ms) => ms.to_string(),
            None => "-".to_owned(),
        };
        let head = [
            "phase",
            "s",
            "changes",
            "online",
            "compared",
            "elected ms",
            "resumed ms",
            "produce ms",
            "consume ms",
            "committed ms",
        ]
        .map(str::to_owned);
        let rows = self.phases.iter().map(|phase| {
            [
                phase.name.clone(),
                format!("{:.1}", phase.entered_seconds),
                phase.changes.to_string(),
                format!("{}/{}", phase.partitions_online, phase.partitions),
                ms(phase.compared),
                ms(phase.elected_ms),
                ms(phase.resumed_ms),
                phase.produce_pause_ms.to_string(),
                phase.consume_pause_ms.to_string(),
                phase.committed_pause_ms.to_string(),
            ]
        });
        let mut lines = vec![format!("controllers: {}, {:.1} minutes", self.controllers, self.seconds / 60.0)];
        lines.extend(columns(&std::iter::once(head).chain(rows).collect::<Vec<_>>(), 1));
        lines.extend(self.clients.as_ref().map(|WorkloadOutcome { judgement, counts, .. }| {
            format!(
                "messages: {} acknowledged, {} stored, {} read ({} of them again); transactions: {}",
                judgement.plain.acknowledged,
                judgement.plain.stored,
                judgement.group.read,
                judgement.group.again,
                counts.transactions,
            )
        }));
        let StorageReport { commits, coordinator_changes, equal_partitions, broken } = &self.stored;
        lines.push(format!(
            "offsets: {commits} commits acknowledged, read back through {coordinator_changes} changes of coordinator; \
             replicas: equal on disk in {equal_partitions} partitions; {} faults in these",
            broken.len()
        ));
        lines.extend(self.settings.as_ref().map(|ChurnResults { sent, acknowledged, broken }| {
            let broken = broken.len();
            format!("settings: {sent} changes sent, {acknowledged} acknowledged; {broken} settings have an inconsistent value")
        }));
        let franz_go = self.phases.iter().filter_map(|phase| Some((&phase.name, phase.franz_go.as_ref()?)));
        lines.extend(franz_go.map(|(phase, FranzGoResult { passed, skipped, failed, misled })| {
            let failed = failed.len();
            let misled = misled.len();
            format!("franz-go in {phase}: {passed} passed, {failed} failed, {misled} found no controller, {skipped} left out")
        }));
        let mib = self.phases.iter().filter_map(|phase| phase.controller_mib).max();
        lines.extend(mib.map(|mib| format!("memory of the largest controller: {mib} MiB")));
        lines
    }

    /// Each promise that a run with these options must check, with the number of things for which it has.
    pub(super) fn count_checks(&self) -> Vec<(&'static str, u64)> {
        let options = &self.options;
        let of_phases = |count: fn(&PhaseReport) -> usize| self.phases.iter().map(count).sum::<usize>() as u64;
        let of_clients = |count: fn(&WorkloadOutcome) -> u64| self.clients.as_ref().map_or(0, count);
        // The second migration after a rollback has fewer checks, so only the way until then counts.
        let reaches = |phase| options.rollback_at.is_none_or(|last| last >= phase);

        let mut counts = vec![
            (
                "an acknowledged message is stored once, in its place",
                of_clients(|all| all.judgement.plain.acknowledged),
            ),
            ("a message that the group has read is stored", of_clients(|all| all.judgement.group.read)),
            ("a message was copied exactly once in a transaction", of_clients(|all| all.judgement.output.stored)),
            ("a committed offset stays", self.stored.commits),
            ("the replicas of a partition are equal on disk", self.stored.equal_partitions as u64),
            ("a partition is online, with its replicas in sync", of_phases(|phase| phase.checked.partitions)),
            ("a change of metadata is accepted", of_phases(|phase| phase.changes)),
            ("a znode agrees with the log", self.phases.iter().filter_map(|phase| phase.compared).sum()),
        ];
        if !options.few_changes {
            counts.push(("a change of metadata is visible", of_phases(|phase| phase.checked.visible_changes)));
        }
        if reaches(MigrationPhase::DualWrite) {
            counts.push(("a controller answers a user as its rights say", of_phases(|phase| phase.checked.requests)));
        }
        if reaches(MigrationPhase::Rolling) {
            counts.push(("a broker has set no replica aside", of_phases(|phase| phase.checked.brokers)));
        }
        if options.churns_settings() {
            let acknowledged = self.settings.as_ref().map_or(0, |settings| settings.acknowledged);
            counts.push(("an acknowledged change of a setting takes effect in its order", acknowledged as u64));
        }
        if options.franz_go {
            let passed = of_phases(|phase| phase.franz_go.as_ref().map_or(0, |tests| tests.passed));
            counts.push(("a test of franz-go passes", passed));
        }
        counts
    }

    pub(super) fn broken(&self) -> Vec<String> {
        let phases = self.phases.iter().flat_map(|phase| phase.broken.clone());
        let clients = self.clients.iter().flat_map(|clients| clients.broken.clone());
        let settings = self.settings.iter().flat_map(|settings| settings.broken.clone());
        phases
            .chain(self.ended_early.clone())
            .chain(clients)
            .chain(settings)
            .chain(self.stored.broken.iter().cloned())
            .collect()
    }
}
