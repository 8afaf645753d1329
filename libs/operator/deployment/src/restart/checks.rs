//! The checks that refuse a restart because the broker would not start in KRaft mode as it runs now. Only the operator
//! can fix these.

use std::collections::{BTreeMap, BTreeSet};

use checks::{BrokerFile, ClusterFacts, FactSource};
use diagnostics::{Acceptance, Code, Failure, OperatorAction, counted};
use kafka_config::controller_config::keys;
use kafka_config::kraft_mode::PROTOCOL_MAP;
use kafka_config::{BrokerConfig, Properties, differences};
use kafka_log::{BrokerDir, ReplicaDir};
use kafka_wire::client::BrokerSettings;
use metadata_core::id::NodeId;

pub(crate) fn config_rejected_failure(id: NodeId, refusals: Vec<String>) -> Failure {
    Failure::failed(format!("broker {id} would not start: Kafka refuses its new configuration")).whys(refusals).next_by(
        OperatorAction::accept_for(Code::FileChanged, [id]),
        "change that in the broker's current file, then run this again",
    )
}

/// Refuses a file whose settings differ from those with which the broker was started.
pub(crate) fn check_started_with_file(
    id: NodeId,
    file: &BrokerConfig,
    running: &BTreeMap<String, Option<String>>,
) -> Result<(), Failure> {
    let mismatches = differences(file, running);
    if mismatches.is_empty() {
        return Ok(());
    }
    Err(Failure::failed(format!("broker {id} was started with other settings than this file has"))
        .whys(mismatches.iter().map(ToString::to_string))
        .with_code(Acceptance::new(Code::FileChanged, id))
        .next_by(
            OperatorAction::accept_for(Code::FileChanged, [id]),
            "write the correct settings into the file, then go on",
        ))
}

/// The facts for the restart of a broker with this file and these `dynamic` configs. Of the cluster-wide settings, only
/// those that a running broker does not reveal are included, such as `super.users`, because the controllers compare the
/// others continuously.
pub(crate) fn describe_settings(
    id: NodeId,
    file: &BrokerConfig,
    dynamic: &BTreeMap<String, String>,
    controller: &Properties,
) -> ClusterFacts {
    let hidden_part = |mut settings: BrokerSettings| {
        settings.cluster = settings.cluster.hidden_part();
        settings
    };
    let mut facts = ClusterFacts::default();
    facts.controllers.file = hidden_part(BrokerSettings::of(controller.iter()));
    facts.controllers.own_listener =
        controller.get(keys::LISTENER_NAMES).unwrap_or(file.controllers_listener()).to_owned();
    facts.brokers.settings.insert(id, hidden_part(BrokerSettings::of(file.all())));
    facts.brokers.dynamic_protocol_maps.extend(dynamic.get(PROTOCOL_MAP).map(|map| (id, map.clone())));
    // The id is added, because the file may lack it.
    let config = file.clone().with_settings(dynamic).with_settings(&[("broker.id".to_owned(), id.to_string())].into());
    facts.brokers.files.push(BrokerFile { name: format!("broker {id}"), config });
    facts.gathered.insert(FactSource::Settings);
    facts
}

/// The names in `replicas` that a restart would set aside as strays, because they lack their topic id, or are about to
/// lose it in a move to another disk.
pub(crate) fn find_replicas_without_id(dirs: &[BrokerDir], replicas: &BTreeSet<String>) -> BTreeSet<String> {
    let without_id =
        dirs.iter().flat_map(|dir| &dir.replicas).filter(|replica| replica.topic_id.is_none()).map(ReplicaDir::name);
    let moving =
        dirs.iter().flat_map(|dir| &dir.marked).filter_map(|name| name.strip_suffix("-future")?.rsplit_once('.'));
    without_id.chain(moving.map(|(name, _)| name.to_owned())).filter(|name| replicas.contains(name)).collect()
}

/// Refuses a restart that would set aside one of these `replicas`.
pub(crate) fn check_topic_ids(id: NodeId, dirs: &[BrokerDir], replicas: &BTreeSet<String>) -> Result<(), Failure> {
    let names = find_replicas_without_id(dirs, replicas);
    let Some(first) = names.first() else { return Ok(()) };
    Err(Failure::blocked(format!("in KRaft mode broker {id} would set aside {}, such as {first}", counted(names.len(), "replica")))
        .why("Kafka 2.8 leaves partition.metadata behind when it moves a replica to another disk. It writes the file again when it or the leading controller is restarted")
        .next("once no replica is being moved, restart the leading controller; if the broker is down, start it as it was"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replica_that_lacks_its_id_or_is_being_moved_holds_the_restart_back_unless_it_is_a_leftover() {
        let id = Some(metadata_core::id::TopicId(metadata_core::uuid::Uuid::from_u64_pair(1, 2)));
        for (name, topic_id, is_refused) in [
            ("a.b-0", id, false),
            ("a.b-0", None, true),
            ("a.b-0.1f-future", None, true),
            ("a.b-0.1f-delete", None, false),
            ("gone-0", None, false),
        ] {
            let dir = BrokerDir::of_listing("/logs".as_ref(), None, [(name, topic_id)].into_iter());
            assert_eq!(check_topic_ids(NodeId(1), &[dir], &["a.b-0".to_owned()].into()).is_err(), is_refused, "{name}");
        }
    }

    #[test]
    fn a_restart_needs_the_brokers_super_users_on_the_controllers() {
        let file = |users: &str| format!("authorizer.class.name=a.Authorizer\nsuper.users={users}\n");
        let broker = BrokerConfig::parse(&format!("{}num.partitions=3", file("User:admin"))).unwrap();
        let check = |users| {
            let facts =
                describe_settings(NodeId(1), &broker, &BTreeMap::new(), &Properties::parse(&file(users)).unwrap());
            checks::check_part(checks::CheckOccasion::Restart, &[FactSource::Settings], &facts)
        };
        assert_eq!(check("User:controller;User:admin"), []);
        assert!(check("User:controller")[0].remedy.contains("super.users=User:admin;User:controller"));
    }
}
