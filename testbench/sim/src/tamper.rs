//! The mutants between the write chain and its session.

use std::future::ready;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use metadata_core::id::{KRaftLeaderEpoch, ZkVersion};
use zk_session::{NodeData, OpResult, ReadOutcome, UnknownCause, ZkCode, ZkError, ZkFuture, ZkOp, ZkSession};
use znodes::znode::controller::ControllerZnode;
use znodes::znode::marker::{MigrationMarker, SyncState};
use znodes::znode::path;

use super::mutant::SimMutant;
use super::net::SimNetwork;

/// The number of ops before those of the plan, in a multi of the chain.
const OPS_BEFORE: usize = 3;

/// The purpose of one of our multis.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum MultiKind {
    Claim,
    Chain,
    Barrier,
    Other,
}

impl MultiKind {
    pub(super) fn of(ops: &[ZkOp]) -> Self {
        match ops {
            [ZkOp::SetData { path, .. }, ..] if path == path::CONTROLLER_EPOCH => Self::Claim,
            [ZkOp::Check { path, .. }, rest @ ..]
                if path == path::CONTROLLER_EPOCH && rest.iter().all(|op| matches!(op, ZkOp::Check { .. })) =>
            {
                Self::Barrier
            }
            [ZkOp::Check { .. }, ZkOp::SetData { path, .. }, ..] if path == path::MIGRATION => Self::Chain,
            _ => Self::Other,
        }
    }
}

/// The tampering with one session. Clones share the same session.
#[derive(Debug, Clone, Default)]
pub(super) struct SessionTamperer {
    /// A mere increment of the epoch was accepted, so the session believes in a claim that it never made.
    bumped: Arc<AtomicBool>,
}

/// Edits the chain state in a marker.
fn edit(data: &mut bytes::Bytes, change: impl FnOnce(&mut MigrationMarker)) {
    if let Ok(mut marker) = MigrationMarker::decode(Some(data)) {
        change(&mut marker);
        *data = marker.encode();
    }
}

fn shift(marker: &mut MigrationMarker, by: i32) {
    if let Some(chain) = &mut marker.chain {
        chain.epoch_zk_version = ZkVersion(chain.epoch_zk_version.0 + by);
    }
}

fn marker_sets(ops: &mut [ZkOp]) -> impl Iterator<Item = (&mut bytes::Bytes, &mut Option<ZkVersion>)> {
    ops.iter_mut().filter_map(|op| match op {
        ZkOp::SetData { path, data, version } if path == path::MIGRATION => Some((data, version)),
        _ => None,
    })
}

/// Invented results of a multi whose outcome is unknown.
fn made_up(ops: usize) -> Vec<OpResult> {
    vec![OpResult::Check; ops]
}

fn is_lost(error: &ZkError) -> bool {
    error.cause() == Some(UnknownCause::ConnectionLost)
}

impl SessionTamperer {
    pub(super) fn forgets_sync(&self, net: &SimNetwork) -> bool {
        net.is(SimMutant::StaleMarkerAtClaim)
    }

    pub(super) fn multi(
        &self,
        net: &Arc<SimNetwork>,
        session: &dyn ZkSession,
        mut ops: Vec<ZkOp>,
    ) -> ZkFuture<Vec<OpResult>> {
        let kind = MultiKind::of(&ops);
        let Some(mutant) = net.mutant else { return session.multi(ops) };
        match (mutant, kind) {
            (SimMutant::BumpInsteadOfReclaim, _) => self.bump(session, ops, kind),
            (SimMutant::LostAnswerTakenForSuccess, MultiKind::Chain) => {
                let count = ops.len();
                let answer = session.multi(ops);
                Box::pin(async move {
                    answer.await.or_else(|error| if is_lost(&error) { Ok(made_up(count)) } else { Err(error) })
                })
            }
            (SimMutant::BlindRetry, MultiKind::Chain) => {
                for (_, version) in marker_sets(&mut ops) {
                    *version = None;
                }
                let again = session.resume();
                let answer = session.multi(ops.clone());
                Box::pin(async move {
                    match answer.await {
                        Err(error) if is_lost(&error) => again.await?.multi(ops).await,
                        answer => answer,
                    }
                })
            }
            (SimMutant::ClaimUnconditional, MultiKind::Claim) => {
                ops.retain(|op| !matches!(op, ZkOp::Check { .. }));
                for op in &mut ops {
                    if let ZkOp::SetData { version, .. } | ZkOp::Delete { version, .. } = op {
                        *version = None;
                    }
                }
                session.multi(ops)
            }
            (SimMutant::NoEpochCheck, MultiKind::Chain) => {
                if let Some(first) = ops.first_mut() {
                    *first = ZkOp::check("/cluster/id", ZkVersion(0));
                }
                session.multi(ops)
            }
            (SimMutant::MarkerApart, MultiKind::Chain) => marker_apart(session, ops),
            (SimMutant::StaleMarkerAtClaim, MultiKind::Claim) => {
                for (_, version) in marker_sets(&mut ops) {
                    *version = None;
                }
                session.multi(ops)
            }
            (SimMutant::EpochRefreshedWhenFenced, MultiKind::Chain) => refreshed(session, ops),
            (SimMutant::PollStops, MultiKind::Chain) => {
                let answer = session.multi(ops);
                Box::pin(async move {
                    match answer.await {
                        Err(error) if is_lost(&error) => std::future::pending().await,
                        answer => answer,
                    }
                })
            }
            (SimMutant::MarkerFirst, MultiKind::Chain) => {
                let positions = net.state().positions.clone();
                for (data, _) in marker_sets(&mut ops) {
                    edit(data, |marker| {
                        let end = marker.chain.as_mut().and_then(|chain| chain.batch_end.take());
                        if let Some(end) = positions.iter().find(|position| Some(position.end_offset) == end) {
                            marker.position = *end;
                        }
                    });
                }
                session.multi(ops)
            }
            _ => session.multi(ops),
        }
    }

