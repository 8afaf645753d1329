//! Requests at the leader's control socket. They are for scenarios about the controllers' own safeguards, which `migrate`
//! would not let come into play, and for controllers that were started by hand.

use std::fmt;
use std::path::PathBuf;

use control_protocol::{ControlRequest, FinalizeReport, HandOverReport, TakeoverReport, TakeoverRequest};
use diagnostics::{Acceptance, AcceptedFindings, Code, ExitStatus, Failure};
use kafka_config::kraft_mode::KafkaRelease;
use metadata_core::id::NodeId;
use serde::de::DeserializeOwned;
use terminal::wording::FailureText as _;
use testbed::ask_leader;
use testbed::local_quorum::find_leader_dir;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};

use crate::codes::find_setting;
use crate::command::{COMMAND_MAX, SHOWN_MAX};
use crate::wait::POLL;
use crate::{FIRST_CONTROLLER, REACTION_MAX, ScenarioRun, TestCluster, has_name, includes_code, wait_until};

/// What the leading controller has answered.
#[derive(Debug)]
pub struct LeaderAnswer<T>(Result<T, Failure>);

impl<T: fmt::Debug> LeaderAnswer<T> {
    /// Adds it to the transcript.
    pub(super) fn record(run: &ScenarioRun, result: Result<T, Failure>) -> Self {
        let answer = Self(result);
        match &answer.0 {
            Ok(report) => run.transcribe(format_args!("the leader answers {report:?}")),
            Err(_) => run.transcribe(format_args!("the request has failed\n{}", answer.describe_failure())),
        }
        answer
    }
}

impl<T> LeaderAnswer<T> {
    /// Whether the request was carried out.
    pub fn succeeded(&self) -> bool {
        self.0.is_ok()
    }

    /// Whether the controller has understood the request, and refuses it.
    pub fn was_refused(&self) -> bool {
        self.0.as_ref().is_err_and(|failure| failure.exit() == ExitStatus::Blocked)
    }

    /// Whether it has failed, and one of the reasons has this code.
    pub fn has_failed_with(&self, code: impl fmt::Display) -> bool {
        self.0.as_ref().is_err_and(|failure| includes_code(&failure.list_codes(), code))
    }

    /// The same for a refusal.
    pub fn was_refused_with(&self, code: impl fmt::Display) -> bool {
        self.was_refused() && self.has_failed_with(code)
    }

    /// Whether it has failed, and the reasons or the advice have one of the scenario's own names.
    pub fn mentions(&self, name: &str) -> bool {
        has_name(&self.describe_failure(), name)
    }

    /// The key and the value of the first line for a properties file that it advises, among keys with this prefix.
    pub fn find_setting(&self, prefix: &str) -> Option<(String, String)> {
        find_setting(&self.describe_failure(), prefix)
    }

    /// The report of a request without whose success the scenario can't go on.
    ///
    /// # Errors
    /// It has failed.
    pub fn require_success(self) -> Result<T, Failure> {
        self.0.map_err(|failure| Failure::failed("a request to the leader has failed").because(&failure))
    }

    /// The failure as an operator would see it; empty if there is none.
    fn describe_failure(&self) -> String {
        self.0.as_ref().err().map(|failure| failure.lines().join("\n")).unwrap_or_default()
    }
}

impl<T> fmt::Display for LeaderAnswer<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.succeeded() {
            return f.write_str("it was carried out");
        }
        let words = Vec::from_iter(self.describe_failure().split_whitespace().map(str::to_owned)).join(" ");
        write!(f, "{words:.SHOWN_MAX$}")
    }
}

/// A takeover that was ordered, and has not been waited for.
pub struct PendingTakeover<'a> {
    run: &'a ScenarioRun,
    answer: JoinHandle<Result<TakeoverReport, Failure>>,
}

impl PendingTakeover<'_> {
    /// Waits for the answer.
    pub async fn finish(self) -> LeaderAnswer<TakeoverReport> {
        let result = self.answer.await.unwrap_or_else(|error| Err(Failure::from_error(error)));
        LeaderAnswer::record(self.run, result)
    }
}

