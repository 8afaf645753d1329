//! Kafka's error codes, principals and SCRAM hashes. They are separate from `kafka-wire`, so that `decisions` can use
//! them without depending on sockets.

mod error;
mod principal;
mod retriable;
mod scram_hash;

pub use error::{ApiError, KafkaError};
pub use principal::{KafkaPrincipal, LOGIN_PRINCIPAL_TYPE, NoPrincipal};
pub use retriable::is_retriable;
pub use scram_hash::ScramHash;
