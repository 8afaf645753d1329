//! The review of one write: by the controller's own rules, and by the hooks.
//!
//! A decision is made under the write lock, where no hook may run. So it only looks up what the hooks have answered. If an
//! answer is missing, the decision is not written. The hooks are then asked without the lock, and it is made again.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fmt::Display;
use std::sync::Arc;

use decisions::ControllerResult;
use decisions::review::{DecisionReview, NoReview, check_placement, policy_violation};
use kafka_common::{ApiError, KafkaError};
use kafka_config::definitions::is_sensitive;
use kafka_wire::server::RequestCaller;
use metadata_core::foreign_text::SECURITY_LOG;
use metadata_core::hooks::{Change, PlacementRequest, Requester, UsableBroker, list_changes};
use metadata_core::id::{NodeId, TopicId};
use metadata_core::image::MetadataImage;
use metadata_core::record::MetadataRecord;
use migration::propagate::DeletedTopics;
use parking_lot::Mutex;

use super::WriteHooks;

type PlacerAnswer = Result<Vec<Vec<NodeId>>, ApiError>;

/// The review of one write, over all attempts to decide it.
pub(crate) struct WriteReview<'a> {
    /// `None` if there are none, or they are not asked about this write.
    hooks: Option<&'a WriteHooks>,
    /// `None` for the controller itself.
    caller: Option<&'a RequestCaller>,
    deleted_topics: Option<&'a DeletedTopics>,
    answers: Mutex<HookAnswers>,
}

/// What the hooks have answered, and what the last decision still needs from them.
#[derive(Default)]
struct HookAnswers {
    /// The brokers that the placements were chosen from.
    brokers: Arc<[UsableBroker]>,
    placements: BTreeMap<TopicId, (PlacementRequest, PlacerAnswer)>,
    verdicts: HashMap<Change, Result<(), ApiError>>,
    has_refusals: bool,
    open_placements: Vec<PlacementRequest>,
    open_changes: Vec<Change>,
}

impl<'a> WriteReview<'a> {
    pub(crate) fn new(
        hooks: Option<&'a WriteHooks>,
        caller: Option<&'a RequestCaller>,
        deleted_topics: Option<&'a DeletedTopics>,
    ) -> Self {
        Self { hooks, caller, deleted_topics, answers: Mutex::default() }
    }

    /// Decides on `image`, and reviews the records. `None` if the hooks have to be asked first: see [`Self::consult`].
    ///
    /// # Errors
    /// That of `decide`; or a refusal that `decide` has not applied to one item, and that therefore fails all of it.
    pub(crate) fn decide<A>(
        &self,
        image: &MetadataImage,
        decide: &impl Fn(&MetadataImage, &dyn DecisionReview) -> Result<ControllerResult<A>, KafkaError>,
    ) -> Result<Option<ControllerResult<A>>, ApiError> {
        self.answers.lock().open_placements.clear();
        let review = ReviewOnImage { review: self, image };
        let mut decided = decide(image, &review)?;
        review.check_topic_names(&decided.records)?;
        if !self.is_approved(&decided.records, image)? {
            return Ok(None);
        }
        if let Some(deleted_topics) = self.deleted_topics {
            deleted_topics.raise_leader_epochs(&mut decided.records, image);
        }
        Ok(Some(decided))
    }

    /// Whether the hooks have placed and approved all of these records. Notes what they have not been asked yet.
    fn is_approved(&self, records: &[MetadataRecord], image: &MetadataImage) -> Result<bool, ApiError> {
        let Some(hooks) = self.hooks else { return Ok(true) };
        let mut answers = self.answers.lock();
        answers.open_changes.clear();
        if !answers.open_placements.is_empty() {
            // Leaving out the topics that were refused anyway bounds the placer's work by the size of one write.
            let written = records.iter().filter_map(|record| match record {
                MetadataRecord::Partition(partition) => Some(partition.topic_id),
                _ => None,
            });
            let written: BTreeSet<TopicId> = written.collect();
            answers.open_placements.retain(|topic| written.contains(&topic.id()));
            if !answers.open_placements.is_empty() {
                return Ok(false);
            }
        }
        if hooks.policies.is_empty() {
            return Ok(true);
        }

        for change in list_changes(records, image, is_sensitive) {
            match answers.verdicts.get(&change) {
                Some(verdict) => verdict.clone()?,
                None => answers.open_changes.push(change),
            }
        }
        Ok(answers.open_changes.is_empty())
    }

    /// Whether [`Self::consult`] has anything to do.
    pub(crate) fn has_hooks(&self) -> bool {
        self.hooks.is_some()
    }

    /// Asks the hooks what a decision on `image` needs to know. No lock may be held meanwhile.
    pub(crate) async fn consult<A>(
        &self,
        image: &MetadataImage,
        decide: &impl Fn(&MetadataImage, &dyn DecisionReview) -> Result<ControllerResult<A>, KafkaError>,
    ) {
        let Some(hooks) = self.hooks else { return };
        // An error is left to the final decision, whose image may be newer.
        let has_questions = || matches!(self.decide(image, decide), Ok(None));
        if !has_questions() {
            return;
        }
        let topics = std::mem::take(&mut self.answers.lock().open_placements);
        if !topics.is_empty() {
            self.ask_placer(hooks, topics.into()).await;
            if hooks.policies.is_empty() || !has_questions() {
                return;
            }
        }
        let changes = std::mem::take(&mut self.answers.lock().open_changes);
        if !changes.is_empty() {
            self.ask_policies(hooks, changes.into()).await;
        }
    }

