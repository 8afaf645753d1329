//! Remembers what each broker was sent, and derives what follows from the next image.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use metadata_core::brokers::{BrokerIncarnation, BrokerPresence};
use metadata_core::error::Result;
use metadata_core::id::{BrokerEpoch, NodeId, Offset};
use metadata_core::image::{ListenerEndpoint, MetadataImage};

use super::channel::{BrokerChannel, EnqueueOutcome, QueueProgress, RequestReceiver};
use super::departures::ReplicaDepartures;
use super::inherited::InheritedProgress;
use super::plan::{
    FullUpdate, IncrementalUpdate, build_full_update, build_incremental_update, live_brokers,
    live_brokers_with_controller, live_leaders, receivers,
};
use super::request::{
    ActingController, BrokerRequest, ControllerMode, LeaderAndIsrPartition, LeaderAndIsrRequest, LiveBroker,
    RequestStamp, RequestType, StopReplicaRequest, TopicStates, UpdateMetadataPartition, UpdateMetadataRequest,
};

/// An order for the channel. Orders for one broker must be carried out in sequence.
#[derive(Debug, Clone, PartialEq, Eq)]
#[doc(hidden)]
pub enum ChannelOrder {
    /// Open an empty queue for this broker.
    Open(RequestReceiver),
    /// Open an empty queue, and send a first request that announces the present controller. The offset, if there is
    /// one, is how far the broker has accepted the requests of an earlier controller.
    Greet(RequestReceiver, BrokerRequest, Option<Offset>),
    /// Append these requests to the broker's queue.
    Send(NodeId, Vec<BrokerRequest>),
    /// Close the broker's queue.
    Close(NodeId),
}

/// What was done for an image.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[doc(hidden)]
pub struct PropagationReport {
    /// Brokers that are sent anything at all.
    pub receivers: usize,
    /// Brokers that were sent everything.
    pub full_updates: usize,
    /// Requests that were queued.
    pub requests: usize,
    /// Brokers that have not yet taken what they were sent before. All changes in the meantime are sent as one change,
    /// after [`MetadataPropagator::resume`].
    pub waiting: usize,
}

/// What a broker was sent.
#[derive(Debug, Clone)]
enum ReceiverState {
    /// It was sent the whole content of this image.
    Sent(MetadataImage),
    /// It was sent the whole content of this image, and has not taken it yet: nothing more is sent until
    /// [`MetadataPropagator::resume`].
    Busy(MetadataImage),
    /// It was sent the request that announces this controller, and must still be sent the full metadata.
    Greeted,
    /// Requests were ordered for it. If they are lost, it must be sent everything; `before` is what it was sent
    /// earlier.
    Pending { before: Option<MetadataImage> },
    /// It must not be sent anything any more, and its queue must be closed.
    Closing,
}

/// Brokers whose last requests covered the same image.
struct ReceiverGroup {
    sent_image: MetadataImage,
    /// See [`MetadataPropagator::may_be_ahead`].
    may_be_ahead: bool,
    brokers: BTreeSet<NodeId>,
}

/// Plans what brokers in ZooKeeper mode are sent. One for each active controller; [`Self::note_claim`] starts over.
///
/// An order that was not reported as [`note_delivered`](Self::note_delivered) counts as lost, so its broker is sent everything
/// with the next image. No broker is left behind, whatever fails or is dropped in between.
#[derive(Debug)]
#[doc(hidden)]
pub struct MetadataPropagator {
    controller: ActingController,
    listener: String,
    /// The addresses of this controller as one of the brokers, by the name of the listener.
    relay_endpoints: BTreeMap<String, ListenerEndpoint>,
    /// The image of the last plan.
    planned: MetadataImage,
    brokers: BTreeMap<NodeId, (RequestReceiver, ReceiverState)>,
    departures: ReplicaDepartures,
    /// What an earlier controller sent to brokers, until they are greeted.
    inherited_progress: Option<InheritedProgress>,
    /// Brokers that an earlier controller may have sent more than it announced. A broker stays in this set until this
    /// controller has queued its first update, or found that it needs none.
    may_be_ahead: BTreeSet<NodeId>,
    /// For each broker that has reported failed log directories: its process, and the number of failures when a full
    /// update was last scheduled for that reason.
    log_dir_failures: BTreeMap<NodeId, (BrokerIncarnation, u32)>,
}

