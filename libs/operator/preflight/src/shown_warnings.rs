//! Remembers which warnings were printed in full in the operator's folder (`docs/reference/formats.md`).

use std::collections::BTreeSet;

use checks::FindingGroup;
use deployment::setup::MigrationFolder;
use diagnostics::{Failure, Severity};
use metadata_core::stored_format::FormatVersion;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

const FILE: &str = "shown-warnings.json";
const FORMAT: FormatVersion = FormatVersion(1);

/// The warnings that the operator has seen.
#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct ShownWarnings {
    digests: BTreeSet<String>,
}

impl ShownWarnings {
    /// # Errors
    /// The folder has such a file, and it can't be read.
    pub(crate) fn read(folder: &MigrationFolder) -> Result<Self, Failure> {
        let Some(json) = folder.read_nested(FILE)? else { return Ok(Self::default()) };
        FORMAT.parse_json(&json).map_err(|why| Failure::from_error(why.at(FILE)))
    }

    pub(crate) fn save(&self, folder: &MigrationFolder) -> Result<(), Failure> {
        let json = serde_json::to_string(&FORMAT.stamp(self)).map_err(Failure::from_error)?;
        folder.write_page(FILE, &json)
    }

    pub(crate) fn has(&self, group: &FindingGroup<'_>) -> bool {
        self.digests.contains(&compute_digest(group))
    }

    /// Does nothing for a blocker, which is printed every time.
    pub(crate) fn add(&mut self, group: &FindingGroup<'_>) {
        if group.code.severity() == Severity::Warning {
            self.digests.insert(compute_digest(group));
        }
    }
}

/// The text only counts long lists, so the digest covers their entries too.
fn compute_digest(group: &FindingGroup<'_>) -> String {
    let mut lines = vec![group.text()];
    lines.extend(group.subjects.iter().map(ToString::to_string));
    lines.extend(group.affected.iter().map(|name| (*name).to_owned()));
    Sha256::digest(lines.join("\n")).iter().map(|byte| format!("{byte:02x}")).collect()
}

#[cfg(test)]
mod on_files {
    use super::*;

    #[test]
    fn what_was_saved_is_read_and_an_unreadable_file_is_not_taken_for_empty() {
        let temporary = tempfile::tempdir().unwrap();
        let folder = MigrationFolder::at(temporary.path());
        assert_eq!(ShownWarnings::read(&folder).unwrap(), ShownWarnings::default());

        let shown = ShownWarnings { digests: ["ab".to_owned()].into() };
        shown.save(&folder).unwrap();
        assert_eq!(folder.read_nested(FILE).unwrap().unwrap(), br#"{"version":1,"digests":["ab"]}"#);
        assert_eq!(ShownWarnings::read(&folder).unwrap(), shown);

        for (text, reason) in [(r#"{"version":2}"#, "newer zk2kraft"), ("{", "is damaged")] {
            folder.write_page(FILE, text).unwrap();
            assert!(ShownWarnings::read(&folder).unwrap_err().to_string().contains(reason), "{text}");
        }
    }
}
