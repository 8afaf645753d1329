//! Controllers in a program that is busy with other work.

use std::sync::mpsc;
use std::time::Duration;

use tokio::runtime::Builder;

use super::harness::{PATIENCE, Quorum, make_topics};

/// Much longer than it takes a leader without a confirming majority to stop acting.
const SECONDS: u64 = 10;

#[test]
fn a_handler_that_computes_for_ten_seconds_leaves_the_leadership_alone() {
    let runtime = |threads| Builder::new_multi_thread().worker_threads(threads).enable_all().build().unwrap();
    // The routes between the controllers run on the test's own runtime.
    let test = runtime(1);
    let program = runtime(1);
    let mut quorum = test.block_on(Quorum::of(&[3000, 3001, 3002], &[3000, 3001, 3002]));
    let (leader, epoch) = program.block_on(async {
        quorum.start_all().await;
        quorum.leader().await
    });
    let (compute, computes) = mpsc::channel::<()>();
    let (begin, begun) = mpsc::channel();
    program.spawn(async move {
        begin.send(()).unwrap();
        // Returns when the other end is dropped.
        computes.recv().unwrap_err();
    });
    begun.recv().unwrap();
    test.block_on(async {
        for number in 0..SECONDS {
            let made = make_topics(&leader, epoch, number..number + 1);
            tokio::time::timeout(PATIENCE, made).await.expect("the leader acts");
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    });
    drop(compute);
    drop(leader);
    program.block_on(quorum.stop_all());
}
