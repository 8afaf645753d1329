//! Real ZooKeepers to test against, and a proxy that breaks their connections. Whatever can be tested in memory is
//! tested on [`FakeZooKeeper`](zk_session::fake::FakeZooKeeper).
//!
//! - [`server`]: real servers, standalone or as an ensemble, which can be killed, paused and restarted.
//! - [`proxy`]: sits in front of a real server and cuts connections, delays replies, or loses the reply to a write that
//!   was applied.

mod debian;
mod install;
mod maven;
pub mod proxy;
pub mod server;
mod shared;

pub use self::install::{JAVA_QUICK_START, ZooKeeperProgram, ZooKeeperRelease, find_java, find_zookeeper};
pub use self::maven::{MavenArtifact, class_path, maven_jars};
pub use self::shared::{start_shared_server, start_shared_server_of, unique_path};
