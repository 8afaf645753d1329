//! Builds the roll call from the evidence that was read. It does no IO.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use checks::ClientSoftware;
use control_protocol::ClientRequestCounts;
use control_protocol::verdict::ClientAnswer::{Harmed, NotSeen};
use control_protocol::verdict::{ClientVerdict, NameSample, RollCall, RollCallRow, RowSubject};
use diagnostics::{Acceptance, AcceptedFindings, Code, counted, format_duration};
use metadata_core::foreign_text::abbreviate_list;
use metadata_core::id::NodeId;

use super::baseline::ClusterBaseline;
use super::error_class::{ErrorClass, classify};
use super::frequent::SuspectErrors;
use super::tally::{ClientTally, HandOverErrors, HandOverPhase, KindTally};
use crate::port::ClientReading;
use crate::wording::name_brokers;

/// How many clients or kinds of software a sentence names.
const NAMED_MAX: usize = 5;

/// What the name of a row begins with if it is about a tool that writes to ZooKeeper.
pub(super) const TOOL_WRITE_PREFIX: &str = "ZooKeeper.";

const UNKNOWN_CLIENT: &str = "a client whose address is not known";

/// When the roll call is taken.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RollCallOccasion {
    /// This broker has just been restarted.
    Restart(NodeId),
    /// The operator asks, or zk2kraft is removed.
    Inquiry,
    /// The finalization is next. The operator must now accept whatever could hide a harmed client, and any requests
    /// that Kafka 4 will refuse.
    Finalization,
    /// Kafka's features are raised next. The operator must now accept each broker whose refusals can't be read.
    Raising,
}

impl RollCallOccasion {
    /// Whether a way back closes next.
    fn closes_door(self) -> bool {
        matches!(self, Self::Finalization | Self::Raising)
    }
}

/// What is known of one broker in KRaft mode.
#[derive(Debug)]
pub(super) struct BrokerEvidence {
    /// Its current reading, or why that could not be taken.
    pub(super) reading: Result<ClientReading, String>,
    /// The totals of this reading and all earlier ones.
    pub(super) total: ClientTally,
    /// Whether the broker was restarted between two readings, so that some counts are lost.
    pub(super) has_gap: bool,
    pub(super) hand_over: HandOverErrors,
    /// Its errors that keep coming.
    pub(super) frequent: SuspectErrors,
}

/// What the record knows of the clients, from all attempts.
#[derive(Debug, Default)]
pub(super) struct EarlierClients {
    /// The named software that has used the cluster.
    pub(super) seen: BTreeSet<ClientSoftware>,
    /// The software that the new release was seen to serve.
    pub(super) served: BTreeSet<ClientSoftware>,
    /// The clients that were refused in earlier attempts, by the kind of refusal. `None` is one that was not identified.
    pub(super) refused: BTreeMap<String, BTreeSet<Option<String>>>,
    pub(super) are_some_left_out: bool,
}

/// Everything that was read for a roll call.
#[derive(Debug, Default)]
pub(super) struct ClientEvidence {
    pub(super) baseline: ClusterBaseline,
    pub(super) brokers: BTreeMap<NodeId, BrokerEvidence>,
    /// The latest counts of each controller, by the name of its machine.
    pub(super) controllers: BTreeMap<String, ClientRequestCounts>,
    /// The machines of the controllers that did not answer this time.
    pub(super) silent_controllers: Vec<String>,
    /// What the active controller has seen of topics and groups; `None` after the finalization.
    pub(super) verdict: Option<ClientVerdict>,
    pub(super) phase: HandOverPhase,
    pub(super) earlier: EarlierClients,
    /// Why the shared record could not be read.
    pub(super) record_gap: Option<String>,
}

/// The errors of one kind in the whole cluster, and where they were counted.
#[derive(Default)]
pub(super) struct ClusterTally {
    pub(super) tally: KindTally,
    brokers: Vec<NodeId>,
    controllers: Vec<String>,
}

impl ClusterTally {
    pub(super) fn name_places(&self) -> String {
        let mut places = Vec::new();
        if !self.brokers.is_empty() {
            places.push(name_brokers(&self.brokers));
        }
        if !self.controllers.is_empty() {
            places.push(format!("the controller on {}", self.controllers.join(", ")));
        }
        places.join(" and ")
    }
}

pub(super) fn sample_of_one(name: impl ToString) -> NameSample {
    NameSample::from_iter([name.to_string()])
}

pub(super) fn format_times(count: u64) -> String {
    if count == 1 { "once".to_owned() } else { format!("{count} times") }
}

pub(super) fn describe_clients(tally: &KindTally) -> String {
    if tally.clients.is_empty() {
        return UNKNOWN_CLIENT.to_owned();
    }
    abbreviate_list(tally.clients.values().map(|(client, _)| client.describe()), NAMED_MAX, tally.clients.len())
}

