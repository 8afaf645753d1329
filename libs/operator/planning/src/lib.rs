//! Shows those who approve a migration what will happen, and afterwards what has happened.
//!
//! - [`rehearse`] does the whole migration on a copy in memory, and [`digest`] sums up the metadata before and after.
//! - [`plan`] derives the steps for one cluster.
//! - [`report`] puts all this on a page.

pub mod digest;
pub mod plan;
pub mod rehearse;
pub mod report;
