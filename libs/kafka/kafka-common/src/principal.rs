//! Authenticated principals (Kafka: `KafkaPrincipal`).

use std::fmt;
use std::str::FromStr;

/// The only type of principal in Apache Kafka itself.
const USER: &str = "User";

/// The type for a principal of which we know only the login name. It is not `User`, because the brokers' principal
/// builder might derive a different principal from that login.
pub const LOGIN_PRINCIPAL_TYPE: &str = "Login";

/// A principal: `User:alice`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct KafkaPrincipal {
    /// `User`, unless a custom principal builder uses other types.
    pub kind: String,
    /// The name.
    pub name: String,
}

impl KafkaPrincipal {
    /// A user.
    pub fn user(name: impl Into<String>) -> Self {
        Self { kind: USER.to_owned(), name: name.into() }
    }

    /// The principal of an unauthenticated connection: `User:ANONYMOUS`.
    pub fn anonymous() -> Self {
        Self::user("ANONYMOUS")
    }

    /// Whether it is a user.
    pub fn is_user(&self) -> bool {
        self.kind == USER
    }
}

impl fmt::Display for KafkaPrincipal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.kind, self.name)
    }
}

/// A text that is not a principal.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is not a principal; write it as User:alice")]
pub struct NoPrincipal(String);

impl FromStr for KafkaPrincipal {
    type Err = NoPrincipal;

    fn from_str(text: &str) -> Result<Self, NoPrincipal> {
        match text.split_once(':') {
            Some((kind, name)) if !kind.is_empty() && !name.is_empty() => {
                Ok(Self { kind: kind.to_owned(), name: name.to_owned() })
            }
            _ => Err(NoPrincipal(text.to_owned())),
        }
    }
}
