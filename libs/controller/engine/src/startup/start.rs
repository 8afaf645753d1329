//! Gathers the facts by which a controller's start is judged. Reads only.

use std::sync::Arc;

use checks::{CheckOccasion, ClusterFacts, ControllerFacts, FactSource, check, refuse};
use control_protocol::zookeeper_read_failure;
use diagnostics::{Failure, run_blocking};
use kafka_config::SecurityProtocol;
use metadata_core::brokers::BrokerIds as _;
use metadata_core::image::MetadataImage;
use migration::gate::LogPhase;
use store_zk::ZkBrokerIds;
use store_zk::access_lists::read_container_lists;
use zk_session::config::ZkSettings;
use zk_session::{ReadOutcome, ZkConnector, ZkError, ZkRead, ZkSession};
use znodes::znode::acl::{AclZnode, PatternType, ResourceType};
use znodes::znode::path::acl_root;

use crate::zookeeper_store::is_migration_enabled;

/// The first line of the error when a start is refused.
pub(super) const START_REFUSED: &str = "this controller's configuration does not fit the cluster";

/// Znodes read in one request.
const READS_PER_REQUEST: usize = 500;

/// Whether the log has the cluster's metadata, because the copy is complete or the log was created in KRaft mode.
fn has_cluster_metadata(image: &MetadataImage) -> bool {
    matches!(LogPhase::of(image), LogPhase::Migration | LogPhase::PostMigration | LogPhase::None)
}

/// Whether the migration is enabled, and nothing is copied yet. With the migration disabled there may be no ZooKeeper
/// to check.
pub(super) fn is_first_start(image: &MetadataImage, settings: &ZkSettings) -> bool {
    !has_cluster_metadata(image) && is_migration_enabled(settings)
}

/// The facts for [`CheckOccasion::FirstStart`] and [`CheckOccasion::Start`], for a controller with this log. They come
/// from ZooKeeper until the copy, and then from the log, because ZooKeeper may be gone by then.
///
/// # Errors
/// ZooKeeper can't be read.
pub async fn gather_start_facts(
    image: &MetadataImage,
    connector: &Arc<dyn ZkConnector>,
    settings: &ZkSettings,
    controllers: &ControllerFacts,
) -> Result<ClusterFacts, Failure> {
    let mut facts = ClusterFacts { controllers: controllers.clone(), ..ClusterFacts::default() };
    if is_first_start(image, settings) {
        facts.zookeeper.registrations =
            ZkBrokerIds::new(Arc::clone(connector)).next_brokers().await.map_err(zookeeper_read_failure)?;
        facts.brokers.add_listeners(&facts.zookeeper.registrations);
        facts.zookeeper.access_lists =
            read_container_lists(connector.as_ref(), &settings.client).await.map_err(zookeeper_read_failure)?;
        facts.gathered.insert(FactSource::ZnodeAccess);
        try_keytabs(&mut facts.controllers).await?;
    }

    if has_cluster_metadata(image) {
        for (id, broker) in image.cluster().brokers().filter(|(_, broker)| broker.is_migrating_zk_broker) {
            let known = broker.endpoints.iter().filter_map(|(name, endpoint)| {
                Some((name.clone(), SecurityProtocol::of_number(endpoint.security_protocol)?))
            });
            facts.brokers.listeners.insert(id, known.collect());
        }
    }

    // This may have to read every ACL znode, so it is skipped if the controller has an authorizer and does not need it.
    let has_metadata_anywhere = has_cluster_metadata(image) || settings.names_zookeeper();
    if !controllers.names_authorizer && has_metadata_anywhere {
        facts.zookeeper.guarded_resource = find_guarded_resource(image, connector.as_ref()).await?;
    }
    facts.gathered.extend([FactSource::ControllerFile, FactSource::Registrations, FactSource::AccessControl]);
    Ok(facts)
}

/// Applies the rules for the start of a controller with this log.
///
/// # Errors
/// Blocked, with every reason.
pub fn refuse_start(facts: &ClusterFacts, image: &MetadataImage, settings: &ZkSettings) -> Result<(), Failure> {
    let mut found = check(CheckOccasion::Start, facts);
    if is_first_start(image, settings) {
        found.extend(check(CheckOccasion::FirstStart, facts));
    }
    refuse(&found, START_REFUSED)
}

