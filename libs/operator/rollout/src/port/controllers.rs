//! The port to the machines on which the controllers run: first ours, then Kafka's.

use std::collections::BTreeSet;
use std::time::Duration;

use async_trait::async_trait;
use control_protocol::{BrokerModes, HandOverOutcome, ProgramBuild, StatusReport};
use diagnostics::Failure;
use kafka_config::Properties;
use kafka_config::kraft_mode::KafkaRelease;
use metadata_core::id::NodeId;

/// Whose log a data directory has.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum DataDirState {
    /// There is no log.
    #[default]
    Absent,
    /// The log belongs to our controller.
    Ours,
    /// The log is from a migration that was rolled back.
    RolledBack,
    /// The log's controller has missed a rollback. Only a survey of the whole cluster can detect this.
    Outdated,
    /// Our controller has handed the directory over, and Kafka's controller has not been started yet.
    HandedOver,
    /// Kafka's controller was started on the directory, but is not running now.
    KafkaStopped,
    /// Kafka's controller was started on the directory, but has not seen a leader since.
    KafkaStarted,
    /// Kafka's controllers have taken over.
    KafkaInCharge,
}

impl DataDirState {
    /// Whether our controller has handed the directory over to Kafka's controller.
    pub fn is_handed_over(self) -> bool {
        matches!(self, Self::HandedOver | Self::KafkaStopped | Self::KafkaStarted | Self::KafkaInCharge)
    }
}

/// What a controller's machine shows. The default is a machine without anything of ours.
#[derive(Debug, Clone, Default)]
pub struct ControllerState {
    /// Whose log it has.
    pub data_dir: DataDirState,
    /// Whether our program is there. It is removed last.
    pub has_program: bool,
    /// The build of that program, if it can be run.
    pub build: Option<ProgramBuild>,
    /// Whether it still has the program and the files from before an update, which is therefore unfinished.
    pub has_kept_files: bool,
    /// Whether the files of our controller are still set aside in the data directory.
    pub has_files_set_aside: bool,
    /// Whether systemd has given up on our controller, or keeps restarting it without success.
    pub has_failed: bool,
    /// Whether our controller has a process that has not answered. It may be starting, or hang, or lead.
    pub is_silent: bool,
    /// The answer of our controller, if it runs.
    pub status: Option<Box<StatusReport>>,
}

/// Whether Kafka's features are raised.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FeatureState {
    /// Kafka 4 runs with the features of 3.9 or of an older release, so 3.9 can take its place.
    Reversible,
    /// `metadata.version` is still low, but there is no way back: the release is 3.9 itself, or another feature is raised.
    Unraised,
    /// `metadata.version` is that of the release, or of any Kafka 4. Raising it further belongs to a later upgrade.
    Raised,
}

impl FeatureState {
    /// Whether the cluster can go back to Kafka 3.9.
    pub fn has_way_back(self) -> bool {
        self == Self::Reversible
    }
}

/// How a machine's files differ from those that are derived from the operator's folder.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct OutdatedFiles {
    /// The paths of those that are missing or differ.
    pub paths: Vec<String>,
    /// Whether the machine has one of those already, other than the program.
    pub replaces_settings: bool,
    /// A sentence for each change of a setting that all servers must agree on, such as the controllers' addresses.
    pub quorum_changes: Vec<String>,
    /// The controller's settings on the machine; `None` if it has none yet.
    pub installed_settings: Option<Properties>,
    /// The controller's settings as derived from the operator's folder.
    pub new_settings: Properties,
    /// The settings with which brokers' files are converted, derived from the same folder; `None` if they are not known.
    pub settings_for_brokers: Option<Properties>,
}

/// The copy of the record of the migration on a controller's machine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecordCopy {
    /// The machine and the path, for messages.
    pub location: String,
    /// Tells this content of the file from any other.
    pub checksum: String,
    /// The record.
    pub json: Vec<u8>,
}

/// The controllers' machines. Every method fails if the machine can't be reached.
#[async_trait(?Send)]
pub trait ControllerServers {
    /// Each controller, with the name of its machine.
    fn list_controllers(&self) -> Vec<(NodeId, String)>;

    /// The command that shows our controller's log on its machine, if one is known.
    fn name_log_command(&self, id: NodeId) -> Option<String>;

    /// Looks at a machine, and changes nothing. Fails if the data directory belongs to another cluster or server, if
    /// the machine has a newer build, or if a file or the controller's answer can't be read.
    async fn read_state(&self, id: NodeId) -> Result<ControllerState, Failure>;

    /// Compares the program and the files with those that belong there.
    async fn find_outdated(&self, id: NodeId) -> Result<OutdatedFiles, Failure>;

    /// Writes the outdated files, and creates the user and the data directory. The controller must not run.
    async fn install(&self, id: NodeId, outdated: &OutdatedFiles) -> Result<(), Failure>;

    /// Keeps a copy of the program and the files, unless the machine has one already.
    async fn keep_files(&self, id: NodeId) -> Result<(), Failure>;

