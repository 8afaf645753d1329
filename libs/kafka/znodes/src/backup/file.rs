//! The file format of a backup: one JSON object per line, sorted by path so that two backups can be compared.
//!
//! The first line describes where the znodes come from. Each other line is one znode:
//!
//! | key | |
//! | --- | --- |
//! | `path` | path within the chroot |
//! | `data` | data as text; missing if there is none |
//! | `base64` | instead of `data`, if the data is not UTF-8 |
//! | `version` | data version; missing if 0 |
//! | `cversion` | number of creations and deletions of children; missing if 0 |
//! | `czxid` | zxid of the znode's creation, which is a broker's epoch; only for running brokers |
//! | `ephemeral` | `true`; missing if it is not |
//! | `acl` | entries as `scheme:id:rights`, rights as `cdrwa`; missing if any client may do anything |

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use metadata_core::stored_format::{USE_NEWER_BUILD, UnreadableData};
use serde::{Deserialize, Serialize};

use super::{BackupOrigin, BackupZnode, FORMAT, ZkBackup};
use crate::znode::access_list::{ZkAcl, ZkAclEntry, ZkPermissions};

/// Rights in the letters and order of ZooKeeper's own tools.
const RIGHTS: [(char, ZkPermissions); 5] = [
    ('c', ZkPermissions::CREATE),
    ('d', ZkPermissions::DELETE),
    ('r', ZkPermissions::READ),
    ('w', ZkPermissions::WRITE),
    ('a', ZkPermissions::ADMIN),
];

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct BackupLine {
    path: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    data: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    base64: Option<String>,
    #[serde(default, skip_serializing_if = "is_default")]
    version: i32,
    #[serde(default, skip_serializing_if = "is_default")]
    cversion: i32,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    czxid: Option<i64>,
    #[serde(default, skip_serializing_if = "is_default")]
    ephemeral: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    acl: Option<Vec<String>>,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

impl ZkBackup {
    /// The text of the backup's file.
    pub fn to_text(&self) -> String {
        let mut text = to_json_line(&self.origin);
        for (path, znode) in &self.znodes {
            text.push_str(&to_json_line(&BackupLine::new(path, znode)));
        }
        text
    }

    /// Parses the text of a backup's file.
    ///
    /// # Errors
    /// The text is not a backup, and the message names the line; or it is of a newer format.
    pub fn parse(text: &str) -> Result<Self, BackupFormatError> {
        let mut lines = text.lines().enumerate().map(|(number, line)| (number + 1, line));
        let first = lines.next().map(|(_, line)| line).unwrap_or_default();
        let origin: BackupOrigin =
            FORMAT.parse_json_versioned_by("format", first.as_bytes()).map_err(|why| match why {
                UnreadableData::Newer { .. } => BackupFormatError::new(format!("it was {why}; {USE_NEWER_BUILD}")),
                _ => BackupFormatError::new(format!("line 1: {why}")),
            })?;

        let mut znodes = BTreeMap::new();
        for (number, line) in lines {
            let line_error = |reason: String| BackupFormatError::new(format!("line {number}: {reason}"));
            let line: BackupLine = serde_json::from_str(line).map_err(|error| line_error(error.to_string()))?;
            let (path, znode) = line.into_znode().map_err(|error| line_error(error.0))?;
            if znodes.last_key_value().is_some_and(|(last, _)| *last >= path) {
                return Err(line_error(format!("{path} is out of order")));
            }
            znodes.insert(path, znode);
        }
        Ok(Self { origin, znodes })
    }
}

/// One line of JSON. Serializing these types can't fail.
fn to_json_line(line: &impl Serialize) -> String {
    let mut text = serde_json::to_string(line).unwrap_or_default();
    text.push('\n');
    text
}

impl BackupLine {
    fn new(path: &str, znode: &BackupZnode) -> Self {
        let (data, base64) = match std::str::from_utf8(&znode.data) {
            Ok("") => (None, None),
            Ok(text) => (Some(text.to_owned()), None),
            Err(_) => (None, Some(STANDARD.encode(&znode.data))),
        };
        let is_open = znode.acl == ZkAcl::world_all();
        let acl = if is_open { None } else { Some(znode.acl.entries().iter().map(format_acl_entry).collect()) };
        Self {
            path: path.to_owned(),
            data,
            base64,
            version: znode.version,
            cversion: znode.cversion,
            czxid: znode.czxid,
            ephemeral: znode.ephemeral,
            acl,
        }
    }

    fn into_znode(self) -> Result<(String, BackupZnode), BackupFormatError> {
        let data = match (self.data, self.base64) {
            (Some(_), Some(_)) => return Err(BackupFormatError::new(format!("{} has data twice", self.path))),
            (Some(text), None) => Bytes::from(text),
            (None, Some(base64)) => STANDARD
                .decode(base64)
                .map_err(|error| BackupFormatError::new(format!("{}: {error}", self.path)))?
                .into(),
            (None, None) => Bytes::new(),
        };
        let acl = match self.acl {
            None => ZkAcl::world_all(),
            Some(entries) => ZkAcl::new(entries.iter().map(|text| parse_acl_entry(text)).collect::<Result<_, _>>()?),
        };
        let Self { version, cversion, czxid, ephemeral, .. } = self;
        Ok((self.path, BackupZnode { data, version, cversion, czxid, ephemeral, acl }))
    }
}

fn format_acl_entry(entry: &ZkAclEntry) -> String {
    let rights = RIGHTS.iter().filter(|(_, right)| entry.permissions.contains(*right));
    let rights: String = rights.map(|(letter, _)| *letter).collect();
    format!("{}:{}:{rights}", entry.scheme, entry.id)
}

fn parse_acl_entry(text: &str) -> Result<ZkAclEntry, BackupFormatError> {
    let malformed = || BackupFormatError::new(format!("{text:?} is not scheme:id:rights"));
    let (scheme, rest) = text.split_once(':').ok_or_else(malformed)?;
    // An id may contain colons.
    let (id, rights) = rest.rsplit_once(':').ok_or_else(malformed)?;
    let mut permissions = ZkPermissions::from_bits(0);
    for letter in rights.chars() {
        let (_, right) = RIGHTS.iter().find(|(known, _)| *known == letter).ok_or_else(malformed)?;
        permissions = permissions | *right;
    }
    Ok(ZkAclEntry { permissions, scheme: scheme.to_owned().into(), id: id.to_owned().into() })
}

/// A file that is not a backup, or a damaged one. The text names the line.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct BackupFormatError(String);

impl BackupFormatError {
    /// An error with this reason.
    pub fn new(reason: impl std::fmt::Display) -> Self {
        Self(reason.to_string())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::znode::Znode;

    fn znode(data: &[u8]) -> BackupZnode {
        BackupZnode {
            data: Bytes::copy_from_slice(data),
            version: 0,
            cversion: 0,
            czxid: None,
            ephemeral: false,
            acl: ZkAcl::world_all(),
        }
    }

    fn tree(znodes: impl IntoIterator<Item = (&'static str, BackupZnode)>) -> ZkBackup {
        let znodes = znodes.into_iter().map(|(path, znode)| (path.to_owned(), znode)).collect();
        ZkBackup { origin: BackupOrigin::new("3.9.2", "healthy", "s"), znodes }
    }

    #[test]
    fn the_file_is_as_documented() {
        let acl = ZkAcl::new(vec![
            ZkAclEntry { permissions: ZkPermissions::ALL, scheme: "sasl".into(), id: "a:b".into() },
            ZkAclEntry { permissions: ZkPermissions::READ, scheme: "world".into(), id: "anyone".into() },
        ]);
        let broker = BackupZnode { version: 1, czxid: Some(7), ephemeral: true, ..znode(b"{\"a\":\"\xc3\xbc\"}") };
        let tree =
            tree([("/b", broker), ("/a", BackupZnode { cversion: 3, acl, ..znode(b"") }), ("/c", znode(&[0xff, 0]))]);
        let text = tree.to_text();
        let expected = r#"{"format":1,"kafka":"3.9.2","state":"healthy","password_encoder_secret":"s"}
{"path":"/a","cversion":3,"acl":["sasl:a:b:cdrwa","world:anyone:r"]}
{"path":"/b","data":"{\"a\":\"ü\"}","version":1,"czxid":7,"ephemeral":true}
{"path":"/c","base64":"/wA="}
"#;
        assert_eq!(text, expected);
        assert_eq!(ZkBackup::parse(&text), Ok(tree));
    }

    #[test]
    fn what_is_no_such_file_is_refused_with_the_line() {
        let head = tree([]).to_text();
        for (text, reason) in [
            (String::new(), "line 1: "),
            (head.replace("\"format\":1", "\"format\":2"), "it was written by a newer zk2kraft: format 2"),
            ("{\"format\":2}\n".to_owned(), "it was written by a newer zk2kraft: format 2"),
            (format!("{head}{{\"path\":\"/b\"}}\n{{\"path\":\"/a\"}}\n"), "line 3: /a is out of order"),
            (format!("{head}{{\"path\":\"/a\"}}\n{{\"path\":\"/a\"}}\n"), "line 3: /a is out of order"),
            (format!("{head}{{\"path\":\"/a\",\"x\":1}}\n"), "line 2: unknown field"),
            (format!("{head}{{\"path\":\"/a\",\"data\":\"\",\"base64\":\"\"}}\n"), "line 2: /a has data twice"),
            (format!("{head}{{\"path\":\"/a\",\"acl\":[\"world\"]}}\n"), "line 2: \"world\" is not"),
            (format!("{head}{{\"path\":\"/a\",\"acl\":[\"world:anyone:x\"]}}\n"), "line 2: \"world:anyone:x\" is not"),
        ] {
            let error = ZkBackup::parse(&text).unwrap_err();
            assert!(error.to_string().starts_with(reason), "{error}");
        }
    }

    #[test]
    fn an_import_gets_no_data_where_there_are_none() {
        let znodes = tree([("/a", znode(b"")), ("/b", BackupZnode { version: 5, ..znode(b"x") })]).znodes();
        assert_eq!(znodes["/a"], Znode::container());
        assert_eq!(znodes["/b"], Znode::new("x", 5.into()));
    }

    proptest! {
        #[test]
        fn what_is_written_is_read_back(
            nodes in proptest::collection::btree_map("(/[^/\\n]{1,6}){1,3}", (any::<Vec<u8>>(), 0..9i32, 0..9i32, any::<Option<i64>>(), any::<bool>(), 0..32i32), 0..6)
        ) {
            let znodes = nodes.into_iter().map(|(path, (data, version, cversion, czxid, ephemeral, bits))| {
                let permissions = ZkPermissions::from_bits(bits);
                let acl = ZkAcl::new(vec![ZkAclEntry { permissions, scheme: "ip".into(), id: "::1".into() }]);
                (path, BackupZnode { data: data.into(), version, cversion, czxid, ephemeral, acl })
            });
            let tree = ZkBackup { origin: BackupOrigin::new("x", "y", "z"), znodes: znodes.collect() };
            prop_assert_eq!(ZkBackup::parse(&tree.to_text()), Ok(tree));
        }
    }
}
