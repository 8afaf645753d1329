//! The copy of the record in the operator's folder. One that can't be read is never overwritten.

use control_protocol::explain_store_error;
use diagnostics::{AcceptedFindings, Failure};
use metadata_core::stored_format::UnreadableData;

use super::MigrationRecord;
use crate::Rollout;

const FILE: &str = "record.json";

/// The failure for a file of the folder. `step` is the advice if it is damaged.
pub(super) fn explain_unreadable(name: &str, why: &UnreadableData, step: &str) -> Failure {
    explain_store_error(why.at(format!("{name} in your folder"))).next(why.choose_step(step))
}

impl Rollout<'_> {
    /// Reads the folder's copy, with what release 0.1.0 has left in the folder `clients`. No machine is contacted.
    ///
    /// # Errors
    /// A file is damaged, of a newer format, or can't be opened.
    pub fn read_folder_record(&self) -> Result<MigrationRecord, Failure> {
        Ok(self.read_folder_copy()?.0)
    }

    /// The same, and what `zk2kraft.toml` accepted when that copy was saved, if there is one.
    pub(super) fn read_folder_copy(&self) -> Result<(MigrationRecord, Option<AcceptedFindings>), Failure> {
        let (mut record, accepted_here) = self.read_record_file()?;
        let read = |name: &str| self.console.read_folder_file(name);
        let explain = |name: &str, why: &UnreadableData| {
            let step =
                "delete that file, and run the same command again; the roll call then lacks what it had recorded";
            explain_unreadable(name, why, step)
        };
        record.import_clients_folder(&self.brokers.call_locally(|port| port.list_brokers()), read, explain)?;
        Ok((record, accepted_here))
    }

    fn read_record_file(&self) -> Result<(MigrationRecord, Option<AcceptedFindings>), Failure> {
        let Some(json) = self.console.read_folder_file(FILE)? else { return Ok(Default::default()) };
        let parsed = MigrationRecord::parse_with_acceptances(&json);
        parsed.map(|(record, accepted_here)| (record, Some(accepted_here))).map_err(|why| {
            let step = "move that file aside, and run the same command again: it fetches the controllers' copy";
            explain_unreadable(FILE, &why, step)
        })
    }

    /// Saves `record`, together with what another command has saved in this folder meanwhile.
    pub(super) fn save_folder_copy(
        &self,
        record: &MigrationRecord,
        accepted_here: &AcceptedFindings,
    ) -> Result<(), Failure> {
        let (saved, accepted_before) = self.read_record_file()?;
        let mut merged = record.clone();
        for entry in saved.entries.values() {
            merged.add(entry.clone());
        }
        if merged == saved && accepted_before.as_ref() == Some(accepted_here) {
            return Ok(());
        }
        self.console.save_folder_file(FILE, &merged.to_json_with(accepted_here.clone())?)
    }
}
