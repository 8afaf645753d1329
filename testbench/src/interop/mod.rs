//! Tests with Apache Kafka: real ZooKeeper, real brokers and controllers, on the loopback and in temporary folders.
//!
//! Each [`Part`] tests one question, in its own module. It returns [`Findings`], which decide whether it passes.
//! [`ZkModeCluster`] is a cluster as Kafka ran before KRaft. Everything that is started here ends when its value is
//! dropped.

mod agreement;
mod boot;
pub(crate) mod broker_mode;
mod capture;
mod clients;
mod cluster;
mod combined;
mod configurations;
mod controllers_login;
mod differential;
pub(crate) mod faults;
mod findings;
mod hostile;
mod issuer;
mod kafka_reads;
mod kafka_tests;
mod kinds;
pub(crate) mod lab;
mod offline;
mod online;
mod part;
mod populate;
mod reads_kafka;
mod scenario;
mod source;
mod view;

pub use self::boot::{BootSpec, Booted};
pub use self::capture::{Captured, capture};
pub use self::cluster::{ClusterSpec, PASSWORD_ENCODER_SECRET, TOKEN_SECRET, ZkModeCluster};
pub(crate) use self::configurations::{Shape, shapes};
pub use self::findings::Findings;
pub use self::kafka_tests::{Judged, KafkaTestsOptions};
pub use self::lab::Lab;
pub use self::online::{Login, MessagesSeen, OnlineOptions, Phase, Tour, Whose, tour};
pub use self::part::{Part, PartOptions, PartReport, Verdict};
pub use self::populate::{
    AclEntry, Grant, HalfDone, MadeBrokerConfig, MadeQuota, MadeToken, MadeTopic, MadeUser, Pattern, PopulateOptions,
    Populated, QuotaEntity, Resource, consume, leave_half_done, populate,
};
pub use self::scenario::ScenarioOptions;
pub use self::view::{ClusterAddress, View, login};
