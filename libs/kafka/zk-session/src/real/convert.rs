//! Converts between our types and those of the `zookeeper-client` crate. The most important function is [`classify`].

use std::borrow::Cow;

use bytes::Bytes;
use metadata_core::id::ZkVersion;
use zookeeper_client as zk;

use crate::{
    CreateMode, NodeData, OpResult, ReadOutcome, Stat, UnknownCause, WatchEvent, ZkAcl, ZkAclEntry, ZkCode, ZkError,
    ZkPermissions,
};

/// What an error of the crate means for the request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ErrorClass {
    /// The request was certainly not applied.
    Definite(ZkCode),
    /// The request may or may not be applied.
    Unknown(UnknownCause),
}

/// Codes below -100 that are about the session and not about the request (`KeeperException.Code`).
const SESSION_CODES: [i32; 5] = [
    -112, // session expired
    -115, // authentication failed
    -118, // session moved
    -122, // request timed out in the server
    -124, // session closed, SASL required
];

/// Classifies an error. Only codes by which the server itself, or the crate before sending, refuses a request are
/// definite; every error that is not listed here is unknown. The crate reports a lost connection in several ways
/// (`ConnectionLoss`, an IO error, an internal error when its task is gone), so a list of the unknown ones would never
/// be complete.
pub(super) fn classify(error: &zk::Error) -> ErrorClass {
    match error {
        zk::Error::NoNode => ErrorClass::Definite(ZkCode::NoNode),
        zk::Error::NodeExists => ErrorClass::Definite(ZkCode::NodeExists),
        zk::Error::BadVersion => ErrorClass::Definite(ZkCode::BadVersion),
        zk::Error::NotEmpty => ErrorClass::Definite(ZkCode::NotEmpty),
        zk::Error::NoAuth => ErrorClass::Definite(ZkCode::NoAuth),
        zk::Error::NoChildrenForEphemerals => ErrorClass::Definite(ZkCode::NoChildrenForEphemerals),
        zk::Error::InvalidAcl => ErrorClass::Definite(ZkCode::InvalidAcl),
        zk::Error::BadArguments(_) => ErrorClass::Definite(ZkCode::BadArguments),
        zk::Error::Unimplemented => ErrorClass::Definite(ZkCode::Unimplemented),
        zk::Error::MarshallingError => ErrorClass::Definite(ZkCode::MarshallingError),
        zk::Error::NotReadOnly => ErrorClass::Definite(ZkCode::NotReadOnly),
        zk::Error::QuotaExceeded => ErrorClass::Definite(ZkCode::QuotaExceeded),
        zk::Error::Throttled => ErrorClass::Definite(ZkCode::Throttled),
        zk::Error::ReconfigDisabled => ErrorClass::Definite(ZkCode::Other(-123)),
        zk::Error::UnexpectedErrorCode(code) if *code < -100 && !SESSION_CODES.contains(code) => {
            ErrorClass::Definite(ZkCode::Other(*code))
        }
        zk::Error::SessionExpired => ErrorClass::Unknown(UnknownCause::SessionExpired),
        zk::Error::AuthFailed => ErrorClass::Unknown(UnknownCause::AuthFailed),
        zk::Error::ClientClosed => ErrorClass::Unknown(UnknownCause::Closed),
        _ => ErrorClass::Unknown(UnknownCause::ConnectionLost),
    }
}

/// The error of a request about one node.
pub(super) fn request_error(error: &zk::Error, path: &str) -> ZkError {
    match classify(error) {
        ErrorClass::Definite(code) => ZkError::definite(code, path),
        ErrorClass::Unknown(cause) => ZkError::unknown(cause, error.to_string()),
    }
}

/// The error of op `index` of a multi that the server answered: whatever the code, nothing of the multi is applied.
pub(super) fn op_error(error: &zk::Error, index: usize, path: &str) -> ZkError {
    match (classify(error), error) {
        (ErrorClass::Definite(code), _) => ZkError::definite_op(code, index, path),
        (ErrorClass::Unknown(_), zk::Error::UnexpectedErrorCode(code)) if !SESSION_CODES.contains(code) => {
            ZkError::definite_op(ZkCode::Other(*code), index, path)
        }
        (ErrorClass::Unknown(cause), _) => ZkError::unknown(cause, error.to_string()),
    }
}

