//! Controllers as processes: one is suspended and resumed, others are killed.

use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use control_protocol::{ChangeReport, ControlRequest, ask};
use controller_engine::{RollbackReport, StatusReport, VerifyReport};
use metadata_core::id::NodeId;
use stand_ins::seed::PASSWORD_ENCODER_SECRET;
use testbed::local_quorum::{FleetView, LocalQuorum, LocalQuorumSpec, compare_logs, find_leader_dir, members_in};
use zk_servers::server::ZkServer;

use super::trio::{IDS, PATIENCE, judged, seeded, topic_named};

fn started(folder: &Path, zookeeper: &str) -> LocalQuorum {
    started_as(PathBuf::from(env!("CARGO_BIN_EXE_testbench")), folder, zookeeper)
}

fn started_as(program: PathBuf, folder: &Path, zookeeper: &str) -> LocalQuorum {
    let config = folder.join("zookeeper.properties");
    let text = format!("zookeeper.connect={zookeeper}\npassword.encoder.secret={PASSWORD_ENCODER_SECRET}\n");
    std::fs::write(&config, text).unwrap();
    LocalQuorum::start(LocalQuorumSpec {
        program,
        folder: folder.join("controllers"),
        ids: IDS.into(),
        settings: kafka_config::Properties::read(&config).unwrap(),
        flags: vec!["--unserved-brokers".to_owned()],

        brokers: None,
    })
    .unwrap()
}

async fn asked<T: serde::de::DeserializeOwned>(data_dir: &Path, request: &ControlRequest) -> T {
    ask(data_dir, request, |_| {}).await.unwrap().unwrap()
}

async fn make(fleet: &LocalQuorum, id: NodeId, topic: &str) {
    let made: ChangeReport = asked(&fleet.data_dir(id), &ControlRequest::from(topic_named(topic))).await;
    assert_eq!(made.changes, 1);
}

async fn dual_writer(fleet: &LocalQuorum, but: Option<NodeId>) -> NodeId {
    let fits = |view: &FleetView| view.dual_writer().is_some_and(|(id, _)| Some(id) != but);
    fleet.wait("a leader dual-writes", PATIENCE, fits).await.unwrap().dual_writer().unwrap().0
}

/// Compares every znode, stops all controllers, and compares their logs byte by byte.
async fn ends_well(mut fleet: LocalQuorum, leader: NodeId, folder: &Path, server: &ZkServer) {
    let verified: VerifyReport =
        asked(&fleet.data_dir(leader), &ControlRequest::Verify { differences_max: 10, show_secrets: false }).await;
    assert_eq!(verified.total.divergent, 0, "{verified:#?}");
    fleet.stop().await;
    assert!(compare_logs(&members_in(&folder.join("controllers"))).unwrap().batches > 0);
    judged(server);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_that_sleeps_is_replaced_and_wakes_up_as_a_follower() {
    let folder = tempfile::tempdir().unwrap();
    let (server, _) = seeded(421).await;
    let fleet = started(folder.path(), &server.address());
    let mut last = None;
    for round in 0..3 {
        let old = dual_writer(&fleet, None).await;
        make(&fleet, old, &format!("before-{round}")).await;
        fleet.signal(old, "STOP").unwrap();
        let new = dual_writer(&fleet, Some(old)).await;
        make(&fleet, new, &format!("meanwhile-{round}")).await;
        fleet.signal(old, "CONT").unwrap();
        let follows = |view: &FleetView| {
            view.answering().any(|(id, status)| {
                id == old
                    && status.driver_state == Some(migration::DriverState::Inactive)
                    && status.quorum.as_ref().is_some_and(|quorum| quorum.leader == Some(new.0))
            })
        };
        fleet.wait("it woke up as a follower", PATIENCE, follows).await.unwrap();
        last = Some(new);
    }
    let leader = dual_writer(&fleet, None).await;
    assert_eq!(Some(leader), last, "the suspended controller disturbed no other when it continued");
    ends_well(fleet, leader, folder.path(), &server).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn all_are_killed_at_once_and_go_on_where_they_were() {
    let folder = tempfile::tempdir().unwrap();
    let (server, _) = seeded(422).await;
    let mut fleet = started(folder.path(), &server.address());
    let leader = dual_writer(&fleet, None).await;
    make(&fleet, leader, "before").await;
    let before: StatusReport = asked(&fleet.data_dir(leader), &ControlRequest::Status).await;
    for id in IDS {
        fleet.kill(id);
    }
    for id in IDS {
        fleet.start_member(id).unwrap();
    }
    let leader = dual_writer(&fleet, None).await;
    let after: StatusReport = asked(&fleet.data_dir(leader), &ControlRequest::Status).await;
    assert!(after.log_end_offset >= before.log_end_offset && after.sync.is_none(), "{after:#?}");
    assert_eq!(after.topics, before.topics);
    assert_eq!(find_leader_dir(&folder.path().join("controllers")).await.unwrap(), fleet.data_dir(leader));
    fleet.stop().await;
    let stopped = fleet.poll_all().await;
    assert_eq!(stopped.answering().count(), 0);
    tokio::time::timeout(PATIENCE, find_leader_dir(&folder.path().join("controllers"))).await.unwrap().unwrap();
}

/// A program that kills itself at a certain moment, as long as the file `fate` is next to it.
fn mortal(folder: &Path) -> PathBuf {
    let path = folder.join("mortal");
    let text = format!(
        "#!/bin/sh\nif [ -f {0}/fate ]; then XTASK_DIE_AT=$(cat {0}/fate); export XTASK_DIE_AT; fi\nexec {1} \"$@\"\n",
        folder.display(),
        env!("CARGO_BIN_EXE_testbench")
    );
    std::fs::write(&path, text).unwrap();
    std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o700)).unwrap();
    path
}