    /// Stops our controller, gives it the program and the files of that copy, and launches it.
    async fn restore_kept_files(&self, id: NodeId) -> Result<(), Failure>;

    /// Removes that copy.
    async fn discard_kept_files(&self, id: NodeId) -> Result<(), Failure>;

    /// Has our controller take the leadership, and fails unless these brokers work with it. It then resigns before any is fenced.
    async fn audition(&self, id: NodeId, brokers: &BTreeSet<NodeId>) -> Result<(), Failure>;

    /// Replaces only the program, and only if the new one can read the data directory.
    async fn replace_program(&self, id: NodeId) -> Result<(), Failure>;

    /// Saves on the machine what is needed to rebuild the operator's folder.
    async fn save_setup(&self, id: NodeId) -> Result<(), Failure>;

    /// Whether the machines can keep a copy of the record of the migration when our controllers are gone. If not, which is the
    /// default, the next three methods are not called.
    fn keeps_record_copies(&self) -> bool {
        false
    }

    /// Reads that copy; `None` only if the machine has none.
    async fn read_record_copy(&self, _id: NodeId) -> Result<Option<RecordCopy>, Failure> {
        Ok(None)
    }

    /// Writes that copy, if the machine still has the one that it `replaces`. Otherwise it returns `None`.
    async fn save_record_copy(
        &self,
        _id: NodeId,
        _json: &[u8],
        _replaces: Option<&RecordCopy>,
    ) -> Result<Option<RecordCopy>, Failure> {
        Ok(None)
    }

    /// Removes that copy.
    async fn remove_record_copy(&self, _id: NodeId) -> Result<(), Failure> {
        Ok(())
    }

    /// Launches our controller unless it is running, and enables it at boot.
    async fn start(&self, id: NodeId) -> Result<(), Failure>;

    /// Stops our controller if it is running, and disables it at boot.
    async fn stop(&self, id: NodeId) -> Result<(), Failure>;

    /// The end of our controller's output; empty if that is not known.
    async fn read_journal(&self, id: NodeId) -> Result<String, Failure>;

    /// The release of Kafka that will take over there.
    async fn read_release(&self, id: NodeId) -> Result<KafkaRelease, Failure>;

    /// Fails if Kafka's controller would not work there.
    async fn check_kafka(&self, id: NodeId) -> Result<(), Failure>;

    /// Sets up Kafka's controller for a cluster of this size, so that it starts as soon as our controller has handed
    /// the directory over, even after a reboot.
    async fn prepare_kafka(&self, id: NodeId, partitions: u64) -> Result<(), Failure>;

    /// Starts Kafka's controller as soon as our controller has handed the directory over, even if this process has
    /// ended by then. Returns whether that happened `within` this time.
    async fn start_kafka(&self, id: NodeId, within: Duration) -> Result<bool, Failure>;

    /// Starts Kafka's controller on an empty directory.
    async fn start_kafka_without_log(&self, id: NodeId) -> Result<(), Failure>;

    /// Hands over the directory of a stopped controller that has missed the hand-over. Fails as blocked until
    /// Kafka's controllers on the other machines have a leader.
    async fn hand_over_left_behind(&self, id: NodeId) -> Result<(), Failure>;

    /// Waits until Kafka's controllers have a leader, and every partition that had a leader before has one again.
    async fn confirm_hand_over(&self, id: NodeId) -> Result<HandOverOutcome, Failure>;

    /// The brokers, as the log of Kafka's controller has them. It needs our program and the files that were set aside.
    async fn read_brokers(&self, id: NodeId) -> Result<BrokerModes, Failure>;

    /// Asks Kafka's controllers for their features, from this machine. It does not need our program.
    async fn read_features(&self, id: NodeId) -> Result<FeatureState, Failure>;

    /// Raises Kafka's features through this controller, and returns once it shows those of `release`. It does not need our
    /// program.
    async fn raise_features(&self, id: NodeId, release: KafkaRelease) -> Result<(), Failure>;

    /// Repeats the last steps of a rollback, on the directory of a stopped controller. Returns what the operator should
    /// know.
    async fn complete_rollback(&self, id: NodeId) -> Result<Vec<String>, Failure>;

    /// Reads the record of who has asked this controller for what, as lines of JSON.
    async fn read_audit_log(&self, id: NodeId) -> Result<Vec<u8>, Failure>;

    /// Renders the report on the metadata log of that machine as HTML. `record` is the record of the migration, as JSON.
    async fn make_report(&self, id: NodeId, audit_log: &[u8], record: &[u8]) -> Result<String, Failure>;

    /// Removes all that Kafka's controller does not need. Refused unless the directory is Kafka's.
    async fn remove_beside_kafka(&self, id: NodeId) -> Result<(), Failure>;

    /// Removes everything, with the log. Refused if our controller runs, or the directory is Kafka's.
    async fn remove_everything(&self, id: NodeId) -> Result<(), Failure>;
}
