use metadata_core::id::LeaderEpoch;
use metadata_core::image::MetadataDelta;

use super::*;
use crate::testkit::{found, ids, image, partition, place};

/// The brokers that may lead, and others that may only stay.
struct Fit(&'static [i32], &'static [i32]);

impl BrokerFitness for Fit {
    fn may_lead(&self, id: NodeId) -> bool {
        self.0.contains(&id.0)
    }

    fn may_stay(&self, id: NodeId) -> bool {
        self.may_lead(id) || self.1.contains(&id.0)
    }

    fn directory(&self, _id: NodeId) -> DirectoryId {
        DirectoryId::UNASSIGNED
    }

    fn has_directories(&self) -> bool {
        true
    }
}

/// The same, below the metadata version that supports directories.
struct Without(Fit);

impl BrokerFitness for Without {
    fn may_lead(&self, id: NodeId) -> bool {
        self.0.may_lead(id)
    }

    fn directory(&self, id: NodeId) -> DirectoryId {
        self.0.directory(id)
    }

    fn has_directories(&self) -> bool {
        false
    }
}

#[test]
fn no_record_names_directories_below_the_metadata_version_that_has_them() {
    let now = registered(&[1, 2], &[1, 2], 1);
    for (fit, named) in [(&Without(Fit(&[1, 2], &[])) as &dyn BrokerFitness, false), (&Fit(&[1, 2], &[]), true)] {
        let change =
            PartitionChangeBuilder { replicas: ids(&[2, 1]), ..PartitionChangeBuilder::of(place(0), &now, fit) };
        assert_eq!(change.build().unwrap().directories.is_some(), named);
    }
}

fn registered(replicas: &[i32], isr: &[i32], leader: i32) -> PartitionRegistration {
    let state = metadata_core::record::ZkMigrationState::Migration;
    found(&image(state, [partition(0, replicas, isr, leader).into()]), 0)
}

