//! Claims the controller role in ZooKeeper: `docs/design/claim.md`. [`fencing::decide_claim`] decides what may be claimed.
//! This module reads the facts, writes the claim, and recognises it if the answer was lost.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use fencing::{
    ClaimPlan, ClaimRefusal, ControllerStep, MarkerStep, MarkerWriter, ObservedController, ObservedControllerEpoch,
    ObservedMarker as MarkerFacts, QuorumIdentity, SyncState, ZkFacts, decide_claim,
};
use metadata_core::error::{Error, ErrorKind, Result};
use metadata_core::id::{NodeId, Position, TimestampMs, ZkControllerEpoch, ZkVersion};
use metadata_core::leadership::{ClaimFollowUp, ExpectedContent, KraftLeadership, ZkClaim, ZkWatermark};
use metadata_core::store::ClaimSurvey;
use tokio::sync::watch;
use zk_session::{NodeData, OpResult, ReadOutcome, ZkCode, ZkError, ZkOp, ZkRead, ZkSession};
use znodes::project::SettingsAuthority;
use znodes::znode::controller::{ControllerZnode, decode_epoch, encode_epoch};
use znodes::znode::marker::{ChainState, MigrationMarker};
use znodes::znode::{MalformedData, path};

use super::guard;
use super::registration::ControllerZnodeRegistration;
use crate::error::{malformed, zk_error};
use crate::restore_detection::is_behind_watermark;

/// How many times a claim is tried because something changed between its reads and its multi. Each round reads and
/// decides again; more than a few mean that another client keeps writing.
const ROUNDS_MAX: u32 = 10;

/// Who claims, and for which quorum.
#[derive(Debug, Clone)]
pub(crate) struct RoleClaimant {
    pub(crate) leadership: KraftLeadership,
    pub(crate) quorum: QuorumIdentity,
    pub(crate) voters: BTreeSet<NodeId>,
    /// Whether new znodes get access lists (`zookeeper.set.acl`).
    pub(crate) secure: bool,
    /// Whether the log or ZooKeeper has the authority over the settings, from the copy on. If ZooKeeper has,
    /// `/controller` is written so that brokers take us for a controller in ZooKeeper mode.
    pub(crate) settings: SettingsAuthority,
    pub(crate) registration: ControllerZnodeRegistration,
    /// The highest epoch and position that ZooKeeper has confirmed to this quorum.
    pub(crate) watermark: watch::Sender<Option<ZkWatermark>>,
}

impl RoleClaimant {
    /// Decides the claim. Returns the plan, and a copy of this claimant with the authority over the settings that
    /// applies. This controller's own configuration counts only for the copy; afterwards the marker's value does.
    fn decide(&self, facts: &ClaimZnodes, expected: &ExpectedContent) -> Result<(ClaimPlan, Self), ClaimRefusal> {
        let Self { leadership, quorum, voters, .. } = self;
        let settings = facts.settings().unwrap_or(self.settings);
        let version = settings.projection_version();
        let plan = decide_claim(&facts.to_facts(), leadership, expected, quorum, voters, version)?;
        let settings = if plan.next == ClaimFollowUp::Copy { self.settings } else { settings };
        Ok((plan, Self { settings, ..self.clone() }))
    }
}

/// A valid claim, and the chain's state at that point.
#[derive(Debug, Clone)]
pub(crate) struct HeldClaim {
    pub(crate) zk: ZkClaim,
    pub(crate) next: ClaimFollowUp,
    /// The marker after the claim.
    pub(crate) marker: MigrationMarker,
    pub(crate) marker_version: ZkVersion,
    /// Whether `/controller` was still ours, from an earlier claim in the same KRaft epoch.
    pub(crate) controller_kept: bool,
    /// Who decides the settings in ZooKeeper.
    pub(crate) settings: SettingsAuthority,
}

impl HeldClaim {
    pub(crate) fn chain(&self) -> Option<&ChainState> {
        self.marker.chain.as_ref()
    }
}

