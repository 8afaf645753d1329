//! What a program that embeds the controller adds to its decisions. `docs/design/hooks.md` explains how it is asked.

mod review;
mod threads;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use metadata_core::hooks::{Placer, Policy};

pub(crate) use self::review::WriteReview;
pub use self::threads::{HookFailure, HookThreads};

/// The default of [`WriteHooks::set_time_limit`]. A broker forwards one request at a time, so those behind it wait too,
/// and their clients give up after 30 seconds.
const TIME_LIMIT_DEFAULT: Duration = Duration::from_secs(5);

/// The program's own placement and policies. Clones share their threads.
#[derive(Clone)]
pub struct WriteHooks {
    placer: Option<Arc<dyn Placer>>,
    policies: Vec<Arc<dyn Policy>>,
    time_limit: Duration,
    threads: Arc<HookThreads>,
}

impl Default for WriteHooks {
    /// The default placement, and no policy.
    fn default() -> Self {
        Self { placer: None, policies: Vec::new(), time_limit: TIME_LIMIT_DEFAULT, threads: Arc::default() }
    }
}

impl WriteHooks {
    /// Replaces the placer.
    pub fn set_placer(&mut self, placer: Arc<dyn Placer>) {
        self.placer = Some(placer);
    }

    /// Adds a policy. They are asked in this order, until one vetoes the change.
    pub fn add_policy(&mut self, policy: Arc<dyn Policy>) {
        self.policies.push(policy);
    }

    /// Sets how long the placer may take for all topics of a request, and the policies for all of its changes. The
    /// default is five seconds.
    pub fn set_time_limit(&mut self, limit: Duration) {
        self.time_limit = limit;
    }

    /// Whether there is neither a placer nor a policy.
    pub fn is_empty(&self) -> bool {
        self.placer.is_none() && self.policies.is_empty()
    }
}

impl fmt::Debug for WriteHooks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("WriteHooks")
            .field("has_placer", &self.placer.is_some())
            .field("policies", &self.policies.len())
            .field("time_limit", &self.time_limit)
            .finish_non_exhaustive()
    }
}
