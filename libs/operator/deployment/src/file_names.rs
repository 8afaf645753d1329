//! The names of the files that the operator edits.

/// The file that describes a migration.
pub const FILE_NAME: &str = "zk2kraft.toml";

/// The file with the template of the controllers' pods, beside `zk2kraft.toml`.
pub const POD_TEMPLATE_FILE: &str = "controller-pod.yaml";
