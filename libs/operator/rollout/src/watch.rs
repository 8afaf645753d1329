//! What `status` finds out beyond its screen: whether clients are harmed, and whether a rollback would work.

use control_protocol::roll::{RollDirection, RollPlace};
use control_protocol::verdict::{ClientAnswer, ClientVerdict, RollCall};
use diagnostics::Failure;

use crate::{ClusterSurvey, RollbackOutlook, Rollout};

/// The answers of one `status`.
#[derive(Debug)]
pub struct WatchFindings {
    /// Whether clients are harmed in a way that is not accepted; `None` if that could not be judged.
    pub clients_harmed: Option<bool>,
    /// The trial of the way back, from the takeover until the finalization.
    pub way_back: Option<RollbackOutlook>,
    /// The most urgent fault: no controller is in charge, the roll call blocks, or a rollback would fail.
    pub result: Result<(), Failure>,
}

impl Rollout<'_> {
    /// Prints the roll call and the result of a trial of the way back, and stores both answers at the controllers.
    pub async fn watch(&self, survey: &ClusterSurvey) -> WatchFindings {
        // One after the other, because each starts Java beside every broker, and a container may have room for only one.
        let clients = self.inquire_about_clients(survey).await;
        let way_back = self.try_way_back(survey).await;
        if let Some(outlook) = &way_back {
            self.console.print(&outlook.to_string());
        }

        let clients_harmed = self.judge_harm(survey);
        // Only a leader can store them, and there is none before the controllers are installed, or after the hand-over.
        if survey.controllers.leader().is_some_and(|leader| !leader.sealed) {
            self.publish_watch(clients_harmed, way_back.as_ref().and_then(RollbackOutlook::would_work)).await;
        }

        let rollback = way_back.as_ref().map_or(Ok(()), RollbackOutlook::check);
        WatchFindings { clients_harmed, way_back, result: survey.require_controller().and(clients).and(rollback) }
    }

    fn judge_harm(&self, survey: &ClusterSurvey) -> Option<bool> {
        let report = survey.roll();
        if let Some(roll_call) = self.read_latest_roll_call() {
            let forward = report.filter(|report| report.direction == RollDirection::Forward);
            return judge_roll_call(&roll_call, forward.map(|report| &report.clients));
        }
        let is_before_first_restart = match report {
            Some(report) => report.list(RollPlace::is_migrated).is_empty(),
            None => survey.controllers.leader().is_some() && !survey.controllers.has_taken_over(),
        };
        if is_before_first_restart { Some(false) } else { None }
    }
}

/// Harm counts wherever it was seen. Its absence counts only if errors were looked for at every migrated broker.
fn judge_roll_call(roll_call: &RollCall, verdict: Option<&ClientVerdict>) -> Option<bool> {
    let blocking = Vec::from_iter(roll_call.rows.iter().filter(|row| row.is_blocking()));
    let has_faults = verdict.is_some_and(|verdict| !verdict.faults.is_empty());
    if has_faults || blocking.iter().any(|row| row.answer == ClientAnswer::Harmed) {
        return Some(true);
    }
    let is_complete = roll_call.brokers_counted > 0 && roll_call.brokers_uncounted == 0 && blocking.is_empty();
    let is_restarting = verdict.is_some_and(|verdict| verdict.is_restarting);
    if is_complete && !is_restarting { Some(false) } else { None }
}

#[cfg(test)]
mod tests {
    use control_protocol::verdict::{ClientFault, NameSample, RollCallRow, RowSubject};
    use diagnostics::{Acceptance, Code};

    use super::*;

    #[test]
    fn no_harm_is_only_reported_on_complete_evidence() {
        use ClientAnswer::{Harmed, NotSeen};
        let accept = Acceptance::new(Code::ClientsRefused, "login");
        let row = |answer, is_accepted| RollCallRow {
            accept: vec![accept.clone()],
            is_accepted,
            ..RollCallRow::new(answer, RowSubject::Other, NameSample { count: 0, names: Vec::new() }, "")
        };
        let calm = ClientVerdict::default();
        let restarting = ClientVerdict { is_restarting: true, ..ClientVerdict::default() };
        let fault = ClientFault { accept: accept.clone(), cause: String::new() };
        let hanging = ClientVerdict { faults: vec![fault], ..ClientVerdict::default() };

        for (what, rows, brokers_counted, brokers_uncounted, verdict, expected) in [
            ("clean", vec![], 2, 0, &calm, Some(false)),
            ("harm", vec![row(Harmed, false)], 1, 1, &restarting, Some(true)),
            ("accepted harm", vec![row(Harmed, true)], 2, 0, &calm, Some(false)),
            ("a transaction hangs", vec![], 2, 0, &hanging, Some(true)),
            ("something could not be seen", vec![row(NotSeen, false)], 2, 0, &calm, None),
            ("a broker was not read", vec![], 1, 1, &calm, None),
            ("no broker was read", vec![], 0, 0, &calm, None),
            ("a restart", vec![], 2, 0, &restarting, None),
        ] {
            let roll_call = RollCall { rows, brokers_counted, brokers_uncounted, ..RollCall::default() };
            assert_eq!(judge_roll_call(&roll_call, Some(verdict)), expected, "{what}");
        }
    }
}
