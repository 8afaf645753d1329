//! The metrics that a controller serves, in Prometheus' text format.
//!
//! - [`MetricsReading`] has the values of one moment; [`MetricsReading::families`] turns them into metrics, under the names of
//!   Kafka's own metrics where there are any.
//! - `MetadataCensus` counts topics, partitions and brokers in the metadata.
//! - `RateWindow` calculates rates from totals that only grow.
//! - `ScraperTracker` remembers which clients have seen the finalization.
//!
//! An unknown value has no line at all, because a gauge of 0 would be mistaken for good news.

mod census;
pub(crate) mod family;
mod rates;
mod reading;
mod scrapers;

pub(crate) use self::census::MetadataCensus;
pub use self::family::MetricFamily;
pub(crate) use self::rates::{RateSample, RateWindow};
pub use self::reading::MetricsReading;
pub(crate) use self::reading::{AgedAnswer, MemberReading, RaftRole, WriteTimes};
pub(crate) use self::scrapers::ScraperTracker;
