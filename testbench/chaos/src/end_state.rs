//! The final state of a migration, in a form that can be compared.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use data_directory::on_disk::LogOnDisk;
use diagnostics::Failure;
use metadata_core::id::{BrokerEpoch, IncarnationId, NodeId};
use metadata_core::image::{BrokerRegistration, MetadataDelta, MetadataImage, ReplayError};
use metadata_core::record::UnregisterBrokerRecord;
use serde_json::Value;
use zk_session::config::ZkSettings;
use zk_session::{ReadOutcome, ZkRead, ZkSession};
use znodes::znode::path::{
    ACL_CHANGES, CONFIG_CHANGES, CONTROLLER, CONTROLLER_EPOCH, EXTENDED_ACL_CHANGES, MIGRATION, TOKEN_CHANGES,
    ZnodeKind,
};

/// The number of reads in each request.
const READS_PER_REQUEST: usize = 500;

/// All znodes and the metadata image.
pub(super) struct EndState {
    znodes: BTreeMap<String, Value>,
    /// The last transaction that wrote each znode.
    written: BTreeMap<String, i64>,
    image: MetadataImage,
}

impl EndState {
    /// Reads both. ZooKeeper must not be written to meanwhile.
    ///
    /// # Errors
    /// One of them can't be read.
    pub(super) async fn read(config: &Path, data_dir: &Path) -> Result<Self, Failure> {
        let settings = ZkSettings::load(config)
            .map_err(|error| Failure::failed("the configuration can't be used").because(&error))?;
        let session = settings.client.connector()?.connect().await?;
        let (znodes, written) = read_tree(session.as_ref()).await?;
        session.close().await?;
        Ok(Self { znodes, written, image: LogOnDisk::read(data_dir, None)?.image })
    }

    pub(super) fn znodes(&self) -> usize {
        self.znodes.len()
    }

    pub(super) fn has(&self, path: &str) -> bool {
        self.written.contains_key(path)
    }

    pub(super) fn image(&self) -> &MetadataImage {
        &self.image
    }

    /// Every znode that was written since an earlier state.
    pub(super) fn written_since(&self, earlier: &Self) -> Vec<String> {
        let paths: BTreeSet<&String> = self.written.keys().chain(earlier.written.keys()).collect();
        let moved = paths.into_iter().filter(|path| self.written.get(*path) != earlier.written.get(*path));
        moved.cloned().collect()
    }

    /// The differences from another state: paths, and whether the images differ.
    pub(super) fn differences_from(&self, expected: &Self) -> Vec<String> {
        let mut differences = Vec::new();
        for (path, znode) in &expected.znodes {
            match self.znodes.get(path) {
                None => differences.push(format!("{path}: it is missing")),
                Some(found) if found != znode => differences.push(format!("{path}: its data or version differs")),
                Some(_) => {}
            }
        }
        let beyond = self.znodes.keys().filter(|path| !expected.znodes.contains_key(*path));
        differences.extend(beyond.map(|path| format!("{path}: missing in the undisturbed run")));
        match (registered(&self.image), registered(&expected.image)) {
            (Ok((brokers, image)), Ok((expected_brokers, expected_image))) => {
                if !image.same_metadata(&expected_image) {
                    differences.push("the images in the logs differ".to_owned());
                }
                if brokers != expected_brokers {
                    differences.push(format!(
                        "the brokers in the logs differ: {brokers:?}, in the undisturbed run {expected_brokers:?}"
                    ));
                }
            }
            (Err(error), _) | (_, Err(error)) => differences.push(format!("an image can't be compared: {error}")),
        }
        differences
    }
}

/// The registered brokers, and the image without them. Their epoch and their incarnation id are left out, because they
/// differ from cluster to cluster.
fn registered(image: &MetadataImage) -> Result<(BTreeMap<NodeId, BrokerRegistration>, MetadataImage), ReplayError> {
    let mut without = MetadataDelta::new(image);
    let mut brokers = BTreeMap::new();
    for (id, broker) in image.cluster().brokers() {
        let unregistered =
            UnregisterBrokerRecord { broker_id: id, broker_epoch: broker.epoch, ..UnregisterBrokerRecord::default() };
        without.replay(&unregistered.into())?;
        let mut broker = BrokerRegistration::clone(broker);
        broker.epoch = BrokerEpoch::default();
        broker.incarnation_id = IncarnationId::default();
        brokers.insert(id, broker);
    }
    Ok((brokers, without.apply(image.position(), image.timestamp())))
}