impl MetadataPropagator {
    /// Starts without any broker informed. `listener` is the name of the inter-broker listener, or of the control plane
    /// listener if the brokers have one.
    pub fn new(controller: ActingController, listener: impl Into<String>) -> Self {
        Self {
            controller,
            listener: listener.into(),
            relay_endpoints: BTreeMap::new(),
            planned: MetadataImage::empty(),
            brokers: BTreeMap::new(),
            departures: ReplicaDepartures::default(),
            inherited_progress: Some(InheritedProgress::default()),
            may_be_ahead: BTreeSet::new(),
            log_dir_failures: BTreeMap::new(),
        }
    }

    /// Sets the replica removals that this controller saw before it became the leader.
    #[must_use]
    pub(crate) fn with_departures(mut self, departures: ReplicaDepartures) -> Self {
        self.departures = departures;
        self
    }

    /// Adds what the previous controller sent to brokers, so that they are sent only what they lack.
    #[must_use]
    pub fn with_inherited_progress(mut self, mut before: InheritedProgress) -> Self {
        self.departures.extend(before.departures.take().unwrap_or_default());
        self.inherited_progress = Some(before);
        self
    }

    /// The replica removals that this controller has seen.
    pub(crate) fn departures_mut(&mut self) -> &mut ReplicaDepartures {
        &mut self.departures
    }

    /// Sets this controller's addresses, by the name of the listener. Brokers without migration settings, and their
    /// clients, find their controller there. Without an address for the inter-broker listener, those brokers find no
    /// controller.
    #[must_use]
    pub fn with_relay_endpoints(mut self, relay_endpoints: BTreeMap<String, ListenerEndpoint>) -> Self {
        self.relay_endpoints = relay_endpoints;
        self
    }

    /// ZooKeeper was claimed again, or for another leadership: with the next image every broker is sent everything.
    pub fn note_claim(&mut self, controller: ActingController) {
        self.controller = controller;
        for (_, state) in self.brokers.values_mut() {
            if !matches!(state, ReceiverState::Closing) {
                *state = ReceiverState::Pending { before: None };
            }
        }
    }

    /// Takes the brokers in `/brokers/ids`. One that has reported a failed log directory since the last call is sent
    /// everything with the next image, because only its answer shows which replicas are offline
    /// (`KafkaController.onBrokerLogDirFailure`).
    pub fn follow_log_dir_failures(&mut self, present: &BTreeMap<NodeId, BrokerPresence>) {
        for (id, broker) in present.iter().filter(|(_, broker)| broker.log_dir_failures > 0) {
            let reported = (broker.incarnation, broker.log_dir_failures);
            if self.log_dir_failures.insert(*id, reported) == Some(reported) {
                continue;
            }
            match self.brokers.get_mut(id) {
                Some((_, ReceiverState::Closing)) | None => {}
                Some((_, state)) => *state = ReceiverState::Pending { before: None },
            }
        }
    }

    /// The receivers that were sent something before, grouped by the image that was sent last. Usually it is the same
    /// for all.
    fn group_by_sent_image(&self, current_receivers: &BTreeMap<NodeId, RequestReceiver>) -> Vec<ReceiverGroup> {
        let mut groups: BTreeMap<(Offset, bool), ReceiverGroup> = BTreeMap::new();
        for receiver in current_receivers.values() {
            if let Some((known, ReceiverState::Sent(sent_image))) = self.brokers.get(&receiver.id)
                && known == receiver
            {
                let may_be_ahead = self.may_be_ahead.contains(&receiver.id);
                let group = groups.entry((sent_image.position().end_offset, may_be_ahead));
                let group = group.or_insert_with(|| ReceiverGroup {
                    sent_image: sent_image.clone(),
                    may_be_ahead,
                    brokers: BTreeSet::new(),
                });
                group.brokers.insert(receiver.id);
            }
        }
        groups.into_values().collect()
    }

