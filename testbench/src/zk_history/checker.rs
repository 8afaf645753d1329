//! Checks with ZooKeeper's own transaction log that only one controller wrote at a time.
//!
//! A claim is a transaction that sets `/controller_epoch`. From then until the next claim, only the claimant may change
//! anything below the chroot. These are the invariants; the message about a violation contains the id:
//!
//! - `ONE-1`: only the session of the last claim changes anything.
//! - `ONE-2`: KRaft epochs of claims never decrease, and only one node claims with the same epoch.
//! - `ONE-3`: every change carries a marker with the claimant, its epoch, and the version of `/controller_epoch` of the
//!   claim.
//! - `ONE-4`: the position in the marker never decreases.
//! - `ONE-5`: in the epoch of a leader that was allowed to write, this leader has written, and no other node has.

use std::collections::{BTreeMap, BTreeSet};

use metadata_core::id::{KRaftLeaderEpoch, NodeId, Position, ZkVersion};
use znodes::znode::marker::MigrationMarker;
use znodes::znode::path;

use super::{ZkHistory, ZkTransaction, ZnodeChange};

/// Number of violations to report; more would be similar.
const BROKEN_MAX: usize = 20;

/// A claim of the controller's role in ZooKeeper.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RoleClaim {
    /// The claimant.
    pub node: NodeId,
    /// The KRaft epoch of the claim.
    pub epoch: KRaftLeaderEpoch,
    /// The session that made the claim.
    pub session: i64,
    /// The version of `/controller_epoch` after the claim.
    pub zk_version: ZkVersion,
}

/// The result of checking a history.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct HistoryVerdict {
    /// Every claim, in order.
    pub claims: Vec<RoleClaim>,
    /// Transactions that changed something after the claims, by the KRaft epoch and node of their claim.
    pub written: BTreeMap<(KRaftLeaderEpoch, NodeId), u64>,
    /// Number of transactions of a deposed claimant that ZooKeeper refused, by node.
    pub bounced: BTreeMap<NodeId, u64>,
    /// The violations, each with the invariant's id.
    pub broken: Vec<String>,
}

impl HistoryVerdict {
    /// Checks everything below a chroot, from the first claim on.
    pub fn of(history: &ZkHistory, chroot: &str) -> Self {
        let mut judge = HistoryChecker { chroot, judgement: Self::default(), position: Position::START };
        for transaction in &history.transactions {
            judge.take(transaction);
        }
        judge.judgement
    }

    /// Compares the leaders that were allowed to write with those that wrote (`ONE-5`).
    pub fn hold_against(&mut self, leaders: &BTreeMap<KRaftLeaderEpoch, NodeId>) {
        for (epoch, leader) in leaders {
            let writers: BTreeSet<NodeId> =
                self.written.keys().filter(|(written, _)| written == epoch).map(|(_, node)| *node).collect();
            if writers != BTreeSet::from([*leader]) {
                let broken = format!("ONE-5: epoch {epoch} was led by node {leader} and written by {writers:?}");
                self.add_breach(broken);
            }
        }
    }

    /// The number of epochs in which something was written.
    pub fn epochs_written(&self) -> u64 {
        self.written.keys().map(|(epoch, _)| epoch).collect::<BTreeSet<_>>().len() as u64
    }

    /// The number of refused transactions of deposed claimants.
    pub fn bounces(&self) -> u64 {
        self.bounced.values().sum()
    }

    fn add_breach(&mut self, broken: String) {
        if self.broken.len() < BROKEN_MAX {
            self.broken.push(broken);
        }
    }
}

struct HistoryChecker<'a> {
    chroot: &'a str,
    judgement: HistoryVerdict,
    position: Position,
}

