//! The codes of findings.

use serde::{Serialize, Serializer};

/// What a finding means for the migration.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    /// The migration can't begin, or would break something, until this is fixed.
    Blocker,
    /// The migration can go on, but this may surprise an operator or a client.
    Warning,
    /// Worth knowing.
    Note,
}

impl Severity {
    /// The name as it is printed.
    pub fn name(self) -> &'static str {
        match self {
            Self::Blocker => "blocker",
            Self::Warning => "warning",
            Self::Note => "note",
        }
    }
}

macro_rules! codes {
    ($($(#[$doc:meta])+ $name:ident = $text:literal, $severity:ident;)+) => {
        /// The kind of a finding, with a stable name. The order is that of their weight.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Code {
            $($(#[$doc])+ $name),+
        }

        impl Code {
            /// All codes.
            pub const ALL: &'static [Self] = &[$(Self::$name),+];

            /// The stable name.
            pub fn name(self) -> &'static str {
                match self {
                    $(Self::$name => $text),+
                }
            }

            /// How much such a finding matters.
            pub fn severity(self) -> Severity {
                match self {
                    $(Self::$name => Severity::$severity),+
                }
            }
        }
    };
}

// What hurts most comes first, because findings are shown in this order: losses of messages, metadata or protection,
// then what keeps the migration from going on, then what keeps a broker from starting.
codes! {
    /// A replica without `partition.metadata`: a broker in KRaft mode treats it as stray and sets it aside.
    TopicIdMissing = "TOPIC_ID_MISSING", Blocker;
    /// A broker's `inter.broker.protocol.version` is below 3.0.
    BrokerProtocol = "BROKER_PROTOCOL", Blocker;
    /// `/migration` is left over from an earlier migration.
    MigrationLeft = "MIGRATION_LEFT", Blocker;
    /// A feature of Confluent Server that Apache Kafka lacks, and that messages or availability depend on.
    VendorFeature = "VENDOR_FEATURE", Blocker;
    /// The controllers would act on other settings than the brokers have.
    SettingDiffers = "SETTING_DIFFERS", Blocker;
    /// Brokers have different values of a setting that controllers act on.
    BrokersDisagree = "BROKERS_DISAGREE", Blocker;
    /// Brokers have a policy or another Java class that only Kafka's controllers can load.
    PluginNotLoaded = "PLUGIN_NOT_LOADED", Blocker;
    /// The brokers' znodes are protected, and the controllers' would not be.
    ZnodesOpen = "ZNODES_OPEN", Blocker;
    /// A broker's limits for single addresses would not hold at the controllers, or would cut them off.
    ConnectionLimits = "CONNECTION_LIMITS", Blocker;
    /// Another migration is under way, or is done.
    MigrationUnderWay = "MIGRATION_UNDER_WAY", Blocker;
    /// A broker has replicas, but is not running.
    BrokerAbsent = "BROKER_ABSENT", Blocker;
    /// A broker's registration, or the controller role, that belongs to no session.
    Orphaned = "ORPHANED", Blocker;
    /// A broker's registration that can't be understood.
    RegistrationUnreadable = "REGISTRATION_UNREADABLE", Blocker;
    /// A znode that can't be copied.
    ZnodeUnreadable = "ZNODE_UNREADABLE", Blocker;
    /// ZooKeeper would not let the controllers write.
    AccessDenied = "ACCESS_DENIED", Blocker;
    /// A broker's release can't be taken over as it is.
    BrokerTooOld = "BROKER_TOO_OLD", Blocker;
    /// Brokers or clients authenticate in a way that the controllers can't follow, or would follow less strictly.
    BrokerLogin = "BROKER_LOGIN", Blocker;
    /// Brokers have an authorizer whose rules the controllers don't support.
    AuthorizerUnknown = "AUTHORIZER_UNKNOWN", Blocker;
    /// A broker looks for its controller at a listener of its own.
    ControlPlaneListener = "CONTROL_PLANE_LISTENER", Blocker;
    /// The controllers' configuration has another protocol for a listener than the brokers.
    ListenerMismatch = "LISTENER_MISMATCH", Blocker;
    /// Brokers authenticate to each other, and the controllers' own listener would let any client in.
    ControllerListenerOpen = "CONTROLLER_LISTENER_OPEN", Blocker;
    /// A broker does not let the controllers see its settings.
    DescribeDenied = "DESCRIBE_DENIED", Blocker;
    /// The metadata version with which the migration is to begin does not fit the brokers.
    MetadataVersion = "METADATA_VERSION", Blocker;
    /// A controller would have the id of a broker.
    NodeIdTaken = "NODE_ID_TAKEN", Blocker;
    /// Kafka would refuse a broker's configuration in KRaft mode.
    BrokerConfigRefused = "BROKER_CONFIG_REFUSED", Blocker;
    /// A topic config with which Kafka 4 brokers refuse to start.
    TopicConfigRefused = "TOPIC_CONFIG_REFUSED", Blocker;
    /// A log directory with which a broker in KRaft mode refuses to start.
    LogDirectory = "LOG_DIRECTORY", Blocker;
    /// Brokers ask for a login, but every client of ZooKeeper can register a broker of its own.
    BrokerListOpen = "BROKER_LIST_OPEN", Warning;
    /// Partitions without a leader.
    PartitionOffline = "PARTITION_OFFLINE", Warning;
    /// Partitions are under-replicated: brokers can't be restarted yet.
    PartitionUnderReplicated = "PARTITION_UNDER_REPLICATED", Warning;
    /// Partitions are being moved.
    ReassignmentUnderWay = "REASSIGNMENT_UNDER_WAY", Warning;
    /// Topics that clients can't write to while one of their brokers restarts.
    TooFewReplicas = "TOO_FEW_REPLICAS", Warning;
    /// Consumers that keep their offsets in ZooKeeper.
    OldConsumers = "OLD_CONSUMERS", Warning;
    /// Something is not copied, or is changed by the copy.
    NotCopied = "NOT_COPIED", Warning;
    /// Something is copied as it is, and Apache Kafka ignores it, or can't handle it in KRaft mode.
    Unsupported = "UNSUPPORTED", Warning;
    /// A replica that is not in the metadata: a broker in KRaft mode sets it aside.
    StrayReplica = "STRAY_REPLICA", Warning;
    /// Brokers hide the value of a setting, so it was not compared with the controllers'.
    SettingUnverified = "SETTING_UNVERIFIED", Warning;
    /// A setting that Kafka's controllers support and these don't.
    SettingIgnored = "SETTING_IGNORED", Warning;
    /// A broker's id was generated by ZooKeeper, and its configuration file does not contain it.
    BrokerIdGenerated = "BROKER_ID_GENERATED", Warning;
    /// A broker could not be asked for its settings.
    BrokerNotAsked = "BROKER_NOT_ASKED", Warning;
    /// A broker can't be reached from here.
    ListenerUnreachable = "LISTENER_UNREACHABLE", Warning;
    /// A password in a dynamic config, which the metadata log stores in clear text.
    SecretReadable = "SECRET_READABLE", Note;
    /// Applications other than Kafka use this ZooKeeper.
    ZookeeperShared = "ZOOKEEPER_SHARED", Note;
    /// A config in the metadata that Kafka 4 no longer has.
    ConfigGone = "CONFIG_GONE", Note;
    /// A setting in a broker's file that KRaft or Kafka 4 no longer supports.
    SettingGone = "SETTING_GONE", Note;
}

impl Serialize for Code {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn blockers_weigh_more_than_warnings_and_these_more_than_notes() {
        assert!(Code::ALL.is_sorted_by_key(|code| code.severity()));
    }

    #[test]
    fn every_code_is_explained() {
        let page = include_str!("../../../docs/cli/preflight.md");
        for code in Code::ALL {
            let row = format!("| `{}` | {} |", code.name(), code.severity().name());
            assert!(page.contains(&row), "{row}");
        }
        assert_eq!(
            page.matches("| blocker |").count()
                + page.matches("| warning |").count()
                + page.matches("| note |").count(),
            Code::ALL.len()
        );
    }
}
