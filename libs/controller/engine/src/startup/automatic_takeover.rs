//! What a controller without relays does before it takes over by itself: it asks the gates, checks the cluster, and saves
//! a backup. With relays `take_over` does that.
//!
//! The check and the backup can take minutes. So they are made when the migration rehearses the copy, after which it
//! looks at the brokers again. The gates are asked then, and once more just before the claim.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};

use data_directory::data_dir::DataDir;
use diagnostics::Failure;
use metadata_core::error::{Error, ErrorKind, Result as StoreResult};
use metadata_core::leadership::ClaimFollowUp;
use metadata_core::store::ClaimSurvey;

use super::inspection::inspect_cluster;
use crate::cluster_check::ClusterReader;
use crate::options::ControllerOptions;
use crate::stage_gates::{GatedStage, StageGates};

/// The conditions for a takeover that no operator orders.
pub(crate) struct AutomaticTakeover {
    gates: StageGates,
    reader: ClusterReader,
    /// The data directory, if the cluster is to be checked and saved there.
    data_dir: Option<PathBuf>,
    /// Whether the last survey has shown that no takeover has begun, and nothing was claimed since. Otherwise the
    /// brokers may have no controller, so nothing must delay this one.
    is_ahead: AtomicBool,
}

impl AutomaticTakeover {
    pub(crate) fn new(options: &ControllerOptions, data_dir: &DataDir) -> Self {
        // A controller that serves no brokers works on a copy of ZooKeeper, where every broker is absent.
        let is_checked = options.checks_automatic_takeover && options.brokers.is_some();
        Self {
            gates: options.gates.clone(),
            reader: ClusterReader::of_options(options, data_dir.node_id),
            data_dir: if is_checked { Some(data_dir.path.clone()) } else { None },
            is_ahead: AtomicBool::new(false),
        }
    }

    pub(super) fn note_survey(&self, survey: &ClaimSurvey) {
        self.is_ahead.store(!survey.holds_role && survey.next == ClaimFollowUp::Copy, Ordering::SeqCst);
    }

    /// Asks the gates, checks the cluster and saves the backup, unless the metadata is read for the copy itself.
    ///
    /// # Errors
    /// `Unavailable`, with every reason and remedy, so that the migration tries again.
    pub(super) async fn prepare_rehearsal(&self) -> StoreResult<()> {
        if !self.is_ahead.load(Ordering::SeqCst) {
            return Ok(());
        }
        self.ask_gates().await.map_err(postpone)?;
        self.check_and_save().await.map_err(postpone)
    }

    /// Asks the gates, unless a takeover has begun.
    ///
    /// # Errors
    /// As [`Self::prepare_rehearsal`].
    pub(super) async fn prepare_claim(&self) -> StoreResult<()> {
        if self.is_ahead.load(Ordering::SeqCst) {
            self.ask_gates().await.map_err(postpone)?;
        }
        self.is_ahead.store(false, Ordering::SeqCst);
        Ok(())
    }

    async fn ask_gates(&self) -> Result<(), Failure> {
        if !self.gates.has_gate(GatedStage::Takeover) {
            return Ok(());
        }
        let brokers = inspect_cluster(self.reader.zookeeper.connector.as_ref()).await?.alive_ids();
        self.gates.check(GatedStage::Takeover, brokers).await
    }

    async fn check_and_save(&self) -> Result<(), Failure> {
        let Some(data_dir) = &self.data_dir else { return Ok(()) };
        self.reader.prepare_takeover(&BTreeSet::new(), data_dir).await
    }
}

fn postpone(failure: Failure) -> Error {
    let codes = failure.list_codes();
    let codes = if codes.is_empty() { String::new() } else { format!(" ({})", codes.join(", ")) };
    Error::not_applied(ErrorKind::Unavailable, format!("{failure:#}{codes}"))
}
