//! The fake server's tree of nodes. It makes the same checks as ZooKeeper's request processors, in the same order, and
//! behaves like ZooKeeper's `DataTree`.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use metadata_core::id::ZkVersion;
use znodes::backup::BackupZnode;

use crate::{
    ChildList, CreateMode, NodeData, OpResult, ReadOutcome, Stat, ZkAcl, ZkAclEntry, ZkCode, ZkOp, ZkPermissions,
    ZkRead, check,
};

/// The owner of ephemeral nodes that came with a backup. No session has this id.
const BACKUP_OWNER: i64 = 1;

/// The client that sends a request.
#[derive(Debug, Clone, Default)]
pub(super) struct RequestSender {
    /// The owner of the ephemeral nodes that it creates; 0 for none.
    pub(super) session: i64,
    /// Its identities, as scheme and id.
    pub(super) identities: Vec<(String, String)>,
    /// Whether access lists don't apply to it.
    pub(super) superuser: bool,
}

/// What a transaction changed, for watches.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum TreeChange {
    Created(String),
    Deleted(String),
    DataChanged(String),
}

#[derive(Debug, Clone)]
pub(super) struct TreeNode {
    pub(super) data: Bytes,
    pub(super) acl: ZkAcl,
    version: ZkVersion,
    czxid: i64,
    mzxid: i64,
    ctime_ms: i64,
    mtime_ms: i64,
    /// How many children were ever created. Sequential names use this number; in the stat, `cversion` includes
    /// deletions too.
    creates: i32,
    children: BTreeSet<String>,
    ephemeral_owner: i64,
}

impl TreeNode {
    pub(super) fn stat(&self) -> Stat {
        let count = |length: usize| i32::try_from(length).unwrap_or(i32::MAX);
        let num_children = count(self.children.len());
        Stat {
            czxid: self.czxid,
            mzxid: self.mzxid,
            ctime_ms: self.ctime_ms,
            mtime_ms: self.mtime_ms,
            version: self.version,
            // Every child that was created was also deleted, except for those that still exist (`DataNode.copyStat`).
            cversion: self.creates.wrapping_mul(2).wrapping_sub(num_children),
            ephemeral_owner: self.ephemeral_owner,
            data_length: count(self.data.len()),
            num_children,
        }
    }

    fn node_data(&self) -> NodeData {
        NodeData { data: self.data.clone(), stat: self.stat() }
    }

    /// Whether the node's access list gives the sender at least one of the `wanted` permissions.
    fn allows(&self, sender: &RequestSender, wanted: ZkPermissions) -> bool {
        let matches = |entry: &ZkAclEntry| {
            (entry.scheme == "world" && entry.id == "anyone")
                || sender.identities.iter().any(|(scheme, id)| entry.scheme == *scheme && entry.id == *id)
        };
        sender.superuser
            || self.acl.entries().iter().any(|entry| entry.permissions.bits() & wanted.bits() != 0 && matches(entry))
    }
}

/// How to undo one change.
enum UndoStep {
    Create { path: String },
    SetData { path: String, before: Box<TreeNode> },
    Delete { path: String, before: Box<TreeNode> },
}

#[derive(Clone)]
pub(super) struct NodeTree {
    nodes: BTreeMap<String, TreeNode>,
    zxid: i64,
    pub(super) now_ms: i64,
}

/// The parent's path and the last name. `None` for the root.
pub(super) fn split(path: &str) -> Option<(&str, &str)> {
    let (parent, name) = path.rsplit_once('/')?;
    if name.is_empty() {
        return None;
    }
    Some((if parent.is_empty() { "/" } else { parent }, name))
}

impl NodeTree {
    /// A new server's tree: the root and ZooKeeper's own nodes.
    pub(super) fn new() -> Self {
        let mut tree = Self { nodes: BTreeMap::new(), zxid: 0, now_ms: 0 };
        tree.nodes.insert("/".to_owned(), tree.new_node(Bytes::new(), ZkAcl::world_all(), 0));
        for path in ["/zookeeper", "/zookeeper/config", "/zookeeper/quota"] {
            let node = tree.new_node(Bytes::new(), ZkAcl::world_all(), 0);
            tree.attach(path, node);
        }
        tree
    }

