//! Messages that are wrong although their checksum is right, as after a fault in a controller's memory.
//!
//! Raft can't defend against a voter that lies to win an election, or against a leader that sends wrong records. So the faulty
//! voter here is a follower whose own requests never arrive.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use metadata_core::id::NodeId;
use metadata_core::log::MetadataLog as _;
use parking_lot::Mutex;
use store_kraft::KraftLog;
use tokio::io::AsyncWriteExt as _;
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpStream};

use super::harness::*;
use super::hostile::{framed, read_message};

const HEALTHY: [NodeId; 2] = [NodeId(3000), NodeId(3001)];
const FAULTY: NodeId = NodeId(3002);

/// The beginning of a request, and of an answer (`codec.rs`).
const REQUEST: [u8; 3] = [1, 10, 1];
const ANSWER: [u8; 3] = [1, 11, 1];

/// The highest number of 64 bits, as it is encoded.
const HIGHEST: [u8; 9] = [0xfd, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff];

/// Starts three controllers, and returns the faulty one separately. `edit` gets all requests to it, and its answers.
pub(crate) async fn start_with_faulty_voter(
    edit: impl Fn(&mut Vec<u8>) + Clone + Send + Sync + 'static,
) -> (Quorum, KraftLog) {
    let mut quorum = Quorum::of(&[3000, 3001, 3002], &[3000, 3001, 3002]).await;
    let front = TcpListener::bind(quorum.port_of(FAULTY)).await.unwrap();
    for id in HEALTHY {
        quorum.route(FAULTY, id).cut();
        quorum.start(id).await;
    }
    let mut options = quorum.options(FAULTY);
    options.peers.as_mut().unwrap().listen = "127.0.0.1:0".to_owned();
    let faulty = KraftLog::open(options).await.unwrap();
    let back = faulty.listens_at().unwrap();
    tokio::spawn(async move {
        while let Ok((mut from, _)) = front.accept().await {
            let Ok(mut to) = TcpStream::connect(back).await else { continue };
            let edit = edit.clone();
            tokio::spawn(async move {
                let (requests, backward) = from.split();
                let (answers, onward) = to.split();
                tokio::select! {
                    () = copy_messages(requests, onward, &edit) => {}
                    () = copy_messages(answers, backward, &edit) => {}
                }
            });
        }
    });
    (quorum, faulty)
}

async fn copy_messages(mut from: ReadHalf<'_>, mut to: WriteHalf<'_>, edit: &impl Fn(&mut Vec<u8>)) {
    while let Some(mut message) = read_message(&mut from).await {
        edit(&mut message);
        if to.write_all(&framed(&message)).await.is_err() {
            return;
        }
    }
}

/// Creates a topic, and tries again after a change of the leader.
async fn make_topic(quorum: &Quorum, number: u64) {
    let making = async {
        loop {
            let (leader, epoch) = quorum.leader_among(&HEALTHY).await;
            if has_topic(&leader, number) || leader.append(one_topic(&leader, epoch, number)).await.is_ok() {
                break;
            }
        }
    };
    tokio::time::timeout(PATIENCE, making).await.expect("the healthy voters commit");
}

async fn check_healthy_voters(quorum: &mut Quorum, topics: u64) {
    for id in HEALTHY {
        until("a healthy voter has every topic", || (0..topics).all(|number| has_topic(quorum.log(id), number))).await;
    }
    for id in HEALTHY {
        // This fails if the log has stopped by itself.
        quorum.stop(id).await;
    }
    let [one, other] = HEALTHY.map(|id| log_bytes(&quorum.dir_of(id)));
    assert!(one.starts_with(&other) || other.starts_with(&one));
}

#[tokio::test(flavor = "multi_thread")]
async fn wrong_answers_with_a_right_checksum_do_not_stop_the_leader() {
    let wrong_answers: Vec<(&str, Vec<u8>)> = vec![
        ("a conflict with what it has", vec![0, 1]),
        ("a higher vote that is lower", vec![0, 2, 0, 0, 0]),
        ("a higher vote for a stranger", [&[0, 2, 50][..], &HIGHEST, &[1]].concat()),
        ("the last epoch", [&[0, 2][..], &HIGHEST, &[0, 0]].concat()),
        ("an answer of another kind", vec![2, 0, 0, 0]),
        ("an answer to a chunk", vec![3]),
    ];
    // What is to replace the next answer to an append.
    let pending = Arc::new(Mutex::new(None::<Vec<u8>>));
    let taken = Arc::clone(&pending);
    let (mut quorum, faulty) = start_with_faulty_voter(move |message| {
        if message.strip_prefix(&ANSWER).is_some_and(|rest| rest[0] == 0)
            && let Some(wrong) = taken.lock().take()
        {
            *message = [&ANSWER[..], &wrong].concat();
        }
    })
    .await;
    let mut topics = 0;
    for (name, answer) in wrong_answers {
        *pending.lock() = Some(answer);
        make_topic(&quorum, topics).await;
        until(name, || pending.lock().is_none()).await;
        make_topic(&quorum, topics + 1).await;
        topics += 2;
    }
    until("the follower catches up", || has_topic(&faulty, topics - 1)).await;
    check_healthy_voters(&mut quorum, topics).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn wrong_requests_with_a_right_checksum_harm_only_the_voter_that_gets_them() {
    // The last message of each kind and length, before it was changed.
    let seen = Arc::new(Mutex::new(BTreeMap::new()));
    let changes_left = Arc::new(AtomicUsize::new(0));
    let noted = Arc::clone(&seen);
    let left = Arc::clone(&changes_left);
    let (mut quorum, faulty) = start_with_faulty_voter(move |message| {
        noted.lock().insert((message[..4].to_vec(), message.len() / 16), message.clone());
        if message.starts_with(&REQUEST)
            && let Ok(turn) = left.try_update(Ordering::Relaxed, Ordering::Relaxed, |count| count.checked_sub(1))
        {
            let at = REQUEST.len() + turn % (message.len() - REQUEST.len());
            message[at] ^= 1 << (turn % 3);
        }
    })
    .await;
    make_topic(&quorum, 0).await;
    until("the follower has the first topic", || has_topic(&faulty, 0)).await;
    changes_left.store(30, Ordering::Relaxed);
    for number in 1..40 {
        make_topic(&quorum, number).await;
    }
    until("all changes are made", || changes_left.load(Ordering::Relaxed) == 0).await;
    make_topic(&quorum, 40).await;
    check_healthy_voters(&mut quorum, 41).await;

    // The seeds of the fuzzer: see `fuzz/captures/capture.sh`.
    if let Some(file) = std::env::var_os("CAPTURE_TO") {
        let lines: String = seen.lock().values().map(|message| STANDARD.encode(message) + "\n").collect();
        std::fs::write(file, lines).unwrap();
    }
}
