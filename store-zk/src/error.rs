//! Converts ZooKeeper's errors to the [`Error`] of `metadata_core`.

use metadata_core::error::{Error, ErrorKind};
use zk_session::{ConnectError, UnknownCause, ZkCode, ZkError};
use znodes::znode::MalformedZnode;

/// Converts the error of a request; `what` describes the request.
pub(crate) fn zk_error(what: &str, error: ZkError) -> Error {
    let message = format!("{what}: {error}");
    match &error {
        ZkError::Definite { code, .. } => {
            let kind = match code {
                ZkCode::NoAuth => ErrorKind::Unauthorized,
                ZkCode::BadVersion | ZkCode::NoNode | ZkCode::NodeExists | ZkCode::NotEmpty => ErrorKind::Conflict,
                ZkCode::Throttled | ZkCode::NotReadOnly => ErrorKind::Unavailable,
                _ => ErrorKind::Invalid,
            };
            Error::not_applied(kind, message)
        }
        ZkError::Unknown { cause: UnknownCause::AuthFailed, .. } => Error::unknown(ErrorKind::Unauthorized, message),
        ZkError::Unknown { .. } => Error::unknown(ErrorKind::Unavailable, message),
    }
}

/// Converts the error for a znode that is not in Kafka's format.
pub(crate) fn malformed(error: MalformedZnode) -> Error {
    Error::not_applied(ErrorKind::Invalid, error.to_string())
}

/// Converts the error for a session that could not be opened.
pub(crate) fn connect_error(error: ConnectError) -> Error {
    let kind = match &error {
        ConnectError::AuthFailed { .. } => ErrorKind::Unauthorized,
        ConnectError::NoChroot { .. } | ConnectError::Config(_) => ErrorKind::Invalid,
        _ => ErrorKind::Unavailable,
    };
    Error::not_applied(kind, error.to_string())
}
