//! Who runs each client: what the brokers' agents have seen, merged into one list.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use diagnostics::{MissingFact, counted};
use kafka_config::kraft_mode::TargetRelease;
use metadata_core::foreign_text::abbreviate_list;
use metadata_core::id::NodeId;
use serde::Serialize;

use crate::inventory::{describe_outlook, find_refusal, predict_logins};
use crate::{ClientSoftware, ClusterFacts, Kafka4Support};

/// How many users and addresses a finding names.
pub(crate) const OWNERS_NAMED_MAX: usize = 5;

/// What the brokers' agents have reported about clients. It is empty unless the operator has asked for it, or a
/// broker without JMX is about to be restarted.
#[derive(Debug, Clone, Default)]
pub struct ClientCensus {
    /// Whether the operator forbids the agent, so that there can't be a list.
    pub is_forbidden: bool,
    /// The answer of each broker, or why there is none.
    pub answers: BTreeMap<NodeId, Result<BrokerCensus, MissingFact>>,
    /// The addresses of the brokers' machines or pods, as far as they are known.
    pub broker_addresses: BTreeSet<IpAddr>,
}

/// What the agent in one broker has seen.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct BrokerCensus {
    /// When it began to watch, in milliseconds since 1970 by the broker's clock.
    pub since_ms: i64,
    /// Whether it has left out clients because there were too many.
    pub is_full: bool,
    /// Why it could not look at the open connections.
    pub unread_connections: Option<String>,
    /// How many lines of its answer could not be understood.
    pub unreadable_lines: usize,
    /// The clients.
    pub clients: Vec<SeenClient>,
}

/// One user with one kind of software at one address.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct SeenClient {
    /// The software and the listener.
    #[serde(flatten)]
    pub software: ClientSoftware,
    /// Its principal, such as `User:alice`.
    pub user: String,
    /// The address from which it has connected.
    pub address: IpAddr,
    /// Its latest `client.id`. It is empty if the client was seen only as an open connection.
    pub client_id: String,
    /// When it was last seen, in milliseconds since 1970 by the broker's clock.
    pub last_seen_ms: i64,
}

/// Whose a connection seems to be. A client can imitate the others, so no rule depends on this.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum ConnectionOrigin {
    /// An application or a tool.
    Client,
    /// A broker.
    Broker,
    /// This program, or one of its controllers.
    Zk2kraft,
}

/// A client, with all that the brokers know of it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct ListedClient {
    /// The client, with its latest time and client id at any broker.
    #[serde(flatten)]
    pub seen: SeenClient,
    /// The ids of the brokers that have seen it.
    pub brokers: BTreeSet<i32>,
    /// Whose it seems to be.
    pub origin: ConnectionOrigin,
    /// Whether the new release is known to refuse its software.
    pub is_refused: bool,
    /// What the new release will do to it, in a few words.
    pub outlook: String,
}

/// The clients of all brokers.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct ClientList {
    /// First the refused clients, then the others, and last the cluster's own connections.
    pub clients: Vec<ListedClient>,
    /// When each broker that has answered began to watch, by its id.
    pub watched_since_ms: BTreeMap<i32, i64>,
    /// What the list lacks, each with the broker and the reason.
    pub unseen: Vec<String>,
}

impl ClientCensus {
    /// The clients of every broker that has answered. One that uses several brokers appears several times.
    pub(crate) fn list_sightings(&self) -> impl Iterator<Item = (NodeId, &SeenClient)> {
        let answered = self.answers.iter().filter_map(|(id, answer)| Some((*id, answer.as_ref().ok()?)));
        answered.flat_map(|(id, census)| census.clients.iter().map(move |client| (id, client)))
    }

