//! The rows about what the migration itself has done to clients. They stop nothing: the clients are correct, and going on
//! is what ends the cause. Pure.

use std::collections::BTreeMap;

use control_protocol::verdict::ClientAnswer::{Harmed, NotSeen};
use control_protocol::verdict::{ClientAnswer, RollCallRow, RowSubject};
use metadata_core::id::NodeId;

use super::error_class::{ErrorClass, classify, is_closed_connection};
use super::rows::{ClientEvidence, describe_clients, format_times, sample_of_one};
use super::tally::{HandOverPhase, KindTally};
use crate::wording::name_brokers;

const CLOSED: &str = "Our controller is the cause: it is listed as a broker, and can't relay that. Kafka's Java clients go on \
                      at a broker, and it is not known whether these did. It ends with the last broker's restart";
const ASSIGNED: &str = "Our controller is the cause: it is listed as a broker, and can't hold the replica that was assigned \
                        to it. It ends with the last broker's restart";
const HOOK_FAILED: &str = "The cause is in the program that runs the controllers, whose log says which hook has failed. It \
                           ends with the hand-over at the latest";
const HANDED_OVER: &str = "The hand-over causes that while the cluster has no ready controller, so such a request can be \
                           sent again";

fn make_row(answer: ClientAnswer, kind: &str, detail: String) -> RollCallRow {
    let row = RollCallRow::new(answer, RowSubject::Request, sample_of_one(kind), detail);
    RollCallRow { is_caused_by_migration: true, ..row }
}

impl ClientEvidence {
    pub(super) fn list_side_effects(&self) -> Vec<RollCallRow> {
        let mut closed = self.sum_at_controllers(|counts| &counts.refused);
        closed.retain(|kind, _| is_closed_connection(kind));
        let mut rows = Vec::new();
        for (answer, event, tallies, cause) in [
            (NotSeen, "a connection was closed", closed, CLOSED),
            (Harmed, "refused", self.sum_at_controllers(|counts| &counts.assigned_to_controller), ASSIGNED),
            (Harmed, "failed", self.sum_at_controllers(|counts| &counts.failed_in_hooks), HOOK_FAILED),
        ] {
            for (kind, errors) in tallies {
                let how_often = format!("{} at {}", format_times(errors.tally.count), errors.name_places());
                let detail = format!("{event} {how_often}, for {}. {cause}", describe_clients(&errors.tally));
                rows.push(make_row(answer, &kind, detail));
            }
        }

        let mut in_hand_over = BTreeMap::<&String, (Vec<NodeId>, u64)>::new();
        for (id, broker) in &self.brokers {
            for (kind, count) in &broker.hand_over.during {
                let (brokers, sum) = in_hand_over.entry(kind).or_default();
                brokers.push(*id);
                *sum = sum.saturating_add(*count);
            }
        }
        for (kind, (brokers, count)) in in_hand_over {
            let answer = if classify(kind) == ErrorClass::Refusal { Harmed } else { NotSeen };
            let how_often = format!("{} at {}", format_times(count), name_brokers(&brokers));
            let detail = format!("answered {how_often} between finalize and finish. {HANDED_OVER}");
            rows.push(make_row(answer, kind, detail));
        }
        rows
    }

    /// Whether our controllers have returned this error for a reason that is not the client's. Brokers that forward such
    /// a request count its error too, but only the controllers can tell the causes apart. So until the hand-over, only
    /// their counts are judged.
    fn is_explained_by_controllers(&self, kind: &str) -> bool {
        self.controllers.values().any(|counts| {
            let explained = [&counts.assigned_to_controller, &counts.failed_in_hooks, &counts.vetoed_by_hooks];
            explained.iter().any(|tallies| tallies.contains_key(kind))
        })
    }

    /// Whether the migration explains that brokers keep returning this error.
    pub(super) fn explains_frequent_error(&self, kind: &str) -> bool {
        self.phase == HandOverPhase::Before && self.is_explained_by_controllers(kind)
    }

    /// The errors of this broker, without those that the migration has caused.
    pub(super) fn list_unexplained_errors(&self, id: NodeId) -> BTreeMap<String, KindTally> {
        let Some(broker) = self.brokers.get(&id) else { return BTreeMap::new() };
        let mut errors = broker.total.errors.clone();
        errors.retain(|kind, tally| {
            let mut explained = broker.hand_over.during.get(kind).copied().unwrap_or_default();
            if self.is_explained_by_controllers(kind) {
                explained = explained.saturating_add(broker.hand_over.before.get(kind).copied().unwrap_or_default());
            }
            tally.count = tally.count.saturating_sub(explained);
            tally.count > 0
        });
        errors
    }
}
