//! Whether a controller with this configuration fits the cluster, checked before it opens a listener among the brokers
//! or writes a znode. `preflight` reports the same findings in the same words.
//!
//! Every znode has its own access list, and a cluster with a million partitions has over two million of them. So a
//! controller checks only the containers at its start, and `EveryList` reads the rest on the leader, before ZooKeeper
//! is claimed.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use broker_service::channel::{ControllerSettings, Objection, Unfit, contradicted};
use kafka_config::SecurityProtocol;
use metadata_core::brokers::{BrokerIds as _, BrokerPresence};
use metadata_core::error::{Error, ErrorKind, Result as StoreResult};
use metadata_core::id::{KRaftLeaderEpoch, NodeId};
use metadata_core::image::MetadataImage;
use metadata_core::log::MetadataLog;
use migration::gate::LogPhase;
use store_zk::ZkBrokerIds;
use store_zk::access_lists::AccessLists;
use store_zk::client::ZkConnector;
use store_zk::client::config::ZkSettings;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::failure::{Failure, blocking, unread};
use crate::finding::{Code, Finding, Thing, refuse};

/// The head of the refusal.
const NOT_FIT: &str = "this controller's configuration does not fit the cluster";

/// How long a check waits for the lists, which is enough for a small cluster. For a larger one the caller tries again,
/// so that `status` shows what it waits for.
const LISTS_WITHIN: Duration = Duration::from_secs(3);

/// Finds brokers whose registration has another security protocol for a listener than the controllers' configuration.
/// `registered` has the id of each broker, its listeners and their protocols.
pub fn listeners(
    registered: impl IntoIterator<Item = (NodeId, String, SecurityProtocol)>,
    controllers: &BTreeMap<String, SecurityProtocol>,
) -> Vec<Finding> {
    let contradictions = registered.into_iter().filter_map(|(id, listener, theirs)| {
        let (cause, remedy) = contradicted(&listener, *controllers.get(&listener)?, theirs)?;
        Some(Finding::new(Code::ListenerMismatch, id, cause, remedy))
    });
    contradictions.collect()
}

/// The listeners in `/brokers/ids`, for [`listeners`].
pub fn registered(
    brokers: &BTreeMap<NodeId, BrokerPresence>,
) -> impl Iterator<Item = (NodeId, String, SecurityProtocol)> {
    let all = brokers.iter().flat_map(|(id, broker)| broker.endpoints.iter().map(move |(name, it)| (id, name, it)));
    all.filter_map(|(id, name, it)| Some((*id, name.clone(), it.security_protocol.parse().ok()?)))
}

/// Finds access lists in ZooKeeper that lock the controllers out, or that the controllers' own znodes would lack.
/// `secure_acls` is their `zookeeper.set.acl`.
pub fn lists(lists: &AccessLists, secure_acls: bool) -> Vec<Finding> {
    let locked = lists.locked.iter().map(|(who, znodes)| {
        let cause = match who.is_empty() {
            true => "no client may write there".to_owned(),
            false => format!(
                "only {who} may write there, and this configuration authenticates as another user, or not at all"
            ),
        };
        let remedy = "give the controllers the brokers' user for ZooKeeper (zookeeper.auth.sasl.file); if the brokers \
                      use Kerberos, see docs/kerberos.md";
        Finding::new(Code::AccessDenied, Thing::Znode(znodes.to_string()), cause, remedy)
    });
    let owned = lists.owned.iter().filter(|_| !secure_acls).map(|znodes| {
        let cause = "only the brokers' user may write there, and what the controllers create would be open to every \
                     client of ZooKeeper";
        let remedy = "set zookeeper.set.acl=true in the controllers' configuration file, as the brokers have it";
        Finding::new(Code::ZnodesOpen, Thing::Znode(znodes.to_string()), cause, remedy)
    });
    locked.chain(owned).collect()
}

