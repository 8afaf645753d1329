//! Creates, deletes and lists access control entries.

use decisions::acls;
use decisions::acls::AclFilter;
use decisions::elections::ClusterFitness;
use decisions::review::DecisionReview;
use kafka_common::KafkaError;
use kafka_protocol::messages::create_acls_response::AclCreationResult;
use kafka_protocol::messages::delete_acls_response::{DeleteAclsFilterResult, DeleteAclsMatchingAcl};
use kafka_protocol::messages::{CreateAclsRequest, CreateAclsResponse, DeleteAclsRequest, DeleteAclsResponse};
use kafka_wire::convert::text;
use kafka_wire::server::RequestCaller;
use metadata_core::id::AclId;
use metadata_core::image::{AccessControlEntry, ResourcePattern};

use super::{AdminService, code_and_message, generate_id};

impl AdminService {
    pub(in crate::serve) async fn create_acls(
        &self,
        caller: &RequestCaller,
        request: &CreateAclsRequest,
    ) -> Result<CreateAclsResponse, KafkaError> {
        self.require_authorizer()?;
        let mut entries = Vec::with_capacity(request.creations.len());
        for creation in &request.creations {
            let entry = AccessControlEntry {
                pattern: ResourcePattern {
                    resource_type: creation.resource_type,
                    name: creation.resource_name.as_str().into(),
                    pattern_type: creation.resource_pattern_type,
                },
                principal: creation.principal.as_str().into(),
                host: creation.host.as_str().into(),
                operation: creation.operation,
                permission_type: creation.permission_type,
            };
            entries.push((AclId(generate_id()?), entry));
        }

        let decide = |fitness: &ClusterFitness<'_>, review: &dyn DecisionReview| {
            Ok(acls::create(fitness.image, &entries, review))
        };
        let outcomes = self.write_settings(caller, false, decide).await?;

        let result = |outcome| {
            let (code, message) = code_and_message(&outcome);
            AclCreationResult::default().with_error_code(code).with_error_message(message)
        };
        Ok(CreateAclsResponse::default().with_results(outcomes.into_iter().map(result).collect()))
    }

    pub(in crate::serve) async fn delete_acls(
        &self,
        caller: &RequestCaller,
        request: &DeleteAclsRequest,
    ) -> Result<DeleteAclsResponse, KafkaError> {
        self.require_authorizer()?;
        let filters = request.filters.iter().map(|filter| AclFilter {
            resource_type: filter.resource_type_filter,
            resource_name: filter.resource_name_filter.as_ref().map(|name| name.to_string()),
            pattern_type: filter.pattern_type_filter,
            principal: filter.principal_filter.as_ref().map(|principal| principal.to_string()),
            host: filter.host_filter.as_ref().map(|host| host.to_string()),
            operation: filter.operation,
            permission_type: filter.permission_type,
        });
        let filters: Vec<_> = filters.collect();

        let decide = |fitness: &ClusterFitness<'_>, review: &dyn DecisionReview| {
            Ok(acls::delete(fitness.image, &filters, review))
        };
        let outcomes = self.write_settings(caller, false, decide).await?;

        let results = outcomes.into_iter().map(|outcome| {
            let (code, message) = code_and_message(&outcome);
            let matching = outcome.unwrap_or_default().iter().map(matching).collect();
            DeleteAclsFilterResult::default()
                .with_error_code(code)
                .with_error_message(message)
                .with_matching_acls(matching)
        });
        Ok(DeleteAclsResponse::default().with_filter_results(results.collect()))
    }

    /// Fails unless one of Kafka's own authorizers is configured. Otherwise ACLs in the log would have no effect, and a
    /// permission would seem revoked although it still applies.
    pub(super) fn require_authorizer(&self) -> Result<(), KafkaError> {
        let are_applied = self.options.authorizer.is_some() && !self.options.named_users.has_custom_authorizer;
        if are_applied { Ok(()) } else { Err(KafkaError::SecurityDisabled) }
    }
}

fn matching(entry: &AccessControlEntry) -> DeleteAclsMatchingAcl {
    DeleteAclsMatchingAcl::default()
        .with_error_message(None)
        .with_resource_type(entry.pattern.resource_type)
        .with_resource_name(text(&entry.pattern.name))
        .with_pattern_type(entry.pattern.pattern_type)
        .with_principal(text(&entry.principal))
        .with_host(text(&entry.host))
        .with_operation(entry.operation)
        .with_permission_type(entry.permission_type)
}
