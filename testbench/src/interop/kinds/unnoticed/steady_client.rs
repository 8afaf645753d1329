//! A client without retries that runs all the time: first through a plain rolling restart, and then through the migration.
//! It asks a broker for the controller, and the controller whether a topic could be created.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::time::Duration;

use cluster::{SASL_LISTENER, ScenarioRun};
use tokio::time::sleep;

use super::clients::{AdminClients, OK};
use super::secured::TOPIC_PREFIX;

const PAUSE: Duration = Duration::from_secs(1);

/// What happens in a stage that also happens in a plain rolling restart.
#[derive(Debug, Clone, Copy)]
pub(super) struct StageEvents {
    /// The broker that stops and starts.
    pub(super) restarted: Option<usize>,
    /// Whether a broker takes over the role of the controller.
    pub(super) moves_role: bool,
}

impl StageEvents {
    pub(super) const CALM: Self = Self { restarted: None, moves_role: false };

    pub(super) const fn restart_of(broker: usize) -> Self {
        Self { restarted: Some(broker), moves_role: false }
    }

    pub(super) const fn moving_role(self) -> Self {
        Self { moves_role: true, ..self }
    }

    /// Whether they can cause this end of a request to `peer`, which is `None` for an address that is not a broker's.
    fn explain(self, end: RequestEnd, peer: Option<usize>) -> bool {
        match end {
            RequestEnd::Succeeded => true,
            RequestEnd::Unavailable => peer.is_some() && peer == self.restarted,
            RequestEnd::NotController => self.moves_role,
            RequestEnd::NoController => self.moves_role || self.restarted.is_some(),
            RequestEnd::OtherError => false,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum RequestKind {
    Metadata,
    CreateTopics,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum RequestEnd {
    Succeeded,
    /// The connection was refused or closed.
    Unavailable,
    NotController,
    /// The answer to Metadata names no controller.
    NoController,
    OtherError,
}

impl RequestEnd {
    fn parse(word: &str) -> Self {
        match word {
            OK => Self::Succeeded,
            "unavailable" => Self::Unavailable,
            "not-controller" => Self::NotController,
            "no-controller" => Self::NoController,
            _ => Self::OtherError,
        }
    }
}

type Outcome = (RequestKind, RequestEnd);

struct SentRequest {
    outcome: Outcome,
    is_in_plain_restart: bool,
    is_explained: bool,
    description: String,
}

/// The requests of the migration that have failed in a way that the plain restart has not shown, or without its causes.
fn list_unexcused(requests: &[SentRequest]) -> Vec<&SentRequest> {
    let of_plain_restart = requests.iter().filter(|request| request.is_in_plain_restart);
    let mut usual = BTreeSet::from_iter(of_plain_restart.map(|request| request.outcome));
    // A broker names no controller only for a moment, which one restart may not show. For the client both mean that it
    // must ask again who has the role.
    if usual.contains(&(RequestKind::CreateTopics, RequestEnd::NotController)) {
        usual.insert((RequestKind::Metadata, RequestEnd::NoController));
    }
    let is_excused = |request: &SentRequest| request.is_explained && usual.contains(&request.outcome);
    Vec::from_iter(requests.iter().filter(|request| !request.is_in_plain_restart && !is_excused(request)))
}

struct StoryStage {
    name: String,
    events: StageEvents,
    is_plain_restart: bool,
}

/// An address, and the index of the stage in which the client has learned it.
struct KnownNode {
    address: String,
    since: usize,
}

pub(super) struct SteadyClient<'a> {
    clients: &'a AdminClients<'a>,
    /// Those of the brokers, by id.
    addresses: Vec<String>,
    /// Never empty.
    stages: RefCell<Vec<StoryStage>>,
    requests: RefCell<Vec<SentRequest>>,
}

impl<'a> SteadyClient<'a> {
    /// Its first stage is the plain rolling restart.
    pub(super) fn new(clients: &'a AdminClients<'a>) -> Self {
        let bootstrap = clients.brokers.cluster.bootstrap_at(SASL_LISTENER);
        let addresses = Vec::from_iter(bootstrap.split(',').map(str::to_owned));
        let first = StoryStage {
            name: "the plain rolling restart".to_owned(),
            events: StageEvents::CALM,
            is_plain_restart: true,
        };
        Self { clients, addresses, stages: RefCell::new(vec![first]), requests: RefCell::default() }
    }

    /// Begins a stage of the migration.
    pub(super) fn begin(&self, name: &str, events: StageEvents) {
        self.stages.borrow_mut().push(StoryStage { name: name.to_owned(), events, is_plain_restart: false });
    }

    /// Begins at each of the three brokers again and again, until it is dropped.
    pub(super) async fn keep_trying(&self) -> Infallible {
        tokio::select! {
            never = self.keep_trying_through(0) => match never {},
            never = self.keep_trying_through(1) => match never {},
            never = self.keep_trying_through(2) => match never {},
        }
    }

    /// Like Terraform's provider, it also keeps a controller that it has learned, until that one answers. So a restart
    /// of the controller is certain to show both `Unavailable` and `NotController`, however short its moments are.
    async fn keep_trying_through(&self, broker: usize) -> Infallible {
        let mut kept: Option<KnownNode> = None;
        loop {
            let since = self.stages.borrow().len() - 1;
            let bootstrap = KnownNode { address: self.addresses[broker].clone(), since };
            let (end, address) = self.send(RequestKind::Metadata, &bootstrap).await;
            let named = (end == RequestEnd::Succeeded).then_some(KnownNode { address, since });
            if let Some(controller) = &named {
                self.send(RequestKind::CreateTopics, controller).await;
            }

            let mut is_kept_away = false;
            if let Some(former) = &kept
                && named.as_ref().is_none_or(|controller| controller.address != former.address)
            {
                is_kept_away = self.send(RequestKind::CreateTopics, former).await.0 == RequestEnd::Unavailable;
            }
            if !is_kept_away {
                kept = named;
            }
            sleep(PAUSE).await;
        }
    }

    /// Returns how the request has ended, and the rest of the client's line.
    async fn send(&self, kind: RequestKind, node: &KnownNode) -> (RequestEnd, String) {
        let client = match kind {
            RequestKind::Metadata => "find-controller",
            RequestKind::CreateTopics => "terraform-plan",
        };
        let topic = format!("{TOPIC_PREFIX}planned");
        let line = match self.clients.attempt((client, "scram"), &node.address, &topic).await {
            Ok(lines) => lines.concat(),
            Err(failure) => format!("failed {failure}"),
        };
        let (word, rest) = line.split_once(' ').unwrap_or((line.as_str(), ""));
        let end = RequestEnd::parse(word);

        let all_stages = self.stages.borrow();
        let stages = &all_stages[node.since..];
        let peer = self.addresses.iter().position(|address| *address == node.address);
        let description = format!("{}: {kind:?} to {} (broker {peer:?}): {line}", stages[0].name, node.address);
        if end != RequestEnd::Succeeded {
            self.clients.brokers.cluster.run.transcribe(&description);
        }
        self.requests.borrow_mut().push(SentRequest {
            outcome: (kind, end),
            is_in_plain_restart: stages[0].is_plain_restart,
            is_explained: stages.iter().any(|stage| stage.events.explain(end, peer)),
            description,
        });
        (end, rest.to_owned())
    }

    /// Prints both tallies, and judges the migration's by that of the plain restart.
    pub(super) fn check(&self, run: &ScenarioRun) {
        let requests = self.requests.borrow();
        let mut tallies: BTreeMap<Outcome, [usize; 2]> = BTreeMap::new();
        for request in requests.iter() {
            tallies.entry(request.outcome).or_default()[usize::from(!request.is_in_plain_restart)] += 1;
        }
        for ((kind, end), [plain, migration]) in &tallies {
            run.step(format_args!("{kind:?}, {end:?}: {plain} in the plain restart, {migration} in the migration"));
        }

        let successes = tallies.get(&(RequestKind::CreateTopics, RequestEnd::Succeeded));
        let has_run = successes.is_some_and(|counts| !counts.contains(&0));
        let unexcused = list_unexcused(&requests);
        let first = Vec::from_iter(unexcused.iter().take(5).map(|request| &request.description));
        run.check(
            "a client without retries fails only as it has in the plain rolling restart, and only for the same causes",
            has_run && unexcused.is_empty(),
            format_args!("{} requests, {} exceptions; the first: {first:?}", requests.len(), unexcused.len()),
        );
    }
}

#[cfg(test)]
mod tests {
    use super::RequestEnd::{NoController, NotController, OtherError, Unavailable};
    use super::RequestKind::{CreateTopics, Metadata};
    use super::*;

    #[test]
    fn only_a_restart_or_a_move_of_the_role_explains_an_error() {
        let restart = StageEvents::restart_of(0);
        let cases = [
            (StageEvents::CALM, Unavailable, Some(0), false),
            (StageEvents::CALM, Unavailable, None, false),
            (StageEvents::CALM, NoController, Some(0), false),
            (restart, Unavailable, Some(0), true),
            (restart, Unavailable, Some(1), false),
            (restart, NotController, Some(0), false),
            (restart.moving_role(), NotController, Some(1), true),
            (restart.moving_role(), OtherError, Some(0), false),
        ];
        for (events, end, peer, expected) in cases {
            assert_eq!(events.explain(end, peer), expected, "{end:?} at {peer:?} in {events:?}");
        }
    }

    #[test]
    fn an_error_is_excused_only_if_it_is_explained_and_the_plain_restart_has_it_too() {
        let request = |outcome, is_in_plain_restart, is_explained| SentRequest {
            outcome,
            is_in_plain_restart,
            is_explained,
            description: String::new(),
        };
        let cases = [
            ((Metadata, Unavailable), (Metadata, Unavailable), true, 0),
            ((Metadata, Unavailable), (Metadata, Unavailable), false, 1),
            ((Metadata, Unavailable), (CreateTopics, Unavailable), true, 1),
            ((Metadata, Unavailable), (Metadata, NoController), true, 1),
            ((CreateTopics, NotController), (Metadata, NoController), true, 0),
        ];
        for (plain, migration, is_explained, expected) in cases {
            let requests = [request(plain, true, false), request(migration, false, is_explained)];
            assert_eq!(list_unexcused(&requests).len(), expected, "{migration:?} after {plain:?}");
        }
    }
}