/// The acceptances that a refusal needs: one for each known client, so that the next client to be refused in the same
/// way stops the migration again.
fn list_acceptances(kind: &str, tally: &KindTally) -> Vec<Acceptance> {
    if tally.clients.is_empty() {
        return vec![name_refusal(kind, None)];
    }
    tally.clients.keys().map(|identity| name_refusal(kind, Some(identity))).collect()
}

fn name_refusal(kind: &str, client: Option<&str>) -> Acceptance {
    match client {
        Some(client) => Acceptance::new(Code::ClientsRefused, format!("{kind}@{client}")),
        None => Acceptance::new(Code::ClientsRefused, kind),
    }
}

impl ClientEvidence {
    pub(super) fn take_roll_call(&self, occasion: RollCallOccasion, accepted: &AcceptedFindings) -> RollCall {
        let mut rows = self.judge_software(occasion);
        rows.extend(self.judge_usage(occasion));
        rows.extend(self.list_gaps(occasion));
        rows.extend(self.judge_errors());
        rows.extend(self.list_earlier_refusals(occasion));
        rows.extend(self.list_side_effects());
        rows.extend(self.list_frequent_errors());
        rows.extend(self.list_future_refusals(occasion, accepted));
        rows.retain(|row| row.things.count > 0 || row.subject == RowSubject::Other);

        for row in &mut rows {
            row.is_accepted =
                !row.accept.is_empty() && row.accept.iter().all(|acceptance| accepted.includes(acceptance));
        }
        rows.sort_by_key(|row| row.answer);
        let brokers_counted = self.brokers.values().filter(|broker| !broker.total.counted_for.is_zero()).count();
        let brokers_uncounted = self.brokers.len() - brokers_counted;
        let evidence = self.describe_evidence();
        self.add_counts(RollCall { evidence, rows, brokers_counted, brokers_uncounted, ..RollCall::default() })
    }

    /// The refusals that the cluster did not have before the restarts, by kind.
    pub(super) fn list_new_refusals(&self) -> BTreeMap<String, KindTally> {
        let periods = Vec::from_iter(self.brokers.values().map(|broker| broker.total.counted_for));
        let mut new = BTreeMap::new();
        for (kind, errors) in self.sum_errors() {
            if classify(&kind) == ErrorClass::Refusal
                && let Some(part) = self.baseline.find_new_part(&kind, &errors.tally, &periods)
            {
                new.insert(kind, part);
            }
        }
        new
    }

    fn sum_errors(&self) -> BTreeMap<String, ClusterTally> {
        let mut all = self.sum_at_controllers(|counts| &counts.refused);
        let mut at_brokers = BTreeMap::<_, KindTally>::new();
        for id in self.brokers.keys() {
            for (kind, tally) in self.list_unexplained_errors(*id) {
                at_brokers.entry(kind.clone()).or_default().merge(&tally, u64::saturating_add);
                all.entry(kind).or_default().brokers.push(*id);
            }
        }

        // Take the maximum instead of the sum, because a request that a broker has forwarded is counted by a controller
        // too.
        for (kind, tally) in at_brokers {
            all.entry(kind).or_default().tally.merge(&tally, u64::max);
        }
        all
    }

    pub(super) fn sum_at_controllers(
        &self,
        select: fn(&ClientRequestCounts) -> &BTreeMap<String, control_protocol::RequestTally>,
    ) -> BTreeMap<String, ClusterTally> {
        let mut all = BTreeMap::<_, ClusterTally>::new();
        for (host, counts) in &self.controllers {
            for (kind, counted) in select(counts) {
                let sum = all.entry(kind.clone()).or_default();
                sum.tally.merge(&KindTally::of_controller(counted), u64::saturating_add);
                sum.controllers.push(host.clone());
            }
        }
        all
    }

    fn judge_errors(&self) -> Vec<RollCallRow> {
        let new_refusals = self.list_new_refusals();
        let mut rows = Vec::new();
        for (kind, errors) in self.sum_errors() {
            if let Some(new) = new_refusals.get(&kind) {
                let detail = self.describe_refusal(new, &errors.name_places());
                let row = RollCallRow::new(Harmed, RowSubject::Request, sample_of_one(&kind), detail);
                rows.push(RollCallRow { accept: list_acceptances(&kind, new), ..row });
            } else if let Some(detail) = self.describe_doubt(&kind, &errors) {
                rows.push(RollCallRow::new(NotSeen, RowSubject::Request, sample_of_one(&kind), detail));
            }
        }
        rows
    }