/// Makes a claim over `session`.
///
/// # Errors
/// - The refusal of [`decide_claim`].
/// - `ControllerFenced` if a newer controller wins meanwhile.
/// - `Unavailable` with an unknown outcome if no answer arrived. Claim again on a new session then: that attempt
///   recognises this claim if it was written.
pub(crate) async fn claim(
    session: &Arc<dyn ZkSession>,
    claimant: &RoleClaimant,
    expected: &ExpectedContent,
    now: TimestampMs,
) -> Result<HeldClaim> {
    // Before the first claim there is no version to check, so `sync` is the barrier.
    session.sync(path::CONTROLLER_EPOCH).await.map_err(|error| zk_error("sync before the claim", error))?;
    for _ in 0..ROUNDS_MAX {
        // Read the watermark before the znodes. Another leader may raise it at any time, and ZooKeeper would then
        // wrongly seem to be behind it.
        let confirmed = *claimant.watermark.borrow();
        let facts = observe(session).await?;
        let (mut plan, claimant) = claimant.decide(&facts, expected)?;
        if plan.marker == MarkerStep::Create
            && let Some(version) = facts.empty_marker
        {
            plan.marker = MarkerStep::Set(version);
        }

        let current_marker = facts.marker.as_ref().map(|(marker, _)| marker);
        let restored = facts.is_marked_restored()
            || is_behind_watermark(confirmed, plan.controller_epoch.epoch, current_marker, expected);
        // After a restore from a backup, continue above the highest epoch that was ever confirmed, because brokers
        // refuse requests with a lower epoch than they have seen.
        let confirmed_epoch = confirmed.map(|watermark| watermark.epoch).unwrap_or_default();
        plan.controller_epoch.epoch = plan.controller_epoch.epoch.max(confirmed_epoch);

        let marker = claimed_marker(&claimant, &plan, current_marker, expected, restored);
        let mut ops = claim_ops(&claimant, &plan, &marker, facts.is_guarded, now);
        ops.extend(claimant.registration.plan(session, claimant.leadership.id, claimant.secure).await?);
        match session.multi(ops).await {
            Ok(results) => return Ok(held(&claimant, &plan, marker, &results)),
            // Another client wrote between our reads and the multi, or a late multi of ours moved the marker. The claim
            // must be decided again on the present state; simply repeating the multi would be wrong.
            Err(ZkError::Definite { code: ZkCode::BadVersion | ZkCode::NoNode | ZkCode::NodeExists, path, .. }) => {
                tracing::info!(znode = path, "a znode changed during the claim; deciding again");
            }
            Err(error) => return Err(zk_error("claim of /controller", error)),
        }
    }
    Err(Error::not_applied(
        ErrorKind::Unavailable,
        format!(
            "/controller, /controller_epoch or /migration kept changing during {ROUNDS_MAX} attempts to claim them"
        ),
    ))
}

/// Returns what a claim over `session` would find, from the same reads and by the same rules. Nothing is written.
///
/// # Errors
/// The refusal of [`decide_claim`], `Unavailable`, or a znode that can't be read.
pub(crate) async fn survey(
    session: &Arc<dyn ZkSession>,
    claimant: &RoleClaimant,
    expected: &ExpectedContent,
) -> Result<ClaimSurvey> {
    session
        .sync(path::CONTROLLER_EPOCH)
        .await
        .map_err(|error| zk_error("sync before reading /controller and /migration", error))?;
    let facts = observe(session).await?;
    let (plan, _) = claimant.decide(&facts, expected)?;
    Ok(ClaimSurvey::new(facts.to_facts().is_role_as_claimed(), plan.position, plan.next))
}

/// The three znodes on which a claim is decided, as they were at one moment.
pub(crate) struct ClaimZnodes {
    pub(crate) controller_epoch: Option<ObservedControllerEpoch>,
    pub(crate) controller: Option<ObservedController>,
    pub(crate) marker: Option<(MigrationMarker, ZkVersion)>,
    /// The version of a `/migration` without data. Kafka's tool for access lists creates such a node (KAFKA-19480).
    /// Because it contains nothing, it is treated as missing, and the log and the other two znodes decide.
    pub(crate) empty_marker: Option<ZkVersion>,
    /// Whether `/controller` has a child.
    is_guarded: bool,
}

/// Reads the three znodes. One that can't be read is an error; it is never treated as missing.
pub(crate) async fn observe(session: &Arc<dyn ZkSession>) -> Result<ClaimZnodes> {
    ClaimZnodes::of(&read_claim_znodes(session).await?)
}

