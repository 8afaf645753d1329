//! What a program does about a failure, and the codes that say what kind of failure it is.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::ExitStatus;

/// What a program that runs unattended should do about a failure.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Recovery {
    /// It usually passes by itself: repeat the call after a pause.
    Wait,
    /// A person has to fix or accept something. Afterwards the same call can succeed.
    AskOperator,
    /// The same call will never succeed with this controller, file or directory.
    GiveUp,
}

macro_rules! failure_codes {
    ($($name:ident = $text:literal, $recovery:ident, $meaning:literal;)+) => {
        /// The kind of a failure that is not a finding, with a stable name.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum FailureCode {
            $(#[doc = $meaning] $name),+
        }

        impl FailureCode {
            /// All codes.
            pub const ALL: &'static [Self] = &[$(Self::$name),+];

            /// The stable name.
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$name => $text),+
                }
            }

            /// What it means, in Markdown.
            pub fn meaning(self) -> &'static str {
                match self {
                    $(Self::$name => $meaning),+
                }
            }

            /// What to do about it, unless the failure says otherwise.
            pub fn recovery(self) -> Recovery {
                match self {
                    $(Self::$name => Recovery::$recovery),+
                }
            }
        }
    };
}

failure_codes! {
    NotLeader = "NOT_LEADER", Wait,
        "another controller leads, or this one has lost the leadership during the call";
    NoQuorum = "NO_QUORUM", Wait,
        "no controller leads, usually because a majority of them is not running";
    TooEarly = "TOO_EARLY", Wait,
        "the migration has not got far enough for this step";
    DirectoryInUse = "DIRECTORY_IN_USE", Wait,
        "another controller holds the data directory";
    PortInUse = "PORT_IN_USE", Wait,
        "another socket listens at an address in the controller's file";
    ControllerBusy = "CONTROLLER_BUSY", Wait,
        "the control socket has too many clients";
    ZookeeperUnreachable = "ZOOKEEPER_UNREACHABLE", Wait,
        "ZooKeeper does not answer";
    StoreUnavailable = "STORE_UNAVAILABLE", Wait,
        "a store or the log can't be used at the moment, and nothing was written";
    StoreConflict = "STORE_CONFLICT", Wait,
        "a store or the log was not in the expected state, and nothing was written";
    OutcomeUnknown = "OUTCOME_UNKNOWN", Wait,
        "the answer to a write did not come, so it may have happened: read the status before you repeat the call";
    CredentialsRefused = "CREDENTIALS_REFUSED", AskOperator,
        "ZooKeeper or another store refuses the controller's credentials";
    ZkGoverned = "ZK_GOVERNED", AskOperator,
        "another controller has been active in ZooKeeper since this log was last written to it";
    DirectoryUnusable = "DIRECTORY_UNUSABLE", AskOperator,
        "the data directory can't be read or written, for example because its disk is full";
    ControllerStopped = "CONTROLLER_STOPPED", GiveUp,
        "this controller was stopped, or its log has failed. A call that was under way may have taken effect. A new controller in the \
         same directory goes on where this one was";
    NoMigration = "NO_MIGRATION", GiveUp,
        "the call needs a migration that is under way, but it is finalized, or the cluster never had a ZooKeeper";
    ConfigInvalid = "CONFIG_INVALID", GiveUp,
        "a file or an option can't be used as it is";
    ClusterIdMissing = "CLUSTER_ID_MISSING", GiveUp,
        "the data directory is empty, and there is neither a `zookeeper.connect` nor the id of a new cluster";
    ZookeeperNeeded = "ZOOKEEPER_NEEDED", GiveUp,
        "the file has no `zookeeper.connect`, and the log is in the middle of a migration";
    DirectoryForeign = "DIRECTORY_FOREIGN", GiveUp,
        "the data directory belongs to another cluster or node, or contains other files";
    DirectoryHandedOver = "DIRECTORY_HANDED_OVER", GiveUp,
        "the data directory belongs to Apache Kafka's controller now";
    DirectoryRolledBack = "DIRECTORY_ROLLED_BACK", GiveUp,
        "the migration in the data directory was rolled back, or its rollback has begun";
    StoreRefused = "STORE_REFUSED", GiveUp,
        "a store or the log refuses the request, because it breaks a rule";
    StoreUnsupported = "STORE_UNSUPPORTED", GiveUp,
        "a store or the log does not support the request, or a newer release has written its data";
    Failed = "FAILED", AskOperator,
        "any other failure with exit code 1";
    WrongUsage = "WRONG_USAGE", GiveUp,
        "any other with exit code 2: nothing was tried";
    Blocked = "BLOCKED", AskOperator,
        "any other with exit code 3: it must not be done now";
    Divergent = "DIVERGENT", AskOperator,
        "any other with exit code 4: ZooKeeper and the log differ";
    Damaged = "DAMAGED", GiveUp,
        "any other with exit code 5: data is damaged, or an invariant is broken";
    AwaitsOperator = "AWAITS_OPERATOR", AskOperator,
        "any other with exit code 6: the next step is the operator's";
}

impl From<ExitStatus> for FailureCode {
    /// The code of a failure about which only its exit status is known.
    fn from(exit: ExitStatus) -> Self {
        match exit {
            ExitStatus::Done | ExitStatus::Failed => Self::Failed,
            ExitStatus::Usage => Self::WrongUsage,
            ExitStatus::Blocked => Self::Blocked,
            ExitStatus::Divergent => Self::Divergent,
            ExitStatus::Damaged => Self::Damaged,
            ExitStatus::AwaitsOperator => Self::AwaitsOperator,
        }
    }
}

impl fmt::Display for FailureCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Code;

    #[test]
    fn every_code_is_explained_and_none_is_also_a_finding() {
        let page = include_str!("../../../../docs/reference/codes.md");
        for code in FailureCode::ALL {
            let recovery = match code.recovery() {
                Recovery::Wait => "wait",
                Recovery::AskOperator => "ask",
                Recovery::GiveUp => "give up",
            };
            let row = format!("| `{code}` | {recovery} | {} |", code.meaning());
            assert!(page.contains(&row), "{row}");
            assert_eq!(page.matches(&format!("| `{code}` |")).count(), 1, "{code}");
            assert!(Code::ALL.iter().all(|finding| finding.name() != code.name()), "{code}");
        }
    }
}