    /// The clients that an earlier attempt has refused, and this one has not. No broker shows whether they were corrected, or have
    /// only not come back yet.
    fn list_earlier_refusals(&self, occasion: RollCallOccasion) -> Vec<RollCallRow> {
        if matches!(occasion, RollCallOccasion::Restart(_)) {
            return Vec::new();
        }
        let new_refusals = self.list_new_refusals();
        let mut rows = Vec::new();
        for (kind, clients) in &self.earlier.refused {
            let is_refused_again = |client: Option<&str>| {
                new_refusals.get(kind).is_some_and(|new| client.is_none_or(|client| new.clients.contains_key(client)))
            };
            let is_open =
                |client: &Option<&str>| !is_refused_again(*client) && !self.baseline.has_refused(kind, *client);
            let open = Vec::from_iter(clients.iter().map(Option::as_deref).filter(is_open));
            if open.is_empty() {
                continue;
            }
            let names =
                abbreviate_list(open.iter().map(|client| client.unwrap_or(UNKNOWN_CLIENT)), NAMED_MAX, open.len());
            let detail =
                format!("refused in an earlier attempt, to {names}. It is not known whether that was corrected");
            let mut row = RollCallRow::new(NotSeen, RowSubject::Request, sample_of_one(kind), detail);
            if occasion == RollCallOccasion::Finalization {
                row.accept = open.iter().map(|client| name_refusal(kind, *client)).collect();
            }
            rows.push(row);
        }
        rows
    }

    /// Explains why errors that don't count as harm may still have harmed a client. Returns `None` if there is no such
    /// doubt.
    fn describe_doubt(&self, kind: &str, errors: &ClusterTally) -> Option<String> {
        // Frequent errors have a row of their own.
        if self.brokers.values().any(|broker| broker.frequent.contains_key(kind)) {
            return None;
        }
        let how_often = format!("{} at {}", format_times(errors.tally.count), errors.name_places());
        let doubt = match classify(kind) {
            ErrorClass::Refusal => {
                return Some(format!(
                    "refused {how_often}, to {}. The cluster had such refusals before, so they could hide new ones",
                    describe_clients(&errors.tally)
                ));
            }
            ErrorClass::Retriable => "Clients retry that, and it is not known whether they succeeded",
            ErrorClass::ChangedAnswer => {
                "Old releases gave no error for that, and it is not known whether the client expects one"
            }
            ErrorClass::Answer | ErrorClass::Routine => return None,
        };
        if self.baseline.has_kind(kind) {
            return None;
        }
        Some(format!("answered {how_often}, and never before the restarts. {doubt}"))
    }

    fn describe_refusal(&self, new: &KindTally, places: &str) -> String {
        let mut text = format!("refused {} at {places}, to {}", format_times(new.count), describe_clients(new));
        if !new.listeners.is_empty() {
            text += &format!(", on listener {}", abbreviate_list(&new.listeners, NAMED_MAX, new.listeners.len()));
        }
        let are_only_handshakes =
            !new.clients.is_empty() && new.clients.values().all(|(client, _)| client.is_in_handshake);
        for (heading, suspects) in self.describe_suspect_software(&new.listeners) {
            if !suspects.is_empty() && !are_only_handshakes {
                text += &format!(". {heading}: {}", abbreviate_list(&suspects, NAMED_MAX, suspects.len()));
            }
        }
        if !self.baseline.has_counters {
            text += ". It is not known whether that happened before, because the record has no metrics from then";
        }
        text
    }

    fn list_frequent_errors(&self) -> Vec<RollCallRow> {
        let mut by_kind = BTreeMap::<_, (Vec<NodeId>, f64)>::new();
        for (id, broker) in &self.brokers {
            for (kind, rate) in &broker.frequent {
                let (brokers, sum) = by_kind.entry(kind).or_default();
                brokers.push(*id);
                *sum += rate;
            }
        }

        let mut rows = Vec::new();
        for (kind, (brokers, rate)) in by_kind {
            // The rates are per second, and are shown per minute.
            let before = match self.baseline.find_rate(kind) * 60.0 {
                ..0.5 => "hardly ever came before the restarts".to_owned(),
                rate => format!("came at most {rate:.0} times a minute at a broker before the restarts"),
            };
            let detail =
                format!("keeps coming {:.0} times a minute at {}, and {before}", rate * 60.0, name_brokers(&brokers));
            let row = RollCallRow::new(Harmed, RowSubject::Request, sample_of_one(kind), detail);
            rows.push(RollCallRow { accept: vec![Acceptance::new(Code::ErrorFrequent, kind)], ..row });
        }
        rows
    }

