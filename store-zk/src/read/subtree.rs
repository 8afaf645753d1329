//! Reads whole subtrees, level by level, with a few requests for each level.

use std::collections::BTreeMap;

use metadata_core::error::Result;
use zk_session::NodeData;
use znodes::znode::Znode;

use super::BulkReader;

/// How many levels below a root are read. Kafka's deepest path has seven; the limit prevents an unusual tree from
/// keeping the reader busy forever.
const DEPTH_MAX: usize = 32;

impl BulkReader {
    /// Reads `roots`, and every znode below them that `should_read` accepts, by path. Nothing below a rejected znode is
    /// read. Roots that don't exist are left out.
    pub(crate) async fn walk(
        &self,
        roots: Vec<String>,
        should_read: impl Fn(&str) -> bool,
    ) -> Result<BTreeMap<String, Znode>> {
        let nodes = self.walk_with_stats(roots, should_read).await?;
        Ok(nodes.into_iter().map(|(path, node)| (path, node.into())).collect())
    }

    /// Like [`Self::walk`], but with each node's whole stat.
    pub(crate) async fn walk_with_stats(
        &self,
        roots: Vec<String>,
        should_read: impl Fn(&str) -> bool,
    ) -> Result<BTreeMap<String, NodeData>> {
        let mut found = BTreeMap::new();
        let mut level = roots;
        for _ in 0..DEPTH_MAX {
            if level.is_empty() {
                break;
            }
            let nodes = self.nodes_with_stats(level.clone()).await?;
            let mut parents = Vec::new();
            for (path, node) in level.into_iter().zip(nodes) {
                let Some(node) = node else { continue };
                if node.stat.num_children > 0 {
                    parents.push(path.clone());
                }
                found.insert(path, node);
            }

            let children = self.children_of(parents.clone()).await?;
            level = parents
                .iter()
                .zip(children)
                .flat_map(|(parent, names)| {
                    let parent = if parent == "/" { "" } else { parent };
                    names.into_iter().flatten().map(move |name| format!("{parent}/{name}"))
                })
                .filter(|path| should_read(path))
                .collect();
        }
        Ok(found)
    }
}
