//! `go`: the operator decides when brokers without migration settings are taken over.

use std::collections::BTreeSet;
use std::time::Duration;

use metadata_core::id::NodeId;
use metadata_core::image::MetadataImage;
use metadata_core::log::MetadataLog as _;
use metadata_core::record::ZkMigrationState;
use migration::{State, Status};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep, timeout};

use crate::failure::{Failure, blocking, in_words};
use crate::hand_over::KAFKA_PROPERTIES;
use crate::process::Controller;
use crate::quorum::lead;
use crate::report::refusal::reasons_of;
use crate::report::sentence;
use crate::report::served::ServedReport;
use crate::roll::{BeforeRestart, RollQuestion, RollReport};
use crate::takeover::one_restart::not_taken_over_by_go;
use crate::takeover::{GoOrder, Standing, Verdict};

/// How often the state is checked.
const LOOK_EVERY: Duration = Duration::from_secs(1);

/// How long a dry run waits for a controller that has only just started to look at the brokers.
const CHECKED_WITHIN: Duration = Duration::from_secs(10);

/// The result of a takeover.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GoReport {
    /// The live brokers in ZooKeeper mode. Each has shown that it works with this controller, except for those that
    /// were left out.
    pub brokers: Vec<i32>,
    /// The brokers' listeners at which clients find no controller until a broker runs in KRaft mode: clients there
    /// can't create, grow or delete topics.
    pub without_controller: BTreeSet<String>,
    /// Controllers that don't respond, a sentence for each.
    pub out_of_step: Vec<String>,
    /// Settings that could not be compared because brokers hide their values, as sentences.
    pub unverified_settings: Vec<String>,
    /// After a trial, the broker that is the controller in ZooKeeper again.
    pub given_back_to: Option<i32>,
}

impl Controller {
    /// How far the roll of the brokers into KRaft mode is.
    ///
    /// # Errors
    /// This controller does not lead, does not dual-write yet, or brokers have not shown yet that they work with it.
    pub async fn roll(&self, question: &RollQuestion) -> Result<RollReport, Failure> {
        lead(&self.log).await?;
        let status = self.watch().borrow().clone();
        let image = self.log.image();
        let not_yet = |what: &str| Failure::blocked(format!("no broker may be restarted into KRaft mode yet: {what}"));
        if !self.is_proved() {
            return Err(not_yet("the brokers have not shown that they work with the new controllers")
                .whys(self.lacks())
                .next("`zk2kraft go` returns once they have, or once they have their own controller back"));
        }
        if status.state == State::DualWrite || image.zk_migration_state() == ZkMigrationState::PostMigration {
            let mut report = RollReport::of(&image, status.brokers.keys().copied(), question);
            report.permitted = self.permits.holders(Instant::now(), |id| report.in_kraft_mode.contains(&id));
            let Some(restarts) = &self.restarts else { return Ok(report.waiting_also_for(self.lacks())) };
            if question.despite_listeners {
                restarts.accept(&image);
            }
            return Ok(report.waiting_also_for(self.lacks()).answering(restarts.answering(&image).await));
        }
        Err(not_yet("dual-write is not running")
            .whys(reasons_of(&status))
            .next("`status` shows what the migration waits for"))
    }

    /// Looks at a broker that is about to be restarted, and remembers how its listeners answer.
    ///
    /// # Errors
    /// This controller does not lead, or serves no brokers.
    pub async fn before_restart(&self, id: NodeId) -> Result<BeforeRestart, Failure> {
        lead(&self.log).await?;
        let restarts = self.restarts.as_ref().ok_or_else(|| Failure::blocked("this controller serves no brokers"))?;
        let path = self.data_dir.path.join(KAFKA_PROPERTIES);
        let controller = blocking("the controller's configuration was not read", move || {
            Ok(kafka_config::load(&path).map(|file| file.text()).map_err(|error| error.to_string()))
        });
        Ok(restarts.look(&self.log.image(), id, controller.await?).await)
    }