/// Warns if the brokers' logins are worth no more than the way to ZooKeeper (`docs/threat-model.md`).
pub fn open_broker_list(lists: &AccessLists, brokers: &BTreeMap<NodeId, BrokerPresence>) -> Option<Finding> {
    (lists.anyone_may_register && registered(brokers).any(|(_, _, protocol)| protocol.sasl)).then(|| {
        let cause = "brokers ask for a login, but every client of ZooKeeper may register a broker. The controllers would log in \
                     there, as Kafka's controller does, and believe what it says about their clients' logins";
        let remedy = "let only brokers and controllers reach ZooKeeper's port, for example with a firewall";
        Finding::new(Code::BrokerListOpen, Thing::Znode("/brokers/ids".to_owned()), cause, remedy)
    })
}

/// The finding for an objection to a broker's settings.
pub fn objection_finding(broker: impl Into<Thing>, Objection { unfit, cause, remedy }: Objection) -> Finding {
    let code = match unfit {
        Unfit::Undescribed => Code::DescribeDenied,
        Unfit::ProtocolTooOld => Code::BrokerProtocol,
        Unfit::ControlPlaneListener => Code::ControlPlaneListener,
        Unfit::OtherListener | Unfit::OtherProtocol => Code::ListenerMismatch,
        Unfit::CertificatesAlone | Unfit::CertificatesBesideSasl | Unfit::LoginUnknown | Unfit::OtherKerberos => {
            Code::BrokerLogin
        }
        Unfit::AuthorizerUnknown => Code::AuthorizerUnknown,
        Unfit::ZnodesOpen => Code::ZnodesOpen,
        Unfit::BansNotShared | Unfit::FewConnections => Code::ConnectionLimits,
        Unfit::TieredStorage => Code::VendorFeature,
    };
    Finding::new(code, broker, cause, remedy)
}

/// Finds listeners that could not open their clients' Kerberos tickets. A controller that does not lead gets its first
/// ticket at a failover, when it is too late to find that out.
async fn tickets(agreed: &ControllerSettings) -> Result<Vec<Finding>, Failure> {
    let mut found = Vec::new();
    let is_ours = |name: &String| *name == agreed.own_listener || agreed.listeners.contains_key(name);
    for (name, service) in agreed.kerberos.clone().into_iter().filter(|(name, _)| is_ours(name)) {
        match blocking("the KDC was not asked", move || Ok(service.try_own_ticket())).await? {
            Ok(Ok(())) => {}
            Ok(Err(why)) => {
                let cause = format!("the Kerberos tickets of its clients would be refused: {why}");
                let remedy = "enable AES for the principal (in Active Directory: msDS-SupportedEncryptionTypes), and \
                              export its keytab again";
                found.push(Finding::new(Code::BrokerLogin, Thing::Other(format!("listener {name}")), cause, remedy));
            }
            Err(why) => tracing::warn!("the keytab of listener {name} was not tried: {why}"),
        }
    }
    Ok(found)
}

/// Refuses a controller that would use another protocol than the brokers at their listeners, could not open their Kerberos
/// tickets, could not write every znode, or would leave its own znodes open where the brokers' are protected. Reads only.
///
/// # Errors
/// Blocked, with every reason; or ZooKeeper can't be read.
pub async fn check_fit(
    image: &MetadataImage,
    connector: &Arc<dyn ZkConnector>,
    settings: &ZkSettings,
    agreed: &ControllerSettings,
) -> Result<(), Failure> {
    let found = match LogPhase::of(image) {
        // Without a migration there may be no ZooKeeper at all.
        LogPhase::Empty | LogPhase::PreMigration if settings.migration_enable == Some(false) => Vec::new(),
        LogPhase::Empty | LogPhase::PreMigration => {
            let brokers = ZkBrokerIds::new(Arc::clone(connector)).next().await.map_err(unread)?;
            let access = AccessLists::of_containers(connector.as_ref(), &settings.client).await.map_err(unread)?;
            let mut found = listeners(registered(&brokers), &agreed.listeners);
            found.extend(lists(&access, settings.secure_acls));
            found.extend(tickets(agreed).await?);
            found
        }
        // ZooKeeper may be gone by now, but the log has the brokers.
        LogPhase::None | LogPhase::Migration | LogPhase::PostMigration => listeners(in_log(image), &agreed.listeners),
    };
    refuse(&found, NOT_FIT)
}

