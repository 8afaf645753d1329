//! The input of the rules. A step gathers what the rules for its occasion read, and notes that in
//! [`ClusterFacts::gathered`].
//!
//! What could not be found out is a fact too, such as [`BrokerFacts::query_failures`], and has its own finding.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use diagnostics::{AcceptedFindings, MissingFact};
use kafka_common::KafkaPrincipal;
use kafka_config::cluster_settings::ClusterSettings;
use kafka_config::controller_config::BROKER_SESSION_DEFAULT;
use kafka_config::kraft_mode::{PluginClass, TargetRelease};
use kafka_config::{BrokerConfig, BrokerRelease, ProtocolVersion, SecurityProtocol};
use kafka_wire::client::{BrokerSettings, GroupMembers, ListedGroup, PartitionName, SettingsDenied};
use kafka_wire::error::ChannelError;
use kafka_wire::kerberos::KerberosService;
use metadata_core::brokers::BrokerPresence;
use metadata_core::id::{NodeId, Offset};
use metadata_core::image::MetadataImage;
use metadata_core::metadata_version::MetadataVersion;
use znodes::access_lists::AccessLists;
use znodes::import::{ImportProblem, ImportWarning};

use crate::{ClientCensus, ClientSoftware, FindingSubject};

/// Everything that is known of a cluster and its controllers.
#[derive(Debug, Clone, Default)]
pub struct ClusterFacts {
    /// The sources that were read. An empty field means "there is none" only if its source is listed here; otherwise it
    /// means "unknown".
    pub gathered: BTreeSet<FactSource>,
    /// The controllers, which need not run yet.
    pub controllers: ControllerFacts,
    /// What ZooKeeper shows beside the metadata.
    pub zookeeper: ZooKeeperFacts,
    /// The brokers.
    pub brokers: BrokerFacts,
    /// The metadata; `None` if it was not read, or can't be copied.
    pub image: Option<MetadataImage>,
    /// The brokers' log directories that were looked at, compared with the metadata.
    pub log_directories: LogDirectoryFacts,
    /// What the leaders' offsets show about transactions. Only `check` reads them.
    pub transactions: TransactionFacts,
    /// The machines of brokers and controllers; none without `zk2kraft.toml`.
    pub machines: Vec<MachineFacts>,
    /// Whether brokers and controllers run in pods. A pod has one address, so binding all addresses opens nothing more.
    pub is_in_pods: bool,
    /// `None` unless the brokers are to get the forwarding agent, or would if the operator allowed it. Without
    /// `zk2kraft.toml`, and in migration mode, they are not.
    pub forwarding: Option<ForwardingFacts>,
    /// The findings that the operator has accepted.
    pub accepted: AcceptedFindings,
}

/// What `zk2kraft.toml` says about the forwarding agent, and about the relays that take its place.
#[derive(Debug, Clone, Default)]
pub struct ForwardingFacts {
    /// Whether the operator forbids the agent.
    pub is_forbidden: bool,
    /// The `host:port` of each controller's relay, by the name of the brokers' listener.
    pub relay_addresses: BTreeMap<String, Vec<String>>,
}

/// Something that a step must read before a rule can pass.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum FactSource {
    /// The controllers' file.
    ControllerFile,
    /// The brokers' registrations.
    Registrations,
    /// The access lists of the znodes.
    ZnodeAccess,
    /// Whether there are access control entries.
    AccessControl,
    /// The topics that are being deleted.
    Deletions,
    /// The brokers' settings, from their answers or their files.
    Settings,
    /// The metadata, and the other znodes.
    Metadata,
    /// The machines of the servers.
    Machines,
    /// The folder of the release that the brokers will run.
    NewRelease,
    /// The requests that the brokers have counted.
    Requests,
}

impl FactSource {
    pub(crate) fn describe(self) -> &'static str {
        match self {
            Self::ControllerFile => "the controllers' file",
            Self::Registrations => "the brokers' registrations",
            Self::ZnodeAccess => "ZooKeeper's access lists",
            Self::AccessControl => "the access control entries",
            Self::Deletions => "the topics that are being deleted",
            Self::Settings => "the brokers' settings",
            Self::Metadata => "the metadata",
            Self::Machines => "the machine's service, plug-ins, free space and connections",
            Self::NewRelease => "the new release",
            Self::Requests => "the clients",
        }
    }
}