    /// Goes back to an earlier tree, without its ephemeral nodes. The zxid is not reset, and keeps growing.
    pub(super) fn restore(&mut self, earlier: &Self) {
        self.nodes = earlier.nodes.clone();
        let owners: BTreeSet<_> =
            self.nodes.values().map(|node| node.ephemeral_owner).filter(|owner| *owner != 0).collect();
        for session in owners {
            self.end_session(session);
        }
    }

    pub(super) fn allocate_zxid(&mut self) -> i64 {
        self.zxid += 1;
        self.zxid
    }

    pub(super) fn get(&self, path: &str) -> Option<&TreeNode> {
        self.nodes.get(path)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&String, &TreeNode)> {
        self.nodes.iter()
    }

    /// Adds the nodes of a backup.
    pub(super) fn load_backup(&mut self, znodes: &BTreeMap<String, BackupZnode>) {
        for (path, saved) in znodes {
            self.zxid = self.zxid.max(saved.czxid.unwrap_or_default());
            let owner = if saved.ephemeral { BACKUP_OWNER } else { 0 };
            let mut node = self.new_node(saved.data.clone(), saved.acl.clone(), owner);
            node.version = saved.version.into();
            node.czxid = saved.czxid.unwrap_or(node.czxid);
            self.attach(path, node);
        }
        for (path, saved) in znodes {
            if let Some(node) = self.nodes.get_mut(path) {
                // This inverts `cversion = 2 * creates - num_children` in `TreeNode::stat`.
                node.creates = saved.cversion.wrapping_add(node.stat().num_children) / 2;
            }
        }
    }

    fn new_node(&self, data: Bytes, acl: ZkAcl, ephemeral_owner: i64) -> TreeNode {
        TreeNode {
            data,
            acl,
            version: ZkVersion(0),
            czxid: self.zxid,
            mzxid: self.zxid,
            ctime_ms: self.now_ms,
            mtime_ms: self.now_ms,
            creates: 0,
            children: BTreeSet::new(),
            ephemeral_owner,
        }
    }

    fn attach(&mut self, path: &str, node: TreeNode) {
        if let Some((parent, name)) = split(path)
            && let Some(parent) = self.nodes.get_mut(parent)
        {
            parent.children.insert(name.to_owned());
            parent.creates = parent.creates.wrapping_add(1);
        }
        self.nodes.insert(path.to_owned(), node);
    }

    fn detach(&mut self, path: &str) -> Option<TreeNode> {
        if let Some((parent, name)) = split(path)
            && let Some(parent) = self.nodes.get_mut(parent)
        {
            parent.children.remove(name);
        }
        self.nodes.remove(path)
    }

    /// One transaction: all ops or none. A failed one uses up a zxid too, as in ZooKeeper.
    pub(super) fn multi(
        &mut self,
        sender: &RequestSender,
        ops: &[ZkOp],
    ) -> Result<(Vec<OpResult>, Vec<TreeChange>), (usize, ZkCode)> {
        self.allocate_zxid();
        let mut results = Vec::with_capacity(ops.len());
        let mut changes = Vec::new();
        let mut undo = Vec::new();
        for (index, op) in ops.iter().enumerate() {
            match self.apply(sender, op, &mut changes, &mut undo) {
                Ok(result) => results.push(result),
                Err(code) => {
                    self.roll_back(undo);
                    return Err((index, code));
                }
            }
        }
        Ok((results, changes))
    }