/// Refuses a controller that could not write every znode, or would leave its own znodes open where the brokers' are
/// protected. Reads only.
///
/// # Errors
/// `Invalid`, with every reason and remedy; or ZooKeeper can't be read.
pub async fn check_lists(connector: &dyn ZkConnector, settings: &ZkSettings) -> StoreResult<()> {
    let with_steps = |failure: &Failure| [&[failure.to_string()], failure.steps()].concat().join("; ");
    let access = AccessLists::read(connector, &settings.client).await.map_err(|error| {
        let kind = error.kind();
        Error::not_applied(kind, with_steps(&unread(error)))
    })?;
    refuse(&lists(&access, settings.secure_acls), NOT_FIT)
        .map_err(|failure| Error::not_applied(ErrorKind::Invalid, with_steps(&failure)))
}

/// [`check_lists`] for a cluster that is not migrated yet. It begins when this controller begins to lead, and its
/// result holds for that leadership.
pub(crate) struct EveryList {
    log: Arc<dyn MetadataLog>,
    connector: Arc<dyn ZkConnector>,
    settings: ZkSettings,
    reading: Mutex<Option<Reading>>,
}

/// The result of the check; if it failed, the kind and text of the error.
type Found = Result<(), (ErrorKind, String)>;

/// A check in the background. It goes on while callers come and go, and is aborted when this is dropped.
struct Reading {
    epoch: KRaftLeaderEpoch,
    found: watch::Receiver<Option<Found>>,
    /// The reported failure of this check, or of the one before it in the same leadership.
    failed: Option<(ErrorKind, String)>,
    /// Whether its failure was reported. The next call then starts a new check.
    is_over: bool,
    _task: JoinSet<()>,
}

impl EveryList {
    pub(crate) fn new(log: Arc<dyn MetadataLog>, connector: Arc<dyn ZkConnector>, settings: ZkSettings) -> Self {
        Self { log, connector, settings, reading: Mutex::default() }
    }

    fn begin(&self, epoch: KRaftLeaderEpoch, failed: Option<(ErrorKind, String)>) -> Reading {
        let (connector, settings) = (Arc::clone(&self.connector), self.settings.clone());
        let (sender, found) = watch::channel(None);
        let mut task = JoinSet::new();
        task.spawn(async move {
            let fits = check_lists(connector.as_ref(), &settings).await;
            sender.send_replace(Some(fits.map_err(|error| (error.kind(), error.to_string()))));
        });
        Reading { epoch, found, failed, is_over: false, _task: task }
    }

    fn reading(&self) -> MutexGuard<'_, Option<Reading>> {
        self.reading.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether there is something to migrate, and nothing is copied yet.
    pub(crate) fn is_due(&self) -> bool {
        let is_uncopied = matches!(LogPhase::of(&self.log.image()), LogPhase::Empty | LogPhase::PreMigration);
        is_uncopied && self.settings.migration_enable != Some(false)
    }

