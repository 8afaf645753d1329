//! The versions of the formats that zk2kraft stores, and what it says about data that it can't read
//! (`docs/reference/formats.md`).
//!
//! Data without a version is of version 1. A later version of a JSON format must be an object with the key `version`,
//! whatever shape version 1 has, so that every build finds it.

use crate::error::{Error, ErrorKind};

/// The next step for data of a newer format.
pub const USE_NEWER_BUILD: &str = "use the build of zk2kraft that wrote it, or a later one";

/// The newest version of a format that this build reads, which is also the one that it writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FormatVersion(pub u32);

/// Why stored data can't be used. Such data must not be taken for absent, and must not be overwritten.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum UnreadableData {
    /// It may be intact, but this build does not know its format.
    #[error("written by a newer zk2kraft: format {found}, and this build reads up to {known}")]
    Newer {
        /// The version of the data.
        found: u64,
        /// The newest version that this build reads.
        known: u32,
    },
    /// It is not what any build writes.
    #[error("{0}")]
    Damaged(String),
    /// The operating system did not let us read it.
    #[error("{0}")]
    Inaccessible(String),
}

impl UnreadableData {
    /// Damage, for this reason.
    pub fn damaged(reason: impl std::fmt::Display) -> Self {
        Self::Damaged(reason.to_string())
    }

    /// The error for the file or the object `name`. Only damage is [`ErrorKind::Corrupt`].
    pub fn at(&self, name: impl std::fmt::Display) -> Error {
        match self {
            Self::Newer { .. } => Error::not_applied(ErrorKind::Unsupported, format!("{name} was {self}")),
            Self::Damaged(_) => Error::not_applied(ErrorKind::Corrupt, format!("{name} is damaged: {self}")),
            Self::Inaccessible(_) => {
                Error::not_applied(ErrorKind::Unavailable, format!("{name} can't be read: {self}"))
            }
        }
    }

    /// The next step. Only the one for damage depends on the format.
    pub fn choose_step(&self, if_damaged: impl Into<String>) -> String {
        match self {
            Self::Newer { .. } => USE_NEWER_BUILD.to_owned(),
            Self::Damaged(_) => if_damaged.into(),
            Self::Inaccessible(_) => "check its permissions and its disk, then try again".to_owned(),
        }
    }
}

impl FormatVersion {
    /// Checks that this build reads the version `found`.
    ///
    /// # Errors
    /// It is newer, or it is 0, which no build writes.
    pub fn check(self, found: u64) -> Result<(), UnreadableData> {
        match found {
            0 => Err(UnreadableData::damaged("there is no format 0")),
            _ if found > u64::from(self.0) => Err(UnreadableData::Newer { found, known: self.0 }),
            _ => Ok(()),
        }
    }

    /// As [`Self::check`], for a version that is written out in digits.
    ///
    /// # Errors
    /// It is newer, or is not a version.
    pub fn check_text(self, found: &str) -> Result<(), UnreadableData> {
        self.check(found.parse().map_err(|_| UnreadableData::damaged("the version of its format is not a number"))?)
    }
}

#[cfg(feature = "serde")]
mod json {
    use std::io;

    use serde::Serialize;
    use serde::de::DeserializeOwned;
    use serde_json::Value;

    use super::{FormatVersion, UnreadableData};

