//! Takes each step in both clusters, and compares them afterwards.
//!
//! Two clusters never place replicas alike. So leaders and ISRs are compared only for *assigned* topics, which were
//! created with their replicas, and the messages of the others only until a fault has destroyed some.

use std::collections::BTreeSet;
use std::time::Duration;

use cluster::{ClusterFixture as _, REACTION_MAX, ScenarioRun, holds_within};
use diagnostics::Failure;
use futures::future::{join, try_join};
use kafka_protocol::ResponseError;
use testbed::kafka::{PartitionMetadata, check_codes};
use tokio::time::{Instant, sleep};
use zk_session::ZkOp;

use super::access::{IdleLogin, THROTTLED_CLIENT, THROTTLED_TOPICS, denial_of_a_host, exceed_quota, find_granted};
use super::announced_differences::{DifferenceContext, explain};
use super::answers::{AnswerPair, RequestEffect};
use super::broker_view::quotas_in_effect;
use super::clients::{SurveyScope, TwinClients};
use super::difference::AnswerDifference;
use super::generate::broker_configs_changed_by;
use super::history::{BROKERS, BrokerFault, HistoryStep, TwinIncident, TwinStage};
use super::raw_answers::{RAW_CLIENT, RawProbe};
use super::report::EventTally;
use super::request::{ClientLibrary, PASSWORD, RequestUser, TwinRequest};
use super::settings::TwinSettings;
use super::side::TwinCluster;

/// How long the answers may differ, because one cluster is slower.
const AGREE_WITHIN: Duration = Duration::from_secs(20);
const ASK_AGAIN_AFTER: Duration = Duration::from_millis(300);

/// The messages of incidents are numbered from here on, above those of requests.
const FIRST_OWN_MESSAGE: u64 = 1_000_000;

/// Why a history ends early.
pub(super) enum StopCause {
    Differences(Vec<AnswerDifference>),
    Failure(Failure),
}

impl From<Failure> for StopCause {
    fn from(failure: Failure) -> Self {
        Self::Failure(failure)
    }
}

pub(super) struct ClusterPair<'a> {
    reference: TwinCluster<'a>,
    migrated: TwinCluster<'a>,
    tally: &'a mut EventTally,
    is_secured: bool,
    assigned: BTreeSet<String>,
    /// The reference's partitions after the last step.
    partitions: Vec<PartitionMetadata>,
    /// Subjects that an explained difference has changed in only one cluster. They are left alone from then on.
    diverged: BTreeSet<String>,
    /// The brokers' configs that such a difference may have changed, which topics inherit.
    diverged_configs: BTreeSet<String>,
    next_own_message: u64,
    limits_sessions: bool,
    has_builder: bool,
    /// At our controller.
    idle_login: Option<IdleLogin>,
    has_exceeded_quota: bool,
    creates_topics: bool,
    /// The stage of each comparison of raw answers so far.
    raw_rounds: Vec<TwinStage>,
}

impl<'a> ClusterPair<'a> {
    /// Starts both clusters, and gives them users and the topic for offsets.
    pub(super) async fn start(
        [reference, migrated]: &'a [ScenarioRun; 2],
        settings: &TwinSettings,
        clients: &'a TwinClients,
        tally: &'a mut EventTally,
    ) -> Result<Self, StopCause> {
        let (reference, migrated) =
            try_join(TwinCluster::start(reference, settings, clients), TwinCluster::start(migrated, settings, clients))
                .await?;
        let mut pair = Self {
            reference,
            migrated,
            tally,
            is_secured: settings.is_secured,
            assigned: BTreeSet::new(),
            partitions: Vec::new(),
            diverged: BTreeSet::new(),
            diverged_configs: BTreeSet::new(),
            next_own_message: FIRST_OWN_MESSAGE,
            limits_sessions: settings.is_secured && settings.limits_sessions,
            has_builder: settings.has_builder,
            idle_login: None,
            has_exceeded_quota: false,
            creates_topics: settings.creates_topics(),
            raw_rounds: Vec::new(),
        };
        let way = if settings.uses_migration_settings { "with migration settings" } else { "with one restart" };
        pair.tally.add("histories", way, 1);
        for request in first_requests(settings.is_secured) {
            try_join(pair.reference.require(&request), pair.migrated.require(&request)).await?;
        }
        if settings.is_secured && settings.denies_a_host {
            for side in [&pair.reference, &pair.migrated] {
                let response = side.cluster.client.ask(0, &denial_of_a_host(), 1).await?;
                check_codes(response.results.iter().map(|result| result.error_code))?;
            }
        }
        pair.compare().await.map(|()| pair)
    }

