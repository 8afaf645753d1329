//! The HTTP endpoints for monitoring: `/metrics` in Prometheus' text format, and `/health`.
//!
//! - [`Reading`] has the values of one moment; [`Reading::families`] turns them into metrics, under the names of
//!   Kafka's own metrics where there are any.
//! - `Census` counts topics, partitions and brokers in the metadata.
//! - `Rates` calculates rates from totals that only grow.
//! - `MonitoringServer` answers the requests, and `Scrapers` remembers which clients have seen the finalization.
//!
//! An unknown value has no line at all, because a gauge of 0 would be mistaken for good news.

mod census;
mod family;
mod rates;
mod reading;
mod scrapers;
mod server;

pub(crate) use self::census::Census;
pub use self::family::Family;
pub(crate) use self::rates::{Progressed, Rates};
pub use self::reading::Reading;
pub(crate) use self::reading::{MemberReading, Role, WriteTimes};
pub(crate) use self::scrapers::Scrapers;
pub use self::server::MonitoringServer;
