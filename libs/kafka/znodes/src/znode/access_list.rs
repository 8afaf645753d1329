//! Access control lists of nodes.

use std::borrow::Cow;
use std::fmt;
use std::ops::BitOr;

/// What an entry of a list allows: a set of five bits, numbered as in ZooKeeper.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct ZkPermissions(i32);

impl ZkPermissions {
    /// The right to read data and list children.
    pub const READ: Self = Self(1);
    /// The right to set data.
    pub const WRITE: Self = Self(2);
    /// The right to create children.
    pub const CREATE: Self = Self(4);
    /// The right to delete children.
    pub const DELETE: Self = Self(8);
    /// The right to change the list.
    pub const ADMIN: Self = Self(16);
    /// All five rights.
    pub const ALL: Self = Self(31);

    /// The known bits among `bits`.
    pub fn from_bits(bits: i32) -> Self {
        Self(bits & Self::ALL.0)
    }

    /// The number that ZooKeeper stores.
    pub fn bits(self) -> i32 {
        self.0
    }

    /// Whether all of `other` is allowed.
    pub fn contains(self, other: Self) -> bool {
        self.0 & other.0 == other.0
    }
}

impl BitOr for ZkPermissions {
    type Output = Self;

    fn bitor(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }
}

/// One entry of a list: which identity may do what.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct ZkAclEntry {
    /// The rights that the entry grants.
    pub permissions: ZkPermissions,
    /// ZooKeeper's scheme: `world`, `auth`, `digest`, `sasl`, `x509`, `ip`.
    pub scheme: Cow<'static, str>,
    /// The identity within the scheme. `anyone` for `world`, empty for `auth`.
    pub id: Cow<'static, str>,
}

/// A digest id ends in a hash of the password, which is not shown.
impl fmt::Debug for ZkAclEntry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let id = match (self.scheme.as_ref(), self.id.split_once(':')) {
            ("digest", Some((user, _))) => format!("{user}:[redacted]"),
            _ => self.id.to_string(),
        };
        write!(f, "{}:{}={:#04x}", self.scheme, id, self.permissions.bits())
    }
}

/// An access control list. It is never empty in ZooKeeper, which refuses an empty one when a node is created.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct ZkAcl(Cow<'static, [ZkAclEntry]>);

const fn entry(permissions: ZkPermissions, scheme: &'static str, id: &'static str) -> ZkAclEntry {
    ZkAclEntry { permissions, scheme: Cow::Borrowed(scheme), id: Cow::Borrowed(id) }
}

static WORLD_ALL: [ZkAclEntry; 1] = [entry(ZkPermissions::ALL, "world", "anyone")];
static CREATOR_ALL: [ZkAclEntry; 1] = [entry(ZkPermissions::ALL, "auth", "")];
static CREATOR_ALL_WORLD_READ: [ZkAclEntry; 2] =
    [entry(ZkPermissions::ALL, "auth", ""), entry(ZkPermissions::READ, "world", "anyone")];

impl ZkAcl {
    /// Any client may do anything. This is Kafka's list for every node unless `zookeeper.set.acl` is on.
    pub fn world_all() -> Self {
        Self(Cow::Borrowed(&WORLD_ALL))
    }

    /// Only the identities of the session that creates the node. Kafka's list for sensitive nodes in secure mode
    /// (`ZkData.defaultAcls`). ZooKeeper stores the identities, not this list; without any it refuses with
    /// `InvalidAcl`.
    pub fn creator_all() -> Self {
        Self(Cow::Borrowed(&CREATOR_ALL))
    }

    /// Like [`ZkAcl::creator_all`], but any client may read. Kafka's list for the other nodes in secure mode.
    pub fn creator_all_world_read() -> Self {
        Self(Cow::Borrowed(&CREATOR_ALL_WORLD_READ))
    }

    /// A custom list.
    pub fn new(entries: Vec<ZkAclEntry>) -> Self {
        Self(Cow::Owned(entries))
    }

    /// The entries in their order.
    pub fn entries(&self) -> &[ZkAclEntry] {
        &self.0
    }
}
