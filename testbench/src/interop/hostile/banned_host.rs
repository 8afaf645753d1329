//! The brokers allow an address no connection, first in their files and then by a dynamic config. Its client asks the controller.

use std::net::Ipv4Addr;

use controller::failure::Failure;
use kafka_config::address_limits::PER_IP_OVERRIDES;
use kafka_protocol::messages::{EnvelopeRequest, FetchRequest, ListPartitionReassignmentsRequest, MetadataRequest};
use kafka_protocol::protocol::Request;

use super::secured_cluster::ATTACKER;
use crate::harness::{Cluster, REACTION_MAX, Run, Setup, eventually, until};
use crate::interop::faults::change_of_all_brokers;
use crate::kafka::KafkaConnection;

const LATER_ATTACKER: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 8);

pub(super) async fn run(run: &Run) -> Result<(), Failure> {
    let setup = Setup::brokers(2).broker_setting(PER_IP_OVERRIDES, &format!("{ATTACKER}:0"));
    let mut cluster = Cluster::start(run, setup).await?;
    cluster.fill_topic("orders", &[&[0, 1]], 10).await?;
    cluster.start_controllers().await?;
    let go = cluster.operator.run(&["go"]).await?;
    let advice =
        go.text.split_whitespace().find_map(|word| word.split_once('=').filter(|it| it.0.starts_with("zk2kraft.")));
    run.check("`go` refuses, and names a line for the controllers", go.was_refused() && advice.is_some(), &go);
    if let Some((key, value)) = advice {
        cluster.controllers.settings.set(key, value);
        cluster.take_over().await?;
    }
    let (broker, controller) = (&cluster.brokers[0].address, &cluster.controllers.first_address_among_brokers()?);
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
    cluster.client.ask(0, &ban, 1).await.map_err(Failure::failed)?;
    until("a broker follows the new value", async || count_answers(LATER_ATTACKER, broker).await == 0).await?;
    let follows = eventually(REACTION_MAX, async || {
        [count_answers(ATTACKER, controller).await, count_answers(LATER_ATTACKER, controller).await] == [3, 0]
    });
    run.check(
        "the controller follows it too",
        follows.await,
        "after a dynamic config has moved the ban to another host",
    );
    cluster.check_works().await
}

/// Sends a request for a controller, and two for a broker.
async fn count_answers(source: Ipv4Addr, address: &str) -> usize {
    let answers = [
        is_answered(source, address, &ListPartitionReassignmentsRequest::default(), 0).await,
        is_answered(source, address, &MetadataRequest::default(), 9).await,
        is_answered(source, address, &FetchRequest::default(), 12).await,
    ];
    answers.into_iter().filter(|it| *it).count()
}

async fn is_answered(source: Ipv4Addr, address: &str, request: &impl Request, version: i16) -> bool {
    let Ok(mut connection) = KafkaConnection::open_from(source, address).await else { return false };
    connection.ask(request, version).await.is_ok()
}
