//! A pod of the new image, for as long as something is tried there.

use diagnostics::Failure;
use serde_json::Value;
use tokio::time::Instant;

use super::{StatefulSetSection, text};
use crate::containers::TriedImage;
use crate::setup::ControllersSection;

/// Deletes a pod when it is dropped. If this process is killed, the pod ends within an hour, and is deleted at the end of the migration.
struct PodGuard<'a>(&'a StatefulSetSection, String);

impl Drop for PodGuard<'_> {
    fn drop(&mut self) {
        self.0.kubectl().run_blocking(&["delete", "pod", &self.1, "--wait=false", "--request-timeout=10s"]);
    }
}

pub(super) struct TrialPod<'a> {
    _guard: PodGuard<'a>,
    pub(super) image: TriedImage,
    pub(super) address: String,
    pub(super) began: Instant,
}

impl<'a> TrialPod<'a> {
    /// `brokers` is the `spec` of the brokers' template.
    ///
    /// # Errors
    /// The pod does not start, or the image can't be used.
    pub(super) async fn start(
        section: &'a StatefulSetSection,
        brokers: &Value,
        controllers: &ControllersSection,
    ) -> Result<Self, Failure> {
        let (name, began) = (format!("{}-trial-{}", section.name, crate::setup::generate_digits(6)?), Instant::now());
        let guard = PodGuard(section, name.clone());
        section.kubectl().write(&section.derive_trial_pod(&name, brokers, controllers)).await?;
        let address = text(&section.kubectl().wait_for_pod(&name).await?["status"]["podIP"]).to_owned();
        Ok(Self {
            _guard: guard,
            image: TriedImage::inspect(section.reach_pod(&name)?, &section.image).await?,
            address,
            began,
        })
    }
}