/// After the claim, the brokers have no controllers but ours. So the remaining ones must continue, even if they never
/// heard of the one that made the claim.
#[tokio::test(flavor = "multi_thread")]
async fn a_leader_that_dies_while_it_copies_and_stays_dead_does_not_hold_up_the_others() {
    let folder = tempfile::tempdir().unwrap();
    let (server, _) = seeded(423).await;
    std::fs::write(folder.path().join("fate"), "copy-read:before").unwrap();
    let mut fleet = started_as(mortal(folder.path()), folder.path(), &server.address());
    let dies = async {
        loop {
            let dead = IDS.into_iter().find(|id| fleet.members()[id].ended().is_some());
            match dead {
                Some(id) => return id,
                None => tokio::time::sleep(Duration::from_millis(20)).await,
            }
        }
    };
    let dead = tokio::time::timeout(PATIENCE, dies).await.unwrap();
    std::fs::remove_file(folder.path().join("fate")).unwrap();
    for id in IDS {
        fleet.kill(id);
    }
    for id in IDS.into_iter().filter(|id| *id != dead) {
        fleet.start_member(id).unwrap();
    }
    let leader = dual_writer(&fleet, Some(dead)).await;
    let status: StatusReport = asked(&fleet.data_dir(leader), &ControlRequest::Status).await;
    assert_eq!(status.decision.as_deref(), Some("DUAL_WRITE_DISAGREED"), "{status:#?}");
    assert!(
        status.warnings.iter().any(|warning| warning.contains(&format!("controller {dead} has not announced itself"))),
        "{status:#?}"
    );

    fleet.start_member(dead).unwrap();
    let agree = |view: &FleetView| {
        view.dual_writer().is_some_and(|(_, status)| status.decision.as_deref() == Some("DUAL_WRITE"))
    };
    fleet.wait("all agree again", PATIENCE, agree).await.unwrap();
    ends_well(fleet, leader, folder.path(), &server).await;
}

/// The quorum has begun a rollback, and its leader dies before it has changed ZooKeeper. Then all controllers are
/// restarted.
#[tokio::test(flavor = "multi_thread")]
async fn a_rollback_whose_leader_died_is_finished_by_the_next_one() {
    let folder = tempfile::tempdir().unwrap();
    let (server, settings) = seeded(424).await;
    std::fs::write(folder.path().join("fate"), "rollback-write:before").unwrap();
    let mut fleet = started_as(mortal(folder.path()), folder.path(), &server.address());
    let leader = dual_writer(&fleet, None).await;
    let order = ControlRequest::Rollback { dry_run: false, election_seconds: 0, despite_brokers: false };
    ask::<RollbackReport>(&fleet.data_dir(leader), &order, |_| {}).await.unwrap_err();
    std::fs::remove_file(folder.path().join("fate")).unwrap();
    for id in IDS {
        fleet.kill(id);
    }
    for id in IDS {
        fleet.start_member(id).unwrap();
    }
    until_ended(&fleet, &IDS).await;
    let session = settings.client.connector().unwrap().connect().await.unwrap();
    for path in ["/migration", "/controller"] {
        assert!(session.exists(path).await.unwrap().is_none(), "{path}");
    }
    for id in IDS {
        let seal = data_directory::rollback_seal::RollbackSeal::read(&fleet.data_dir(id)).unwrap().unwrap();
        assert!(seal.is_done() && seal.voters == IDS.map(|id| id.0), "{id}: {seal:?}");
    }
}

async fn until_ended(fleet: &LocalQuorum, ids: &[NodeId]) {
    let ended = async {
        while ids.iter().any(|id| fleet.members()[id].ended().is_none()) {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    tokio::time::timeout(PATIENCE, ended).await.unwrap();
}

/// The others finish the rollback and stop, so the dead leader never gets a majority again.
#[tokio::test(flavor = "multi_thread")]
async fn a_leader_that_died_in_a_rollback_learns_from_zookeeper_that_it_is_done() {
    let folder = tempfile::tempdir().unwrap();
    let (server, _) = seeded(425).await;
    std::fs::write(folder.path().join("fate"), "rollback-write:after").unwrap();
    let mut fleet = started_as(mortal(folder.path()), folder.path(), &server.address());
    let leader = dual_writer(&fleet, None).await;
    let order = ControlRequest::Rollback { dry_run: false, election_seconds: 0, despite_brokers: false };
    ask::<RollbackReport>(&fleet.data_dir(leader), &order, |_| {}).await.unwrap_err();
    std::fs::remove_file(folder.path().join("fate")).unwrap();
    until_ended(&fleet, &IDS).await;
    fleet.start_member(leader).unwrap();
    until_ended(&fleet, &[leader]).await;
    let seal = std::fs::read_to_string(fleet.data_dir(leader).join("rollback.json")).unwrap();
    assert!(!seal.contains("\"done_ms\": null"), "{seal}");
}
