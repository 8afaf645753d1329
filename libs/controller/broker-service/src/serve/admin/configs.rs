//! Changes configs of topics and brokers.

use decisions::alter_configs::{ConfigAlteration, ConfigOp, alter_configs};
use decisions::authorize::{AclAction, Operation};
use decisions::elections::ClusterFitness;
use decisions::review::DecisionReview;
use kafka_common::{ApiError, KafkaError};
use kafka_protocol::messages::{
    AlterConfigsRequest, AlterConfigsResponse, IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse,
    alter_configs_response, incremental_alter_configs_request, incremental_alter_configs_response,
};
use kafka_protocol::protocol::StrBytes;
use kafka_wire::server::RequestCaller;
use metadata_core::image::{ConfigResource, ConfigResourceType};

use super::{AdminService, code_and_message, topic_denied};

impl AdminService {
    pub(in crate::serve) async fn incremental_alter_configs(
        &self,
        caller: &RequestCaller,
        request: &IncrementalAlterConfigsRequest,
    ) -> Result<IncrementalAlterConfigsResponse, KafkaError> {
        let wanted = request.resources.iter().map(|asked| {
            let resource = convert_resource(asked.resource_type, &asked.resource_name);
            let ops = asked
                .configs
                .iter()
                .map(|config| Ok((config.name.to_string(), convert_op(config)?)))
                .collect::<Result<_, _>>();
            ops.map(|ops| ConfigAlteration { resource, ops, replaces_all: false })
        });
        let outcomes = self.alter_resources(caller, request.validate_only, wanted.collect()).await?;
        let responses = request.resources.iter().zip(outcomes).map(|(asked, outcome)| {
            let (code, message) = code_and_message(&outcome);
            incremental_alter_configs_response::AlterConfigsResourceResponse::default()
                .with_resource_type(asked.resource_type)
                .with_resource_name(asked.resource_name.clone())
                .with_error_code(code)
                .with_error_message(message)
        });
        Ok(IncrementalAlterConfigsResponse::default().with_responses(responses.collect()))
    }

    pub(in crate::serve) async fn alter_configs(
        &self,
        caller: &RequestCaller,
        request: &AlterConfigsRequest,
    ) -> Result<AlterConfigsResponse, KafkaError> {
        let wanted = request.resources.iter().map(|asked| {
            let resource = convert_resource(asked.resource_type, &asked.resource_name);
            let ops = asked.configs.iter().map(|config| {
                Ok((config.name.to_string(), ConfigOp::Set(required_value(&config.name, config.value.as_ref())?)))
            });
            Ok(ConfigAlteration { resource, ops: ops.collect::<Result<_, ApiError>>()?, replaces_all: true })
        });
        let outcomes = self.alter_resources(caller, request.validate_only, wanted.collect()).await?;
        let responses = request.resources.iter().zip(outcomes).map(|(asked, outcome)| {
            let (code, message) = code_and_message(&outcome);
            alter_configs_response::AlterConfigsResourceResponse::default()
                .with_resource_type(asked.resource_type)
                .with_resource_name(asked.resource_name.clone())
                .with_error_code(code)
                .with_error_message(message)
        });
        Ok(AlterConfigsResponse::default().with_responses(responses.collect()))
    }

    /// Alters the resources that are valid and that the caller may change. Returns the result for each, in order.
    async fn alter_resources(
        &self,
        caller: &RequestCaller,
        validate_only: bool,
        wanted: Vec<Result<ConfigAlteration, ApiError>>,
    ) -> Result<Vec<Result<(), ApiError>>, KafkaError> {
        let check_allowed = |alteration: ConfigAlteration| match alteration.resource.resource_type {
            ConfigResourceType::Topic => {
                let name = &alteration.resource.name;
                let is_allowed =
                    self.authorize_request(caller, "AlterConfigs", AclAction::on_topic(Operation::AlterConfigs, name));
                if is_allowed { Ok(alteration) } else { Err(topic_denied(Operation::AlterConfigs, name)) }
            }
            _ if self.authorize_request(caller, "AlterConfigs", AclAction::on_cluster(Operation::AlterConfigs)) => {
                Ok(alteration)
            }
            _ => Err(ApiError::new(KafkaError::ClusterAuthorizationFailed, "not allowed: AlterConfigs on the cluster")),
        };
        let wanted: Vec<Result<ConfigAlteration, ApiError>> =
            wanted.into_iter().map(|alteration| alteration.and_then(check_allowed)).collect();
        let allowed: Vec<ConfigAlteration> =
            wanted.iter().filter_map(|alteration| alteration.as_ref().ok().cloned()).collect();

        let topics = &self.topic_defaults();
        let controllers = &self.options.controllers;
        let decide = |fitness: &ClusterFitness<'_>, review: &dyn DecisionReview| {
            Ok(alter_configs(fitness.image, topics, controllers, &allowed, review))
        };
        let mut outcomes = self.write_settings(caller, validate_only, decide).await?.into_iter();

        // `outcomes` covers only the allowed resources, so merge it with the refusals, in the order of the request.
        let outcome = |wanted: Result<ConfigAlteration, ApiError>| match wanted {
            Ok(_) => outcomes.next().unwrap_or_else(|| Err(KafkaError::UnknownServerError.into())),
            Err(refused) => Err(refused),
        };
        Ok(wanted.into_iter().map(outcome).collect())
    }
}

fn convert_resource(code: i8, name: &str) -> ConfigResource {
    ConfigResource { resource_type: ConfigResourceType::from_code(code), name: name.into() }
}

fn required_value(name: &str, value: Option<&StrBytes>) -> Result<String, ApiError> {
    match value {
        Some(value) => Ok(value.to_string()),
        None => {
            Err(ApiError::new(KafkaError::InvalidRequest, format!("config {name} has no value: delete it instead")))
        }
    }
}

/// Converts one change of an IncrementalAlterConfigs request. The codes are those of Kafka's `AlterConfigOp.OpType`.
fn convert_op(config: &incremental_alter_configs_request::AlterableConfig) -> Result<ConfigOp, ApiError> {
    let name = &config.name;
    let value = || required_value(name, config.value.as_ref());
    match config.config_operation {
        0 => Ok(ConfigOp::Set(value()?)),
        1 => Ok(ConfigOp::Delete),
        2 => Ok(ConfigOp::Append(value()?)),
        3 => Ok(ConfigOp::Subtract(value()?)),
        code => Err(ApiError::new(KafkaError::InvalidRequest, format!("operation {code} on {name} is unknown"))),
    }
}
