//! The facts from which a runbook is made.

use std::collections::{BTreeMap, BTreeSet};

use checks::{Finding, Severity, grouped};
use controller::BrokerModes;
use controller::roll::{RollQuestion, Schedule, schedule};
use kafka_config::SecurityProtocol;
use metadata_core::foreign_text::ShellCommand;

use crate::preflight::Cluster;
use crate::setup::MigrationFile;

/// How far a migration is.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Reached {
    /// No controller is known to run.
    #[default]
    Nothing,
    /// The controllers run, and have copied nothing.
    Controllers,
    /// Every change goes to the log and to ZooKeeper.
    DualWrite,
    /// ZooKeeper is no longer written to.
    Finalized,
    /// The log belongs to Apache Kafka's controllers.
    HandedOver,
}

/// What the operator has chosen. Each flag begins with a space.
#[derive(Debug, Clone, Default)]
pub struct Choices {
    /// The controllers' ids, and their machines.
    pub controllers: Vec<(i32, String)>,
    /// `zk2kraft.toml`, once it is written.
    pub(crate) file: Option<MigrationFile>,
    /// The flags with which verbs find the controllers, if the operator has named them that way.
    pub controllers_flags: ShellCommand,
    /// `--broker-config` for each of the brokers' files.
    pub files_flags: ShellCommand,
    /// The listener between brokers, if the operator has named it.
    pub inter_broker_listener: Option<String>,
    /// Whether each broker is first restarted with migration settings.
    pub migration_mode: bool,
    /// How many brokers may be restarted at the same time.
    pub at_once: usize,
    /// How long a restart takes, until the broker is back and in sync.
    pub restart_minutes: u64,
}

/// What is known of a cluster and of its migration.
#[derive(Debug, Clone, Default)]
pub struct Known {
    /// What the operator has chosen.
    pub choices: Choices,
    /// How far the migration is.
    pub reached: Reached,
    /// Whether some controllers of the quorum don't run.
    pub lacks_controllers: bool,
    /// Whether the takeover is on trial, or not proved yet.
    pub is_taking_over: bool,
    /// The brokers in the controllers' log.
    pub modes: BrokerModes,
    /// How many causes `preflight` has for a refusal.
    pub blockers: usize,
    /// How many partitions there are.
    pub partitions: usize,
    /// The brokers' listeners, by name.
    pub listeners: BTreeMap<String, SecurityProtocol>,
    /// Those at which clients authenticate with mTLS alone.
    pub with_mtls: BTreeSet<String>,
    /// The listener between brokers; `None` if they have several, and did not say which one it is.
    pub inter_broker_listener: Option<String>,
    /// The address at that listener of each broker that runs in ZooKeeper mode.
    pub addresses: BTreeMap<i32, String>,
    /// The rack of each of them.
    pub racks: BTreeMap<i32, Option<String>>,
    /// The order of their restarts.
    pub schedule: Schedule,
    /// Brokers that have replicas, were not restarted yet, and are down.
    pub away: Vec<i32>,
}

impl Known {
    /// Adds what ZooKeeper and its brokers show.
    #[must_use]
    pub fn seeing(mut self, Cluster { facts, .. }: &Cluster, findings: &[Finding]) -> Self {
        let settings = || facts.brokers.settings.values();
        self.blockers = grouped(findings).iter().filter(|group| group.code.severity() == Severity::Blocker).count();
        self.listeners =
            facts.brokers.listeners.values().flatten().map(|(name, protocol)| (name.clone(), *protocol)).collect();
        let has_mtls = |name: &&String| settings().any(|broker| broker.has_mtls_at(name));
        self.with_mtls = self.listeners.keys().filter(has_mtls).cloned().collect();
        let only = self.listeners.keys().next().filter(|_| self.listeners.len() == 1).cloned();
        let told = settings().next().map(|broker| broker.inter_broker_listener());
        self.inter_broker_listener = self.choices.inter_broker_listener.clone().or(told).or(only);
        for (id, broker) in
            facts.zookeeper.registrations.iter().filter(|(id, _)| !self.modes.in_kraft_mode.contains(&id.0))
        {
            let between = self.inter_broker_listener.as_ref().and_then(|name| broker.endpoints.get(name));
            self.addresses.extend(between.or(broker.endpoints.values().next()).map(|at| (id.0, at.to_string())));
            self.racks.insert(id.0, broker.rack.clone());
        }
        let Some(image) = &facts.image else {
            // Without the partitions it is unknown which brokers may be down together.
            self.schedule.groups = self.racks.keys().map(|id| vec![*id]).collect();
            return self;
        };
        let min_in_sync = facts.brokers.min_in_sync();
        let question = RollQuestion { at_once: self.choices.at_once, min_in_sync, ..RollQuestion::default() };
        self.partitions = image.topics().partition_count();
        self.schedule = schedule(image, &self.racks, &question);
        let with_replicas = image.topics().tally().brokers().map(|id| id.0);
        let mut away: BTreeSet<i32> = with_replicas.chain(self.modes.remaining.iter().copied()).collect();
        away.retain(|id| !self.racks.contains_key(id) && !self.modes.in_kraft_mode.contains(id));
        self.away = away.into_iter().collect();
        self
    }
}
