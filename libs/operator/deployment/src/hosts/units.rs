//! The systemd services of our controller, and of Kafka's in its place. Pure.

use metadata_core::id::NodeId;

use crate::setup::{CommandPlaceholders, MigrationFile};

/// The name and the text of the service of our controller.
pub(super) fn controller_unit(file: &MigrationFile, id: NodeId) -> (String, String) {
    let values = CommandPlaceholders { file, id, config: &file.controllers.own_file(id) };
    (
        format!("zk2kraft-{id}.service"),
        values.substitute(include_str!("zk2kraft.service")).replace("{data}", &file.controllers.data_dir(id)),
    )
}

pub(super) fn kafka_service(id: NodeId) -> String {
    format!("kafka-controller-{id}.service")
}

/// The path of the systemd unit for Kafka's controller with this id.
pub fn locate_kafka_unit(id: NodeId) -> String {
    format!("/etc/systemd/system/{}", kafka_service(id))
}
