//! Changes to the metadata that an operator asks for on the command line.
//!
//! `decide` translates them for [`decisions`], so that the same rules apply as for Kafka's own tools.

mod acl;
mod quota;
mod rehearsal;
mod resource;
mod scram;
mod secret_transport;

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use broker_service::serve::AdminOptions;
use decisions::alter_configs::{ConfigOp, alter_configs};
use decisions::create_partitions::{NewPartitions, create_partitions};
use decisions::create_topics::{NewTopic, create_topics};
use decisions::delete_topics::delete_topics;
use decisions::elect_leaders::{ElectionType, elect_leaders};
use decisions::elections::ClusterFitness;
use decisions::mutation_quota::charge_nothing;
use decisions::reassign::{PartitionReassignment, reassign};
use decisions::review::DecisionReview;
use decisions::{ControllerResult, acls, alter_configs, quotas, scram as credentials};
use diagnostics::counted;
use kafka_common::{ApiError, KafkaError};
use metadata_core::id::{AclId, NodeId, PartitionId, TopicId};
use metadata_core::image::MetadataImage;
pub use metadata_core::secret::Secret;
use metadata_core::uuid::Uuid;
use migration::gate::WriteClass;
use serde::{Deserialize, Serialize};

pub use self::acl::{AclBinding, AclOperation, AclPatternType, AclPermission, AclResourceType};
pub use self::quota::QuotaOwner;
pub(crate) use self::rehearsal::with_all_brokers;
pub use self::resource::ConfigTarget;
pub use self::scram::{CredentialMechanism, SaltedPassword};

/// A change that an operator asks for.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "kebab-case", rename_all_fields = "kebab-case")]
pub enum MetadataChange {
    /// Create a topic.
    CreateTopic {
        /// The topic's name.
        name: String,
        /// The number of partitions, at least 1; -1 for the controller's `num.partitions`.
        partitions: i32,
        /// Replicas of each partition, at least 1; -1 for the controller's `default.replication.factor`.
        replication_factor: i16,
        /// The topic's configs.
        #[serde(default, with = "secret_transport")]
        configs: BTreeMap<String, Secret>,
    },
    /// Delete a topic and its configs.
    DeleteTopic {
        /// The topic's name.
        name: String,
    },
    /// Add partitions to a topic.
    AddPartitions {
        /// The topic's name.
        name: String,
        /// The new number of partitions: more than now.
        total: i32,
    },
    /// Move a partition to other brokers. A new replica joins the ISR only once its broker has caught up, so a
    /// reassignment that adds replicas stays under way until then.
    Reassign {
        /// The topic's name.
        name: String,
        /// The partition's number.
        partition: i32,
        /// The replicas that it is to have, the preferred leader first.
        replicas: Vec<i32>,
    },
    /// Make the preferred leader lead again.
    ElectPreferredLeader {
        /// The topic's name.
        name: String,
        /// The partition's number.
        partition: i32,
    },
    /// Set configs.
    SetConfigs {
        /// The resource that they belong to.
        resource: ConfigTarget,
        /// The values, by the configs' names.
        #[serde(with = "secret_transport")]
        values: BTreeMap<String, Secret>,
    },
    /// Delete configs.
    DeleteConfigs {
        /// The resource that they belong to.
        resource: ConfigTarget,
        /// The configs' names.
        keys: BTreeSet<String>,
    },
    /// Set quotas.
    SetQuotas {
        /// The user, client id or address that they apply to.
        owner: QuotaOwner,
        /// The values, by the quotas' keys.
        values: BTreeMap<String, f64>,
    },
    /// Delete quotas.
    DeleteQuotas {
        /// The user, client id or address that they apply to.
        owner: QuotaOwner,
        /// The quotas' keys.
        keys: BTreeSet<String>,
    },
    /// Add an access control entry.
    AddAcl(AclBinding),
    /// Remove the access control entries that equal this one.
    RemoveAcl(AclBinding),
    /// Set a user's SCRAM credential for a mechanism.
    SetScram {
        /// The user's name.
        user: String,
        /// The mechanism.
        mechanism: CredentialMechanism,
        /// The salted password. The password itself never leaves the client.
        password: SaltedPassword,
    },
    /// Delete a user's SCRAM credential for a mechanism.
    DeleteScram {
        /// The user's name.
        user: String,
        /// The mechanism.
        mechanism: CredentialMechanism,
    },
}

#[cfg(feature = "test-requests")]
impl From<MetadataChange> for control_protocol::ControlRequest {
    fn from(change: MetadataChange) -> Self {
        Self::Change { change: control_protocol::EncodedChange(serde_json::json!(change)) }
    }
}

