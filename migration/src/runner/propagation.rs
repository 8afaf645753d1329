//! Sends metadata to brokers in ZooKeeper mode, as long as this controller has ZooKeeper's controller role: after each
//! claim everything, or what they lack of it, and from then on every change, whether or not ZooKeeper can be reached.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures::future::BoxFuture;
use metadata_core::controllers::{PeerAnnouncer, PropagationProgress};
use metadata_core::id::{KRaftLeaderEpoch, Offset};
use metadata_core::image::ListenerEndpoint;
use metadata_core::leadership::StoreFence;
use metadata_core::log::MetadataLog;
use metadata_core::store::ClaimGrant;
use tokio::sync::watch;
use tokio::time::{Instant, MissedTickBehavior};

use super::watches::PresentBrokers;
use crate::first_configs::TopicDisclosure;
use crate::propagate::{
    ActingController, BrokerChannel, DeletedTopics, InheritedProgress, MetadataPropagator, ReplicaDepartures,
    find_stray_replicas, follow_history,
};

/// How long to wait after a failure of the channel.
const PAUSE: Duration = Duration::from_millis(200);

/// The shortest and the longest pause before brokers whose queues were full are sent what they lack. Within these
/// bounds, the pause is `RESUME_DELAY_FACTOR` times as long as the last propagation took. So a broker that does not
/// answer costs little, however much else changes.
const RESUME_DELAY_MIN: Duration = Duration::from_millis(20);
const RESUME_DELAY_MAX: Duration = Duration::from_secs(1);
const RESUME_DELAY_FACTOR: u32 = 20;

/// The longest wait for the first elections of a leadership, before the full metadata is sent. Without the wait,
/// brokers would learn of the new leaders only after that update, which is 50 MB for each broker in a cluster of a
/// million partitions.
const ELECTED_WITHIN: Duration = Duration::from_secs(1);

/// The longest time to find out what brokers already know. After that they are sent everything, because they are
/// waiting for their new controller.
const READ_WITHIN: Duration = Duration::from_secs(1);

/// How often the other controllers are informed of what brokers have taken.
const ANNOUNCED_EVERY: Duration = Duration::from_millis(500);

/// How often it is checked whether brokers have deleted a topic. A client may be waiting to create it again.
const CONFIRMED_EVERY: Duration = Duration::from_millis(20);

/// The last epoch whose first elections are done, so that every partition that can have a live leader has one.
pub(super) type ElectionWatch = watch::Receiver<Option<KRaftLeaderEpoch>>;

/// The claim under which brokers are served, as the controller and the claim's number; `None` while none are served.
type ActiveClaim = Option<(ActingController, u64)>;

/// Sends metadata to the brokers. Clones share their state.
#[derive(Clone)]
pub(super) struct PropagationHandle {
    acting: Arc<watch::Sender<ActiveClaim>>,
    /// The number of the last claim. Each claim gets its own, because each has a controller epoch of its own.
    claims: Arc<AtomicU64>,
    /// The number of the last claim after which every broker was sent what it needs.
    last_propagated_claim: watch::Receiver<u64>,
}

impl PropagationHandle {
    /// Creates the handle, and the future that sends metadata over `channel` until the log has stopped. `listener` is
    /// where brokers are reached; `relay_endpoints` is where brokers without migration settings reach this controller,
    /// by the name of the listener.
    pub(super) fn new(
        log: Arc<dyn MetadataLog>,
        channel: Arc<dyn BrokerChannel>,
        listener: String,
        relay_endpoints: BTreeMap<String, ListenerEndpoint>,
        sources: PropagationSources,
    ) -> (Self, BoxFuture<'static, ()>) {
        let acting = Arc::new(watch::Sender::new(None));
        let (propagated_sender, propagated) = watch::channel(0);
        let claims = acting.subscribe();
        let deleted_topics = sources.deleted_topics.clone();
        let work = async move {
            let propagator = |controller| {
                MetadataPropagator::new(controller, &listener).with_relay_endpoints(relay_endpoints.clone())
            };
            tokio::select! {
                biased;
                () = run_propagation(log, Arc::clone(&channel), propagator, claims, propagated_sender, sources) => {}
                () = find_stray_replicas(&deleted_topics, &*channel, &listener) => {}
            }
        };
        (Self { acting, claims: Arc::default(), last_propagated_claim: propagated }, Box::pin(work))
    }

