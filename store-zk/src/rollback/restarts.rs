//! Finds the brokers that have restarted since the first claim, and tells whether each is still in an ISR from before
//! its restart. It does so by comparing zxids.

use std::collections::BTreeMap;

use metadata_core::error::Result;
use metadata_core::id::NodeId;
use metadata_core::rollback::BrokerRestart;
use zk_session::NodeData;
use znodes::znode::broker::is_controller;
use znodes::znode::path;

use crate::read::BulkReader;

/// For each broker, the zxid of the oldest ISR that it shares with another replica. An ISR of one does not count,
/// because no controller could elect another leader from it.
#[derive(Debug, Default)]
pub(super) struct SharedIsrs(BTreeMap<NodeId, i64>);

impl SharedIsrs {
    /// Adds an ISR. `mzxid` is the zxid of the last write of its partition state.
    pub(super) fn add(&mut self, isr: &[NodeId], mzxid: i64) {
        if isr.len() <= 1 {
            return;
        }
        for id in isr {
            let oldest = self.0.entry(*id).or_insert(mzxid);
            *oldest = mzxid.min(*oldest);
        }
    }

    /// The brokers that have registered since the zxid `first_claim`. The brokers' own controller has handled earlier
    /// restarts. If that zxid is unknown, all registered brokers count.
    pub(super) fn restarts(&self, registered: &BTreeMap<NodeId, i64>, first_claim: Option<i64>) -> Vec<BrokerRestart> {
        let since_claim = registered.iter().filter(|(_, czxid)| first_claim.is_none_or(|claim| **czxid > claim));
        let restart = |(&id, &czxid)| BrokerRestart {
            id,
            czxid,
            shares_older_isr: self.0.get(&id).is_some_and(|isr_zxid| *isr_zxid < czxid),
        };
        since_claim.map(restart).collect()
    }
}

/// The entries in `/brokers/ids`.
async fn read_entries(reader: &BulkReader) -> Result<impl Iterator<Item = (NodeId, NodeData)>> {
    let names = reader.children(path::BROKER_IDS).await?;
    let ids: Vec<_> = names.iter().filter_map(|name| name.parse().ok()).map(NodeId).collect();
    let znodes = reader.nodes_with_stats(ids.iter().map(|id| path::broker(*id)).collect()).await?;
    Ok(ids.into_iter().zip(znodes).filter_map(|(id, znode)| Some((id, znode?))))
}

/// The brokers in `/brokers/ids`, each with the zxid of its registration.
pub(super) async fn read_registrations(reader: &BulkReader) -> Result<BTreeMap<NodeId, i64>> {
    let brokers = read_entries(reader).await?.filter(|(_, znode)| !is_controller(&znode.data));
    Ok(brokers.map(|(id, znode)| (id, znode.stat.czxid)).collect())
}

/// The controllers in `/brokers/ids`.
pub(super) async fn list_registered_controllers(reader: &BulkReader) -> Result<Vec<NodeId>> {
    Ok(read_entries(reader).await?.filter(|(_, znode)| is_controller(&znode.data)).map(|(id, _)| id).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Broker 1 registered in transaction 10, brokers 2 and 3 in 50. Broker 4 is down.
    #[test]
    fn a_restart_is_unseen_if_the_isr_is_older_and_has_another_member() {
        type Row = (&'static str, Option<i64>, &'static [(&'static [i32], i64)], &'static [i32]);
        let rows: [Row; 10] = [
            ("the ISR is older than the restart", Some(20), &[(&[2, 1], 30)], &[2]),
            ("and older than the claim", Some(20), &[(&[1, 2, 3], 5)], &[2, 3]),
            ("a controller has written it since", Some(20), &[(&[2, 1], 60)], &[]),
            ("but not another one", Some(20), &[(&[2, 1], 60), (&[1, 2], 30), (&[2, 3], 70)], &[2]),
            ("the restart came before the claim", Some(55), &[(&[2, 1], 30)], &[]),
            ("the time of the claim is unknown", None, &[(&[2, 1], 30)], &[2]),
            ("and the ISR is newer than the restart", None, &[(&[2, 1], 60)], &[]),
            ("all members were restarted", Some(20), &[(&[2, 3], 30)], &[2, 3]),
            ("the other member is down, or in KRaft mode", Some(20), &[(&[2, 4], 30)], &[2]),
            ("it is the only member", Some(20), &[(&[2], 30)], &[]),
        ];
        for (what, first_claim, written, expected) in rows {
            let registered = [(NodeId(1), 10), (NodeId(2), 50), (NodeId(3), 50)].into();
            let mut isrs = SharedIsrs::default();
            for (isr, transaction) in written {
                isrs.add(&isr.iter().copied().map(NodeId).collect::<Vec<_>>(), *transaction);
            }
            let found = isrs.restarts(&registered, first_claim);
            assert!(
                found.iter().filter(|restart| restart.shares_older_isr).map(|restart| &restart.id.0).eq(expected),
                "{what}: {found:?}"
            );
        }
    }
}