impl HistoryChecker<'_> {
    fn take(&mut self, transaction: &ZkTransaction) {
        match &transaction.result {
            Ok(changes) => {
                let within = |change: &&ZnodeChange| change.is_write() && self.path_of(change).is_some();
                if changes.iter().any(|change| within(&change)) {
                    self.take_write(transaction, changes);
                }
            }
            Err(_) => self.take_refused(transaction.session),
        }
    }

    fn path_of<'a>(&self, change: &'a ZnodeChange) -> Option<&'a str> {
        change.path().strip_prefix(self.chroot).filter(|rest| rest.starts_with('/'))
    }

    fn take_write(&mut self, transaction: &ZkTransaction, changes: &[ZnodeChange]) {
        let claimed = changes.iter().find_map(|change| match change {
            ZnodeChange::Set { version, .. } if self.path_of(change) == Some(path::CONTROLLER_EPOCH) => Some(*version),
            _ => None,
        });
        // A multi of the chain first changes the marker's version without data, and writes its data last.
        let marker = changes.iter().rev().find_map(|change| match change {
            ZnodeChange::Set { data, .. } | ZnodeChange::Create { data, .. }
                if self.path_of(change) == Some(path::MIGRATION) =>
            {
                Some(MigrationMarker::decode(Some(data)).map_err(|malformed| malformed.to_string()))
            }
            _ => None,
        });
        match (claimed, marker) {
            // These are the cluster's own controllers, before the migration.
            (_, None) if self.judgement.claims.is_empty() => {}
            (claimed, Some(Ok(marker))) => {
                if let Some(version) = claimed {
                    self.take_claim(transaction, ZkVersion(version), &marker);
                }
                self.check_write(transaction, &marker, claimed.is_none());
            }
            (_, None) => self.add_breach(transaction, "ONE-3", "it has no marker"),
            (_, Some(Err(malformed))) => {
                self.add_breach(transaction, "ONE-3", &format!("its marker is invalid: {malformed}"))
            }
        }
    }

    fn take_claim(&mut self, transaction: &ZkTransaction, zk_version: ZkVersion, marker: &MigrationMarker) {
        let Some((node, epoch)) = marker.controller.zip(marker.controller_epoch) else {
            return self.add_breach(transaction, "ONE-3", "a claim names no controller");
        };
        if let Some(last) = self.judgement.claims.last().copied() {
            if epoch < last.epoch {
                self.add_breach(transaction, "ONE-2", &format!("epoch {epoch} was claimed after {}", last.epoch));
            }
            if epoch == last.epoch && node != last.node {
                self.add_breach(
                    transaction,
                    "ONE-2",
                    &format!("epoch {epoch} was claimed by {} and {node}", last.node),
                );
            }
        }
        self.judgement.claims.push(RoleClaim { node, epoch, session: transaction.session, zk_version });
    }

    fn check_write(&mut self, transaction: &ZkTransaction, marker: &MigrationMarker, counts: bool) {
        let Some(claim) = self.judgement.claims.last().copied() else {
            return self.add_breach(transaction, "ONE-1", "it wrote the marker before any claim");
        };
        if claim.session != transaction.session {
            let writer = self.judgement.claims.iter().rev().find(|claim| claim.session == transaction.session);
            let who = match writer {
                Some(claim) => format!("node {}", claim.node),
                None => "an unknown client".to_owned(),
            };
            self.add_breach(transaction, "ONE-1", &format!("{who} wrote after node {} had claimed", claim.node));
        }
        let named =
            (marker.controller, marker.controller_epoch, marker.chain.as_ref().map(|chain| chain.epoch_zk_version));
        if named != (Some(claim.node), Some(claim.epoch), Some(claim.zk_version)) {
            self.add_breach(transaction, "ONE-3", &format!("its marker names {named:?} under {claim:?}"));
        }
        if marker.position.end_offset < self.position.end_offset {
            let back = format!("the marker went back from {} to {}", self.position, marker.position);
            self.add_breach(transaction, "ONE-4", &back);
        }
        self.position = marker.position;
        if counts {
            *self.judgement.written.entry((claim.epoch, claim.node)).or_default() += 1;
        }
    }

    fn take_refused(&mut self, session: i64) {
        let claims = &self.judgement.claims;
        let deposed = claims.last().is_some_and(|last| last.session != session);
        let writer = claims.iter().rev().find(|claim| claim.session == session);
        if deposed && let Some(writer) = writer {
            *self.judgement.bounced.entry(writer.node).or_default() += 1;
        }
    }

    fn add_breach(&mut self, transaction: &ZkTransaction, invariant: &str, what: &str) {
        self.judgement.add_breach(format!("{invariant}: transaction {:#x}: {what}", transaction.zxid));
    }
}

#[cfg(test)]
mod tests {
    use fencing::{QuorumIdentity, SyncState};
    use metadata_core::id::Offset;
    use znodes::znode::marker::ChainState;

    use super::*;

    const CHROOT: &str = "/kafka";

    fn marker(node: i32, epoch: i32, zk_version: i32, end: i64) -> ZnodeChange {
        let quorum = QuorumIdentity { cluster_id: "c".into(), log_id: "l".into() };
        let marker = MigrationMarker {
            controller: Some(NodeId(node)),
            controller_epoch: Some(KRaftLeaderEpoch(epoch)),
            position: Position { epoch: KRaftLeaderEpoch(epoch), end_offset: Offset(end) },
            chain: Some(ChainState {
                restored: false,
                recreated: false,
                quorum,
                epoch_zk_version: ZkVersion(zk_version),
                sync: SyncState::Done,
                batch_end: None,
                next_op: 0,
                notify: false,
                projection: 1,
                epoch_began: None,
            }),
        };
        ZnodeChange::Set { path: format!("{CHROOT}/migration"), data: marker.encode().to_vec(), version: 1 }
    }