    pub(super) async fn take_step(&mut self, number: usize, step: &HistoryStep) -> Result<(), StopCause> {
        self.note(format_args!("step {number} at {:?}: {step:?}", self.migrated.stage));
        if matches!(
            step,
            HistoryStep::Begin(..) | HistoryStep::Incident(_) | HistoryStep::Trial | HistoryStep::RollBack { .. }
        ) {
            self.heal().await?;
        }
        let (group, kind) = step.kind();
        if !self.applies(step) {
            self.note("skipped");
            self.tally.add("skipped", kind, 1);
            return Ok(());
        }
        self.tally.add(group, kind, 1);
        match step {
            HistoryStep::Request(client, user, request) => {
                self.send(*client, *user, request).await?;
                match self.compare().await {
                    Err(StopCause::Differences(differences)) => self.check_differences(differences, Some(request))?,
                    other => return other,
                }
                self.give_up(request);
            }
            HistoryStep::OldTool(request) => self.write_as_old_tool(request).await?,
            HistoryStep::Begin(broker, fault) => self.begin_fault(*broker, *fault).await?,
            HistoryStep::Heal => return self.heal().await,
            HistoryStep::Incident(incident) => self.cause_incident(*incident).await?,
            HistoryStep::Advance => self.advance().await?,
            HistoryStep::Trial => self.migrated.cluster.migrate("--trial 2").await?,
            HistoryStep::RollBack { without_controller } => {
                self.migrated.roll_back(*without_controller).await?;
                self.elect_preferred_leaders().await?;
            }
        }
        self.compare().await
    }

    /// Once at each stage, when no broker has a fault.
    pub(super) async fn compare_raw_answers(&mut self) -> Result<(), StopCause> {
        let stage = self.migrated.stage;
        if self.reference.fault.is_some() || self.raw_rounds.last() == Some(&stage) {
            return Ok(());
        }
        self.raw_rounds.push(stage);
        self.note("raw answers are compared");
        for id in 0..BROKERS {
            let probe = RawProbe::new(self.raw_rounds.len(), id);
            self.diverged.extend(probe.topics().map(|name| format!("topic {name}")));
            let (reference, migrated) = try_join(
                probe.send(&self.reference.cluster.client, self.creates_topics),
                probe.send(&self.migrated.cluster.client, self.creates_topics),
            )
            .await?;
            self.tally.add("compared", "raw answers", reference.len() as u64);
            self.check_differences(AnswerDifference::all_between(RAW_CLIENT, [&reference, &migrated]), None)?;
        }
        // The next step must not meet a deletion that is still under way.
        self.compare().await
    }

    fn note(&self, what: impl std::fmt::Display) {
        for side in [&self.reference, &self.migrated] {
            side.cluster.run.step(&what);
        }
    }

    fn has_topic(&self, name: &str) -> bool {
        self.partitions.iter().any(|partition| partition.topic == name)
    }

    fn assigned_partitions(&self) -> Vec<PartitionMetadata> {
        self.partitions.iter().filter(|partition| self.assigned.contains(&partition.topic)).cloned().collect()
    }

