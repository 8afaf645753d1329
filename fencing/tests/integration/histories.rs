//! Random histories of leaders that are slow, or deposed without knowing it, on three znodes: only the last one to
//! claim can write, and no older one can claim again.

#![expect(clippy::unwrap_used, reason = "helpers of tests fail the test, as the tests do")]

use std::collections::BTreeSet;

use fencing::{
    ClaimPlan, ControllerStep, MarkerStep, MarkerWriter, ObservedController, ObservedControllerEpoch, ObservedMarker,
    QuorumIdentity, SyncState, ZkFacts, decide_claim,
};
use metadata_core::id::{KRaftLeaderEpoch, NodeId, Position, ZkControllerEpoch, ZkVersion};
use metadata_core::leadership::{ExpectedContent, KraftLeadership};
use proptest::prelude::*;

const CONTROLLERS: usize = 3;

/// `/controller_epoch`, `/controller` and `/migration`.
struct ZooKeeper(ZkFacts);

impl ZooKeeper {
    fn epoch(&self) -> ObservedControllerEpoch {
        self.0.controller_epoch.unwrap()
    }

    /// Claims as one multi: either all of its checks hold, or nothing happens.
    fn claim(&mut self, plan: &ClaimPlan, own: KraftLeadership, quorum: &QuorumIdentity) -> bool {
        let registered = self.0.controller.map(|holder| holder.zk_version);
        let holds = plan.controller_epoch == self.epoch()
            && match plan.controller {
                ControllerStep::Create => registered.is_none(),
                ControllerStep::Replace(version) | ControllerStep::Keep(version) => registered == Some(version),
            }
            && match plan.marker {
                MarkerStep::Create => self.0.marker.is_none(),
                MarkerStep::Set(version) => self.0.marker.as_ref().is_some_and(|marker| marker.zk_version == version),
            };
        if holds {
            let epoch_zk_version = ZkVersion(self.epoch().zk_version.0 + 1);
            let epoch = ZkControllerEpoch(self.epoch().epoch.0 + 1);
            self.0.controller_epoch = Some(ObservedControllerEpoch { epoch, zk_version: epoch_zk_version });
            let zk_version = ZkVersion(0);
            self.0.controller = Some(ObservedController { id: own.id, kraft_epoch: Some(own.epoch), zk_version });
            self.0.marker = Some(ObservedMarker {
                zk_version: ZkVersion(self.0.marker.as_ref().map_or(0, |marker| marker.zk_version.0 + 1)),
                quorum: Some(quorum.clone()),
                writer: Some(MarkerWriter { id: own.id, epoch: own.epoch, began: None }),
                position: Position::START,
                epoch_zk_version: Some(epoch_zk_version),
                sync: SyncState::Running,
                batch_end: None,
                next_op: 0,
                projection: 1,
            });
        }
        holds
    }

    /// A broker in ZooKeeper mode wins the election, if the role is free.
    fn elect_broker(&mut self) {
        if self.0.controller.is_none() {
            let ObservedControllerEpoch { epoch, zk_version } = self.epoch();
            let epoch = ZkControllerEpoch(epoch.0 + 1);
            let zk_version = ZkVersion(zk_version.0 + 1);
            self.0.controller_epoch = Some(ObservedControllerEpoch { epoch, zk_version });
            self.0.controller = Some(ObservedController { id: NodeId(1), kraft_epoch: None, zk_version: ZkVersion(0) });
        }
    }
}

/// What a controller believes, however outdated it is.
#[derive(Default)]
struct Contender {
    leads: Option<KraftLeadership>,
    saw: Option<ZkFacts>,
    /// The version of `/controller_epoch` after its claim.
    claimed: Option<ZkVersion>,
}

#[derive(Debug, Clone)]
enum Event {
    /// The quorum elects this controller. The previous one does not learn of it.
    Elected(usize),
    Looks(usize),
    Claims(usize),
    Writes(usize),
    /// The session behind `/controller` expires.
    SessionEnds,
    BrokerElected,
}

fn event() -> impl Strategy<Value = Event> {
    let one = 0..CONTROLLERS;
    prop_oneof![
        2 => one.clone().prop_map(Event::Elected),
        4 => one.clone().prop_map(Event::Looks),
        4 => one.clone().prop_map(Event::Claims),
        4 => one.prop_map(Event::Writes),
        1 => Just(Event::SessionEnds),
        1 => Just(Event::BrokerElected),
    ]
}

proptest! {
    #[test]
    fn the_last_claimant_writes_and_no_older_one_claims_again(events in prop::collection::vec(event(), 1..80)) {
        let epoch = ObservedControllerEpoch { epoch: ZkControllerEpoch(7), zk_version: ZkVersion(7) };
        let mut zookeeper = ZooKeeper(ZkFacts { controller_epoch: Some(epoch), controller: None, marker: None });
        let quorum = QuorumIdentity { cluster_id: "c".into(), log_id: "l".into() };
        let voters: BTreeSet<NodeId> = (0..CONTROLLERS).map(|at| NodeId(3000 + at as i32)).collect();
        let mut contenders: [Contender; CONTROLLERS] = Default::default();
        let mut elected = 0;
        let mut newest = KRaftLeaderEpoch(0);
        let mut last = None;
        for event in events {
            match event {
                Event::Elected(at) => {
                    elected += 1;
                    let leads = KraftLeadership { id: NodeId(3000 + at as i32), epoch: KRaftLeaderEpoch(elected) };
                    contenders[at] = Contender { leads: Some(leads), ..Contender::default() };
                }
                Event::Looks(at) => contenders[at].saw = Some(zookeeper.0.clone()),
                Event::Claims(at) => {
                    let Contender { leads: Some(own), saw: Some(saw), .. } = &contenders[at] else { continue };
                    let plan = decide_claim(saw, own, &ExpectedContent::Nothing, &quorum, &voters, 1);
                    if plan.is_ok_and(|plan| zookeeper.claim(&plan, *own, &quorum)) {
                        prop_assert!(own.epoch >= newest, "{own:?} claimed after {newest}");
                        newest = own.epoch;
                        last = Some(at);
                        contenders[at].claimed = Some(zookeeper.epoch().zk_version);
                    }
                }
                Event::Writes(at) => {
                    // Each write checks only the version of /controller_epoch.
                    if contenders[at].claimed == Some(zookeeper.epoch().zk_version) {
                        prop_assert_eq!(Some(at), last, "another controller has claimed since");
                    }
                }
                Event::SessionEnds => zookeeper.0.controller = None,
                Event::BrokerElected => {
                    zookeeper.elect_broker();
                    if zookeeper.0.controller.is_some_and(|holder| holder.kraft_epoch.is_none()) {
                        last = None;
                    }
                }
            }
        }
    }
}
