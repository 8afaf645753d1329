//! Checks what a store says against what the driver knows itself. A store may be a plug-in, and what follows its answer
//! can't be undone: a full sync from a log that has copied nothing would delete all of its metadata.

use metadata_core::error::{Error, ErrorKind, Result};
use metadata_core::leadership::{ClaimFollowUp, ExpectedContent};

/// Checks that the store asks for the copy if and only if the log has copied nothing.
///
/// # Errors
/// `Invalid`: the store breaks the contract of `MetadataStore::claim`.
pub(crate) fn check_claim_follow_up(expected: &ExpectedContent, next: ClaimFollowUp) -> Result<()> {
    let contradiction = match (expected.extent(), next) {
        (None, ClaimFollowUp::Copy) | (Some(_), ClaimFollowUp::Resume | ClaimFollowUp::FullSync) => return Ok(()),
        (None, ClaimFollowUp::Resume | ClaimFollowUp::FullSync) => {
            "the log has copied nothing yet, so this would delete the store's metadata"
        }
        (Some(_), ClaimFollowUp::Copy) => "the log already has everything, so this would undo its newer changes",
    };
    let message = format!(
        "the store asks for {next:?} after the claim, but {contradiction}. Its metadata is unchanged. The store is \
         faulty: run `metadata_core::contract_tests!` on it"
    );
    Err(Error::not_applied(ErrorKind::Invalid, message))
}

#[cfg(test)]
mod tests {
    use metadata_core::leadership::LogExtent;

    use super::*;

    #[test]
    fn the_copy_follows_exactly_the_claim_of_a_log_that_has_copied_nothing() {
        let allowed = |expected: ExpectedContent| {
            [ClaimFollowUp::Copy, ClaimFollowUp::Resume, ClaimFollowUp::FullSync]
                .map(|next| check_claim_follow_up(&expected, next).is_ok())
        };
        assert_eq!(allowed(ExpectedContent::Nothing), [true, false, false]);
        assert_eq!(allowed(ExpectedContent::Log(LogExtent::default())), [false, true, true]);
        assert_eq!(allowed(ExpectedContent::LogOverruling(LogExtent::default())), [false, true, true]);
    }
}
