//! Completes the controller's verdict on the clients with what only a broker's machine shows: its counts of errors.

mod errors;

use std::collections::BTreeSet;
use std::time::Duration;

use controller::{Acceptance, Code};
use diagnostics::Failure;
use metadata_core::id::NodeId;
use restart_control::roll::{RollDirection, RollReport};
use restart_control::verdict::ClientFault;
use tokio::time::{Instant, sleep};

use self::errors::{describe_error, find_suspects, keep_lasting};
use crate::port::timed::WORK;
use crate::wording::format_duration;
use crate::{ClusterSurvey, Rollout};

/// The pauses between the readings, for as long as an error is frequent. A large group may take this long to rebalance.
const READ_AGAIN_AFTER: [Duration; 3] = [Duration::from_secs(4), Duration::from_secs(10), Duration::from_secs(20)];

/// What a run has said of the clients already.
#[derive(Default)]
pub(crate) struct ShownVerdicts {
    broker: Option<i32>,
    remarks: BTreeSet<String>,
}

impl Rollout<'_> {
    /// Shows whether clients are served as before the last restart, if there was one, and the migration is not finalized.
    ///
    /// # Errors
    /// Blocked: they are not.
    pub async fn judge_surveyed_clients(&self, survey: &ClusterSurvey) -> Result<(), Failure> {
        let Some(report) = survey.roll() else { return Ok(()) };
        self.judge_clients(report, None).await
    }

    /// Shows the verdict on the last restart, unless there was none, or this run has found it as before already. `since` is when this
    /// run saw that broker return.
    pub(crate) async fn judge_clients(&self, report: &RollReport, since: Option<Instant>) -> Result<(), Failure> {
        let mut verdict = report.clients.clone();
        let Some(id) = verdict.broker.filter(|_| report.direction == RollDirection::Forward) else { return Ok(()) };
        verdict.check()?;
        if self.verdicts.borrow().broker == Some(id) {
            return Ok(());
        }
        if !verdict.is_restarting {
            match self.find_frequent_errors(id).await {
                Ok(faults) => verdict.faults = faults,
                Err(why) => verdict.remarks.push(format!("not seen: the errors that restarted brokers return: {why}")),
            }
            verdict.check()?;
        }
        let time = since.map(|it| format!("; judged in {}", format_duration(it.elapsed()))).unwrap_or_default();
        self.console.print_event(&format!("clients after the restart of broker {id}: {}{time}", verdict.summarize()));
        let mut shown = self.verdicts.borrow_mut();
        shown.broker = verdict.awaited.is_empty().then_some(id);
        verdict
            .remarks
            .iter()
            .filter(|it| shown.remarks.insert((*it).clone()))
            .for_each(|it| self.console.print(&format!("  {it}")));
        Ok(())
    }

    async fn find_frequent_errors(&self, id: i32) -> Result<Vec<ClientFault>, Failure> {
        let before = self.brokers.call_locally(|it| it.recall_errors(NodeId(id))).ok_or_else(|| {
            Failure::failed("this folder has no counts from before the restart, for which a broker must offer JMX")
        })?;
        let read = async || {
            self.brokers
                .call(format!("the look at the counters of broker {id}"), WORK, |it| it.read_errors(NodeId(id)))
                .await
        };
        let mut earlier = read().await?;
        let mut suspects = find_suspects(&before, &earlier);
        suspects.retain(|kind, _| !self.accepted().covers(Code::ErrorFrequent, kind));
        for pause in READ_AGAIN_AFTER {
            if suspects.is_empty() {
                break;
            }
            sleep(pause).await;
            let later = read().await?;
            keep_lasting(&mut suspects, &before, [&earlier, &later]);
            earlier = later;
        }
        let fault = |(kind, rate): (String, f64)| ClientFault {
            cause: describe_error(id, &before, &kind, rate),
            accept: Acceptance::new(Code::ErrorFrequent, kind),
        };
        Ok(suspects.into_iter().map(fault).collect())
    }
}
