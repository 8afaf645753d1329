//! The history of a ZooKeeper server, from its transaction log (`org.apache.zookeeper.server.persistence.FileTxnLog`).
//!
//! A file consists of a header (magic `ZKLG`, version 2, database id) and entries: checksum, length, transaction, end
//! mark. A server writes each transaction before it answers, with the session that requested it, including refused
//! ones.

mod checker;

use std::fs;
use std::path::Path;

use diagnostics::Failure;

pub use self::checker::{HistoryVerdict, RoleClaim};

const MAGIC: &[u8] = b"ZKLG";
const HEADER_BYTES: usize = 16;
const END_MARK: u8 = 0x42;

/// The codes in `ZooDefs.OpCode` that change data.
mod op {
    pub(super) const CREATE: i32 = 1;
    pub(super) const DELETE: i32 = 2;
    pub(super) const SET_DATA: i32 = 5;
    pub(super) const SET_ACL: i32 = 7;
    pub(super) const CHECK: i32 = 13;
    pub(super) const MULTI: i32 = 14;
    pub(super) const CREATE2: i32 = 15;
    pub(super) const ERROR: i32 = -1;
}

/// `KeeperException.Code.RUNTIMEINCONSISTENCY`: the result of the ops after the failed one in a multi.
const NOT_TRIED: i32 = -2;

/// A change that a transaction makes, or would have made.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ZnodeChange {
    /// A node is created.
    Create {
        /// The node's path, including the chroot.
        path: String,
        /// The new node's data.
        data: Vec<u8>,
    },
    /// A node's data is set.
    Set {
        /// The node's path, including the chroot.
        path: String,
        /// The new data.
        data: Vec<u8>,
        /// The node's version after the change.
        version: i32,
    },
    /// A node is deleted.
    Delete {
        /// The node's path, including the chroot.
        path: String,
    },
    /// A node's version is checked, without any change.
    Check {
        /// The node's path, including the chroot.
        path: String,
        /// The version that the node must have.
        version: i32,
    },
    /// A node's access list is set.
    Acl {
        /// The node's path, including the chroot.
        path: String,
    },
}

impl ZnodeChange {
    /// The path of the node.
    pub fn path(&self) -> &str {
        match self {
            Self::Create { path, .. }
            | Self::Set { path, .. }
            | Self::Delete { path }
            | Self::Check { path, .. }
            | Self::Acl { path } => path,
        }
    }

    /// Whether it changes anything.
    pub fn is_write(&self) -> bool {
        !matches!(self, Self::Check { .. })
    }
}

/// A transaction: a request to which ZooKeeper has given a place in its order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ZkTransaction {
    /// The transaction id, which increases in order.
    pub zxid: i64,
    /// The session that sent the request.
    pub session: i64,
    /// The changes; or the code of the first op that failed, in which case nothing was changed.
    pub result: Result<Vec<ZnodeChange>, i32>,
}

/// All data transactions of a standalone server, in order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ZkHistory {
    /// The transactions, sorted by zxid. The start and end of sessions are not included.
    pub transactions: Vec<ZkTransaction>,
}

impl ZkHistory {
    /// Reads all files in a server's folder. The server may be running: its acknowledged transactions are included.
    ///
    /// # Errors
    /// The files can't be read, or are not transaction logs.
    pub fn read(server_folder: &Path) -> Result<Self, Failure> {
        let folder = server_folder.join("data/version-2");
        let unreadable = |error: &std::io::Error| {
            Failure::failed(format!("ZooKeeper's transaction log in {} can't be read", folder.display())).because(error)
        };
        let mut files = Vec::new();
        for entry in fs::read_dir(&folder).map_err(|error| unreadable(&error))? {
            let path = entry.map_err(|error| unreadable(&error))?.path();
            let first = path.file_name().and_then(|name| name.to_str()).and_then(|name| name.strip_prefix("log."));
            if let Some(zxid) = first.and_then(|zxid| i64::from_str_radix(zxid, 16).ok()) {
                files.push((zxid, path));
            }
        }
        files.sort();
        let mut transactions = Vec::new();
        for (_, path) in files {
            let bytes = fs::read(&path).map_err(|error| unreadable(&error))?;
            transactions.extend(transactions_of(&bytes).map_err(|reason| {
                Failure::failed(format!("{} can't be understood", path.display())).because(&reason)
            })?);
        }
        Ok(Self { transactions })
    }
}