    /// The first requests of a new active controller, which announce it. Brokers that already know topics get them
    /// before the rest is planned. Other brokers are not greeted, because they would then report to clients that there
    /// are no topics. Empty from the second call on.
    pub(crate) fn greet(&mut self, image: &MetadataImage) -> Vec<ChannelOrder> {
        self.departures.follow(image);
        let Some(mut inherited) = self.inherited_progress.take() else { return Vec::new() };
        let builder = RequestBuilder::new(self.controller, &self.listener, &self.relay_endpoints, image);
        let mut orders = Vec::new();
        for (id, receiver) in receivers(image, &self.listener) {
            let sent_image = inherited.brokers.remove(&id).filter(|(epoch, sent_image)| {
                Some(*epoch) == receiver.epoch && receivers(sent_image, &self.listener).get(&id) == Some(&receiver)
            });
            // Only the answer to a full request shows whether lost replicas work again.
            let has_lost_replicas = image.topics().tally().lost_replicas(id).next().is_some();
            let sent_image = if has_lost_replicas { None } else { sent_image.map(|(_, sent_image)| sent_image) };
            if sent_image.is_none() && !self.departures.was_served_by_predecessor(&receiver) {
                continue;
            }

            let accepted_offset = sent_image.as_ref().map(|sent_image| sent_image.position().end_offset);
            if accepted_offset.is_some() {
                self.may_be_ahead.insert(id);
            }
            orders.push(ChannelOrder::Greet(receiver.clone(), builder.greeting(&receiver), accepted_offset));
            let state = match sent_image {
                Some(sent_image) => ReceiverState::Sent(sent_image),
                None => ReceiverState::Greeted,
            };
            self.brokers.insert(id, (receiver, state));
        }
        orders
    }

    /// The orders after which every broker has the content of `image`. Empty if there is nothing to send.
    pub fn plan(&mut self, image: &MetadataImage) -> Vec<ChannelOrder> {
        let mut orders = self.greet(image);
        orders.extend(self.plan_rest(image));
        orders
    }

    /// Plans all orders but the greetings: incremental updates for the brokers whose state is known, and full updates
    /// for the others.
    fn plan_rest(&mut self, image: &MetadataImage) -> Vec<ChannelOrder> {
        let current_receivers = receivers(image, &self.listener);
        let groups = self.group_by_sent_image(&current_receivers);
        let incremental_ids: BTreeSet<NodeId> = groups.iter().flat_map(|group| group.brokers.iter().copied()).collect();
        let is_busy = |receiver| matches!(self.state_of(receiver), Some(ReceiverState::Busy(_)));
        let remaining =
            current_receivers.values().filter(|receiver| !incremental_ids.contains(&receiver.id) && !is_busy(receiver));
        let full_update_ids: BTreeSet<NodeId> = remaining.map(|receiver| receiver.id).collect();

        let mut orders = Vec::new();
        for (id, (_, state)) in self.brokers.iter_mut().filter(|(id, _)| !current_receivers.contains_key(id)) {
            *state = ReceiverState::Closing;
            orders.push(ChannelOrder::Close(*id));
        }
        let builder = RequestBuilder::new(self.controller, &self.listener, &self.relay_endpoints, image);

        for ReceiverGroup { sent_image, brokers, may_be_ahead } in groups {
            let of_group = || current_receivers.values().filter(|receiver| brokers.contains(&receiver.id));
            let came_or_went = if may_be_ahead { &self.departures.came_or_went } else { &BTreeSet::new() };
            let mut changes = build_incremental_update(&sent_image, image, &current_receivers, came_or_went);
            if may_be_ahead {
                let of_group = of_group().map(|receiver| (receiver.id, receiver)).collect();
                changes.merge_possibly_sent(self.departures.missed_by(&of_group, Some(&sent_image)));
            }
            orders.extend(builder.build_incremental_orders(changes, of_group()));
        }

        if !full_update_ids.is_empty() {
            let full_update = build_full_update(image, &full_update_ids);
            let full_update_receivers =
                || current_receivers.values().filter(|receiver| full_update_ids.contains(&receiver.id));
            // Only brokers without migration settings need explicit deletions. The others drop whatever a full request
            // does not list.
            let without_migration_settings =
                full_update_receivers().filter(|receiver| receiver.mode == ControllerMode::ZooKeeper);
            let without_migration_settings =
                without_migration_settings.map(|receiver| (receiver.id, receiver)).collect();
            let missed = self.departures.missed_by(&without_migration_settings, None);
            let full_update = full_update.without(&missed.replicas);
            let mut missed = builder.build_missed_requests(missed, &without_migration_settings);

            let is_greeted =
                |receiver: &RequestReceiver| matches!(self.state_of(receiver), Some(ReceiverState::Greeted));
            for mut order in builder.build_full_orders(full_update, is_greeted, full_update_receivers()) {
                if let ChannelOrder::Send(id, requests) = &mut order
                    && let Some(missed_requests) = missed.remove(id)
                {
                    requests.extend(missed_requests);
                }
                orders.push(order);
            }
        }

        self.note_planned(&orders, &current_receivers, image);
        orders
    }

