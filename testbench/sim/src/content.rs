//! The cluster's content before the migration.

use std::collections::BTreeMap;

use fencing::QuorumIdentity;
use metadata_core::contract::ChangeWorkload;
use metadata_core::id::{Position, TimestampMs, ZkControllerEpoch};
use metadata_core::image::{MetadataDelta, MetadataImage};
use zk_session::fake::FakeZooKeeper;
use zk_session::{CreateMode, ZkAcl, ZkError, ZkOp};
use znodes::project;
use znodes::project::{EntityKind, ImageProjector, ProjectionContext, SettingsAuthority, ZnodeOp, plan_sync};

pub(super) const CLUSTER_ID: &str = "MkU3OEVBNTcwNTJENDM2Qg";

pub(super) fn quorum() -> QuorumIdentity {
    QuorumIdentity { cluster_id: CLUSTER_ID.to_owned(), log_id: "J8aAPcfLQt2bqs1JT_rMgQ".to_owned() }
}

/// Converts an op of a plan into one that an operator could send.
pub(super) fn zk_op(op: &ZnodeOp) -> ZkOp {
    match op {
        ZnodeOp::Create { path, data, mode, .. } => ZkOp::Create {
            path: path.to_string(),
            data: data.clone().unwrap_or_default(),
            acl: ZkAcl::world_all(),
            mode: match mode {
                project::ZnodeLifetime::Persistent => CreateMode::Persistent,
                project::ZnodeLifetime::PersistentSequential => CreateMode::PersistentSequential,
            },
        },
        ZnodeOp::Set { path, data } => ZkOp::set_data(path.to_string(), data.clone().unwrap_or_default(), None),
        ZnodeOp::Delete { path } => ZkOp::delete(path.to_string(), None),
    }
}

/// Creates a cluster with `changes` changes in an empty ZooKeeper, as its last ZooKeeper-mode controller left it.
pub(super) fn make(zookeeper: &FakeZooKeeper, seed: u64, changes: usize) -> Result<(), ZkError> {
    let mut delta = MetadataDelta::new(&MetadataImage::empty());
    for change in ChangeWorkload::new(seed ^ 0x5eed).draw_changes(delta.image(), changes) {
        // The workload fits its image; changes that don't are skipped.
        _ = delta.replay_all(&change);
    }
    let image = delta.apply(Position::START, TimestampMs(0));
    let context = ProjectionContext {
        zk_epoch: ZkControllerEpoch(1),
        secret: None,
        secure: false,
        notify: false,
        settings: SettingsAuthority::FromTheLog,
    };
    let projector = ImageProjector::new(&image, &context);
    let create = |path: &str, data: String| ZkOp::create(path, data, ZkAcl::world_all());
    zookeeper.foreign(vec![
        create("/controller_epoch", "1".to_owned()),
        create("/cluster", String::new()),
        create("/cluster/id", format!(r#"{{"version":"1","id":"{CLUSTER_ID}"}}"#)),
        create("/brokers", String::new()),
        create("/brokers/ids", String::new()),
    ])?;
    let there: BTreeMap<String, _> = BTreeMap::new();
    for kind in EntityKind::ALL {
        for entity in projector.entities(kind).collect::<Vec<_>>() {
            for planned in plan_sync(&projector, &entity, &there).ops {
                match zookeeper.foreign(vec![zk_op(&planned.op)]) {
                    // The container may exist already.
                    Ok(_) | Err(ZkError::Definite { code: zk_session::ZkCode::NodeExists, .. }) => {}
                    Err(error) => return Err(error),
                }
            }
        }
    }
    Ok(())
}
