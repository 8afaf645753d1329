//! A Kafka controller to embed and extend. It takes a cluster from ZooKeeper to KRaft, and then hands over to Apache Kafka's
//! controllers, or stays. `zk2kraft` is a command line around it, and `docs/guides/library.md` is its guide.
//!
//! ```no_run
//! use controller::{Change, Controller, ControllerConfig, Failure, TakeoverRequest, Veto};
//!
//! # async fn example() -> Result<(), Failure> {
//! let controller = Controller::builder(ControllerConfig::read("controller.properties".as_ref())?)
//!     .policy(|change, _user| match change {
//!         Change::CreateTopic(topic) if topic.replicas() < 3 => Err(Veto::new("a topic needs three replicas")),
//!         _ => Ok(()),
//!     })
//!     .start()
//!     .await?;
//! controller.take_over(TakeoverRequest::default()).await?;
//! controller.wait_for_end().await?;
//! controller.stop().await?;
//! # Ok(())
//! # }
//! ```
//!
//! [`RunOptions`] is the builder, with every extension point, and [`Controller`] is the handle. Every future is `Send`. The crate
//! prints nothing, and logs with `tracing`.
//!
//! | feature | adds |
//! | --- | --- |
//! | `operator` | `Controller::next_step`, with which a program drives the whole migration |
//! | `tls` | TLS to ZooKeeper, between controllers and with brokers |
//! | `kerberos` | Kerberos with brokers and clients |

#[cfg(feature = "operator")]
#[doc(hidden)]
pub mod command_line;
mod config;
mod failure;
mod findings;
mod handle;
mod options;
mod orders;
mod reports;
#[cfg(feature = "operator")]
mod steps;

pub use metadata_core::hooks::{Change, PlacementRequest, Requester, UsableBroker, Veto};
pub use metadata_core::id::NodeId;
pub use migration::feed::{ChangeFeed, CommittedChanges};
pub use {metadata_core, migration, prometheus_client};

pub use self::config::ControllerConfig;
pub use self::failure::{Failure, Recovery};
pub use self::findings::{AcceptedFindings, Finding, check};
pub use self::handle::{Controller, ControllerEnd};
pub use self::options::{RunOptions, Stage};
pub use self::orders::{HandOverOptions, KafkaRelease, RollbackOrder, TakeoverRequest};
pub use self::reports::{
    FinalizeReport, HandOverReport, HealthReport, RollbackReport, StatusReport, TakeoverReport, VerifyReport,
};
#[cfg(feature = "operator")]
pub use self::steps::{BrokerChange, Brokers, Confirmation, FileChange, Step};
