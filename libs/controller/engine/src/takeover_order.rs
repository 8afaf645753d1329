//! The operator's order to take over, as it is kept for every later leader.

use std::collections::{BTreeMap, BTreeSet};

use control_protocol::{TakeoverRequest, explain_store_error};
use diagnostics::Failure;
use kafka_config::BrokerRelease;
use metadata_core::brokers::{BrokerIncarnation, BrokerPresence};
use metadata_core::id::NodeId;
use metadata_core::image::MetadataImage;
use metadata_core::record::ZkMigrationState;
use metadata_core::stored_format::FormatVersion;
use serde::{Deserialize, Serialize};
use store_kraft::{QuorumLog, StandingOrder};

/// Version 1 does not write its number, because an order has no bytes to spare.
const FORMAT: FormatVersion = FormatVersion(1);

/// An order as it is kept in the log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) struct StoredOrder {
    #[serde(flatten)]
    pub(crate) order: TakeoverRequest,
    /// Whether the brokers have shown that they work with the new controllers. The order is then kept only for the sake
    /// of those that were left out.
    pub(crate) proved: bool,
    /// Brokers that were left out, and whose topic ids have not been compared with the log's since. In KRaft mode they
    /// would set aside every replica with another id.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) uncompared: BTreeSet<NodeId>,
    /// The highest broker epoch in `/brokers/ids` when the order was given. A broker with a higher epoch has been
    /// restarted since.
    pub(crate) newest_run: i64,
    /// The oldest release among the brokers when the order was given, if that needs the agent. The order then stays in
    /// the log, so that later leaders know the release.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) old_release: Option<BrokerRelease>,
}

impl StoredOrder {
    /// Whether the order in this log is that of a trial.
    pub(crate) fn is_on_trial(log: &dyn QuorumLog) -> bool {
        Self::of(log).is_some_and(|standing| standing.order.trial_seconds.is_some() && !standing.proved)
    }

    /// An order that is given while these brokers are in `/brokers/ids`.
    pub(crate) fn new(order: TakeoverRequest, alive: &BTreeMap<NodeId, BrokerPresence>) -> Self {
        let epochs = alive.values().filter_map(|broker| match broker.incarnation {
            BrokerIncarnation::Znode { czxid } => Some(czxid),
            BrokerIncarnation::Process(_) => None,
        });
        let newest_run = epochs.max().unwrap_or_default();
        Self { uncompared: order.without.clone(), order, proved: false, newest_run, old_release: None }
    }

    /// Replaces the order in the log, or removes it if nothing is left to remember.
    ///
    /// # Errors
    /// The order in the log can't be read, this one names too many brokers, or this controller does not lead. In the
    /// last case the order may have been written anyway.
    pub(crate) async fn write(&self, log: &dyn QuorumLog) -> Result<(), Failure> {
        Self::check_readable(log)?;
        let too_long =
            || Failure::usage("too many brokers are left out").next("leave out only those that are known to be broken");
        let names_no_broker = self.order.without.is_empty() && self.uncompared.is_empty();
        let is_done = self.proved && names_no_broker && self.old_release.is_none();
        let order = if is_done { None } else { Some(self.to_standing_order().ok_or_else(too_long)?) };
        log.set_standing_order(order).await.map_err(explain_store_error)
    }

    /// The brokers that are exempt from the proof: those that the order leaves out, until they are restarted. After a
    /// restart a broker may have been repaired, and it has no producer ids yet that the proof could use up.
    pub(crate) fn exempt_from_proof(&self, image: &MetadataImage) -> BTreeSet<NodeId> {
        let is_restarted =
            |id: &NodeId| image.cluster().broker(*id).is_some_and(|broker| broker.epoch.0 > self.newest_run);
        self.order.without.iter().copied().filter(|id| !is_restarted(id)).collect()
    }

    /// The order as the log keeps it; `None` if it names so many brokers that it is too long.
    fn to_standing_order(&self) -> Option<StandingOrder> {
        StandingOrder::new(serde_json::to_string(self).ok()?)
    }

    /// Checks that the order in the log can be read, if there is one. The other functions assume the worst of one that
    /// can't, because the controller must go on serving.
    ///
    /// # Errors
    /// It is of a newer format, or damaged.
    pub(crate) fn check_readable(log: &dyn QuorumLog) -> Result<(), Failure> {
        log.standing_order().as_ref().map(Self::parse).transpose().map(drop)
    }

    /// The order in the log; `None` if there is none, or if it can't be read.
    pub(crate) fn of(log: &dyn QuorumLog) -> Option<Self> {
        Self::read(&log.standing_order()?)
    }

    /// The brokers whose topic ids may never have been compared with the log's.
    pub(crate) fn uncompared_brokers(log: &dyn QuorumLog) -> BTreeSet<NodeId> {
        log.standing_order().map(|order| Self::uncompared_under(&order, &log.image())).unwrap_or_default()
    }

    /// The uncompared brokers according to `order`. If it can't be read, it may have left out any broker, so all brokers
    /// with replicas are returned.
    fn uncompared_under(order: &StandingOrder, image: &MetadataImage) -> BTreeSet<NodeId> {
        match Self::read(order) {
            Some(standing) => standing.uncompared,
            None => image.topics().tally().brokers().collect(),
        }
    }