    fn apply(
        &mut self,
        sender: &RequestSender,
        op: &ZkOp,
        changes: &mut Vec<TreeChange>,
        undo: &mut Vec<UndoStep>,
    ) -> Result<OpResult, ZkCode> {
        if let Some(code) = check::refusal(op) {
            return Err(code);
        }
        match op {
            ZkOp::Check { path, version } => {
                self.check_node(sender, path, ZkPermissions::READ, Some(*version))?;
                Ok(OpResult::Check)
            }
            ZkOp::Create { path, data, acl, mode } => {
                let path = self.create(sender, path, data, acl, *mode)?;
                undo.push(UndoStep::Create { path: path.clone() });
                changes.push(TreeChange::Created(path.clone()));
                Ok(OpResult::Create { path })
            }
            ZkOp::SetData { path, data, version } => {
                let zxid = self.zxid;
                let now_ms = self.now_ms;
                let node = self.check_node(sender, path, ZkPermissions::WRITE, *version)?;
                undo.push(UndoStep::SetData { path: path.clone(), before: Box::new(copy_without_children(node)) });
                node.data = data.clone();
                node.version = node.version.next();
                node.mzxid = zxid;
                node.mtime_ms = now_ms;
                let stat = node.stat();
                changes.push(TreeChange::DataChanged(path.clone()));
                Ok(OpResult::SetData { stat })
            }
            ZkOp::Delete { path, version } => {
                let (parent, _) = split(path).ok_or(ZkCode::BadArguments)?;
                let allowed = self.nodes.get(parent).ok_or(ZkCode::NoNode)?.allows(sender, ZkPermissions::DELETE);
                let node = self.nodes.get(path).ok_or(ZkCode::NoNode)?;
                if !allowed {
                    return Err(ZkCode::NoAuth);
                }
                if version.is_some_and(|version| version != node.version) {
                    return Err(ZkCode::BadVersion);
                }
                if !node.children.is_empty() {
                    return Err(ZkCode::NotEmpty);
                }
                if let Some(before) = self.detach(path) {
                    undo.push(UndoStep::Delete { path: path.clone(), before: Box::new(before) });
                }
                changes.push(TreeChange::Deleted(path.clone()));
                Ok(OpResult::Delete)
            }
        }
    }

    /// Returns a node after checking, in this order, that it exists, that the sender has the permission, and that the
    /// version matches.
    fn check_node(
        &mut self,
        sender: &RequestSender,
        path: &str,
        wanted: ZkPermissions,
        version: Option<ZkVersion>,
    ) -> Result<&mut TreeNode, ZkCode> {
        let node = self.nodes.get_mut(path).ok_or(ZkCode::NoNode)?;
        if !node.allows(sender, wanted) {
            return Err(ZkCode::NoAuth);
        }
        if version.is_some_and(|version| version != node.version) {
            return Err(ZkCode::BadVersion);
        }
        Ok(node)
    }

    fn create(
        &mut self,
        sender: &RequestSender,
        path: &str,
        data: &Bytes,
        acl: &ZkAcl,
        mode: CreateMode,
    ) -> Result<String, ZkCode> {
        let acl = resolve_acl(acl, sender)?;
        let sequential = matches!(mode, CreateMode::PersistentSequential | CreateMode::EphemeralSequential);
        if path == "/" && !sequential {
            return Err(ZkCode::NodeExists);
        }

        let parent = match path.rsplit_once('/') {
            Some(("", _)) | None => "/",
            Some((parent, _)) => parent,
        };
        let parent = self.nodes.get(parent).ok_or(ZkCode::NoNode)?;
        if !parent.allows(sender, ZkPermissions::CREATE) {
            return Err(ZkCode::NoAuth);
        }
        let parent_is_ephemeral = parent.ephemeral_owner != 0;
        let path = if sequential { format!("{path}{:010}", parent.creates) } else { path.to_owned() };
        if self.nodes.contains_key(&path) {
            return Err(ZkCode::NodeExists);
        }
        if parent_is_ephemeral {
            return Err(ZkCode::NoChildrenForEphemerals);
        }

        let ephemeral = matches!(mode, CreateMode::Ephemeral | CreateMode::EphemeralSequential);
        let owner = if ephemeral { sender.session } else { 0 };
        let node = self.new_node(data.clone(), acl, owner);
        self.attach(&path, node);
        Ok(path)
    }

    fn roll_back(&mut self, undo: Vec<UndoStep>) {
        for step in undo.into_iter().rev() {
            match step {
                UndoStep::Create { path } => {
                    self.detach(&path);
                    if let Some((parent, _)) = split(&path)
                        && let Some(parent) = self.nodes.get_mut(parent)
                    {
                        parent.creates = parent.creates.wrapping_sub(1);
                    }
                }
                UndoStep::SetData { path, before } => {
                    if let Some(node) = self.nodes.get_mut(&path) {
                        let children = std::mem::take(&mut node.children);
                        *node = TreeNode { children, ..*before };
                    }
                }
                UndoStep::Delete { path, before } => {
                    if let Some((parent, name)) = split(&path)
                        && let Some(parent) = self.nodes.get_mut(parent)
                    {
                        parent.children.insert(name.to_owned());
                    }
                    self.nodes.insert(path, *before);
                }
            }
        }
    }

