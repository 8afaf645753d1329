//! Finds the active one among the controllers of `zk2kraft.toml`, and sends it requests.

mod connection;

use std::time::Duration;

use async_trait::async_trait;
use control_protocol::{ControlRequest, HealthReport, RequestProgress, StatusReport};
use diagnostics::{ExitStatus, Failure};
use futures::stream::{FuturesUnordered, StreamExt as _};
use metadata_core::id::NodeId;
use metadata_core::message_code::MessageCode;
use parking_lot::Mutex;
use rollout::port::ControlChannel;
use serde::de::DeserializeOwned;
use tokio::time::{Instant, sleep};

pub(crate) use self::connection::RemoteController;
use crate::setup::{MigrationFile, QUORUM};

/// How long an election may take.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(30);

/// The controllers of `zk2kraft.toml`. It remembers the last leader, so that not every request has to look for it.
pub struct ControllerClient {
    file: MigrationFile,
    cached_leader: Mutex<Option<RemoteController>>,
}

impl ControllerClient {
    /// Creates a client that does not know the leader yet.
    pub fn new(file: &MigrationFile) -> Self {
        Self { file: file.clone(), cached_leader: Mutex::default() }
    }

    /// Sends a request to the leader.
    ///
    /// # Errors
    /// No controller leads; the leader's own failure; or there is no answer, and then it is unknown whether it did what
    /// was asked. The next request looks for the leader again.
    pub async fn ask<T: DeserializeOwned>(&self, request: &ControlRequest) -> Result<T, Failure> {
        self.ask_with_progress(request, |_| {}).await
    }

    /// [`Self::ask`], for a request whose progress the controller reports.
    ///
    /// # Errors
    /// As [`Self::ask`].
    pub async fn ask_with_progress<T: DeserializeOwned>(
        &self,
        request: &ControlRequest,
        mut progress: impl FnMut(RequestProgress),
    ) -> Result<T, Failure> {
        // The cached leader may be an hour old. So a request that goes on after a disconnect skips the cache, and is
        // only sent to a controller that has just said that it leads.
        let cached = self.cached_leader.lock().clone();
        if let Some(leader) = cached
            && !request.survives_disconnect()
        {
            match leader.ask_with_progress(request, &mut progress).await {
                // Such a request can be repeated, and the next leader may answer it.
                Err(failure) if failure.exit() != ExitStatus::Blocked => *self.cached_leader.lock() = None,
                answer => {
                    *self.cached_leader.lock() = if answer.is_ok() { Some(leader) } else { None };
                    return answer;
                }
            }
        }

        let leader = self.find_leader().await?;
        let answer = leader.ask_with_progress(request, progress).await;
        *self.cached_leader.lock() = if answer.is_ok() { Some(leader) } else { None };
        answer
    }

    async fn find_leader(&self) -> Result<RemoteController, Failure> {
        let mut statuses = FuturesUnordered::new();
        for (id, host) in self.file.controllers.members() {
            let controller = RemoteController::new(&self.file, id, host);
            statuses.push(async move { (controller.ask::<StatusReport>(&ControlRequest::Status).await, controller) });
        }

        let mut reasons = Vec::new();
        let mut unreadable = None;
        // Return as soon as the leader has answered, because a machine that is off would keep us waiting.
        while let Some((status, controller)) = statuses.next().await {
            let host = controller.host();
            if let Ok(StatusReport { build: Some(build), .. }) = &status {
                build.refuse_if_newer(host)?;
            }
            match status {
                Ok(status) if status.cluster_id != self.file.cluster => {
                    return Err(self
                        .file
                        .wrong_cluster_failure(&status.cluster_id, &format!("the controller at {host}")));
                }
                Ok(status) if status.quorum.as_ref().is_none_or(|quorum| quorum.leader == Some(status.node_id)) => {
                    return Ok(controller);
                }
                Ok(status) => reasons.push(format!("{host}: controller {} does not lead", status.node_id)),
                Err(failure) if failure.has_code(MessageCode::AnswerUnreadable) => {
                    unreadable = Some(failure.while_doing(format!("on {host}")));
                }
                Err(failure) => reasons.push(format!("{host}: {failure}")),
            }
        }
        // That controller may well lead.
        if let Some(failure) = unreadable {
            return Err(failure);
        }

        reasons.sort();
        Err(Failure::blocked("no controller leads").whys(reasons).next(
            "`zk2kraft status` shows the state of each machine; `zk2kraft migrate` installs and starts the controllers",
        ))
    }

