//! What findings are about, one subject or many.

use std::collections::BTreeSet;
use std::fmt;

use metadata_core::id::NodeId;
use serde::{Serialize, Serializer};

/// How many subjects are listed in full; a larger group is summarized by its count.
const IN_FULL_MAX: usize = 3;

/// What a finding is about. Subjects of one kind sort as people expect, so broker 2 comes before broker 10.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum FindingSubject {
    /// A broker, or something that belongs to a broker and has its own name, such as its configuration file.
    Broker {
        /// The broker.
        id: NodeId,
        /// The text that is shown when this subject is listed by name, such as "broker 2" or the file's path.
        name: String,
    },
    /// A topic.
    Topic(String),
    /// A znode.
    Znode(String),
    /// A configuration file whose owner is unknown.
    File(String),
    /// A directory.
    Directory(String),
    /// Anything else, in words.
    Other(String),
}

impl FindingSubject {
    /// A subject that belongs to broker `id`, and is shown as `name`.
    pub(crate) fn of_broker(id: NodeId, name: impl Into<String>) -> Self {
        Self::Broker { id, name: name.into() }
    }

    /// The plural noun for this kind of subject. Only subjects with the same noun are grouped.
    pub(super) fn plural(&self) -> &'static str {
        match self {
            Self::Broker { .. } => "brokers",
            Self::Topic(_) => "topics",
            Self::Znode(_) => "znodes",
            Self::File(_) => "files",
            Self::Directory(_) => "directories",
            Self::Other(_) => "things",
        }
    }

    /// The subject's name in an acceptance. For a broker that is its id.
    pub fn name_thing(&self) -> String {
        match self {
            Self::Broker { id, .. } => id.to_string(),
            other => other.bare_name().to_owned(),
        }
    }

    /// The name without the word for its kind.
    fn bare_name(&self) -> &str {
        match self {
            Self::Broker { name, .. }
            | Self::Topic(name)
            | Self::Znode(name)
            | Self::File(name)
            | Self::Directory(name)
            | Self::Other(name) => name,
        }
    }
}

impl fmt::Display for FindingSubject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Topic(name) => write!(f, "topic {name}"),
            other => f.write_str(other.bare_name()),
        }
    }
}

impl Serialize for FindingSubject {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl From<NodeId> for FindingSubject {
    fn from(id: NodeId) -> Self {
        Self::of_broker(id, format!("broker {id}"))
    }
}

/// Names subjects of one kind. A few are listed in full, and many are summarized by their count. For brokers all ids
/// are still given, as ranges, because that is short, and because it may matter which broker is not among them.
pub fn summarize_subjects(subjects: &BTreeSet<&FindingSubject>) -> String {
    if subjects.len() <= IN_FULL_MAX {
        return subjects.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
    }

    let ids: BTreeSet<i32> = subjects
        .iter()
        .filter_map(|subject| if let FindingSubject::Broker { id, .. } = subject { Some(id.0) } else { None })
        .collect();
    let plural = subjects.first().map_or("", |subject| subject.plural());
    if ids.is_empty() {
        let first: Vec<_> = subjects.iter().take(IN_FULL_MAX).map(|subject| subject.bare_name()).collect();
        return format!("{} {plural} ({}, ..)", subjects.len(), first.join(", "));
    }
    match ids.len() {
        1 => format!("broker {}", format_ranges(&ids)),
        count => format!("{count} {plural} ({})", format_ranges(&ids)),
    }
}

/// Lists the ids, and writes consecutive ones as a range, for example "1-4, 7, 9".
fn format_ranges(ids: &BTreeSet<i32>) -> String {
    let mut ranges: Vec<(i32, i32)> = Vec::new();
    for &id in ids {
        match ranges.last_mut() {
            Some((_, last)) if last.checked_add(1) == Some(id) => *last = id,
            _ => ranges.push((id, id)),
        }
    }
    let text = ranges.into_iter().map(|(first, last)| match last.abs_diff(first) {
        0 => first.to_string(),
        1 => format!("{first}, {last}"),
        _ => format!("{first}-{last}"),
    });
    text.collect::<Vec<_>>().join(", ")
}
