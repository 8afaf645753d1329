//! Access control entries: `/kafka-acl/<Type>/<name>` for literal names, `/kafka-acl-extended/prefixed/<Type>/<name>`
//! for prefixes (Kafka: `ZkData.scala`, `AclEntry.java`).

use std::collections::BTreeSet;

use bytes::Bytes;

use super::MalformedData;
use super::json::{JsonObject, ObjectWriter};

/// How the name of an access control resource is matched. The codes are Kafka's.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum PatternType {
    /// Exactly this name, or `*` for all names: code 3.
    Literal,
    /// Every name with this prefix: code 4.
    Prefixed,
}

impl PatternType {
    /// Both types, in the order in which Kafka reads them.
    pub const ALL: [Self; 2] = [Self::Literal, Self::Prefixed];

    /// Kafka's code in records.
    pub fn code(self) -> i8 {
        match self {
            Self::Literal => 3,
            Self::Prefixed => 4,
        }
    }

    /// The type with this code, if ZooKeeper supports it.
    pub fn from_code(code: i8) -> Option<Self> {
        Self::ALL.into_iter().find(|pattern| pattern.code() == code)
    }
}

/// The kind of resource that an access control entry is about. The codes are Kafka's.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ResourceType {
    /// Code 2.
    Topic,
    /// Code 3.
    Group,
    /// Code 4.
    Cluster,
    /// Code 5.
    TransactionalId,
    /// Code 6.
    DelegationToken,
    /// Code 7.
    User,
}

impl ResourceType {
    /// All types, in the order of their codes. Each has a directory under both roots.
    pub const ALL: [Self; 6] =
        [Self::Topic, Self::Group, Self::Cluster, Self::TransactionalId, Self::DelegationToken, Self::User];

    /// Kafka's code in records.
    pub fn code(self) -> i8 {
        match self {
            Self::Topic => 2,
            Self::Group => 3,
            Self::Cluster => 4,
            Self::TransactionalId => 5,
            Self::DelegationToken => 6,
            Self::User => 7,
        }
    }

    /// The type with this code, if ZooKeeper supports it.
    pub fn from_code(code: i8) -> Option<Self> {
        Self::ALL.into_iter().find(|resource| resource.code() == code)
    }

    /// The name of the type's directory.
    pub fn directory(self) -> &'static str {
        match self {
            Self::Topic => "Topic",
            Self::Group => "Group",
            Self::Cluster => "Cluster",
            Self::TransactionalId => "TransactionalId",
            Self::DelegationToken => "DelegationToken",
            Self::User => "User",
        }
    }

    /// The type with this directory.
    pub(crate) fn from_directory(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|resource| resource.directory() == name)
    }

    /// The type's name in change notifications.
    pub(crate) fn notification_name(self) -> &'static str {
        match self {
            Self::Topic => "TOPIC",
            Self::Group => "GROUP",
            Self::Cluster => "CLUSTER",
            Self::TransactionalId => "TRANSACTIONAL_ID",
            Self::DelegationToken => "DELEGATION_TOKEN",
            Self::User => "USER",
        }
    }
}

/// Words of operations; the index is Kafka's code.
const OPERATIONS: [&str; 15] = [
    "Unknown",
    "Any",
    "All",
    "Read",
    "Write",
    "Create",
    "Delete",
    "Alter",
    "Describe",
    "ClusterAction",
    "DescribeConfigs",
    "AlterConfigs",
    "IdempotentWrite",
    "CreateTokens",
    "DescribeTokens",
];

/// Words of permissions; the index is Kafka's code.
const PERMISSIONS: [&str; 4] = ["Unknown", "Any", "Deny", "Allow"];

/// Kafka's code for a word it does not know.
pub const UNKNOWN: i8 = 0;

/// The code of a word, which is its index in `words`. An exact match is tried first, then one that ignores case
/// (`SecurityUtils.java`). Without a match the code is [`UNKNOWN`].
fn find_code(words: &[&str], word: &str) -> i8 {
    let upper = word.to_uppercase();
    let index = words
        .iter()
        .position(|known| *known == word)
        .or_else(|| words.iter().position(|known| known.to_uppercase() == upper))
        .unwrap_or_default();
    i8::try_from(index).unwrap_or(UNKNOWN)
}