    /// Returns once every list has been read in this epoch and all is well. The next call repeats a failed check.
    ///
    /// # Errors
    /// Those of [`check_lists`]; `Unavailable` while they are being read.
    pub(crate) async fn check(&self, epoch: KRaftLeaderEpoch) -> StoreResult<()> {
        if !self.is_due() {
            return Ok(());
        }
        let (mut found, failed) = {
            let mut reading = self.reading();
            let reading = match reading.take().filter(|reading| reading.epoch == epoch) {
                Some(present) if !present.is_over => reading.insert(present),
                before => reading.insert(self.begin(epoch, before.and_then(|before| before.failed))),
            };
            (reading.found.clone(), reading.failed.clone())
        };
        let found = timeout(LISTS_WITHIN, found.wait_for(Option::is_some)).await;
        let (kind, words) = match found.ok().and_then(Result::ok).and_then(|found| found.clone()) {
            Some(Ok(())) => return Ok(()),
            Some(Err(failed)) => {
                if let Some(reading) = &mut *self.reading() {
                    (reading.failed, reading.is_over) = (Some(failed.clone()), true);
                }
                failed
            }
            None => failed.unwrap_or_else(|| {
                let words = "the access lists of all znodes are being read: the takeover waits for that";
                (ErrorKind::Unavailable, words.to_owned())
            }),
        };
        Err(Error::not_applied(kind, words))
    }
}

/// The listeners of brokers that are still in ZooKeeper mode.
fn in_log(image: &MetadataImage) -> impl Iterator<Item = (NodeId, String, SecurityProtocol)> {
    let brokers = image.cluster().brokers().filter(|(_, broker)| broker.is_migrating_zk_broker);
    let all = brokers.flat_map(|(id, broker)| broker.endpoints.iter().map(move |(name, it)| (id, name, it)));
    all.filter_map(|(id, name, it)| Some((id, name.clone(), SecurityProtocol::of_number(it.security_protocol)?)))
}

#[cfg(test)]
mod tests {
    use kafka_config::Properties;
    use metadata_core::contract::MemLog;
    use metadata_core::id::{Position, TimestampMs};
    use metadata_core::image::MetadataDelta;
    use metadata_core::record::{BrokerEndpoint, MetadataRecord, RegisterBrokerRecord, ZkMigrationState};
    use store_zk::backup::Backup;
    use store_zk::fake::FakeZooKeeper;

    use super::*;
    use crate::failure::Exit;

    const OPEN: &str = include_str!("../../../store-zk/testdata/captured/kafka-3.9.2.jsonl");
    const LOCKED: &str = include_str!("../../../store-zk/testdata/captured/kafka-3.9.2-secure.jsonl");

    /// A log after the copy, with a broker whose listener IN speaks SASL_SSL.
    fn copied(is_migrating_zk_broker: bool) -> MetadataImage {
        let end_point = BrokerEndpoint { name: "IN".into(), security_protocol: 3, ..BrokerEndpoint::default() };
        let broker = RegisterBrokerRecord {
            broker_id: NodeId(1),
            is_migrating_zk_broker,
            end_points: vec![end_point],
            ..RegisterBrokerRecord::default()
        };
        let mut delta = MetadataDelta::new(&MetadataImage::empty());
        delta.replay(&MetadataRecord::from(ZkMigrationState::Migration.to_record())).unwrap();
        delta.replay(&broker.into()).unwrap();
        delta.apply(Position::START, TimestampMs(0))
    }