    /// Who runs each kind of software, as in "User:alice at 10.0.0.7".
    pub(crate) fn list_owners(&self) -> BTreeMap<&ClientSoftware, BTreeSet<String>> {
        let mut owners = BTreeMap::<_, BTreeSet<String>>::new();
        for (_, client) in self.list_sightings() {
            owners.entry(&client.software).or_default().insert(format!("{} at {}", client.user, client.address));
        }
        owners
    }

    pub(crate) fn has_answer_of(&self, id: NodeId) -> bool {
        self.answers.get(&id).is_some_and(Result::is_ok)
    }
}

impl BrokerCensus {
    fn list_gaps(&self) -> Vec<String> {
        let mut gaps = Vec::new();
        if self.is_full {
            gaps.push("further clients, because its list is full".to_owned());
        }
        if let Some(reason) = &self.unread_connections {
            gaps.push(format!(
                "clients that have not asked for metadata, because its connections can't be read: {reason}"
            ));
        }
        if self.unreadable_lines > 0 {
            gaps.push(format!("{} of its answer, which can't be understood", counted(self.unreadable_lines, "line")));
        }
        gaps
    }
}

impl ClientList {
    /// Merges the brokers' answers.
    pub fn of(facts: &ClusterFacts) -> Self {
        let mut list = Self { clients: merge_clients(facts), ..Self::default() };
        for (id, answer) in &facts.brokers.census.answers {
            match answer {
                Ok(census) => {
                    list.watched_since_ms.insert(id.0, census.since_ms);
                    list.unseen.extend(census.list_gaps().iter().map(|gap| format!("broker {id}: {gap}")));
                }
                Err(why) => list.unseen.push(format!("broker {id}: any of its clients, because {why}")),
            }
        }
        list
    }
}

/// What a broker's list shows about Kafka 4, and what it leaves open. `None` if the broker was not asked.
pub(crate) fn describe_evidence(id: NodeId, facts: &ClusterFacts) -> Option<String> {
    let census = match facts.brokers.census.answers.get(&id)? {
        Ok(census) => census,
        Err(why) => return Some(format!("Its agent has not listed them either, because {why}")),
    };

    let mut served = BTreeSet::new();
    let mut doubtful = BTreeSet::new();
    let mut is_served = BTreeMap::new();
    for client in census.clients.iter().filter(|client| guess_origin(client, facts) == ConnectionOrigin::Client) {
        let software = &client.software;
        let judge = || predict_logins(software, facts).iter().all(|(_, support)| *support == Kafka4Support::Served);
        if software.is_named() && *is_served.entry(software).or_insert_with(judge) {
            served.insert(software.describe());
        } else {
            doubtful.insert(format!("{} of {} at {}", software.describe(), client.user, client.address));
        }
    }

    let mut sentences =
        vec!["Its agent lists the clients' software, but not the versions of their requests".to_owned()];
    if !served.is_empty() {
        let names = abbreviate_list(&served, OWNERS_NAMED_MAX, served.len());
        sentences.push(format!("Unless they are set to an old version, Kafka 4 serves {names}"));
    }
    if !doubtful.is_empty() {
        let names = abbreviate_list(&doubtful, OWNERS_NAMED_MAX, doubtful.len());
        sentences.push(format!("It is not known to serve {names}"));
    }
    sentences.extend(census.list_gaps().iter().map(|gap| format!("The list lacks {gap}")));
    Some(sentences.join(". "))
}

fn merge_clients(facts: &ClusterFacts) -> Vec<ListedClient> {
    let mut sightings = Vec::from_iter(facts.brokers.census.list_sightings());
    sightings.sort_by_key(|(_, client)| client.last_seen_ms);

    let mut outlooks = BTreeMap::new();
    let mut merged = BTreeMap::new();
    for (id, client) in sightings {
        let software = &client.software;
        let (is_refused, outlook) = outlooks.entry(software).or_insert_with(|| judge_software(software, facts));
        let listed = merged.entry((software, &client.user, client.address)).or_insert_with(|| ListedClient {
            seen: client.clone(),
            brokers: BTreeSet::new(),
            origin: ConnectionOrigin::Client,
            is_refused: *is_refused,
            outlook: outlook.clone(),
        });
        listed.brokers.insert(id.0);
        listed.seen.last_seen_ms = client.last_seen_ms;
        if !client.client_id.is_empty() {
            listed.seen.client_id.clone_from(&client.client_id);
        }
    }

    let mut clients = Vec::from_iter(merged.into_values());
    for client in &mut clients {
        client.origin = guess_origin(&client.seen, facts);
    }
    clients.sort_by_key(|client| (!client.is_refused, client.origin));
    clients
}

