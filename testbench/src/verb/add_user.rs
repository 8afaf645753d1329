//! `add-user`, for those of Kafka's tests that need a SCRAM user before the first broker starts.

use std::path::PathBuf;

use controller_engine::change::{MetadataChange, SaltedPassword};
use decisions::scram::ITERATIONS_MIN;
use diagnostics::Failure;
use stand_ins::change::make_change;
use terminal::{VerbOutcome, VerbResult};

#[derive(clap::Args)]
pub(crate) struct AddUserArgs {
    /// The directory of the running controller, or the folder of several
    data_dir: PathBuf,
    /// SCRAM-SHA-256 or SCRAM-SHA-512
    mechanism: String,
    /// The user's name
    user: String,
    /// A password that is not a secret
    password: String,
}

pub(crate) async fn run(AddUserArgs { data_dir, mechanism, user, password }: AddUserArgs) -> VerbResult {
    let mechanism = serde_json::from_value(mechanism.into()).map_err(Failure::from_error)?;
    let password =
        SaltedPassword::derive(mechanism, &password, user.clone().into_bytes(), ITERATIONS_MIN.unsigned_abs());
    make_change(&data_dir, MetadataChange::SetScram { user, mechanism, password }).await?;
    Ok(VerbOutcome::done())
}
