//! Whether access control entries stay enforced.
//!
//! Brokers don't authorize the requests that they forward; the controller does (KIP-801). Without an authorizer any
//! client could do anything, so a protected cluster would be open from the copy on.

use metadata_core::image::MetadataImage;
use migration::gate::LogPhase;
use store_zk::client::{ReadOutcome, ZkConnector, ZkError, ZkRead, ZkSession};
use store_zk::znode::acl::{AclZnode, PatternType, ResourceType};
use store_zk::znode::path::acl_root;

use crate::failure::Failure;

/// Znodes read in one request.
const READS_PER_REQUEST: usize = 500;

/// Refuses to serve a cluster that has access control entries if the configuration does not say which authorizer
/// enforces them. Reads only.
///
/// # Errors
/// Blocked, naming one of the resources; or ZooKeeper can't be read.
pub(crate) async fn check_access(image: &MetadataImage, connector: &dyn ZkConnector) -> Result<(), Failure> {
    let guarded = match LogPhase::of(image) {
        // The entries are still to be copied.
        LogPhase::Empty | LogPhase::PreMigration => {
            let session = connector.connect().await.map_err(Failure::from)?;
            let guarded = guarded(session.as_ref()).await;
            if let Err(error) = session.close().await {
                tracing::debug!("the session that read the access control entries was not closed: {error}");
            }
            guarded.map_err(|error| Failure::from(error).while_doing("can't read the access control entries"))?
        }
        LogPhase::None | LogPhase::Migration | LogPhase::PostMigration => {
            image.acls().iter().next().map(|(_, entry)| entry.pattern.name.to_string())
        }
    };
    let Some(resource) = guarded else { return Ok(()) };
    Err(Failure::blocked("the cluster has access control entries, and this controller would not enforce them")
        .why(format!("there are some for {resource}, and authorizer.class.name is not set"))
        .next(
            "set authorizer.class.name and super.users in the controllers' file as the brokers have them; an empty \
             authorizer.class.name= lets any client do anything",
        ))
}

/// A znode with access control entries, if there is one.
async fn guarded(session: &dyn ZkSession) -> Result<Option<String>, ZkError> {
    let below = |pattern| ResourceType::ALL.map(|it| format!("{}/{}", acl_root(pattern), it.directory()));
    let directories = PatternType::ALL.map(below).concat();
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
    use metadata_core::id::{Position, TimestampMs};
    use metadata_core::image::MetadataDelta;
    use metadata_core::record::{AccessControlEntryRecord, MetadataRecord, ZkMigrationState};
    use store_zk::client::{ZkAcl, ZkOp};
    use store_zk::fake::FakeZooKeeper;
    use store_zk::znode::acl::AclEntry;

    use super::*;
    use crate::failure::Exit;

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
            let entry = AclEntry { principal: "User:alice".into(), host: "*".into(), operation: 3, permission_type: 3 };
            let node = AclZnode::new(std::iter::repeat_n(entry, count));
            nodes.push(create("/kafka-acl/Topic/orders", &node.encode()));
        }
        zookeeper.foreign(nodes).unwrap();
        zookeeper
    }

    #[tokio::test]
    async fn a_guarded_cluster_is_not_served_without_a_word_on_who_judges() {
        let nobody = FakeZooKeeper::new();
        nobody.set_reachable(false);
        let empty = MetadataImage::empty();
        let before = log(ZkMigrationState::PreMigration, false);
        let cases = [
            // Before the copy ZooKeeper has the entries, after it the log.
            (&empty, &zookeeper(Some(1)), true),
            (&before, &zookeeper(Some(1)), true),
            (&log(ZkMigrationState::Migration, true), &nobody, true),
            (&log(ZkMigrationState::PostMigration, true), &nobody, true),
            (&before, &zookeeper(None), false),
            (&before, &zookeeper(Some(0)), false),
            (&before, &FakeZooKeeper::new(), false),
            (&log(ZkMigrationState::Migration, false), &nobody, false),
        ];
        for (at, (image, zookeeper, refused)) in cases.into_iter().enumerate() {
            let checked = check_access(image, &zookeeper.connector()).await;
            assert_eq!(checked.is_err(), refused, "case {at}");
            let Err(failure) = checked else { continue };
            assert_eq!(failure.exit(), Exit::Blocked);
            let told = failure.lines().join("\n");
            assert!(told.contains("orders") && told.contains("next: set authorizer.class.name"), "{told}");
        }
    }
}
