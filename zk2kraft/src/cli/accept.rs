//! The one flag with which an operator goes on in spite of a finding.

use deployment::setup::{MigrationFile, MigrationSetup};
use diagnostics::{Acceptance, AcceptedFindings};

/// `--accept`.
#[derive(Debug, Clone, Default, clap::Args)]
pub(crate) struct AcceptArgs {
    /// Accept this finding for this thing, as in TOO_FEW_REPLICAS:orders; each refusal says what to write. To accept it for every
    /// command, add the same to `accept` in zk2kraft.toml
    #[arg(long, value_name = "CODE:THING,..", value_delimiter = ',')]
    accept: Vec<Acceptance>,
}

impl AcceptArgs {
    /// Adds the acceptances of this flag to those in `setup`, for this command only.
    pub(crate) fn add_to(&self, mut setup: MigrationSetup) -> MigrationSetup {
        setup.file.accept = self.with_file(Some(&setup.file));
        setup
    }

    /// The acceptances of this flag, for a command that reads no file.
    pub(crate) fn flag_only(&self) -> AcceptedFindings {
        self.with_file(None)
    }

    /// The acceptances of this flag, together with those in the file.
    pub(crate) fn with_file(&self, file: Option<&MigrationFile>) -> AcceptedFindings {
        let mut accepted = file.map(|file| file.accept.clone()).unwrap_or_default();
        accepted.extend(self.accept.iter().cloned());
        accepted
    }
}
