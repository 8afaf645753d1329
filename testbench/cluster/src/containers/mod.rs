//! Real Docker and a real Kubernetes, from `testbench/containers.sh`. The operator reaches them only with `docker` and `kubectl`.

mod lab;
mod network;
mod site;

pub use self::lab::{ContainerLab, NEW_IMAGE};
pub use self::site::{ChartKind, KUBECTL, StatefulSetSite};