    /// Sends every broker everything, or all that it lacks, once for each claim. Returns once it is queued for every
    /// broker.
    pub(super) async fn send_full_update(mut self, claimed: ClaimGrant) {
        let StoreFence::ZooKeeper(zk) = claimed.leadership.fence else { return };
        let kraft = claimed.leadership.kraft;
        let controller = ActingController { id: kraft.id, zk_epoch: zk.epoch, kraft_epoch: kraft.epoch };
        let mut number = self.claims.load(Ordering::Relaxed);
        if *self.acting.borrow() != Some((controller, number)) {
            number = self.claims.fetch_add(1, Ordering::Relaxed) + 1;
            self.acting.send_replace(Some((controller, number)));
        }
        // This fails only if the log has stopped, and that error is reported elsewhere.
        let _ = self.last_propagated_claim.wait_for(|propagated| *propagated >= number).await;
    }

    /// Stops serving the brokers, because this controller no longer leads.
    pub(super) fn stop(&self) {
        self.acting.send_if_modified(|acting| acting.take().is_some());
    }
}

/// What the sender needs besides the log.
pub(super) struct PropagationSources {
    pub(super) elected: ElectionWatch,
    /// The brokers in `/brokers/ids`; `None` while they are unknown.
    pub(super) present: watch::Receiver<Option<PresentBrokers>>,
    pub(super) announcer: Option<Arc<dyn PeerAnnouncer>>,
    pub(super) disclosure: TopicDisclosure,
    pub(super) deleted_topics: DeletedTopics,
}

impl PropagationSources {
    /// What brokers know from the previous active controller. That counts only if its ZooKeeper controller epoch comes
    /// directly before ours, because otherwise a third controller may have sent them something since.
    async fn read_inherited_progress(&self, log: &dyn MetadataLog, controller: ActingController) -> InheritedProgress {
        let progress = self.announcer.as_ref().and_then(|announcer| announcer.previous_leader_progress());
        let Some(progress) =
            progress.filter(|progress| progress.zk_epoch.0.checked_add(1) == Some(controller.zk_epoch.0))
        else {
            return InheritedProgress::default();
        };
        match tokio::time::timeout(READ_WITHIN, InheritedProgress::read(log, progress)).await {
            Ok(Ok(inherited)) => inherited,
            Ok(Err(error)) => {
                let error = crate::failure::chain(&error);
                tracing::warn!(error, "sending brokers the full metadata instead of an incremental update");
                InheritedProgress::default()
            }
            Err(_) => InheritedProgress::default(),
        }
    }

    /// Follows what has happened under other leaders, because this controller must send their deletions to a broker that they did
    /// not reach. Returns the end of the log.
    async fn catch_up(&self, log: &dyn MetadataLog, departures: &mut ReplicaDepartures) -> Offset {
        if let Some(progress) = self.announcer.as_ref().and_then(|announcer| announcer.previous_leader_progress()) {
            self.deleted_topics.confirm(progress.brokers.into_iter().map(|(id, (_, end))| (id, end)));
        }
        let image = log.image();
        follow_history(log, &image, departures, &self.deleted_topics).await;
        image.position().end_offset
    }

    /// Notes which deletions brokers have answered. Returns whether any is still waited for.
    fn confirm_deletions(&self, propagator: &MetadataPropagator, channel: &dyn BrokerChannel) -> bool {
        if !self.deleted_topics.awaits_answers() {
            return false;
        }
        let taken = channel.taken();
        let answers = propagator.answered_progress(&taken).map(|(receiver, progress)| (receiver.id, progress.end));
        self.deleted_topics.confirm(answers);
        self.deleted_topics.awaits_answers()
    }

    /// Announces to the other controllers how far each broker has accepted its requests.
    fn announce(&self, propagator: &mut MetadataPropagator, controller: ActingController, channel: &dyn BrokerChannel) {
        let mut brokers = propagator.accepted_offsets(&channel.taken());
        propagator.forget_taken_deletions(&brokers);
        // Leave out brokers that may have stray replicas. A standby may know of a deletion that this controller could
        // not send, and would wrongly conclude from the progress that the broker has answered it.
        brokers.retain(|id, _| !self.deleted_topics.may_have_stray_replicas(*id));
        if let Some(announcer) = &self.announcer {
            announcer.announce_progress(PropagationProgress { zk_epoch: controller.zk_epoch, brokers });
        }
    }

