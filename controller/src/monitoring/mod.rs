//! The metrics that [`crate::MonitoringServer`] serves, in Prometheus' text format.
//!
//! - [`Reading`] has the values of one moment; [`Reading::families`] turns them into metrics, under the names of
//!   Kafka's own metrics where there are any.
//! - `Census` counts topics, partitions and brokers in the metadata.
//! - `Rates` calculates rates from totals that only grow.
//! - `Scrapers` remembers which clients have seen the finalization.
//!
//! An unknown value has no line at all, because a gauge of 0 would be mistaken for good news.

mod census;
pub(crate) mod family;
mod rates;
mod reading;
mod scrapers;

pub(crate) use self::census::Census;
pub use self::family::Family;
pub(crate) use self::rates::{Progressed, Rates};
pub use self::reading::Reading;
pub(crate) use self::reading::{MemberReading, Role, WriteTimes};
pub(crate) use self::scrapers::Scrapers;