    /// The oldest release that a broker on ZooKeeper may run.
    pub(crate) fn oldest_release(log: &dyn QuorumLog) -> BrokerRelease {
        Self::oldest_release_under(log.standing_order().as_ref(), log.image().zk_migration_state())
    }

    fn oldest_release_under(order: Option<&StandingOrder>, state: ZkMigrationState) -> BrokerRelease {
        match (state, order.map(Self::read)) {
            (ZkMigrationState::PostMigration, _) => BrokerRelease::OLDEST_WITHOUT_AGENT,
            (_, Some(Some(standing))) => standing.old_release.unwrap_or(BrokerRelease::OLDEST_WITHOUT_AGENT),
            // An order that can't be read may be for any release, and before an order any may still be taken over.
            (_, Some(None)) | (ZkMigrationState::PreMigration, None) => BrokerRelease::OLDEST_SUPPORTED,
            (_, None) => BrokerRelease::OLDEST_WITHOUT_AGENT,
        }
    }

    fn read(order: &StandingOrder) -> Option<Self> {
        Self::parse(order).ok()
    }

    pub(crate) fn parse(order: &StandingOrder) -> Result<Self, Failure> {
        FORMAT.parse_json(order.as_str().as_bytes()).map_err(|why| {
            explain_store_error(why.at("the quorum's record of the takeover"))
                .next(why.choose_step("run the same build of zk2kraft on all controllers, or roll back"))
        })
    }
}

#[cfg(test)]
mod tests {
    use metadata_core::id::BrokerEpoch;
    use metadata_core::record::RegisterBrokerRecord;
    use restart_control::roll::testkit::{image, partition};

    use super::*;

    #[test]
    fn a_broker_that_is_left_out_is_left_alone_until_it_is_restarted() {
        let alive = [(NodeId(1), BrokerPresence::in_zookeeper(40)), (NodeId(2), BrokerPresence::in_zookeeper(50))];
        let standing = StoredOrder::new(
            TakeoverRequest { without: [NodeId(2)].into(), ..TakeoverRequest::default() },
            &alive.into(),
        );
        let is_left_alone = |epoch| {
            let run =
                RegisterBrokerRecord { broker_id: NodeId(2), broker_epoch: BrokerEpoch(epoch), ..Default::default() };
            standing.exempt_from_proof(&image([run.into()])).contains(&NodeId(2))
        };
        assert_eq!([is_left_alone(50), is_left_alone(51)], [true, false]);
    }

    #[test]
    fn an_order_that_cannot_be_read_leaves_every_broker_uncompared() {
        let image = image([partition(0, &[1, 2], &[1, 2])]);
        let readable = StoredOrder::new(
            TakeoverRequest { without: [NodeId(2)].into(), ..TakeoverRequest::default() },
            &BTreeMap::new(),
        );
        assert_eq!(StoredOrder::uncompared_under(&readable.to_standing_order().unwrap(), &image), [NodeId(2)].into());
        let of_a_newer_version = StandingOrder::new("{}".to_owned()).unwrap();
        assert_eq!(StoredOrder::uncompared_under(&of_a_newer_version, &image), [1, 2].map(NodeId).into());
    }

    #[test]
    fn an_old_release_counts_from_the_order_until_the_finalization() {
        use BrokerRelease::{V2_8, V3_3, V3_5};
        use ZkMigrationState::{Migration, PostMigration, PreMigration};
        let order = |old_release| {
            StoredOrder { old_release, ..StoredOrder::new(TakeoverRequest::default(), &BTreeMap::new()) }
                .to_standing_order()
        };
        for (what, order, state, expected) in [
            ("nothing is ordered yet", None, PreMigration, V2_8),
            ("the order is for new brokers", order(None), PreMigration, V3_5),
            ("and was removed when it was proved", None, Migration, V3_5),
            ("it is for old brokers", order(Some(V3_3)), Migration, V3_3),
            ("none of them can come back", order(Some(V3_3)), PostMigration, V3_5),
            ("it can't be read", StandingOrder::new("{}"), Migration, V2_8),
        ] {
            assert_eq!(StoredOrder::oldest_release_under(order.as_ref(), state), expected, "{what}");
        }
    }

    #[test]
    fn an_order_is_kept_as_it_is_and_one_for_too_many_brokers_is_none() {
        let order = TakeoverRequest {
            trial_seconds: Some(5),
            without: [3, 11].map(NodeId).into(),
            ..TakeoverRequest::default()
        };
        let standing = StoredOrder::new(order, &BTreeMap::new());
        let kept = standing.to_standing_order().unwrap();
        assert_eq!(
            kept.as_str(),
            concat!(
                r#"{"within-seconds":60,"trial-seconds":5,"without":[3,11],"#,
                r#""proved":false,"uncompared":[3,11],"newest-run":0}"#
            )
        );
        assert_eq!(StoredOrder::read(&kept), Some(standing));
        let newer = StandingOrder::new(kept.as_str().replacen('{', r#"{"version":2,"#, 1)).unwrap();
        assert!(StoredOrder::parse(&newer).unwrap_err().what().contains("was written by a newer zk2kraft: format 2"));
        let order = TakeoverRequest { without: (0..1_000).map(NodeId).collect(), ..TakeoverRequest::default() };
        assert_eq!(StoredOrder::new(order, &BTreeMap::new()).to_standing_order(), None);
    }
}
