//! Requests of clients that brokers forward: topics, configs, quotas, credentials, access control, tokens, features.

mod acls;
mod configs;
mod describe;
mod mutations;
mod partitions;
mod quotas;
mod scram;
mod tokens;
mod topics;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use decisions::authorize::{AclAction, AclAuthorizer, Operation};
use decisions::create_topics::TopicDefaults;
use decisions::elections::ClusterFitness;
use decisions::features::UpgradeType;
use decisions::named_users::NamedUsers;
use decisions::review::DecisionReview;
use decisions::tokens::{EXPIRY_CHECK_DEFAULT, TokenSettings, sweep};
use decisions::{ControllerResult, features};
use kafka_common::{ApiError, KafkaError};
use kafka_config::OldestRelease;
use kafka_config::address_limits::AddressLimits;
use kafka_protocol::messages::{UpdateFeaturesRequest, UpdateFeaturesResponse, update_features_response};
use kafka_protocol::protocol::StrBytes;
use kafka_wire::convert::text;
use kafka_wire::server::RequestCaller;
use metadata_core::foreign_text::{SECURITY_LOG, excerpt};
use metadata_core::id::NodeId;
use metadata_core::image::MetadataImage;
use metadata_core::log::MetadataLog;
use metadata_core::metadata_version::MetadataVersionRange;
use metadata_core::record::MetadataRecord;
use metadata_core::uuid::Uuid;
use migration::MigrationHandle;
use migration::gate::WriteClass;

use self::mutations::MutationBuckets;
use super::now;
use super::partitions::{UncleanElections, live_zk_mode_brokers};
use crate::channel::DeliveryMonitor;
use crate::write::{CommittedWrite, MetadataWriter, WriteRequest};

/// How long a response waits for brokers in ZooKeeper mode to learn of its change. It usually takes milliseconds.
const DELIVERY_WAIT_MAX: Duration = Duration::from_secs(1);

/// The log target of the changes that clients were allowed to make. Unlike [`SECURITY_LOG`] its rate is not limited,
/// because auditors rely on every line.
const AUTHORIZER_LOG: &str = "authorizer";

/// How clients' requests are answered: the settings of a Kafka controller.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AdminOptions {
    /// Authorization by the access control entries in the log: `authorizer.class.name`. `None` allows everything.
    pub authorizer: Option<AclAuthorizer>,
    /// The users that are served if the brokers have an authorizer or a principal builder that is not Kafka's. This
    /// takes precedence over `authorizer`.
    pub named_users: NamedUsers,
    /// The settings for delegation tokens; `None` disables them.
    pub tokens: Option<TokenSettings>,
    /// Defaults for topics that are created without these values.
    pub topics: TopicDefaults,
    /// The ids of all controllers, which have configs as brokers do.
    pub controllers: BTreeSet<NodeId>,
    /// Whether topics may be deleted: `delete.topic.enable`.
    pub delete_topics: bool,
    /// How often the preferred leader is restored where it could lead but does not
    /// (`leader.imbalance.check.interval.seconds`); `None` for never (`auto.leader.rebalance.enable`).
    pub leader_balance_every: Option<Duration>,
    /// During the migration, a broker gets its preferred partitions back only if it has lost more than this percentage
    /// of them: `leader.imbalance.per.broker.percentage`.
    pub leader_imbalance_percent: i32,
    /// For how long a client can accumulate unused quota (`controller_mutation_rate`) and spend it at once:
    /// `controller.quota.window.num` times `controller.quota.window.size.seconds`.
    pub mutation_burst: Duration,
    /// When a replica that is not in sync may lead.
    pub unclean_elections: UncleanElections,
    /// The per-address connection limits in the brokers' files. A host that they ban can't be a client here either.
    pub brokers_address_limits: AddressLimits,
}

impl Default for AdminOptions {
    /// Kafka's defaults: no authorizer, no tokens, topics may be deleted, and leaders are balanced every five minutes.
    fn default() -> Self {
        Self {
            authorizer: None,
            named_users: NamedUsers::default(),
            tokens: None,
            topics: TopicDefaults::default(),
            controllers: BTreeSet::new(),
            delete_topics: true,
            leader_balance_every: Some(Duration::from_secs(300)),
            leader_imbalance_percent: 10,
            mutation_burst: Duration::from_secs(11),
            unclean_elections: UncleanElections::default(),
            brokers_address_limits: AddressLimits::default(),
        }
    }
}

pub(super) struct AdminService {
    log: Arc<dyn MetadataLog>,
    migration: MigrationHandle,
    writer: MetadataWriter,
    deliveries: DeliveryMonitor,
    options: AdminOptions,
    oldest_release: OldestRelease,
    mutations: MutationBuckets,
}

impl AdminService {
    pub(super) fn new(
        log: Arc<dyn MetadataLog>,
        migration: MigrationHandle,
        writer: MetadataWriter,
        deliveries: DeliveryMonitor,
        options: AdminOptions,
        oldest_release: OldestRelease,
    ) -> Self {
        let mutations = MutationBuckets::new(options.mutation_burst);
        Self { log, migration, writer, deliveries, options, oldest_release, mutations }
    }

