//! The stage `takeover`.

use std::collections::BTreeSet;

use chrono::Utc;
use controller::GoOrder;
use controller::control::ControlRequest;
use controller::failure::Failure;

use super::ClusterMigration;
use crate::backup;
use crate::fleet::describe_warnings;
use crate::preflight::{CheckArgs, CheckSummary};
use crate::wording::counted;

impl ClusterMigration<'_> {
    /// Applies every rule to the cluster and its machines.
    ///
    /// # Errors
    /// Blocked, if there is a blocker.
    pub(super) async fn check(&self) -> Result<(), Failure> {
        self.shell.print_with_time("checking the cluster and its machines");
        let examined = CheckArgs::from_setup(self.setup.clone()).await?.examine(self.shell).await?;
        let verdict = CheckSummary::of(&examined);
        if self.is_large.replace(Some(examined.is_large())).is_none() || verdict.blockers > 0 {
            verdict.lines_without_notes.iter().for_each(|line| self.shell.print_line(line));
        }
        verdict.refuse_blockers()?;
        self.shell.print_with_time(verdict.summary);
        Ok(())
    }

    /// [`Self::check`], unless this run has done that.
    pub(super) async fn check_once(&self) -> Result<(), Failure> {
        if self.is_large.get().is_none() { self.check().await } else { Ok(()) }
    }

    /// Checks everything that can be known, and returns what the operator has to know.
    pub(super) async fn check_takeover(&self) -> Result<Vec<String>, Failure> {
        self.check_once().await?;
        let mut report =
            self.controllers.send_takeover_request(&ControlRequest::CheckGo { without: BTreeSet::new() }).await?;
        // Such brokers are upgraded before any takeover that is not a trial.
        report.old_release = report.old_release.filter(|_| self.setup.file.brokers.interim_release.is_none());
        let ready = format!(
            "{} can be taken over. No broker restarts, and messages keep flowing; new topics and elections wait while the metadata is copied.",
            counted(report.brokers.len(), "broker")
        );
        let unsaved = "WARNING: ZooKeeper's metadata is not saved first, because that takes minutes in a cluster of this size: \
                       `zk2kraft tool backup` does it";
        let unsaved = (self.is_large.get() == Some(true)).then(|| unsaved.to_owned());
        Ok([ready].into_iter().chain(describe_warnings(&report)).chain(unsaved).collect())
    }

    /// Takes the brokers over, for good or for a trial of this many seconds. Returns whether the controllers are in charge afterwards.
    pub(super) async fn take_over(&self, trial_seconds: Option<u64>) -> Result<bool, Failure> {
        if self.setup.file.brokers.migration_mode {
            return Err(Failure::blocked("the controllers take over once every broker has migration settings").next(
                "restart each broker with them, as in docs/guides/migration-mode.md; then run the same command again",
            ));
        }
        let lines = self.check_takeover().await?;
        let question = trial_seconds
            .map_or_else(|| "Type yes to take over:".to_owned(), |it| format!("Type yes to take over for {it} s:"));
        self.show_and_confirm(&lines, &question, "the brokers were not taken over").await?;

        if self.is_large.get() != Some(true) {
            let name = format!("zookeeper-{}.backup", Utc::now().format("%Y%m%d-%H%M%S"));
            let (saved, _) = backup::read_until_stable(&self.setup.open_zookeeper().await?).await?;
            self.setup.folder.write_secret(&name, &saved.to_text())?;
            self.shell.print_with_time(format_args!("saved ZooKeeper's metadata in secrets/{name}"));
        }
        self.shell.print_with_time("taking over");
        let taken = self
            .controllers
            .send_takeover_request(&ControlRequest::Go { order: GoOrder { trial_seconds, ..GoOrder::default() } })
            .await;
        if taken.is_err() || trial_seconds.is_some() {
            if let Ok(report) = &taken {
                self.shell.print_with_time(format_args!(
                    "{} worked with the new controllers, and have their own one again",
                    counted(report.brokers.len(), "broker")
                ));
                if let Some(kept) = controller::describe_kept_topics(report.marked_for_deletion.iter()) {
                    self.shell.print_line(format_args!("WARNING: {kept}"));
                }
            }
            // After a trial they begin with new logs, and after a takeover that has failed they stop.
            let started = self.start_controllers().await;
            return taken.and(started).map(|_| false);
        }
        self.shell.print_with_time("the controllers are in charge, and every change goes to ZooKeeper as well");
        self.show().await;
        Ok(true)
    }
}
