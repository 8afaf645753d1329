//! TLS between controllers, with certificates that are created for the tests.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;

use metadata_core::error::ErrorKind;
use metadata_core::id::NodeId;
use store_kraft::{KraftLog, PeerSecurity, PeerTls};

use super::harness::*;

fn openssl(dir: &Path, line: &str) {
    let made = Command::new("openssl").args(line.split(' ')).current_dir(dir).output().expect("openssl can be run");
    assert!(made.status.success(), "{line}: {}", String::from_utf8_lossy(&made.stderr));
}

/// Two certificate authorities, and a loopback certificate from each. The first has also signed one for a client.
fn certificates() -> &'static Path {
    static MADE: OnceLock<tempfile::TempDir> = OnceLock::new();
    let made = MADE.get_or_init(|| {
        let made = tempfile::tempdir().unwrap();
        let dir = made.path();
        std::fs::write(dir.join("extensions"), "subjectAltName=IP:127.0.0.1\n").unwrap();
        for authority in ["ours", "stranger"] {
            openssl(
                dir,
                &format!(
                    "req -x509 -newkey rsa:2048 -nodes -days 2 -subj /CN={authority} -keyout {authority}-ca.key -out \
                     {authority}-ca.pem"
                ),
            );
            openssl(
                dir,
                &format!(
                    "req -newkey rsa:2048 -nodes -subj /CN=controller -keyout {authority}.key -out {authority}.csr"
                ),
            );
            openssl(
                dir,
                &format!(
                    "x509 -req -in {authority}.csr -CA {authority}-ca.pem -CAkey {authority}-ca.key -CAcreateserial -days 2 \
                     -extfile extensions -out {authority}.pem"
                ),
            );
        }
        std::fs::write(dir.join("extensions"), "subjectAltName=DNS:alice.example\n").unwrap();
        openssl(dir, "req -newkey rsa:2048 -nodes -subj /CN=alice -keyout alice.key -out alice.csr");
        openssl(dir, "x509 -req -in alice.csr -CA ours-ca.pem -CAkey ours-ca.key -days 2 -extfile extensions -out alice.pem");
        made
    });
    made.path()
}

fn files(of: &str) -> PeerTls {
    let at = |name: String| -> PathBuf { certificates().join(name) };
    PeerTls::new(at(format!("{of}-ca.pem")), at(format!("{of}.pem")), at(format!("{of}.key")))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_quorum_runs_over_tls_and_a_peer_without_our_certificate_stays_out() {
    let mut quorum = Quorum::of(&[3000, 3001, 3002], &[3000, 3001, 3002]).await;
    quorum.tune = |options| options.peers.as_mut().unwrap().security = PeerSecurity::Tls(files("ours"));
    for id in ids(&[3000, 3001]) {
        quorum.start(id).await;
    }
    let (leader, epoch) = quorum.leader().await;
    make_topics(&leader, epoch, 0..5).await;

    let third = NodeId(3002);
    let intruders: [fn(&mut store_kraft::KraftLogOptions); 2] = [
        |options| options.peers.as_mut().unwrap().security = PeerSecurity::Tls(files("stranger")),
        |options| options.peers.as_mut().unwrap().security = PeerSecurity::Plaintext,
    ];
    for intruder in intruders {
        let mut options = quorum.options(third);
        intruder(&mut options);
        let log = KraftLog::open(options).await.unwrap();
        let before = leader.quorum().epoch;
        make_topics(&leader, epoch, leader_end(&leader)..leader_end(&leader) + 5).await;
        until("it has tried", || log.quorum().epoch.0 > 0 || log.quorum().members.is_empty()).await;
        assert_eq!(leader_end(&log), 0, "nothing got to it");
        assert_eq!(leader.quorum().epoch, before);
        log.shutdown().await.unwrap();
    }
    quorum.start(third).await;
    let end = make_topics(&leader, epoch, 100..105).await;
    quorum.reaches(end).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_clients_certificate_from_the_same_authority_is_not_a_voters() {
    let mut quorum = Quorum::of(&[3000, 3001, 3002], &[3000, 3001, 3002]).await;
    quorum.tune = |options| options.peers.as_mut().unwrap().security = PeerSecurity::Tls(files("ours"));
    let member = KraftLog::open(quorum.options(NodeId(3000))).await.unwrap();
    let mut options = quorum.options(NodeId(3002));
    let mut alice = files("alice");
    alice.authorities = files("ours").authorities;
    options.peers.as_mut().unwrap().security = PeerSecurity::Tls(alice);
    let intruder = KraftLog::open(options).await.unwrap();

    // A controller stores the directory of each one that it accepts.
    let is_accepted =
        || member.quorum().members.iter().any(|voter| voter.id == NodeId(3002) && voter.directory_id.is_some());
    until("she stands for election", || intruder.quorum().epoch.0 > 0 || is_accepted()).await;
    let_elections_pass().await;
    assert!(!is_accepted());
    intruder.shutdown().await.unwrap();
    member.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_voter_that_is_added_later_is_known_by_its_certificate_too() {
    let mut quorum = Quorum::of(&[3000, 3001, 3002], &[3000, 3001]).await;
    quorum.tune = |options| options.peers.as_mut().unwrap().security = PeerSecurity::Tls(files("ours"));
    for id in ids(&[3000, 3001, 3002]) {
        quorum.start(id).await;
    }
    let (leader, epoch) = quorum.leader().await;
    let third = NodeId(3002);
    leader.add_voter(third, &quorum.port_of(third).to_string()).await.unwrap();
    quorum.reaches(make_topics(&leader, epoch, 0..5).await).await;

    // The others have its address only from the log, and now need its vote.
    let former = leader.quorum().leader.unwrap();
    drop(leader);
    quorum.stop(former).await;
    let (leader, epoch) = quorum.leader().await;
    quorum.reaches(make_topics(&leader, epoch, 5..10).await).await;
}

fn leader_end(log: &KraftLog) -> u64 {
    u64::try_from(metadata_core::log::MetadataLog::extent(log).end_offset.0).unwrap()
}

#[tokio::test]
async fn files_that_can_not_be_used_are_named() {
    let quorum = Quorum::of(&[3000, 3001], &[3000, 3001]).await;
    let garbage = quorum.dir_of(NodeId(3000)).join("garbage.pem");
    std::fs::write(&garbage, "no certificate").unwrap();
    let missing = quorum.dir_of(NodeId(3000)).join("missing.pem");
    let PeerTls { authorities, certificate, key, .. } = &files("ours");
    for (files, named) in [
        (PeerTls::new(&garbage, certificate, key), &garbage),
        (PeerTls::new(authorities, &garbage, key), &garbage),
        (PeerTls::new(authorities, certificate, &garbage), &garbage),
        (PeerTls::new(authorities, certificate, &missing), &missing),
        (PeerTls::new(authorities, certificate, files("stranger").key), certificate),
    ] {
        let mut options = quorum.options(NodeId(3000));
        options.peers.as_mut().unwrap().security = PeerSecurity::Tls(files);
        let error = KraftLog::open(options).await.unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Invalid, "{error}");
        assert!(error.to_string().contains(&named.display().to_string()), "{error}");
    }
}
