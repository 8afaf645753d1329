//! The crate as a program uses it. What needs real brokers is in the scenarios `library` and `custom-controller`.

mod guide_of_0_1_0;
mod new_cluster;
#[path = "../../examples/audited/sqlite.rs"]
mod sqlite;
mod sqlite_contract;