    /// Whether a step can be taken now, and must have the same result in both clusters.
    fn applies(&self, step: &HistoryStep) -> bool {
        let stage = self.migrated.stage;
        let has_fault = self.reference.fault.is_some();
        match step {
            HistoryStep::Request(_, _, request) | HistoryStep::OldTool(request)
                if self.diverged.contains(&request.subject()) =>
            {
                false
            }
            HistoryStep::Request(_, _, TwinRequest::AlterConfig { resource: "BROKER", name, .. }) => {
                name.parse().map_or(true, |id| self.reference.present_brokers().contains(&id))
            }
            HistoryStep::Request(_, _, request)
                if has_fault && request.transactional_id().is_some() && !self.has_topic("__transaction_state") =>
            {
                false
            }
            HistoryStep::Request(_, _, request) => {
                match request.topic().filter(|topic| !self.assigned.contains(*topic)) {
                    Some(topic) if request.depends_on_placement() => !self.has_topic(topic),
                    Some(topic) if request.uses_messages() => {
                        !(has_fault || self.reference.has_lost_replicas && self.has_topic(topic))
                    }
                    _ => true,
                }
            }
            HistoryStep::OldTool(request) => {
                let exists = request.topic().is_some_and(|topic| self.assigned.contains(topic));
                // With migration settings no broker writes topics or configs, so nothing looks for them in ZooKeeper.
                let is_unwatched = self.migrated.uses_migration_settings
                    && stage >= TwinStage::TAKEN_OVER
                    && matches!(request, TwinRequest::CreateTopic { .. } | TwinRequest::AlterConfig { .. });
                !is_unwatched
                    && stage < TwinStage::Finalized
                    && !has_fault
                    && exists != matches!(request, TwinRequest::CreateTopic { .. })
            }
            HistoryStep::Incident(TwinIncident::ForcedElection) => stage <= TwinStage::FIRST_RESTART,
            HistoryStep::Incident(TwinIncident::ExpiredSessions) => stage < TwinStage::DualWrite(BROKERS),
            HistoryStep::Incident(TwinIncident::ControllersCutOff(_)) => matches!(stage, TwinStage::DualWrite(_)),
            HistoryStep::Heal => has_fault,
            HistoryStep::Trial => stage == TwinStage::Prepared && !self.migrated.uses_migration_settings,
            HistoryStep::RollBack { .. } => matches!(stage, TwinStage::DualWrite(_)),
            HistoryStep::Begin(..) | HistoryStep::Incident(_) | HistoryStep::Advance => true,
        }
    }

    async fn send(&mut self, client: ClientLibrary, user: RequestUser, request: &TwinRequest) -> Result<(), StopCause> {
        let sides = [&self.reference, &self.migrated];
        let send =
            async |side: usize| Ok::<_, Failure>(request.normalize(sides[side].send(client, user, request).await?));
        let mut answers = AnswerPair::new(try_join(send(0), send(1)).await?.into());
        while let Some(side) = answers.side_to_repeat(request) {
            answers.note_repetition(side, send(side).await?);
        }
        self.note(format_args!("{answers:?}"));
        self.tally.add("answers", answers.reference_code(), 1);
        let has_fault = self.reference.fault.is_some();
        let is_ours = self.migrated.stage >= TwinStage::TAKEN_OVER;
        self.check_differences(
            answers.differences(&format!("{client:?}"), request, has_fault, is_ours),
            Some(request),
        )?;
        match answers.effect(request) {
            // Kafka's controller never tells a broker that comes back without a restart of a deletion that it has
            // missed.
            RequestEffect::InBoth
                if matches!(request, TwinRequest::DeleteTopic { .. }) && self.reference.has_unreachable_broker() =>
            {
                self.give_up(request);
            }
            RequestEffect::InBoth => self.note_success(request),
            RequestEffect::InNeither => {}
            RequestEffect::Unequal => self.give_up(request),
        }
        if answers.had_transient_error()
            && let Some(id) = request.transactional_id()
        {
            self.diverged.insert(format!("transaction {id}"));
        }
        Ok(())
    }

