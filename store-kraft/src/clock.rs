//! The wall clock.

use std::time::SystemTime;

use metadata_core::id::TimestampMs;

/// The current time, for new batches.
pub(crate) fn now() -> TimestampMs {
    SystemTime::now().into()
}
