//! What all parts of the test bench stand on.
//!
//! - [`kafka`] runs Apache Kafka itself: real releases, their servers and tools. [`zookeeper`] starts a ZooKeeper;
//! - [`subprocess`] runs zk2kraft's verbs, and [`local_quorum`] several controllers.

pub mod ctrl_c;
pub mod fake_machines;
pub mod files;
pub mod kafka;
pub mod local_quorum;
pub mod reference;
pub mod subprocess;
pub mod zookeeper;

use std::fmt;
use std::path::{Path, PathBuf};

use clap::ValueEnum;
use diagnostics::Failure;
use local_process::free_port;

pub use self::local_quorum::ask_leader;

/// The name by which all programs of the test bench are called.
pub const PROGRAM_NAME: &str = "cargo xtask";

/// The kind of controllers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum ControllerKind {
    /// Controllers built from our crates
    Ours,
    /// Those of Kafka 3.9
    #[value(name = "kafka")]
    Kafkas,
}

impl fmt::Display for ControllerKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Ours => "ours",
            Self::Kafkas => "Kafka's",
        })
    }
}

/// A command line whose first word is the name of a verb, with `tool` before it if that is its home.
pub fn typed<T: AsRef<str>>(arguments: &[T]) -> Vec<String> {
    let program = zk2kraft::program::command_line::<zk2kraft::ProgramVerb>("zk2kraft");
    let first = arguments.first().map(AsRef::as_ref).unwrap_or_default();
    let is_tool = program.find_subcommand("tool").is_some_and(|tools| tools.find_subcommand(first).is_some());
    is_tool.then_some("tool").into_iter().chain(arguments.iter().map(AsRef::as_ref)).map(str::to_owned).collect()
}

/// A loopback port that is currently free.
///
/// # Errors
/// There is none.
pub fn reserve_port() -> Result<u16, Failure> {
    free_port().map_err(|error| Failure::failed("there is no free port").because(&error))
}

/// The root of the repository.
pub fn repository_root() -> PathBuf {
    let crate_folder = Path::new(env!("CARGO_MANIFEST_DIR"));
    crate_folder.ancestors().nth(2).unwrap_or(crate_folder).to_path_buf()
}
