//! The codes of findings.

use serde::{Deserialize, Deserializer, Serialize, Serializer};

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
    ($($name:ident = $text:literal, $severity:ident, $meaning:literal;)+) => {
        /// The kind of a finding, with a stable name. The most harmful kinds sort first.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Code {
            $(#[doc = $meaning] $name),+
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

            /// What it means, in Markdown.
            pub fn meaning(self) -> &'static str {
                match self {
                    $(Self::$name => $meaning),+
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
    TopicIdMissing = "TOPIC_ID_MISSING", Blocker,
        "a replica without `partition.metadata`: a broker in KRaft mode would set its messages aside \
         (`NAME.ID-stray`) and begin without any";
    BrokerProtocol = "BROKER_PROTOCOL", Blocker,
        "`inter.broker.protocol.version` is below 2.8: replicas have no topic ids, **and a broker in KRaft mode would set their \
         messages aside**";
    MessageFormat = "MESSAGE_FORMAT", Blocker,
        "messages are written in a format before 0.11, without the leader epochs by which a new broker finds out where its replica differs";
    MigrationLeft = "MIGRATION_LEFT", Blocker,
        "`/migration` is left from an earlier migration. Controllers would assume that the copy is done, and \
         overwrite your metadata with their own";
    VendorFeature = "VENDOR_FEATURE", Blocker,
        "Confluent Server's tiered storage, placement constraints or observers, which Apache Kafka lacks: older \
         messages could not be read, or no broker could be restarted";
    SettingDiffers = "SETTING_DIFFERS", Blocker,
        "the controllers' file lacks a setting of the brokers that controllers act on, or has another value: for \
         example, new topics would get a single replica. The finding has the lines to add; see docs/reference/settings.md";
    SettingUnverified = "SETTING_UNVERIFIED", Blocker,
        "running brokers hide the value of a setting such as `super.users`, so the controllers can't compare it with \
         theirs. Name a copy of a broker's file in `zk2kraft.brokers.config`; see docs/reference/settings.md";
    AuthorizerMissing = "AUTHORIZER_MISSING", Blocker,
        "the cluster has access control entries, and the controllers' file does not say which authorizer enforces \
         them, so any client could do anything through a controller";
    BrokersDisagree = "BROKERS_DISAGREE", Blocker,
        "brokers have different values of a setting that controllers act on. Make them the same, or choose the \
         controllers' value and accept it by name; see docs/reference/settings.md";
    PluginNotLoaded = "PLUGIN_NOT_LOADED", Blocker,
        "brokers have a policy or a quota callback, which zk2kraft's controllers can't load. You may accept by name \
         that it lapses from the takeover until the hand-over; see docs/reference/settings.md";
    ConfigRenamed = "CONFIG_RENAMED", Blocker,
        "Kafka 4 ignores a limit for timestamps of a topic or broker, so restarted brokers would store messages that they now refuse, until the hand-over. Set the configs that replace it; see docs/guides/kafka-4.md";
    QuotaLapses = "QUOTA_LAPSES", Blocker,
        "a default quota in the file of a broker of Kafka 2.8, which later releases ignore. The finding has the command that keeps it";
    ZnodesOpen = "ZNODES_OPEN", Blocker,
        "only the brokers can change their znodes (`zookeeper.set.acl`), and the controllers' file lacks that \
         setting: SCRAM credentials and everything else created from then on would be open to every client of \
         ZooKeeper";
    ConnectionLimits = "CONNECTION_LIMITS", Blocker,
        "a broker keeps hosts out with a limit of 0 in `max.connections.per.ip` or its overrides, and they could \
         reach the cluster through a controller: add the lines that the finding names to the controllers' file, and \
         run it again, because brokers may have different lists. Or the brokers limit every address to fewer than \
         4,000 connections, which a controller may need for its clients: raise the limit for the controllers' \
         addresses, which needs no restart. Until the controllers' file names those addresses, any address with such \
         a limit passes";
    MigrationUnderWay = "MIGRATION_UNDER_WAY", Blocker,
        "a KRaft controller is already active in this cluster";
    BrokerAbsent = "BROKER_ABSENT", Blocker,
        "a broker has replicas and is not running: the migration would wait for it forever";
    DeletionStuck = "DELETION_STUCK", Blocker,
        "the brokers' controller can't finish deleting a topic, and only it knows which brokers still have replicas";
    Orphaned = "ORPHANED", Blocker,
        "a broker's registration, or the controller's role, belongs to no session, because it came with a backup or a \
         copy";
    RegistrationUnreadable = "REGISTRATION_UNREADABLE", Blocker,
        "a broker's registration can't be read, so its address is unknown";
    ZnodeUnreadable = "ZNODE_UNREADABLE", Blocker,
        "a znode that can't be copied as it is";
    AccessDenied = "ACCESS_DENIED", Blocker,
        "ZooKeeper's access lists would not let the controllers write, with the credentials that this command has";
    BrokerTooOld = "BROKER_TOO_OLD", Blocker,
        "the broker runs a release before 2.8, or one before 3.5 although it would need migration settings. The finding says what to do: see docs/guides/old-releases.md";
    AgentUnusable = "AGENT_UNUSABLE", Blocker,
        "beside brokers of Kafka 2.8 to 3.4 a broker in KRaft mode needs the Java agent, and can't be started with it: see docs/guides/old-releases.md";
    BrokerLogin = "BROKER_LOGIN", Blocker,
        "a listener has Kerberos, and the controllers' file lacks a keytab or the same rules (docs/guides/kerberos.md) for \
         it. Or brokers authenticate to each other with a mechanism that is not \
         Kafka's own. Or the controllers' file lacks the brokers' \
         `ssl.client.auth` or `principal.builder.class`";
    AuthorizerUnknown = "AUTHORIZER_UNKNOWN", Blocker,
        "a broker has an authorizer with rules of its own, for example Ranger's, and the controllers' file does not name \
         that class";
    PasswordInClear = "PASSWORD_IN_CLEAR", Blocker,
        "brokers would log in at the controllers with a password in clear text, although they send none to each other; \
         give that listener TLS, or accept it by name";
    AudienceUnverified = "AUDIENCE_UNVERIFIED", Blocker,
        "a listener verifies OAuth tokens, and expects no audience. Kafka 3 then refuses every token that names one, but \
         Kafka 4.4 can only accept them all";
    NamedUsersOnly = "NAMED_USERS_ONLY", Blocker,
        "an authorizer or a principal builder is not Kafka's own, so until the hand-over the controllers change metadata \
         only for the users that you name (docs/guides/plug-ins.md); accept that by name";
    BrokerUsersMissing = "BROKER_USERS_MISSING", Blocker,
        "with such a class, `zk2kraft.broker.users` must list the principals that the brokers use with each other";
    PluginTestFailed = "PLUGIN_TEST_FAILED", Blocker,
        "Kafka's controller does not start with such a class, or the class refuses the user of brokers and controllers";
    ControlPlaneListener = "CONTROL_PLANE_LISTENER", Blocker,
        "brokers with `control.plane.listener.name` look for the controller at that listener, and the controllers' file has no relay for it";
    ListenerMismatch = "LISTENER_MISMATCH", Blocker,
        "`listener.security.protocol.map` in the controllers' file has another protocol for a listener than the \
         brokers have, or none";
    ControllerListenerOpen = "CONTROLLER_LISTENER_OPEN", Blocker,
        "the controllers' own listener has no login, although the brokers ask for one, or keep hosts out. Or brokers authenticate \
         to each other, but `listener.security.protocol.map` in the controllers' file does not say how that listener, \
         `CONTROLLER`, is secured. If you give it another name, list both";
    FileMissing = "FILE_MISSING", Blocker,
        "a certificate or a keytab that the controllers need, and that only your own authority can issue; or one for the quorum that can't be used";
    BrokersSilent = "BROKERS_SILENT", Blocker,
        "no broker answers with the settings in `zk2kraft.toml` and its secrets, for example because the password there is wrong";
    QuorumOpen = "QUORUM_OPEN", Blocker,
        "brokers must log in at the controllers, but the controllers would connect to each other without TLS, so any \
         client that reaches that port could read the log with its secrets";
    ControllerNotSuperUser = "CONTROLLER_NOT_SUPER_USER", Blocker,
        "the user with which brokers and Kafka's controllers would log in at the controllers' listener is missing, or \
         is not among the `super.users`. The first broker that is restarted would exit, and Kafka's controllers could \
         elect no leader";
    ControllerListenerName = "CONTROLLER_LISTENER_NAME", Blocker,
        "the controllers' listener must be called `CONTROLLER`, or `KRAFT_CONTROLLER` if brokers have a listener of that \
         name. Brokers get that name, and with another they would not start once `kraft.version` is raised";
    ControllerCertificate = "CONTROLLER_CERTIFICATE", Blocker,
        "the certificate at the controllers' listener does not name the controller's host, so Kafka's controllers would \
         refuse each other after the hand-over";
    AnonymousSuperUser = "ANONYMOUS_SUPER_USER", Blocker,
        "the controllers have `User:ANONYMOUS` among their `super.users`, no copy of a broker's file shows that the \
         brokers have, and a listener admits clients without a login";
    RelayExposed = "RELAY_EXPOSED", Blocker,
        "the controllers would listen more widely than the brokers: beyond the loopback interface, at all addresses in place of one, \
         or at a public address in place of a private one. Or brokers bind a listener without a login to an address of its own, \
         and the controllers would serve it where they serve the others";
    RelayOpen = "RELAY_OPEN", Blocker,
        "the controllers would relay a listener without a login, although the brokers ask other clients for one, or admit only \
         listed hosts. Give that port the firewall that it has at the brokers, and name it in `zk2kraft.firewalled.listeners`";
    BrokersUnserved = "BROKERS_UNSERVED", Blocker,
        "brokers run, and the controller's file has no `listeners`, so they would be left without a controller";
    DescribeDenied = "DESCRIBE_DENIED", Blocker,
        "a broker does not show its settings to the controllers' user, which needs `DescribeConfigs` on the cluster";
    MetadataVersion = "METADATA_VERSION", Blocker,
        "the version with which the migration is to begin is too new for a broker's release, or too old for its \
         several log directories";
    NodeIdTaken = "NODE_ID_TAKEN", Blocker,
        "a controller would have the id of a broker";
    ReleaseUnfit = "RELEASE_UNFIT", Blocker,
        "the new release is Kafka 4.2.0, whose transactions hang beside older brokers, and stop `read_committed` consumers. Take 4.2.1 or later";
    OldClients = "OLD_CLIENTS", Blocker,
        "since the brokers started, clients have sent requests in versions that Kafka 4 refuses, so they would fail at each restarted broker. Accept it once you have upgraded them; see docs/guides/kafka-4.md";
    ClientUnsupported = "CLIENT_UNSUPPORTED", Blocker,
        "a client runs software that Kafka 4 was measured not to serve, with a login that its listener offers; see docs/reference/clients.md";
    ClientsUnknown = "CLIENTS_UNKNOWN", Blocker,
        "a broker's counts of requests can't be read, so it may have clients that Kafka 4 refuses; see docs/guides/kafka-4.md";
    ClientsRelayed = "CLIENTS_RELAYED", Blocker,
        "a broker can't or may not have the forwarding agent, so its clients would be sent to the controllers, where some fail; see docs/guides/forwarding-agent.md";
    TopicNameReserved = "TOPIC_NAME_RESERVED", Blocker,
        "a topic is called `__cluster_metadata`, as KRaft's own log is. Don't move or delete its directories: they have your messages";
    ClassMissing = "CLASS_MISSING", Blocker,
        "the file of a broker or a controller names a Java class that the new release can't load on its machine, so that server would not start";
    BrokerConfigRefused = "BROKER_CONFIG_REFUSED", Blocker,
        "the broker would not start in KRaft mode, because Kafka would refuse its configuration";
    TopicConfigRefused = "TOPIC_CONFIG_REFUSED", Blocker,
        "Kafka 4 brokers refuse to start with this topic config, for example `segment.bytes` below 1 MiB";
    LogDirectory = "LOG_DIRECTORY", Blocker,
        "a log directory with which a broker in KRaft mode refuses to start, or whose messages a restart would delete";
    MachineUnfit = "MACHINE_UNFIT", Blocker,
        "a machine can't be reached, or lacks the new release, a Java for it, a port, free space, or a known way to restart its broker";
    PortClosed = "PORT_CLOSED", Blocker,
        "a broker's machine can't connect to a controller's, or that can't connect to another, to a broker, or to any server of ZooKeeper";
    LaunchUncertain = "LAUNCH_UNCERTAIN", Blocker,
        "a command of a broker's service seems to need ZooKeeper, or to write the old file; or configuration management may take out lines that the broker needs";
    LaunchDiffers = "LAUNCH_DIFFERS", Blocker,
        "with the new release a broker lacks heap, an agent, a port or a log file that it had";
    OldLaunchFails = "OLD_LAUNCH_FAILS", Blocker,
        "only for a rollback: a broker's old release, Java or service no longer starts, or its own ZooKeeper address would not serve it";
    TooFewReplicas = "TOO_FEW_REPLICAS", Blocker,
        "a topic has a single replica, or `min.insync.replicas` requires all of them. While one of its brokers restarts, writes with `acks=all` fail, \
         and readers stop";
    FileChanged = "FILE_CHANGED", Blocker,
        "a broker runs with other settings than its file has, so its restart would change more than the release";
    DynamicProtocolMap = "DYNAMIC_PROTOCOL_MAP", Blocker,
        "a broker's dynamic `listener.security.protocol.map` lacks the controllers' listener, so it would ignore all \
         its dynamic configs in KRaft mode";
    MessagesLost = "MESSAGES_LOST", Blocker,
        "after a restart: a broker has lost messages of which it had the only in-sync replica, or may have";
    ListenerChanged = "LISTENER_CHANGED", Blocker,
        "after a restart: a broker's listener no longer answers as before";
    TransactionHangs = "TRANSACTION_HANGS", Blocker,
        "after a restart: a transaction in this topic does not end, so `read_committed` consumers get nothing after it";
    ClientsRefused = "CLIENTS_REFUSED", Blocker,
        "after a restart: brokers or controllers have refused a login, a version or a request, of a kind or to a client that the cluster did not refuse before";
    KafkaWillRefuse = "KAFKA_WILL_REFUSE", Blocker,
        "before the finalization: our controllers have allowed a request that Kafka 4 will refuse, such as a topic with a config that it has dropped, or a tool still writes to ZooKeeper";
    CoordinatorLoading = "COORDINATOR_LOADING", Blocker,
        "after a restart: a broker has not loaded its groups or transactions within ten minutes";
    ErrorFrequent = "ERROR_FREQUENT", Blocker,
        "after a restart: a broker keeps answering a request with an error, ten times as often as before";
    ClientNotServed = "CLIENT_NOT_SERVED", Blocker,
        "before the finalization: software that has used this cluster was not seen to work with the new release. It may be a job that runs rarely";
    GroupStalled = "GROUP_STALLED", Blocker,
        "before the finalization: a group has members and has stopped committing, or commits for only some of the partitions that have new messages";
    LogUnread = "LOG_UNREAD", Blocker,
        "before the finalization: a broker's log could not be read back to its start, so refused versions may have been missed";
    DirectoriesUnmarked = "DIRECTORIES_UNMARKED", Blocker,
        "before the finalization: a broker's log directories are not known to be marked, so its old file could start it in ZooKeeper mode, which would apply outdated retention settings to its messages. `migrate` marks them; accept this once you have done so yourself";
    GateClosed = "GATE_CLOSED", Blocker,
        "a program that embeds the controller does not allow this stage now, and says why";
    ReplicaOutOfSync = "REPLICA_OUT_OF_SYNC", Blocker,
        "only for a rollback: a broker's replicas are not in sync, so some partitions may pause while another broker restarts";
    BrokerLeftBehind = "BROKER_LEFT_BEHIND", Blocker,
        "for a rollback: a broker can't be returned, may have been restarted unnoticed, or may still have replicas of deleted topics. With `*`, \
         the controllers finalize without the brokers that are still on ZooKeeper, which is meant for rehearsals";
    NotGathered = "NOT_GATHERED", Blocker,
        "a step has not read something that its rules need, so they can't pass";
    BrokerListOpen = "BROKER_LIST_OPEN", Warning,
        "brokers ask for a login, but every client of ZooKeeper may register a broker, and so get at logins \
         (docs/guides/security.md), with or without the migration. Let only brokers and controllers reach ZooKeeper";
    RelayUntranslated = "RELAY_UNTRANSLATED", Warning,
        "brokers advertise other addresses to the clients of a listener than they use among themselves, for example those of \
         a load balancer, and the controllers don't";
    PartitionOffline = "PARTITION_OFFLINE", Warning,
        "these partitions have no leader, so clients can't read or write them. They are copied as they are";
    PartitionUnderReplicated = "PARTITION_UNDER_REPLICATED", Warning,
        "no broker can be restarted before all replicas are in sync";
    ReassignmentUnderWay = "REASSIGNMENT_UNDER_WAY", Warning,
        "no broker can be restarted before the reassignment is complete";
    ThrottleLeft = "THROTTLE_LEFT", Warning,
        "a replication throttle is left from a reassignment. It does no harm while replicas are in sync, but a restarted broker may never catch up";
    TransactionOpen = "TRANSACTION_OPEN", Warning,
        "a transaction in these partitions has been open for over a minute. If it hangs, `read_committed` consumers and compaction stop there, with or without the migration";
    ZookeeperTool = "ZOOKEEPER_TOOL", Warning,
        "Cruise Control, CMAK, Burrow or Strimzi's Topic Operator has a znode here, and may depend on this ZooKeeper";
    ReleaseFault = "RELEASE_FAULT", Warning,
        "the new release has a known fault that hits clusters which come from ZooKeeper";
    SessionChanges = "SESSION_CHANGES", Warning,
        "the controllers' `broker.session.timeout.ms` is the shortest time that a broker's restart takes with Kafka 4, and may be less than a broker can be silent now";
    LogDirectoryVolatile = "LOG_DIRECTORY_VOLATILE", Warning,
        "a reboot may empty a log directory, and in KRaft mode a broker does not start with an empty one";
    MonitoringChanges = "MONITORING_CHANGES", Warning,
        "the controller's metrics move from the brokers to the controllers, so your alerts need a change before the takeover";
    ControllersExposed = "CONTROLLERS_EXPOSED", Warning,
        "two controllers may share a node or a zone. Or controllers that are already in use are less protected than the brokers, \
         by address, by login or by a NetworkPolicy";
    ReporterMissing = "REPORTER_MISSING", Warning,
        "a dynamic `metric.reporters` lacks JmxReporter, which Kafka 4 no longer adds by itself";
    TopicsAutoCreated = "TOPICS_AUTO_CREATED", Warning,
        "brokers create topics automatically. In KRaft mode they answer with another error meanwhile, which consumers of kafkajs don't retry";
    OldConsumers = "OLD_CONSUMERS", Warning,
        "consumer groups that keep their offsets in ZooKeeper";
    NotCopied = "NOT_COPIED", Warning,
        "metadata that is left out of the copy, or copied differently";
    Unsupported = "UNSUPPORTED", Warning,
        "metadata that is copied as it is, and that Apache Kafka ignores or can't handle in KRaft mode: a config that \
         no release has, a topic name of more than 249 characters, a quota for a host name";
    StrayReplica = "STRAY_REPLICA", Warning,
        "a replica that is not in the metadata, or a whole topic: a broker in KRaft mode renames the directory to \
         `NAME.ID-stray`, and does not use it";
    SettingIgnored = "SETTING_IGNORED", Warning,
        "a limit for connections that Kafka's controllers support and zk2kraft's don't. The brokers still apply it, but from the takeover until the hand-over the controllers' own ports don't";
    BrokerIdGenerated = "BROKER_ID_GENERATED", Warning,
        "the file has no `broker.id`: ZooKeeper generated one, which KRaft does not do";
    BrokerNotAsked = "BROKER_NOT_ASKED", Warning,
        "a broker could not be asked for its settings, and the takeover will ask it: name its file with `--broker-config`, or \
         use `--broker-client-config`";
    LaunchChanges = "LAUNCH_CHANGES", Warning,
        "something about how a broker is started will change, and is not known to be harmless";
    ClockSkew = "CLOCK_SKEW", Warning,
        "a machine's clock is off by more than a minute, so certificates and Kerberos tickets may be refused there";
    NotChecked = "NOT_CHECKED", Warning,
        "a keytab or a certificate of the controllers could not be tested on this machine: each controller tests its \
         own when it starts. Or something could not be tested on another machine";
    ListenerUnreachable = "LISTENER_UNREACHABLE", Warning,
        "this machine can't connect to a broker's listener";
    OldRelease = "OLD_RELEASE", Note,
        "a broker runs Kafka 2.8 to 3.4, so it takes a Java agent: see docs/guides/old-releases.md";
    ClientsCounted = "CLIENTS_COUNTED", Note,
        "for how long the brokers have counted requests, without any that Kafka 4 refuses";
    OffsetsFormat = "OFFSETS_FORMAT", Note,
        "lag monitors that read `__consumer_offsets` get a new format";
    LoggingChanges = "LOGGING_CHANGES", Note,
        "the new release may not read all of a broker's file for Log4j 1";
    SecretReadable = "SECRET_READABLE", Note,
        "this password is encrypted in ZooKeeper, but not in KRaft's metadata log";
    TransactionsUnknown = "TRANSACTIONS_UNKNOWN", Note,
        "the offsets of some partitions could not be read, so a transaction may hang there unnoticed";
    ZookeeperShared = "ZOOKEEPER_SHARED", Note,
        "znodes that are not Kafka's: other applications use this ZooKeeper";
    ConfigGone = "CONFIG_GONE", Note,
        "a config of a topic or broker that Kafka 4 ignores. It also refuses requests that set it for a topic (docs/reference/what-changes.md)";
    SettingGone = "SETTING_GONE", Note,
        "a setting that brokers in KRaft mode, or of Kafka 4, no longer accept";
}

impl Code {
    /// The findings that an operator may accept, because only the operator can know that they do no harm. Each has the
    /// placeholder for the `THING` in `CODE:THING`.
    pub const ACCEPTABLE: [(Self, &'static str); 28] = [
        (Self::ConfigRenamed, "TOPIC"),
        (Self::QuotaLapses, "BROKER"),
        (Self::PasswordInClear, "LISTENER"),
        (Self::AudienceUnverified, "BROKER"),
        (Self::NamedUsersOnly, "CLASS"),
        (Self::OldClients, "REQUEST"),
        (Self::ClientUnsupported, "NAME-VERSION"),
        (Self::ClientsUnknown, "BROKER"),
        (Self::ClientsRelayed, "BROKER"),
        (Self::LaunchUncertain, "BROKER"),
        (Self::LaunchDiffers, "BROKER"),
        (Self::OldLaunchFails, "BROKER"),
        (Self::TooFewReplicas, "TOPIC"),
        (Self::FileChanged, "BROKER"),
        (Self::MessagesLost, "BROKER"),
        (Self::ListenerChanged, "BROKER"),
        (Self::TransactionHangs, "TOPIC"),
        (Self::ClientsRefused, "KIND@CLIENT"),
        (Self::KafkaWillRefuse, "REQUEST.REASON"),
        (Self::CoordinatorLoading, "BROKER"),
        (Self::ErrorFrequent, "REQUEST.ERROR"),
        (Self::ClientNotServed, "NAME-VERSION"),
        (Self::GroupStalled, "GROUP"),
        (Self::LogUnread, "BROKER"),
        (Self::DirectoriesUnmarked, "BROKER"),
        (Self::ReplicaOutOfSync, "BROKER"),
        (Self::BrokerLeftBehind, "BROKER"),
        (Self::BrokerNotAsked, "BROKER"),
    ];
}

impl<'de> Deserialize<'de> for Code {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let name = String::deserialize(deserializer)?;
        let code = Self::ALL.iter().find(|code| code.name() == name);
        code.copied().ok_or_else(|| serde::de::Error::custom(format!("there is no code {name}")))
    }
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
        let page = include_str!("../../../../docs/reference/cli/check.md");
        for code in Code::ALL {
            let row = format!("| `{}` | {} | {} |", code.name(), code.severity().name(), code.meaning());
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