/// The transactions in a file, up to the zeros at its end.
fn transactions_of(file: &[u8]) -> Result<Vec<ZkTransaction>, Failure> {
    if !file.starts_with(MAGIC) {
        return Err(Failure::failed("it does not begin with ZKLG"));
    }
    let mut rest = JuteReader(file.get(HEADER_BYTES..).unwrap_or_default());
    let mut transactions = Vec::new();
    // A killed server may leave a partial entry at the end, followed by zeros that were there before.
    while rest.0.len() > 12 {
        rest.read_long()?;
        let length = rest.read_int()?;
        if length <= 0 {
            break;
        }
        let Ok(entry) = rest.take(length) else { break };
        match rest.read_byte() {
            Ok(END_MARK) => {}
            _ => break,
        }
        transactions.extend(transaction(JuteReader(entry))?);
    }
    Ok(transactions)
}

fn transaction(mut entry: JuteReader<'_>) -> Result<Option<ZkTransaction>, Failure> {
    let session = entry.read_long()?;
    entry.read_int()?; // the client's own number of the request
    let zxid = entry.read_long()?;
    entry.read_long()?; // the time
    let kind = entry.read_int()?;
    let result = match kind {
        op::MULTI => read_multi(&mut entry)?,
        op::ERROR => Err(entry.read_int()?),
        _ => match change(kind, &mut entry)? {
            Some(change) => Ok(vec![change]),
            None => return Ok(None),
        },
    };
    Ok(Some(ZkTransaction { zxid, session, result }))
}

fn read_multi(entry: &mut JuteReader<'_>) -> Result<Result<Vec<ZnodeChange>, i32>, Failure> {
    let count = entry.read_int()?;
    let mut changes = Vec::new();
    let mut failed = None;
    for _ in 0..count {
        let kind = entry.read_int()?;
        let mut body = JuteReader(entry.read_buffer()?);
        if kind == op::ERROR {
            let code = body.read_int()?;
            // The first code that gives the reason; those of other ops don't.
            failed = match failed {
                None | Some(NOT_TRIED | 0) => Some(code),
                known => known,
            };
        } else if let Some(change) = change(kind, &mut body)? {
            changes.push(change);
        }
    }
    Ok(failed.map_or(Ok(changes), Err))
}

/// The change; `None` if the op changes no data.
fn change(kind: i32, body: &mut JuteReader<'_>) -> Result<Option<ZnodeChange>, Failure> {
    Ok(Some(match kind {
        op::CREATE | op::CREATE2 => ZnodeChange::Create { path: body.read_text()?, data: body.read_buffer()?.to_vec() },
        op::DELETE => ZnodeChange::Delete { path: body.read_text()? },
        op::SET_DATA => {
            ZnodeChange::Set { path: body.read_text()?, data: body.read_buffer()?.to_vec(), version: body.read_int()? }
        }
        op::SET_ACL => ZnodeChange::Acl { path: body.read_text()? },
        op::CHECK => ZnodeChange::Check { path: body.read_text()?, version: body.read_int()? },
        _ => return Ok(None),
    }))
}

/// Decodes ZooKeeper's encoding from the start of the bytes.
struct JuteReader<'a>(&'a [u8]);

