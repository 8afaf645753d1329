//! The roll call of the clients (`docs/design/verdict.md`). It combines what the controllers have seen with what only
//! the brokers' machines show: refusals, and the clients' software.
//!
//! This file and `round` read the servers, and `records` keeps what they have read in the record of the migration. The other
//! modules do no IO:
//! - `tally` sums up each broker's errors, and `baseline` compares them with those from before the restarts;
//! - `error_class` and `frequent` decide which errors mean harm;
//! - `rows`, `side_effects` and `software` turn the result into the rows of the roll call, and `wording` into text.

mod baseline;
mod clients_folder;
mod error_class;
mod frequent;
mod headline;
mod records;
mod round;
mod rows;
mod side_effects;
mod software;
mod tally;
#[cfg(test)]
mod tests;
mod unproven;
mod usage;
mod wording;

use std::time::Duration;

use control_protocol::roll::{RollDirection, RollPlace, RollQuestion, RollReport};
use control_protocol::verdict::{ClientAnswer, RollCall, RowSubject};
use diagnostics::{AcceptedFindings, Failure, format_duration};
use metadata_core::id::NodeId;
use metadata_core::message_code::MessageCode;
use tokio::time::{Instant, sleep_until, timeout};

use self::baseline::ClusterBaseline;
use self::frequent::{READ_AGAIN_AFTER, SuspectErrors, drop_routine, find_suspects, is_recent, keep_lasting};
use self::headline::summarize;
pub(crate) use self::records::KeptRollCall;
use self::rows::{BrokerEvidence, ClientEvidence, RollCallOccasion};
use self::tally::HandOverPhase;
pub(crate) use self::tally::{ClientTally, HandOverErrors};
use self::wording::{RollbackOption, format_row, refuse_unaccepted};
use crate::context::for_each_broker;
use crate::port::timed::WORK;
use crate::port::{ClientCounters, ClientReading, FeatureState};
use crate::wording::advise_way_back;
use crate::{ClusterSurvey, ControllerSurvey, Rollout};

/// How many names a row shows: in the verdict after a restart, and in a full roll call.
const BRIEF_NAMES_MAX: usize = 3;
const NAMES_MAX: usize = 10;