pub(super) fn stat(stat: &zk::Stat) -> Stat {
    Stat {
        czxid: stat.czxid,
        mzxid: stat.mzxid,
        ctime_ms: stat.ctime,
        mtime_ms: stat.mtime,
        version: ZkVersion(stat.version),
        cversion: stat.cversion,
        ephemeral_owner: stat.ephemeral_owner,
        data_length: stat.data_length,
        num_children: stat.num_children,
    }
}

pub(super) fn node_data(data: Vec<u8>, node_stat: &zk::Stat) -> NodeData {
    NodeData { data: Bytes::from(data), stat: stat(node_stat) }
}

pub(super) fn sorted(mut names: Vec<String>) -> Vec<String> {
    names.sort_unstable();
    names
}

pub(super) fn create_mode(mode: CreateMode) -> zk::CreateMode {
    match mode {
        CreateMode::Persistent => zk::CreateMode::Persistent,
        CreateMode::PersistentSequential => zk::CreateMode::PersistentSequential,
        CreateMode::Ephemeral => zk::CreateMode::Ephemeral,
        CreateMode::EphemeralSequential => zk::CreateMode::EphemeralSequential,
    }
}

const PERMISSIONS: [(ZkPermissions, zk::Permission); 5] = [
    (ZkPermissions::READ, zk::Permission::READ),
    (ZkPermissions::WRITE, zk::Permission::WRITE),
    (ZkPermissions::CREATE, zk::Permission::CREATE),
    (ZkPermissions::DELETE, zk::Permission::DELETE),
    (ZkPermissions::ADMIN, zk::Permission::ADMIN),
];

/// Converts an access list to the crate's type.
pub(super) fn acls(acl: &ZkAcl) -> Vec<zk::Acl> {
    let permission = |permissions: ZkPermissions| {
        PERMISSIONS
            .iter()
            .filter(|(ours, _)| permissions.contains(*ours))
            .fold(zk::Permission::NONE, |all, (_, theirs)| all | *theirs)
    };
    acl.entries()
        .iter()
        .map(|entry| zk::Acl::new(permission(entry.permissions), zk::AuthId::new(&entry.scheme, &entry.id)))
        .collect()
}

pub(super) fn acl(acls: &[zk::Acl]) -> ZkAcl {
    let permissions = |permission: zk::Permission| {
        let held = PERMISSIONS.iter().filter(|(_, theirs)| permission.has(*theirs));
        held.fold(ZkPermissions::from_bits(0), |all, (ours, _)| all | *ours)
    };
    let entries = acls.iter().map(|acl| ZkAclEntry {
        permissions: permissions(acl.permission()),
        scheme: Cow::Owned(acl.scheme().to_owned()),
        id: Cow::Owned(acl.id().to_owned()),
    });
    ZkAcl::new(entries.collect())
}

pub(super) fn op_result(result: zk::MultiWriteResult) -> Option<OpResult> {
    match result {
        zk::MultiWriteResult::Check => Some(OpResult::Check),
        zk::MultiWriteResult::Create { path, .. } => Some(OpResult::Create { path }),
        zk::MultiWriteResult::SetData { stat: after } => Some(OpResult::SetData { stat: stat(&after) }),
        zk::MultiWriteResult::Delete => Some(OpResult::Delete),
        _ => None,
    }
}

/// The outcome of one read; `None` if the failure isn't about the node that is read.
pub(super) fn read_outcome(result: zk::MultiReadResult) -> Option<ReadOutcome> {
    match result {
        zk::MultiReadResult::Data { data, stat } => Some(ReadOutcome::Data(node_data(data, &stat))),
        zk::MultiReadResult::Children { children } => Some(ReadOutcome::Children(sorted(children))),
        zk::MultiReadResult::Error { err } => match classify(&err) {
            ErrorClass::Definite(code) => Some(ReadOutcome::Failed(code)),
            ErrorClass::Unknown(_) => None,
        },
        _ => None,
    }
}

