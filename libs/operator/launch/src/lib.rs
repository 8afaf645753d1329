//! How another release of Kafka is started in the place of a running broker. Pure: the caller reads the machine.
//!
//! There are endless ways to start a broker, and all end in one [`JavaProcess`]. [`LaunchPlan::derive`] compares that
//! process with what its service supplies. Whatever scripts have added in between goes into a file of variables, so
//! that Kafka's own start script arrives at the same command line. [`list_losses`] compares the result with the old
//! process. [`ContainerLaunch`] does the same for a broker that gets another image.
//!
//! Command lines and variables may contain passwords, so no type that holds them implements `Debug`, and findings name
//! an option only through [`redact_option`]. `docs/design/launch.md` has the rules and their reasons.

mod class_path;
mod comparison;
mod container;
mod controller;
mod drop_in;
mod environment;
mod finding;
mod java_options;
mod monitoring;
mod plan;
mod process;
mod redaction;
mod script_variables;
mod service;
mod shell_word;
mod target;
mod unit;
mod unit_line;

pub use self::comparison::{list_losses, list_lost_options};
pub use self::container::{
    CONTAINER_FOLDER, ContainerLaunch, ContainerTarget, CopiedPaths, NODE_VARIABLE, RUNNING_FILE, WayBack, is_within,
    list_named_paths, remove_temporary_lines,
};
pub use self::controller::{ControllerLaunch, MetricsExporter, list_sandbox_lines, logs_allowed_operations};
pub use self::drop_in::{StartHooks, judge_start_hooks};
pub use self::environment::{find_old_release, list_paths, render_added_option};
pub use self::finding::{LaunchConcern, LaunchFinding};
pub use self::monitoring::MetricsAccess;
pub use self::plan::LaunchPlan;
pub use self::process::{ClassPathEntry, JavaProcess, OutputFile, ProcessContext};
pub use self::redaction::{redact_option, redact_output};
pub use self::service::BrokerService;
pub use self::target::{JavaRuntime, LaunchTarget};
pub use self::unit::{DROP_IN, ServiceUnit};
pub use self::unit_line::{UnitLine, render_lines, render_unit};

/// The name of a broker's file for KRaft mode, in its own folder.
pub const CONFIG_FILE: &str = "server.properties";
/// The name of its file of variables there.
pub const ENVIRONMENT_FILE: &str = "kafka-env.sh";
/// The name of the script there that starts it without systemd.
pub const LAUNCHER: &str = "start.sh";

/// Java's exit status after an orderly shutdown on SIGTERM: 128 plus the number of that signal.
const JAVA_EXIT_ON_SIGTERM: &str = "143";

/// Quotes any text as one word for a POSIX shell.
fn quote(text: &str) -> String {
    if is_plain(text) { text.to_owned() } else { format!("'{}'", text.replace('\'', r"'\''")) }
}

/// Whether neither a shell nor systemd would take any part of a word for syntax.
fn is_plain(text: &str) -> bool {
    !text.is_empty()
        && text.chars().all(|character| character.is_ascii_alphanumeric() || "/._-+@=:,".contains(character))
}

fn file_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}

fn parent(path: &str) -> &str {
    path.rsplit_once('/').map_or("", |(folder, _)| folder)
}