    /// Allows brokers to be restarted now, or to be started if they are down. `by` says who restarts them; an operator who
    /// asks again for the same brokers keeps the permit.
    ///
    /// # Errors
    /// This controller does not lead, the brokers can't be spared now, or another operator is restarting brokers.
    pub async fn allow_restart(&self, question: RollQuestion, by: &str) -> Result<(), Failure> {
        let brokers: Vec<i32> = question.among.iter().copied().collect();
        if self.permits.renew(&brokers, by, Instant::now()) {
            return Ok(());
        }
        let roll = self.roll(&RollQuestion { at_once: brokers.len(), ..question }).await?;
        let are_down = brokers.iter().all(|id| roll.away.contains(id));
        if !are_down && roll.together != brokers {
            let unavailable = roll.unavailable.iter().filter(|it| brokers.contains(&it.broker)).map(|it| it.reason());
            return Err(Failure::blocked("these brokers can't be restarted now")
                .whys(roll.waiting_for.iter().cloned().chain(unavailable))
                .next("ask again in a moment"));
        }
        let is_back = |id| roll.in_kraft_mode.contains(&id);
        self.permits.give(&brokers, by, are_down, Instant::now(), is_back)
    }

    /// Whether no takeover is under way: every one was proved, or there was none.
    pub(crate) fn is_proved(&self) -> bool {
        Standing::of(&self.log).is_none_or(|standing| standing.proved)
    }

    /// Whether a takeover is under way. It ends when the brokers work with this controller, or have their own one back.
    pub fn sees_a_takeover_through(&self) -> bool {
        self.takeover.is_some() && !self.is_proved()
    }

    /// What live brokers in ZooKeeper mode have not shown yet, as sentences, without those that were left out of the
    /// takeover.
    fn lacks(&self) -> Vec<String> {
        let without = Standing::of(&self.log).map(|standing| standing.order.without).unwrap_or_default();
        ServedReport::lacks_of(&self.served().unwrap_or_default(), &without)
    }

    /// Takes over brokers that run without migration settings. Returns once everything is copied, dual-write runs, and
    /// every live broker has shown that it works with this controller. On trial the brokers have their own controller
    /// back by then.
    ///
    /// # Errors
    /// This controller does not lead. Something else has kept it waiting for a minute: the failure lists every reason,
    /// and nothing happens until the next `go`. A broker has not shown in time that it works with this controller: then
    /// the brokers have their own one back, and this one exits.
    pub async fn go(&self, order: GoOrder) -> Result<GoReport, Failure> {
        lead(&self.log).await?;
        let Some(told) = &self.takeover else { return Err(not_taken_over_by_go(self.rules.serves)) };
        let mut verdict = told.subscribe();
        match self.log.image().zk_migration_state() {
            ZkMigrationState::Migration if self.is_proved() => return self.again(&order).await,
            ZkMigrationState::PostMigration => {
                return Err(Failure::blocked("there are no brokers to take over: the migration is finalized")
                    .next("`zk2kraft status` shows how the brokers are"));
            }
            _ => {}
        }
        // A takeover that is under way must come to its verdict.
        let unverified_settings = if self.is_proved() { self.check_settings_for_go().await? } else { Vec::new() };
        let is_trial = order.trial_seconds.is_some();
        let standing = Standing { order, proved: false }.written().ok_or_else(|| {
            Failure::usage("too many brokers are left out").next("leave out only those that are known to be broken")
        })?;
        // The verdict on an earlier order does not answer this one.
        told.send_replace(None);
        let ordered = self.log.set_standing_order(Some(standing)).await;
        ordered.map_err(|error| Failure::from(error).while_doing("the brokers are not taken over"))?;
        let mut status = self.watch();
        let mut taken_over = None;
        loop {
            tokio::select! {
                biased;
                ended = verdict.wait_for(Option::is_some) => {
                    let ended = ended.ok().and_then(|ended| ended.clone()).ok_or_else(stopped)?;
                    let report = taken_over.unwrap_or_else(|| self.report());
                    return judged(ended, is_trial, GoReport { unverified_settings, ..report });
                }
                // Once the migration has ended, only the verdict is left to wait for.
                Ok(()) = status.changed() => {}
            }
            let (state, leads) = {
                let now = status.borrow_and_update();
                (now.state, now.leadership.is_some())
            };
            if !leads {
                return Err(Failure::failed("this controller no longer leads: the next one goes on with the takeover")
                    .next("run the same command on the controller that leads now; `zk2kraft status` names it"));
            }
            // At the end of a trial the brokers are no longer served, so the report is made now.
            if state == State::DualWrite && taken_over.is_none() {
                taken_over = Some(self.report());
            }
        }
    }