/// How the brokers get to KRaft mode.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum MigrationProcedure {
    /// They are taken over as they are, and restarted once.
    #[default]
    OneRestart,
    /// They get migration settings first.
    MigrationMode,
    /// The controllers serve no brokers.
    Unserved {
        /// Whether the operator has said that this is intended.
        is_accepted: bool,
    },
}

/// What the controllers' configuration file says. The default corresponds to an empty file.
#[derive(Debug, Clone)]
pub struct ControllerFacts {
    /// The controllers' node ids.
    pub ids: BTreeSet<NodeId>,
    /// How the brokers get to KRaft mode.
    pub procedure: MigrationProcedure,
    /// The metadata version with which the migration begins.
    pub metadata_version: MetadataVersion,
    /// The release that the brokers will run.
    pub target: TargetRelease,
    /// How long a broker in KRaft mode may be silent until it loses its partitions.
    pub broker_session: Duration,
    /// The name of the inter-broker listener at which brokers reach the controllers, in upper case. While it is `None`,
    /// each broker's own inter-broker listener is assumed.
    pub inter_broker_listener: Option<String>,
    /// The security protocol of each relay, by the name of the brokers' listener in upper case. While there are none,
    /// the rules for [`MigrationProcedure::OneRestart`] assume a relay for the inter-broker listener.
    pub relays: BTreeMap<String, SecurityProtocol>,
    /// The name of the controllers' own listener, in upper case.
    pub own_listener: String,
    /// The listeners for which the controllers have a keytab, by name in upper case.
    pub kerberos: BTreeMap<String, KerberosService>,
    /// The listeners whose keytab could not decrypt a ticket from the KDC, each with the reason.
    pub refused_keytabs: BTreeMap<String, String>,
    /// The hosts at which brokers find the controllers, each with its addresses. Empty if the hosts are not known yet.
    pub hosts: BTreeMap<String, Vec<IpAddr>>,
    /// The hosts that each relay binds, with their addresses, by the name of the brokers' listener in upper case. A
    /// host without addresses could not be resolved.
    pub relay_hosts: BTreeMap<String, BTreeMap<String, Vec<IpAddr>>>,
    /// The relays with address translation: they advertise other hosts than the inter-broker relay does, or a port that
    /// they don't bind.
    pub translated_relays: BTreeSet<String>,
    /// Whether the operator has accepted that the controllers serve only the users named in their file, because they
    /// can't run the brokers' custom authorizer or principal builder.
    pub accepts_named_users: bool,
    /// Whether the file names the users that the brokers log in as, which is needed with such a custom class.
    pub names_broker_users: bool,
    /// The listeners, in upper case, whose relays the operator has declared to be firewalled like the brokers' own
    /// ports.
    pub firewalled: BTreeSet<String>,
    /// The addresses at which the controllers listen for each other without TLS, unless the file explicitly asks for
    /// plaintext.
    pub unprotected_peer_addresses: BTreeSet<String>,
    /// The settings in the controllers' file that brokers have too.
    pub file: BrokerSettings,
    /// The settings in the controllers' copy of one broker's file. They supply the values that running brokers hide.
    /// Empty if there is no such copy.
    pub broker_file: ClusterSettings,
    /// Whether `User:ANONYMOUS` is a super user at the brokers, according to `broker_file`, or because the operator has
    /// accepted `super.users` by name.
    pub is_anonymous_super_user_at_brokers: bool,
    /// The super users of the controllers' authorizer; `None` if they have no authorizer.
    pub super_users: Option<BTreeSet<KafkaPrincipal>>,
    /// Whether the file has `authorizer.class.name`, perhaps without a value.
    pub names_authorizer: bool,
    /// The principal that Kafka's controllers will have when they connect to each other, or why there is none; `None`
    /// if that is not known.
    pub principal: Option<Result<KafkaPrincipal, MissingFact>>,
    /// A host in `controller.quorum.voters` that is missing from the certificate of the controllers' own listener,
    /// although Kafka will verify host names.
    pub uncertified_host: Option<String>,
    /// The files that the controllers need and that only the operator can supply, each with instructions.
    pub missing_files: BTreeMap<String, String>,
    /// What could not be tried on this machine, such as a keytab that is elsewhere: its name, and the reason.
    pub unchecked: BTreeMap<String, String>,
}

