//! The rules that judge a cluster, and the controllers that are to take it over.
//!
//! They are pure functions from [`Facts`] to [`Finding`]s, in one table. [`check_all`] runs all of them, weeks before the migration.
//! Each later step runs those of its [`Stage`] with [`check`], so it can't refuse anything that was not announced.
//!
//! ```
//! use checks::{Code, Facts, Stage, check, check_all};
//!
//! let mut facts = Facts::default();
//! facts.zookeeper.guarded_resource = Some("/kafka-acl/Topic/orders".to_owned());
//! let refused = check(Stage::Start, &facts);
//! assert_eq!(refused[0].code, Code::AuthorizerMissing);
//! assert!(check_all(&facts).contains(&refused[0]));
//! ```

mod facts;
mod finding;
mod rules;
mod spare_replicas;

pub use self::facts::{
    BrokerFacts, BrokerFile, BrokerMode, ControllerFacts, ControllerRole, Facts, LogDirectoryFacts, LoggingFile,
    MachineFacts, MachineFault, MarkerState, MigrationTraces, Procedure, RequestCount, RequestCounts, ZooKeeperFacts,
};
pub use self::finding::{Code, Finding, Group, Severity, Subject, grouped, named};
pub use self::rules::{HOW_TO_RESTORE, OLDEST_VERSIONS, Stage, check, check_all};
pub use self::spare_replicas::{MinInSync, without_spare_replica};
