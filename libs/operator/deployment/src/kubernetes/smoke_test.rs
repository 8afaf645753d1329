//! A pod of the new image, for the duration of the smoke tests.

use std::time::Duration;

use diagnostics::Failure;
use serde_json::Value;
use tokio::time::{Instant, sleep};

use super::{StatefulSetSection, list, text};
use crate::containers::TriedImage;
use crate::setup::ControllersSection;

/// Deletes a pod when it is dropped. If this process is killed, the pod ends within an hour, and is deleted at the end of the migration.
struct PodGuard<'a>(&'a StatefulSetSection, String);

impl Drop for PodGuard<'_> {
    fn drop(&mut self) {
        self.0.kubectl().run_blocking(&["delete", "pod", &self.1, "--wait=false", "--request-timeout=10s"]);
    }
}

/// Runs the init containers of the brokers' StatefulSet `set` with the new image. Returns why they may not work, or
/// `None` if they do. `pod_template` is the template of the controllers' pods.
///
/// # Errors
/// The pod can't be created.
pub(super) async fn try_init_containers(
    section: &StatefulSetSection,
    pod_template: &Value,
    set: &Value,
) -> Result<Option<String>, Failure> {
    // Scripts take the broker's number from the end of the pod's name.
    let name = format!("{}-trial-{}-0", section.name, crate::setup::generate_digits(6)?);
    let Some(pod) = section.derive_init_smoke_test(&name, pod_template, set) else { return Ok(None) };
    let _guard = PodGuard(section, name.clone());
    section.kubectl().write(&pod).await?;
    for _ in 0..90 {
        let status = section.kubectl().get(&["pod", &name]).await?.pop().unwrap_or_default()["status"].take();
        let statuses = Vec::from_iter(list(&status["initContainerStatuses"]));
        let exit_code = |container: &Value| container["state"]["terminated"]["exitCode"].as_i64();
        if let Some(failed) = statuses.iter().find(|container| exit_code(container).is_some_and(|code| code != 0)) {
            // Only a line about a missing program or file is shown, because other lines may contain a password.
            let message = text(&failed["state"]["terminated"]["message"]);
            let missing = message
                .lines()
                .rfind(|line| line.ends_with("not found") || line.ends_with("No such file or directory"));
            return Ok(Some(format!(
                "{} has failed: {}",
                text(&failed["name"]),
                missing.unwrap_or("its reason is not known")
            )));
        }
        if !statuses.is_empty() && statuses.iter().all(|container| exit_code(container) == Some(0)) {
            return Ok(None);
        }
        if status["phase"] == "Failed" {
            break;
        }
        sleep(Duration::from_secs(1)).await;
    }
    Ok(Some("they did not finish within a minute".to_owned()))
}

pub(super) struct SmokeTestPod<'a> {
    _guard: PodGuard<'a>,
    pub(super) image: TriedImage,
    pub(super) address: String,
    pub(super) began: Instant,
}

impl<'a> SmokeTestPod<'a> {
    /// `pod_template` is the template of the controllers' pods, and `brokers` the `spec` of the brokers' template.
    ///
    /// # Errors
    /// The pod does not start, or the image can't be used.
    pub(super) async fn start(
        section: &'a StatefulSetSection,
        pod_template: &Value,
        brokers: &Value,
        controllers: &ControllersSection,
    ) -> Result<Self, Failure> {
        let name = format!("{}-trial-{}", section.name, crate::setup::generate_digits(6)?);
        let began = Instant::now();
        let guard = PodGuard(section, name.clone());
        section.kubectl().write(&section.derive_smoke_test_pod(&name, pod_template, brokers, controllers)).await?;
        let address = text(&section.kubectl().wait_for_pod(&name).await?["status"]["podIP"]).to_owned();
        Ok(Self {
            _guard: guard,
            image: TriedImage::inspect(section.reach_pod(&name)?, &section.image).await?,
            address,
            began,
        })
    }
}
