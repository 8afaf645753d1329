//! Changes client quotas.

use decisions::elections::ClusterFitness;
use decisions::quotas::{QuotaAlteration, alter};
use decisions::review::DecisionReview;
use kafka_common::KafkaError;
use kafka_protocol::messages::alter_client_quotas_request::OpData;
use kafka_protocol::messages::alter_client_quotas_response::{EntityData, EntryData};
use kafka_protocol::messages::{AlterClientQuotasRequest, AlterClientQuotasResponse};
use kafka_wire::server::RequestCaller;

use super::{AdminService, code_and_message};

impl AdminService {
    pub(in crate::serve) async fn alter_quotas(
        &self,
        caller: &RequestCaller,
        request: &AlterClientQuotasRequest,
    ) -> Result<AlterClientQuotasResponse, KafkaError> {
        let wanted: Vec<_> = request
            .entries
            .iter()
            .map(|entry| QuotaAlteration {
                entity: entry
                    .entity
                    .iter()
                    .map(|part| (part.entity_type.to_string(), part.entity_name.as_ref().map(|name| name.to_string())))
                    .collect(),
                ops: entry.ops.iter().map(key_and_value).collect(),
            })
            .collect();

        let decide =
            |fitness: &ClusterFitness<'_>, review: &dyn DecisionReview| Ok(alter(fitness.image, &wanted, review));
        let outcomes = self.write_settings(caller, request.validate_only, decide).await?;

        let entries = request.entries.iter().zip(outcomes).map(|(entry, outcome)| {
            let (code, message) = code_and_message(&outcome);
            let entity = entry.entity.iter().map(|part| {
                EntityData::default()
                    .with_entity_type(part.entity_type.clone())
                    .with_entity_name(part.entity_name.clone())
            });
            EntryData::default().with_error_code(code).with_error_message(message).with_entity(entity.collect())
        });
        Ok(AlterClientQuotasResponse::default().with_entries(entries.collect()))
    }
}

/// The quota's name and its new value, which is `None` if the quota is to be removed.
fn key_and_value(op: &OpData) -> (String, Option<f64>) {
    let value = if op.remove { None } else { Some(op.value) };
    (op.key.to_string(), value)
}