/// Tests the keytab of each listener with Kerberos: gets a ticket from the KDC, and decrypts it with the keytab.
async fn try_keytabs(controllers: &mut ControllerFacts) -> Result<(), Failure> {
    for (name, service) in controllers.kerberos.clone() {
        if name != controllers.own_listener && !controllers.relays.contains_key(&name) {
            continue;
        }
        match run_blocking("the KDC was not asked", move || Ok(service.try_own_ticket())).await? {
            Ok(Ok(())) => {}
            Ok(Err(why)) => {
                controllers.refused_keytabs.insert(name, why.to_string());
            }
            Err(why) => {
                tracing::warn!("the keytab of listener {name} was not tried: {why}");
                controllers.unchecked.insert(format!("the keytab of listener {name}"), why.to_string());
            }
        }
    }
    Ok(())
}

/// The name of a resource that has access control entries, if there is any.
async fn find_guarded_resource(image: &MetadataImage, connector: &dyn ZkConnector) -> Result<Option<String>, Failure> {
    if has_cluster_metadata(image) {
        return Ok(image.acls().iter().next().map(|(_, entry)| entry.pattern.name.to_string()));
    }

    let session = connector.connect().await.map_err(Failure::from)?;
    let guarded = find_guarded_znode(session.as_ref()).await;
    if let Err(error) = session.close().await {
        tracing::debug!("the session that read the access control entries was not closed: {error}");
    }
    guarded.map_err(|error| Failure::from(error).while_doing("can't read the access control entries"))
}

