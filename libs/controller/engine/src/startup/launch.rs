//! Applies the rules of [`CheckOccasion::Launch`] before a controller starts, both in `zk2kraft` and in any program that
//! embeds a controller. Nothing is written.

use checks::{CheckOccasion, ClusterFacts, FactSource, check, check_part, refuse};
use diagnostics::Failure;
use metadata_core::id::NodeId;
use metadata_core::image::MetadataImage;
use migration::gate::LogPhase;
use zk_session::ZkConnector;
use znodes::znode::controller::ControllerZnode;
use znodes::znode::path;

use super::inspection::inspect_cluster;
use super::start::is_first_start;
use crate::options::ControllerOptions;

/// The first line of the error when a launch is refused.
const NOT_STARTED: &str = "the controller was not started";

/// The facts that follow from the options of controller `id` alone, without its log or ZooKeeper.
fn facts_from_options(options: &ControllerOptions, id: NodeId) -> ClusterFacts {
    let controllers = options.describe_controller(id);
    ClusterFacts { controllers, gathered: [FactSource::ControllerFile].into(), ..ClusterFacts::default() }
}

/// Applies the rules that need neither the log nor ZooKeeper.
///
/// # Errors
/// Blocked, with every reason.
pub(crate) fn check_options(options: &ControllerOptions, id: NodeId) -> Result<(), Failure> {
    let facts = facts_from_options(options, id);
    let findings = check_part(CheckOccasion::Launch, &[FactSource::ControllerFile], &facts);
    refuse(&findings, NOT_STARTED)
}

/// Applies the rules to a controller whose log has this image. Once ZooKeeper is claimed a finding is only logged,
/// because the brokers then depend on these controllers.
///
/// # Errors
/// Blocked, with every reason; or ZooKeeper can't be read before the claim.
pub(crate) async fn check_launch(
    options: &ControllerOptions,
    id: NodeId,
    image: &MetadataImage,
) -> Result<(), Failure> {
    let checked = if is_first_start(image, &options.settings) {
        check_with_zookeeper(options, id).await
    } else {
        check_options(options, id)
    };
    let Err(failure) = checked else { return Ok(()) };

    let brokers_may_depend_on_us = match LogPhase::of(image) {
        LogPhase::Empty => false,
        // The log does not show whether ZooKeeper was claimed, because the copy may have been interrupted.
        LogPhase::PreMigration => may_be_claimed(options.connector.as_ref()).await,
        LogPhase::Migration | LogPhase::PostMigration | LogPhase::None => true,
    };
    if !brokers_may_depend_on_us {
        return Err(failure);
    }

    tracing::warn!(
        "this controller starts only because brokers may depend on it; a new one would fail with: {failure:#}"
    );
    Ok(())
}

/// Applies the rules to the options, and to the brokers that are registered in ZooKeeper.
async fn check_with_zookeeper(options: &ControllerOptions, id: NodeId) -> Result<(), Failure> {
    let mut facts = facts_from_options(options, id);
    let summary = inspect_cluster(options.connector.as_ref()).await?;
    facts.zookeeper.alive = summary.alive;
    facts.zookeeper.ownerless = summary.ownerless;
    facts.gathered.insert(FactSource::Registrations);
    refuse(&check(CheckOccasion::Launch, &facts), NOT_STARTED)
}

/// Whether a KRaft controller may hold the controller role in ZooKeeper. If `/controller` can't be read, we assume that
/// one does, unless the znode is known not to exist.
async fn may_be_claimed(connector: &dyn ZkConnector) -> bool {
    let Ok(session) = connector.connect().await else { return true };
    let is_claimed = match session.get_data(path::CONTROLLER).await {
        Ok(node) => ControllerZnode::decode(&node.data).is_ok_and(|controller| controller.is_kraft()),
        Err(_) => {
            let is_known_to_be_missing = matches!(session.exists(path::CONTROLLER).await, Ok(None));
            !is_known_to_be_missing
        }
    };
    if let Err(error) = session.close().await {
        tracing::debug!("the session that read the controller's role was not closed: {error}");
    }
    is_claimed
}

#[cfg(test)]
mod on_a_fake {
    use std::sync::Arc;

    use kafka_config::Properties;
    use kafka_config::controller_config::ControllerConfig;
    use metadata_core::id::{KRaftLeaderEpoch, Position, TimestampMs};
    use metadata_core::image::MetadataDelta;
    use metadata_core::record::ZkMigrationState::{Migration, PostMigration, PreMigration};
    use zk_session::ZkOp;
    use zk_session::fake::FakeZooKeeper;
    use znodes::backup::ZkBackup;

    use super::*;

    #[tokio::test]
    async fn a_controller_that_brokers_may_depend_on_is_not_refused() {
        let with_open_listener = "process.roles=controller\nnode.id=3000\nlog.dirs=/d\nzookeeper.connect=z:1\n\
            listeners=CONTROLLER://localhost:1\nzk2kraft.relay.plaintext=3000@localhost:2\n\
            listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT";
        let config = ControllerConfig::of(Properties::parse(with_open_listener).unwrap()).unwrap();
        let backup =
            ZkBackup::parse(include_str!("../../../../kafka/znodes/testdata/captured/kafka-3.9.2.jsonl")).unwrap();
        for (state, is_claimed, is_reachable, starts) in [
            (None, false, true, false),
            (Some(PreMigration), false, true, false),
            (Some(PreMigration), true, true, true),
            (Some(PreMigration), true, false, true),
            (Some(Migration), true, false, true),
            (Some(PostMigration), false, false, true),
        ] {
            let zookeeper = FakeZooKeeper::holding(&backup);
            let id = config.node_id;
            if is_claimed {
                let role = ControllerZnode {
                    id,
                    timestamp: None,
                    kraft_epoch: Some(KRaftLeaderEpoch(1)),
                    passes_for_broker: true,
                };
                zookeeper.foreign(vec![ZkOp::set_data(path::CONTROLLER, role.encode(), None)]).unwrap();
            }
            zookeeper.set_reachable(is_reachable);
            let mut options = ControllerOptions::from_config(&config).unwrap();
            options.connector = Arc::new(zookeeper.connector());
            let mut delta = MetadataDelta::new(&MetadataImage::empty());
            if let Some(state) = state {
                delta.replay(&state.to_record().into()).unwrap();
            }
            let checked = check_launch(&options, id, &delta.apply(Position::START, TimestampMs(0))).await;
            assert_eq!(checked.is_ok(), starts, "{state:?}, {is_claimed}, {is_reachable}: {checked:?}");
        }
    }
}
