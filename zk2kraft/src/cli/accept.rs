//! The one flag with which an operator goes on in spite of a finding.

use deployment::setup::MigrationSetup;
use diagnostics::{Acceptance, AcceptedFindings};
use rollout::record::GivenAcceptance;

/// `--accept`.
#[derive(Debug, Clone, Default, clap::Args)]
pub(crate) struct AcceptArgs {
    /// Accept this finding for this thing, as in TOO_FEW_REPLICAS:orders; each refusal says what to write. To accept it for every
    /// command, add the same to `accept` in zk2kraft.toml
    #[arg(long, value_name = "CODE:THING,..", value_delimiter = ',')]
    accept: Vec<Acceptance>,
}

/// `--accept` and its reason, for the commands that keep the record of a migration.
#[derive(Debug, Clone, Default, clap::Args)]
pub(crate) struct RecordedAcceptArgs {
    #[command(flatten)]
    pub(crate) flag: AcceptArgs,
    /// Why you accept that, for the record of the migration
    #[arg(long, value_name = "REASON", requires = "accept")]
    because: Option<String>,
}

impl RecordedAcceptArgs {
    /// Adds the acceptances of this flag to those in `setup`, for this command only.
    pub(crate) fn add_to(&self, mut setup: MigrationSetup) -> MigrationSetup {
        for acceptance in &self.flag.accept {
            let reason = self.because.clone();
            setup.file.acceptances.push(GivenAcceptance { acceptance: acceptance.clone(), reason, is_in_file: false });
        }
        setup.file.accept.extend(self.flag.accept.iter().cloned());
        setup
    }
}

impl AcceptArgs {
    /// The acceptances of this flag, for a command that reads no file.
    pub(crate) fn flag_only(&self) -> AcceptedFindings {
        self.accept.iter().cloned().collect()
    }
}