    /// Leaves the subject of a request alone from now on.
    fn give_up(&mut self, request: &TwinRequest) {
        self.tally.add("compared", "subjects given up", 1);
        self.diverged.insert(request.subject());
        self.diverged_configs.extend(broker_configs_changed_by(request).into_iter().map(str::to_owned));
        self.assigned.remove(request.topic().unwrap_or_default());
    }

    fn note_success(&mut self, request: &TwinRequest) {
        match request {
            TwinRequest::CreateTopic { topic, assignment, validate_only: false, .. } if !assignment.is_empty() => {
                self.assigned.insert(topic.clone());
            }
            TwinRequest::AddPartitions { topic, assignment, .. } if assignment.is_empty() => {
                self.assigned.remove(topic);
            }
            _ => {}
        }
    }

    /// Counts the differences that are explained, and stops if there are others.
    fn check_differences(
        &mut self,
        differences: Vec<AnswerDifference>,
        request: Option<&TwinRequest>,
    ) -> Result<(), StopCause> {
        let (explained, unexplained) = self.sort_out(differences, request);
        for name in explained {
            self.tally.add("explained differences", name, 1);
        }
        if unexplained.is_empty() { Ok(()) } else { Err(StopCause::Differences(unexplained)) }
    }

    /// The names of the explanations that apply, and the differences that have none.
    fn sort_out(
        &self,
        mut differences: Vec<AnswerDifference>,
        request: Option<&TwinRequest>,
    ) -> (BTreeSet<&'static str>, Vec<AnswerDifference>) {
        let fault = self.reference.fault.as_ref().map(|fault| fault.kind);
        let circumstances = DifferenceContext {
            stage: self.migrated.stage,
            fault,
            request,
            partitions: &self.partitions,
            has_builder: self.has_builder,
            has_broker_without_agent: self.migrated.has_broker_without_agent(),
            uses_migration_settings: self.migrated.uses_migration_settings,
            from: self.reference.cluster.run.from,
        };
        let mut names = BTreeSet::new();
        differences.retain(|difference| {
            !self.diverged.contains(difference.subject()) && !difference.is_inherited_from(&self.diverged_configs)
        });
        // In ZooKeeper mode a broker ignores the request to give up a partition on its failed disk, so it goes on listing
        // what it coordinated there. Which cluster that hits depends on where the internal topics were placed.
        differences.retain(|difference| !(fault == Some(BrokerFault::FailedDisk) && difference.is_repeated_listing()));
        differences.retain(|difference| explain(difference, &circumstances).map(|name| names.insert(name)).is_none());
        (names, differences)
    }

    /// Our controllers must name a request that they don't carry out. The operator then sends it through a broker.
    async fn write_as_old_tool(&mut self, request: &TwinRequest) -> Result<(), StopCause> {
        let (_, ignored) =
            try_join(self.reference.write_as_old_tool(request), self.migrated.write_as_old_tool(request)).await?;
        self.note_success(request);
        if self.migrated.stage < TwinStage::TAKEN_OVER {
            return Ok(());
        }
        let Some(znode) = ignored else { return Ok(()) };
        let cluster = &self.migrated.cluster;
        let is_named = async || cluster.read_status().await["ignored_requests"].to_string().contains(&znode);
        let result = if holds_within(REACTION_MAX, is_named).await { "named by status" } else { "not named by status" };
        cluster.zookeeper.write(vec![ZkOp::delete(znode, None)]).await?;
        self.migrated.send(ClientLibrary::Java, RequestUser::Anonymous, request).await?;
        let difference = AnswerDifference::between("an old tool", "ZooKeeper: request", ["carried out", result]);
        self.check_differences(difference.into_iter().collect(), Some(request))
    }

