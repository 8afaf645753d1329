//! Changes configs of topics and brokers.

use kafka_protocol::messages::{
    AlterConfigsRequest, AlterConfigsResponse, IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse,
    alter_configs_response, incremental_alter_configs_request, incremental_alter_configs_response,
};
use kafka_protocol::protocol::StrBytes;
use metadata_core::image::{ConfigResource, ConfigResourceType};

use super::{Admin, told, topic_denied};
use crate::decide::alter_configs::{Alteration, Op, alter_configs};
use crate::decide::authorize::{Action, Operation};
use crate::decide::elections::ClusterFitness;
use crate::error::{KafkaError, Refused};
use crate::wire::Caller;

impl Admin {
    pub(in crate::serve) async fn incremental_alter_configs(
        &self,
        caller: &Caller,
        request: &IncrementalAlterConfigsRequest,
    ) -> Result<IncrementalAlterConfigsResponse, KafkaError> {
        let wanted = request.resources.iter().map(|it| {
            let resource = resource(it.resource_type, &it.resource_name);
            let ops =
                it.configs.iter().map(|config| Ok((config.name.to_string(), op(config)?))).collect::<Result<_, _>>();
            ops.map(|ops| Alteration { resource, ops, is_whole: false })
        });
        let outcomes = self.altered(caller, request.validate_only, wanted.collect()).await?;
        let responses = request.resources.iter().zip(outcomes).map(|(it, outcome)| {
            let (code, message) = told(&outcome);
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
        caller: &Caller,
        request: &AlterConfigsRequest,
    ) -> Result<AlterConfigsResponse, KafkaError> {
        let wanted = request.resources.iter().map(|it| {
            let resource = resource(it.resource_type, &it.resource_name);
            let ops = it
                .configs
                .iter()
                .map(|config| Ok((config.name.to_string(), set(&config.name, config.value.as_ref())?)));
            Ok(Alteration { resource, ops: ops.collect::<Result<_, Refused>>()?, is_whole: true })
        });
        let outcomes = self.altered(caller, request.validate_only, wanted.collect()).await?;
        let responses = request.resources.iter().zip(outcomes).map(|(it, outcome)| {
            let (code, message) = told(&outcome);
            alter_configs_response::AlterConfigsResourceResponse::default()
                .with_resource_type(it.resource_type)
                .with_resource_name(it.resource_name.clone())
                .with_error_code(code)
                .with_error_message(message)
        });
        Ok(AlterConfigsResponse::default().with_responses(responses.collect()))
    }

    /// The result for each resource, in order.
    async fn altered(
        &self,
        caller: &Caller,
        validate_only: bool,
        wanted: Vec<Result<Alteration, Refused>>,
    ) -> Result<Vec<Result<(), Refused>>, KafkaError> {
        let may = |alteration: Alteration| match alteration.resource.resource_type {
            ConfigResourceType::Topic => {
                let name = &alteration.resource.name;
                let may = self.may(caller, Action::on_topic(Operation::AlterConfigs, name));
                if may { Ok(alteration) } else { Err(topic_denied(Operation::AlterConfigs, name)) }
            }
            _ if self.may(caller, Action::on_cluster(Operation::AlterConfigs)) => Ok(alteration),
            _ => Err(Refused::new(KafkaError::ClusterAuthorizationFailed, "not allowed: AlterConfigs on the cluster")),
        };
        let wanted: Vec<Result<Alteration, Refused>> = wanted.into_iter().map(|it| it.and_then(may)).collect();
        let allowed: Vec<Alteration> = wanted.iter().filter_map(|it| it.as_ref().ok().cloned()).collect();
        let (topics, controllers) = (&self.topic_defaults(), &self.options.controllers);
        let decide = |fitness: &ClusterFitness<'_>| Ok(alter_configs(fitness.image, topics, controllers, &allowed));
        let mut outcomes = self.write_settings(validate_only, decide).await?.into_iter();
        let outcome = |wanted: Result<Alteration, Refused>| match wanted {
            Ok(_) => outcomes.next().unwrap_or_else(|| Err(KafkaError::UnknownServerError.into())),
            Err(refused) => Err(refused),
        };
        Ok(wanted.into_iter().map(outcome).collect())
    }
}

fn resource(code: i8, name: &str) -> ConfigResource {
    ConfigResource { resource_type: ConfigResourceType::from_code(code), name: name.into() }
}

fn set(name: &str, value: Option<&StrBytes>) -> Result<Op, Refused> {
    let none = || Refused::new(KafkaError::InvalidRequest, format!("config {name} has no value: delete it instead"));
    value.map(|value| Op::Set(value.to_string())).ok_or_else(none)
}

/// Kafka's codes: `AlterConfigOp.OpType`.
fn op(config: &incremental_alter_configs_request::AlterableConfig) -> Result<Op, Refused> {
    let name = &config.name;
    let op = match config.config_operation {
        1 => return Ok(Op::Delete),
        code @ (0 | 2 | 3) => (code, set(name, config.value.as_ref())?),
        code => {
            return Err(Refused::new(KafkaError::InvalidRequest, format!("operation {code} on {name} is unknown")));
        }
    };
    Ok(match op {
        (2, Op::Set(values)) => Op::Append(values),
        (3, Op::Set(values)) => Op::Subtract(values),
        (_, set) => set,
    })
}