    #[derive(Serialize)]
    struct VersionedObject<'a, T> {
        version: u32,
        #[serde(flatten)]
        content: &'a T,
    }

    impl FormatVersion {
        /// `content`, which must be a struct, with the key `version` in front.
        pub fn stamp<T: Serialize>(self, content: &T) -> impl Serialize {
            VersionedObject { version: self.0, content }
        }

        /// Parses JSON. The version is checked first, because a newer one may have any shape.
        ///
        /// # Errors
        /// It is newer, or damaged.
        pub fn parse_json<T: DeserializeOwned>(self, json: &[u8]) -> Result<T, UnreadableData> {
            self.parse_json_versioned_by("version", json)
        }

        /// As [`Self::parse_json`], for a format that has its version under another key.
        ///
        /// # Errors
        /// It is newer, or damaged.
        pub fn parse_json_versioned_by<T: DeserializeOwned>(self, key: &str, json: &[u8]) -> Result<T, UnreadableData> {
            let value: Value = serde_json::from_slice(json).map_err(UnreadableData::damaged)?;
            // In a map whose keys are not ours, such as the names of machines, the key may belong to an entry.
            if let Some(version) = value.get(key).filter(|version| !version.is_object()) {
                self.check_text(&version.to_string())?;
            }
            serde_json::from_slice(json).map_err(UnreadableData::damaged)
        }

        /// Parses the result of reading a file. Returns `None` only if there is no such file.
        ///
        /// # Errors
        /// It is newer, damaged or inaccessible.
        pub fn parse_json_file<T: DeserializeOwned>(
            self,
            read: io::Result<Vec<u8>>,
        ) -> Result<Option<T>, UnreadableData> {
            match read {
                Ok(json) => self.parse_json(&json).map(Some),
                Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => {
                    Ok(None)
                }
                Err(error) => Err(UnreadableData::Inaccessible(error.to_string())),
            }
        }
    }

    #[cfg(test)]
    mod tests {
        use std::collections::BTreeMap;

        use super::*;
        use crate::error::ErrorKind;

        const FORMAT: FormatVersion = FormatVersion(1);

        #[derive(Debug, PartialEq, Serialize, serde::Deserialize)]
        struct Count {
            count: u32,
        }

        #[test]
        fn only_a_missing_file_is_absent_and_a_newer_one_is_not_damaged() {
            let json = |text: &str| Ok(text.as_bytes().to_vec());
            let rows = [
                (Err(io::ErrorKind::NotFound.into()), Ok(None)),
                (json(r#"{"count":7}"#), Ok(Some(7))),
                (json(r#"{"version":1,"count":7,"added":0}"#), Ok(Some(7))),
                (json(r#"{"version":2,"count":7}"#), Err(ErrorKind::Unsupported)),
                (json(r#"{"version":2,"counts":[]}"#), Err(ErrorKind::Unsupported)),
                (json(r#"{"version":0,"count":7}"#), Err(ErrorKind::Corrupt)),
                (json(r#"{"version":"2","count":7}"#), Err(ErrorKind::Corrupt)),
                (json(r#"{"version":1}"#), Err(ErrorKind::Corrupt)),
                (json(r#"{"count":"#), Err(ErrorKind::Corrupt)),
                (json(""), Err(ErrorKind::Corrupt)),
                (Err(io::ErrorKind::PermissionDenied.into()), Err(ErrorKind::Unavailable)),
            ];
            for (number, (read, expected)) in rows.into_iter().enumerate() {
                let found = FORMAT.parse_json_file::<Count>(read);
                let found = found.map(|found| found.map(|found| found.count)).map_err(|why| why.at("a").kind());
                assert_eq!(found, expected, "row {number}");
            }
        }

        #[test]
        fn a_newer_format_is_refused_by_name() {
            let why = FORMAT.parse_json::<Vec<u8>>(br#"{"version":2}"#).unwrap_err();
            assert_eq!(
                why.at("a.json").to_string(),
                "a.json was written by a newer zk2kraft: format 2, and this build reads up to 1"
            );
            assert_eq!(why.choose_step("delete it"), super::super::USE_NEWER_BUILD);
        }

        #[test]
        fn a_reader_that_knows_no_versions_reads_what_is_stamped() {
            let json = serde_json::to_string(&FORMAT.stamp(&Count { count: 7 })).unwrap();
            assert_eq!(json, r#"{"version":1,"count":7}"#);
            assert_eq!(serde_json::from_str::<Count>(&json).unwrap(), Count { count: 7 });
        }

        #[test]
        fn an_entry_of_a_map_may_be_called_version() {
            let map: BTreeMap<String, Count> = FORMAT.parse_json(br#"{"version":{"count":7}}"#).unwrap();
            assert_eq!(map["version"], Count { count: 7 });
        }
    }
}
