//! The phases of a migration, from an operator's point of view.

use std::fmt;

use clap::ValueEnum;
use serde::Serialize;

/// A phase of the procedure (Kafka's documentation: "ZooKeeper to KRaft migration").
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum MigrationPhase {
    /// Brokers in ZooKeeper mode, without any migration settings
    #[value(name = "zookeeper")]
    #[serde(rename = "zookeeper")]
    ZooKeeper,
    /// The controllers run; in migration mode, the brokers are restarted one by one with its settings
    MigrationMode,
    /// The metadata is copied, and changes are dual-written
    DualWrite,
    /// The first broker is in KRaft mode, the others are in ZooKeeper mode
    Rolling,
    /// All brokers are in KRaft mode, and changes are still dual-written
    KraftBrokers,
    /// The migration is finalized
    Finalized,
    /// ZooKeeper is stopped for good
    #[value(name = "without-zookeeper")]
    #[serde(rename = "without-zookeeper")]
    WithoutZooKeeper,
    /// Apache Kafka's own controllers have replaced ours
    HandedOver,
    /// Brokers, controllers and metadata.version are upgraded to Kafka 4
    Upgraded,
}

impl MigrationPhase {
    /// All phases, in order.
    pub const ALL: [Self; 9] = [
        Self::ZooKeeper,
        Self::MigrationMode,
        Self::DualWrite,
        Self::Rolling,
        Self::KraftBrokers,
        Self::Finalized,
        Self::WithoutZooKeeper,
        Self::HandedOver,
        Self::Upgraded,
    ];

    /// The name on the command line and in reports.
    pub fn name(self) -> &'static str {
        match self {
            Self::ZooKeeper => "zookeeper",
            Self::MigrationMode => "migration-mode",
            Self::DualWrite => "dual-write",
            Self::Rolling => "rolling",
            Self::KraftBrokers => "kraft-brokers",
            Self::Finalized => "finalized",
            Self::WithoutZooKeeper => "without-zookeeper",
            Self::HandedOver => "handed-over",
            Self::Upgraded => "upgraded",
        }
    }

    /// Whether a rollback is possible: there are controllers, and the migration is not finalized.
    pub fn has_a_way_back(self) -> bool {
        (Self::MigrationMode..=Self::KraftBrokers).contains(&self)
    }

    /// Whether ZooKeeper is stopped for a while in this phase, as a test: once with ZooKeeper-mode brokers, once with
    /// KRaft-mode brokers.
    pub fn has_outage(self) -> bool {
        matches!(self, Self::DualWrite | Self::KraftBrokers)
    }

    /// Whether every change is dual-written in this phase.
    pub fn is_dual_written(self) -> bool {
        (Self::DualWrite..Self::Finalized).contains(&self)
    }

    /// Whether the KRaft controllers are active, so that all changes go through them.
    pub fn is_governed(self) -> bool {
        self >= Self::DualWrite
    }
}

impl fmt::Display for MigrationPhase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn there_is_a_way_back_until_the_migration_is_finalized() {
        let back: Vec<_> =
            MigrationPhase::ALL.into_iter().filter(|phase| phase.has_a_way_back()).map(MigrationPhase::name).collect();
        assert_eq!(back, ["migration-mode", "dual-write", "rolling", "kraft-brokers"]);
        for phase in MigrationPhase::ALL {
            assert_eq!(MigrationPhase::from_str(phase.name(), false), Ok(phase), "it is typed as it is printed");
        }
    }
}
