//! Apache Kafka itself, in real releases from Maven: it checks what we write, and writes what we read.
//!
//! - [`TestedRelease`] and [`KafkaProgram`]: the releases, and the programs in each;
//! - [`KafkaInstallation`] finds the jars of a release and runs its tools;
//! - [`KafkaServer`] is a running broker or controller;
//! - [`KafkaDump`] is the parsed output of `DumpLogSegments`;
//! - [`dump_comparison`] compares it with the output of our `dump-log` for the same file;
//! - [`read_partitions`] asks a broker for the leader and the replicas of each partition, and [`find_quorum_leader`] asks
//!   controllers for their leader;
//! - `OffsetLedger` commits offsets, and finds out whether they are still there;
//! - [`StandIn`] only registers with a controller in place of a broker; those in the crate `stand-ins` also answer;
//! - [`KafkaConnection`] sends requests to any server that speaks the protocol.

pub mod acl;
mod classes;
pub mod compiler;
mod dump;
pub mod dump_comparison;
mod install;
pub mod log_dir;
mod offsets;
pub mod packages;
mod partitions;
mod quorum;
mod release;
mod server;
mod stand_in;
mod wire;

use diagnostics::Failure;
pub use kafka_config::Properties;
pub use kafka_config::private_file::write_private;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::TopicName;
use kafka_protocol::protocol::StrBytes;

pub use self::dump::{FilePlace, KafkaBatch, KafkaDump, KafkaRecord, RecordText};
pub use self::install::{KafkaInstallation, tail};
pub use self::offsets::OffsetLedger;
pub use self::partitions::{ClusterMetadata, PartitionMetadata, ask_for_metadata, read_metadata, read_partitions};
pub use self::quorum::{ControllersSecurity, find_quorum_leader};
pub use self::release::{KafkaProgram, TestedRelease};
pub use self::server::{KafkaServer, ServerSpec};
pub use self::stand_in::StandIn;
pub use self::wire::{KafkaConnection, LoopbackFrom, loopback_endpoint, request_frame};

/// The options with which a broker offers JMX on its machine, as it does if Kafka's own script starts it.
pub const LOCAL_JMX: [&str; 2] = ["-XX:+UsePerfData", "-Dcom.sun.management.jmxremote"];

/// A topic's name as Kafka's protocol has it.
pub fn topic_name(name: &str) -> TopicName {
    TopicName(StrBytes::from_string(name.to_owned()))
}

/// Turns one of Kafka's error codes into its name.
pub fn check_code(error_code: i16) -> Result<(), Failure> {
    match ResponseError::try_from_code(error_code) {
        Some(error) => Err(Failure::failed(format!("{error:?}"))),
        None => Ok(()),
    }
}

/// Fails with the name of the first error among the codes of a response, which has one for each topic, for example.
pub fn check_codes(error_codes: impl IntoIterator<Item = i16>) -> Result<(), Failure> {
    for error_code in error_codes {
        check_code(error_code)?;
    }
    Ok(())
}