    fn list_future_refusals(&self, occasion: RollCallOccasion, accepted: &AcceptedFindings) -> Vec<RollCallRow> {
        let mut details = Vec::new();
        for (kind, requests) in self.sum_at_controllers(|counts| &counts.refused_by_kafka_4) {
            let detail = format!(
                "Kafka 4 will refuse this after the hand-over. Our controllers have allowed it {}, to {}",
                format_times(requests.tally.count),
                describe_clients(&requests.tally)
            );
            details.push((kind, detail));
        }
        for (kind, writes) in self.sum_at_controllers(|counts| &counts.written_to_zookeeper) {
            let detail = format!(
                "after finalize this will report success, and change nothing. A tool has written it into ZooKeeper {} since \
                 the last broker's restart, for {}",
                format_times(writes.tally.count),
                describe_clients(&writes.tally)
            );
            details.push((format!("{TOOL_WRITE_PREFIX}{kind}"), detail));
        }

        let mut rows = Vec::new();
        for (kind, detail) in details {
            let mut row = RollCallRow::new(Harmed, RowSubject::Request, sample_of_one(&kind), detail);
            if occasion == RollCallOccasion::Finalization || accepted.covers(Code::KafkaWillRefuse, &kind) {
                row.accept = vec![Acceptance::new(Code::KafkaWillRefuse, &kind)];
            }
            rows.push(row);
        }
        rows
    }

    /// The servers whose refusals could not be counted, with one row for each reason.
    fn list_gaps(&self, occasion: RollCallOccasion) -> Vec<RollCallRow> {
        let mut uncounted = BTreeMap::<String, Vec<NodeId>>::new();
        let mut unlogged = BTreeMap::<String, Vec<NodeId>>::new();
        for (id, broker) in &self.brokers {
            let reading = match &broker.reading {
                Ok(reading) => reading,
                Err(why) => {
                    uncounted.entry(format!("refusals and software, because {why}")).or_default().push(*id);
                    continue;
                }
            };
            if let Err(why) = &reading.counters {
                uncounted.entry(format!("errors and software, because {why}")).or_default().push(*id);
            }
            let gap = match &reading.log {
                Ok(log) if log.reaches_start => continue,
                Ok(_) => "refused versions and the clients' addresses may be missing, because the part of the log that could be read \
                          does not have the broker's start"
                    .to_owned(),
                Err(why) => format!("refused versions and the clients' addresses, because {why}"),
            };
            unlogged.entry(gap).or_default().push(*id);
        }

        let make_row = |detail: String, ids: &[NodeId]| {
            RollCallRow::new(NotSeen, RowSubject::Broker, ids.iter().map(NodeId::to_string).collect(), detail)
        };
        let mut rows = Vec::new();
        for (code, gaps) in [(Code::ClientsUnknown, uncounted), (Code::LogUnread, unlogged)] {
            for (detail, ids) in gaps {
                let mut row = make_row(detail, &ids);
                if occasion.closes_door() {
                    row.accept = ids.iter().map(|id| Acceptance::new(code, id)).collect();
                }
                rows.push(row);
            }
        }
        if let Some(why) = &self.record_gap {
            let detail = format!("what other operators' commands have read, because {why}");
            rows.push(RollCallRow::new(NotSeen, RowSubject::Other, NameSample::default(), detail));
        }

        let restarted = Vec::from_iter(self.brokers.iter().filter(|(_, broker)| broker.has_gap).map(|(id, _)| *id));
        rows.push(make_row(
            "refusals between a reading and a later restart, because a restart clears the counts".to_owned(),
            &restarted,
        ));
        let silent = self.silent_controllers.iter().collect();
        rows.push(RollCallRow::new(
            NotSeen,
            RowSubject::Controller,
            silent,
            "the latest refusals, because there was no answer",
        ));
        rows
    }

    fn describe_evidence(&self) -> Vec<String> {
        let periods = Vec::from_iter(
            self.brokers.values().map(|broker| broker.total.counted_for).filter(|period| !period.is_zero()),
        );
        let mut counts = format!(
            "errors were looked for at {} of {} in KRaft mode",
            periods.len(),
            counted(self.brokers.len(), "broker")
        );
        if let Some(shortest) = periods.iter().min()
            && let Some(longest) = periods.iter().max()
        {
            counts += &format!(", for {}", format_duration(*shortest));
            if longest != shortest {
                counts += &format!(" to {}", format_duration(*longest));
            }
        }
        let answering = self.controllers.len();
        if answering > 0 {
            counts += &format!(", and at {} of zk2kraft", counted(answering, "controller"));
        }

        let mut sentences = vec![counts];
        sentences.extend(self.describe_unlisted_software());
        if let Some(ClientVerdict { coverage, .. }) = &self.verdict {
            sentences.push(format!(
                "topics and groups were watched for {}, of which {} since the last restart",
                format_duration(Duration::from_secs(coverage.watched_seconds)),
                format_duration(Duration::from_secs(coverage.seconds_since_restart))
            ));
        }
        sentences
    }
}
