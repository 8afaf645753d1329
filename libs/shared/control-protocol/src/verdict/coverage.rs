//! Which topics and groups were seen in use, and which were not.

use metadata_core::foreign_text::excerpt;
use serde::{Deserialize, Serialize};

/// How many names a [`NameSample`] keeps.
const NAMES_MAX: usize = 200;

/// What a controller has seen of the topics and groups. "Since the restart" means since the end of the last broker
/// restart, or since the controller began to watch, if that was later.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClientCoverage {
    /// For how many seconds it has watched.
    pub watched_seconds: u64,
    /// How many of these have passed since the restart.
    pub seconds_since_restart: u64,
    /// The topics that were written since the restart, at a broker in KRaft mode.
    pub served_topics: NameSample,
    /// How many topics were written only at brokers in ZooKeeper mode.
    pub topics_on_zookeeper: usize,
    /// The topics that were written earlier, but not since the restart.
    pub silent_topics: NameSample,
    /// The partitions that were written earlier but not since the restart, although their topic still is. For example
    /// `orders-2`.
    pub silent_partitions: NameSample,
    /// The topics that have been written in the past, but never while the controller watched.
    pub idle_topics: NameSample,
    /// The groups that have committed since the restart, at a coordinator in KRaft mode.
    pub served_groups: NameSample,
    /// The groups that commit, but have not committed the new messages of some partition for a minute.
    pub partly_stuck_groups: NameSample,
    /// How many groups have committed at a coordinator in ZooKeeper mode.
    pub groups_on_zookeeper: usize,
    /// The groups with members that have committed earlier, but not since the restart.
    pub silent_groups: NameSample,
    /// Like `silent_groups`, but without members, as after a job that has ended.
    pub empty_groups: NameSample,
    /// The groups that were never seen to commit.
    pub idle_groups: NameSample,
    /// The groups that have members and new messages, and have stopped committing.
    #[serde(default)]
    pub stalled_groups: NameSample,
    /// The groups with members for which it is not known yet whether they have stalled. Each is in another list too.
    #[serde(default)]
    pub undecided_groups: NameSample,
    /// The topics whose offsets were not read often enough to tell.
    #[serde(default)]
    pub unasked_topics: NameSample,
    /// The groups whose offsets were not read often enough to tell.
    #[serde(default)]
    pub unasked_groups: NameSample,
    /// The ids of the unfenced brokers that did not list their groups at the last poll.
    #[serde(default)]
    pub unasked_brokers: NameSample,
}

/// A count of things, with the names of the first 200.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NameSample {
    /// How many there are.
    pub count: usize,
    /// The names, which clients may have chosen.
    pub names: Vec<String>,
}

impl NameSample {
    /// Adds one thing.
    pub fn add(&mut self, name: &str) {
        self.count += 1;
        if self.names.len() < NAMES_MAX {
            self.names.push(excerpt(name).to_owned());
        }
    }
}

impl<T: AsRef<str>> FromIterator<T> for NameSample {
    fn from_iter<I: IntoIterator<Item = T>>(names: I) -> Self {
        let mut sample = Self::default();
        for name in names {
            sample.add(name.as_ref());
        }
        sample
    }
}
