//! The systemd services of our controller, and of Kafka's in its place. Pure.

use metadata_core::id::NodeId;

use crate::setup::{CommandPlaceholders, MigrationFile};

/// The name and the text of the service of our controller.
pub(crate) fn controller_unit(file: &MigrationFile, id: NodeId) -> (String, String) {
    let values = CommandPlaceholders { file, id, config: &file.controllers.own_file(id) };
    (
        format!("zk2kraft-{id}.service"),
        values.substitute(include_str!("zk2kraft.service")).replace("{data}", &file.controllers.data_dir(id)),
    )
}

pub(super) fn kafka_service(id: NodeId) -> String {
    format!("kafka-controller-{id}.service")
}

/// The text of the service of Kafka's controller. Its heap is Kafka's default and 12 KiB for each partition: with 200,000 partitions
/// it has used 3.1 GiB (`docs/evidence/proof.md`).
pub(super) fn kafka_unit(file: &MigrationFile, id: NodeId, partitions: u64) -> String {
    let values = CommandPlaceholders { file, id, config: &file.controllers.kafka_file(id) };
    values
        .substitute(include_str!("kafka-controller.service"))
        .replace("{heap}", &(1024 + partitions * 12 / 1024).to_string())
}