    /// Waits for the first elections of this leadership, if brokers are to be sent everything.
    async fn wait_for_elections(&mut self, epoch: KRaftLeaderEpoch) {
        let elected = self.elected.wait_for(|elected| *elected >= Some(epoch));
        if tokio::time::timeout(ELECTED_WITHIN, elected).await.is_err() {
            tracing::debug!("brokers are sent metadata before it is known whether all partitions have a leader");
        }
    }
}

async fn run_propagation(
    log: Arc<dyn MetadataLog>,
    channel: Arc<dyn BrokerChannel>,
    new_propagator: impl Fn(ActingController) -> MetadataPropagator,
    mut acting: watch::Receiver<ActiveClaim>,
    last_propagated_claim: watch::Sender<u64>,
    mut sources: PropagationSources,
) {
    let mut announce_timer = tokio::time::interval(ANNOUNCED_EVERY);
    announce_timer.set_missed_tick_behavior(MissedTickBehavior::Delay);
    // While brokers are served: the propagator, and the number of the claim that it serves them under.
    let mut serving: Option<(MetadataPropagator, u64)> = None;
    // When busy brokers are to be sent what they lack.
    let mut resume_at: Option<Instant> = None;
    let mut departures = ReplicaDepartures::default();
    loop {
        let active_claim = *acting.borrow_and_update();
        let Some((controller, claim_number)) = active_claim else {
            if let Some((mut propagator, _)) = serving.take() {
                departures = std::mem::take(propagator.departures_mut());
                propagator.end(&*channel).await;
            }
            let end = sources.catch_up(&*log, &mut departures).await;
            tokio::select! {
                changed = acting.changed() => if changed.is_err() { return },
                committed = log.wait_for_commit(end) => if committed.is_err() { return },
            }
            continue;
        };

        if serving.is_none() {
            sources.catch_up(&*log, &mut departures).await;
            let inherited = sources.read_inherited_progress(&*log, controller).await;
            let departures = std::mem::take(&mut departures);
            let mut propagator =
                new_propagator(controller).with_departures(departures).with_inherited_progress(inherited);
            // A failure here is ignored, because `propagate` below makes up for it.
            if propagator.send_greetings(&*channel, &log.image()).await.unwrap_or(true) {
                sources.wait_for_elections(controller.kraft_epoch).await;
            }
            serving = Some((propagator, claim_number));
        }

        let Some((propagator, served_claim)) = &mut serving else { continue };
        if *served_claim != claim_number {
            propagator.note_claim(controller);
            *served_claim = claim_number;
        }
        if let Some(present) = &*sources.present.borrow_and_update() {
            propagator.follow_log_dir_failures(present);
        }

        let image = log.image();
        follow_history(&*log, &image, propagator.departures_mut(), &sources.deleted_topics).await;
        sources.disclosure.disclose(&image).await;

        let end = image.position().end_offset;
        let began = Instant::now();
        if resume_at.is_some_and(|at| at <= began) {
            propagator.resume();
            resume_at = None;
        }
        match propagator.propagate(&*channel, &image).await {
            Ok(report) => {
                last_propagated_claim.send_replace(claim_number);
                let pause = (began.elapsed() * RESUME_DELAY_FACTOR).clamp(RESUME_DELAY_MIN, RESUME_DELAY_MAX);
                resume_at = if report.waiting > 0 { resume_at.or(Some(Instant::now() + pause)) } else { None };
            }
            Err(error) => {
                tracing::warn!(error = crate::failure::chain(&error), "brokers could not be reached");
                tokio::time::sleep(PAUSE).await;
                continue;
            }
        }

        // Wait until there is something to send. Meanwhile, confirm deletions and announce the brokers' progress.
        loop {
            let is_deleting = sources.confirm_deletions(propagator, &*channel);
            tokio::select! {
                changed = acting.changed() => if changed.is_err() { return },
                committed = log.wait_for_commit(end) => if committed.is_err() { return },
                Ok(()) = sources.present.changed() => {}
                () = tokio::time::sleep_until(resume_at.unwrap_or(began)), if resume_at.is_some() => {}
                () = tokio::time::sleep(CONFIRMED_EVERY), if is_deleting => continue,
                _ = announce_timer.tick() => {
                    sources.announce(propagator, controller, &*channel);
                    continue;
                }
            }
            break;
        }
    }
}

/// Runs the sender. Never returns if no broker is served.
pub(super) async fn drive_propagation(work: &mut Option<BoxFuture<'static, ()>>) {
    if let Some(running) = work {
        running.await;
        *work = None;
    }
    std::future::pending::<()>().await;
}

#[cfg(test)]
mod tests;