impl MetadataChange {
    /// The class of the change, by which the gate decides whether to hold it back while ZooKeeper is behind.
    pub(crate) fn write_class(&self) -> WriteClass {
        match self {
            Self::ElectPreferredLeader { .. } => WriteClass::LeaderAndIsr,
            Self::CreateTopic { .. }
            | Self::DeleteTopic { .. }
            | Self::AddPartitions { .. }
            | Self::Reassign { .. } => WriteClass::Administrative,
            Self::SetConfigs { .. }
            | Self::DeleteConfigs { .. }
            | Self::SetQuotas { .. }
            | Self::DeleteQuotas { .. }
            | Self::AddAcl(_)
            | Self::RemoveAcl(_)
            | Self::SetScram { .. }
            | Self::DeleteScram { .. } => WriteClass::Settings,
        }
    }
}

/// What a decision is based on.
#[derive(Debug, Clone, Copy)]
pub struct ChangeContext<'a> {
    /// The present metadata, and which brokers may lead.
    pub fitness: ClusterFitness<'a>,
    /// The settings by which clients' requests are answered.
    pub rules: &'a AdminOptions,
    /// Whether this controller serves brokers. If it does not, this is a rehearsal, in which ACLs may be changed even
    /// though no authorizer enforces them.
    pub serves: bool,
    /// A new id, for what the change creates.
    pub fresh_id: Uuid,
}

/// Decides which records `change` needs, and describes the change in a sentence without secrets.
pub fn decide(
    change: &MetadataChange,
    context: &ChangeContext<'_>,
    review: &dyn DecisionReview,
) -> ControllerResult<Result<String, ApiError>> {
    let ChangeContext { fitness, rules, serves, fresh_id } = context;
    let image = fitness.image;
    let mut decided = match change {
        MetadataChange::CreateTopic { name, partitions, replication_factor, configs } => {
            let configs = configs.iter().map(|(key, value)| (key.clone(), Some(value.expose().to_owned())));
            let wanted = NewTopic {
                name: name.clone(),
                id: TopicId(*fresh_id),
                partitions: *partitions,
                replication_factor: *replication_factor,
                assignments: Vec::new(),
                configs: configs.collect(),
            };
            summarize_single_outcome(
                create_topics(fitness, &rules.topics, &[wanted], &charge_nothing, review),
                |topic| {
                    format!("topic {name} created with {}, id {}", counted(topic.partitions, "partition"), topic.id)
                },
            )
        }
        MetadataChange::DeleteTopic { .. } if !rules.delete_topics => {
            refused(KafkaError::TopicDeletionDisabled, "delete.topic.enable is false")
        }
        MetadataChange::DeleteTopic { name } => match image.topics().id(name) {
            Some(id) => summarize_single_outcome(delete_topics(image, &[id], &charge_nothing, review), |()| {
                format!("topic {name} deleted")
            }),
            None => refused(KafkaError::UnknownTopicOrPartition, format!("there is no topic {name:?}")),
        },
        MetadataChange::AddPartitions { name, total } => {
            let wanted = NewPartitions { name: name.clone(), total: *total, assignments: None };
            summarize_single_outcome(create_partitions(fitness, &[wanted], &charge_nothing, review), |()| {
                format!("topic {name} now has {}", counted(*total, "partition"))
            })
        }
        MetadataChange::Reassign { name, partition, replicas } => {
            let target = Some(replicas.iter().copied().map(NodeId).collect());
            let wanted = PartitionReassignment { topic: name.clone(), partition: PartitionId(*partition), target };
            let ids: Vec<_> = replicas.iter().map(ToString::to_string).collect();
            summarize_single_outcome(reassign(fitness, &[wanted], rules.unclean_elections.by_default, review), |()| {
                format!("partition {partition} of topic {name} moves to {}", ids.join(", "))
            })
        }
        MetadataChange::ElectPreferredLeader { name, partition } => {
            let wanted = [(name.clone(), PartitionId(*partition))];
            let ControllerResult { records, answer } = elect_leaders(fitness, ElectionType::Preferred, Some(&wanted));
            let answer = answer.into_iter().map(|(_, _, outcome)| outcome).collect();
            summarize_single_outcome(ControllerResult { records, answer }, |()| {
                format!("partition {partition} of topic {name} is led by its preferred leader")
            })
        }
        MetadataChange::SetConfigs { resource, values } => {
            let ops = values.iter().map(|(key, value)| (key.clone(), ConfigOp::Set(value.expose().to_owned())));
            decide_config_change(
                context,
                resource,
                ops.collect(),
                &format!("{resource} now has {}", join_keys(values.keys())),
                review,
            )
        }
        MetadataChange::DeleteConfigs { resource, keys } => {
            let ops = keys.iter().map(|key| (key.clone(), ConfigOp::Delete));
            decide_config_change(
                context,
                resource,
                ops.collect(),
                &format!("{resource} no longer has {} of its own", join_keys(keys)),
                review,
            )
        }
        MetadataChange::SetQuotas { owner, values } => {
            let wanted = owner.alteration(values.iter().map(|(key, value)| (key.clone(), Some(*value))));
            let shown: Vec<_> = values.iter().map(|(key, value)| format!("{key}={value}")).collect();
            summarize_single_outcome(quotas::alter(image, &[wanted], review), |()| {
                format!("{owner} now has {}", shown.join(", "))
            })
        }
        MetadataChange::DeleteQuotas { owner, keys } => {
            let wanted = owner.alteration(keys.iter().map(|key| (key.clone(), None)));
            summarize_single_outcome(quotas::alter(image, &[wanted], review), |()| {
                format!("{owner} no longer has {}", join_keys(keys))
            })
        }
        MetadataChange::AddAcl(_) | MetadataChange::RemoveAcl(_)
            if *serves && (rules.authorizer.is_none() || rules.named_users.has_custom_authorizer) =>
        {
            refused(
                KafkaError::SecurityDisabled,
                "this controller has no authorizer.class.name of Kafka's own, so access control entries would not be enforced",
            )
        }
        MetadataChange::AddAcl(entry) => {
            summarize_single_outcome(acls::create(image, &[(AclId(*fresh_id), entry.to_image_entry())], review), |()| {
                format!("entry added: {entry}")
            })
        }
        MetadataChange::RemoveAcl(entry) => {
            summarize_single_outcome(acls::delete(image, &[entry.filter()], review), |_| {
                format!("entry removed: {entry}")
            })
        }
        MetadataChange::SetScram { user, mechanism, password } => decide_scram_change(
            image,
            &[],
            &[password.upsertion(user, *mechanism)],
            format!("{user} now has a {mechanism} credential"),
            review,
        ),
        MetadataChange::DeleteScram { user, mechanism } => {
            let wanted = credentials::ScramDeletion { user: user.clone(), mechanism: *mechanism as i8 };
            decide_scram_change(image, &[wanted], &[], format!("{user} no longer has a {mechanism} credential"), review)
        }
    };

    if decided.records.is_empty() && decided.answer.is_ok() {
        decided.answer = Ok("nothing to change: no record was written".to_owned());
    }
    decided
}