    /// What this registration of a broker was sent; `None` if only an earlier registration of it is known.
    fn state_of(&self, receiver: &RequestReceiver) -> Option<&ReceiverState> {
        let (known, state) = self.brokers.get(&receiver.id)?;
        if known == receiver { Some(state) } else { None }
    }

    /// Records that `orders` are to bring `current_receivers` to `image`.
    fn note_planned(
        &mut self,
        orders: &[ChannelOrder],
        current_receivers: &BTreeMap<NodeId, RequestReceiver>,
        image: &MetadataImage,
    ) {
        for order in orders {
            if let ChannelOrder::Send(id, _) = order
                && let Some(receiver) = current_receivers.get(id)
            {
                let before = match self.brokers.remove(id) {
                    Some((_, ReceiverState::Sent(sent_image) | ReceiverState::Busy(sent_image))) => Some(sent_image),
                    _ => None,
                };
                self.brokers.insert(*id, (receiver.clone(), ReceiverState::Pending { before }));
            }
        }
        // Brokers that are still in state `Sent` needed no request, so they count as having `image`.
        for (id, (_, state)) in &mut self.brokers {
            if let ReceiverState::Sent(sent_image) = state {
                *sent_image = image.clone();
                self.may_be_ahead.remove(id);
            }
        }
        self.planned = image.clone();
    }

    /// Records that the last order for this broker was carried out.
    pub fn note_delivered(&mut self, id: NodeId) {
        match self.brokers.get_mut(&id) {
            Some((_, ReceiverState::Closing)) => drop(self.brokers.remove(&id)),
            Some((_, state)) => {
                *state = ReceiverState::Sent(self.planned.clone());
                self.may_be_ahead.remove(&id);
            }
            None => {}
        }
    }

    /// How much of the log each broker has answered, computed from the progress of its queue.
    pub(crate) fn answered_progress(
        &self,
        queue_progress: &BTreeMap<NodeId, QueueProgress>,
    ) -> impl Iterator<Item = (&RequestReceiver, QueueProgress)> {
        self.brokers.iter().filter_map(|(id, (receiver, state))| {
            let progress = queue_progress.get(id)?;
            let end = match state {
                // Its queue is empty, and no later change up to `sent_image` needed a request to it.
                ReceiverState::Sent(sent_image) if progress.is_fully_answered => sent_image.position().end_offset,
                ReceiverState::Sent(_) | ReceiverState::Busy(_) | ReceiverState::Pending { .. } => progress.end,
                ReceiverState::Greeted | ReceiverState::Closing => return None,
            };
            Some((receiver, QueueProgress { end, ..*progress }))
        })
    }

    /// For each broker that has refused no request: its epoch, and the offset (exclusive) up to which it has answered.
    pub fn accepted_offsets(
        &self,
        queue_progress: &BTreeMap<NodeId, QueueProgress>,
    ) -> BTreeMap<NodeId, (BrokerEpoch, Offset)> {
        let accepted = self.answered_progress(queue_progress).filter(|(_, progress)| !progress.has_refused);
        accepted.filter_map(|(receiver, progress)| Some((receiver.id, (receiver.epoch?, progress.end)))).collect()
    }

    /// Takes the result of [`Self::accepted_offsets`]. A deletion that a broker has taken is not sent again after its next restart.
    pub fn forget_taken_deletions(&mut self, taken: &BTreeMap<NodeId, (BrokerEpoch, Offset)>) {
        self.departures.confirm(|id| taken.get(&id).map(|(_, end)| *end));
    }

    /// Records that the last order for this broker was not carried out, because its queue is full. It is sent nothing
    /// until [`Self::resume`], and then all changes since.
    pub(crate) fn note_postponed(&mut self, id: NodeId) {
        if let Some((_, state)) = self.brokers.get_mut(&id)
            && let ReceiverState::Pending { before: Some(before) } = state
        {
            *state = ReceiverState::Busy(before.clone());
        }
    }

    /// With the next image, busy brokers are sent what they lack. Computing that costs more the longer they were busy,
    /// so don't call this for every change.
    pub fn resume(&mut self) {
        for (_, state) in self.brokers.values_mut() {
            if let ReceiverState::Busy(sent_image) = state {
                *state = ReceiverState::Sent(sent_image.clone());
            }
        }
    }

