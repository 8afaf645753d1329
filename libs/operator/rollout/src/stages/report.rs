//! The report on a migration, which is written before zk2kraft is removed.

use diagnostics::Failure;

use crate::port::timed::BULK_WORK;
use crate::survey::SurveyedMachine;
use crate::{ControllerSurvey, Rollout};

impl Rollout<'_> {
    /// Renders the report on a machine that has the log.
    ///
    /// # Errors
    /// No such machine can be reached, or none has the program any longer.
    pub(super) async fn make_report(&self, survey: &ControllerSurvey) -> Result<String, Failure> {
        // Prefer the leader's machine, and then one that still has our controller's files.
        let best = survey.select(|state| state.has_program).into_iter().max_by_key(|machine| {
            (machine.leads(), machine.state.as_ref().is_ok_and(|state| state.has_files_set_aside))
        });
        let SurveyedMachine { id, host, .. } = best.ok_or_else(|| {
            Failure::failed("no controller's machine has zk2kraft")
                .next("`migrate` has written report.html into its folder before it removed it")
        })?;

        let mut audit_log = self.read_audit_logs(survey).await?;
        if survey.is_finalized() {
            audit_log.extend(self.read_roll_call_entries());
        }
        let record = self.copy_record().to_json()?;
        self.controllers
            .call(format!("the report on {host}"), BULK_WORK, |port| port.make_report(*id, &audit_log, &record))
            .await
    }
}