impl Default for ControllerFacts {
    fn default() -> Self {
        Self {
            ids: BTreeSet::new(),
            procedure: MigrationProcedure::default(),
            metadata_version: MetadataVersion::LATEST_PRODUCTION,
            target: TargetRelease::default(),
            broker_session: BROKER_SESSION_DEFAULT,
            inter_broker_listener: None,
            relays: BTreeMap::new(),
            own_listener: "CONTROLLER".to_owned(),
            kerberos: BTreeMap::new(),
            refused_keytabs: BTreeMap::new(),
            hosts: BTreeMap::new(),
            relay_hosts: BTreeMap::new(),
            translated_relays: BTreeSet::new(),
            accepts_named_users: false,
            names_broker_users: false,
            firewalled: BTreeSet::new(),
            is_anonymous_super_user_at_brokers: false,
            unprotected_peer_addresses: BTreeSet::new(),
            file: BrokerSettings::default(),
            broker_file: ClusterSettings::default(),
            super_users: None,
            names_authorizer: false,
            principal: None,
            uncertified_host: None,
            missing_files: BTreeMap::new(),
            unchecked: BTreeMap::new(),
        }
    }
}

impl ControllerFacts {
    /// The security protocol that the controllers use at the listener with this name.
    pub(crate) fn protocol_at(&self, listener: &str) -> SecurityProtocol {
        self.relays.get(listener).copied().or(self.file.protocol_of(listener)).unwrap_or(SecurityProtocol::PLAINTEXT)
    }
}

/// What ZooKeeper shows beside the metadata.
#[derive(Debug, Clone, Default)]
pub struct ZooKeeperFacts {
    /// Whether another migration is under way, or has left traces.
    pub traces: MigrationTraces,
    /// The children of `/brokers/ids` that are ephemeral, and so belong to a session. Kafka names them by broker id.
    pub alive: Vec<String>,
    /// The children of `/brokers/ids` that belong to no session.
    pub ownerless: Vec<String>,
    /// The brokers' registrations in `/brokers/ids`.
    pub registrations: BTreeMap<NodeId, BrokerPresence>,
    /// A summary of the access lists of the znodes.
    pub access_lists: AccessLists,
    /// An example of a resource that has Kafka ACLs; `None` if there are no ACLs.
    pub guarded_resource: Option<String>,
    /// The znodes that can't be copied, with the reasons.
    pub problems: Vec<ImportProblem>,
    /// What can't be copied exactly as it is.
    pub warnings: Vec<ImportWarning>,
    /// The topics that the brokers' controller has been deleting for unusually long; only checked before a
    /// takeover.
    pub stuck_deletions: BTreeSet<String>,
    /// For each topic in `stuck_deletions`, the brokers that have its replicas, as far as that was read.
    pub replicas_of_deletions: BTreeMap<String, BTreeSet<NodeId>>,
    /// Znodes that are not Kafka's, which means that other programs use this ZooKeeper.
    pub foreign_znodes: Vec<String>,
    /// The names of the znodes beside the cluster's chroot. They may belong to other clusters.
    pub beside_chroot: Vec<String>,
    /// Groups of consumers that keep their offsets in ZooKeeper.
    pub old_consumers: Vec<String>,
}

/// The holder of the controller role in ZooKeeper.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ControllerRoleHolder {
    /// A broker, as without a migration.
    Broker(NodeId),
    /// A KRaft controller, as during a migration.
    KRaft(NodeId),
    /// No controller runs: `/controller` names this id, but belongs to no session.
    Orphaned(NodeId),
}

/// The state of `/migration`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum MarkerState {
    /// It doesn't exist, or has no data, because the tool for ZooKeeper's access lists creates it like that
    /// (KAFKA-19480).
    #[default]
    None,
    /// A KRaft controller began a migration and copied nothing.
    Begun,
    /// The metadata was copied into a log, up to this offset.
    Copied(Offset),
    /// It can't be understood, for this reason.
    Unreadable(String),
}

/// Whether a migration of this cluster is under way, or has left traces.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct MigrationTraces {
    /// The holder of the controller role; `None` if there is none.
    pub role: Option<ControllerRoleHolder>,
    /// The trace of a migration, past or under way.
    pub marker: MarkerState,
}

