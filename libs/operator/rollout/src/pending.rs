//! Combines the results of changes to several machines, any of which may be left to the operator. Such a change does
//! not stop the others from being tried, so that the operator gets the steps for all machines at once.

use diagnostics::{ExitStatus, Failure};

/// Whether nothing is wrong, and the run only has to end until the operator has acted.
pub(crate) fn awaits_operator(failure: &Failure) -> bool {
    failure.exit() == ExitStatus::AwaitsOperator
}

/// Combines the results of several changes into one. A real failure takes precedence over a wait for the operator.
pub(crate) fn combine_changes(results: impl IntoIterator<Item = Result<(), Failure>>) -> Result<(), Failure> {
    let mut combined = Ok(());
    for result in results {
        match result {
            Err(failure) if !awaits_operator(&failure) => return Err(failure),
            Err(failure) => combined = Err(failure),
            Ok(()) => {}
        }
    }
    combined
}

/// Makes changes concurrently.
pub(crate) async fn change_together(
    changes: impl IntoIterator<Item: Future<Output = Result<(), Failure>>>,
) -> Result<(), Failure> {
    combine_changes(futures::future::join_all(changes).await)
}

/// Makes changes one after the other, until one fails for a reason other than waiting for the operator.
pub(crate) async fn change_in_turn(
    changes: impl IntoIterator<Item: Future<Output = Result<(), Failure>>>,
) -> Result<(), Failure> {
    let mut combined = Ok(());
    for change in changes {
        combined = combine_changes([combined, change.await]);
        if combined.as_ref().is_err_and(|failure| !awaits_operator(failure)) {
            break;
        }
    }
    combined
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    #[tokio::test]
    async fn only_a_real_failure_keeps_the_other_machines_from_being_tried() {
        let waits = || Err(Failure::awaiting_operator("steps"));
        let fails = || Err(Failure::failed("unreachable"));
        for (results, expected, expected_tries) in [
            ([Ok(()), Ok(()), Ok(())], Ok(()), 3),
            ([waits(), Ok(()), Ok(())], waits(), 3),
            ([waits(), fails(), Ok(())], fails(), 2),
        ] {
            let tries = Cell::new(0);
            let try_change = async |result| {
                tries.set(tries.get() + 1);
                result
            };
            assert_eq!(change_in_turn(results.clone().map(&try_change)).await, expected);
            assert_eq!(tries.get(), expected_tries);
            assert_eq!(change_together(results.map(&try_change)).await, expected);
        }
    }
}