fn find_word(words: &[&'static str], code: i8) -> Option<&'static str> {
    usize::try_from(code).ok().and_then(|index| words.get(index)).copied()
}

/// The word for an operation's code, `None` if ZooKeeper has none.
pub fn operation_word(code: i8) -> Option<&'static str> {
    find_word(&OPERATIONS, code)
}

/// The word for a permission's code, `None` if ZooKeeper has none.
pub fn permission_word(code: i8) -> Option<&'static str> {
    find_word(&PERMISSIONS, code)
}

/// One entry of a resource. The codes are Kafka's. Entries with codes that have no word are not encoded, so check
/// [`operation_word`] and [`permission_word`] first.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ResourceAclEntry {
    /// The principal, for example `User:alice`.
    pub principal: String,
    /// The client's host; `*` for any host.
    pub host: String,
    /// The operation, or [`UNKNOWN`] for a word that Kafka doesn't know: such an entry matches nothing.
    pub operation: i8,
    /// The permission, or [`UNKNOWN`] for a word that Kafka doesn't know.
    pub permission_type: i8,
}

/// All entries of one resource.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct AclZnode {
    /// The entries; duplicates count once.
    pub entries: BTreeSet<ResourceAclEntry>,
    /// Words of operations and permissions that were read as [`UNKNOWN`].
    pub unknown_words: BTreeSet<String>,
}

impl AclZnode {
    /// Creates the content of a node with these entries.
    pub fn new(entries: impl IntoIterator<Item = ResourceAclEntry>) -> Self {
        Self { entries: entries.into_iter().collect(), unknown_words: BTreeSet::new() }
    }

    /// Decodes the znode's data. No data means no entries.
    ///
    /// # Errors
    /// The data is not a JSON object, has a version other than 1, lacks a value, has one of the wrong type, or has a
    /// principal without a colon.
    pub fn decode(data: Option<&[u8]>) -> Result<Self, MalformedData> {
        let Some(data) = data.filter(|data| !data.is_empty()) else { return Ok(Self::default()) };
        let json = JsonObject::parse(data)?;
        match json.int("version")? {
            1 => {}
            other => return Err(MalformedData::new(format!("version {other} is unknown, expected 1"))),
        }

        let mut node = Self::default();
        for acl in json.objects("acls")? {
            let principal = check_principal(acl.string("principal")?)?.to_owned();
            let host = acl.string("host")?.to_owned();
            let operation = node.parse_code(&OPERATIONS, acl.string("operation")?);
            let permission_type = node.parse_code(&PERMISSIONS, acl.string("permissionType")?);
            node.entries.insert(ResourceAclEntry { principal, host, operation, permission_type });
        }
        Ok(node)
    }

    fn parse_code(&mut self, words: &[&str], word: &str) -> i8 {
        let code = find_code(words, word);
        if code == UNKNOWN {
            self.unknown_words.insert(word.to_owned());
        }
        code
    }

    /// Encodes the znode's data, with sorted entries.
    pub fn encode(&self) -> Bytes {
        let acls = self.entries.iter().filter_map(|entry| {
            Some(
                ObjectWriter::new()
                    .string("principal", &entry.principal)
                    .string("permissionType", permission_word(entry.permission_type)?)
                    .string("operation", operation_word(entry.operation)?)
                    .string("host", &entry.host),
            )
        });
        ObjectWriter::new().int("version", 1).objects("acls", acls).finish()
    }
}