/// The mode in which a broker runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BrokerMode {
    /// On ZooKeeper, without migration settings.
    ZooKeeper,
    /// On ZooKeeper, with migration settings.
    Migration,
    /// Without ZooKeeper.
    KRaft,
}

/// What is known of the brokers.
#[derive(Debug, Clone, Default)]
pub struct BrokerFacts {
    /// The brokers that run.
    pub running: BTreeSet<NodeId>,
    /// The mode of each broker, as far as the log or the broker itself shows it. A broker that is missing here is
    /// assumed to be in the mode that the [`MigrationProcedure`] begins with.
    pub modes: BTreeMap<NodeId, BrokerMode>,
    /// For each broker in ZooKeeper mode, the security protocol of each listener that it has registered.
    pub listeners: BTreeMap<NodeId, BTreeMap<String, SecurityProtocol>>,
    /// The settings of the brokers that have answered.
    pub settings: BTreeMap<NodeId, BrokerSettings>,
    /// The brokers that refuse to show their settings, with their error messages.
    pub denied: BTreeMap<NodeId, String>,
    /// The brokers that could not be asked, with the reason.
    pub query_failures: BTreeMap<NodeId, String>,
    /// Listeners that can't be connected to from here: the broker, the address, and the reason.
    pub unreachable: Vec<(NodeId, String, String)>,
    /// The release of each broker that has answered.
    pub releases: BTreeMap<NodeId, BrokerRelease>,
    /// The `inter.broker.protocol.version` of each broker that has answered.
    pub protocols: BTreeMap<NodeId, ProtocolVersion>,
    /// The dynamic `listener.security.protocol.map` of each broker that has one.
    pub dynamic_protocol_maps: BTreeMap<NodeId, String>,
    /// The clients that the brokers' agents have seen.
    pub census: ClientCensus,
    /// The brokers' configuration files, as far as they are known.
    pub files: Vec<BrokerFile>,
    /// The groups that each broker coordinates, if they were asked for.
    pub groups: BTreeMap<NodeId, Result<CoordinatedGroups, MissingFact>>,
}

/// What two readings of the leaders' offsets show about transactions.
#[derive(Debug, Clone, Default)]
pub struct TransactionFacts {
    /// The partitions in which an old transaction has stayed open, each with the offset at which it begins.
    pub stuck: BTreeMap<PartitionName, i64>,
    /// The leaders that did not answer, with the reason.
    pub unread_brokers: BTreeMap<NodeId, String>,
    /// The topics of partitions for which their leader gave no offsets.
    pub unread_topics: BTreeSet<Arc<str>>,
}

/// The groups of one coordinator, each with its members if it was described.
pub type CoordinatedGroups = Vec<(ListedGroup, Option<GroupMembers>)>;

/// A broker's configuration file.
#[derive(Debug, Clone)]
pub struct BrokerFile {
    /// What the operator calls it, usually its path.
    pub name: String,
    /// Its content.
    pub config: BrokerConfig,
}

impl BrokerFile {
    /// The subject of a finding about this file. If the file has a broker id, the finding is attributed to that broker.
    pub(crate) fn subject(&self) -> FindingSubject {
        match self.config.id() {
            Some(id) => FindingSubject::of_broker(id, &self.name),
            None => FindingSubject::File(self.name.clone()),
        }
    }
}

impl BrokerFacts {
    /// Records the listeners in these registrations.
    pub fn add_listeners(&mut self, registrations: &BTreeMap<NodeId, BrokerPresence>) {
        for (id, broker) in registrations {
            let known = broker
                .endpoints
                .iter()
                .filter_map(|(name, endpoint)| Some((name.clone(), endpoint.security_protocol.parse().ok()?)));
            self.listeners.insert(*id, known.collect());
        }
    }

    /// Records a broker's answer to the request for its settings, in the form that
    /// `kafka_wire::client::describe_broker` returns.
    pub fn add_answer(&mut self, id: NodeId, answer: Result<Result<BrokerSettings, SettingsDenied>, ChannelError>) {
        match answer {
            Ok(Ok(settings)) => {
                self.releases.extend(settings.release.map(|release| (id, release)));
                self.protocols.extend(settings.protocol().map(|protocol| (id, protocol)));
                self.settings.insert(id, settings);
            }
            Ok(Err(denial)) => {
                self.denied.insert(id, denial.to_string());
            }
            Err(reason) => {
                self.query_failures.insert(id, reason.to_string());
            }
        }
    }