/// Whether the new release is known to refuse this software, and its outlook.
fn judge_software(software: &ClientSoftware, facts: &ClusterFacts) -> (bool, String) {
    let goes_to_4 = facts.controllers.target == TargetRelease::Kafka4;
    if goes_to_4 && !software.is_named() {
        return (false, "not known, because it sends no name".to_owned());
    }
    (goes_to_4 && find_refusal(&predict_logins(software, facts)).is_some(), describe_outlook(software, facts))
}

/// The agent notes a client id only from a request for metadata, which brokers don't send. We send no name of our
/// software, and a node id as the client id.
fn guess_origin(client: &SeenClient, ClusterFacts { brokers, controllers, .. }: &ClusterFacts) -> ConnectionOrigin {
    let software = &client.software;
    let node = client.client_id.parse::<i32>().ok().map(NodeId);
    if !software.is_named() && node.is_some_and(|id| id == NodeId::NONE || controllers.ids.contains(&id)) {
        return ConnectionOrigin::Zk2kraft;
    }

    let mut listeners = brokers.settings.values().flat_map(|settings| settings.listeners_for_controller());
    let is_between_brokers = controllers.inter_broker_listener.as_ref() == Some(&software.listener)
        || listeners.any(|listener| listener == software.listener);
    if !is_between_brokers || !client.client_id.is_empty() {
        return ConnectionOrigin::Client;
    }

    let is_at_broker = client.address.is_loopback() || brokers.census.broker_addresses.contains(&client.address);
    let is_at_controller = controllers.hosts.values().any(|addresses| addresses.contains(&client.address));
    if is_at_broker && (!software.is_named() || software.is_java()) {
        ConnectionOrigin::Broker
    } else if is_at_controller && !software.is_named() {
        ConnectionOrigin::Zk2kraft
    } else {
        ConnectionOrigin::Client
    }
}

#[cfg(test)]
mod tests {
    use diagnostics::Code;

    use super::*;
    use crate::{CheckOccasion, FactSource, MachineFacts, RequestCount, RequestCounts, check_part};

    /// `words` has the listener, the address, the user, the software, its version, the time, and perhaps a client id.
    fn client(words: &str) -> SeenClient {
        let words = Vec::from_iter(words.split(' '));
        SeenClient {
            software: ClientSoftware { listener: words[0].into(), name: words[3].into(), version: words[4].into() },
            user: words[2].into(),
            address: words[1].parse().unwrap(),
            client_id: words.get(6).copied().unwrap_or_default().into(),
            last_seen_ms: words[5].parse().unwrap(),
        }
    }

    /// Brokers 1, 2 and so on, with these clients, and without JMX.
    fn facts_with(brokers: &[&[&str]]) -> ClusterFacts {
        let mut facts = ClusterFacts::default();
        for (id, clients) in (1..).map(NodeId).zip(brokers) {
            let clients = clients.iter().copied().map(client).collect();
            facts.brokers.census.answers.insert(id, Ok(BrokerCensus { clients, ..BrokerCensus::default() }));
            let requests = Some(Err(MissingFact::new("no JMX")));
            facts.machines.push(MachineFacts { requests, ..MachineFacts::new("b", Some(id)) });
        }
        facts
    }