async fn ask_when_elected<T: DeserializeOwned>(folder: PathBuf, request: ControlRequest) -> Result<T, Failure> {
    let deadline = Instant::now() + REACTION_MAX;
    while find_leader_dir(&folder).await.is_err() && Instant::now() < deadline {
        sleep(POLL).await;
    }
    match timeout(COMMAND_MAX, ask_leader(&folder, &request)).await {
        Ok(result) => result,
        Err(_) => Err(Failure::failed(format!("the leader did not answer within {} s", COMMAND_MAX.as_secs()))),
    }
}

impl<'a> TestCluster<'a> {
    async fn ask<T: DeserializeOwned + fmt::Debug>(&self, request: ControlRequest) -> LeaderAnswer<T> {
        self.run.transcribe(format_args!("the leader gets {request:?}"));
        LeaderAnswer::record(self.run, ask_when_elected(self.controllers.folder.clone(), request).await)
    }

    /// Orders a takeover or a trial, and does not wait for its end.
    pub fn spawn_takeover(&self, order: TakeoverRequest) -> PendingTakeover<'a> {
        let request = ControlRequest::TakeOver { order, is_checked: true };
        self.run.transcribe(format_args!("the leader gets {request:?}"));
        let answer = tokio::spawn(ask_when_elected(self.controllers.folder.clone(), request));
        PendingTakeover { run: self.run, answer }
    }

    /// Orders the takeover of all brokers.
    pub async fn order_takeover(&self) -> LeaderAnswer<TakeoverReport> {
        self.ask(ControlRequest::TakeOver { order: TakeoverRequest::default(), is_checked: true }).await
    }

    /// Orders a takeover for which this broker need not show that it works.
    pub async fn order_takeover_without(&self, broker: i32) -> LeaderAnswer<TakeoverReport> {
        self.ask(ControlRequest::TakeOver {
            order: TakeoverRequest { without: [NodeId(broker)].into(), ..TakeoverRequest::default() },
            is_checked: true,
        })
        .await
    }

    /// Asks whether all brokers could be taken over now.
    pub async fn ask_about_takeover(&self) -> LeaderAnswer<TakeoverReport> {
        self.ask(ControlRequest::CheckTakeover { without: [].into() }).await
    }

    /// Orders a takeover, and cuts the controllers off from ZooKeeper at the moment of their claim, before its answer.
    pub async fn go_until_claimed(&self) -> Result<PendingTakeover<'a>, Failure> {
        self.run.step("takeover, and the controller loses ZooKeeper at the moment of its claim");
        self.controllers.link.proxy.isolate_after_deletion("/controller");
        let takeover = self.spawn_takeover(TakeoverRequest::default());
        let is_claimed = async || self.zookeeper.read_controller().await.is_some_and(|id| id >= FIRST_CONTROLLER);
        wait_until("the role is claimed", is_claimed).await?;
        self.controllers.link.cut();
        Ok(takeover)
    }

    /// Asks whether the migration could be finalized now.
    pub async fn ask_about_finalization(&self) -> LeaderAnswer<FinalizeReport> {
        self.ask(ControlRequest::CheckFinalize { accepted: AcceptedFindings::default() }).await
    }

    /// The same, where brokers that still run in ZooKeeper mode must not be the reason for a refusal.
    pub async fn ask_about_early_finalization(&self) -> LeaderAnswer<FinalizeReport> {
        let accepted = [Acceptance::new(Code::BrokerLeftBehind, '*')].into_iter().collect();
        self.ask(ControlRequest::CheckFinalize { accepted }).await
    }

    /// Orders the finalization.
    pub async fn order_finalization(&self) -> LeaderAnswer<FinalizeReport> {
        self.ask(ControlRequest::Finalize { accepted: AcceptedFindings::default(), is_locked_out: true }).await
    }

    /// Orders the hand-over, and waits until all of our controllers have ended. None of Kafka's is started.
    pub async fn hand_over_by_hand(&self, release: KafkaRelease) -> Result<HandOverReport, Failure> {
        let request = ControlRequest::HandOver { release, dry_run: false, accepted: AcceptedFindings::default() };
        let report = self.ask(request).await.require_success()?;
        wait_until("the controllers end", async || !self.controllers.has_ours()).await?;
        Ok(report)
    }
}
