//! An entry of a controller's audit log, and the name under which an operator appears in it.

use std::fs;

use serde::{Deserialize, Serialize};

use crate::ProgramBuild;
use crate::verdict::RollCall;

/// A step that an operator asked for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditEntry {
    /// When it was asked for, in milliseconds since 1970, by the controller's clock.
    pub at_ms: i64,
    /// Who asked, for example `root@ops1`.
    pub operator: String,
    /// What was asked for, including the findings that the operator accepted.
    pub command: String,
    /// The brokers that may be restarted.
    pub brokers: Vec<i32>,
    /// `done`, `permitted` for a restart, or what failed; `None` if the controller has not seen the end.
    pub result: Option<String>,
    /// The build that has written the entry. Release 0.1.0 has not recorded it.
    pub build: Option<ProgramBuild>,
    /// What the operator was shown of the clients. Only the command line writes such entries, for the report.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub roll_call: Option<RollCall>,
}

/// Who runs this process: `ZK2KRAFT_OPERATOR`, or else the user and the machine, for example `root@ops1`.
pub fn operator() -> String {
    let read_variable = |name| std::env::var(name).ok().filter(|value| !value.is_empty());
    read_variable("ZK2KRAFT_OPERATOR").unwrap_or_else(|| {
        let user = ["SUDO_USER", "USER", "LOGNAME"].into_iter().find_map(read_variable);
        let host = fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
        format!("{}@{}", user.as_deref().unwrap_or("unknown"), host.trim())
    })
}
