//! Further stores that get every change.

/// The mirrors that were added to a controller.
#[derive(Default)]
pub(super) struct MirrorSet {}

impl MirrorSet {
    /// Stops writing to all of them.
    pub(super) async fn stop(&self) {}
}
