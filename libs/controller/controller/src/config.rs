//! A controller's file.

use std::fmt;
use std::path::{Path, PathBuf};

use controller_engine::explain_unusable_file;
use kafka_config::{Properties, controller_config};

use crate::Failure;

/// The settings of one controller. `docs/reference/cli/controller.md` describes the keys.
#[derive(Clone)]
pub struct ControllerConfig {
    pub(crate) settings: controller_config::ControllerConfig,
    pub(crate) file: Option<PathBuf>,
}

impl ControllerConfig {
    /// Reads a file.
    ///
    /// # Errors
    /// It can't be read, or its settings are incomplete or contradict each other.
    pub fn read(file: &Path) -> Result<Self, Failure> {
        let settings = controller_config::ControllerConfig::read(file);
        let settings = settings.map_err(|error| Failure::of(explain_unusable_file(Some(file), error)))?;
        Ok(Self { settings, file: Some(file.to_owned()) })
    }

    /// Interprets the text of such a file.
    ///
    /// # Errors
    /// As [`Self::read`].
    pub fn parse(text: &str) -> Result<Self, Failure> {
        let settings = Properties::parse(text).and_then(controller_config::ControllerConfig::of);
        let settings = settings.map_err(|error| Failure::of(explain_unusable_file(None, error)))?;
        Ok(Self { settings, file: None })
    }

    /// Its `node.id`.
    pub fn node_id(&self) -> crate::NodeId {
        self.settings.node_id
    }

    /// Its data directory.
    pub fn data_dir(&self) -> &Path {
        &self.settings.data_dir
    }
}

/// Leaves out the other settings, because they may contain passwords.
impl fmt::Debug for ControllerConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut fields = f.debug_struct("ControllerConfig");
        fields.field("node_id", &self.node_id()).field("data_dir", &self.data_dir()).finish_non_exhaustive()
    }
}
