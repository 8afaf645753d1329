//! The owner of quotas.

use std::fmt;

use decisions::quotas::QuotaAlteration;
use serde::{Deserialize, Serialize};

/// The entity that quotas apply to. In each field, `Some(None)` stands for Kafka's `<default>`, and `None` means that
/// the entity has no such part.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct QuotaOwner {
    /// A user.
    #[serde(default, skip_serializing_if = "Option::is_none", with = "present")]
    pub user: Option<Option<String>>,
    /// A client id.
    #[serde(default, skip_serializing_if = "Option::is_none", with = "present")]
    pub client_id: Option<Option<String>>,
    /// An IP address, which can't be combined with the others.
    #[serde(default, skip_serializing_if = "Option::is_none", with = "present")]
    pub ip: Option<Option<String>>,
}

/// Distinguishes "null" from "not there", because serde alone reads both as `None`.
mod present {
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    pub(super) fn serialize<S: Serializer>(value: &Option<Option<String>>, to: S) -> Result<S::Ok, S::Error> {
        value.as_ref().and_then(Option::as_ref).serialize(to)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Option<String>>, D::Error> {
        Option::<String>::deserialize(from).map(Some)
    }
}

impl QuotaOwner {
    fn parts(&self) -> impl Iterator<Item = (&str, Option<&str>)> {
        [("user", &self.user), ("client-id", &self.client_id), ("ip", &self.ip)]
            .into_iter()
            .filter_map(|(kind, name)| name.as_ref().map(|name| (kind, name.as_deref())))
    }

    pub(super) fn alteration(&self, ops: impl IntoIterator<Item = (String, Option<f64>)>) -> QuotaAlteration {
        let entity = self.parts().map(|(kind, name)| (kind.to_owned(), name.map(str::to_owned))).collect();
        QuotaAlteration { entity, ops: ops.into_iter().collect() }
    }
}

impl fmt::Display for QuotaOwner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let part = |(kind, name): (&str, Option<&str>)| match name {
            Some(name) => format!("{kind} {name}"),
            None => format!("default {kind}"),
        };
        f.write_str(&self.parts().map(part).collect::<Vec<_>>().join(" with "))
    }
}