impl<'a> JuteReader<'a> {
    fn take(&mut self, length: i32) -> Result<&'a [u8], Failure> {
        // A length of -1 means that there is no value.
        let length = usize::try_from(length.max(0)).map_err(Failure::from_error)?;
        let (taken, rest) =
            self.0.split_at_checked(length).ok_or_else(|| Failure::failed("it ends in the middle of a transaction"))?;
        self.0 = rest;
        Ok(taken)
    }

    fn read_array<const N: usize>(&mut self) -> Result<[u8; N], Failure> {
        let (taken, rest) =
            self.0.split_first_chunk().ok_or_else(|| Failure::failed("it ends in the middle of a transaction"))?;
        self.0 = rest;
        Ok(*taken)
    }

    fn read_byte(&mut self) -> Result<u8, Failure> {
        self.read_array().map(|[byte]| byte)
    }

    fn read_int(&mut self) -> Result<i32, Failure> {
        self.read_array().map(i32::from_be_bytes)
    }

    fn read_long(&mut self) -> Result<i64, Failure> {
        self.read_array().map(i64::from_be_bytes)
    }

    fn read_buffer(&mut self) -> Result<&'a [u8], Failure> {
        let length = self.read_int()?;
        self.take(length)
    }

    fn read_text(&mut self) -> Result<String, Failure> {
        let bytes = self.read_buffer()?;
        String::from_utf8(bytes.to_vec()).map_err(|_| Failure::failed("a path is not UTF-8"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(text: &str) -> Vec<u8> {
        [&i32::try_from(text.len()).unwrap().to_be_bytes(), text.as_bytes()].concat()
    }

    fn entry(session: i64, zxid: i64, kind: i32, body: &[u8]) -> Vec<u8> {
        let numbers: Vec<u8> = [session.to_be_bytes().to_vec(), 7i32.to_be_bytes().to_vec()].concat();
        let rest = [zxid.to_be_bytes().to_vec(), 8i64.to_be_bytes().to_vec(), kind.to_be_bytes().to_vec()].concat();
        let whole = [numbers, rest, body.to_vec()].concat();
        let length = i32::try_from(whole.len()).unwrap().to_be_bytes();
        [&9i64.to_be_bytes()[..], &length, &whole, &[END_MARK]].concat()
    }

    fn file(entries: &[Vec<u8>]) -> Vec<u8> {
        [b"ZKLG\0\0\0\x02\0\0\0\0\0\0\0\0".to_vec(), entries.concat(), vec![0; 64]].concat()
    }

    fn sub(kind: i32, body: &[u8]) -> Vec<u8> {
        [&kind.to_be_bytes()[..], &i32::try_from(body.len()).unwrap().to_be_bytes(), body].concat()
    }

    #[test]
    fn changes_are_read_with_their_session_and_order() {
        let set = [text("/a"), text("x"), 3i32.to_be_bytes().to_vec()].concat();
        let check = [text("/e"), 5i32.to_be_bytes().to_vec()].concat();
        let multi = [2i32.to_be_bytes().to_vec(), sub(op::CHECK, &check), sub(op::SET_DATA, &set)].concat();
        let file =
            file(&[entry(1, 10, -10, &[0; 4]), entry(1, 11, op::SET_DATA, &set), entry(2, 12, op::MULTI, &multi)]);
        let set = || ZnodeChange::Set { path: "/a".into(), data: b"x".to_vec(), version: 3 };
        let check = ZnodeChange::Check { path: "/e".into(), version: 5 };
        let expected = vec![
            ZkTransaction { zxid: 11, session: 1, result: Ok(vec![set()]) },
            ZkTransaction { zxid: 12, session: 2, result: Ok(vec![check, set()]) },
        ];
        assert_eq!(transactions_of(&file), Ok(expected), "and a session that opens is not a change");
    }

    #[test]
    fn a_multi_that_failed_changed_nothing_and_says_why() {
        let error = |code: i32| sub(op::ERROR, &code.to_be_bytes());
        let check = [text("/e"), 5i32.to_be_bytes().to_vec()].concat();
        for (subs, code) in [
            (vec![error(-103), error(NOT_TRIED)], -103),
            (vec![sub(op::CHECK, &check), error(-101), error(NOT_TRIED)], -101),
            (vec![error(0), error(-110), error(NOT_TRIED)], -110),
        ] {
            let body = [i32::try_from(subs.len()).unwrap().to_be_bytes().to_vec(), subs.concat()].concat();
            let found = transactions_of(&file(&[entry(1, 2, op::MULTI, &body)])).unwrap();
            assert_eq!(found, [ZkTransaction { zxid: 2, session: 1, result: Err(code) }]);
        }
    }

    #[test]
    fn what_is_no_transaction_log_is_refused_and_a_torn_end_is_none() {
        assert!(transactions_of(b"PK\x03\x04").unwrap_err().to_string().contains("ZKLG"));
        let set = [text("/a"), text("x"), 3i32.to_be_bytes().to_vec()].concat();
        let whole = file(&[entry(1, 2, op::SET_DATA, &set)]);
        let torn = &whole[..whole.len() - 64 - 3];
        assert_eq!(transactions_of(torn), Ok(Vec::new()));
    }
}