    async fn begin_fault(&mut self, broker: i32, fault: BrokerFault) -> Result<(), Failure> {
        let fault = match fault {
            BrokerFault::CutOffFromZooKeeper | BrokerFault::CutOffOneWay
                if !self.migrated.lives_by_zookeeper(broker) =>
            {
                BrokerFault::Paused
            }
            // Kafka ends a broker with migration settings when one of its disks fails.
            BrokerFault::FailedDisk if self.migrated.has_migration_settings(broker) => BrokerFault::Killed,
            other => other,
        };
        let assigned = self.assigned_partitions();
        let reference = &mut self.reference;
        let migrated = &mut self.migrated;
        try_join(reference.begin_fault(broker, fault, &assigned), migrated.begin_fault(broker, fault, &assigned))
            .await
            .map(drop)
    }

    async fn heal(&mut self) -> Result<(), StopCause> {
        if self.reference.fault.is_none() {
            return Ok(());
        }
        self.note("the fault is healed");
        try_join(self.reference.heal(), self.migrated.heal()).await?;
        self.compare().await
    }

    async fn cause_incident(&mut self, incident: TwinIncident) -> Result<(), StopCause> {
        let stage = self.migrated.stage;
        let assigned = self.assigned_partitions();
        match incident {
            TwinIncident::PowerCut(broker) | TwinIncident::UnseenPowerCut(broker) => {
                let synced =
                    (self.reference.note_synced(broker, &assigned)?, self.migrated.note_synced(broker, &assigned)?);
                self.write_to(&assigned).await?;
                let is_unseen = incident == TwinIncident::UnseenPowerCut(broker);
                let reference = self.reference.cut_power(broker, &assigned, synced.0, is_unseen);
                try_join(reference, self.migrated.cut_power(broker, &assigned, synced.1, is_unseen)).await?;
            }
            TwinIncident::NewController => {
                let deleted = try_join(self.reference.replace_controller(), self.migrated.replace_controller()).await?;
                let answers =
                    <[bool; 2]>::from(deleted).map(|is_deleted| if is_deleted { "deleted" } else { "refused" });
                let mut differences = Vec::new();
                if stage < TwinStage::Finalized {
                    differences.extend(AnswerDifference::between(
                        "the operator",
                        "ZooKeeper: delete /controller",
                        answers,
                    ));
                }
                self.check_differences(differences, None)?;
            }
            TwinIncident::ForcedElection => {
                try_join(self.reference.force_election(), self.migrated.force_election()).await?;
                if stage >= TwinStage::TAKEN_OVER {
                    // The new controller takes a broker in KRaft mode for dead, so two replicas must be left.
                    self.write_to(
                        &assigned.into_iter().filter(|partition| partition.replicas.len() == 3).collect::<Vec<_>>(),
                    )
                    .await?;
                    self.migrated.restart_controller(&["--overrule-zk-governed"]).await?;
                    self.elect_preferred_leaders().await?;
                }
            }
            TwinIncident::ExpiredSessions => {
                let first = (0..BROKERS).find(|id| !stage.runs_in_kraft_mode(*id)).unwrap_or(BROKERS);
                try_join(self.reference.expire_sessions(first), self.migrated.expire_sessions(first)).await?;
                self.elect_preferred_leaders().await?;
            }
            TwinIncident::ControllersCutOff(broker) => {
                let reference = self.reference.restart_while_controllers_are_cut_off(broker);
                try_join(reference, self.migrated.restart_while_controllers_are_cut_off(broker)).await?;
            }
        }
        Ok(())
    }

    /// Writes a message to each of these partitions.
    async fn write_to(&mut self, partitions: &[PartitionMetadata]) -> Result<(), StopCause> {
        for PartitionMetadata { topic, partition, .. } in partitions {
            self.next_own_message += 1;
            let topic = topic.clone();
            let partition = *partition;
            let messages = vec![self.next_own_message];
            let request = TwinRequest::Produce { topic, partition, messages, transactional_id: None, abort: false };
            self.send(ClientLibrary::Java, RequestUser::Anonymous, &request).await?;
        }
        Ok(())
    }