    #[tokio::test]
    async fn a_controller_that_contradicts_the_cluster_does_not_start() {
        let (plain, tls) = (SecurityProtocol::PLAINTEXT, SecurityProtocol { tls: true, sasl: true });
        let (login, set_acl) = ("zookeeper.auth.sasl.file=f", "zookeeper.auth.sasl.file=f\nzookeeper.set.acl=true");
        let user = Backup::parse(LOCKED).unwrap().znodes["/brokers/topics"].acl.entries()[0].id.to_string();
        let nowhere = FakeZooKeeper::new();
        nowhere.set_reachable(false);
        let holding = |text| FakeZooKeeper::holding(&Backup::parse(text).unwrap());
        let empty = MetadataImage::empty();
        for (image, zookeeper, file, listener, protocol, line) in [
            (&empty, holding(OPEN), "", "PLAINTEXT", plain, None),
            (&empty, holding(OPEN), "", "SASL_PLAINTEXT", plain, Some("SASL_PLAINTEXT:SASL_PLAINTEXT")),
            (&empty, holding(LOCKED), "", "PLAINTEXT", plain, Some("zookeeper.auth.sasl.file")),
            (&empty, holding(LOCKED), login, "PLAINTEXT", plain, Some("zookeeper.set.acl=true")),
            (&empty, holding(LOCKED), set_acl, "PLAINTEXT", plain, None),
            (&copied(true), nowhere.clone(), "", "IN", plain, Some("IN:SASL_SSL")),
            (&copied(true), nowhere.clone(), "", "IN", tls, None),
            (&copied(false), nowhere.clone(), "", "IN", plain, None),
            (&empty, nowhere.clone(), "zookeeper.metadata.migration.enable=false", "IN", plain, None),
        ] {
            let properties = Properties::parse(&format!("zookeeper.connect=z:1\n{file}")).unwrap();
            let credentials = |_: &std::path::Path| Ok(format!("username={user}\npassword=p"));
            let settings = ZkSettings::from_properties(&properties, &credentials).unwrap();
            let agreed = ControllerSettings {
                inter_broker_listener: listener.to_owned(),
                listeners: [(listener.to_owned(), protocol)].into(),
                ..ControllerSettings::default()
            };
            let connector: Arc<dyn ZkConnector> = Arc::new(zookeeper.connector().as_superuser());
            let checked = check_fit(image, &connector, &settings, &agreed).await;
            let told = checked.err().map(|failure| (failure.exit(), failure.lines().join("\n")));
            assert_eq!(told.is_some(), line.is_some(), "{file} {listener}: {told:?}");
            if let (Some((exit, told)), Some(line)) = (told, line) {
                assert!(exit == Exit::Blocked && told.contains(line), "{line}: {told}");
            }
        }
    }

    /// The topic was created while brokers had `zookeeper.set.acl`, which is off again.
    #[tokio::test]
    async fn a_single_topic_that_is_locked_keeps_the_cluster_from_being_claimed_until_it_is_open() {
        let mut backup = Backup::parse(OPEN).unwrap();
        let locked = Backup::parse(LOCKED).unwrap().znodes["/brokers/topics"].acl.clone();
        let topic = backup.znodes.keys().find(|path| path.starts_with("/brokers/topics/")).unwrap().clone();
        let open = std::mem::replace(&mut backup.znodes.get_mut(&topic).unwrap().acl, locked);
        let connector_of = |backup: &Backup| {
            Arc::new(FakeZooKeeper::holding(backup).connector().as_superuser()) as Arc<dyn ZkConnector>
        };
        let properties = Properties::parse("zookeeper.connect=z:1").unwrap();
        let settings = ZkSettings::from_properties(&properties, &|_| Ok(String::new())).unwrap();
        let agreed = ControllerSettings {
            listeners: [("PLAINTEXT".to_owned(), SecurityProtocol::PLAINTEXT)].into(),
            ..ControllerSettings::default()
        };
        check_fit(&MetadataImage::empty(), &connector_of(&backup), &settings, &agreed).await.unwrap();

        let log: Arc<dyn MetadataLog> = Arc::new(MemLog::new());
        let epoch = KRaftLeaderEpoch(1);
        let mut lists = EveryList::new(log, connector_of(&backup), settings.clone());
        let refused = lists.check(epoch).await.unwrap_err();
        let words = refused.to_string();
        assert!(refused.kind() == ErrorKind::Invalid && words.contains(&topic), "{words}");
        assert!(words.contains("zookeeper.auth.sasl.file"), "it names the remedy: {words}");
        backup.znodes.get_mut(&topic).unwrap().acl = open;
        lists.connector = connector_of(&backup);
        lists.check(epoch).await.unwrap();
        lists.check(KRaftLeaderEpoch(2)).await.unwrap();
    }
}
