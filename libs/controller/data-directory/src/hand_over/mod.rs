//! The last step: Apache Kafka's own controllers take the log over, and nothing of ours is left.
//!
//! - [`SuccessorConfig`] is the configuration with which Kafka starts in a controller's place. It is written at every start
//!   of our controller, so that it exists when it is needed, even if the disk is full by then;
//! - `assess_hand_over` finds what stands in the way, and what an operator should know;
//! - `HandOverRecord` is a data directory that was handed over: our own files are set aside in it, and it can be taken
//!   back until Kafka has started;
//! - `check_left_behind` decides whether one that was left behind can be handed over as well;
//! - `confirm_hand_over` waits for Kafka's controllers, and checks that the cluster is unchanged.
//!
//! The quorum's seal (`Controller::hand_over`) makes every directory complete before it is handed over.

mod ask_controllers;
mod confirmation;
mod directory;
mod left_behind;
mod readiness;
mod reopen;
mod successor;

pub use kafka_config::kraft_mode::KafkaRelease;

pub use self::confirmation::confirm_hand_over;
pub use self::directory::HandOverRecord;
pub use self::left_behind::check_left_behind;
pub use self::readiness::{HandOverAssessment, HandOverFacts, assess_hand_over};
pub use self::reopen::reopen_log;
pub use self::successor::{KAFKA_PROPERTIES, OwnPrincipal, SuccessorConfig, find_own_principal, find_uncertified_host};
pub use crate::set_aside::{SET_ASIDE_DIR, is_handed_over};