    fn claim(session: i64, node: i32, epoch: i32, zk_version: i32, end: i64) -> ZkTransaction {
        let raise =
            ZnodeChange::Set { path: format!("{CHROOT}/controller_epoch"), data: b"7".to_vec(), version: zk_version };
        ZkTransaction { zxid: 1, session, result: Ok(vec![raise, marker(node, epoch, zk_version, end)]) }
    }

    fn write(session: i64, node: i32, epoch: i32, zk_version: i32, end: i64) -> ZkTransaction {
        let check = ZnodeChange::Check { path: format!("{CHROOT}/controller_epoch"), version: zk_version };
        let first = ZnodeChange::Set { path: format!("{CHROOT}/migration"), data: Vec::new(), version: 1 };
        ZkTransaction { zxid: 2, session, result: Ok(vec![check, first, marker(node, epoch, zk_version, end)]) }
    }

    fn judged(transactions: Vec<ZkTransaction>) -> HistoryVerdict {
        HistoryVerdict::of(&ZkHistory { transactions }, CHROOT)
    }

    #[test]
    fn one_writer_after_the_other_is_sound_and_late_writes_that_bounced_are_counted() {
        let elsewhere = ZnodeChange::Set { path: "/other/migration".into(), data: Vec::new(), version: 1 };
        let seeded = ZnodeChange::Set { path: "/kafka/controller_epoch".into(), data: b"6".to_vec(), version: 0 };
        let mut judgement = judged(vec![
            ZkTransaction { zxid: 0, session: 9, result: Ok(vec![seeded]) },
            claim(1, 3000, 5, 1, 0),
            write(1, 3000, 5, 1, 10),
            ZkTransaction { zxid: 0, session: 8, result: Ok(vec![elsewhere]) },
            claim(2, 3001, 6, 2, 10),
            ZkTransaction { zxid: 3, session: 1, result: Err(-103) },
            ZkTransaction { zxid: 3, session: 1, result: Err(-103) },
            ZkTransaction { zxid: 3, session: 2, result: Err(-103) },
            write(2, 3001, 6, 2, 12),
            write(2, 3001, 6, 2, 13),
        ]);
        let leaders = BTreeMap::from([(KRaftLeaderEpoch(5), NodeId(3000)), (KRaftLeaderEpoch(6), NodeId(3001))]);
        judgement.hold_against(&leaders);
        assert_eq!(judgement.broken, [""; 0]);
        assert_eq!((judgement.claims.len(), judgement.epochs_written(), judgement.bounces()), (2, 2, 2));
        assert_eq!(judgement.written[&(KRaftLeaderEpoch(6), NodeId(3001))], 2);
        assert_eq!(judgement.bounced, BTreeMap::from([(NodeId(3000), 2)]));
    }

    #[test]
    fn each_invariant_is_found_broken() {
        let stray = ZnodeChange::Delete { path: "/kafka/brokers/topics/a".into() };
        for (id, transactions) in [
            ("ONE-1", vec![claim(1, 1, 5, 1, 0), claim(2, 2, 6, 2, 0), write(1, 2, 6, 2, 9)]),
            ("ONE-2", vec![claim(1, 1, 5, 1, 0), claim(2, 2, 4, 2, 0)]),
            ("ONE-2", vec![claim(1, 1, 5, 1, 0), claim(2, 2, 5, 2, 0)]),
            ("ONE-3", vec![claim(1, 1, 5, 1, 0), write(1, 1, 5, 0, 9)]),
            ("ONE-3", vec![claim(1, 1, 5, 1, 0), ZkTransaction { zxid: 3, session: 1, result: Ok(vec![stray]) }]),
            ("ONE-4", vec![claim(1, 1, 5, 1, 20), write(1, 1, 5, 1, 19)]),
        ] {
            let broken = judged(transactions).broken;
            assert!(broken.iter().any(|text| text.starts_with(id)), "{id}: {broken:?}");
        }
        for written in [vec![], vec![claim(1, 1, 5, 1, 0), write(1, 1, 5, 1, 9)]] {
            let mut judgement = judged(written);
            judgement.hold_against(&BTreeMap::from([(KRaftLeaderEpoch(5), NodeId(2))]));
            assert!(judgement.broken.iter().any(|text| text.starts_with("ONE-5")), "{judgement:?}");
        }
    }
}
