//! Pure rules that decide whether a migration may continue with the brokers of a cluster.
//!
//! Describe the cluster in a [`ClusterView`], and call [`assess`]. It says which brokers the migration waits for, and why.
//! `examples/who_is_missing.rs` does that.

// Facts come from two sources, and every fact names its source (`facts`). One is the watch on `/brokers/ids`, behind the port
// `BrokerIds`, which `store-zk` implements. The other is the requests that brokers send to the active controller.
//
// - `presence` follows what the port reports, and names each change.
// - `sessions` and `registration` judge requests, by Kafka's rules and a few that Kafka lacks.
// - `plan` decides what the active controller writes about brokers; `migration::registrar` writes it.
// - `run_state` says whether a registration still belongs to the process that runs.
// - `readiness` judges the brokers, and `controllers` the controllers.

mod controllers;
mod facts;
mod incarnation;
mod obstacles;
mod plan;
mod presence;
mod readiness;
mod reasons;
mod registration;
mod run_state;
mod sessions;
mod settings;
mod shutdown;
mod view;

pub use readiness::{BrokerServiceKind, ClaimReadiness, ReadinessAssessment, assess};
pub use reasons::UnreadyBroker;
pub use sessions::BrokerSessions;
pub use settings::RegistrySettings;
pub use view::ClusterView;

#[doc(hidden)]
pub use self::{
    controllers::{
        ControllerExpectations, UnreadyController, UnreadyControllerReason, controllers_with_other_settings,
        unready_controllers,
    },
    facts::{BrokerRecordFacts, MetadataMode, RegistrationSummary, SourcedFact},
    incarnation::{watched_czxid, watched_incarnation},
    plan::{
        ChangeReason, PlannedChange, RegistrationChange, RegistrationEpoch, RegistrationPlan, plan_registrations,
        records,
    },
    presence::{PresenceChange, PresenceTracker},
    readiness::{BrokerReadiness, ProbeResult},
    reasons::{BrokerWarning, UnreadyReason},
    registration::{RegistrationRefusal, RegistrationRequest, ResponseError},
    run_state::{RunState, has_run_ended, is_unheard},
    sessions::{BrokerHeartbeat, BrokerSession, RefusedRequest},
    settings::{OperatorsSettings, RegistrationMethod},
    shutdown::ShutdownProgress,
    view::ClusterContext,
};
