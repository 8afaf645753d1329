//! Real ZooKeepers to test against, and a proxy that breaks their connections. Whatever can be tested in memory is
//! tested on [`FakeZooKeeper`](zk_session::fake::FakeZooKeeper).
//!
//! - [`server`]: real servers, standalone or as an ensemble, which can be killed, paused and restarted.
//! - [`proxy`]: sits in front of a real server and cuts connections, delays replies, or loses the reply to a write that
//!   was applied.

mod debian;
mod install;
mod java;
mod maven;
pub mod proxy;
pub mod server;
mod shared;

pub use self::install::{ZooKeeperProgram, ZooKeeperRelease, find_zookeeper};
pub use self::java::{JAVA_QUICK_START, find_default_java, find_java_17, find_java_for_zookeeper_mode};
pub use self::maven::{MavenArtifact, class_path, find_target_folder, maven_jars};
pub use self::shared::{start_shared_server, start_shared_server_of, unique_path};
