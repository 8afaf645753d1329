//! A topic whose id in ZooKeeper differs from the one on the brokers' disks is detected before anything is claimed, and
//! keeps its messages.
//!
//! This happens as in real clusters: an old tool writes the topic's znode without its id, and the next ZooKeeper-mode
//! controller generates another one (KAFKA-14190). The broker, which has no migration settings, is not taken over until
//! the operator has followed docs/one-restart.md.

use std::collections::BTreeSet;
use std::time::Duration;

use controller::failure::Failure;
use serde_json::{Value, json};
use store_zk::client::{ZkOp, ZkSession};
use tokio::time::{Instant, sleep};

use super::super::lab::port;
use super::super::rollback::tools::KafkaTools;
use super::super::zk_brokers::ours::Ours;
use super::super::{ClusterSpec, Findings, Lab, ZkModeCluster, consume};
use super::CONTROLLER;
use crate::kafka::Release;

const TOPIC: &str = "orders";
const ZNODE: &str = "/brokers/topics/orders";

/// How long a broker may take to become the controller, and to give the topic an id.
const ELECTED_WITHIN: Duration = Duration::from_secs(60);

pub(super) async fn run(lab: &Lab, findings: &mut Findings) -> Result<(), Failure> {
    let kafka = lab.kafka(Release::V3_9).await?;
    let cluster = ZkModeCluster::start(lab, "other-id", ClusterSpec::new(&kafka, 1)).await?;
    let asked = KafkaTools::new(&cluster);
    asked.create(TOPIC).await?;
    let messages: Vec<String> = (0..1_100).map(|number| format!("message {number}")).collect();
    let messages: Vec<&str> = messages.iter().map(String::as_str).collect();
    let (before, after) = messages.split_at(1_000);
    asked.produce(TOPIC, before).await?;

    let session = cluster.zookeeper_client()?.connector()?.connect().await?;
    let on_disks = topic(&*session).await?;
    lab.note("writing the topic without its id, like an old tool, and electing another controller");
    let without_id = json!({ "version": 1, "partitions": on_disks["partitions"] });
    let made_up = elected_with(&*session, &without_id).await?;
    asked.produce(TOPIC, after).await?;

    lab.note("telling our controller to take over");
    let (listener, among_brokers) = (port()?, port()?);
    let mut ours = Ours::without_settings(&cluster, "ours-other-id", CONTROLLER, listener, among_brokers)?;
    ours.keeps_waiting_for(&["other topic ids than their znodes have", TOPIC, &made_up]).await?;
    let going = ours.go()?;
    let is_controller = |znode: &Value| znode["brokerid"] == json!(CONTROLLER);
    ours.tries_again().await?;
    ours.keeps_waiting_for(&["other topic ids than their znodes have"]).await?;
    if is_controller(&read(&*session, "/controller").await?) {
        findings.broken("ZooKeeper was claimed although a broker has a topic with another id");
    }

    lab.note("the id is put back, and the next controller reads it");
    elected_with(&*session, &on_disks).await?;
    // It is refused if this takes longer than a minute.
    if going.await.is_err() {
        ours.go()?.await?;
    }
    if !is_controller(&read(&*session, "/controller").await?) {
        findings.broken("our controller does not take over once the id is put back");
    }
    let found = consume(&kafka, &cluster.bootstrap(), TOPIC, "after", messages.len()).await?;
    let there: BTreeSet<&str> = found.iter().map(String::as_str).collect();
    let gone = messages.iter().filter(|message| !there.contains(*message)).count();
    if gone > 0 {
        findings.broken(format!("{gone} messages of a topic with another id are gone"));
    }
    findings.say(format!(
        "a topic with another id in ZooKeeper: detected before the claim, and all {} messages still exist",
        found.len()
    ));
    Ok(())
}

async fn read(session: &dyn ZkSession, path: &str) -> Result<Value, Failure> {
    let read = session.get_data(path).await?;
    serde_json::from_slice(&read.data).map_err(|error| Failure::failed(format!("{path} is not JSON")).because(&error))
}

async fn topic(session: &dyn ZkSession) -> Result<Value, Failure> {
    read(session, ZNODE).await
}

/// Writes the topic's znode, and lets another controller be elected. Returns the topic's new id.
async fn elected_with(session: &dyn ZkSession, znode: &Value) -> Result<String, Failure> {
    let write = ZkOp::set_data(ZNODE, znode.to_string(), None);
    session.multi(vec![write, ZkOp::delete("/controller", None)]).await?;
    let deadline = Instant::now() + ELECTED_WITHIN;
    loop {
        let id = topic(session).await?["topic_id"].as_str().map(str::to_owned);
        if let (Some(id), Some(_)) = (id, session.exists("/controller").await?) {
            return Ok(id);
        }
        if Instant::now() > deadline {
            return Err(Failure::failed("no controller in ZooKeeper mode gives the topic an id"));
        }
        sleep(Duration::from_millis(200)).await;
    }
}