    /// Checks everything that [`Self::go`] checks before its first write, and takes nothing over.
    ///
    /// # Errors
    /// This controller does not lead, the brokers were already taken over, or something is in the way.
    pub async fn check_go(&self) -> Result<GoReport, Failure> {
        lead(&self.log).await?;
        if self.takeover.is_none() {
            return Err(not_taken_over_by_go(self.rules.serves));
        }
        let state = self.log.image().zk_migration_state();
        if !self.is_proved() || matches!(state, ZkMigrationState::Migration | ZkMigrationState::PostMigration) {
            return Err(Failure::blocked("there is nothing to check: `go` has already been run")
                .next("`zk2kraft status` shows how far the migration is"));
        }
        let refused = |reasons: Vec<String>| {
            Failure::blocked("the brokers can't be taken over now")
                .whys(reasons)
                .next("fix these problems, then run the same command again")
        };
        let is_ready = |now: &Status| {
            let awaits_go = now.assessment.as_ref().is_some_and(|brokers| brokers.awaits_go());
            now.state == State::WaitForBrokers && now.reason.is_some() && now.blocked_by.is_none() && awaits_go
        };
        let mut status = self.watch();
        let is_ready = timeout(CHECKED_WITHIN, status.wait_for(is_ready)).await.is_ok_and(|ready| ready.is_ok());
        // Only now, because a controller that has just started does not know the brokers yet.
        let unverified_settings = self.check_settings_for_go().await?;
        if !is_ready {
            let now = status.borrow();
            let doing = format!("the controller is still {}", sentence(now.state, now.decision));
            return Err(refused(if now.reason.is_some() { reasons_of(&now) } else { vec![doing] }));
        }
        migration::copy::rehearse(self.store.as_ref()).await.map_err(|error| refused(in_words(&error)))?;
        let listeners =
            status.borrow().brokers.values().flat_map(|it| it.endpoints.keys().cloned()).collect::<BTreeSet<_>>();
        Ok(GoReport { without_controller: &listeners - &self.found_at, unverified_settings, ..self.report() })
    }

    fn report(&self) -> GoReport {
        let brokers = self.watch().borrow().brokers.keys().map(|id| id.0).collect();
        let without_controller = without_controller(&self.log.image(), &self.found_at);
        let out_of_step = self.quorum().out_of_step();
        GoReport { brokers, without_controller, out_of_step, unverified_settings: Vec::new(), given_back_to: None }
    }

    /// Answers a repeated `go` after the takeover, by the present state of the brokers.
    async fn again(&self, order: &GoOrder) -> Result<GoReport, Failure> {
        if order.trial_seconds.is_some() {
            return Err(Failure::blocked("this can't be a trial: the brokers have already been taken over")
                .next("`zk2kraft rollback` gives them their own controller back"));
        }
        let deadline = Instant::now() + order.within();
        loop {
            let lacks = self.lacks();
            if lacks.is_empty() && self.watch().borrow().state == State::DualWrite {
                return Ok(self.report());
            }
            if Instant::now() >= deadline {
                return Err(Failure::blocked("the brokers have already been taken over, but not everything works now")
                    .whys(reasons_of(&self.watch().borrow()))
                    .whys(lacks)
                    .next(
                        "fix these problems, or give the brokers their own controller back with `zk2kraft rollback`",
                    ));
            }
            sleep(LOOK_EVERY).await;
        }
    }
}

