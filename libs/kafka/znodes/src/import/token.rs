//! Delegation tokens.

use metadata_core::metadata_version::MetadataVersion;
use metadata_core::record::DelegationTokenRecord;

use super::{ImportRemedy, StepResult, ZnodeImporter, check_size};
use crate::znode::token::TokenZnode;
use crate::znode::{MalformedData, Znode};

impl ZnodeImporter {
    /// A znode without data gives no record, as in Kafka: it is a token that was still being created.
    pub(super) fn import_token(&mut self, id: &str, znode: &Znode) -> StepResult {
        let Some(data) = znode.content() else { return Ok(Vec::new()) };
        let version = self.context.metadata_version;
        if !version.supports_delegation_tokens() {
            let reason = MalformedData::new(format!("metadata.version {version} can't hold delegation tokens"));
            return Err(reason.with_remedy(ImportRemedy::RaiseMetadataVersion(MetadataVersion::V3_6_IV2)));
        }

        let token = TokenZnode::decode(data).map_err(|error| error.with_remedy(ImportRemedy::Delete))?;
        if token.token_id != id {
            let reason = MalformedData::new(format!("`tokenId` {:?} is not the znode's name", token.token_id));
            return Err(reason.with_remedy(ImportRemedy::Delete));
        }

        let record = DelegationTokenRecord {
            owner: token.owner,
            requester: token.requester,
            renewers: token.renewers,
            issue_timestamp: token.issue_timestamp,
            max_timestamp: token.max_timestamp,
            expiration_timestamp: token.expiry_timestamp,
            token_id: token.token_id,
            ..Default::default()
        };
        let record = record.into();
        check_size(&record).map_err(|error| error.with_remedy(ImportRemedy::Delete))?;
        Ok(vec![record])
    }
}
