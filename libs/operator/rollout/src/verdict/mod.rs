//! The roll call of the clients (`docs/design/verdict.md`). It combines what the controllers have seen with what only
//! the brokers' machines show: refusals, and the clients' software.
//!
//! This file reads the servers, and `records` reads and writes the operator's folder. The other modules do no IO:
//! - `tally` sums up each broker's errors, and `baseline` compares them with those from before the restarts;
//! - `error_class` and `frequent` decide which errors mean harm;
//! - `rows`, `side_effects` and `software` turn the result into the rows of the roll call, and `wording` into text.

mod baseline;
mod error_class;
mod frequent;
mod records;
mod rows;
mod side_effects;
mod software;
mod tally;
#[cfg(test)]
mod tests;
mod wording;

use control_protocol::roll::{RollDirection, RollPlace, RollQuestion, RollReport};
use control_protocol::verdict::{ClientAnswer, RollCall};
use diagnostics::{Failure, format_duration};
use futures::future::join;
use metadata_core::id::NodeId;
use metadata_core::message_code::MessageCode;
use tokio::time::{Instant, sleep_until};

use self::baseline::ClusterBaseline;
use self::frequent::{READ_AGAIN_AFTER, SuspectErrors, drop_routine, find_suspects, is_recent, keep_lasting};
pub(crate) use self::records::KeptRollCall;
use self::rows::{BrokerEvidence, ClientEvidence, RollCallOccasion};
use self::tally::HandOverPhase;
use self::wording::{RollbackOption, format_row, refuse_unaccepted, summarize};
use crate::context::for_each_broker;
use crate::port::timed::WORK;
use crate::port::{ClientCounters, ClientReading};
use crate::{ClusterSurvey, ControllerSurvey, Rollout};

/// How many names a row shows: in the verdict after a restart, and in a full roll call.
const BRIEF_NAMES_MAX: usize = 3;
const NAMES_MAX: usize = 10;