pub(super) fn watch_event(event: &zk::WatchedEvent) -> WatchEvent {
    match event.event_type {
        zk::EventType::NodeCreated => WatchEvent::Created,
        zk::EventType::NodeDeleted => WatchEvent::Deleted,
        zk::EventType::NodeDataChanged => WatchEvent::DataChanged,
        zk::EventType::NodeChildrenChanged => WatchEvent::ChildrenChanged,
        zk::EventType::Session => WatchEvent::Ended,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_servers_word_about_the_request_is_definite() {
        use UnknownCause::*;
        for (error, expected) in [
            (zk::Error::NoNode, ErrorClass::Definite(ZkCode::NoNode)),
            (zk::Error::NodeExists, ErrorClass::Definite(ZkCode::NodeExists)),
            (zk::Error::BadVersion, ErrorClass::Definite(ZkCode::BadVersion)),
            (zk::Error::NotEmpty, ErrorClass::Definite(ZkCode::NotEmpty)),
            (zk::Error::NoAuth, ErrorClass::Definite(ZkCode::NoAuth)),
            (zk::Error::NoChildrenForEphemerals, ErrorClass::Definite(ZkCode::NoChildrenForEphemerals)),
            (zk::Error::InvalidAcl, ErrorClass::Definite(ZkCode::InvalidAcl)),
            (zk::Error::BadArguments(&"x"), ErrorClass::Definite(ZkCode::BadArguments)),
            (zk::Error::Unimplemented, ErrorClass::Definite(ZkCode::Unimplemented)),
            (zk::Error::UnexpectedErrorCode(-120), ErrorClass::Definite(ZkCode::Other(-120))),
            // System errors, and codes about the session.
            (zk::Error::UnexpectedErrorCode(0), ErrorClass::Unknown(ConnectionLost)),
            (zk::Error::UnexpectedErrorCode(-1), ErrorClass::Unknown(ConnectionLost)),
            (zk::Error::UnexpectedErrorCode(-4), ErrorClass::Unknown(ConnectionLost)),
            (zk::Error::UnexpectedErrorCode(-7), ErrorClass::Unknown(ConnectionLost)),
            (zk::Error::UnexpectedErrorCode(-100), ErrorClass::Unknown(ConnectionLost)),
            (zk::Error::UnexpectedErrorCode(-122), ErrorClass::Unknown(ConnectionLost)),
            (zk::Error::SessionMoved, ErrorClass::Unknown(ConnectionLost)),
            (zk::Error::ConnectionLoss, ErrorClass::Unknown(ConnectionLost)),
            (zk::Error::Timeout, ErrorClass::Unknown(ConnectionLost)),
            (zk::Error::NoHosts, ErrorClass::Unknown(ConnectionLost)),
            (zk::Error::RuntimeInconsistent, ErrorClass::Unknown(ConnectionLost)),
            (zk::Error::UnexpectedError("x".to_owned()), ErrorClass::Unknown(ConnectionLost)),
            (zk::Error::SessionExpired, ErrorClass::Unknown(SessionExpired)),
            (zk::Error::AuthFailed, ErrorClass::Unknown(AuthFailed)),
            (zk::Error::ClientClosed, ErrorClass::Unknown(Closed)),
        ] {
            assert_eq!(classify(&error), expected, "{error:?}");
        }
    }

    #[test]
    fn any_code_of_an_op_of_an_answered_multi_is_definite_unless_it_is_about_the_session() {
        for (error, definite) in [
            (zk::Error::NoNode, true),
            (zk::Error::UnexpectedErrorCode(-3), true),
            (zk::Error::UnexpectedErrorCode(-120), true),
            (zk::Error::UnexpectedErrorCode(-122), false),
            (zk::Error::SessionMoved, false),
        ] {
            assert_eq!(op_error(&error, 3, "/a").is_definite(), definite, "{error:?}");
        }
    }

    #[test]
    fn access_control_lists_survive_the_way_there_and_back() {
        for list in [
            ZkAcl::world_all(),
            ZkAcl::creator_all_world_read(),
            ZkAcl::new(vec![ZkAclEntry {
                permissions: ZkPermissions::READ | ZkPermissions::ADMIN,
                scheme: "digest".into(),
                id: "user:hash".into(),
            }]),
        ] {
            assert_eq!(acl(&acls(&list)), list);
        }
    }
}