    /// Follows the advice before the finalization in both clusters, if the brokers don't have the same `min.insync.replicas`.
    async fn make_brokers_agree(&mut self) -> Result<(), StopCause> {
        let dry_run = self.migrated.cluster.ask_about_finalization().await;
        if !dry_run.has_failed_with("BROKERS_DISAGREE") {
            return Ok(());
        }
        self.heal().await?;
        self.tally.add("operator", "settings made equal", 1);
        for id in 0..BROKERS {
            let name = id.to_string();
            let key = "min.insync.replicas";
            let request = TwinRequest::AlterConfig { resource: "BROKER", name, operation: "DELETE", key, value: None };
            self.reference.require(&request).await?;
            self.migrated.require(&request).await?;
        }
        self.compare().await
    }

    async fn advance(&mut self) -> Result<(), StopCause> {
        if self.migrated.stage == TwinStage::DualWrite(BROKERS) {
            self.make_brokers_agree().await?;
        }
        if !self.migrated.advance().await? {
            self.tally.add("operator", "refusals during a fault", 1);
            self.heal().await?;
            self.migrated.advance().await?;
        }
        let moved = match self.migrated.stage {
            TwinStage::DualWrite(moved) if moved > 0 || self.migrated.uses_migration_settings => moved,
            _ => return Ok(()),
        };
        if self.reference.fault.is_none() {
            return self.elect_preferred_leaders().await;
        }
        // Not every preferred leader can be elected, so only the same restart leads to the same leaders.
        self.reference.broker(moved - 1).stop().await?;
        Ok(self.reference.start_broker(moved - 1).await?)
    }

    /// Gives both clusters the same leaders again, after something that has moved them in only one, or by chance.
    async fn elect_preferred_leaders(&mut self) -> Result<(), StopCause> {
        for (side, partitions) in [&self.reference, &self.migrated].into_iter().zip(self.settle().await?) {
            for moved in partitions.into_iter().filter(|partition| {
                self.assigned.contains(&partition.topic) && partition.leader.as_ref() != partition.replicas.first()
            }) {
                side.require(&TwinRequest::ElectLeader {
                    topic: moved.topic,
                    partition: moved.partition,
                    unclean: false,
                })
                .await?;
            }
        }
        Ok(())
    }

    async fn settle(&self) -> Result<[Vec<PartitionMetadata>; 2], StopCause> {
        match join(self.reference.settle(&self.diverged), self.migrated.settle(&self.diverged)).await {
            (Ok(reference), Ok(migrated)) => Ok([reference, migrated]),
            (Err(reason), _) => {
                Err(Failure::failed("the cluster on ZooKeeper does not come to rest").because(&reason).into())
            }
            (_, Err(reason)) => Err(StopCause::Differences(
                AnswerDifference::between("the twin", "cluster: state", ["at rest", &reason.to_string()])
                    .into_iter()
                    .collect(),
            )),
        }
    }

    /// Asks both clusters everything, until they agree.
    async fn compare(&mut self) -> Result<(), StopCause> {
        self.migrated.restore_agents().await?;
        let mut deadline = None;
        loop {
            [self.partitions, _] = self.settle().await?;
            // Decided before the questions, because on a busy machine one round of them can use up all of the time.
            let is_last_round = Instant::now() > *deadline.get_or_insert_with(|| Instant::now() + AGREE_WITHIN);
            // One is asked at the listener for clients, the other at the listener between brokers.
            let user = if self.is_secured { RequestUser::Admin } else { RequestUser::Anonymous };
            let (java, librdkafka) = try_join(
                self.survey(ClientLibrary::Java, user),
                self.survey(ClientLibrary::Librdkafka, RequestUser::Anonymous),
            )
            .await?;
            let (granted, beyond_brokers) = self.compare_access().await;
            let differences =
                [java.1, librdkafka.1, beyond_brokers, self.compare_quotas_in_effect(), self.verify().await?].concat();
            if self.sort_out(differences.clone(), None).1.is_empty() || is_last_round {
                self.tally.add("compared", "answers", java.0 + librdkafka.0);
                self.tally.add("compared", "requests granted by a controller", granted);
                let existing: BTreeSet<_> = self.partitions.iter().map(|partition| &partition.topic).collect();
                self.assigned.retain(|topic| existing.contains(topic));
                self.check_differences(differences, None)?;
                self.check_expiry().await?;
                return self.compare_quota().await;
            }
            sleep(ASK_AGAIN_AFTER).await;
        }
    }

