//! Writes states into JSON by the names that Kafka and our documents have for them, with `#[serde(with = "state_names")]`.

use metadata_core::record::ZkMigrationState;
use metadata_core::rollback::RollbackStartState;
use migration::DriverState;
use serde::de::Error as _;
use serde::{Deserialize as _, Deserializer, Serializer};

/// The name for the state of a driver that no process runs.
pub const NOT_RUNNING: &str = "NOT_RUNNING";

pub(crate) trait NamedState: Copy {
    fn all() -> Vec<Self>;
    fn to_name(self) -> String;
}

impl NamedState for DriverState {
    fn all() -> Vec<Self> {
        Self::ALL.into()
    }

    fn to_name(self) -> String {
        self.to_string()
    }
}

impl NamedState for Option<DriverState> {
    fn all() -> Vec<Self> {
        DriverState::ALL.into_iter().map(Some).chain([None]).collect()
    }

    fn to_name(self) -> String {
        self.map_or(NOT_RUNNING, DriverState::name).to_owned()
    }
}

impl NamedState for ZkMigrationState {
    fn all() -> Vec<Self> {
        (0..).map_while(Self::from_code).collect()
    }

    fn to_name(self) -> String {
        self.to_string()
    }
}

impl NamedState for RollbackStartState {
    fn all() -> Vec<Self> {
        Self::ALL.into()
    }

    fn to_name(self) -> String {
        self.name().to_owned()
    }
}

pub(crate) fn serialize<S: Serializer>(state: &impl NamedState, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(&state.to_name())
}

pub(crate) fn deserialize<'de, T: NamedState, D: Deserializer<'de>>(deserializer: D) -> Result<T, D::Error> {
    let name = String::deserialize(deserializer)?;
    let state = T::all().into_iter().find(|state| state.to_name() == name);
    state.ok_or_else(|| D::Error::custom(format!("{name:?} is not a state that this build knows")))
}