fn stopped() -> Failure {
    Failure::failed("the controller has stopped").next("check its log, then start it again")
}

/// Turns a verdict into the result of `go`.
fn judged(verdict: Verdict, is_trial: bool, report: GoReport) -> Result<GoReport, Failure> {
    match verdict {
        Verdict::Proved => Ok(report),
        Verdict::NotTakenOver { why } => Err(Failure::blocked("the brokers are not taken over")
            .whys(why)
            .next("fix these problems, then run the same command again; until then nothing happens")),
        Verdict::GivenBack { lacks, given_back } if is_trial && lacks.is_empty() && given_back.troubles.is_empty() => {
            Ok(GoReport { given_back_to: given_back.controller, ..report })
        }
        Verdict::GivenBack { lacks, given_back } => {
            let what = match &lacks[..] {
                [] => "the trial is over",
                _ => "the brokers did not work with the new controllers",
            };
            let now = match given_back.controller {
                Some(id) => format!("broker {id} is the controller again"),
                None => "the brokers can elect a controller, but have not done so yet".to_owned(),
            };
            Err(Failure::blocked(format!("{what}, and {now}"))
                .field("given_back_to", given_back.controller)
                .whys(lacks)
                .whys(given_back.troubles)
                .next("fix these problems, then start the controllers again with the same command for another try"))
        }
        Verdict::NotGivenBack { lacks, why } => Err(Failure::blocked(
            "the brokers don't work with the new controllers, and can't get their own one back now",
        )
        .whys(lacks)
        .whys(why)
        .next("fix these problems: the controllers retry every 10 seconds")),
    }
}

/// The brokers' listeners at which clients find no controller: it is not `found_at` them, and no broker there can
/// forward requests to it.
fn without_controller(image: &MetadataImage, found_at: &BTreeSet<String>) -> BTreeSet<String> {
    let brokers = || image.cluster().brokers().map(|(_, broker)| broker);
    let listeners = |old: bool| {
        let brokers = brokers().filter(move |broker| broker.is_migrating_zk_broker == old);
        brokers.flat_map(|broker| broker.endpoints.keys().cloned()).collect::<BTreeSet<_>>()
    };
    let (old, new) = (listeners(true), listeners(false));
    old.into_iter().filter(|listener| !found_at.contains(listener) && !new.contains(listener)).collect()
}

#[cfg(test)]
mod tests {
    use metadata_core::id::{NodeId, Position, TimestampMs};
    use metadata_core::image::MetadataDelta;
    use metadata_core::record::{BrokerEndpoint, RegisterBrokerRecord};

    use super::*;

    #[test]
    fn clients_find_a_controller_where_it_listens_or_a_broker_passes_on_what_they_ask() {
        let broker = |id, is_migrating_zk_broker, listeners: &[&str]| {
            let end_point = |name: &&str| BrokerEndpoint { name: (*name).to_owned(), ..BrokerEndpoint::default() };
            RegisterBrokerRecord {
                broker_id: NodeId(id),
                is_migrating_zk_broker,
                end_points: listeners.iter().map(end_point).collect(),
                ..RegisterBrokerRecord::default()
            }
        };
        let brokers = [broker(1, true, &["IN", "OUT", "MORE"]), broker(2, false, &["IN", "MORE"])];
        for (brokers, found_at, without) in [
            (&brokers[..1], &["IN"][..], &["MORE", "OUT"][..]),
            (&brokers[..1], &["IN", "MORE", "OUT"], &[]),
            (&brokers, &["IN"], &["OUT"]),
        ] {
            let mut delta = MetadataDelta::new(&MetadataImage::empty());
            brokers.iter().for_each(|broker| delta.replay(&broker.clone().into()).expect("a broker"));
            let image = delta.apply(Position::START, TimestampMs(0));
            let found_at = found_at.iter().map(ToString::to_string).collect();
            assert!(without_controller(&image, &found_at).iter().eq(without), "{found_at:?}");
        }
    }
}