    fn topic_defaults(&self) -> TopicDefaults {
        TopicDefaults {
            newest_message_format: self.oldest_release.get().newest_message_format(),
            ..self.options.topics.clone()
        }
    }

    /// Whether the caller may do this. A refusal is logged.
    pub(super) fn authorize(&self, caller: &RequestCaller, action: AclAction<'_>) -> bool {
        let is_allowed = self.allows(caller, &action);
        if !is_allowed {
            let AclAction { operation, resource_type, name } = action;
            let principal = &caller.principal;
            let address = caller.address.ip();
            let name = excerpt(name);
            tracing::warn!(target: SECURITY_LOG, %principal, %address, ?operation, ?resource_type, name, "not allowed");
        }
        is_allowed
    }

    /// Like [`Self::authorize`], and an allowed change is logged too. `request` is the name of Kafka's request.
    pub(super) fn authorize_request(&self, caller: &RequestCaller, request: &str, action: AclAction<'_>) -> bool {
        let is_allowed = self.authorize(caller, action);
        if is_allowed {
            self.log_allowed(caller, request, action);
        }
        is_allowed
    }

    /// Logs an allowed change, which the brokers' authorizer no longer sees (`AclAuthorizer.logAuditMessage`). Reads and
    /// the brokers' own requests are left out, because they come many times a second.
    fn log_allowed(&self, caller: &RequestCaller, request: &str, action: AclAction<'_>) {
        use Operation::{Alter, AlterConfigs, Create, CreateTokens, Delete};
        let AclAction { operation, resource_type, name } = action;
        let has_authorizer = self.options.authorizer.is_some() || self.options.named_users.has_custom_authorizer;
        if has_authorizer && matches!(operation, Alter | AlterConfigs | Create | CreateTokens | Delete) {
            let principal = &caller.principal;
            let address = caller.address.ip();
            let name = excerpt(name);
            tracing::info!(target: AUTHORIZER_LOG, %principal, %address, request, ?operation, ?resource_type, name, "allowed");
        }
    }

    /// Like [`Self::authorize`], but logs nothing. Use it where a denial does not make the request fail.
    pub(super) fn allows(&self, caller: &RequestCaller, action: &AclAction<'_>) -> bool {
        if let Some(allows) = self.options.named_users.allows(&caller.principal, action) {
            return allows;
        }
        let Some(authorizer) = &self.options.authorizer else { return true };
        authorizer.allows(self.log.image().acls(), &caller.principal, caller.address.ip(), action)
    }

    /// What the caller may do with the cluster: a bit for each operation's code. Zero for a caller that may not even
    /// describe it.
    pub(super) fn operations_on_cluster(&self, caller: &RequestCaller) -> i32 {
        use Operation::{Alter, AlterConfigs, ClusterAction, Create, Describe, DescribeConfigs, IdempotentWrite};
        // The operations that exist for a cluster (`AclEntry.supportedOperations`).
        let all = [Create, ClusterAction, DescribeConfigs, AlterConfigs, IdempotentWrite, Alter, Describe];
        let may = |operation: &Operation| self.allows(caller, &AclAction::on_cluster(*operation));
        if !may(&Describe) {
            return 0;
        }
        all.into_iter().filter(may).fold(0, |bits, operation| bits | 1 << operation.code())
    }

