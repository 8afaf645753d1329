//! Asks the agent in every broker for its clients.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use checks::{BrokerCensus, ClientCensus, ClusterFacts};
use diagnostics::MissingFact;
use futures::future::join_all;
use futures::stream::{self, StreamExt as _};
use metadata_core::id::NodeId;
use metadata_core::shell_command;
use rollout::PARALLEL_MACHINES_MAX;
use tokio::net::lookup_host;
use tokio::time::timeout;

use super::census_answer::parse_census;
use super::{AgentAnswer, AgentHost, AgentOrder};
use crate::hosts::BrokerHost;
use crate::kubernetes::BrokerPods;
use crate::setup::{MigrationFile, MigrationSetup};

const LOOKUP_TIMEOUT: Duration = Duration::from_secs(5);

/// A broker's clients or why they are not known, and its own addresses.
type BrokerReply = (Result<BrokerCensus, MissingFact>, Vec<IpAddr>);

/// Attaches the agent to each running broker in ZooKeeper mode unless it is there, and reads its list of clients. Every
/// other broker gets the reason in place of an answer. The caller must know that the operator allows the agent.
pub async fn take_census(setup: &MigrationSetup, facts: &ClusterFacts) -> ClientCensus {
    let pods = BrokerPods::of(setup);
    let ask = async |id: NodeId| -> (NodeId, BrokerReply) {
        if !facts.zookeeper.registrations.contains_key(&id) {
            let why = MissingFact::new("it is not registered in ZooKeeper, so it is down or in KRaft mode");
            return (id, (Err(why), Vec::new()));
        }
        match &pods {
            Some(pods) => (id, ask_in_pod(pods, id).await),
            None => (id, tokio::join!(ask_on_machine(&setup.file, id), resolve_listeners(facts, id))),
        }
    };
    let asking = stream::iter(list_brokers(&setup.file, facts).into_iter().map(ask));
    let replies: Vec<_> = asking.buffer_unordered(PARALLEL_MACHINES_MAX).collect().await;

    let mut census = ClientCensus::default();
    for (id, (answer, addresses)) in replies {
        census.answers.insert(id, answer);
        census.broker_addresses.extend(addresses);
    }
    census
}

/// Every broker that the cluster or the file knows of, whether it runs or not.
fn list_brokers(file: &MigrationFile, facts: &ClusterFacts) -> BTreeSet<NodeId> {
    let mut ids = BTreeSet::from_iter(facts.zookeeper.registrations.keys().copied());
    // Beside Kafka 2.8 the active controller is registered as a broker.
    ids.retain(|id| !facts.controllers.ids.contains(id));
    ids.extend(file.brokers.hosts.keys().copied().map(NodeId));
    ids.extend(facts.image.iter().flat_map(|image| image.topics().tally().brokers()));
    ids
}

async fn ask_on_machine(file: &MigrationFile, id: NodeId) -> Result<BrokerCensus, MissingFact> {
    let host = BrokerHost::read(file, id).await.map_err(MissingFact::new)?;
    if !host.runs_on_zookeeper() {
        return Err(MissingFact::new(format!("no broker runs in ZooKeeper mode with {}", host.config_location())));
    }
    ask_agent(&host.reach_agent()).await
}

async fn ask_in_pod(pods: &BrokerPods<'_>, id: NodeId) -> BrokerReply {
    let broker = match pods.read_broker(id).await {
        Ok(broker) => broker,
        Err(failure) => return (Err(MissingFact::new(failure)), Vec::new()),
    };
    let addresses: Vec<IpAddr> = broker.addresses.iter().filter_map(|address| address.parse().ok()).collect();
    if !broker.found.runs_on_zookeeper() {
        return (Err(MissingFact::new("it does not run in ZooKeeper mode")), addresses);
    }
    (ask_agent(&broker.reach_agent()).await, addresses)
}

async fn ask_agent(host: &AgentHost<'_>) -> Result<BrokerCensus, MissingFact> {
    read_answer(host.order(&AgentOrder::ListClients).await.map_err(MissingFact::new)?)
}

fn read_answer(answer: AgentAnswer) -> Result<BrokerCensus, MissingFact> {
    parse_census(&answer.map_err(|refusal| MissingFact::new(format!("it lacks the agent: {refusal}")))?)
}

impl AgentHost<'_> {
    /// Lists the clients of a broker that has the agent already. It attaches nothing, because a dry run calls it too.
    pub(crate) async fn list_clients_if_attached(&self) -> Result<BrokerCensus, MissingFact> {
        let [jar, text] = AgentOrder::ListClients.encode_with_jar(self.id);
        let call = shell_command!(
            "if may_have_agent; then order_agent {} {}; else echo none is attached; fi | emit agent-answer",
            jar,
            text
        );
        read_answer(
            self.ask("ask the forwarding agent for the broker's clients", call).await.map_err(MissingFact::new)?,
        )
    }
}

/// The addresses of the hosts that a broker advertises. They only serve to mark its connections, so a name that can't
/// be resolved here is left out.
async fn resolve_listeners(facts: &ClusterFacts, id: NodeId) -> Vec<IpAddr> {
    let Some(broker) = facts.zookeeper.registrations.get(&id) else { return Vec::new() };
    let hosts = BTreeSet::from_iter(broker.endpoints.values().filter_map(|endpoint| endpoint.host.as_deref()));
    let lookups = join_all(hosts.into_iter().map(|host| timeout(LOOKUP_TIMEOUT, lookup_host((host, 0_u16))))).await;
    lookups.into_iter().filter_map(|lookup| lookup.ok()?.ok()).flatten().map(|address| address.ip()).collect()
}

#[cfg(test)]
mod tests {
    use metadata_core::brokers::BrokerPresence;

    use super::*;
    use crate::setup::example_file;

    #[test]
    fn a_broker_that_is_down_or_missing_from_the_file_is_not_forgotten() {
        let mut file = example_file();
        file.brokers.hosts = [(1, "b1".to_owned()), (2, "b2".to_owned())].into();
        let mut facts = ClusterFacts::default();
        facts.controllers.ids.insert(NodeId(3000));
        facts.zookeeper.registrations = [1, 3, 3000].map(|id| (NodeId(id), BrokerPresence::in_zookeeper(1))).into();
        assert_eq!(list_brokers(&file, &facts), BTreeSet::from([1, 2, 3].map(NodeId)));
    }
}
