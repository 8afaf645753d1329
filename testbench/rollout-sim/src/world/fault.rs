//! What a machine itself reports when it needs repair.

use std::fmt;

use diagnostics::Failure;

use super::{BROKER_IDS, CONTROLLER_IDS, name_host};

/// A fault of the machine of the server with this id. zk2kraft knows it only as the error of a port, which it must pass
/// on to the operator.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum MachineFault {
    Unreachable(i32),
    DiskFull(i32),
    DropInLost(i32),
}

impl MachineFault {
    /// The faults whose errors a failure of zk2kraft has passed on.
    pub(crate) fn list_quoted_in(failure: &Failure) -> Vec<Self> {
        let mut all = Vec::from(CONTROLLER_IDS.map(Self::Unreachable));
        for id in BROKER_IDS {
            all.extend([Self::Unreachable(id), Self::DiskFull(id), Self::DropInLost(id)]);
        }
        let shown = format!("{failure:#}");
        all.retain(|fault| shown.contains(&fault.to_string()));
        all
    }
}

impl fmt::Display for MachineFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Unreachable(id) => write!(f, "{} can't be reached", name_host(id)),
            Self::DiskFull(id) => write!(f, "{} has no space left", name_host(id)),
            Self::DropInLost(id) => write!(f, "the drop-in on {} is gone", name_host(id)),
        }
    }
}