    #[test]
    fn a_client_of_several_brokers_is_listed_once_with_its_latest_time_and_id() {
        let list = ClientList::of(&facts_with(&[
            &["A 10.0.0.7 alice kgo v1.22.6 20 newer"],
            &["A 10.0.0.7 alice kgo v1.22.6 30", "A 10.0.0.7 bob kgo v1.22.6 5"],
            &["A 10.0.0.7 alice kgo v1.22.6 10 older"],
        ]));
        let rows = Vec::from_iter(list.clients.into_iter().map(|listed| (listed.seen, listed.brokers)));
        assert_eq!(
            rows,
            [
                (client("A 10.0.0.7 alice kgo v1.22.6 30 newer"), BTreeSet::from([1, 2, 3])),
                (client("A 10.0.0.7 bob kgo v1.22.6 5"), BTreeSet::from([2]))
            ]
        );
    }

    #[test]
    fn refused_clients_come_first_and_only_kafka_4_refuses_any() {
        let mut facts = facts_with(&[&[
            "A 10.0.0.1 ours unknown unknown 1 -1",
            "B 10.0.0.2 new kgo v1.22.6 1",
            "C 10.0.0.3 old librdkafka 1.6.1 1",
        ]]);
        let clients = ClientList::of(&facts).clients;
        let rows = Vec::from_iter(clients.iter().map(|listed| (listed.seen.user.as_str(), listed.is_refused)));
        assert_eq!(rows, [("old", true), ("new", false), ("ours", false)]);
        facts.controllers.target = TargetRelease::Kafka3_9;
        assert!(ClientList::of(&facts).clients.iter().all(|listed| !listed.is_refused));
    }

    #[test]
    fn only_what_looks_like_the_clusters_own_connection_is_marked() {
        let mut facts = ClusterFacts::default();
        facts.brokers.census.broker_addresses.insert("10.0.0.1".parse().unwrap());
        facts.controllers.hosts.insert("c1".into(), vec!["10.0.0.9".parse().unwrap()]);
        facts.controllers.ids.insert(NodeId(3000));
        facts.controllers.inter_broker_listener = Some("INTERNAL".into());
        for (words, expected) in [
            ("INTERNAL 10.0.0.1 u unknown unknown 1", ConnectionOrigin::Broker),
            ("INTERNAL 127.0.0.1 u apache-kafka-java 3.9.2 1", ConnectionOrigin::Broker),
            ("INTERNAL 10.0.0.1 u apache-kafka-java 3.9.2 1 producer-1", ConnectionOrigin::Client),
            ("INTERNAL 10.0.0.1 u librdkafka 2.0.2 1", ConnectionOrigin::Client),
            ("INTERNAL 10.0.0.2 u unknown unknown 1", ConnectionOrigin::Client),
            ("OUTSIDE 10.0.0.1 u unknown unknown 1", ConnectionOrigin::Client),
            ("INTERNAL 10.0.0.9 u unknown unknown 1", ConnectionOrigin::Zk2kraft),
            ("OUTSIDE 10.0.0.9 u unknown unknown 1", ConnectionOrigin::Client),
            ("OUTSIDE 10.0.0.2 u unknown unknown 1 -1", ConnectionOrigin::Zk2kraft),
            ("OUTSIDE 10.0.0.2 u unknown unknown 1 3000", ConnectionOrigin::Zk2kraft),
            ("OUTSIDE 10.0.0.2 u unknown unknown 1 7", ConnectionOrigin::Client),
            ("OUTSIDE 10.0.0.2 u librdkafka 2.0.2 1 3000", ConnectionOrigin::Client),
        ] {
            assert_eq!(guess_origin(&client(words), &facts), expected, "{words}");
        }
    }

