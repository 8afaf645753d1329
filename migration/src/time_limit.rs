//! Time limits for calls of a store that may never return.

use std::time::Duration;

use metadata_core::error::{Error, ErrorKind, Result};
use tokio::time::timeout;

pub(crate) async fn read_within<T>(limit: Duration, read: impl Future<Output = Result<T>>) -> Result<T> {
    timeout(limit, read).await.unwrap_or_else(|_| Err(Error::not_applied(ErrorKind::Unavailable, describe(limit))))
}

pub(crate) async fn write_within<T>(limit: Duration, write: impl Future<Output = Result<T>>) -> Result<T> {
    timeout(limit, write).await.unwrap_or_else(|_| Err(Error::unknown(ErrorKind::Unavailable, describe(limit))))
}

fn describe(limit: Duration) -> String {
    format!("the store has not answered within {} s", limit.as_secs())
}