/// Takes the outcome of a request that had only one change, and turns a success into a sentence with `describe`.
fn summarize_single_outcome<A>(
    decided: ControllerResult<Vec<Result<A, ApiError>>>,
    describe: impl FnOnce(A) -> String,
) -> ControllerResult<Result<String, ApiError>> {
    let ControllerResult { records, mut answer } = decided;
    let outcome = answer.pop().unwrap_or_else(|| Err(KafkaError::UnknownServerError.into()));
    ControllerResult { records, answer: outcome.map(describe) }
}

fn refused(error: KafkaError, why: impl Into<String>) -> ControllerResult<Result<String, ApiError>> {
    ControllerResult::answer(Err(ApiError::new(error, why)))
}

fn decide_config_change(
    context: &ChangeContext<'_>,
    resource: &ConfigTarget,
    ops: Vec<(String, ConfigOp)>,
    summary: &str,
    review: &dyn DecisionReview,
) -> ControllerResult<Result<String, ApiError>> {
    let wanted = alter_configs::ConfigAlteration { resource: resource.to_config_resource(), ops, replaces_all: false };
    let AdminOptions { topics, controllers, .. } = context.rules;
    summarize_single_outcome(alter_configs(context.fitness.image, topics, controllers, &[wanted], review), |()| {
        summary.to_owned()
    })
}

fn decide_scram_change(
    image: &MetadataImage,
    deletions: &[credentials::ScramDeletion],
    upsertions: &[credentials::ScramUpsertion],
    summary: String,
    review: &dyn DecisionReview,
) -> ControllerResult<Result<String, ApiError>> {
    let ControllerResult { records, answer } = credentials::alter(image, deletions, upsertions, review);
    summarize_single_outcome(ControllerResult { records, answer: answer.into_values().collect() }, |()| summary)
}

fn join_keys<'a>(keys: impl IntoIterator<Item = &'a String>) -> String {
    keys.into_iter().map(String::as_str).collect::<Vec<_>>().join(", ")
}
