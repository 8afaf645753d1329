//! A cluster on the containers of `testbench/lab.sh`, which zk2kraft reaches over ssh, and restarts with systemd.

mod broker;
mod cluster;
mod day_after;
mod machines;
mod outcome;
mod site;

pub use self::broker::{LabBroker, OLD_FILE};
pub use self::cluster::{BROKERS, ClusterLayout, MixedCluster, ORDERS, SharedCluster};
pub use self::machines::{DESK, LabMachines, find_obstacle};
pub use self::outcome::FIND_KAFKA_CONTROLLER;
pub use self::site::{FOLDER, RolloutSite, new_release};
