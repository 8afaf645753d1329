//! A pod of the new image, for the duration of the smoke tests.

use std::time::Duration;

use diagnostics::Failure;
use serde_json::Value;
use tokio::time::{Instant, sleep};

use super::manifests::INIT_SECONDS_MAX;
use super::{StatefulSetSection, list, text};
use crate::containers::TriedImage;
use crate::setup::ControllersSection;

/// How long a pod may wait for a node. Its own deadline only begins when it has one.
const SCHEDULING_SECONDS_MAX: u32 = 30;

/// Deletes a pod when it is dropped. If this process is killed, the pod ends within an hour, and is deleted at the end
/// of the migration.
struct PodGuard<'a> {
    section: &'a StatefulSetSection,
    name: String,
}

impl Drop for PodGuard<'_> {
    fn drop(&mut self) {
        self.section.kubectl().run_blocking(&["delete", "pod", &self.name, "--wait=false", "--request-timeout=10s"]);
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
    let _guard = PodGuard { section, name: name.clone() };
    section.kubectl().write(&pod).await?;

    for _ in 0..SCHEDULING_SECONDS_MAX + INIT_SECONDS_MAX {
        let status = section.kubectl().get(&["pod", &name]).await?.pop().unwrap_or_default()["status"].take();
        let statuses = Vec::from_iter(list(&status["initContainerStatuses"]));
        let exit_code = |container: &Value| container["state"]["terminated"]["exitCode"].as_i64();
        if let Some(failed) = statuses.iter().find(|container| exit_code(container).is_some_and(|code| code != 0)) {
            return Ok(Some(describe_failed_container(failed)));
        }
        if !statuses.is_empty() && statuses.iter().all(|container| exit_code(container) == Some(0)) {
            return Ok(None);
        }
        if status["phase"] == "Failed" {
            break;
        }
        sleep(Duration::from_secs(1)).await;
    }
    Ok(Some(format!("they did not finish within {INIT_SECONDS_MAX} s")))
}

/// Only a line about a missing program or file is shown, because other lines may contain a password.
fn describe_failed_container(status: &Value) -> String {
    let message = text(&status["state"]["terminated"]["message"]);
    let is_about_missing_file =
        |line: &&str| line.ends_with("not found") || line.ends_with("No such file or directory");
    let reason = message.lines().rfind(is_about_missing_file).unwrap_or("its reason is not known");
    format!("{} has failed: {reason}", text(&status["name"]))
}

/// A running pod of the new image, which is deleted when this is dropped.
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
        let guard = PodGuard { section, name: name.clone() };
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
