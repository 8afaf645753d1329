//! Stable names for messages, so that programs need not read their wording.

use std::fmt;

macro_rules! codes {
    ($($name:ident = $text:literal;)+) => {
        /// The name of a refusal, a warning or an event that is not a finding of `check`.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        #[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
        #[expect(missing_docs, reason = "docs/reference/codes.md explains each")]
        pub enum MessageCode {
            $(#[cfg_attr(feature = "serde", serde(rename = $text))] $name),+
        }

        impl MessageCode {
            /// All of them.
            pub const ALL: &'static [Self] = &[$(Self::$name),+];

            /// How it is printed.
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$name => $text),+
                }
            }
        }
    };
}

codes! {
    OtherCluster = "OTHER_CLUSTER";
    ControllerDown = "CONTROLLER_DOWN";
    AnswerUnreadable = "ANSWER_UNREADABLE";
    ProgramTooOld = "PROGRAM_TOO_OLD";
    ControllerOutdated = "CONTROLLER_OUTDATED";
    UpdateUnfinished = "UPDATE_UNFINISHED";
    UpdateUndone = "UPDATE_UNDONE";
    UpdateFailed = "UPDATE_FAILED";
    ZookeeperRestored = "ZOOKEEPER_RESTORED";
    TopicCreationBlocked = "TOPIC_CREATION_BLOCKED";
    RestartMustWait = "RESTART_MUST_WAIT";
    ReplicationThrottled = "REPLICATION_THROTTLED";
    RestartUnseen = "RESTART_UNSEEN";
    BrokerOutOfOrder = "BROKER_OUT_OF_ORDER";
    BrokerUnfit = "BROKER_UNFIT";
    BrokerHasReplicas = "BROKER_HAS_REPLICAS";
    BrokerAlive = "BROKER_ALIVE";
    BrokerUnnamed = "BROKER_UNNAMED";
    EditIgnored = "EDIT_IGNORED";
    StartRefused = "START_REFUSED";
    ManifestsMixed = "MANIFESTS_MIXED";
    SourceUnknown = "SOURCE_UNKNOWN";
    SourceOutdated = "SOURCE_OUTDATED";
    BrokerInKraftMode = "BROKER_IN_KRAFT_MODE";
    DeletedReplicaKept = "DELETED_REPLICA_KEPT";
    RoleNotReturned = "ROLE_NOT_RETURNED";
    MetadataLogUsed = "METADATA_LOG_USED";
    MigrationUnrecorded = "MIGRATION_UNRECORDED";
    AdminClientsMayFail = "ADMIN_CLIENTS_MAY_FAIL";
    MetadataNotCopied = "METADATA_NOT_COPIED";
    TopicIdsUncompared = "TOPIC_IDS_UNCOMPARED";
    MetadataLogOutdated = "METADATA_LOG_OUTDATED";
    AgentMissing = "AGENT_MISSING";
    RegistrationRefused = "REGISTRATION_REFUSED";
    PartitionDisputed = "PARTITION_DISPUTED";
    TopicDisputed = "TOPIC_DISPUTED";
    ConfigsRestored = "CONFIGS_RESTORED";
    RequestIgnored = "REQUEST_IGNORED";
    LoginFailed = "LOGIN_FAILED";
    LoginReplayed = "LOGIN_REPLAYED";
    TicketExpired = "TICKET_EXPIRED";
    PeerRefused = "PEER_REFUSED";
    Question = "QUESTION";
    Waiting = "WAITING";
    InstallingController = "INSTALLING_CONTROLLER";
    TakingOver = "TAKING_OVER";
    BrokersChecked = "BROKERS_CHECKED";
    RestartBegun = "RESTART_BEGUN";
    BrokerBack = "BROKER_BACK";
    RestartJudged = "RESTART_JUDGED";
    FinalizationChecked = "FINALIZATION_CHECKED";
    HandingOver = "HANDING_OVER";
    HandedOver = "HANDED_OVER";
    ReportWritten = "REPORT_WRITTEN";
}

impl MessageCode {
    /// The code for one thing, such as a broker's id, as `CODE:THING`.
    pub fn about(self, thing: impl fmt::Display) -> String {
        format!("{self}:{thing}")
    }
}

impl fmt::Display for MessageCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