/// Checks that a text is `type:name` (Kafka: `SecurityUtils.parseKafkaPrincipal`).
pub(super) fn check_principal(text: &str) -> Result<&str, MalformedData> {
    match text.split_once(':') {
        Some(_) => Ok(text),
        None => Err(MalformedData::new(format!("the principal {text:?} is not of the form type:name"))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn kafkas_form_is_read_and_written() {
        let json = r#"{"version":1,"acls":[{"principal":"User:alice","permissionType":"Allow","operation":"Read","host":"*"}]}"#;
        let node = AclZnode::decode(Some(json.as_bytes())).unwrap();
        let entry =
            ResourceAclEntry { principal: "User:alice".into(), host: "*".into(), operation: 3, permission_type: 3 };
        assert_eq!(node, AclZnode::new([entry]));
        assert_eq!(node.encode(), json);
    }

    #[test]
    fn words_are_matched_as_kafka_matches_them() {
        let cases = [
            ("ClusterAction", 9),
            ("clusteraction", 9),
            ("CLUSTERACTION", 9),
            ("CLUSTER_ACTION", UNKNOWN),
            ("DescribeTokens", 14),
            ("all", 2),
            ("Any", 1),
            ("Unknown", UNKNOWN),
            ("TwoPhaseCommit", UNKNOWN),
            ("", UNKNOWN),
        ];
        for (word, expected) in cases {
            assert_eq!(find_code(&OPERATIONS, word), expected, "{word}");
        }
        assert_eq!(find_code(&PERMISSIONS, "deny"), 2);
        assert_eq!(find_code(&PERMISSIONS, "Allow"), 3);
    }

    #[test]
    fn unknown_words_are_kept_as_unknown_and_reported() {
        let json = br#"{"version":1,"acls":[{"principal":"User:a:b","permissionType":"Permit","operation":"Fly","host":"*"}]}"#;
        let node = AclZnode::decode(Some(json)).unwrap();
        let entry = ResourceAclEntry {
            principal: "User:a:b".into(),
            host: "*".into(),
            operation: UNKNOWN,
            permission_type: UNKNOWN,
        };
        assert_eq!(node.entries, BTreeSet::from([entry]));
        assert_eq!(node.unknown_words, BTreeSet::from(["Fly".to_owned(), "Permit".to_owned()]));
        let again = AclZnode::decode(Some(&node.encode())).unwrap();
        assert_eq!(again.entries, node.entries);
    }

    #[test]
    fn no_data_mean_no_entries() {
        assert_eq!(AclZnode::decode(None), Ok(AclZnode::default()));
        assert_eq!(AclZnode::decode(Some(b"")), Ok(AclZnode::default()));
    }

    #[test]
    fn what_is_wrong_is_said() {
        let cases = [
            (r#"{"version":2,"acls":[]}"#, "version 2"),
            (r#"{"acls":[]}"#, "`version`"),
            (r#"{"version":1}"#, "`acls`"),
            (
                r#"{"version":1,"acls":[{"principal":"alice","permissionType":"Allow","operation":"Read","host":"*"}]}"#,
                "type:name",
            ),
            (r#"{"version":1,"acls":[{"principal":"User:a","permissionType":"Allow","operation":"Read"}]}"#, "`host`"),
            (r#"{"version":1,"acls":["x"]}"#, "`acls`"),
        ];
        for (json, reason) in cases {
            let error = AclZnode::decode(Some(json.as_bytes())).unwrap_err().to_string();
            assert!(error.contains(reason), "{json}: {error}");
        }
    }

    #[test]
    fn every_code_survives_the_round_trip() {
        for resource in ResourceType::ALL {
            assert_eq!(ResourceType::from_code(resource.code()), Some(resource));
            assert_eq!(ResourceType::from_directory(resource.directory()), Some(resource));
        }
        for pattern in PatternType::ALL {
            assert_eq!(PatternType::from_code(pattern.code()), Some(pattern));
        }
        for code_in in 0..15 {
            assert_eq!(find_code(&OPERATIONS, operation_word(code_in).unwrap()), code_in);
        }
        assert_eq!(operation_word(15), None);
        assert_eq!(operation_word(-1), None);
        assert_eq!(permission_word(4), None);
    }

    proptest! {
        #[test]
        fn any_entries_survive_the_round_trip(
            entries in proptest::collection::vec(("[A-Za-z]+:.*", ".*", 1i8..15, 1i8..4), 0..6),
        ) {
            let node = AclZnode::new(entries.into_iter().map(|(principal, host, operation, permission_type)| ResourceAclEntry {
                principal, host, operation, permission_type,
            }));
            prop_assert_eq!(AclZnode::decode(Some(&node.encode())), Ok(node));
        }
    }
}