/// How many times the three znodes are read if the controller changes each time.
const DECISIVE_READS_MAX: usize = 5;

/// The raw content of the three znodes by path, as they were at one moment. An old server reads them one by one, so
/// `/controller` and `/controller_epoch` are read again after the marker, and must be unchanged.
pub(crate) async fn read_claim_znodes(session: &Arc<dyn ZkSession>) -> Result<BTreeMap<&'static str, NodeData>> {
    let paths = [path::CONTROLLER_EPOCH, path::CONTROLLER, path::MIGRATION];
    // The order is epoch, controller, marker, controller, epoch. So if nothing has changed, the answers are the same
    // forwards and backwards.
    let reads = paths.iter().chain(paths[..2].iter().rev()).map(|&path| ZkRead::Data(path.to_owned()));
    let failed = |error| zk_error("read of the controller znodes", error);
    for _ in 0..DECISIVE_READS_MAX {
        let outcomes = session.multi_read(reads.clone().collect()).await.map_err(failed)?;
        if !outcomes.iter().eq(outcomes.iter().rev()) {
            continue;
        }

        let found = paths.into_iter().zip(outcomes).filter_map(|(path, outcome)| match outcome {
            ReadOutcome::Data(node) => Some(Ok((path, node))),
            ReadOutcome::Failed(ZkCode::NoNode) | ReadOutcome::Children(_) => None,
            ReadOutcome::Failed(code) => Some(Err(failed(ZkError::definite(code, path)))),
        });
        return found.collect();
    }
    Err(Error::not_applied(
        ErrorKind::Unavailable,
        "/controller or /controller_epoch kept changing while they were read",
    ))
}

fn malformed_at(path: &'static str) -> impl Fn(MalformedData) -> Error {
    move |reason| malformed(reason.at(path))
}

impl ClaimZnodes {
    /// Who has the authority over the settings, according to the marker; `None` if the marker doesn't say.
    pub(crate) fn settings(&self) -> Option<SettingsAuthority> {
        let (marker, _) = self.marker.as_ref()?;
        SettingsAuthority::from_projection_version(marker.chain.as_ref()?.projection)
    }

    /// Decodes the three znodes.
    ///
    /// # Errors
    /// `Invalid`: one of them is malformed.
    pub(crate) fn of(nodes: &BTreeMap<&'static str, NodeData>) -> Result<Self> {
        let controller_epoch = nodes
            .get(path::CONTROLLER_EPOCH)
            .map(|node| {
                let epoch = decode_epoch(&node.data).map_err(malformed_at(path::CONTROLLER_EPOCH))?;
                Ok::<_, Error>(ObservedControllerEpoch { epoch, zk_version: node.stat.version })
            })
            .transpose()?;

        let controller = nodes
            .get(path::CONTROLLER)
            .map(|node| {
                let registered = ControllerZnode::decode(&node.data).map_err(malformed_at(path::CONTROLLER))?;
                let kraft_epoch = if registered.is_kraft() { registered.kraft_epoch } else { None };
                Ok::<_, Error>(ObservedController { id: registered.id, kraft_epoch, zk_version: node.stat.version })
            })
            .transpose()?;

        let migration = nodes.get(path::MIGRATION);
        let marker = migration
            .filter(|node| !node.data.is_empty())
            .map(|node| {
                let marker = MigrationMarker::decode(Some(&node.data)).map_err(malformed_at(path::MIGRATION))?;
                Ok::<_, Error>((marker, node.stat.version))
            })
            .transpose()?;
        let empty_marker = migration.filter(|node| node.data.is_empty()).map(|node| node.stat.version);
        let is_guarded = nodes.get(path::CONTROLLER).is_some_and(|node| node.stat.num_children > 0);
        Ok(Self { controller_epoch, controller, marker, empty_marker, is_guarded })
    }

    /// Whether the marker says that ZooKeeper went back in time.
    pub(crate) fn is_marked_restored(&self) -> bool {
        self.marker.as_ref().and_then(|(marker, _)| marker.chain.as_ref()).is_some_and(|chain| chain.restored)
    }

    pub(crate) fn to_facts(&self) -> ZkFacts {
        ZkFacts {
            controller_epoch: self.controller_epoch,
            controller: self.controller,
            marker: self.marker.as_ref().map(|(marker, zk_version)| marker_facts(marker, *zk_version)),
        }
    }
}

