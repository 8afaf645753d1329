//! The window: multis in flight on one session, each chained to the previous one by the marker's version.
//!
//! Every multi is check(`/controller_epoch`) + set-data(`/migration`, predicted version) + ops. So ZooKeeper always
//! applies a prefix of what was issued, and the marker's version shows how long it is.
//!
//! A foreign write to the marker raises its version too. If each of our multis raised it by one, a single foreign write
//! could take the place of the multi that it made fail, and all later multis would be applied: a hole that goes
//! unnoticed. So each multi sets the marker twice, first to empty data, and a single foreign write leaves a version
//! that no multi expects. An even number of foreign writes may still produce an expected version. The answers to the
//! later multis reveal that, if they arrive.

use std::collections::VecDeque;
use std::sync::Arc;

use metadata_core::id::ZkVersion;
use zk_session::{OpResult, ZkCode, ZkError, ZkFuture, ZkOp, ZkSession};
use znodes::znode::marker::MigrationMarker;
use znodes::znode::path;

/// The maximum number of multis in flight. Beyond this only the latency grows.
pub(crate) const MULTIS_IN_FLIGHT_MAX: usize = 8;

/// How many times each multi sets the marker.
pub(super) const VERSIONS_PER_MULTI: u32 = 2;

/// How many ops every multi begins with: the check of `/controller_epoch`, and the two writes of the marker.
const OPS_BEFORE: usize = 3;

/// The chain's state as confirmed by ZooKeeper: the marker, and its version.
#[derive(Debug, Clone)]
pub(crate) struct ConfirmedState {
    pub(crate) marker: MigrationMarker,
    pub(crate) version: ZkVersion,
}

struct InFlightMulti<T> {
    answer: ZkFuture<Vec<OpResult>>,
    multi: UnsettledMulti<T>,
}

/// A multi that was in the window when it, or one before it, failed.
pub(crate) struct UnsettledMulti<T> {
    /// The marker that the multi writes.
    pub(crate) marker: MigrationMarker,
    pub(crate) tag: T,
    /// The size of the whole request in bytes.
    pub(crate) bytes: usize,
}

/// What was in the window when a multi failed.
pub(crate) struct DrainedWindow<T> {
    /// Oldest first, the failed one at its head.
    pub(crate) multis: VecDeque<UnsettledMulti<T>>,
    /// Whether a multi behind a refused one was applied, because foreign writes to the marker produced exactly the
    /// expected version.
    pub(crate) hole: bool,
}

/// Why a multi was not applied, in the chain's terms.
#[derive(Debug)]
pub(crate) enum MultiFailure {
    /// A newer controller has claimed ZooKeeper.
    Deposed,
    /// The marker was deleted.
    MarkerGone,
    /// The marker has another version, and no earlier failure explains that.
    MarkerMoved,
    /// One of our ops was refused because another client wrote there.
    ForeignWrite { op: usize, code: ZkCode },
    /// The request as a whole was refused.
    Refused(ZkError),
    /// It is unknown whether the multi was applied, and the same holds for everything behind it.
    Unknown(ZkError),
}

/// The multis in flight. The caller attaches a tag of type `T` to each, and gets it back with the answer.
pub(crate) struct MultiWindow<T> {
    session: Arc<dyn ZkSession>,
    epoch_zk_version: ZkVersion,
    confirmed: ConfirmedState,
    in_flight: VecDeque<InFlightMulti<T>>,
}

impl<T> MultiWindow<T> {
    pub(crate) fn new(session: Arc<dyn ZkSession>, epoch_zk_version: ZkVersion, confirmed: ConfirmedState) -> Self {
        Self { session, epoch_zk_version, confirmed, in_flight: VecDeque::new() }
    }

    pub(crate) fn session(&self) -> &Arc<dyn ZkSession> {
        &self.session
    }

    pub(crate) fn confirmed(&self) -> &ConfirmedState {
        &self.confirmed
    }

    pub(crate) fn has_room(&self) -> bool {
        self.in_flight.len() < MULTIS_IN_FLIGHT_MAX
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.in_flight.is_empty()
    }

    /// The version that the marker will have once all multis in flight are applied.
    fn predicted_version(&self) -> ZkVersion {
        let multis = u32::try_from(self.in_flight.len()).unwrap_or(u32::MAX);
        self.confirmed.version.plus(multis.saturating_mul(VERSIONS_PER_MULTI))
    }

    /// The size in bytes of a multi that has only the chain's own ops, and none of the caller's.
    pub(crate) fn frame_size(&self, marker: &MigrationMarker) -> usize {
        let chroot_length = self.session.chroot().len();
        let chain_op_bytes: usize = self.chain_ops(marker).iter().map(|op| op.wire_size(chroot_length)).sum();
        chain_op_bytes + zk_session::MULTI_FRAME_OVERHEAD
    }

    fn chain_ops(&self, marker: &MigrationMarker) -> [ZkOp; OPS_BEFORE] {
        [
            ZkOp::check(path::CONTROLLER_EPOCH, self.epoch_zk_version),
            ZkOp::set_data(path::MIGRATION, "", self.predicted_version()),
            ZkOp::set_data(path::MIGRATION, marker.encode(), self.predicted_version().next()),
        ]
    }