    /// Sends [`ControlRequest::TakeOver`] or [`ControlRequest::CheckTakeover`]. If the leader changes before it has
    /// answered, the request is sent to the next leader.
    async fn send_takeover_request<T: DeserializeOwned>(&self, request: &ControlRequest) -> Result<T, Failure> {
        let mut leader = match self.find_leader().await {
            // An election may be under way.
            Err(no_leader) if no_leader.exit() == ExitStatus::Blocked => {
                self.wait_for_next_leader(None).await.ok_or(no_leader)?
            }
            leader => leader?,
        };

        loop {
            let answer = leader.ask::<T>(request).await;
            // If there was no answer, the next leader continues by itself, so we ask that one. A refusal counts as an
            // answer.
            let is_answered = match &answer {
                Ok(_) => true,
                Err(failure) => failure.exit() == ExitStatus::Blocked,
            };
            if is_answered {
                return answer;
            }
            match self.wait_for_next_leader(Some(&leader)).await {
                Some(next) => leader = next,
                None => return answer,
            }
        }
    }

    /// The leader, if one other than `before` is elected in time.
    async fn wait_for_next_leader(&self, before: Option<&RemoteController>) -> Option<RemoteController> {
        let deadline = Instant::now() + ELECTION_TIMEOUT;
        while Instant::now() < deadline {
            match self.find_leader().await {
                Ok(leader) if Some(&leader) != before => return Some(leader),
                // The same controller still leads and is responsive, so the failure that it returned is final.
                Ok(leader) if leader.ask::<HealthReport>(&ControlRequest::Health).await.is_ok() => return None,
                _ => sleep(Duration::from_secs(1)).await,
            }
        }
        None
    }
}

#[async_trait(?Send)]
impl ControlChannel for ControllerClient {
    async fn send<T: DeserializeOwned>(&self, request: &ControlRequest) -> Result<T, Failure> {
        match request {
            ControlRequest::TakeOver { .. } | ControlRequest::CheckTakeover { .. } => {
                self.send_takeover_request(request).await
            }
            _ => self.ask(request).await,
        }
    }

    fn locate_voter(&self, id: NodeId) -> Option<String> {
        Some(self.file.advertised_address(QUORUM, id))
    }
}

#[cfg(test)]
mod on_files {
    use control_protocol::write_failure_line;

    use super::*;
    use crate::setup::example_file;

    /// Looks for the leader where each of two machines only prints this, on the stream with this number.
    async fn list_reasons(printed: &str, stream: u8) -> Vec<String> {
        let mut file = example_file();
        file.reach = format!("printf '%s' '{printed}' >&{stream}; exit 1;");
        file.controllers.hosts = vec!["b".to_owned(), "a".to_owned()];
        ControllerClient::new(&file).find_leader().await.unwrap_err().reasons().to_vec()
    }

    #[tokio::test]
    async fn each_machine_gets_a_line_with_its_answer_and_a_greeting_of_the_login_shell_is_skipped() {
        let line = String::from_utf8(write_failure_line(&Failure::failed("its answer")).unwrap()).unwrap();
        for greeting in ["", "Welcome\n\n{}\n", "no line break"] {
            assert_eq!(list_reasons(&format!("{greeting}{line}"), 1).await, ["a: its answer", "b: its answer"]);
        }
    }

    #[tokio::test]
    async fn the_error_of_a_login_is_shown() {
        let reasons = list_reasons("ssh: no route to host", 2).await;
        assert!(reasons[0].ends_with("ssh: no route to host"), "{reasons:?}");
    }
}