/// Every znode by path, without the parts that depend on the number of restarts, and the transaction that last wrote
/// each.
async fn read_tree(session: &dyn ZkSession) -> Result<(BTreeMap<String, Value>, BTreeMap<String, i64>), Failure> {
    let mut found = BTreeMap::new();
    let mut written = BTreeMap::new();
    let mut level = vec!["/".to_owned()];
    while !level.is_empty() {
        let mut children = Vec::new();
        for paths in level.chunks(READS_PER_REQUEST / 2) {
            let reads = paths.iter().flat_map(|path| [ZkRead::Data(path.clone()), ZkRead::Children(path.clone())]);
            let outcomes = session.multi_read(reads.collect()).await?;
            for (path, outcomes) in paths.iter().zip(outcomes.chunks(2)) {
                let [ReadOutcome::Data(node), ReadOutcome::Children(names)] = outcomes else {
                    return Err(Failure::failed(format!("{path} disappeared while it was read")));
                };
                let parent = if path == "/" { "" } else { path };
                children.extend(names.iter().map(|name| format!("{parent}/{name}")));
                written.insert(path.clone(), node.stat.mzxid);
                if let Some(shown) = shown(path, &node.data, node.stat.version.0) {
                    found.insert(path.clone(), shown);
                }
            }
        }
        level = children;
    }
    Ok((found, written))
}

/// The parts of a znode that are compared. Not compared are the three znodes that count claims and offsets, nor the
/// claim's epoch in a partition's state. The state's version is compared, because it is the partition epoch of
/// ZooKeeper-mode brokers. Change notifications are not: a new controller writes them until it has seen that there is
/// no broker to read them.
fn shown(path: &str, data: &[u8], version: i32) -> Option<Value> {
    let is_below = |parent: &&str| path.strip_prefix(parent).is_some_and(|rest| rest.starts_with('/'));
    let is_notification = [CONFIG_CHANGES, ACL_CHANGES, EXTENDED_ACL_CHANGES, TOKEN_CHANGES].iter().any(is_below);
    if is_notification || [CONTROLLER, CONTROLLER_EPOCH, MIGRATION].contains(&path) {
        return None;
    }
    let text = || Value::String(String::from_utf8_lossy(data).into_owned());
    if !matches!(ZnodeKind::of(path), ZnodeKind::PartitionState(..)) {
        return Some(text());
    }
    let mut state: Value = serde_json::from_slice(data).unwrap_or_else(|_| text());
    if let Some(object) = state.as_object_mut() {
        object.remove("controller_epoch");
    }
    Some(Value::Array(vec![state, version.into()]))
}

#[cfg(test)]
mod tests {
    use metadata_core::id::{Position, TimestampMs};
    use metadata_core::record::RegisterBrokerRecord;

    use super::*;

    fn state(znodes: &[(&str, &str)]) -> EndState {
        let shown =
            znodes.iter().filter_map(|(path, data)| Some(((*path).to_owned(), shown(path, data.as_bytes(), 3)?)));
        let written = znodes.iter().map(|(path, data)| ((*path).to_owned(), data.len() as i64)).collect();
        EndState { znodes: shown.collect(), written, image: MetadataImage::default() }
    }

    #[test]
    fn only_what_counts_claims_may_differ() {
        let partition = "/brokers/topics/a/partitions/0/state";
        let expected = state(&[(partition, r#"{"leader":1,"controller_epoch":4}"#), ("/migration", "1"), ("/b", "x")]);
        let same = state(&[
            (partition, r#"{"controller_epoch":9,"leader":1}"#),
            ("/migration", "2"),
            ("/b", "x"),
            ("/config/changes/config_change_0000000002", "x"),
        ]);
        assert_eq!(same.differences_from(&expected), [""; 0]);
        let other = state(&[(partition, r#"{"leader":2,"controller_epoch":4}"#), ("/c", "x")]);
        let differences = other.differences_from(&expected);
        assert_eq!(differences.len(), 3, "{differences:?}");
    }
    #[test]
    fn whatever_is_written_made_or_removed_later_is_named() {
        let earlier = state(&[("/migration", "1"), ("/b", "x"), ("/gone", "x")]);
        let later = state(&[("/migration", "22"), ("/b", "x"), ("/config/changes/config_change_0000000002", "x")]);
        let written = later.written_since(&earlier);
        assert_eq!(written, ["/config/changes/config_change_0000000002", "/gone", "/migration"]);
        assert_eq!(earlier.written_since(&earlier), [""; 0]);
    }

    #[test]
    fn brokers_are_the_same_at_other_offsets_and_not_when_one_is_fenced() {
        let with = |epoch, fenced| {
            let mut delta = MetadataDelta::new(&MetadataImage::empty());
            let broker_id = NodeId(1);
            let broker_epoch = BrokerEpoch(epoch);
            let broker = RegisterBrokerRecord { broker_id, broker_epoch, fenced, ..Default::default() };
            delta.replay(&broker.into()).unwrap();
            EndState { image: delta.apply(Position::START, TimestampMs(0)), ..state(&[]) }
        };
        assert_eq!(with(7, true).differences_from(&with(9, true)), [""; 0]);
        for other in [with(7, false), state(&[])] {
            assert_eq!(other.differences_from(&with(7, true)).len(), 1);
        }
    }
}
