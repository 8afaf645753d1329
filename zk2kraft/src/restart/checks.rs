//! What keeps a broker from starting in KRaft mode as it runs now. Each of these is for a person to put right.

use std::collections::BTreeMap;

use controller::failure::Failure;
use controller::finding::{Severity, refuse};
use controller::setting_findings;
use kafka_config::cluster_settings::ClusterSettings;
use kafka_config::kraft_mode::PROTOCOL_MAP;
use kafka_config::{BrokerConfig, Properties, differences};
use metadata_core::id::NodeId;
use metadata_core::shell_command;

/// Refuses a dynamic map of security protocols without the controllers' listener. It replaces the map in the file, and
/// Kafka then applies none of the broker's dynamic configs.
pub(crate) fn map_has_controllers(
    id: NodeId,
    new: &Properties,
    dynamic: &BTreeMap<String, String>,
) -> Result<(), Failure> {
    let Some(map) = dynamic.get(PROTOCOL_MAP) else { return Ok(()) };
    let listener = new.get("controller.listener.names").unwrap_or_default();
    let is_theirs = |entry: &&str| entry.trim().split(':').next() == Some(listener);
    let written = new.get(PROTOCOL_MAP).and_then(|map| map.split(',').find(is_theirs));
    let Some(theirs) = written.filter(|_| !map.split(',').any(|entry| is_theirs(&entry))) else { return Ok(()) };
    let command = shell_command!(
        "kafka-configs.sh --bootstrap-server HOST:PORT --entity-type brokers --entity-name {} --alter --add-config {}",
        id.0,
        format!("{PROTOCOL_MAP}=[{map},{theirs}]")
    );
    Err(Failure::failed(format!("broker {id} would ignore its dynamic configs in KRaft mode"))
        .why(format!("its dynamic config {PROTOCOL_MAP} lacks the controllers' listener {listener}"))
        .next(format!("{command}, then run this again")))
}

pub(crate) fn not_started(id: NodeId, refusals: Vec<String>) -> Failure {
    Failure::failed(format!("broker {id} would not start: Kafka refuses its new configuration"))
        .whys(refusals)
        .next("change that in the broker's current file, then run this again with --despite-differences")
}

/// Refuses a file that is not the one with which the broker was started.
pub(crate) fn started_with_file(
    id: NodeId,
    file: &BrokerConfig,
    running: &BTreeMap<String, Option<String>>,
) -> Result<(), Failure> {
    let found = differences(file, running);
    if found.is_empty() {
        return Ok(());
    }
    Err(Failure::failed(format!("broker {id} was started with other settings than this file has"))
        .whys(found.iter().map(ToString::to_string))
        .next("write the settings that are right into the file, then go on with --despite-differences"))
}

/// Refuses a file with other values than the `controller`'s for the settings that a running broker hides, such as
/// `super.users`. The controllers can't compare those themselves.
pub(crate) fn shares_hidden_settings(id: NodeId, file: &BrokerConfig, controller: &Properties) -> Result<(), Failure> {
    let theirs = ClusterSettings::of_file(file.all()).hidden_part();
    let ours = ClusterSettings::of_file(controller.iter()).hidden_part();
    let mut found = setting_findings(&[(id.into(), &theirs)], &ours);
    found.retain(|finding| finding.severity == Severity::Blocker);
    refuse(&found, &format!("the controllers have other settings than the file of broker {id}")).map_err(|failure| {
        failure.next("restart the controllers one by one, and run this again; or go on with --despite-differences")
    })
}

/// Refuses a broker with log directories that it could not use.
pub(crate) fn not_ready(id: NodeId, to_prepare: Vec<(String, String)>) -> Result<(), Failure> {
    let or_else = "or take a disk that is broken out of log.dirs, if all its partitions have other replicas";
    not_startable(id, to_prepare).map_or(Ok(()), |failure| Err(failure.next(or_else)))
}

/// The failure for these reasons, each with its remedy, if there are any.
pub(crate) fn not_startable(id: NodeId, reasons: Vec<(String, String)>) -> Option<Failure> {
    let failure =
        (!reasons.is_empty()).then(|| Failure::failed(format!("broker {id} would not start in KRaft mode")))?;
    Some(reasons.into_iter().fold(failure, |failure, (reason, step)| failure.why(reason).next(step)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_restart_needs_the_brokers_super_users_on_the_controllers() {
        let file = |users: &str| format!("authorizer.class.name=a.Authorizer\nsuper.users={users}\n");
        let broker = BrokerConfig::parse(&format!("{}num.partitions=3", file("User:admin"))).unwrap();
        let judged = |users| shares_hidden_settings(NodeId(1), &broker, &Properties::parse(&file(users)).unwrap());
        judged("User:controller;User:admin").unwrap();
        let refused = judged("User:controller").unwrap_err();
        assert!(refused.steps()[0].contains("super.users=User:admin;User:controller"), "{:?}", refused.steps());
    }

    #[test]
    fn a_dynamic_map_must_have_the_controllers_listener() {
        let new = Properties::new()
            .with("controller.listener.names", "CONTROLLER")
            .with(PROTOCOL_MAP, "IN:SSL,CONTROLLER:SASL_SSL");
        let judged =
            |map: &str| map_has_controllers(NodeId(1), &new, &[(PROTOCOL_MAP.to_owned(), map.to_owned())].into());
        assert!(judged("IN:SSL, CONTROLLER:SASL_SSL").is_ok());
        assert!(map_has_controllers(NodeId(1), &new, &BTreeMap::new()).is_ok());
        let refused = judged("IN:SSL").unwrap_err();
        assert!(refused.steps()[0].contains("=[IN:SSL,CONTROLLER:SASL_SSL]'"), "{:?}", refused.steps());
    }
}