impl Rollout<'_> {
    /// The roll call that this run has taken last.
    pub fn read_latest_roll_call(&self) -> Option<RollCall> {
        self.verdicts.borrow().latest.clone()
    }

    /// Shows the roll call, if a broker runs in KRaft mode and the cluster is not going back. Before the first restart it
    /// shows only what our controllers have done to clients.
    ///
    /// # Errors
    /// Blocked: clients are harmed, and that is not accepted.
    pub async fn inquire_about_clients(&self, survey: &ClusterSurvey) -> Result<(), Failure> {
        if survey.controllers.is_finalized() {
            let Some(roll_call) = self.take_roll_call_after_finalization(survey).await else { return Ok(()) };
            return self.refuse_harm_after_finalization(&roll_call);
        }
        let Some(report) = survey.roll() else { return Ok(()) };
        if !has_anything_to_judge(report) {
            self.show_side_effects(&survey.controllers);
            return Ok(());
        }
        let roll_call = self.take_roll_call(RollCallOccasion::Inquiry, report, &survey.controllers).await;
        self.show_roll_call(&roll_call);
        report.clients.check()?;
        refuse_unaccepted(&roll_call, RollbackOption::Available)
    }

    /// Shows the roll call before the point of no return.
    ///
    /// # Errors
    /// Blocked: clients are harmed or will be, or refusals could not be counted, and that is not accepted.
    pub(crate) async fn show_last_roll_call(&self) -> Result<(), Failure> {
        let roll_call = self.take_last_roll_call().await?;
        self.show_roll_call(&roll_call);
        refuse_unaccepted(&roll_call, RollbackOption::Available)?;
        self.verdicts.borrow_mut().passed = Some(roll_call);
        Ok(())
    }

    /// Saves the roll call of [`Self::show_last_roll_call`] for the report. If the operator has been asked a question
    /// since, it is taken again, because the question may have been on the screen for an hour.
    ///
    /// # Errors
    /// As [`Self::show_last_roll_call`].
    pub(crate) async fn keep_last_roll_call(&self) -> Result<(), Failure> {
        let passed = self.verdicts.borrow_mut().passed.take();
        let roll_call = match passed {
            Some(roll_call) if self.options.is_confirmed => roll_call,
            _ => self.take_last_roll_call().await?,
        };
        refuse_unaccepted(&roll_call, RollbackOption::Available)?;
        self.save_roll_call(KeptRollCall::BeforeFinalize, roll_call)
    }

    async fn take_last_roll_call(&self) -> Result<RollCall, Failure> {
        let question = RollQuestion { accepted: self.list_accepted_for_queries(), ..RollQuestion::default() };
        let (report, controllers) = join(self.assess_roll(&question), self.survey_controllers()).await;
        let report = report?;
        report.clients.check()?;
        Ok(self.take_roll_call(RollCallOccasion::Finalization, &report, &controllers).await)
    }

    /// Shows what has changed since the last roll call before the finalization. What was accepted then stays accepted.
    pub(crate) async fn take_roll_call_after_finalization(&self, survey: &ClusterSurvey) -> Option<RollCall> {
        let Some(earlier) = self.load_roll_call(KeptRollCall::BeforeFinalize) else {
            self.console.print(
                "clients: not seen, because this folder does not have the roll call from before the finalization",
            );
            return None;
        };
        let mut accepted = self.accepted().clone();
        accepted.extend(earlier.rows.into_iter().flat_map(|row| row.accept));

        let phase = if self.load_roll_call(KeptRollCall::AfterFinish).is_some() {
            HandOverPhase::After
        } else if survey.controllers.is_any_handed_over() {
            HandOverPhase::During
        } else {
            HandOverPhase::Before
        };
        let evidence =
            ClientEvidence { controllers: self.load_controller_counts(), phase, ..ClientEvidence::default() };
        let evidence = self.add_brokers(RollCallOccasion::Inquiry, survey.brokers.keys().copied(), evidence).await;
        let roll_call = evidence.take_roll_call(RollCallOccasion::Inquiry, &accepted);
        self.verdicts.borrow_mut().latest = Some(roll_call.clone());
        self.show_roll_call(&roll_call);
        Some(roll_call)
    }

    /// Fails if this roll call shows harm. The error does not advise a rollback, which is no longer possible.
    ///
    /// # Errors
    /// Blocked: clients are harmed, and that is not accepted.
    pub(crate) fn refuse_harm_after_finalization(&self, roll_call: &RollCall) -> Result<(), Failure> {
        refuse_unaccepted(roll_call, RollbackOption::Gone)
    }

    /// Calls [`Self::judge_restart`] with the report in `survey`, if it has one.
    pub(crate) async fn judge_surveyed_restart(&self, survey: &ClusterSurvey) -> Result<(), Failure> {
        let Some(report) = survey.roll() else { return Ok(()) };
        self.judge_restart(report, None).await
    }

    /// Shows the verdict on the last restart, unless there was none, or this run has shown it already. `since` is when
    /// this run saw that broker return.
    ///
    /// # Errors
    /// Blocked: clients are harmed, and that is not accepted.
    pub(crate) async fn judge_restart(&self, report: &RollReport, since: Option<Instant>) -> Result<(), Failure> {
        if !has_anything_to_judge(report) {
            return Ok(());
        }
        let Some(id) = report.clients.broker else { return Ok(()) };
        report.clients.check()?;
        // While a restart is under way, the roll call must not stop the run: a broker that is down must be started in
        // any case.
        if report.clients.is_restarting || self.verdicts.borrow().broker == Some(id) {
            return Ok(());
        }

        let roll_call =
            self.take_roll_call(RollCallOccasion::Restart(id), report, &self.survey_controllers().await).await;
        let time = since.map(|since| format!("; judged in {}", format_duration(since.elapsed()))).unwrap_or_default();
        self.console.print_event(&format!("clients after the restart of broker {id}: {}{time}", summarize(&roll_call)));
        self.console.announce(&MessageCode::RestartJudged.about(id));

        let mut shown = self.verdicts.borrow_mut();
        for row in roll_call.rows.iter().filter(|row| !row.is_blocking()) {
            let line = format_row(row, BRIEF_NAMES_MAX);
            if row.answer != ClientAnswer::NotSeen || shown.lines.insert(line.clone()) {
                self.console.print(&line);
            }
        }
        refuse_unaccepted(&roll_call, RollbackOption::Available)?;
        shown.broker = if report.clients.awaited.is_empty() { Some(id) } else { None };
        Ok(())
    }

    fn show_roll_call(&self, roll_call: &RollCall) {
        self.console.print(&format!("roll call of the clients: {}", summarize(roll_call)));
        for row in &roll_call.rows {
            self.console.print(&format_row(row, NAMES_MAX));
        }
        for sentence in &roll_call.evidence {
            self.console.print(&format!("  {sentence}"));
        }
    }

    fn show_side_effects(&self, controllers: &ControllerSurvey) {
        let mut evidence = ClientEvidence::default();
        evidence.add_controllers(controllers);
        let rows = evidence.list_side_effects();
        if !rows.is_empty() {
            self.console.print("clients that the migration itself has affected:");
        }
        for row in &rows {
            self.console.print(&format_row(row, NAMES_MAX));
        }
    }

    async fn take_roll_call(
        &self,
        occasion: RollCallOccasion,
        report: &RollReport,
        controllers: &ControllerSurvey,
    ) -> RollCall {
        let mut evidence = ClientEvidence {
            controllers: self.load_controller_counts(),
            verdict: Some(report.clients.clone()),
            ..ClientEvidence::default()
        };
        evidence.add_controllers(controllers);
        self.warn_if_unsaved(self.save_controller_counts(&evidence.controllers));

        let evidence = self.add_brokers(occasion, report.list(RollPlace::is_migrated).into_iter(), evidence).await;
        let roll_call = evidence.take_roll_call(occasion, self.accepted());
        self.verdicts.borrow_mut().latest = Some(roll_call.clone());
        roll_call
    }

    /// A failure to save is only a warning, because `status` must work in a folder that it can't write to.
    fn warn_if_unsaved(&self, saved: Result<(), Failure>) {
        if let Err(failure) = saved {
            self.console.print(&format!("WARNING: counts of refusals were not kept for later commands: {failure}"));
        }
    }

    pub(crate) async fn read_clients(&self, id: NodeId) -> Result<ClientReading, Failure> {
        self.brokers
            .call(format!("the client metrics and log of broker {id}"), WORK, |port| port.read_clients(id))
            .await
    }

    /// Adds the readings of these brokers to `evidence`. A broker is read again for as long as one of its errors may be
    /// frequent.
    async fn add_brokers(
        &self,
        occasion: RollCallOccasion,
        ids: impl Iterator<Item = NodeId>,
        evidence: ClientEvidence,
    ) -> ClientEvidence {
        let read_at = Instant::now();
        let evidence = self.read_brokers_evidence(ids, evidence).await;
        self.add_frequent_errors(occasion, evidence, read_at).await
    }

    /// Adds what these brokers show, and what the operator's folder has kept.
    async fn read_brokers_evidence(
        &self,
        ids: impl Iterator<Item = NodeId>,
        mut evidence: ClientEvidence,
    ) -> ClientEvidence {
        evidence.baseline = self.load_baseline();
        evidence.baseline.forget_forwarded(&evidence.controllers);
        for (id, reading) in for_each_broker(ids, async |id| self.read_clients(id).await).await {
            let mut history = self.load_history(id);
            if let Ok(reading) = &reading {
                history.note(reading, evidence.phase);
                self.warn_if_unsaved(self.save_history(id, &history));
            }
            let reading = reading.map_err(|failure| failure.to_string());
            evidence.brokers.insert(
                id,
                BrokerEvidence {
                    reading,
                    total: history.sum(),
                    has_gap: history.has_gap,
                    hand_over: history.hand_over,
                    frequent: SuspectErrors::new(),
                },
            );
        }
        evidence
    }

    /// Finds the errors that keep coming at each broker. Those that are accepted, or have a row already, are skipped.
    async fn add_frequent_errors(
        &self,
        occasion: RollCallOccasion,
        mut evidence: ClientEvidence,
        read_at: Instant,
    ) -> ClientEvidence {
        let refused = evidence.list_new_refusals();
        let watch = async |id| {
            let counters = evidence.brokers.get(&id)?.reading.as_ref().ok()?.counters.as_ref().ok()?;
            let mut suspects = find_suspects(&evidence.baseline, counters);
            suspects.retain(|kind, _| {
                let has_row = refused.contains_key(kind) || evidence.explains_frequent_error(kind);
                !has_row && !self.accepted().covers(diagnostics::Code::ErrorFrequent, kind)
            });
            if matches!(occasion, RollCallOccasion::Restart(restarted) if restarted != id) {
                drop_routine(&mut suspects);
            }

            let earlier = self.verdicts.borrow_mut().counters.insert(id, counters.clone());
            if let Some(earlier) = earlier.filter(|earlier| is_recent(earlier, counters)) {
                keep_lasting(&mut suspects, &evidence.baseline, &earlier, counters);
            }
            Some(self.watch_suspects(id, suspects, &evidence.baseline, counters.clone(), read_at).await)
        };

        for (id, frequent) in for_each_broker(evidence.brokers.keys().copied(), watch).await {
            evidence.brokers.entry(id).and_modify(|broker| broker.frequent = frequent.unwrap_or_default());
        }
        evidence
    }

    /// Reads a broker a few more times, and returns the suspects that keep coming. If it stops answering, none is
    /// returned, and they are judged at the next roll call.
    async fn watch_suspects(
        &self,
        id: NodeId,
        mut suspects: SuspectErrors,
        baseline: &ClusterBaseline,
        mut earlier: ClientCounters,
        mut read_at: Instant,
    ) -> SuspectErrors {
        for pause in READ_AGAIN_AFTER {
            if suspects.is_empty() {
                break;
            }
            let is_after_first_pause = pause > READ_AGAIN_AFTER[0];
            if is_after_first_pause {
                let kinds = Vec::from_iter(suspects.keys().cloned()).join(", ");
                self.console
                    .print_event(&format!("waiting to see whether broker {id} keeps returning these errors: {kinds}"));
            }
            // The seconds that a reading takes count towards the pause, because only the time between two readings
            // matters.
            sleep_until(read_at + pause).await;
            read_at = Instant::now();
            let Ok(ClientReading { counters: Ok(later), .. }) = self.read_clients(id).await else {
                return SuspectErrors::new();
            };
            keep_lasting(&mut suspects, baseline, &earlier, &later);
            earlier = later;
        }
        suspects
    }
}

impl ClientEvidence {
    fn add_controllers(&mut self, controllers: &ControllerSurvey) {
        for machine in &controllers.machines {
            match machine.status() {
                Some(status) => _ = self.controllers.insert(machine.host.clone(), status.client_requests.clone()),
                None => self.silent_controllers.push(machine.host.clone()),
            }
        }
    }
}

/// Whether there is anything to judge: the cluster is going forward, and at least one broker is in KRaft mode.
fn has_anything_to_judge(report: &RollReport) -> bool {
    report.direction == RollDirection::Forward && !report.list(RollPlace::is_migrated).is_empty()
}
