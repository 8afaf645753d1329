//! Something that stands in the way of a migration, or that an operator should know before it.

mod code;
mod group;
mod thing;

use std::collections::BTreeSet;

use metadata_core::foreign_text::Printable;
use serde::Serialize;

pub use self::code::{Code, Severity};
pub use self::group::{Group, grouped};
pub use self::thing::{Thing, named};
use crate::failure::Failure;

/// Something that an operator should know before a migration begins.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Finding {
    /// How much it matters.
    pub severity: Severity,
    /// The kind of the finding.
    pub code: Code,
    /// What it concerns, for example a broker or a znode.
    pub thing: Thing,
    /// What is wrong with it. This does not name the thing, and reads the same for several of them, so that [`grouped`]
    /// can say it once.
    pub cause: String,
    /// What to do; empty if nothing must be done. The same holds for it.
    pub remedy: String,
}

impl Finding {
    /// A finding of this kind. Line breaks in `cause` and `remedy` are escaped, because both may quote foreign text.
    pub fn new(code: Code, thing: impl Into<Thing>, cause: impl Into<String>, remedy: impl Into<String>) -> Self {
        let [cause, remedy] = [cause.into(), remedy.into()].map(|text| Printable(text).to_string());
        Self::with_lines(code, thing.into(), cause, remedy)
    }

    /// A finding whose texts have several lines. The caller must have escaped what they quote.
    pub(crate) fn with_lines(code: Code, thing: Thing, cause: String, remedy: String) -> Self {
        Self { severity: code.severity(), code, thing, cause, remedy }
    }
}

/// Fails with `what` if anything was found, and lists every cause and remedy once.
///
/// # Errors
/// Blocked, if anything was found.
pub fn refuse(found: &[Finding], what: &str) -> Result<(), Failure> {
    if found.is_empty() {
        return Ok(());
    }
    let groups = grouped(found);
    let failure = Failure::blocked(what).whys(groups.iter().map(|it| format!("{}: {}", it.whom(), it.cause)));
    // One remedy may fix several causes.
    let mut told = BTreeSet::new();
    let remedies = groups.iter().map(|it| it.remedy).filter(|remedy| told.insert(*remedy));
    Err(remedies.fold(failure, Failure::next))
}
