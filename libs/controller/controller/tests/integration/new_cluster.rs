//! A controller without ZooKeeper, through the builder and the handle.
#![cfg(test)]

use std::net::TcpListener;
use std::sync::Arc;
use std::time::Duration;

use controller::migration::rows::RowStore;
use controller::prometheus_client::encoding::text::encode;
use controller::prometheus_client::registry::Registry;
use controller::{AcceptedFindings, Controller, ControllerConfig, ControllerEnd, Recovery, RunOptions};
use tempfile::TempDir;
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};

use crate::sqlite::Sqlite;

const PATIENCE: Duration = Duration::from_secs(120);

fn configure(folder: &TempDir) -> RunOptions {
    let address = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
    let data_dir = folder.path().join("data");
    let text = format!(
        "process.roles=controller\nnode.id=3000\nlog.dirs={}\nlisteners=CONTROLLER://{address}\nssl.key.password=hunter2",
        data_dir.display()
    );
    Controller::builder(ControllerConfig::parse(&text).unwrap()).cluster_id("MkU3OEVBNTcwNTJENDM2Qg")
}

#[tokio::test]
async fn the_directory_is_held_until_the_last_handle_is_dropped() {
    let folder = tempfile::tempdir().unwrap();
    let first = tokio::spawn(configure(&folder).start()).await.unwrap().unwrap();
    let clone = first.clone();
    let mut feed = first.changes_from(0);
    drop(first);

    let refusal = configure(&folder).start().await.unwrap_err();
    assert_eq!((refusal.code().as_str(), refusal.recovery()), ("DIRECTORY_IN_USE", Recovery::Wait));
    assert_eq!(timeout(PATIENCE, feed.next()).await.unwrap().unwrap().offset(), 0);
    drop(clone);
    configure(&folder).start().await.unwrap().stop().await.unwrap();
}

#[tokio::test]
async fn the_shutdown_ends_the_controller_and_its_metrics_and_later_calls_give_up() {
    let folder = tempfile::tempdir().unwrap();
    let mut registry = Registry::default();
    let (shut_down, shutdown) = oneshot::channel::<()>();
    let options = configure(&folder).metrics(&mut registry).shutdown_on(async { drop(shutdown.await) });
    let controller = options.start().await.unwrap();
    let mut metrics = String::new();
    encode(&mut metrics, &registry).unwrap();
    assert!(metrics.contains("zk2kraft_"), "{metrics}");

    drop(shut_down);
    assert_eq!(timeout(PATIENCE, controller.wait_for_end()).await.unwrap().unwrap(), ControllerEnd::Stopped);
    assert!(controller.health().unfit.is_some());
    let failure = controller.finalize(&AcceptedFindings::default()).await.unwrap_err();
    assert_eq!((failure.code().as_str(), failure.recovery()), ("CONTROLLER_STOPPED", Recovery::GiveUp));
}

#[tokio::test]
async fn a_mirror_on_the_builder_gets_the_log() {
    let folder = tempfile::tempdir().unwrap();
    let store = Arc::new(RowStore::new("sqlite", Sqlite::open(folder.path().join("mirror")).unwrap()));
    let controller = configure(&folder).mirror("sqlite", Arc::clone(&store)).start().await.unwrap();
    let verified = async {
        loop {
            match controller.verify_mirror("sqlite").await {
                Ok(report) => return report,
                Err(failure) => assert_eq!(failure.recovery(), Recovery::Wait, "{failure:?}"),
            }
            sleep(Duration::from_millis(50)).await;
        }
    };
    assert_eq!(timeout(PATIENCE, verified).await.unwrap().divergent, 0);
    assert_eq!(controller.add_mirror("sqlite", store).await.unwrap_err().recovery(), Recovery::GiveUp);
}

#[tokio::test]
async fn debug_output_has_no_password() {
    let folder = tempfile::tempdir().unwrap();
    let options = configure(&folder);
    let shown = format!("{options:?}");
    let shown = format!("{shown} {:?}", options.start().await.unwrap());
    assert!(shown.contains("3000") && !shown.contains("hunter2"), "{shown}");
}

#[cfg(feature = "operator")]
#[tokio::test]
async fn steps_without_a_view_of_the_brokers_are_refused_for_good() {
    let folder = tempfile::tempdir().unwrap();
    let controller = configure(&folder).start().await.unwrap();
    let failure = tokio::spawn(async move { controller.next_step().await }).await.unwrap().unwrap_err();
    assert_eq!(failure.recovery(), Recovery::GiveUp);
}

#[cfg(feature = "operator")]
mod steps {
    use std::io;
    use std::path::{Path, PathBuf};

    use controller::{Brokers, NodeId, Step};

    use super::configure;

    struct NoBrokers;

    #[async_trait::async_trait]
    impl Brokers for NoBrokers {
        fn locate_config(&self, _: NodeId) -> PathBuf {
            PathBuf::new()
        }

        async fn read_file(&self, _: NodeId, _: &Path) -> io::Result<Vec<u8>> {
            Err(io::ErrorKind::HostUnreachable.into())
        }

        async fn list_folder(&self, _: NodeId, _: &Path) -> io::Result<Vec<String>> {
            Err(io::ErrorKind::HostUnreachable.into())
        }

        async fn is_running(&self, _: NodeId) -> io::Result<bool> {
            Err(io::ErrorKind::HostUnreachable.into())
        }
    }

    #[tokio::test]
    async fn a_cluster_without_zookeeper_has_nothing_to_migrate_and_a_stop_is_a_step() {
        let folder = tempfile::tempdir().unwrap();
        let controller = configure(&folder).brokers(NoBrokers).start().await.unwrap();
        let step = controller.next_step().await;
        assert!(matches!(step, Ok(Step::Stay)), "{step:?}");
        controller.stop().await.unwrap();
        let step = controller.next_step().await;
        assert!(matches!(step, Ok(Step::Stopped)), "{step:?}");
    }
}

#[expect(dead_code, reason = "it is only compiled")]
fn every_future_is_send(controller: &Controller, config: &ControllerConfig, accepted: &AcceptedFindings) -> impl Send {
    (
        controller::check(config),
        controller.take_over(Default::default()),
        controller.roll_back(Default::default()),
        controller.finalize(accepted),
        controller.hand_over(controller::KafkaRelease::V3_9, Default::default()),
        controller.verify(),
        controller.verify_mirror(""),
        controller.read_status(),
        controller.wait_for_end(),
        controller.stop(),
    )
}