    /// The oldest release among the brokers, if it is so old that brokers in KRaft mode need the agent beside it.
    pub fn old_release(&self) -> Option<BrokerRelease> {
        self.releases.values().min().copied().filter(|release| release.needs_agent())
    }

    /// The file of a broker, if it is known.
    pub(crate) fn file_of(&self, id: NodeId) -> Option<&BrokerConfig> {
        self.files.iter().map(|file| &file.config).find(|config| config.id() == Some(id))
    }

    /// The highest `min.insync.replicas` in the brokers' answers and files.
    pub fn min_in_sync(&self) -> Option<usize> {
        let in_files = self.files.iter().filter_map(|file| file.config.min_in_sync());
        self.settings.values().filter_map(BrokerSettings::min_in_sync).chain(in_files).max()
    }

    /// The settings of every broker that is known: from its answer if it has answered, and otherwise from its file.
    /// Each comes with a subject for findings, and with the broker's id if that is known.
    pub(crate) fn known_settings(&self) -> impl Iterator<Item = (FindingSubject, Option<NodeId>, BrokerSettings)> {
        let live = self.settings.iter().map(|(id, settings)| (FindingSubject::from(*id), Some(*id), settings.clone()));
        let others =
            self.files.iter().filter(|file| file.config.id().is_none_or(|id| !self.settings.contains_key(&id)));
        live.chain(others.map(|file| (file.subject(), file.config.id(), BrokerSettings::of(file.config.all()))))
    }
}

/// What the comparison of log directories with the metadata has shown.
#[derive(Debug, Clone, Default)]
pub struct LogDirectoryFacts {
    /// The brokers' files with a directory that can't be read, each with the reason.
    pub unreadable: Vec<(String, String)>,
    /// The reasons why a broker in KRaft mode would not start on these directories.
    pub problems: Vec<String>,
    /// Directories that no broker has used yet: what is missing, and how to add it.
    pub unprepared: Vec<(String, String)>,
    /// The paths of replicas that lack `partition.metadata`.
    pub without_topic_id: Vec<String>,
    /// The replicas that the metadata does not have, each with its broker and its path.
    pub strays: Vec<(NodeId, String)>,
    /// The topics of stray replicas that are missing from the metadata altogether.
    pub lost_topics: BTreeSet<String>,
}

impl LogDirectoryFacts {
    /// Whether the directories and the metadata disagree.
    pub fn has_differences(&self) -> bool {
        !self.problems.is_empty() || !self.without_topic_id.is_empty() || !self.strays.is_empty()
    }

    /// Keeps only the differences that the `second` comparison has found too. The directories and the metadata are read
    /// at different times, so a topic that is created or deleted in between looks like a difference.
    pub fn keep_confirmed(&mut self, second: &Self) {
        fn keep_common<T: Ord>(first: &mut Vec<T>, second: &[T]) {
            let second = BTreeSet::from_iter(second);
            first.retain(|entry| second.contains(entry));
        }
        keep_common(&mut self.problems, &second.problems);
        keep_common(&mut self.without_topic_id, &second.without_topic_id);
        keep_common(&mut self.strays, &second.strays);
        self.lost_topics = &self.lost_topics & &second.lost_topics;
    }
}

/// What the machine of a broker or a controller shows. A value is `None` only if one of the faults explains why.
#[derive(Debug, Clone, Default)]
pub struct MachineFacts {
    /// The machine's host name.
    pub host: String,
    /// The broker that these facts are about; `None` for a controller's machine.
    pub broker: Option<NodeId>,
    /// A lower bound for the difference between its clock and that of the operator's machine.
    pub clock_skew_seconds: Option<u64>,
    /// The free space where the metadata log will be.
    pub free_mib: Option<u64>,
    /// The version of Kafka in the new release's folder, for example `4.4.0`.
    pub release: Option<String>,
    /// The broker's request counts, or why they can't be read; `None` unless a broker runs there in ZooKeeper mode.
    pub requests: Option<Result<RequestCounts, MissingFact>>,
    /// Whether the forwarding agent would work in the broker, or why not; `None` if that was not tried.
    pub agent_trial: Option<Result<(), MissingFact>>,
    /// Whether a service would attach that agent again after the broker's restart, or what in the broker's unit prevents
    /// it; `None` where no such service is installed, as in a pod.
    pub agent_service: Option<Result<(), MissingFact>>,
    /// The memory that is available there.
    pub available_mib: Option<u64>,
    /// The Log4j 1 configuration file that the broker will keep using with the new release.
    pub logging_file: Option<String>,
    /// How its broker is monitored, and what to do so that the controllers are too.
    pub monitoring: Vec<MonitoringAdvice>,
    /// What will change for the server, as the lines of a diff. Brokers that are set up alike have the same lines.
    pub changes: Vec<String>,
    /// What was tried there, and has failed.
    pub faults: Vec<MachineFault>,
}

