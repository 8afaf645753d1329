//! Pure rules that decide which brokers exist, and whether the migration may continue with them.
//!
//! Facts come from two sources, and every fact names its source ([`BrokerRecordFacts`]). One is the watch on
//! `/brokers/ids`, behind the port [`BrokerIds`](metadata_core::brokers::BrokerIds), which `store-zk` implements. The
//! other is the requests that brokers send to the active controller, which feeds them into [`BrokerSessions`].
//!
//! - [`PresenceTracker`] follows what the port reports and names each change.
//! - [`BrokerSessions::register`] judges registration requests, by Kafka's rules and a few that Kafka lacks.
//! - `plan_registrations` decides what the active controller writes about brokers; `migration::registrar` writes it.
//! - `RunState` says whether a registration still belongs to the process that runs.
//! - [`assess`] judges whether the migration may continue: which brokers are present, registered or missing, and why
//!   it waits. `unready_controllers` does the same for the controllers.
//!
//! `examples/who_is_missing.rs` says which brokers a migration waits for.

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

pub use controllers::{
    ControllerExpectations, UnreadyController, UnreadyControllerReason, controllers_with_other_settings,
    unready_controllers,
};
pub use facts::{BrokerRecordFacts, MetadataMode, RegistrationSummary, SourcedFact};
pub use incarnation::{watched_czxid, watched_incarnation};
pub use plan::{
    ChangeReason, PlannedChange, RegistrationChange, RegistrationEpoch, RegistrationPlan, plan_registrations, records,
};
pub use presence::{PresenceChange, PresenceTracker};
pub use readiness::{BrokerReadiness, BrokerServiceKind, ClaimReadiness, ProbeResult, ReadinessAssessment, assess};
pub use reasons::{BrokerWarning, UnreadyBroker, UnreadyReason};
pub use registration::{RegistrationRefusal, RegistrationRequest, ResponseError};
pub use run_state::{RunState, has_run_ended, is_unheard};
pub use sessions::{BrokerHeartbeat, BrokerSession, BrokerSessions, RefusedRequest};
pub use settings::{OperatorsSettings, RegistrationMethod, RegistrySettings};
pub use shutdown::ShutdownProgress;
pub use view::{ClusterContext, ClusterView};