/// A znode with access control entries, if there is one.
async fn find_guarded_znode(session: &dyn ZkSession) -> Result<Option<String>, ZkError> {
    let directories_of =
        |pattern| ResourceType::ALL.map(|resource_type| format!("{}/{}", acl_root(pattern), resource_type.directory()));
    let directories = PatternType::ALL.map(directories_of).concat();
    let listed = session.multi_read(directories.iter().cloned().map(ZkRead::Children).collect()).await?;
    let mut resources = Vec::new();
    for (directory, outcome) in directories.iter().zip(listed) {
        let ReadOutcome::Children(names) = outcome else { continue };
        resources.extend(names.iter().map(|name| format!("{directory}/{name}")));
    }

    for chunk in resources.chunks(READS_PER_REQUEST) {
        let found = session.multi_read(chunk.iter().cloned().map(ZkRead::Data).collect()).await?;
        let with_entries = chunk.iter().zip(found).find(|(_, outcome)| match outcome {
            // Kafka keeps the znode when its last entry is removed. The copy reports a znode that can't be read.
            ReadOutcome::Data(node) => AclZnode::decode(Some(&node.data)).is_ok_and(|node| !node.entries.is_empty()),
            _ => false,
        });
        if let Some((path, _)) = with_entries {
            return Ok(Some(path.clone()));
        }
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use checks::ZooKeeperFacts;
    use diagnostics::ExitStatus;
    use kafka_config::Properties;
    use kafka_wire::client::BrokerSettings;
    use metadata_core::id::{NodeId, Position, TimestampMs};
    use metadata_core::image::MetadataDelta;
    use metadata_core::record::{
        AccessControlEntryRecord, BrokerEndpoint, MetadataRecord, RegisterBrokerRecord, ZkMigrationState,
    };
    use zk_session::fake::FakeZooKeeper;
    use zk_session::{ZkAcl, ZkOp};
    use znodes::backup::ZkBackup;
    use znodes::znode::acl::ResourceAclEntry;

    use super::*;

    const OPEN: &str = include_str!("../../../../kafka/znodes/testdata/captured/kafka-3.9.2.jsonl");
    const LOCKED: &str = include_str!("../../../../kafka/znodes/testdata/captured/kafka-3.9.2-secure.jsonl");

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
        let plain = SecurityProtocol::PLAINTEXT;
        let tls = SecurityProtocol { tls: true, sasl: true };
        let login = "zookeeper.auth.sasl.file=f";
        let set_acl = "zookeeper.auth.sasl.file=f\nzookeeper.set.acl=true";
        let user = ZkBackup::parse(LOCKED).unwrap().znodes["/brokers/topics"].acl.entries()[0].id.to_string();
        let nowhere = FakeZooKeeper::new();
        nowhere.set_reachable(false);
        let holding = |text| FakeZooKeeper::holding(&ZkBackup::parse(text).unwrap());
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
            let file_settings = BrokerSettings::of(properties.iter());
            let relays = [(listener.to_owned(), protocol)].into();
            let controllers =
                ControllerFacts { relays, file: file_settings, names_authorizer: true, ..ControllerFacts::default() };
            let connector: Arc<dyn ZkConnector> = Arc::new(zookeeper.connector().as_superuser());
            let mut facts = gather_start_facts(image, &connector, &settings, &controllers).await.unwrap();
            facts.gathered.insert(FactSource::Settings);
            let checked = refuse_start(&facts, image, &settings);
            let told = checked.err().map(|failure| (failure.exit(), format!("{failure:#}")));
            assert_eq!(told.is_some(), line.is_some(), "{file} {listener}: {told:?}");
            if let Some((exit, told)) = told
                && let Some(line) = line
            {
                assert!(exit == ExitStatus::Blocked && told.contains(line), "{line}: {told}");
            }
        }
    }

    fn log(state: ZkMigrationState, guarded: bool) -> MetadataImage {
        let entry = AccessControlEntryRecord {
            resource_type: ResourceType::Topic.code(),
            resource_name: "orders".into(),
            pattern_type: PatternType::Literal.code(),
            principal: "User:alice".into(),
            host: "*".into(),
            operation: 3,
            permission_type: 3,
            ..AccessControlEntryRecord::default()
        };
        let empty = MetadataImage::empty();
        let mut delta = MetadataDelta::new(&empty);
        delta.replay(&MetadataRecord::from(state.to_record())).unwrap();
        if guarded {
            delta.replay(&MetadataRecord::from(entry)).unwrap();
        }
        delta.apply(Position::START, TimestampMs(0))
    }

    fn zookeeper(entries: Option<usize>) -> FakeZooKeeper {
        let zookeeper = FakeZooKeeper::new();
        let create = |path: &str, data: &[u8]| ZkOp::create(path, data.to_vec(), ZkAcl::world_all());
        let mut nodes = vec![create("/kafka-acl", b""), create("/kafka-acl/Topic", b"")];
        if let Some(count) = entries {
            let entry =
                ResourceAclEntry { principal: "User:alice".into(), host: "*".into(), operation: 3, permission_type: 3 };
            let node = AclZnode::new(std::iter::repeat_n(entry, count));
            nodes.push(create("/kafka-acl/Topic/orders", &node.encode()));
        }
        zookeeper.foreign(nodes).unwrap();
        zookeeper
    }

    #[tokio::test]
    async fn a_guarded_cluster_is_not_served_without_a_word_on_who_judges() {
        let unreachable = FakeZooKeeper::new();
        unreachable.set_reachable(false);
        let empty = MetadataImage::empty();
        let before = log(ZkMigrationState::PreMigration, false);
        let cases = [
            // Before the copy ZooKeeper has the entries, after it the log.
            (&empty, &zookeeper(Some(1)), true),
            (&before, &zookeeper(Some(1)), true),
            (&log(ZkMigrationState::Migration, true), &unreachable, true),
            (&log(ZkMigrationState::PostMigration, true), &unreachable, true),
            (&before, &zookeeper(None), false),
            (&before, &zookeeper(Some(0)), false),
            (&before, &FakeZooKeeper::new(), false),
            (&log(ZkMigrationState::Migration, false), &unreachable, false),
        ];
        for (at, (image, zookeeper, refused)) in cases.into_iter().enumerate() {
            let checked = {
                let facts = ClusterFacts {
                    zookeeper: ZooKeeperFacts {
                        guarded_resource: find_guarded_resource(image, &zookeeper.connector()).await.unwrap(),
                        ..ZooKeeperFacts::default()
                    },
                    ..ClusterFacts::default()
                };
                refuse(&checks::check_part(CheckOccasion::Start, &[FactSource::AccessControl], &facts), START_REFUSED)
            };
            assert_eq!(checked.is_err(), refused, "case {at}");
            let Err(failure) = checked else { continue };
            assert_eq!(failure.exit(), ExitStatus::Blocked);
            let told = format!("{failure:#}");
            assert!(told.contains("orders") && told.contains("; set authorizer.class.name"), "{told}");
        }
    }
}
