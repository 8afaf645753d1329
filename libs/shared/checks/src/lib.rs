//! The rules that judge a cluster, and the controllers that are to take it over.
//!
//! They are pure functions from `ClusterFacts` to `Finding`s, in one table. `check_all` runs all of them, weeks before
//! the migration. Each later step runs those of its `CheckOccasion` with `check`, so it can't refuse anything that was not
//! announced. A rule whose `FactSource` the step has not gathered does not pass, but says so.
//!
//! The rules serve the program and `controller`, so only the types that a controller's options name are documented.
//!
//! ```
//! use checks::{CheckOccasion, ClusterFacts, check, check_all};
//! use diagnostics::Code;
//!
//! let mut facts = ClusterFacts::default();
//! facts.zookeeper.guarded_resource = Some("/kafka-acl/Topic/orders".to_owned());
//! let refused = check(CheckOccasion::Start, &facts);
//! assert_eq!(refused[0].code, Code::AuthorizerMissing);
//! assert!(check_all(&facts).contains(&refused[0]));
//! ```

mod accepted_risks;
mod client_releases;
mod facts;
mod finding;
mod inventory;
mod protection;
mod remedies;
mod rules;
mod spare_replicas;
mod throttles;

pub use self::accepted_risks::{AcceptedRisk, list_accepted_risks};
pub use self::client_releases::{ClientLogin, Kafka4Support, predict_kafka_4_support};
pub use self::facts::TransactionFacts;
pub use self::facts::{ControllerFacts, MigrationProcedure};
pub use self::finding::{format_acceptances, refuse};
pub use self::protection::BrokerProtection;
pub use self::rules::OPEN_TRANSACTION_AGE;
pub use self::{
    facts::{
        BrokerFacts, BrokerFile, BrokerMode, ClusterFacts, ControllerRoleHolder, CoordinatedGroups, FactSource,
        ForwardingFacts, LogDirectoryFacts, MachineFacts, MachineFault, MarkerState, MigrationTraces, MonitoringAdvice,
        RequestCount, RequestCounts, ZooKeeperFacts,
    },
    finding::{Finding, FindingGroup, FindingSubject, RemedyFile, group_findings, summarize_subjects},
    inventory::{ClientInventory, ClientSoftware, GroupEntry, SoftwareEntry},
    rules::{
        CheckOccasion, HOW_TO_RESTORE, OLDEST_VERSIONS, check, check_all, check_controller_login, check_part,
        list_relayed_brokers, refuse_relayed_brokers,
    },
    spare_replicas::{MinInSync, without_spare_replica},
    throttles::list_throttled_topics,
};
