//! The check and the backup before a takeover, and what the controller accepts in every request.

use std::path::PathBuf;

use diagnostics::{AcceptedFindings, Failure};

use super::Controller;
use crate::cluster_check::{CheckedCluster, backup};
use crate::standing_acceptances::add_standing;

impl Controller {
    /// Applies every rule that needs no machine, as [`Self::take_over`] does. `accepted` is added to [`Self::accepted`].
    /// Any controller of the quorum can do this. It writes nothing, so it may be cancelled at any time.
    ///
    /// # Errors
    /// ZooKeeper can't be read. A blocker is a finding, and not an error.
    pub async fn check(&self, accepted: &AcceptedFindings) -> Result<CheckedCluster, Failure> {
        self.reader.check(accepted).await
    }

    /// Saves ZooKeeper's metadata in the folder `backups` of the data directory, which keeps the three newest, and returns
    /// the file. Only its owner can read it, because it contains credentials. If this is cancelled, the file is complete
    /// or absent.
    ///
    /// # Errors
    /// ZooKeeper can't be read, or the file can't be written.
    pub async fn save_backup(&self) -> Result<PathBuf, Failure> {
        backup::save(&self.reader.zookeeper, &self.data_dir.path).await
    }

    /// The acceptances of `zk2kraft.accept` in the file, and of [`crate::RunOptions::accepted`]. They are added to those
    /// of every request, except for `MESSAGES_LOST`, `LISTENER_CHANGED` and `BROKER_LEFT_BEHIND`. These settle one
    /// incident, so a request must name them itself.
    pub fn accepted(&self) -> &AcceptedFindings {
        self.reader.accepted()
    }

    /// The acceptances that apply to a request with these.
    pub fn add_accepted(&self, requested: &AcceptedFindings) -> AcceptedFindings {
        add_standing(requested, self.accepted())
    }
}