/// How long a rollback waits for the last reading of the migrated brokers.
const LAST_READING_WITHIN: Duration = Duration::from_secs(20);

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
    pub(crate) async fn inquire_about_clients(&self, survey: &ClusterSurvey) -> Result<(), Failure> {
        if survey.controllers.is_finalized() {
            let roll_call = self.take_roll_call_after_finalization(survey).await;
            let judged = self.refuse_harm_after_finalization(&roll_call);
            return judged.map_err(|failure| advise_way_back(failure, survey.features()));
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
        self.save_roll_call(KeptRollCall::BeforeFinalize, roll_call).await
    }

    async fn take_last_roll_call(&self) -> Result<RollCall, Failure> {
        let question = RollQuestion { accepted: self.list_accepted_for_queries(), ..RollQuestion::default() };
        let report = self.await_complete_round(&question).await?;
        let controllers = self.survey_controllers().await;
        let evidence = self.begin_complete_evidence(Some(&controllers)).await?;
        Ok(self.complete_roll_call(RollCallOccasion::Finalization, &report, evidence).await)
    }

    /// Shows what has changed since the last roll call before the finalization.
    pub(crate) async fn take_roll_call_after_finalization(&self, survey: &ClusterSurvey) -> RollCall {
        let evidence = self.begin_evidence(None).await;
        self.show_later_roll_call(RollCallOccasion::Inquiry, survey, evidence).await
    }

    /// Shows the roll call before Kafka's features are raised.
    ///
    /// # Errors
    /// The record can't be read. Blocked: clients are harmed, or refusals could not be counted, and that is not accepted.
    pub(crate) async fn show_roll_call_before_raising(
        &self,
        survey: &ClusterSurvey,
        features: FeatureState,
    ) -> Result<(), Failure> {
        let evidence = self.begin_complete_evidence(None).await?;
        let roll_call = self.show_later_roll_call(RollCallOccasion::Raising, survey, evidence).await;
        let judged = self.refuse_harm_after_finalization(&roll_call);
        judged.map_err(|failure| advise_way_back(failure, Some(features)))
    }

    /// Harm and unread brokers that were accepted at the finalization stay accepted. A client that was only believed to be
    /// corrected is a fault if it is refused now.
    async fn show_later_roll_call(
        &self,
        occasion: RollCallOccasion,
        survey: &ClusterSurvey,
        mut evidence: ClientEvidence,
    ) -> RollCall {
        let earlier = self.load_roll_call(KeptRollCall::BeforeFinalize).unwrap_or_default();
        let mut accepted = self.list_accepted_about_clients();
        for row in earlier.rows {
            if row.answer == ClientAnswer::Harmed || row.subject == RowSubject::Broker {
                accepted.extend(row.accept);
            }
        }

        evidence.phase = if self.load_roll_call(KeptRollCall::AfterFinish).is_some() {
            HandOverPhase::After
        } else if survey.controllers.is_any_handed_over() {
            HandOverPhase::During
        } else {
            HandOverPhase::Before
        };
        let evidence = self.add_brokers(occasion, survey.brokers.keys().copied(), evidence).await;
        let roll_call = self.conclude_roll_call(&evidence, occasion, &accepted).await;
        self.show_roll_call(&roll_call);
        roll_call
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
        let evidence = self.begin_evidence(Some(controllers)).await;
        self.complete_roll_call(occasion, report, evidence).await
    }

    async fn complete_roll_call(
        &self,
        occasion: RollCallOccasion,
        report: &RollReport,
        evidence: ClientEvidence,
    ) -> RollCall {
        let evidence = ClientEvidence { verdict: Some(report.clients.clone()), ..evidence };
        let evidence = self.add_brokers(occasion, report.list(RollPlace::is_migrated).into_iter(), evidence).await;
        // The operator who closes the door answers for each risk, and a colleague's file may be out of date.
        let is_last = occasion == RollCallOccasion::Finalization;
        let accepted = if is_last { self.accepted().clone() } else { self.list_accepted_about_clients() };
        self.conclude_roll_call(&evidence, occasion, &accepted).await
    }

    /// Records the clients at the migrated brokers once more, because a rollback's restarts erase what those have counted.
    pub(crate) async fn record_clients_before_rollback(&self, survey: &ClusterSurvey) {
        let migrated = survey.roll().map(|report| report.list(RollPlace::is_migrated));
        let reading = async {
            let evidence = self.begin_evidence(Some(&survey.controllers)).await;
            self.read_brokers_evidence(migrated.into_iter().flatten(), evidence).await
        };
        match timeout(LAST_READING_WITHIN, reading).await {
            Ok(evidence) => self.record.copy.borrow_mut().add_clients_of(&evidence, self.console.read_clock().0),
            Err(_) => {
                self.console.print("WARNING: the clients that were refused since the last `status` are not recorded")
            }
        }
    }

    /// Goes on without what other operators have seen if it must, and says so.
    async fn begin_evidence(&self, controllers: Option<&ControllerSurvey>) -> ClientEvidence {
        let record_gap = self.fetch_record().await.err().map(|failure| failure.what().to_owned());
        ClientEvidence { record_gap, ..self.recall_evidence(controllers) }
    }

    /// For a step that closes a way back. Sharing fails if the folder's copy is damaged, which fetching does not.
    async fn begin_complete_evidence(&self, controllers: Option<&ControllerSurvey>) -> Result<ClientEvidence, Failure> {
        self.fetch_record().await?;
        self.share_record().await?;
        Ok(self.recall_evidence(controllers))
    }

    /// What the record knows, after it has got the present counts of these controllers.
    fn recall_evidence(&self, controllers: Option<&ControllerSurvey>) -> ClientEvidence {
        let mut evidence = ClientEvidence::default();
        if let Some(controllers) = controllers {
            evidence.add_controllers(controllers);
        }

        let mut record = self.record.copy.borrow_mut();
        for (host, counts) in &evidence.controllers {
            record.add_controller_counts(host, counts, self.console.read_clock().0);
        }
        evidence.controllers = record.read_controller_counts();
        evidence.baseline = record.read_baseline();
        evidence.baseline.forget_forwarded(&evidence.controllers);
        evidence.earlier = record.read_earlier_clients();
        evidence
    }

    /// Judges the evidence, and shares it. A failure of that is only a warning, because `status` must work in any case.
    async fn conclude_roll_call(
        &self,
        evidence: &ClientEvidence,
        occasion: RollCallOccasion,
        accepted: &AcceptedFindings,
    ) -> RollCall {
        let mut roll_call = evidence.take_roll_call(occasion, accepted);
        let needed = roll_call.rows.iter().filter(|row| row.is_accepted).flat_map(|row| &row.accept);
        let by_others = Vec::from_iter(needed.filter(|acceptance| !self.accepted().includes(acceptance)));
        let sentences = self.record.copy.borrow().describe_standing(&by_others);
        roll_call.evidence.extend(sentences);
        self.verdicts.borrow_mut().latest = Some(roll_call.clone());
        self.record.copy.borrow_mut().add_clients_of(evidence, self.console.read_clock().0);
        self.share_record_or_warn().await;
        roll_call
    }

    /// What this run accepts, and what stands in the `zk2kraft.toml` of any other operator.
    fn list_accepted_about_clients(&self) -> AcceptedFindings {
        let mut accepted = self.accepted().clone();
        accepted.extend(self.record.copy.borrow().list_standing());
        accepted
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

    /// Adds what these brokers show, and what the record has of their earlier readings.
    async fn read_brokers_evidence(
        &self,
        ids: impl Iterator<Item = NodeId>,
        mut evidence: ClientEvidence,
    ) -> ClientEvidence {
        for (id, reading) in for_each_broker(ids, async |id| self.read_clients(id).await).await {
            let mut history = self.record.copy.borrow().read_history(id);
            if let Ok(reading) = &reading {
                history.note(reading, evidence.phase);
                self.record.copy.borrow_mut().add_history(id, &history);
            }
            let reading = reading.map_err(|failure| failure.to_string());
            evidence.brokers.insert(
                id,
                BrokerEvidence {
                    reading,
                    total: history.sum(),
                    has_gap: history.has_gap(),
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
        let accepted = self.list_accepted_about_clients();
        let watch = async |id| {
            let counters = evidence.brokers.get(&id)?.reading.as_ref().ok()?.counters.as_ref().ok()?;
            let mut suspects = find_suspects(&evidence.baseline, counters);
            suspects.retain(|kind, _| {
                let has_row = refused.contains_key(kind) || evidence.explains_frequent_error(kind);
                !has_row && !accepted.covers(diagnostics::Code::ErrorFrequent, kind)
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