    async fn ask_placer(&self, hooks: &WriteHooks, topics: Arc<[PlacementRequest]>) {
        let Some(placer) = hooks.placer.clone() else { return };
        let brokers = Arc::clone(&self.answers.lock().brokers);
        let place = move |topic: &PlacementRequest| -> PlacerAnswer {
            let placed = placer.place(topic, &brokers).map_err(|veto| policy_violation(&veto))?;
            let invalid = |why| hook_error("placer", format!("has given an invalid answer: {why}"));
            check_placement(topic, &brokers, &placed).map_err(invalid)?;
            Ok(placed)
        };
        let answered = hooks.threads.ask_each(hooks.time_limit, &topics, place).await;
        let answered: Vec<_> =
            answered.into_iter().map(|answer| answer.map_err(|why| hook_error("placer", why))?).collect();

        self.log_refusals(&answered);
        let placements = topics.iter().zip(answered).map(|(topic, answer)| (topic.id(), (topic.clone(), answer)));
        self.answers.lock().placements.extend(placements);
    }

    async fn ask_policies(&self, hooks: &WriteHooks, changes: Arc<[Change]>) {
        let policies = hooks.policies.clone();
        let user = self.requester();
        let check = move |change: &Change| -> Result<(), ApiError> {
            for policy in &policies {
                policy.check(change, &user).map_err(|veto| policy_violation(&veto))?;
            }
            Ok(())
        };
        let answered = hooks.threads.ask_each(hooks.time_limit, &changes, check).await;
        let answered: Vec<_> =
            answered.into_iter().map(|answer| answer.map_err(|why| hook_error("policy", why))?).collect();

        self.log_refusals(&answered);
        let mut answers = self.answers.lock();
        answers.has_refusals |= answered.iter().any(Result::is_err);
        answers.verdicts.extend(changes.iter().cloned().zip(answered));
    }

    fn requester(&self) -> Requester {
        match self.caller {
            Some(caller) => Requester::client(caller.principal.to_string(), caller.address.ip()),
            None => Requester::controller(),
        }
    }

    /// Logs one line for a whole request. A hook's failure takes precedence over a veto.
    fn log_refusals<T>(&self, answers: &[Result<T, ApiError>]) {
        let refusals = || answers.iter().filter_map(|answer| answer.as_ref().err());
        let failure = refusals().find(|refusal| refusal.error != KafkaError::PolicyViolation);
        if let Some(reason) = failure.or_else(|| refusals().next()) {
            let user = self.requester();
            tracing::warn!(target: SECURITY_LOG, %user, count = refusals().count(), %reason, "refused by a hook");
        }
    }
}

/// The error is the one that Kafka gives if a policy class throws an exception. A client does not retry after it, and so
/// does not make one more thread hang.
fn hook_error(hook: &str, why: impl Display) -> ApiError {
    ApiError::new(KafkaError::UnknownServerError, format!("nothing was changed, because the controller's {hook} {why}"))
}

/// What one decision sees of the review.
struct ReviewOnImage<'a> {
    review: &'a WriteReview<'a>,
    image: &'a MetadataImage,
}

impl ReviewOnImage<'_> {
    /// The controller's own veto: no broker in ZooKeeper mode may still serve a deleted topic of a new topic's name.
    ///
    /// # Errors
    /// TOPIC_ALREADY_EXISTS if a broker may still serve it. REQUEST_TIMED_OUT if that is not known yet, because clients
    /// retry after a timeout, whereas many treat TOPIC_ALREADY_EXISTS as success.
    fn check_topic_names(&self, records: &[MetadataRecord]) -> Result<(), ApiError> {
        let Some(deleted_topics) = self.review.deleted_topics else { return Ok(()) };
        for record in records {
            if let MetadataRecord::Topic(topic) = record
                && let Err(error) = deleted_topics.check_name(&topic.name, self.image)
            {
                let code =
                    if error.is_name_taken() { KafkaError::TopicAlreadyExists } else { KafkaError::RequestTimedOut };
                return Err(ApiError::new(code, format!("topic {} can't be created: {error}", topic.name)));
            }
        }
        Ok(())
    }
}

impl DecisionReview for ReviewOnImage<'_> {
    fn place(&self, topic: &PlacementRequest, brokers: &[UsableBroker]) -> PlacerAnswer {
        if self.review.hooks.is_some_and(|hooks| hooks.placer.is_some()) {
            let mut answers = self.review.answers.lock();
            if *answers.brokers != *brokers {
                answers.brokers = brokers.into();
                answers.placements.clear();
            }
            match answers.placements.get(&topic.id()) {
                Some((asked, answer)) if asked == topic => return answer.clone(),
                // The default stands in until the placer was asked, so that the request's other limits apply first.
                _ => answers.open_placements.push(topic.clone()),
            }
        }
        NoReview.place(topic, brokers)
    }

    fn admit(&self, records: &[MetadataRecord]) -> Result<(), ApiError> {
        self.check_topic_names(records)?;
        let answers = self.review.answers.lock();
        if !answers.has_refusals {
            return Ok(());
        }
        for change in list_changes(records, self.image, is_sensitive) {
            if let Some(Err(refusal)) = answers.verdicts.get(&change) {
                return Err(refusal.clone());
            }
        }
        Ok(())
    }
}