    /// Sends only the greetings. Returns whether there are brokers left that must be sent everything.
    ///
    /// # Errors
    /// Those of the channel. The next call of [`Self::propagate`] makes up for the failure.
    pub(crate) async fn send_greetings(&mut self, channel: &dyn BrokerChannel, image: &MetadataImage) -> Result<bool> {
        for order in self.greet(image) {
            self.carry_out(channel, order, image.position().end_offset, &mut PropagationReport::default()).await?;
        }
        let current_receivers = receivers(image, &self.listener);
        Ok(current_receivers.keys().any(|id| !matches!(self.brokers.get(id), Some((_, ReceiverState::Sent(_))))))
    }

    /// Sends every broker the content of `image`. Does not wait for brokers: the channel sends what is queued. Dropping
    /// the future loses nothing, because the next call makes up for it.
    ///
    /// # Errors
    /// The first error of the channel. The other brokers are served nevertheless, and the next call makes up for the
    /// failure.
    pub async fn propagate(&mut self, channel: &dyn BrokerChannel, image: &MetadataImage) -> Result<PropagationReport> {
        let mut report = PropagationReport::default();
        let mut first_error = None;
        let end = image.position().end_offset;
        for order in self.plan(image) {
            if let Err(error) = self.carry_out(channel, order, end, &mut report).await {
                first_error.get_or_insert(error);
            }
        }
        report.waiting = self.brokers.values().filter(|(_, state)| matches!(state, ReceiverState::Busy(_))).count();
        report.receivers = self.brokers.values().filter(|(_, state)| !matches!(state, ReceiverState::Closing)).count();
        match first_error {
            Some(error) => Err(error),
            None => Ok(report),
        }
    }

    /// This controller stops serving brokers: every queue is closed. A queue that the channel can't close now is closed
    /// when the channel stops.
    pub async fn end(self, channel: &dyn BrokerChannel) {
        for id in self.brokers.into_keys() {
            if let Err(error) = channel.close(id).await {
                tracing::debug!(broker = %id, %error, "a queue was not closed");
            }
        }
    }

    async fn carry_out(
        &mut self,
        channel: &dyn BrokerChannel,
        order: ChannelOrder,
        end: Offset,
        report: &mut PropagationReport,
    ) -> Result<()> {
        match order {
            ChannelOrder::Open(receiver) => {
                channel.open(&receiver, None).await?;
                report.full_updates += 1;
            }
            ChannelOrder::Greet(receiver, greeting, taken) => {
                let id = receiver.id;
                let greeted = async {
                    channel.open(&receiver, taken).await?;
                    channel.send(id, vec![greeting], taken.unwrap_or(Offset::ZERO)).await
                };
                if let Err(error) = greeted.await {
                    self.brokers.insert(id, (receiver, ReceiverState::Pending { before: None }));
                    return Err(error);
                }
                if taken.is_none() {
                    report.full_updates += 1;
                }
                report.requests += 1;
            }
            ChannelOrder::Send(id, requests) => {
                let count = requests.len();
                match channel.send(id, requests, end).await? {
                    EnqueueOutcome::Queued => {
                        report.requests += count;
                        self.note_delivered(id);
                    }
                    EnqueueOutcome::Full => self.note_postponed(id),
                }
            }
            ChannelOrder::Close(id) => {
                channel.close(id).await?;
                self.note_delivered(id);
            }
        }
        Ok(())
    }
}

/// Builds the requests.
struct RequestBuilder<'a> {
    controller: ActingController,
    listener: &'a str,
    image: &'a MetadataImage,
    live_brokers: Arc<[LiveBroker]>,
    /// `live_brokers` and this controller, for brokers that look for their controller among the brokers.
    with_controller: Arc<[LiveBroker]>,
}

impl<'a> RequestBuilder<'a> {
    fn new(
        controller: ActingController,
        listener: &'a str,
        relay_endpoints: &BTreeMap<String, ListenerEndpoint>,
        image: &'a MetadataImage,
    ) -> Self {
        let live_brokers: Arc<[_]> = live_brokers(image).collect();
        let with_controller = if relay_endpoints.is_empty() {
            Arc::clone(&live_brokers)
        } else {
            live_brokers_with_controller(controller.id, image, relay_endpoints)
        };
        Self { controller, listener, image, live_brokers, with_controller }
    }

