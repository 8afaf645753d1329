//! Which clients may read and write a znode that we create. Access lists are set at creation; setting data never
//! changes them.

/// The access list that a new znode gets (Kafka: `ZkData.defaultAcls`).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum ZnodeAccess {
    /// `world:anyone` has all rights.
    Open,
    /// The creator has all rights, and any client may read.
    CreatorAndReaders,
    /// The creator has all rights, and other clients have none.
    CreatorOnly,
}

/// Paths with these prefixes contain secrets. They are compared as plain text, as in Kafka.
const SENSITIVE: [&str; 3] = ["/config/users", "/config/brokers", "/delegation_token/tokens"];

/// The access list for a znode created at `path`; `secure` is `zookeeper.set.acl`.
///
/// The path must be absolute. Kafka's own migration chooses the list for new config znodes by a path without its root,
/// with the result that any client can read credentials.
pub fn access_for(path: &str, secure: bool) -> ZnodeAccess {
    if !secure || path == "/consumers" {
        ZnodeAccess::Open
    } else if SENSITIVE.iter().any(|prefix| path.starts_with(prefix)) {
        ZnodeAccess::CreatorOnly
    } else {
        ZnodeAccess::CreatorAndReaders
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn access_lists_are_kafkas() {
        let cases = [
            ("/consumers", ZnodeAccess::Open),
            ("/consumers/g", ZnodeAccess::CreatorAndReaders),
            ("/config/users", ZnodeAccess::CreatorOnly),
            ("/config/users/alice", ZnodeAccess::CreatorOnly),
            ("/config/users/alice/clients/app", ZnodeAccess::CreatorOnly),
            ("/config/brokers/1", ZnodeAccess::CreatorOnly),
            ("/config/brokers/<default>", ZnodeAccess::CreatorOnly),
            ("/delegation_token/tokens/t", ZnodeAccess::CreatorOnly),
            ("/delegation_token/token_changes", ZnodeAccess::CreatorAndReaders),
            ("/config/topics/t", ZnodeAccess::CreatorAndReaders),
            ("/config/clients/c", ZnodeAccess::CreatorAndReaders),
            ("/brokers/topics/t", ZnodeAccess::CreatorAndReaders),
        ];
        for (path, secure) in cases {
            assert_eq!(access_for(path, true), secure, "{path}");
            assert_eq!(access_for(path, false), ZnodeAccess::Open, "{path}");
        }
    }
}
