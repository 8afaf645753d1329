//! `zk2kraft.toml` and the folder of secrets beside it: all that the operator has to know of a migration
//! (`docs/reference/cli/init.md`).
//!
//! - `migration_file` is that file, and `controller_file` derives each controller's configuration from it;
//! - `broker_machine` reads how a broker is configured, and `draft` derives the controllers' settings from that;
//! - `listening` chooses the controllers' addresses, and `certificates` creates their TLS certificates;
//! - `folder` keeps all this on disk, and `migration_setup` has the [`MigrationSetup`] that other verbs work with;
//! - `recovery` rebuilds a lost folder from the controllers' machines.

mod addresses;
mod broker_machine;
mod certificates;
mod controller_file;
mod draft;
mod folder;
mod listening;
mod migration_file;
mod migration_setup;
mod reasons;
mod recovery;
mod required_build;

pub use self::addresses::QUORUM;
pub use self::broker_machine::{BrokerIdentity, BrokerMachine, FoundRelease};
pub use self::controller_file::SECRETS;
pub use self::draft::ControllerDraft;
pub use self::folder::MigrationFolder;
pub use self::listening::choose_listening;
#[cfg(any(test, feature = "testkit"))]
pub use self::migration_file::example_file;
pub use self::migration_file::{
    BROKER_DIRECTORY, BrokersSection, CommandsSection, ControllerPort, ControllersSection, FIRST_PORT, MigrationFile,
};
pub(crate) use self::migration_file::{CommandPlaceholders, StatefulSetSection};
pub use self::migration_setup::MigrationSetup;
pub use self::recovery::SavedSetup;
pub use crate::file_names::FILE_NAME;

/// Generates `count` random hexadecimal digits. `count` must be even.
pub fn generate_digits(count: usize) -> Result<String, diagnostics::Failure> {
    let mut bytes = vec![0; count / 2];
    data_directory::random_ids::generate_bytes(&mut bytes)?;
    Ok(bytes.iter().map(|byte| format!("{byte:02x}")).collect())
}
