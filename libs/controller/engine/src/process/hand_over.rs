//! Hands the log over to Apache Kafka's controllers: every member gets all of it, and no controller writes any more.
//!
//! Kafka's controllers don't read our Raft log, only the Kafka log that is made from it. If all members were simply
//! killed, an acknowledged record could be in a single Kafka log, and be lost when two others elect a leader. So the
//! hand-over is recorded in the quorum's own log, in two steps:
//!
//! 1. [`QuorumSeal::HandOverBegun`]: from here on no new leader becomes active.
//! 2. [`QuorumSeal::HandedOver`], once the present leader has stopped writing: no record follows. A member that has
//!    applied this seal has everything that was ever acknowledged.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::time::Duration;

use control_protocol::{HandOverOptions, HandOverReport, SILENT_MS, explain_store_error};
use data_directory::hand_over::{HandOverAssessment, HandOverFacts, assess_hand_over};
use decisions::ControllerResult;
use diagnostics::{Failure, FailureCode, OperatorAction};
use kafka_config::kraft_mode::KafkaRelease;
use kafka_config::kraft_mode::in_metadata::list_configs_for_hand_over;
use metadata_core::id::NodeId;
use metadata_core::image::MetadataImage;
use migration::gate::{LogPhase, WriteClass};
use store_kraft::QuorumSeal;

use super::Controller;
use crate::control::ProgressReporter;
use crate::quorum::wait_until_leading;
use crate::rollback::{EndingError, ShutdownReason};
use crate::stage_gates::GatedStage;

/// How long reachable members may take to get the last entries before they are left behind.
const REPLICATED_WITHIN: Duration = Duration::from_secs(5);
/// How long followers may need to learn from the next heartbeats that the last entries are committed.
const COMMITTED_WITHIN: Duration = Duration::from_secs(1);

impl Controller {
    /// Hands the log over, or in a dry run only checks whether it could. Afterwards this controller and all others that
    /// it can reach stop, and leave their directories to Kafka. Before it begins, it waits until the clients that
    /// scrape the metrics have seen the finalization, for `SCRAPE_EXPECTED_WITHIN` at most.
    ///
    /// # Errors
    /// Blocked, with every reason, and nothing was changed. Failed: the hand-over was begun, and the cluster has no
    /// active controller until it is finished or called off.
    pub async fn hand_over(&self, release: KafkaRelease, options: HandOverOptions) -> Result<HandOverReport, Failure> {
        // Without a receiver, the wait would count as interrupted.
        let (reporter, _reports) = ProgressReporter::new();
        self.hand_over_with_progress(release, options, &reporter).await
    }

    /// Rewrites the configs that the controllers of `release` would ignore or fail to parse. That can't be done earlier,
    /// because a broker before 3.6 that sees a new name would refuse every other change of that topic.
    async fn rewrite_configs(&self, release: KafkaRelease) -> Result<(), Failure> {
        let list_records = |image: &MetadataImage| -> Vec<_> {
            list_configs_for_hand_over(image, release.target()).into_iter().map(Into::into).collect()
        };
        // If the hand-over is being repeated, the configs are already set, and writing would fail.
        if list_records(&self.log.image()).is_empty() {
            return Ok(());
        }
        let decide = |image: &MetadataImage| Ok(ControllerResult { records: list_records(image), answer: () });
        self.writer.without_hooks().write(WriteClass::Settings, decide).await.map_err(|error| {
            let failure = Failure::failed(
                "the log was not handed over, because some configs could not be rewritten for Kafka's controllers",
            )
            .why(error.to_string());
            if self.log.seal() == Some(QuorumSeal::HandOverBegun) {
                return failure.next_by(
                    OperatorAction::CallOffHandOver,
                    "call off the hand-over that is under way, and begin it again",
                );
            }
            failure.next("run the same command again")
        })
    }