    /// Decides on settings, and writes the result unless the request is only validated.
    async fn write_settings<A>(
        &self,
        caller: &RequestCaller,
        validate_only: bool,
        decide: impl Fn(&ClusterFitness<'_>, &dyn DecisionReview) -> Result<ControllerResult<A>, KafkaError>,
    ) -> Result<A, KafkaError> {
        // Validation does not need ZooKeeper.
        let class = if validate_only { WriteClass::Administrative } else { WriteClass::Settings };
        Ok(self.write(caller, class, i32::MAX, validate_only, decide).await?.answer)
    }

    /// Decides on a change of topics or partitions, within the client's timeout, and writes it unless the request is
    /// only validated. Then waits briefly until brokers in ZooKeeper mode have the change.
    async fn write_within<A>(
        &self,
        caller: &RequestCaller,
        timeout_ms: i32,
        validate_only: bool,
        decide: impl Fn(&ClusterFitness<'_>, &dyn DecisionReview) -> Result<ControllerResult<A>, KafkaError>,
    ) -> Result<A, KafkaError> {
        let written = self.write(caller, WriteClass::Administrative, timeout_ms, validate_only, decide).await?;
        Ok(self.answer_after_delivery(written).await)
    }

    /// Returns the answer once brokers in ZooKeeper mode have the change, or after [`DELIVERY_WAIT_MAX`].
    ///
    /// Clients expect to find a new topic at once, because ZooKeeper's controller answers only when the change is
    /// in its own metadata cache, and the other brokers get it at the same moment (`DelayedCreatePartitions`).
    async fn answer_after_delivery<A>(&self, written: CommittedWrite<A>) -> A {
        if written.records > 0 {
            self.deliveries.wait_until_delivered(written.end.end_offset, DELIVERY_WAIT_MAX).await;
        }
        written.answer
    }

    async fn write<A>(
        &self,
        caller: &RequestCaller,
        class: WriteClass,
        timeout_ms: i32,
        validate_only: bool,
        decide: impl Fn(&ClusterFitness<'_>, &dyn DecisionReview) -> Result<ControllerResult<A>, KafkaError>,
    ) -> Result<CommittedWrite<A>, KafkaError> {
        let decide = |image: &MetadataImage, review: &dyn DecisionReview| {
            let in_zookeeper = live_zk_mode_brokers(&self.migration, image);
            decide(&ClusterFitness { image, in_zookeeper: Some(&in_zookeeper) }, review)
        };
        let wait_max = Duration::from_millis(u64::try_from(timeout_ms).unwrap_or_default());
        self.writer
            .write_for_client(WriteRequest { class, wait_max, caller: Some(caller), validate_only }, decide)
            .await
    }

    pub(super) async fn update_features(
        &self,
        caller: &RequestCaller,
        request: &UpdateFeaturesRequest,
        version: i16,
    ) -> Result<UpdateFeaturesResponse, KafkaError> {
        let wanted: Vec<_> = request
            .feature_updates
            .iter()
            .map(|update| features::FeatureUpdate {
                name: update.feature.to_string(),
                level: update.max_version_level,
                // Version 0 has only a flag. Later, 1 is an upgrade, 2 a safe downgrade, and 3 an unsafe one.
                direction: match (version, update.upgrade_type) {
                    (0, _) if update.allow_downgrade => Some(UpgradeType::Down),
                    (0, _) | (_, 1) => Some(UpgradeType::Up),
                    (_, 2 | 3) => Some(UpgradeType::Down),
                    _ => None,
                },
            })
            .collect();

        let voters = self.migration.watch().borrow().voters.clone();
        let others = voters
            .into_iter()
            .map(|(id, announced)| (id, announced.map(|announced| announced.metadata_versions)))
            .collect();
        let decide = |fitness: &ClusterFitness<'_>, review: &dyn DecisionReview| {
            Ok(features::update(fitness.image, MetadataVersionRange::production(), &others, &wanted, review))
        };
        let outcomes =
            self.write(caller, WriteClass::MetadataVersion, i32::MAX, request.validate_only, decide).await?.answer;

        let results = request.feature_updates.iter().zip(outcomes).map(|(update, outcome)| {
            let (code, message) = code_and_message(&outcome);
            update_features_response::UpdatableFeatureResult::default()
                .with_feature(update.feature.clone())
                .with_error_code(code)
                .with_error_message(message)
        });
        Ok(UpdateFeaturesResponse::default().with_error_message(None).with_results(results.collect()))
    }

    /// Deletes expired delegation tokens while this controller leads. Runs until it is dropped.
    pub(super) async fn sweep_expired_tokens(&self) {
        // Tokens may exist even if this controller can't create any.
        let every = match &self.options.tokens {
            Some(tokens) => tokens.check_expiry_every,
            None => EXPIRY_CHECK_DEFAULT,
        };
        loop {
            let decide = |image: &MetadataImage| {
                let records: Vec<MetadataRecord> = sweep(image, now());
                let answer = records.len();
                Ok(ControllerResult { records, answer })
            };
            match self.writer.write_unprompted(WriteClass::Settings, decide).await {
                Ok(0) => {}
                Ok(count) => tracing::info!(count, "expired delegation tokens were deleted"),
                Err(error) => tracing::debug!(%error, "can't check for expired delegation tokens"),
            }
            tokio::time::sleep(every).await;
        }
    }
}

/// The error code and error message that stand for `outcome` in a response.
fn code_and_message<T>(outcome: &Result<T, ApiError>) -> (i16, Option<StrBytes>) {
    match outcome {
        Ok(_) => (0, None),
        Err(refused) => (refused.error.code(), Some(text(&refused.message))),
    }
}

/// The refusal of an operation on a topic.
fn topic_denied(operation: Operation, name: &str) -> ApiError {
    ApiError::new(KafkaError::TopicAuthorizationFailed, format!("not allowed: {operation:?} on topic {name}"))
}

/// A random, unused id.
///
/// # Errors
/// UNKNOWN_SERVER_ERROR: the operating system does not provide random numbers.
pub(super) fn generate_id() -> Result<Uuid, KafkaError> {
    let mut bytes = [0; 32];
    getrandom::fill(&mut bytes).map_err(|error| {
        tracing::error!(%error, "the operating system does not provide random numbers");
        KafkaError::UnknownServerError
    })?;
    Ok(Uuid::of_hash(bytes))
}