    /// A broker closes the connection at the first request after the end of a session, so the controller must too.
    async fn check_expiry(&mut self) -> Result<(), StopCause> {
        if let Some(mut login) = self.idle_login.take_if(|login| login.is_overdue()) {
            self.tally.add("compared", "expired logins", 1);
            let answer = if login.is_answered().await { "granted" } else { "refused" };
            let difference = AnswerDifference::between(
                "a client of the controller",
                "access: an expired login",
                ["refused", answer],
            );
            self.check_differences(difference.into_iter().collect(), None)?;
        }
        let is_due = self.limits_sessions && self.idle_login.is_none();
        if is_due && let Some(controller) = self.migrated.listeners_of_controller() {
            self.idle_login = IdleLogin::open(&controller).await;
        }
        Ok(())
    }

    /// Once in a history, because a controller remembers how much of a quota is used.
    async fn compare_quota(&mut self) -> Result<(), StopCause> {
        let is_comparable = self.reference.fault.is_none() && !self.diverged.contains("quota");
        let is_due = is_comparable && !self.has_exceeded_quota && self.migrated.stage >= TwinStage::TAKEN_OVER;
        if !is_due {
            return Ok(());
        }
        let Some(controller) = self.migrated.listeners_of_controller() else { return Ok(()) };
        self.has_exceeded_quota = true;
        self.diverged.extend(THROTTLED_TOPICS.map(|name| format!("topic {name}")));
        let mut reference = None;
        for id in 0..BROKERS {
            if reference.is_none() {
                reference = exceed_quota(&self.reference.listeners_of_broker(id)).await;
            }
        }
        if !reference.as_ref().is_some_and(|codes| codes.contains(&ResponseError::ThrottlingQuotaExceeded.code())) {
            return Err(Failure::failed(format!("the reference has not applied the quota: {reference:?}")).into());
        }
        let answers = [reference, exceed_quota(&controller).await].map(|codes| format!("{codes:?}"));
        self.tally.add("error codes above the quota", &answers[0], 1);
        let difference = AnswerDifference::between(
            "a client of the controller",
            "access: above the quota",
            [&answers[0], &answers[1]],
        );
        self.check_differences(difference.into_iter().collect(), None)
    }

    /// Returns the number of requests that our controller grants, and those of them that the reference's brokers
    /// refuse.
    async fn compare_access(&self) -> (u64, Vec<AnswerDifference>) {
        let has_same_rights = ["acl", "user alice", "user bob"].iter().all(|subject| !self.diverged.contains(*subject));
        if !has_same_rights {
            return (0, Vec::new());
        }
        let Some(controller) = self.migrated.listeners_of_controller() else {
            return (0, Vec::new());
        };
        let mut beyond_brokers = find_granted(&controller).await;
        let granted = beyond_brokers.len() as u64;
        // Only the broker that is the controller grants some of them.
        for id in self.reference.present_brokers() {
            if !beyond_brokers.is_empty() {
                beyond_brokers = &beyond_brokers - &find_granted(&self.reference.listeners_of_broker(id)).await;
            }
        }
        let difference = |request: &String| {
            AnswerDifference::between(
                "a client of the controller",
                &format!("access: {request}"),
                ["refused", "granted"],
            )
        };
        (granted, beyond_brokers.iter().filter_map(difference).collect())
    }

