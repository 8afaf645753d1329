//! A question that the two clusters answer differently.

use std::collections::BTreeSet;
use std::fmt;

use serde::Serialize;

use super::clients::AnswerMap;

/// In place of the answer of a cluster that does not have the thing.
pub(super) const ABSENT: &str = "nothing";
/// Between the answers of two brokers that list the same transaction (`Survey.java`).
const AND_AGAIN: &str = ", and again ";

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(super) struct AnswerDifference {
    /// Who has asked: a client, or the operator.
    pub(super) asker: String,
    /// It begins with its subject, as in `topic orders: leader of partition 0`.
    pub(super) question: String,
    pub(super) reference: String,
    pub(super) migrated: String,
}

impl AnswerDifference {
    /// `None` if the answers, of which the reference's comes first, are the same.
    pub(super) fn between(asker: &str, question: &str, [reference, migrated]: [&str; 2]) -> Option<Self> {
        (reference != migrated).then(|| Self {
            asker: asker.to_owned(),
            question: question.to_owned(),
            reference: reference.to_owned(),
            migrated: migrated.to_owned(),
        })
    }

    pub(super) fn all_between(asker: &str, answers: [&AnswerMap; 2]) -> Vec<Self> {
        let questions: BTreeSet<&String> = answers.into_iter().flat_map(AnswerMap::keys).collect();
        let to = |question: &String| answers.map(|side| side.get(question).map_or(ABSENT, String::as_str));
        questions.into_iter().filter_map(|question| Self::between(asker, question, to(question))).collect()
    }

    pub(super) fn subject(&self) -> &str {
        self.question.split_once(": ").map_or(&self.question, |(subject, _)| subject)
    }

    /// Whether it is a topic's config that is inherited from one of these dynamic configs of the brokers.
    pub(super) fn is_inherited_from(&self, keys: &BTreeSet<String>) -> bool {
        let is_from_brokers = |answer: &String| {
            answer.ends_with(" from DYNAMIC_DEFAULT_BROKER_CONFIG") || answer.ends_with(" from DYNAMIC_BROKER_CONFIG")
        };
        let is_about = |key: &String| self.about().strip_prefix("config ") == Some(name_in_topics(key));
        [&self.reference, &self.migrated].into_iter().any(is_from_brokers) && keys.iter().any(is_about)
    }

    /// Whether it is only that one cluster lists a group or a transaction twice.
    pub(super) fn is_repeated_listing(&self) -> bool {
        let is_repeated =
            |twice: &str, once: &str| twice.split_once(AND_AGAIN).is_some_and(|(a, b)| a == once || b == once);
        self.question == "cluster: group listed twice"
            || is_repeated(&self.reference, &self.migrated)
            || is_repeated(&self.migrated, &self.reference)
    }

    /// The question without its subject.
    pub(super) fn about(&self) -> &str {
        self.question.split_once(": ").map_or("", |(_, about)| about)
    }
}

/// The name that topics have for one of the brokers' configs that histories change.
fn name_in_topics(key: &str) -> &str {
    if key == "message.max.bytes" { "max.message.bytes" } else { key.strip_prefix("log.").unwrap_or(key) }
}

impl fmt::Display for AnswerDifference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { asker, question, reference, migrated } = self;
        write!(f, "{asker} asks for \"{question}\": {reference} on ZooKeeper, {migrated} in the migrated cluster")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_answer_that_only_one_cluster_has_is_a_difference() {
        let answers =
            |pairs: [(&str, &str); 3]| pairs.map(|(question, answer)| (question.to_owned(), answer.to_owned())).into();
        let reference = answers([("a: same", "1"), ("b: other", "1"), ("c: lost", "1")]);
        let migrated = answers([("a: same", "1"), ("b: other", "2"), ("d: new", "2")]);
        let found = AnswerDifference::all_between("Java", [&reference, &migrated]);
        let found: Vec<_> = found
            .iter()
            .map(|difference| (difference.subject(), &*difference.reference, &*difference.migrated))
            .collect();
        assert_eq!(found, [("b", "1", "2"), ("c", "1", ABSENT), ("d", ABSENT, "2")]);
    }

    #[test]
    fn a_repeated_listing_excuses_no_other_state() {
        for (question, answers, expected) in [
            ("transaction t: state", ["Empty, and again Empty", "Empty"], true),
            ("transaction t: state", ["Empty", "Ongoing, and again Empty"], true),
            ("transaction t: state", ["Empty, and again Empty", "Ongoing"], false),
            ("transaction t: state", ["Empty, and again Empty", ABSENT], false),
            ("transaction t: state", ["Empty", "Ongoing"], false),
            ("cluster: group listed twice", ["g", ABSENT], true),
        ] {
            let difference = AnswerDifference::between("Java", question, answers).unwrap();
            assert_eq!(difference.is_repeated_listing(), expected, "{difference}");
        }
    }

    #[test]
    fn a_topics_config_follows_from_the_brokers_only_if_it_is_inherited_from_them() {
        for (config, migrated, diverged, follows) in [
            ("retention.ms", "2 from DYNAMIC_DEFAULT_BROKER_CONFIG", "log.retention.ms", true),
            ("max.message.bytes", "2 from DYNAMIC_BROKER_CONFIG", "message.max.bytes", true),
            ("retention.ms", "2 from DYNAMIC_DEFAULT_BROKER_CONFIG", "min.insync.replicas", false),
            ("retention.ms", "2 from DYNAMIC_TOPIC_CONFIG", "log.retention.ms", false),
        ] {
            let question = format!("topic t: config {config}");
            let difference = AnswerDifference::between("Java", &question, ["1 from DEFAULT_CONFIG", migrated]).unwrap();
            assert_eq!(difference.is_inherited_from(&[diverged.to_owned()].into()), follows, "{migrated}, {diverged}");
        }
    }
}
