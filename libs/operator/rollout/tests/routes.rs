//! What each route asks of a cluster. `testbench/rollout-sim` walks them.

#![cfg(test)]

use kafka_config::kraft_mode::in_kraft_mode;
use kafka_config::{BrokerConfig, Properties};
use metadata_core::id::NodeId;
use rollout::broker_file::select_migration_settings;
use rollout::{MigrationRoute, StageName};

#[test]
fn a_second_restart_is_a_stage_only_on_a_route_that_has_it() {
    assert!(StageName::list_all().is_sorted(), "--until compares the names");
    for (uses_migration_mode, first) in [(false, ""), (true, "migration-mode ")] {
        let route = MigrationRoute { uses_migration_mode, ..MigrationRoute::default() };
        let names: Vec<_> = StageName::list_on(&route).map(StageName::as_str).collect();
        assert_eq!(names.join(" "), format!("controllers {first}takeover brokers finalize hand-over clean-up finish"));
    }
}

#[test]
fn migration_settings_lead_to_the_controllers_and_fix_a_generated_id() {
    let controller = Properties::new()
        .with("controller.quorum.voters", "3000@c:9093")
        .with("controller.listener.names", "CONTROLLER")
        .with("listener.security.protocol.map", "CONTROLLER:SASL_PLAINTEXT")
        .with("listener.name.controller.plain.sasl.jaas.config", "Module required user_broker=\"secret\";");
    for (text, id) in [("broker.id=1001", None), ("", Some("1001"))] {
        let old = BrokerConfig::parse(text).unwrap();
        let settings = select_migration_settings(
            NodeId(1001),
            old.written(),
            &in_kraft_mode(NodeId(1001), &old, &controller).unwrap(),
        );
        assert!(controller.keys().all(|key| settings.get(key).is_some()), "{settings:?}");
        assert_eq!(
            ["zookeeper.metadata.migration.enable", "broker.id", "process.roles"].map(|key| settings.get(key)),
            [Some("true"), id, None]
        );
    }
}
