//! Delegation tokens.

use std::time::Duration;

use bytes::Bytes;
use decisions::authorize::{AclAction, Operation, ResourceType};
use decisions::elections::ClusterFitness;
use decisions::review::DecisionReview;
use decisions::tokens;
use decisions::tokens::TokenRequest;
use kafka_common::{KafkaError, KafkaPrincipal};
use kafka_config::BrokerRelease;
use kafka_protocol::messages::{
    CreateDelegationTokenRequest, CreateDelegationTokenResponse, ExpireDelegationTokenRequest,
    ExpireDelegationTokenResponse, RenewDelegationTokenRequest, RenewDelegationTokenResponse,
};
use kafka_wire::convert::text;
use kafka_wire::server::RequestCaller;

use super::{AdminService, generate_id};
use crate::serve::now;

impl AdminService {
    pub(in crate::serve) async fn create_token(
        &self,
        caller: &RequestCaller,
        request: &CreateDelegationTokenRequest,
        version: i16,
    ) -> Result<CreateDelegationTokenResponse, KafkaError> {
        check_token_request_allowed(caller)?;
        let requester = caller.principal.clone();
        let principal_of = |kind: &str, name: &str| KafkaPrincipal { kind: kind.to_owned(), name: name.to_owned() };
        let owner = match (&request.owner_principal_type, &request.owner_principal_name) {
            (Some(kind), Some(name)) if !name.is_empty() => principal_of(kind, name),
            _ => requester.clone(),
        };

        if owner != requester {
            let name = owner.to_string();
            let action =
                AclAction { operation: Operation::CreateTokens, resource_type: ResourceType::User, name: &name };
            if !self.authorize_request(caller, "CreateDelegationToken", action) {
                return Err(KafkaError::DelegationTokenAuthorizationFailed);
            }
            // Older brokers can't read such a token (KIP-373), and refuse the request in the same way.
            if self.oldest_release.get() < BrokerRelease::V3_3 {
                return Err(KafkaError::UnsupportedVersion);
            }
        }

        let wanted = TokenRequest {
            owner,
            requester,
            renewers: request
                .renewers
                .iter()
                .map(|renewer| principal_of(&renewer.principal_type, &renewer.principal_name))
                .collect(),
            max_lifetime: duration_from_millis(request.max_lifetime_ms).filter(|lifetime| !lifetime.is_zero()),
        };
        let token_id = generate_id()?.to_string();
        let now = now();
        let decide = |fitness: &ClusterFitness<'_>, _: &dyn DecisionReview| {
            tokens::create(fitness.image, self.options.tokens.as_ref(), now, &token_id, &wanted)
        };
        let created = self.write_settings(caller, false, decide).await?;

        let response = match version {
            // Responses before version 3 can't hold the requester. Setting it would fail after the token was created.
            ..3 => CreateDelegationTokenResponse::default(),
            _ => CreateDelegationTokenResponse::default()
                .with_token_requester_principal_type(text(&wanted.requester.kind))
                .with_token_requester_principal_name(text(&wanted.requester.name)),
        };
        Ok(response
            .with_principal_type(text(&wanted.owner.kind))
            .with_principal_name(text(&wanted.owner.name))
            .with_issue_timestamp_ms(created.token.issue_timestamp.0)
            .with_expiry_timestamp_ms(created.token.expiration_timestamp.0)
            .with_max_timestamp_ms(created.token.max_timestamp.0)
            .with_token_id(text(&created.token_id))
            .with_hmac(Bytes::from(created.hmac)))
    }

    pub(in crate::serve) async fn renew_token(
        &self,
        caller: &RequestCaller,
        request: &RenewDelegationTokenRequest,
    ) -> Result<RenewDelegationTokenResponse, KafkaError> {
        check_token_request_allowed(caller)?;
        let period = duration_from_millis(request.renew_period_ms).filter(|period| !period.is_zero());
        // Read once, so that a repeated decision has the expiry that a policy has approved.
        let now = now();
        let decide = |fitness: &ClusterFitness<'_>, _: &dyn DecisionReview| {
            let settings = self.options.tokens.as_ref();
            tokens::renew(fitness.image, settings, now, &caller.principal, &request.hmac, period)
        };
        let expires = self.write_settings(caller, false, decide).await?;
        Ok(RenewDelegationTokenResponse::default().with_expiry_timestamp_ms(expires.0))
    }

    pub(in crate::serve) async fn expire_token(
        &self,
        caller: &RequestCaller,
        request: &ExpireDelegationTokenRequest,
    ) -> Result<ExpireDelegationTokenResponse, KafkaError> {
        check_token_request_allowed(caller)?;
        let period = duration_from_millis(request.expiry_time_period_ms);
        let now = now();
        let decide = |fitness: &ClusterFitness<'_>, _: &dyn DecisionReview| {
            let settings = self.options.tokens.as_ref();
            tokens::expire(fitness.image, settings, now, &caller.principal, &request.hmac, period)
        };
        let expires = self.write_settings(caller, false, decide).await?;
        Ok(ExpireDelegationTokenResponse::default().with_expiry_timestamp_ms(expires.0))
    }
}

/// A client that authenticated with a token, or not at all, can't create tokens (`allowTokenRequests`).
fn check_token_request_allowed(caller: &RequestCaller) -> Result<(), KafkaError> {
    let is_allowed = !caller.token_authenticated && caller.principal != KafkaPrincipal::anonymous();
    if is_allowed { Ok(()) } else { Err(KafkaError::DelegationTokenRequestNotAllowed) }
}

/// Converts milliseconds from a request; `None` if the number is negative.
fn duration_from_millis(ms: i64) -> Option<Duration> {
    u64::try_from(ms).ok().map(Duration::from_millis)
}
