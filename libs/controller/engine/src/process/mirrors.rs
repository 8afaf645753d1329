//! Further stores that get every change.

use std::sync::Arc;

use control_protocol::explain_store_error;
use diagnostics::Failure;
use metadata_core::foreign_text::PrintableText;
use metadata_core::projection::{StoreComparison, StoreProjection};
use metadata_core::store::MetadataStore;
use migration::mirror::{Mirror, MirrorHandle, MirrorStatus};
use parking_lot::Mutex;
use store_kraft::QuorumLog;
use tokio::runtime::{Builder, Runtime};

use super::Controller;

/// The most characters of a mirror's name (inclusive).
const NAME_LENGTH_MAX: usize = 64;

/// The mirrors that were added to a controller. Dropping it stops them.
#[derive(Default)]
pub(super) struct MirrorSet(Mutex<AddedMirrors>);

#[derive(Default)]
struct AddedMirrors {
    mirrors: Vec<RunningMirror>,
    is_stopped: bool,
}

/// A mirror on a thread of its own, so that a store that blocks, or a long full sync, delays no request of a broker.
struct RunningMirror {
    handle: MirrorHandle,
    /// `None` once it is stopped.
    runtime: Option<Runtime>,
}

impl RunningMirror {
    /// Does not wait for the thread, because the store may never return.
    fn stop(&mut self) {
        self.handle.mark_stopped();
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

impl Drop for RunningMirror {
    fn drop(&mut self) {
        self.stop();
    }
}

impl MirrorSet {
    /// Stops writing to all of them. A write that is under way may still arrive.
    pub(super) async fn stop(&self) {
        let mut added = self.0.lock();
        added.is_stopped = true;
        for mirror in &mut added.mirrors {
            mirror.stop();
        }
    }

    fn start(&self, mirror: Mirror, handle: MirrorHandle) -> Result<(), Failure> {
        let name = handle.name();
        let mut added = self.0.lock();
        if added.is_stopped {
            return Err(Failure::blocked("the controller has stopped").next("add the mirror after the next start"));
        }
        if added.mirrors.iter().any(|running| running.handle.name() == name) {
            return Err(Failure::usage(format!("there is a mirror `{name}` already")).next("choose another name"));
        }

        let mut threads = Builder::new_multi_thread();
        let runtime = threads.worker_threads(1).thread_name(format!("mirror-{name}")).enable_all().build();
        let runtime = runtime.map_err(|error| {
            Failure::failed(format!("no thread can be started for the mirror `{name}`"))
                .because(&error)
                .next("raise the process's limits on threads and open files")
        })?;
        runtime.spawn(mirror.run());
        added.mirrors.push(RunningMirror { handle, runtime: Some(runtime) });
        Ok(())
    }

    fn list_handles(&self) -> Vec<MirrorHandle> {
        self.0.lock().mirrors.iter().map(|running| running.handle.clone()).collect()
    }
}

fn check_name(name: &str) -> Result<(), Failure> {
    let is_allowed = |character: char| character.is_ascii_alphanumeric() || matches!(character, '.' | '_' | '-');
    if (1..=NAME_LENGTH_MAX).contains(&name.len()) && name.chars().all(is_allowed) {
        return Ok(());
    }
    Err(Failure::usage(format!("`{}` can't be the name of a mirror", PrintableText(name)))
        .next(format!("use 1 to {NAME_LENGTH_MAX} letters, digits, `.`, `_` and `-`")))
}

impl Controller {
    /// Adds a store that gets every change of the log while this controller leads, until it stops. Nothing waits for that store. It is
    /// not remembered, so add it after each start, and on each controller of a quorum.
    ///
    /// This does not call the store. [`Self::list_mirrors`] shows if it fails, or is refused because it holds other data.
    ///
    /// # Errors
    /// The name is taken or invalid, the store has no full sync, brokers depend on it, or the controller has stopped.
    pub fn add_mirror<S>(&self, name: &str, store: Arc<S>) -> Result<(), Failure>
    where
        S: MetadataStore + StoreProjection + 'static,
    {
        check_name(name)?;
        let log = || Arc::<dyn QuorumLog>::clone(&self.log);
        let (mirror, handle) = Mirror::new(name, log(), log(), store).map_err(|error| {
            Failure::usage(format!("`{name}` can't be a mirror")).because(&error).next("use another store")
        })?;
        self.mirrors.start(mirror, handle)
    }

    /// The status of each mirror, in the order in which they were added. No store is called.
    pub fn list_mirrors(&self) -> Vec<MirrorStatus> {
        self.mirrors.list_handles().iter().map(MirrorHandle::status).collect()
    }

    /// Waits until a mirror has what the log has now, and compares the two. All differences are counted, and the first hundred are
    /// listed, without secrets. Only that mirror pauses meanwhile. Dropping the future ends the comparison.
    ///
    /// # Errors
    /// There is no such mirror, this controller does not lead, or the mirror does not follow the log now.
    pub async fn verify_mirror(&self, name: &str) -> Result<StoreComparison, Failure> {
        let Some(handle) = self.mirrors.list_handles().into_iter().find(|handle| handle.name() == name) else {
            let unknown = format!("there is no mirror `{}`", PrintableText(name));
            return Err(Failure::usage(unknown).next("use the name under which it was added"));
        };
        handle.compare().await.map_err(|error| {
            explain_store_error(error)
                .while_doing(format!("the mirror `{name}` can't be compared with the log"))
                .next("try again on the leader, once the mirror's state is FOLLOWING")
        })
    }
}
