//! What two clusters have answered to one request, and what follows from that.
//!
//! A fault hits coordinators and the controller by chance, so during one a client of either cluster may have to repeat
//! a request. Without a fault even that is a difference.

use super::difference::AnswerDifference;
use super::request::TwinRequest;

const REFERENCE: usize = 0;
const MIGRATED: usize = 1;

/// How often a request is repeated in a cluster that has given a transient error when the other has not.
const REPETITIONS_MAX: usize = 8;

pub(super) const TIMED_OUT: &str = "REQUEST_TIMED_OUT";
/// librdkafka has closed the connection with the request on it, because the server is no longer among the brokers.
pub(super) const CONNECTION_DROPPED: &str = "_DESTROY_BROKER";

/// In each array the reference's answer comes first.
#[derive(Debug)]
pub(super) struct AnswerPair {
    first: [String; 2],
    last: [String; 2],
    repetitions: usize,
}

/// Where a request has changed its subject.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum RequestEffect {
    InBoth,
    InNeither,
    /// In only one cluster, or that is unknown.
    Unequal,
}

/// Whether an application that gets this answer is expected to try again.
fn is_transient(answer: &str) -> bool {
    [TIMED_OUT, "NOT_CONTROLLER", "NOT_COORDINATOR", "CONCURRENT_TRANSACTIONS"].contains(&answer)
        || answer.starts_with("COORDINATOR_")
}

impl AnswerPair {
    pub(super) fn new(first: [String; 2]) -> Self {
        Self { last: first.clone(), first, repetitions: 0 }
    }

    /// The cluster that is to get the request again. A controller goes on with a request that has timed out.
    pub(super) fn side_to_repeat(&self, request: &TwinRequest) -> Option<usize> {
        let is_unlucky = |side: &usize| match [self.last[*side].as_str(), &self.last[1 - side]] {
            ["NOT_CONTROLLER", other] => other != "NOT_CONTROLLER",
            [own, other] => is_transient(own) && !is_transient(other),
        };
        let may_repeat = |side: &usize| !(request.changes_partitions() && self.last[*side] == TIMED_OUT);
        if self.repetitions >= REPETITIONS_MAX {
            return None;
        }
        [REFERENCE, MIGRATED].into_iter().find(is_unlucky).filter(may_repeat)
    }

    pub(super) fn note_repetition(&mut self, side: usize, answer: String) {
        self.last[side] = answer;
        self.repetitions += 1;
    }

    /// `OK`, or the name of the reference's error.
    pub(super) fn reference_code(&self) -> &str {
        self.last[REFERENCE].split(':').next().unwrap_or_default()
    }

    pub(super) fn had_transient_error(&self) -> bool {
        self.first.iter().any(|answer| is_transient(answer))
    }

    /// `is_taken_over` is false while Kafka's own controller governs both clusters.
    pub(super) fn differences(
        &self,
        asker: &str,
        request: &TwinRequest,
        has_fault: bool,
        is_taken_over: bool,
    ) -> Vec<AnswerDifference> {
        let between = |about, answers: &[String; 2]| {
            AnswerDifference::between(
                asker,
                &format!("{}: {about}", request.subject()),
                answers.each_ref().map(String::as_str),
            )
        };
        let is_bad_luck = if is_taken_over {
            is_transient(&self.last[REFERENCE]) && !request.changes_partitions()
        } else {
            self.had_transient_error()
        };
        let mut differences = Vec::new();
        if !has_fault && self.repetitions > 0 {
            differences.extend(between("first answer", &self.first));
        }
        if !(has_fault && is_bad_luck) {
            differences.extend(between("answer", &self.last));
        }
        differences
    }

    pub(super) fn effect(&self, request: &TwinRequest) -> RequestEffect {
        let is_unknown =
            |answer: &String| answer == CONNECTION_DROPPED || answer == TIMED_OUT && request.changes_partitions();
        match self.last.each_ref().map(|answer| answer.starts_with("OK")) {
            [true, true] => RequestEffect::InBoth,
            [false, false] if !self.last.iter().any(is_unknown) => RequestEffect::InNeither,
            _ => RequestEffect::Unequal,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_fault_excuses_a_transient_error_and_never_one_that_lasts_with_our_controllers() {
        let creation = TwinRequest::creation("t", Vec::new());
        let other = TwinRequest::CreateToken {};
        // The request, the first answers, the answer to every repetition, whether there is a fault; and what follows.
        for (request, first, again, has_fault, questions, effect) in [
            (&other, ["OK", "OK"], "", false, &[][..], RequestEffect::InBoth),
            (&other, ["INVALID_REQUEST", "OK"], "", true, &["answer"], RequestEffect::Unequal),
            (&other, ["OK", TIMED_OUT], "OK", true, &[], RequestEffect::InBoth),
            (&other, ["OK", TIMED_OUT], "OK", false, &["first answer"], RequestEffect::InBoth),
            (&other, ["OK", TIMED_OUT], TIMED_OUT, true, &["answer"], RequestEffect::Unequal),
            (&other, [TIMED_OUT, "OK"], TIMED_OUT, true, &[], RequestEffect::Unequal),
            (&other, [TIMED_OUT, TIMED_OUT], "", false, &[], RequestEffect::InNeither),
            (&creation, [TIMED_OUT, TIMED_OUT], "", true, &[], RequestEffect::Unequal),
            (&creation, ["INVALID_REQUEST", CONNECTION_DROPPED], "", true, &["answer"], RequestEffect::Unequal),
            (&creation, [TIMED_OUT, "OK"], "", true, &["answer"], RequestEffect::Unequal),
            (&creation, ["OK", "NOT_CONTROLLER"], "OK", false, &["first answer"], RequestEffect::InBoth),
            (&creation, [TIMED_OUT, "NOT_CONTROLLER"], TIMED_OUT, true, &[], RequestEffect::Unequal),
        ] {
            let mut answers = AnswerPair::new(first.map(str::to_owned));
            while let Some(side) = answers.side_to_repeat(request) {
                answers.note_repetition(side, again.to_owned());
            }
            let differences = answers.differences("Java", request, has_fault, true);
            assert_eq!(differences.iter().map(AnswerDifference::about).collect::<Vec<_>>(), questions, "{answers:?}");
            assert_eq!(answers.effect(request), effect, "{answers:?}");
        }
    }
}