    #[test]
    fn every_gap_in_a_brokers_answer_is_reported() {
        let whole = BrokerCensus::default;
        for (answer, gaps, watching) in [
            (Ok(whole()), 0, 1),
            (Ok(BrokerCensus { is_full: true, ..whole() }), 1, 1),
            (Ok(BrokerCensus { unread_connections: Some("starting".into()), ..whole() }), 1, 1),
            (Ok(BrokerCensus { unreadable_lines: 3, is_full: true, ..whole() }), 2, 1),
            (Err(MissingFact::new("down")), 1, 0),
        ] {
            let mut facts = ClusterFacts::default();
            facts.brokers.census.answers.insert(NodeId(1), answer.clone());
            let list = ClientList::of(&facts);
            assert_eq!((list.unseen.len(), list.watched_since_ms.len()), (gaps, watching), "{answer:?}");
        }
    }

    #[test]
    fn the_list_finds_refused_software_without_jmx_and_the_requests_stay_unknown() {
        for (version, expected) in [
            ("1.6.1", BTreeSet::from([Code::ClientUnsupported, Code::ClientsUnknown])),
            ("2.6.1", BTreeSet::from([Code::ClientsUnknown])),
        ] {
            let words = format!("A 10.0.0.7 User:alice librdkafka {version} 1");
            let found = check_part(CheckOccasion::Restart, &[FactSource::Requests], &facts_with(&[&[words.as_str()]]));
            assert_eq!(BTreeSet::from_iter(found.iter().map(|finding| finding.code)), expected, "{version}");
        }
    }

    #[test]
    fn a_finding_about_software_names_only_those_who_run_it() {
        let mut facts =
            facts_with(&[&["A 10.0.0.7 User:alice librdkafka 1.6.1 1", "A 10.0.0.8 User:bob librdkafka 2.6.1 1"]]);
        let count = RequestCount { count: 1, rate: 1.0, software: ["librdkafka 1.6.1".to_owned()].into() };
        let by_version = [(("ListOffsets".to_owned(), 0), count)].into();
        facts.machines[0].requests = Some(Ok(RequestCounts { by_version, ..RequestCounts::default() }));
        let found = check_part(CheckOccasion::Restart, &[FactSource::Requests], &facts);
        for code in [Code::OldClients, Code::ClientUnsupported] {
            let cause = &found.iter().find(|finding| finding.code == code).unwrap().cause;
            assert!(cause.contains("User:alice") && cause.contains("10.0.0.7") && !cause.contains("bob"), "{cause}");
        }
    }

    #[test]
    fn without_jmx_the_finding_names_who_runs_the_software_that_is_not_known_to_be_served() {
        let mut facts = facts_with(&[&[
            "A 10.0.0.7 User:alice librdkafka 2.6.1 1",
            "A 10.0.0.8 User:bob unknown unknown 1",
            "A 10.0.0.9 User:ours unknown unknown 1 -1",
        ]]);
        let settings = kafka_wire::client::BrokerSettings::of([("listener.security.protocol.map", "A:PLAINTEXT")]);
        facts.brokers.settings.insert(NodeId(1), settings);
        let found = check_part(CheckOccasion::Restart, &[FactSource::Requests], &facts);
        let cause = &found.iter().find(|finding| finding.code == Code::ClientsUnknown).unwrap().cause;
        let named =
            ["librdkafka 2.6.1", "User:alice", "User:bob at 10.0.0.8", "User:ours"].map(|name| cause.contains(name));
        assert_eq!(named, [true, false, true, false], "{cause}");
    }

    #[test]
    fn a_list_is_advised_only_if_there_is_none_and_the_agent_is_allowed() {
        for (has_list, is_forbidden, expected) in [(false, false, true), (true, false, false), (false, true, false)] {
            let mut facts = facts_with(&[&[]]);
            facts.brokers.census.answers.retain(|_, _| has_list);
            facts.brokers.census.is_forbidden = is_forbidden;
            let found = check_part(CheckOccasion::Restart, &[FactSource::Requests], &facts);
            assert_eq!(found[0].remedy.contains("--list-clients"), expected, "{has_list}, {is_forbidden}");
        }
    }
}
