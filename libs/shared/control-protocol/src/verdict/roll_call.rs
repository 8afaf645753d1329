//! The roll call: which clients the new release has served, which were harmed, and which were not seen.

use diagnostics::Acceptance;
use metadata_core::foreign_text::abbreviate_list;
use serde::{Deserialize, Serialize};

use super::NameSample;

/// All that is known of the clients at one moment.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RollCall {
    /// What evidence the roll call is based on, and over how long a time, in sentences.
    pub evidence: Vec<String>,
    /// The rows, sorted by their [`ClientAnswer`].
    pub rows: Vec<RollCallRow>,
    /// At how many brokers in KRaft mode errors were looked for.
    #[serde(default)]
    pub brokers_counted: usize,
    /// At how many they could not be.
    #[serde(default)]
    pub brokers_uncounted: usize,
    /// At how many brokers in KRaft mode the log could not be read back to their start.
    #[serde(default)]
    pub logs_unread: usize,
    /// How many groups have stalled, in all of their partitions or in some.
    #[serde(default)]
    pub groups_stalled: usize,
    /// The topics that were not written while the controllers have watched. They have no row.
    #[serde(default)]
    pub idle_topics: NameSample,
    /// The groups whose offsets have not moved in that time. They have no row.
    #[serde(default)]
    pub idle_groups: NameSample,
}

/// The four things that can be known of a client.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ClientAnswer {
    /// The new release was seen to serve it.
    Served,
    /// It was seen neither to be served nor to be harmed. It may have ended, may run rarely, or may fail without a
    /// trace at the brokers.
    NotSeen,
    /// We have not looked at it, or not often enough to tell.
    NotAsked,
    /// It was refused, or will be.
    Harmed,
}

impl ClientAnswer {
    /// As it is printed.
    pub fn label(self) -> &'static str {
        match self {
            Self::Served => "served",
            Self::NotSeen => "not seen",
            Self::NotAsked => "not asked",
            Self::Harmed => "HARMED",
        }
    }
}

/// What the names in a row are.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RowSubject {
    /// Client software at a listener, such as `librdkafka 2.3.0 at CLIENTS`.
    Software,
    /// Topics.
    Topic,
    /// Partitions, such as `orders-2`.
    Partition,
    /// Groups.
    Group,
    /// A kind of refusal or error: `login`, `Produce.v2` or `Produce.INVALID_RECORD`.
    Request,
    /// Brokers, by their ids.
    Broker,
    /// Controllers, by their machines.
    Controller,
    /// The row has no names, and its detail is a whole sentence.
    Other,
}

impl RowSubject {
    /// The word before this many names; empty if they need none.
    fn format_noun(self, count: usize) -> String {
        let noun = match self {
            Self::Topic => "topic",
            Self::Partition => "partition",
            Self::Group => "group",
            Self::Broker => "broker",
            Self::Controller => "controller",
            Self::Software | Self::Request | Self::Other => return String::new(),
        };
        if count == 1 { format!("{noun} ") } else { format!("{noun}s ") }
    }
}

/// A group of clients with the same answer and the same detail.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RollCallRow {
    /// What is known.
    pub answer: ClientAnswer,
    /// What the names are.
    pub subject: RowSubject,
    /// The things that it is about.
    #[serde(flatten)]
    pub things: NameSample,
    /// What was seen of them.
    pub detail: String,
    /// What the operator must accept to go on in spite of it; empty if it stops nothing.
    pub accept: Vec<Acceptance>,
    /// Whether the operator has accepted all of that.
    pub is_accepted: bool,
    /// Whether the migration itself is the cause, and neither the client nor the new release. Such a row stops nothing.
    #[serde(default)]
    pub is_caused_by_migration: bool,
}

impl RollCallRow {
    /// A row that stops nothing.
    pub fn new(answer: ClientAnswer, subject: RowSubject, things: NameSample, detail: impl Into<String>) -> Self {
        Self {
            answer,
            subject,
            things,
            detail: detail.into(),
            accept: Vec::new(),
            is_accepted: false,
            is_caused_by_migration: false,
        }
    }

    /// Whether the migration must not go on because of it.
    pub fn is_blocking(&self) -> bool {
        !self.accept.is_empty() && !self.is_accepted
    }

    /// The row as a sentence without its answer, with at most this many names.
    pub fn describe(&self, names_max: usize) -> String {
        let NameSample { count, names } = &self.things;
        let accepted = if self.is_accepted { " (accepted)" } else { "" };
        if self.subject == RowSubject::Other {
            return format!("{}{accepted}", self.detail);
        }
        let names = abbreviate_list(names, names_max, *count);
        format!("{}{names}: {}{accepted}", self.subject.format_noun(*count), self.detail)
    }
}
