//! Tests with Apache Kafka: real ZooKeeper, real brokers and controllers, on the loopback and in temporary folders.
//!
//! Each part tests one question, in its own module. It returns [`PartFindings`], which decide whether it passes.
//! Their clusters come from the crate [`cluster`]. Everything that is started here ends when its value is dropped.

mod agreement;
mod applications;
mod boot;
mod capture;
mod clients;
mod combined;
mod configurations;
mod containers;
mod controllers_login;
mod differential;
pub(crate) mod faults;
mod findings;
mod hostile;
mod issuer;
mod kafka_reads;
mod kafka_tests;
mod kinds;
mod month_after;
mod offline;
mod online;
mod part;
mod reads_kafka;
mod rollout;
mod scenario;
mod source;

pub use self::boot::{BootSpec, BootedCluster};
pub use self::capture::{CapturedFile, capture};
pub(crate) use self::clients::format_client_releases;
pub(crate) use self::configurations::{SampleConfiguration, load_configurations};
pub use self::findings::PartFindings;
pub(crate) use self::findings::RunVerdict;
pub use self::online::{ControllerKind, LoginMechanism, MigrationPhase, OnlineOptions};
pub(crate) use self::part::InteropPart;
use self::scenario::ScenarioOptions;
