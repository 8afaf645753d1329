//! Delegation tokens.

use std::sync::Arc;

use bytes::Bytes;
use imbl::ordmap::DiffItem;
use metadata_core::image::{DelegationToken, MetadataImage};
use metadata_core::store::UnrepresentableEntity;

use super::planner::{OpPlanner, unrepresentable_entity};
use super::{ExpectedZnode, ProjectedEntity};
use crate::znode::name::path_component_error;
use crate::znode::path;
use crate::znode::token::TokenZnode;

/// Why a token can't be stored in ZooKeeper, if it can't.
pub(super) fn unrepresentable_token(id: &str, token: &DelegationToken) -> Option<UnrepresentableEntity> {
    let mut principals = [&token.owner, &token.requester].into_iter().chain(&token.renewers);
    let reason = if let Some(reason) = path_component_error(id) {
        format!("its id is not a znode: {reason}")
    } else if !principals.all(|principal| principal.contains(':')) {
        "a principal is not of the form type:name".to_owned()
    } else {
        return None;
    };
    Some(unrepresentable_entity(format!("delegation token {id:?}"), reason))
}

fn encode_token(id: &str, token: &DelegationToken) -> Bytes {
    TokenZnode {
        token_id: id.to_owned(),
        owner: token.owner.to_string(),
        requester: token.requester.to_string(),
        renewers: token.renewers.iter().map(|renewer| renewer.to_string()).collect(),
        issue_timestamp: token.issue_timestamp,
        max_timestamp: token.max_timestamp,
        expiry_timestamp: token.expiration_timestamp,
    }
    .encode()
}

pub(super) fn node(image: &MetadataImage, id: &str) -> Option<ExpectedZnode> {
    let token = image.tokens().get(id).filter(|token| unrepresentable_token(id, token).is_none())?;
    Some(ExpectedZnode::with_data(path::token(id), encode_token(id, token)))
}

pub(super) fn project(before: &MetadataImage, after: &MetadataImage, planner: &mut OpPlanner<'_>) {
    for item in before.tokens().diff(after.tokens()) {
        let (id, old, new) = match item {
            DiffItem::Add(id, new) => (id, None, Some(new)),
            DiffItem::Remove(id, old) => (id, Some(old), None),
            DiffItem::Update { old: (id, old), new: (_, new) } => (id, Some(old), Some(new)),
        };
        let is_representable = |token: &&Arc<DelegationToken>| unrepresentable_token(id, token).is_none();
        let entity = ProjectedEntity::Token(Arc::clone(id));
        planner.replace(
            &entity,
            &path::token(id),
            old.filter(is_representable),
            new.filter(is_representable),
            |token| encode_token(id, token),
        );
        planner.note_unrepresentable(new.and_then(|token| unrepresentable_token(id, token)));
    }
}
