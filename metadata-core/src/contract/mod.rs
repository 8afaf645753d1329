//! The suite that any [`MetadataStore`] can run: it checks what the trait's docs promise, case by case.
//!
//! A backend supplies a [`StoreHarness`] and calls [`contract_tests!`](crate::contract_tests), which makes one `#[test]`
//! of each case. A case that the backend's [`StoreCapability`](crate::store::StoreCapability) excludes prints why it was skipped. The
//! suite itself is tested: each case passes on [`MemStore`], and fails on every [`StoreMutant`] of it that the case names.
//!
//! There is a similar suite for a [`MetadataLog`](crate::log::MetadataLog): a backend supplies a [`LogHarness`] and
//! calls [`log_contract_tests!`](crate::log_contract_tests). It is tested on [`MemLog`] and every [`LogMutant`] of it.

mod cases;
mod log_cases;
mod mem_log;
mod mem_store;
mod mutant;
mod split_mix;
mod workload;

use std::pin::{Pin, pin};
use std::sync::Arc;

use async_trait::async_trait;

#[doc(hidden)]
pub use cases::{CASES, CaseOutcome, StoreCase};
pub use log_cases::{LogHarness, check_log_case, log_case_names, run_log_case};
pub use mem_log::{LogMutant, MemLog};
pub use mem_store::{MemStore, leadership};
#[doc(hidden)]
pub use mutant::{DeletableFamily, KraftOnly, StoreMutant};
pub use split_mix::SplitMix64;
pub use workload::ChangeWorkload;

use crate::error::Error;
use crate::image::MetadataImage;
use crate::leadership::KraftLeadership;
use crate::projection::StoreProjection;
use crate::store::MetadataStore;

/// An empty store for one case, with a way to elect leaders for it. Dropping it cleans up.
#[async_trait]
pub trait StoreHarness: Send {
    /// The store, as a process that just started sees it.
    async fn store(&mut self) -> Arc<dyn MetadataStore>;

    /// A leadership newer than any before, of a node that differs from the last one where the backend has several.
    async fn elect_next_leader(&mut self) -> KraftLeadership;

    /// Loses the answers to the next `count` writes: they may happen, but the writer must not know. Returns whether
    /// this harness can do it.
    async fn lose_answers(&mut self, count: usize) -> bool {
        let _ = count;
        false
    }

    /// Gives the empty store this metadata without a claim, as the cluster's former controller would have, and returns
    /// the comparison of the store with an image. `None` for a store that no migration begins with.
    async fn fill(&mut self, metadata: &MetadataImage) -> Option<Arc<dyn StoreProjection>> {
        let _ = metadata;
        None
    }
}

/// Makes a module of tests, one for each case of the suite: `contract_tests!(memory, async { MyHarness::start().await })`.
///
/// The expression is evaluated for every case, inside a tokio runtime; it yields a [`StoreHarness`].
#[macro_export]
macro_rules! contract_tests {
    ($module:ident, $harness:expr) => {
        mod $module {
            #[allow(unused_imports, reason = "the harness expression may be self-contained")]
            use super::*;

            $crate::contract_tests!(@cases $harness;
                the_first_claim_asks_for_the_copy
                a_whole_migration_loses_nothing
                an_empty_store_loads_what_was_synced_into_it
                a_batch_is_visible_once_it_is_acknowledged
                receipts_resolve_in_the_order_of_the_calls
                a_batch_for_another_position_is_refused_and_changes_nothing
                a_failed_batch_takes_all_later_ones_with_it
                a_newer_claim_fences_the_earlier_writer
                what_is_in_flight_lands_before_a_newer_claim_or_never
                claiming_again_fences_our_own_earlier_writer
                an_older_epoch_cannot_claim
                another_node_cannot_claim_with_the_same_epoch
                a_store_ahead_of_the_log_is_not_claimed
                a_survey_says_what_a_claim_would_find_and_claims_nothing
                another_copy_of_the_log_does_not_claim
                a_mirror_of_one_log_is_not_dedicated_to_another
                a_store_with_metadata_is_not_dedicated
                a_barrier_settles_everything_submitted
                dropping_receipts_cancels_nothing
                after_a_barrier_no_outcome_is_open
                a_transaction_becomes_visible_as_a_whole
                an_incomplete_transaction_leaves_no_trace
                a_load_ends_with_the_error_of_its_sink
                a_second_sync_writes_nothing
                a_sync_lowers_no_producer_id_and_tells_of_those_it_does_not_know
                a_sync_makes_the_store_equal_to_the_image
                random_batches_arrive_as_written
            );
        }
    };
    (@cases $harness:expr; $($case:ident)*) => {
        $(
            #[test]
            fn $case() {
                $crate::contract::run_case(stringify!($case), $harness);
            }
        )*

        #[test]
        fn every_case_of_the_suite_is_listed() {
            assert_eq!([$(stringify!($case)),*].as_slice(), $crate::contract::case_names().as_slice());
        }
    };
}

/// The names of all cases, in order.
#[doc(hidden)]
pub fn case_names() -> Vec<&'static str> {
    CASES.iter().map(|case| case.name).collect()
}

/// What a case has expected of a store or a log, and what it has found.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
#[doc(hidden)]
pub struct BrokenPromise(String);

impl BrokenPromise {
    fn from_error(error: impl std::fmt::Display) -> Self {
        Self(error.to_string())
    }
}

/// For `map_err`: turns the error of a step that should have succeeded into a broken promise that names the step.
fn failed_step(step: &'static str) -> impl Fn(Error) -> BrokenPromise {
    move |error| BrokenPromise(format!("{step}: {error} ({:?}, {:?})", error.kind(), error.outcome()))
}

/// Runs one case by name on the store of a harness, in a runtime of its own.
///
/// # Panics
/// When the store breaks the promise that the case is about, or there is no such case.
#[expect(clippy::panic, reason = "a test fails by panicking")]
#[expect(clippy::print_stdout, reason = "a skipped case must be seen in the test's output")]
#[doc(hidden)]
pub fn run_case<H: StoreHarness>(name: &str, harness: impl Future<Output = H>) {
    match check_case(name, harness) {
        Ok(CaseOutcome::Passed) => {}
        Ok(CaseOutcome::Skipped(reason)) => println!("contract case {name}: not run, {reason}"),
        Err(broken) => panic!("contract case {name}: {broken}"),
    }
}

/// As [`run_case`], but returns the result.
///
/// # Errors
/// The promise that the store breaks.
///
/// # Panics
/// When there is no such case.
#[expect(clippy::panic, reason = "a test fails by panicking")]
#[doc(hidden)]
pub fn check_case<H: StoreHarness>(name: &str, harness: impl Future<Output = H>) -> Result<CaseOutcome, BrokenPromise> {
    let case = CASES.iter().find(|case| case.name == name).unwrap_or_else(|| panic!("there is no case {name}"));
    run_in_runtime(pin!(async {
        let mut harness = harness.await;
        (case.run)(&mut harness).await
    }))
}

/// Runs a case in a runtime of its own. The case is a trait object because each has another type, and compiling a
/// runtime for each would take longer than all the rest.
#[expect(clippy::expect_used, reason = "a test fails by panicking")]
fn run_in_runtime(
    case: Pin<&mut dyn Future<Output = Result<CaseOutcome, BrokenPromise>>>,
) -> Result<CaseOutcome, BrokenPromise> {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build();
    runtime.expect("a runtime for the case").block_on(case)
}