    pub(super) async fn hand_over_with_progress(
        &self,
        release: KafkaRelease,
        HandOverOptions { dry_run, accepted }: HandOverOptions,
        reporter: &ProgressReporter,
    ) -> Result<HandOverReport, Failure> {
        self.check_running()?;
        if !dry_run {
            self.await_scrapes(reporter).await?;
        }
        wait_until_leading(&*self.log).await?;
        let accepted = self.add_accepted(&accepted);
        // Once it has begun the cluster has no active controller, so nothing must keep it from being finished.
        if !matches!(self.log.seal(), Some(QuorumSeal::HandOverBegun | QuorumSeal::HandedOver)) {
            let registered = self.log.image().cluster().brokers().map(|(id, _)| id).collect();
            self.gates.check(GatedStage::HandOver, registered).await?;
        }

        let image = self.log.image();
        let quorum = self.log.quorum();
        let HandOverAssessment { mut blockers, mut notes } = assess_hand_over(&HandOverFacts {
            image: &image,
            voters: &quorum.members.iter().map(|member| member.id).collect(),
            release,
            successor: self.successor.as_ref(),
            authorizer: self.rules.admin.authorizer.as_ref(),
        });
        if let Some(settings) = &self.settings_check {
            blockers.extend(settings.find_blockers(&*self.log, &accepted).await);
        }

        let silent_max = Duration::from_millis(SILENT_MS);
        let (reachable, away): (Vec<_>, Vec<_>) =
            quorum.members.iter().partition(|member| member.silent.is_some_and(|silent| silent < silent_max));
        if !quorum.has_majority() {
            blockers.push("no majority of the controllers is running: start those that are missing".to_owned());
        }
        let ids = |members: &[&store_kraft::QuorumMember]| {
            members.iter().map(|member| member.id).collect::<BTreeSet<NodeId>>()
        };
        let reachable = ids(&reachable);
        let mut left_behind = ids(&away);
        for member in &quorum.members {
            let id = member.id;
            if member.announcement.is_none() || left_behind.contains(&id) {
                notes.push(format!(
                    "the settings of controller {id} were not compared: check its kafka.properties against the others'"
                ));
            }
        }

        if !blockers.is_empty() {
            let failure = Failure::blocked("Apache Kafka's controllers can't take over yet, and nothing was changed");
            let mut failure = failure.whys(blockers).next("fix these problems, then run the same command again");
            failure = match LogPhase::of(&image) {
                LogPhase::Empty | LogPhase::PreMigration | LogPhase::Migration => failure
                    .classify(FailureCode::TooEarly)
                    .next_by(OperatorAction::Finalize, "finalize the migration first"),
                LogPhase::None => failure.classify(FailureCode::NoMigration),
                LogPhase::PostMigration => failure,
            };
            if let Some(settings) = &self.settings_check
                && let Some(step) = settings.suggest_skipping_brokers(&self.log.image(), &accepted)
            {
                failure = failure.next(step);
            }
            return Err(failure.field("notes", notes));
        }

        let report = |end: i64, complete: BTreeSet<NodeId>, left_behind: BTreeSet<NodeId>| HandOverReport {
            release,
            dry_run,
            end_offset: end,
            complete: complete.iter().map(|id| id.0).collect(),
            left_behind: left_behind.iter().map(|id| id.0).collect(),
            notes,
        };
        if dry_run {
            return Ok(report(image.position().end_offset.0, reachable, left_behind));
        }

        self.rewrite_configs(release).await?;

        // Lets a change that is under way finish.
        let _turn = self.write_locks.turn.lock().await;
        let has_peers = quorum.members.len() > 1;
        if has_peers {
            self.log.set_seal(Some(QuorumSeal::HandOverBegun)).await.map_err(|error| {
                explain_store_error(error)
                    .while_doing("the hand-over was not begun")
                    .next_by(OperatorAction::ShowStatus, "run the same command again once a controller leads")
            })?;
        }

        self.write_locks.closed.store(true, Ordering::SeqCst);
        self.suspend().await;
        let sealing = async {
            let end = self.log.end().await?;
            if has_peers {
                self.log.set_seal(Some(QuorumSeal::HandedOver)).await?;
            }
            Ok::<_, metadata_core::error::Error>(end.end_offset.0)
        };
        let end = match sealing.await {
            Ok(end) => end,
            Err(error) => {
                self.rollback_context
                    .outcome
                    .send_replace(Some(Err(EndingError::new(format!("a hand-over was begun and failed: {error}")))));
                return Err(explain_store_error(error)
                    .while_doing(
                        "the hand-over was begun and may not be finished: the cluster has no active \
                                  controller now",
                    )
                    .next("run the same command again once a controller leads, to finish it")
                    .next_by(OperatorAction::CallOffHandOver, "or call it off"));
            }
        };

        let mut complete = BTreeSet::from([self.data_dir.node_id]);
        if has_peers {
            complete = self.log.wait_until_replicated(&reachable, REPLICATED_WITHIN).await;
            tokio::time::sleep(COMMITTED_WITHIN).await;
            left_behind.extend(reachable.difference(&complete));
        }
        self.rollback_context.outcome.send_replace(Some(Ok(ShutdownReason::HandedOver)));
        Ok(report(end, complete, left_behind))
    }

    /// Calls off a hand-over that was begun and is not done: the leader becomes active again.
    ///
    /// # Errors
    /// No hand-over is under way, or the quorum can't decide now.
    pub(crate) async fn call_off_hand_over(&self) -> Result<(), Failure> {
        wait_until_leading(&*self.log).await?;
        if self.log.seal() != Some(QuorumSeal::HandOverBegun) {
            return Err(Failure::failed("no hand-over is under way")
                .next_by(OperatorAction::ShowStatus, "look at the controllers"));
        }
        self.log.set_seal(None).await.map_err(|error| {
            explain_store_error(error)
                .while_doing("it is not known whether the hand-over was called off")
                .next("run the same command again")
        })
    }
}
