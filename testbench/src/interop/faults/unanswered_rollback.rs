//! ZooKeeper applies the multi of `controller rollback`, the answer is lost, and the controllers stay cut off from it.
//!
//! A broker becomes the controller, but the others still have our address. If our controllers answer them, two
//! controllers hand out the same producer ids, and Kafka drops the messages of one of the two producers as duplicates.

use std::collections::BTreeSet;

use cluster::{ClusterFixture as _, ClusterSetup, REACTION_MAX, ScenarioRun, TestCluster, holds_within, wait_until};
use diagnostics::Failure;
use kafka_protocol::messages::{AllocateProducerIdsRequest, InitProducerIdRequest};
use testbed::kafka::{KafkaConnection, check_code};

/// A broker has at most two blocks of 1,000 ids (`RPCProducerIdManager`), so it must ask for another to hand out these.
const PRODUCER_IDS: usize = 2_100;

pub(super) async fn run(run: &ScenarioRun) -> Result<(), Failure> {
    // With the default, `controller rollback` waits for minutes.
    let setup = ClusterSetup::brokers(2).controllers(3).controller_setting("zookeeper.connection.timeout.ms", "3000");
    let mut cluster = TestCluster::start(run, setup).await?;
    cluster.fill_topic("orders", &[&[0, 1]], 100).await?;
    cluster.take_over().await?;

    run.step("rollback, whose answer is lost");
    cluster.controllers.link.proxy.isolate_after_deletion("/migration");
    let rollback = cluster.spawn_at_leader("controller rollback").await?;
    let is_a_broker = async || cluster.is_governed_by_broker().await;
    wait_until("a broker is the controller", is_a_broker).await?;
    cluster.controllers.link.cut();
    let rollback = rollback.finish().await?;
    run.check("`controller rollback` does not claim to know the outcome", !rollback.succeeded(), &rollback);
    let answers = ask_as_broker(&cluster).await;
    let answers: Vec<_> = answers.iter().map(|answer| answer.as_ref().map_err(Failure::what)).collect();
    let are_passive = answers.iter().all(|answer| *answer == Err("NotController"));
    run.check("each of our controllers answers NOT_CONTROLLER", are_passive, format_args!("{answers:?}"));

    let of_broker_0 = fetch_producer_ids(&cluster, 0).await?;
    run.step("broker 1 is restarted, and so forgets our address");
    cluster.brokers[1].restart().await?;
    let twice = fetch_producer_ids(&cluster, 1).await?.intersection(&of_broker_0).count();
    run.check("no producer id is handed out twice", twice == 0, format_args!("{twice} of {PRODUCER_IDS} were"));
    let in_sync = cluster.wait_for_sync_within(REACTION_MAX).await;
    let seen = in_sync.as_ref().err().map_or("broker 1 is back in the ISR", Failure::what);
    run.check("changes of ISRs reach ZooKeeper's controller", in_sync.is_ok(), seen);

    run.step("the controllers reach ZooKeeper again");
    cluster.controllers.link.heal();
    let have_ended = holds_within(REACTION_MAX, async || cluster.controllers.exit_codes() == [Some(0); 3]).await;
    let codes = cluster.controllers.exit_codes();
    run.check("they finish the rollback, and stop", have_ended, format_args!("exit codes {codes:?}"));
    cluster.check_works().await
}

/// What each controller answers if a broker asks it for producer ids.
async fn ask_as_broker(cluster: &TestCluster<'_>) -> Vec<Result<(), Failure>> {
    let ask = async |address: &String| {
        let response = KafkaConnection::open(address).await?.ask(&AllocateProducerIdsRequest::default(), 0).await?;
        check_code(response.error_code)
    };
    futures::future::join_all(cluster.controllers.voters.0.values().map(ask)).await
}

/// Gets ids from a broker as new idempotent producers do. The broker refuses while it waits for a block.
pub(super) async fn fetch_producer_ids(cluster: &TestCluster<'_>, broker: i32) -> Result<BTreeSet<i64>, Failure> {
    let request = InitProducerIdRequest::default().with_transactional_id(None).with_transaction_timeout_ms(60_000);
    let mut ids = BTreeSet::new();
    wait_until(&format!("broker {broker} hands out {PRODUCER_IDS} producer ids"), async || {
        let Ok(mut connection) = cluster.client.connect(broker).await else { return false };
        while ids.len() < PRODUCER_IDS {
            match connection.ask(&request, 4).await {
                Ok(response) if response.error_code == 0 && ids.insert(response.producer_id.0) => {}
                _ => return false,
            }
        }
        true
    })
    .await?;
    Ok(ids)
}