/// The result for a partition: leader, ISR, and by how much the leader epoch was raised.
fn after(
    now: &PartitionRegistration,
    fit: &Fit,
    set: impl FnOnce(&mut PartitionChangeBuilder<'_>),
) -> (i32, Vec<NodeId>, i32) {
    let mut change = PartitionChangeBuilder::of(place(0), now, fit);
    set(&mut change);
    let then = change.build().map_or(now.clone(), |record| now.merge(&record).unwrap());
    let raised = then.leader_epoch.0 - now.leader_epoch.0;
    (then.leader.map_or(-1, |leader| leader.0), then.isr.to_vec(), raised)
}

#[test]
fn the_first_replica_in_sync_leads_and_without_one_there_is_no_leader() {
    use ElectionScope::{Online, Preferred, Unclean};
    /// Replicas, ISR, leader, fitness, kind of election, and requested ISR.
    type Case = (&'static [i32], &'static [i32], i32, Fit, ElectionScope, &'static [i32]);
    /// Leader and ISR afterwards, and by how much the leader epoch was raised.
    type Then = (i32, &'static [i32], i32);
    #[rustfmt::skip]
    let table: &[(Case, Then)] = &[
        ((&[1, 2, 3], &[1, 2, 3], 1, Fit(&[1, 2, 3], &[]), Online, &[1, 2, 3]), (1, &[1, 2, 3], 0)),
        ((&[1, 2, 3], &[1, 2, 3], 2, Fit(&[1, 2, 3], &[]), Online, &[1, 2, 3]), (2, &[1, 2, 3], 0)),
        ((&[1, 2, 3], &[1, 2, 3], 2, Fit(&[1, 2, 3], &[]), Preferred, &[1, 2, 3]), (1, &[1, 2, 3], 1)),
        ((&[1, 2, 3], &[2, 3], 2, Fit(&[1, 2, 3], &[]), Preferred, &[2, 3]), (2, &[2, 3], 0)),
        ((&[1, 2, 3], &[1, 2, 3], 1, Fit(&[2, 3], &[]), Online, &[2, 3]), (2, &[2, 3], 1)),
        ((&[1, 2, 3], &[1, 3], 1, Fit(&[2, 3], &[]), Online, &[3]), (3, &[3], 1)),
        // The last in-sync replica is gone: it remains the recorded one.
        ((&[1, 2], &[1], 1, Fit(&[2], &[]), Online, &[]), (-1, &[1], 1)),
        ((&[1, 2], &[1], -1, Fit(&[2], &[]), Online, &[]), (-1, &[1], 0)),
        ((&[1, 2], &[1], -1, Fit(&[1, 2], &[]), Online, &[1]), (1, &[1], 1)),
        ((&[1, 2], &[1], 1, Fit(&[2], &[]), Unclean, &[]), (2, &[2], 1)),
        ((&[1, 2], &[1], 1, Fit(&[], &[]), Unclean, &[]), (-1, &[1], 1)),
        ((&[1, 2], &[1, 2], 1, Fit(&[2], &[]), Unclean, &[2]), (2, &[2], 1)),
        // A broker that may only stay keeps its role, and gets no new one.
        ((&[1, 2], &[1, 2], 1, Fit(&[2], &[1]), Online, &[1, 2]), (1, &[1, 2], 0)),
        ((&[1, 2], &[1, 2], 2, Fit(&[], &[1]), Online, &[1]), (-1, &[1], 1)),
    ];
    for ((replicas, isr, leader, fit, election, isr_then), (leads, in_sync, raised)) in table {
        let now = registered(replicas, isr, *leader);
        let got = after(&now, fit, |change| {
            change.election = *election;
            change.isr = ids(isr_then);
        });
        assert_eq!(got, (*leads, ids(in_sync), *raised), "{replicas:?} {isr:?} {leader} {election:?} {isr_then:?}");
    }
}

#[test]
fn an_unclean_leader_recovers_and_says_so() {
    let now = registered(&[1, 2], &[1], 1);
    let fit = Fit(&[2], &[]);
    let mut change = PartitionChangeBuilder::of(place(0), &now, &fit);
    change.election = ElectionScope::Unclean;
    change.isr.clear();
    let then = now.merge(&change.build().unwrap()).unwrap();
    assert_eq!(then.leader_recovery_state, LeaderRecoveryState::Recovering);
}

#[test]
fn with_brokers_in_zookeeper_mode_a_smaller_isr_is_a_new_epoch() {
    let now = registered(&[1, 2, 3], &[1, 2, 3], 1);
    let fit = Fit(&[1, 2, 3], &[]);
    for (raise, isr, raised) in
        [(true, &[1, 2][..], 1), (false, &[1, 2], 0), (true, &[1, 2, 3], 0), (true, &[3, 2, 1], 0)]
    {
        let got = after(&now, &fit, |change| {
            change.raise_epoch_for_old_brokers = raise;
            change.isr = ids(isr);
        });
        assert_eq!(got, (1, ids(isr), raised), "{raise} {isr:?}");
    }
    let small = registered(&[1, 2, 3], &[1], 1);
    let grown = after(&small, &fit, |change| {
        change.raise_epoch_for_old_brokers = true;
        change.isr = ids(&[1, 2]);
    });
    assert_eq!(grown, (1, ids(&[1, 2]), 0), "not when it grows");
}

/// A leader of Kafka 3.5 that gets no new leader epoch never lets the new replica into the ISR.
#[test]
fn with_brokers_in_zookeeper_mode_another_assignment_is_a_new_epoch() {
    let now = registered(&[1, 2], &[1, 2], 1);
    let fit = Fit(&[1, 2, 3], &[]);
    for (raise, replicas, raised) in
        [(true, &[1, 2, 3][..], 1), (false, &[1, 2, 3], 0), (true, &[2, 1], 1), (true, &[1, 2], 0)]
    {
        let got = after(&now, &fit, |change| {
            change.raise_epoch_for_old_brokers = raise;
            change.replicas = ids(replicas);
        });
        assert_eq!(got, (1, ids(&[1, 2]), raised), "{raise} {replicas:?}");
    }
}

#[test]
fn a_reassignment_is_complete_once_all_that_it_shall_have_are_in_sync() {
    /// Replicas, added ones, removed ones, ISR, and whether the reassignment is then complete.
    type Case = (&'static [i32], &'static [i32], &'static [i32], &'static [i32], bool);
    #[rustfmt::skip]
    let table: &[Case] = &[
        (&[1, 2, 3, 4], &[3, 4], &[1, 2], &[1, 2, 3], false),
        (&[1, 2, 3, 4], &[3, 4], &[1, 2], &[1, 2, 3, 4], true),
        (&[1, 2, 3, 4], &[3, 4], &[1, 2], &[3, 4], true),
        // A replica that was there before and stays counts as well (KAFKA-15665).
        (&[1, 2, 3, 4], &[4], &[1], &[1, 2, 4], false),
        (&[1, 2, 3, 4], &[4], &[1], &[1, 2, 3, 4], true),
        (&[1, 2, 3], &[3], &[], &[1, 3], false),
        (&[1, 2, 3], &[3], &[], &[1, 2, 3], true),
        (&[1, 2, 3], &[], &[1], &[1, 2], false),
        (&[1, 2, 3], &[], &[1], &[2, 3], true),
    ];
    for (replicas, adding, removing, isr, complete) in table {
        let mut now = registered(replicas, &replicas[..1], replicas[0]);
        now.adding_replicas = ids(adding).into();
        now.removing_replicas = ids(removing).into();
        let fit = Fit(replicas, &[]);
        let record = PartitionChangeBuilder { isr: ids(isr), ..PartitionChangeBuilder::of(place(0), &now, &fit) }
            .build()
            .unwrap();
        let then = now.merge(&record).unwrap();
        let stays = |id: &i32| !complete || !removing.contains(id);
        let left = |of: &[i32]| ids(&of.iter().copied().filter(stays).collect::<Vec<_>>());
        let shown = format!("{replicas:?} +{adding:?} -{removing:?} in sync {isr:?}");
        assert_eq!((&then.replicas[..], &then.isr[..]), (&left(replicas)[..], &left(isr)[..]), "{shown}");
        assert_eq!(then.adding_replicas.is_empty() && then.removing_replicas.is_empty(), *complete, "{shown}");
    }
}

#[test]
fn a_leader_that_is_removed_is_followed_by_a_replica_that_stays() {
    let mut now = registered(&[1, 2, 3, 4], &[1, 2], 1);
    now.adding_replicas = ids(&[3, 4]).into();
    now.removing_replicas = ids(&[1, 2]).into();
    let fit = Fit(&[1, 2, 3, 4], &[]);
    let change = PartitionChangeBuilder { isr: ids(&[1, 2, 3, 4]), ..PartitionChangeBuilder::of(place(0), &now, &fit) };
    let record = change.build().unwrap();
    let then = now.merge(&record).unwrap();
    assert_eq!((then.leader, then.leader_epoch), (Some(NodeId(3)), LeaderEpoch(6)));
    assert_eq!(record.directories.unwrap().len(), 2);
}

#[test]
fn nothing_changes_without_a_record_and_what_is_written_can_be_replayed() {
    let now = registered(&[1, 2], &[1, 2], 1);
    assert_eq!(PartitionChangeBuilder::of(place(0), &now, &Fit(&[1, 2], &[])).build(), None);
    let fit = Fit(&[2], &[]);
    let change = PartitionChangeBuilder { isr: ids(&[2]), ..PartitionChangeBuilder::of(place(0), &now, &fit) };
    let state = metadata_core::record::ZkMigrationState::Migration;
    let mut delta = MetadataDelta::new(&image(state, [partition(0, &[1, 2], &[1, 2], 1).into()]));
    delta.replay(&change.build().unwrap().into()).unwrap();
    assert_eq!(found(delta.image(), 0).leader, Some(NodeId(2)));
}