fn marker_facts(marker: &MigrationMarker, zk_version: ZkVersion) -> MarkerFacts {
    let chain = marker.chain.as_ref();
    let writer = if let Some(id) = marker.controller
        && let Some(epoch) = marker.controller_epoch
    {
        Some(MarkerWriter { id, epoch, began: chain.and_then(|chain| chain.epoch_began) })
    } else {
        None
    };
    MarkerFacts {
        zk_version,
        quorum: chain.map(|chain| chain.quorum.clone()),
        writer,
        position: marker.position,
        epoch_zk_version: chain.map(|chain| chain.epoch_zk_version),
        sync: chain.map_or(SyncState::Running, |chain| chain.sync),
        batch_end: chain.and_then(|chain| chain.batch_end),
        next_op: chain.map_or(0, |chain| chain.next_op),
        projection: chain.map_or(0, |chain| chain.projection),
    }
}

/// The marker as the claim writes it. It keeps the position, and has the new version of `/controller_epoch`. A batch in
/// progress is kept only if the claim resumes; otherwise the sync state says what has to follow.
fn claimed_marker(
    claimant: &RoleClaimant,
    plan: &ClaimPlan,
    current_marker: Option<&MigrationMarker>,
    expected: &ExpectedContent,
    restored: bool,
) -> MigrationMarker {
    let chain = current_marker.and_then(|marker| marker.chain.as_ref());
    let resumed = if plan.next == ClaimFollowUp::Resume { chain } else { None };
    // If we create the marker although the copy is done, the original marker was deleted.
    let recreated = match chain {
        Some(chain) => chain.recreated,
        None => plan.next != ClaimFollowUp::Copy,
    };
    let was_copied = !restored && chain.is_some_and(|chain| chain.sync == SyncState::Copied);
    MigrationMarker {
        controller: Some(claimant.leadership.id),
        controller_epoch: Some(claimant.leadership.epoch),
        position: plan.position,
        chain: Some(ChainState {
            quorum: claimant.quorum.clone(),
            epoch_zk_version: plan.controller_epoch.zk_version.next(),
            epoch_began: epoch_began(claimant, current_marker, expected),
            sync: match plan.next {
                ClaimFollowUp::Resume => SyncState::Done,
                ClaimFollowUp::Copy => SyncState::Copied,
                ClaimFollowUp::FullSync if plan.overrules => SyncState::Overruling,
                ClaimFollowUp::FullSync if was_copied => SyncState::Copied,
                ClaimFollowUp::FullSync => SyncState::Running,
            },
            batch_end: resumed.and_then(|chain| chain.batch_end),
            next_op: resumed.map_or(0, |chain| chain.next_op),
            notify: resumed.is_some_and(|chain| chain.notify),
            projection: claimant.settings.projection_version(),
            restored,
            recreated,
        }),
    }
}

/// When the claimant's epoch began, according to its log. Falls back on the marker of its earlier claim in this epoch,
/// because a chain that claims again knows only the part of the log that it has written.
fn epoch_began(
    claimant: &RoleClaimant,
    current_marker: Option<&MigrationMarker>,
    expected: &ExpectedContent,
) -> Option<TimestampMs> {
    let epoch = claimant.leadership.epoch;
    let from_log = expected.extent().and_then(|extent| extent.epoch_start_times.get(&epoch).copied());
    let marker_of_this_epoch = current_marker.filter(|marker| marker.controller_epoch == Some(epoch));
    from_log
        .or_else(|| marker_of_this_epoch.and_then(|marker| marker.chain.as_ref()).and_then(|chain| chain.epoch_began))
}

fn claimed_epoch(plan: &ClaimPlan) -> ZkControllerEpoch {
    ZkControllerEpoch(plan.controller_epoch.epoch.0.wrapping_add(1))
}