/// One way in which a broker is monitored.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct MonitoringAdvice {
    /// What was found, such as "a JMX port".
    pub found: String,
    /// What to do, each on one line.
    pub steps: Vec<String>,
}

/// The requests that a broker has answered since its start.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct RequestCounts {
    /// The broker's uptime.
    pub uptime: Duration,
    /// The counts, by Kafka's name of the request, such as `Produce`, and by its API version.
    pub by_version: BTreeMap<(String, i16), RequestCount>,
    /// The client software that has connected, each with its present number of connections.
    pub connections: BTreeMap<ClientSoftware, u64>,
}

/// The requests of one kind and version.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct RequestCount {
    /// How many there were.
    pub count: u64,
    /// Their number per second, as an average that decays by the factor e in 15 minutes. It is 0 for the first seconds.
    pub rate: f64,
    /// The names and versions of the clients' software, as far as the broker has recorded them: from Kafka 3.7 on, for
    /// old versions.
    pub software: BTreeSet<String>,
}

impl MachineFacts {
    /// A machine of which nothing is known yet.
    pub fn new(host: &str, broker: Option<NodeId>) -> Self {
        Self { host: host.to_owned(), broker, ..Self::default() }
    }

    /// Adds a fault.
    #[must_use]
    pub fn with(mut self, fault: MachineFault) -> Self {
        self.faults.push(fault);
        self
    }
}

/// Something that was tried on a machine, and has failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MachineFault {
    /// It can't be reached, or is not as `zk2kraft.toml` says.
    Unusable {
        /// What has failed.
        cause: String,
        /// What to do.
        remedy: String,
    },
    /// The machine does not run systemd, and the operator has configured no other commands to start and stop servers.
    NoSystemd,
    /// The new release is not there.
    NoRelease,
    /// A tool of the new release does not start; this is the end of its output.
    ReleaseDoesNotRun(String),
    /// Kafka's controller failed its smoke test with the custom authorizer or principal builder.
    PluginTestFailed {
        /// The user as which brokers and controllers log in there.
        user: String,
        /// The last error that it has logged.
        why: String,
    },
    /// The authorizer or principal builder loads in the new release, but fails with this Java error when it is used.
    PluginBroken(String),
    /// The file for KRaft mode can't be made, or the new release refuses it, for this reason.
    ConfigRefused(String),
    /// The new release can't load this class, with Java's error message.
    MissingClass(PluginClass, String),
    /// The broker needs the agent, and can't be started with it, for this reason.
    NoAgent(String),
    /// The broker's new launch might fail later, and only the operator can know.
    LaunchUncertain {
        /// What was found.
        cause: String,
        /// What to do.
        remedy: String,
    },
    /// The broker's new launch works, but differs from the old one.
    LaunchChanges {
        /// What differs.
        cause: String,
        /// What to do.
        remedy: String,
    },
    /// The new command line lacks this, such as "the agent jolokia.jar".
    LaunchLacks(String),
    /// The broker runs with another setting than its file has.
    ChangedFile(String),
    /// The broker would not start in KRaft mode on one of its log directories.
    LogDirectory {
        /// Which one, and why.
        cause: String,
        /// What to do.
        remedy: String,
    },
    /// A reboot may empty this log directory.
    VolatileDirectory(String),
    /// The controllers are less protected against a failure, or against other pods, than they should be.
    ControllersExposed {
        /// What was found.
        cause: String,
        /// What to do.
        remedy: String,
    },
    /// The machine can't connect to this `host:port`.
    ClosedPort(String),
    /// This could not be tried, with the reason.
    NotChecked(String),
}
