//! The brokers allow an address no connection, in their files or by a dynamic config, before the takeover or after it.
//! Its client asks the controller.

use std::net::Ipv4Addr;

use cluster::{
    ClusterFixture as _, ClusterSetup, REACTION_MAX, ScenarioRun, TestCluster, change_of_all_brokers, holds_within,
    wait_until,
};
use diagnostics::Failure;
use kafka_config::address_limits::PER_IP_OVERRIDES;
use kafka_protocol::messages::{EnvelopeRequest, FetchRequest, ListPartitionReassignmentsRequest, MetadataRequest};
use kafka_protocol::protocol::Request;

use super::ask_from;
use super::secured_cluster::ATTACKER;

const LATER_ATTACKER: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 8);

/// Only the file of broker 1 bans it.
const THIRD_ATTACKER: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 7);

/// How the settings begin that only our controllers have.
const OUR_PREFIX: &str = "zk2kraft.";

pub(super) async fn run(run: &ScenarioRun) -> Result<(), Failure> {
    let setup = ClusterSetup::brokers(2).broker_setting(PER_IP_OVERRIDES, &format!("{ATTACKER}:0"));
    let mut cluster = TestCluster::start(run, setup).await?;
    cluster.fill_topic("orders", &[&[0, 1]], 10).await?;
    cluster.brokers[1].stop().await?;
    cluster.start_controllers().await?;
    let go = cluster.order_takeover_without(1).await;
    let advice = go.find_setting(OUR_PREFIX);
    run.check("the takeover is refused, with a line for the controllers", go.was_refused() && advice.is_some(), &go);
    if let Some((key, value)) = advice {
        cluster.controllers.set(&key, &value)?;
        cluster.start_controllers().await?;
        cluster.order_takeover_without(1).await.require_success()?;
    }
    cluster.brokers[1].settings.set(PER_IP_OVERRIDES, format!("{THIRD_ATTACKER}:0"));
    cluster.brokers[1].start().await?;
    follow_status(&mut cluster, THIRD_ATTACKER, "a broker that was absent returns with another list").await?;
    cluster.wait_until_in_sync().await?;

    let broker = &cluster.brokers[0].address.clone();
    let controller = &cluster.controllers.relay_address("PLAINTEXT")?;
    let answered = [count_answers(ATTACKER, controller).await, count_answers(LATER_ATTACKER, controller).await];
    run.check("the controller refuses only the banned host", answered == [0, 3], format_args!("answers: {answered:?}"));

    let own = cluster.controllers.voters.0.values().next().cloned().unwrap_or_default();
    let forwards = async |source| is_answered(source, &own, &EnvelopeRequest::default(), 0).await;
    let answered = [forwards(ATTACKER).await, forwards(LATER_ATTACKER).await];
    run.check(
        "so does its own listener, even for an Envelope",
        answered == [false, true],
        format_args!("answered: {answered:?}"),
    );

    let ban = change_of_all_brokers(PER_IP_OVERRIDES, "127.0.0.8:0");
    cluster.client.ask(0, &ban, 1).await?;
    wait_until("a broker follows the new value", async || count_answers(LATER_ATTACKER, broker).await == 0).await?;
    let follows = holds_within(REACTION_MAX, async || {
        [count_answers(ATTACKER, controller).await, count_answers(LATER_ATTACKER, controller).await] == [3, 0]
    });
    run.check(
        "the controller follows it too",
        follows.await,
        "after a dynamic config has moved the ban to another host",
    );
    follow_status(&mut cluster, LATER_ATTACKER, "a dynamic config bans a host, and there is no authorizer").await?;
    cluster.check_works().await
}

/// Checks that `status` names a line for the controllers, and that with it `host` can't even send what brokers send.
async fn follow_status(cluster: &mut TestCluster<'_>, host: Ipv4Addr, when: &str) -> Result<(), Failure> {
    let mut advice = None;
    // A broker's settings are read again after a minute.
    let warns = holds_within(2 * REACTION_MAX, async || {
        advice = cluster
            .attempt_at_leader("controller status")
            .await
            .ok()
            .and_then(|output| output.find_setting(OUR_PREFIX));
        advice.is_some()
    });
    let warns = warns.await;

    cluster.run.check(&format!("`status` warns if {when}"), warns, format_args!("{advice:?}"));
    let Some((key, value)) = advice else { return Ok(()) };
    cluster.controllers.set(&key, &value)?;
    cluster.start_controllers().await?;
    cluster.wait_for_dual_write().await?;
    let own = cluster.controllers.voters.0.values().next().cloned().unwrap_or_default();
    let forwards = async |source| is_answered(source, &own, &EnvelopeRequest::default(), 0).await;
    let answered = [forwards(host).await, forwards(Ipv4Addr::LOCALHOST).await];
    cluster.run.check(
        "with that line its Envelope is refused",
        answered == [false, true],
        format_args!("answered: {answered:?}"),
    );
    Ok(())
}

/// Sends a request for a controller, and two for a broker.
async fn count_answers(source: Ipv4Addr, address: &str) -> usize {
    let answers = [
        is_answered(source, address, &ListPartitionReassignmentsRequest::default(), 0).await,
        is_answered(source, address, &MetadataRequest::default(), 9).await,
        is_answered(source, address, &FetchRequest::default(), 12).await,
    ];
    answers.into_iter().filter(|is_answered| *is_answered).count()
}

async fn is_answered(source: Ipv4Addr, address: &str, request: &impl Request, version: i16) -> bool {
    ask_from(source, address, request, version).await.is_ok()
}
