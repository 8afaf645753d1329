//! Turns the errors of other libraries into the ports' error.

use metadata_core::error::{Error, ErrorKind};

pub(crate) fn unavailable(error: impl std::fmt::Display) -> Error {
    Error::not_applied(ErrorKind::Unavailable, error.to_string())
}