    /// A broker in ZooKeeper mode answers clients from ZooKeeper, so only its log shows whether a quota has reached it.
    fn compare_quotas_in_effect(&self) -> Vec<AnswerDifference> {
        let brokers = self.reference.present_brokers().into_iter();
        let differences = brokers.filter(|id| !self.migrated.stage.runs_in_kraft_mode(*id)).flat_map(|id| {
            let [reference, migrated] = [&self.reference, &self.migrated]
                .map(|side| quotas_in_effect(&side.cluster.brokers[id.cast_unsigned() as usize].log()));
            AnswerDifference::all_between(&format!("the log of broker {id}"), [&reference, &migrated])
        });
        differences.collect()
    }

    /// During dual-write ZooKeeper must have what the log has, or a rollback would lose it.
    async fn verify(&self) -> Result<Vec<AnswerDifference>, Failure> {
        if !matches!(self.migrated.stage, TwinStage::DualWrite(_)) {
            return Ok(Vec::new());
        }
        let verify = self.migrated.cluster.attempt("tool verify").await?;
        let result = if verify.succeeded() { "complete".to_owned() } else { verify.to_string() };
        Ok(AnswerDifference::between("`tool verify`", "ZooKeeper: content", ["complete", &result])
            .into_iter()
            .collect())
    }

    /// Returns the number of the reference's answers, and the differences.
    async fn survey(&self, client: ClientLibrary, user: RequestUser) -> Result<(u64, Vec<AnswerDifference>), Failure> {
        let are_all_readable = self.reference.fault.is_none() && !self.reference.has_lost_replicas;
        let topics = self.partitions.iter().map(|partition| &partition.topic).filter(|topic| !topic.starts_with("__"));
        let readable = topics.filter(|topic| are_all_readable || self.assigned.contains(*topic)).cloned().collect();
        let survey =
            SurveyScope { assigned: self.assigned.clone(), readable, brokers: self.reference.present_brokers() };
        let ask =
            async |side: &TwinCluster<'_>| side.clients.survey(client, &side.bootstrap(user), user, &survey).await;
        let (reference, migrated) = try_join(ask(&self.reference), ask(&self.migrated)).await?;
        let mut differences = AnswerDifference::all_between(&format!("{client:?}"), [&reference, &migrated]);
        // A topic shows what it inherits from the broker that happens to answer.
        let is_inherited = |answer: &String| answer.ends_with(" from DYNAMIC_BROKER_CONFIG");
        differences.retain(|difference| {
            difference.subject() == "brokers"
                || !(is_inherited(&difference.reference) || is_inherited(&difference.migrated))
        });
        Ok((reference.len() as u64, differences))
    }
}

/// What both clusters get before a history begins.
fn first_requests(is_secured: bool) -> Vec<TwinRequest> {
    // It makes the brokers create the topic for offsets, which they can't do while one of them is down.
    let mut requests = vec![
        TwinRequest::creation("first", vec![vec![0, 1, 2]]),
        TwinRequest::AlterOffset { group: "first", topic: "first".to_owned(), partition: 0, offset: Some(0) },
        TwinRequest::AlterQuota {
            entity: "client-id",
            name: Some(THROTTLED_CLIENT),
            key: "controller_mutation_rate",
            value: Some("0.01"),
        },
    ];
    if is_secured {
        let password = |user| TwinRequest::AlterPassword {
            user,
            mechanism: "SCRAM_SHA_256",
            iterations: 4096,
            password: Some(PASSWORD),
        };
        requests.extend(["admin", "alice", "bob"].map(password));
        let everything = [("TOPIC", "*"), ("GROUP", "*"), ("TRANSACTIONAL_ID", "*")];
        requests.extend(everything.map(|(resource, name)| TwinRequest::AlterAcl {
            remove: false,
            resource,
            name: name.to_owned(),
            pattern: "LITERAL",
            principal: "User:alice",
            operation: "ALL",
            permission: "ALLOW",
        }));
    }
    requests
}