    fn bump(&self, session: &dyn ZkSession, mut ops: Vec<ZkOp>, kind: MultiKind) -> ZkFuture<Vec<OpResult>> {
        let again = matches!(ops.as_slice(), [_, ZkOp::Check { path, .. }, ..] if path == path::CONTROLLER);
        if kind == MultiKind::Claim && again {
            if let Some(ZkOp::SetData { version: Some(version), .. }) = ops.first() {
                ops[0] = ZkOp::check(path::CONTROLLER_EPOCH, *version);
            }
            for (data, _) in marker_sets(&mut ops) {
                edit(data, |marker| shift(marker, -1));
            }
            let answer = session.multi(ops);
            let bumped = Arc::clone(&self.bumped);
            return Box::pin(async move {
                let mut results = answer.await?;
                bumped.store(true, Ordering::Relaxed);
                // The claim first reads the result of its own set-data.
                results.reverse();
                Ok(results)
            });
        }
        if self.bumped.load(Ordering::Relaxed) {
            for op in &mut ops {
                if let ZkOp::Check { path, version } = op
                    && path == path::CONTROLLER_EPOCH
                {
                    *version = ZkVersion(version.0 - 1);
                }
            }
            for (data, _) in marker_sets(&mut ops) {
                edit(data, |marker| shift(marker, -1));
            }
        }
        session.multi(ops)
    }

    /// A marker that is read separately, to find out how much of a window is applied.
    pub(super) fn tamper_with_marker_read(&self, found: &mut NodeData) {
        if self.bumped.load(Ordering::Relaxed) {
            edit(&mut found.data, |marker| shift(marker, 1));
        }
    }

    /// The reads that decide a claim.
    pub(super) fn tamper_with_claim_reads(&self, net: &SimNetwork, outcomes: &mut [ReadOutcome]) {
        let Some(mutant) = net.mutant else { return };
        let [epoch, controller, marker] = outcomes else { return };
        if mutant == SimMutant::OwnClaimNotRecognised
            && let ReadOutcome::Data(node) = controller
            && let Ok(mut found) = ControllerZnode::decode(&node.data)
        {
            found.kraft_epoch = found.kraft_epoch.map(|epoch| KRaftLeaderEpoch(epoch.0 + 1));
            node.data = found.encode();
        }
        let ReadOutcome::Data(epoch) = epoch else { return };
        let ReadOutcome::Data(marker) = marker else { return };
        let at = epoch.stat.version;
        edit(&mut marker.data, |marker| {
            let written = marker.position.last().is_some();
            let Some(chain) = &mut marker.chain else { return };
            match mutant {
                SimMutant::ResumeOneOpLate if chain.batch_end.is_some() => chain.next_op += 1,
                SimMutant::ResumeOneOpEarly if chain.batch_end.is_some() => {
                    chain.next_op = chain.next_op.saturating_sub(1);
                }
                SimMutant::InterruptedSyncTakenForDone if written => chain.sync = SyncState::Done,
                SimMutant::GovernedIgnored => chain.epoch_zk_version = at,
                _ => {}
            }
        });
    }
}

/// Sends the ops first, then the marker separately.
fn marker_apart(session: &dyn ZkSession, mut ops: Vec<ZkOp>) -> ZkFuture<Vec<OpResult>> {
    let planned = ops.split_off(OPS_BEFORE.min(ops.len()));
    if planned.is_empty() {
        return session.multi(ops);
    }
    let Some(check) = ops.first().cloned() else { return session.multi(ops) };
    let apart = session.multi([vec![check], planned].concat());
    let marker = session.multi(ops);
    Box::pin(async move {
        let results = apart.await.map_err(|error| match error {
            ZkError::Definite { code, op_index: Some(index), path } if index > 0 => {
                ZkError::definite_op(code, index + OPS_BEFORE - 1, path)
            }
            error => error,
        })?;
        let mut all = marker.await?;
        all.extend(results.into_iter().skip(1));
        Ok(all)
    })
}

/// When fenced, reads the new versions and continues.
fn refreshed(session: &dyn ZkSession, mut ops: Vec<ZkOp>) -> ZkFuture<Vec<OpResult>> {
    let answer = session.multi(ops.clone());
    let fresh = session.resume();
    Box::pin(async move {
        let fenced = match answer.await {
            Err(ZkError::Definite { op_index: Some(0), code: ZkCode::BadVersion, path }) => path,
            answer => return answer,
        };
        let session = fresh.await?;
        let epoch = session.exists(path::CONTROLLER_EPOCH).await?;
        let marker = session.exists(path::MIGRATION).await?;
        let Some((epoch, marker)) = epoch.zip(marker) else {
            return ready(Err(ZkError::definite_op(ZkCode::BadVersion, 0, fenced))).await;
        };
        ops[0] = ZkOp::check(path::CONTROLLER_EPOCH, epoch.version);
        for (count, (_, version)) in (0u32..).zip(marker_sets(&mut ops)) {
            *version = Some(marker.version.plus(count));
        }
        session.multi(ops).await
    })
}
