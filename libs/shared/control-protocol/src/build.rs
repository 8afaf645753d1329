//! The builds of zk2kraft, and their order.

use std::fmt;
use std::str::FromStr;
use std::sync::OnceLock;

use diagnostics::Failure;
use metadata_core::message_code::MessageCode;
use semver::Version;
use serde::{Deserialize, Serialize};

static OWN: OnceLock<ProgramBuild> = OnceLock::new();

/// A build as `--version` names it: `0.2.0`, or `0.2.0 (1a2b3c4d, 2027-01-09T15:04:05Z)` with its commit. Every release reads
/// this text of every other, so its form can't change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct ProgramBuild {
    version: Version,
    commit: Option<String>,
    /// In UTC, so that the order of the texts is that of the times.
    committed_at: Option<String>,
}

/// A text that does not name a build.
#[derive(Debug, thiserror::Error)]
#[error("a build is named as in `zk2kraft --version`, such as 0.2.0 (1a2b3c4d, 2027-01-09T15:04:05Z)")]
pub struct InvalidBuild;

impl ProgramBuild {
    /// The build of this process. A program that embeds the controller has the version of these crates, without a commit.
    pub fn own() -> &'static Self {
        OWN.get_or_init(|| {
            let version = Version::parse(env!("CARGO_PKG_VERSION")).unwrap_or(Version::new(0, 0, 0));
            Self { version, commit: None, committed_at: None }
        })
    }

    /// Makes this the build of this process, unless [`Self::own`] was called before. Only the program's crate knows the commit,
    /// because otherwise each commit would rebuild every crate.
    pub fn declare_own(self) {
        _ = OWN.set(self);
    }

    /// Compares the versions, and then the times of the commits. If one of those is not known, neither build is newer.
    pub fn is_newer_than(&self, other: &Self) -> bool {
        match (&self.committed_at, &other.committed_at) {
            (Some(own_time), Some(other_time)) if self.version == other.version => own_time > other_time,
            _ => self.version > other.version,
        }
    }

    /// Refuses to go on if this build is newer than that of this process. `holder` is what has it, such as a machine.
    ///
    /// # Errors
    /// It is newer.
    pub fn refuse_if_newer(&self, holder: &str) -> Result<(), Failure> {
        let own = Self::own();
        if !self.is_newer_than(own) {
            return Ok(());
        }
        Err(Failure::failed(format!("this zk2kraft is too old for {holder}"))
            .why(format!("that has the build {self}, and this is {own}"))
            .next(format!("use zk2kraft {self}, or a newer one"))
            .with_code(MessageCode::ProgramTooOld)
            .field("needed_build", self))
    }
}

impl FromStr for ProgramBuild {
    type Err = InvalidBuild;

    fn from_str(text: &str) -> Result<Self, InvalidBuild> {
        let (version, origin) = match text.split_once(" (") {
            Some((version, rest)) => (version, Some(rest.strip_suffix(')').ok_or(InvalidBuild)?)),
            None => (text, None),
        };
        let mut parts = origin.into_iter().flat_map(|origin| origin.split(", ")).map(str::to_owned);
        let build = Self {
            version: version.parse().map_err(|_| InvalidBuild)?,
            commit: parts.next(),
            committed_at: parts.next(),
        };

        let is_commit = |commit: &str| !commit.is_empty() && commit.bytes().all(|byte| byte.is_ascii_hexdigit());
        let is_time = |time: &str| time.replace(|letter: char| letter.is_ascii_digit(), "0") == "0000-00-00T00:00:00Z";
        let is_valid = build.commit.as_deref().is_none_or(is_commit)
            && build.committed_at.as_deref().is_none_or(is_time)
            && parts.next().is_none();
        if is_valid { Ok(build) } else { Err(InvalidBuild) }
    }
}

impl fmt::Display for ProgramBuild {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let version = &self.version;
        match (&self.commit, &self.committed_at) {
            (Some(commit), Some(time)) => write!(f, "{version} ({commit}, {time})"),
            (Some(commit), None) => write!(f, "{version} ({commit})"),
            (None, _) => write!(f, "{version}"),
        }
    }
}

impl TryFrom<String> for ProgramBuild {
    type Error = InvalidBuild;

    fn try_from(text: String) -> Result<Self, InvalidBuild> {
        text.parse()
    }
}

impl From<ProgramBuild> for String {
    fn from(build: ProgramBuild) -> Self {
        build.to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn build(text: &str) -> ProgramBuild {
        text.parse().unwrap()
    }

    #[test]
    fn versions_come_before_times_and_a_build_without_a_time_has_no_rank_within_its_version() {
        let ascending = [
            "0.1.0 (e6e0a28d)",
            "0.1.1 (ffffffff, 2029-01-01T00:00:00Z)",
            "0.2.0-dev (ffffffff, 2027-01-09T15:04:05Z)",
            "0.2.0-dev (00000000, 2027-01-09T15:04:06Z)",
            "0.2.0",
            "0.10.0",
        ];
        for (rank, text) in ascending.iter().enumerate() {
            assert_eq!(build(text).to_string(), *text);
            for (other_rank, other) in ascending.iter().enumerate() {
                assert_eq!(build(text).is_newer_than(&build(other)), rank > other_rank, "{text} and {other}");
            }
        }
        let [unpacked, cloned] = ["0.2.0", "0.2.0 (1a2b3c4d, 2027-01-09T15:04:05Z)"].map(build);
        assert!(!unpacked.is_newer_than(&cloned) && !cloned.is_newer_than(&unpacked));
    }

    #[test]
    fn other_text_is_no_build() {
        for text in ["", "0.2", "0.2.0 (", "0.2.0 ()", "0.2.0 (\u{1b}[0m)", "0.2.0 (1a, today)", "0.2.0 (1a, 2b, 3c)"] {
            assert!(text.parse::<ProgramBuild>().is_err(), "{text}");
        }
    }

    #[test]
    fn only_a_newer_build_is_refused_and_it_is_named() {
        build("0.0.1").refuse_if_newer("c1").unwrap();
        ProgramBuild::own().refuse_if_newer("c1").unwrap();
        let refusal = build("99.0.0").refuse_if_newer("c1").unwrap_err();
        assert_eq!(refusal.list_codes(), ["PROGRAM_TOO_OLD"]);
        assert_eq!(refusal.details()["needed_build"], "99.0.0");
    }
}