    /// Issues one multi immediately.
    pub(crate) fn issue(&mut self, marker: MigrationMarker, ops: Vec<ZkOp>, tag: T) {
        let mut all_ops = Vec::with_capacity(OPS_BEFORE + ops.len());
        all_ops.extend(self.chain_ops(&marker));
        all_ops.extend(ops);
        let chroot_length = self.session.chroot().len();
        let bytes =
            zk_session::MULTI_FRAME_OVERHEAD + all_ops.iter().map(|op| op.wire_size(chroot_length)).sum::<usize>();
        let answer = self.session.multi(all_ops);
        self.in_flight.push_back(InFlightMulti { answer, multi: UnsettledMulti { marker, tag, bytes } });
    }

    /// The answer to the oldest multi; pending forever while none is in flight. A failed multi stays in the window:
    /// [`Self::drain`] must follow, because everything behind it was not applied either, or is unknown too. Dropping
    /// the future loses nothing.
    pub(crate) async fn wait_for_answer(&mut self) -> Result<(T, Vec<OpResult>), MultiFailure> {
        let Some(oldest) = self.in_flight.front_mut() else { return std::future::pending().await };
        let mut results = match (&mut oldest.answer).await {
            Ok(results) => results,
            Err(error) => {
                // Its answer was taken, and `drain` must not wait for it again.
                oldest.answer = Box::pin(std::future::ready(Err(error.clone())));
                return Err(classify_failure(error));
            }
        };
        match self.in_flight.pop_front() {
            Some(InFlightMulti { multi: UnsettledMulti { marker, tag, .. }, .. }) => {
                self.confirmed = ConfirmedState { marker, version: self.confirmed.version.plus(VERSIONS_PER_MULTI) };
                Ok((tag, results.split_off(OPS_BEFORE.min(results.len()))))
            }
            None => std::future::pending().await,
        }
    }

    /// Waits for every answer and returns what was in flight.
    ///
    /// After a definite failure none of it was applied, unless there is a hole, because each multi expects the marker's
    /// version that the previous one would have produced. After a missing answer all of it may be applied, whatever
    /// later answers say: only the marker shows how much.
    pub(crate) async fn drain(&mut self) -> DrainedWindow<T> {
        let mut drained = DrainedWindow { multis: VecDeque::new(), hole: false };
        let mut refused = false;
        while let Some(InFlightMulti { answer, multi }) = self.in_flight.pop_front() {
            // There is a hole if the first multi was definitely refused, and a later one succeeded.
            match answer.await {
                Ok(_) => drained.hole |= refused,
                Err(error) => refused |= drained.multis.is_empty() && error.is_definite(),
            }
            drained.multis.push_back(multi);
        }
        drained
    }

    /// The barrier: a multi that only checks. ZooKeeper commits it, so everything that was issued before it on this
    /// session is settled, and a later read sees the result.
    pub(crate) async fn barrier(&mut self) -> Result<(), MultiFailure> {
        let check = vec![ZkOp::check(path::CONTROLLER_EPOCH, self.epoch_zk_version)];
        self.session.multi(check).await.map(drop).map_err(classify_failure)
    }

    /// The barrier of a chain that has nothing in flight. It also checks the marker, because a chain that has nothing
    /// to write would otherwise not notice that the marker is gone.
    pub(crate) async fn confirm(&mut self) -> Result<(), MultiFailure> {
        debug_assert!(self.in_flight.is_empty(), "confirmed with multis in flight");
        let checks = vec![
            ZkOp::check(path::CONTROLLER_EPOCH, self.epoch_zk_version),
            ZkOp::check(path::MIGRATION, self.confirmed.version),
        ];
        self.session.multi(checks).await.map(drop).map_err(classify_failure)
    }

    /// Continues over another connection of the same session, or over another session, from the confirmed state.
    pub(crate) fn restart(
        &mut self,
        session: Arc<dyn ZkSession>,
        epoch_zk_version: ZkVersion,
        confirmed: ConfirmedState,
    ) {
        debug_assert!(self.in_flight.is_empty(), "restarted with multis in flight");
        *self = Self::new(session, epoch_zk_version, confirmed);
    }
}

/// Classifies an error by the op that failed: op 0 checks `/controller_epoch`, the next two set the marker, and the
/// rest are the caller's. Only the server's own error codes prove that a multi was not applied.
pub(crate) fn classify_failure(error: ZkError) -> MultiFailure {
    match error {
        ZkError::Definite { op_index: Some(0), code: ZkCode::BadVersion | ZkCode::NoNode, .. } => MultiFailure::Deposed,
        ZkError::Definite { op_index: Some(1..OPS_BEFORE), code: ZkCode::NoNode, .. } => MultiFailure::MarkerGone,
        ZkError::Definite { op_index: Some(1..OPS_BEFORE), code: ZkCode::BadVersion, .. } => MultiFailure::MarkerMoved,
        ZkError::Definite {
            op_index: Some(op),
            code: code @ (ZkCode::NoNode | ZkCode::NodeExists | ZkCode::BadVersion | ZkCode::NotEmpty),
            ..
        } => MultiFailure::ForeignWrite { op: op.saturating_sub(OPS_BEFORE), code },
        error @ ZkError::Definite { .. } => MultiFailure::Refused(error),
        error @ ZkError::Unknown { .. } => MultiFailure::Unknown(error),
    }
}
