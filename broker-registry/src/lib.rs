//! Which brokers exist, and whether the migration may continue with them: pure rules. Facts come from two sources. One
//! is the port [`BrokerIds`](metadata_core::brokers::BrokerIds), the watch on `/brokers/ids` (the watcher itself is in
//! `store-zk`). The other is the requests that brokers send to the active controller; the embedding controller feeds
//! them into [`BrokerSessions`]. Every fact names its source ([`BrokerFacts`]).
//!
//! - [`Presence`] follows what the port reports and names each change.
//! - [`check_registration`] judges registration requests, by Kafka's rules and a few that Kafka lacks.
//! - [`registrations`] decides what the active controller writes about brokers; `migration::registrar` writes it.
//! - [`RunState`] says whether a registration still belongs to the process that runs.
//! - [`assess`] judges whether the migration may continue: which brokers are present, registered or missing, and why
//!   it waits. [`unready_controllers`] does the same for the controllers.

mod controllers;
mod departure;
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
mod view;

pub use controllers::{
    ExpectedOfControllers, UnreadyController, UnreadyControllerReason, controllers_with_other_settings,
    unready_controllers,
};
pub use departure::Departure;
pub use facts::{BrokerFacts, BrokerMode, Known, RegisteredAs};
pub use incarnation::{watched_czxid, watched_incarnation};
pub use plan::{
    ChangeReason, PlannedChange, RegistrationChange, RegistrationEpoch, Registrations, records, registrations,
};
pub use presence::{Presence, PresenceChange};
pub use readiness::{Assessment, BrokerStanding, ProbeResult, Readiness, Service, assess};
pub use reasons::{BrokerWarning, UnreadyBroker, UnreadyReason};
pub use registration::{RegistrationRefusal, RegistrationRequest, ResponseError, check_registration};
pub use run_state::{RunState, has_run_ended, is_unheard};
pub use sessions::{BrokerSession, BrokerSessions, Heartbeat, RefusedRequest};
pub use settings::{OperatorsSettings, RESERVED_BROKER_MAX_ID, RegisterBy, RegistrySettings};
pub use view::{ClusterView, Surroundings};