    /// Ends a session: its ephemeral nodes are removed in one transaction.
    pub(super) fn end_session(&mut self, session: i64) -> Vec<TreeChange> {
        self.allocate_zxid();
        let owned: Vec<_> = self
            .nodes
            .iter()
            .filter(|(_, node)| session != 0 && node.ephemeral_owner == session)
            .map(|(path, _)| path.clone())
            .collect();
        for path in &owned {
            self.detach(path);
        }
        owned.into_iter().map(TreeChange::Deleted).collect()
    }

    fn readable(&self, sender: &RequestSender, path: &str) -> Result<&TreeNode, ZkCode> {
        if !check::is_path(path) {
            return Err(ZkCode::BadArguments);
        }
        let node = self.nodes.get(path).ok_or(ZkCode::NoNode)?;
        if !node.allows(sender, ZkPermissions::READ) {
            return Err(ZkCode::NoAuth);
        }
        Ok(node)
    }

    pub(super) fn read_data(&self, sender: &RequestSender, path: &str) -> Result<NodeData, ZkCode> {
        self.readable(sender, path).map(TreeNode::node_data)
    }

    pub(super) fn read_children(&self, sender: &RequestSender, path: &str) -> Result<ChildList, ZkCode> {
        let node = self.readable(sender, path)?;
        Ok(ChildList { names: node.children.iter().cloned().collect(), stat: node.stat() })
    }

    pub(super) fn read_acl(&self, sender: &RequestSender, path: &str) -> Result<(ZkAcl, Stat), ZkCode> {
        let node = self.nodes.get(path).ok_or(ZkCode::NoNode)?;
        if !node.allows(sender, ZkPermissions::READ | ZkPermissions::ADMIN) {
            return Err(ZkCode::NoAuth);
        }
        Ok((node.acl.clone(), node.stat()))
    }

    pub(super) fn read(&self, sender: &RequestSender, read: &ZkRead) -> ReadOutcome {
        let outcome = match read {
            ZkRead::Data(path) => self.read_data(sender, path).map(ReadOutcome::Data),
            ZkRead::Children(path) => {
                self.read_children(sender, path).map(|children| ReadOutcome::Children(children.names))
            }
        };
        outcome.unwrap_or_else(ReadOutcome::Failed)
    }
}

/// Copies what a set-data may change. The children are left out, because there may be many.
fn copy_without_children(node: &TreeNode) -> TreeNode {
    TreeNode {
        data: node.data.clone(),
        acl: node.acl.clone(),
        children: BTreeSet::new(),
        version: node.version,
        czxid: node.czxid,
        mzxid: node.mzxid,
        ctime_ms: node.ctime_ms,
        mtime_ms: node.mtime_ms,
        creates: node.creates,
        ephemeral_owner: node.ephemeral_owner,
    }
}

/// The list as ZooKeeper stores it: `auth` is replaced by the creator's identities (`PrepRequestProcessor.fixupACL`).
fn resolve_acl(acl: &ZkAcl, sender: &RequestSender) -> Result<ZkAcl, ZkCode> {
    let mut entries = Vec::with_capacity(acl.entries().len());
    for entry in acl.entries() {
        match entry.scheme.as_ref() {
            "auth" => {
                if sender.identities.is_empty() {
                    return Err(ZkCode::InvalidAcl);
                }
                entries.extend(sender.identities.iter().map(|(scheme, id)| ZkAclEntry {
                    permissions: entry.permissions,
                    scheme: scheme.clone().into(),
                    id: id.clone().into(),
                }));
            }
            "world" if entry.id != "anyone" => return Err(ZkCode::InvalidAcl),
            "world" | "digest" | "sasl" | "ip" | "x509" => entries.push(entry.clone()),
            _ => return Err(ZkCode::InvalidAcl),
        }
    }
    if entries.is_empty() {
        return Err(ZkCode::InvalidAcl);
    }
    Ok(ZkAcl::new(entries))
}
