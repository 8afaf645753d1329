//! Changes SCRAM credentials.

use decisions::elections::ClusterFitness;
use decisions::review::DecisionReview;
use decisions::scram::{ScramDeletion, ScramUpsertion, alter};
use kafka_common::KafkaError;
use kafka_protocol::messages::alter_user_scram_credentials_response::AlterUserScramCredentialsResult;
use kafka_protocol::messages::{AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse};
use kafka_wire::convert::text;
use kafka_wire::server::RequestCaller;

use super::{AdminService, code_and_message};

impl AdminService {
    pub(in crate::serve) async fn alter_scram(
        &self,
        caller: &RequestCaller,
        request: &AlterUserScramCredentialsRequest,
    ) -> Result<AlterUserScramCredentialsResponse, KafkaError> {
        let deletions = request.deletions.iter();
        let deletions: Vec<_> = deletions
            .map(|deletion| ScramDeletion { user: deletion.name.to_string(), mechanism: deletion.mechanism })
            .collect();
        let upsertions: Vec<_> = request
            .upsertions
            .iter()
            .map(|upsertion| ScramUpsertion {
                user: upsertion.name.to_string(),
                mechanism: upsertion.mechanism,
                iterations: upsertion.iterations,
                salt: upsertion.salt.to_vec(),
                salted_password: upsertion.salted_password.to_vec(),
            })
            .collect();

        let decide = |fitness: &ClusterFitness<'_>, review: &dyn DecisionReview| {
            Ok(alter(fitness.image, &deletions, &upsertions, review))
        };
        let outcomes = self.write_settings(caller, false, decide).await?;

        let results = outcomes.iter().map(|(user, outcome)| {
            let (code, message) = code_and_message(outcome);
            AlterUserScramCredentialsResult::default()
                .with_user(text(user))
                .with_error_code(code)
                .with_error_message(message)
        });
        Ok(AlterUserScramCredentialsResponse::default().with_results(results.collect()))
    }
}
