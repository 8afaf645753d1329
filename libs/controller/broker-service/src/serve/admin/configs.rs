//! Changes configs of topics and brokers.

use decisions::alter_configs::{ConfigAlteration, ConfigOp, alter_configs};
use decisions::authorize::{AclAction, Operation};
use decisions::elections::ClusterFitness;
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
        let wanted = request.resources.iter().map(|it| {
            let resource = resource(it.resource_type, &it.resource_name);
            let ops =
                it.configs.iter().map(|config| Ok((config.name.to_string(), op(config)?))).collect::<Result<_, _>>();
            ops.map(|ops| ConfigAlteration { resource, ops, replaces_all: false })
        });
        let outcomes = self.alter_resources(caller, request.validate_only, wanted.collect()).await?;
        let responses = request.resources.iter().zip(outcomes).map(|(it, outcome)| {
            let (code, message) = code_and_message(&outcome);
            incremental_alter_configs_response::AlterConfigsResourceResponse::default()
                .with_resource_type(it.resource_type)
                .with_resource_name(it.resource_name.clone())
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
        let wanted = request.resources.iter().map(|it| {
            let resource = resource(it.resource_type, &it.resource_name);
            let ops = it
                .configs
                .iter()
                .map(|config| Ok((config.name.to_string(), set(&config.name, config.value.as_ref())?)));
            Ok(ConfigAlteration { resource, ops: ops.collect::<Result<_, ApiError>>()?, replaces_all: true })
        });
        let outcomes = self.alter_resources(caller, request.validate_only, wanted.collect()).await?;
        let responses = request.resources.iter().zip(outcomes).map(|(it, outcome)| {
            let (code, message) = code_and_message(&outcome);
            alter_configs_response::AlterConfigsResourceResponse::default()
                .with_resource_type(it.resource_type)
                .with_resource_name(it.resource_name.clone())
                .with_error_code(code)
                .with_error_message(message)
        });
        Ok(AlterConfigsResponse::default().with_responses(responses.collect()))
    }

    /// The result for each resource, in order.
    async fn alter_resources(
        &self,
        caller: &RequestCaller,
        validate_only: bool,
        wanted: Vec<Result<ConfigAlteration, ApiError>>,
    ) -> Result<Vec<Result<(), ApiError>>, KafkaError> {
        let may = |alteration: ConfigAlteration| match alteration.resource.resource_type {
            ConfigResourceType::Topic => {
                let name = &alteration.resource.name;
                let may = self.authorize(caller, AclAction::on_topic(Operation::AlterConfigs, name));
                if may { Ok(alteration) } else { Err(topic_denied(Operation::AlterConfigs, name)) }
            }
            _ if self.authorize(caller, AclAction::on_cluster(Operation::AlterConfigs)) => Ok(alteration),
            _ => Err(ApiError::new(KafkaError::ClusterAuthorizationFailed, "not allowed: AlterConfigs on the cluster")),
        };
        let wanted: Vec<Result<ConfigAlteration, ApiError>> = wanted.into_iter().map(|it| it.and_then(may)).collect();
        let allowed: Vec<ConfigAlteration> = wanted.iter().filter_map(|it| it.as_ref().ok().cloned()).collect();
        let topics = &self.topic_defaults();
        let controllers = &self.options.controllers;
        let decide = |fitness: &ClusterFitness<'_>| Ok(alter_configs(fitness.image, topics, controllers, &allowed));
        let mut outcomes = self.write_settings(validate_only, decide).await?.into_iter();
        let outcome = |wanted: Result<ConfigAlteration, ApiError>| match wanted {
            Ok(_) => outcomes.next().unwrap_or_else(|| Err(KafkaError::UnknownServerError.into())),
            Err(refused) => Err(refused),
        };
        Ok(wanted.into_iter().map(outcome).collect())
    }
}

fn resource(code: i8, name: &str) -> ConfigResource {
    ConfigResource { resource_type: ConfigResourceType::from_code(code), name: name.into() }
}

fn set(name: &str, value: Option<&StrBytes>) -> Result<ConfigOp, ApiError> {
    let none = || ApiError::new(KafkaError::InvalidRequest, format!("config {name} has no value: delete it instead"));
    value.map(|value| ConfigOp::Set(value.to_string())).ok_or_else(none)
}

/// Kafka's codes: `AlterConfigOp.OpType`.
fn op(config: &incremental_alter_configs_request::AlterableConfig) -> Result<ConfigOp, ApiError> {
    let name = &config.name;
    let op = match config.config_operation {
        1 => return Ok(ConfigOp::Delete),
        code @ (0 | 2 | 3) => (code, set(name, config.value.as_ref())?),
        code => {
            return Err(ApiError::new(KafkaError::InvalidRequest, format!("operation {code} on {name} is unknown")));
        }
    };
    Ok(match op {
        (2, ConfigOp::Set(values)) => ConfigOp::Append(values),
        (3, ConfigOp::Set(values)) => ConfigOp::Subtract(values),
        (_, set) => set,
    })
}