    /// A small request that only announces the controller and the live brokers. The full metadata is 50 MB in a cluster
    /// with a million partitions, and a hundred brokers would wait for it in turn.
    fn greeting(&self, receiver: &RequestReceiver) -> BrokerRequest {
        self.build_update_metadata(self.stamp(receiver), RequestType::Incremental, Arc::new([]))
    }

    /// The orders that send these brokers the full metadata. A queue is opened for each, unless it got one when it was
    /// greeted.
    fn build_full_orders<'r>(
        &self,
        everything: FullUpdate,
        is_greeted: impl Fn(&RequestReceiver) -> bool,
        receivers: impl Iterator<Item = &'r RequestReceiver>,
    ) -> Vec<ChannelOrder> {
        let FullUpdate { topics, mut replicas } = everything;
        let mut orders = Vec::new();
        for receiver in receivers {
            let stamp = self.stamp(receiver);
            let update = self.build_update_metadata(stamp, RequestType::Full, Arc::clone(&topics));
            // A broker without replicas is sent an empty list, so that it drops its strays.
            let replicas = replicas.remove(&receiver.id).unwrap_or_default();
            // A new leader must know all partitions, or it drops a transaction's markers for the others.
            let requests = vec![update, self.build_leader_and_isr(stamp, RequestType::Full, replicas)];
            if !is_greeted(receiver) {
                orders.push(ChannelOrder::Open(receiver.clone()));
            }
            orders.push(ChannelOrder::Send(receiver.id, requests));
        }
        orders
    }

    fn build_incremental_orders<'r>(
        &self,
        changes: IncrementalUpdate,
        receivers: impl Iterator<Item = &'r RequestReceiver>,
    ) -> Vec<ChannelOrder> {
        let IncrementalUpdate { live_brokers_changed, deleted, mut stopped, mut replicas, changed } = changes;
        let deleted: Arc<[_]> = deleted.into();
        let changed: Arc<[_]> = changed.into();
        let mut orders = Vec::new();
        for receiver in receivers {
            let stamp = self.stamp(receiver);
            let mut requests = Vec::new();
            if live_brokers_changed || !deleted.is_empty() {
                requests.push(self.build_update_metadata(stamp, RequestType::Incremental, Arc::clone(&deleted)));
            }
            if let Some(topics) = stopped.remove(&receiver.id) {
                requests.push(BrokerRequest::StopReplica(StopReplicaRequest { stamp, topics }));
            }
            if let Some(topics) = replicas.remove(&receiver.id) {
                requests.push(self.build_leader_and_isr(stamp, RequestType::Incremental, topics));
            }
            if !changed.is_empty() {
                requests.push(self.build_update_metadata(stamp, RequestType::Incremental, Arc::clone(&changed)));
            }

            if !requests.is_empty() {
                orders.push(ChannelOrder::Send(receiver.id, requests));
            }
        }
        orders
    }

    fn build_missed_requests(
        &self,
        changes: IncrementalUpdate,
        receivers: &BTreeMap<NodeId, &RequestReceiver>,
    ) -> BTreeMap<NodeId, Vec<BrokerRequest>> {
        let mut by_broker = BTreeMap::new();
        for order in self.build_incremental_orders(changes, receivers.values().copied()) {
            if let ChannelOrder::Send(id, requests) = order {
                by_broker.insert(id, requests);
            }
        }
        by_broker
    }

    fn stamp(&self, receiver: &RequestReceiver) -> RequestStamp {
        RequestStamp { controller: self.controller, mode: receiver.mode, broker_epoch: receiver.epoch }
    }

    fn build_update_metadata(
        &self,
        stamp: RequestStamp,
        request_type: RequestType,
        topics: Arc<[TopicStates<UpdateMetadataPartition>]>,
    ) -> BrokerRequest {
        let live_brokers = match stamp.mode {
            ControllerMode::KRaft => Arc::clone(&self.live_brokers),
            ControllerMode::ZooKeeper => Arc::clone(&self.with_controller),
        };
        BrokerRequest::UpdateMetadata(UpdateMetadataRequest { stamp, request_type, topics, live_brokers })
    }

    fn build_leader_and_isr(
        &self,
        stamp: RequestStamp,
        request_type: RequestType,
        topics: Vec<TopicStates<LeaderAndIsrPartition>>,
    ) -> BrokerRequest {
        let live_leaders = live_leaders(self.image, self.listener, &topics);
        BrokerRequest::LeaderAndIsr(LeaderAndIsrRequest { stamp, request_type, topics, live_leaders })
    }
}