fn claim_ops(
    claimant: &RoleClaimant,
    plan: &ClaimPlan,
    marker: &MigrationMarker,
    is_guarded: bool,
    now: TimestampMs,
) -> Vec<ZkOp> {
    let acl = |path: &str| super::acl_of(path, claimant.secure);
    let our_controller = ControllerZnode {
        id: claimant.leadership.id,
        timestamp: Some(now),
        kraft_epoch: Some(claimant.leadership.epoch),
        passes_for_broker: claimant.settings == SettingsAuthority::InZooKeeper,
    };
    let create = || {
        [ZkOp::create(path::CONTROLLER, our_controller.encode(), acl(path::CONTROLLER)), guard::create(claimant.secure)]
    };

    let epoch = encode_epoch(claimed_epoch(plan));
    let mut ops = vec![ZkOp::set_data(path::CONTROLLER_EPOCH, epoch, plan.controller_epoch.zk_version)];
    match plan.controller {
        ControllerStep::Create => ops.extend(create()),
        ControllerStep::Replace(version) => {
            if is_guarded {
                ops.push(guard::delete());
            }
            ops.push(ZkOp::delete(path::CONTROLLER, version));
            ops.extend(create());
        }
        ControllerStep::Keep(version) => {
            ops.push(ZkOp::check(path::CONTROLLER, version));
            if !is_guarded {
                ops.push(guard::create(claimant.secure));
            }
        }
    }

    let write_marker = match plan.marker {
        MarkerStep::Create => ZkOp::create(path::MIGRATION, marker.encode(), acl(path::MIGRATION)),
        MarkerStep::Set(version) => ZkOp::set_data(path::MIGRATION, marker.encode(), version),
    };
    ops.push(write_marker);
    ops
}

/// The state after the claim's multi has succeeded.
fn held(claimant: &RoleClaimant, plan: &ClaimPlan, marker: MigrationMarker, results: &[OpResult]) -> HeldClaim {
    debug_assert!(matches!(results.first(), Some(OpResult::SetData { .. })));
    HeldClaim {
        zk: ZkClaim { epoch: claimed_epoch(plan), epoch_zk_version: plan.controller_epoch.zk_version.next() },
        next: plan.next,
        marker,
        marker_version: match plan.marker {
            MarkerStep::Create => ZkVersion(0),
            MarkerStep::Set(version) => version.next(),
        },
        controller_kept: matches!(plan.controller, ControllerStep::Keep(_)),
        settings: claimant.settings,
    }
}

/// ZooKeeper's position according to the marker; [`Position::START`] without a marker.
pub(crate) async fn read_position(session: &Arc<dyn ZkSession>) -> Result<Position> {
    session.sync(path::MIGRATION).await.map_err(|error| zk_error("sync before reading /migration", error))?;
    let observed = observe(session).await?;
    if observed.controller_epoch.is_none() {
        return Err(fencing::ClaimRefusal::NoKafkaCluster.into());
    }
    match observed.marker {
        Some((marker, _)) => Ok(marker.position),
        None => Ok(Position::START),
    }
}

#[cfg(test)]
mod tests {
    use zk_servers::{ZooKeeperRelease, start_shared_server_of, unique_path};
    use zk_session::ZkAcl;
    use zk_session::config::ZkClientConfig;

    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn single_reads_never_show_half_of_a_claim() {
        let server = start_shared_server_of(ZooKeeperRelease::V3_5).await.unwrap();
        let chroot = unique_path();
        let open = async |chroot: &str| {
            let config = ZkClientConfig::from_connect_string(&format!("{}{chroot}", server.address())).unwrap();
            config.connector().unwrap().connect().await.unwrap()
        };
        let create = |path: &str| ZkOp::create(path, "0", ZkAcl::world_all());
        open("").await.multi(vec![create(&chroot)]).await.unwrap();
        let writer = open(&chroot).await;
        let reader = open(&chroot).await;
        let paths = [path::CONTROLLER_EPOCH, path::CONTROLLER, path::MIGRATION];
        writer.multi(paths.map(create).into()).await.unwrap();
        let claims = tokio::spawn(async move {
            for epoch in 1..=2000 {
                writer.multi(paths.map(|path| ZkOp::set_data(path, epoch.to_string(), None)).into()).await.unwrap();
            }
        });
        while !claims.is_finished() {
            let found = read_claim_znodes(&reader).await.unwrap_or_default();
            assert!(found.values().all(|node| node.data == found[path::MIGRATION].data), "{found:?}");
        }
        claims.await.unwrap();
        assert_eq!(read_claim_znodes(&reader).await.unwrap().len(), 3);
    }
}
