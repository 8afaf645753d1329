//! Runs this program again as a child process, with the commands that an operator would type.

use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::time::{Duration, Instant};

use diagnostics::Failure;
use kafka_config::Properties;
use serde_json::Value;
use tokio::process::{Child, Command};

use crate::local_quorum::write_controller_file;

/// A run that takes longer than this is considered hung.
pub const RUN_MAX: Duration = Duration::from_secs(600);

/// Pause between two polls of a migration.
const POLL: Duration = Duration::from_millis(50);

/// The counts of a comparison.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ComparisonCounts {
    /// How many znodes were compared with the log.
    pub compared: u64,
    /// How many of them differ.
    pub divergent: u64,
}

/// The counts of a comparison, if the JSON object has both.
pub fn counted(object: &Value) -> Option<ComparisonCounts> {
    let count = |field: &str| object.get(field).and_then(Value::as_u64);
    Some(ComparisonCounts { compared: count("compared")?, divergent: count("divergent")? })
}

/// The path of this program, which has zk2kraft's verbs built in. A test has none, and gets the `testbench` that cargo
/// has built for it.
pub fn find_own_program() -> Result<PathBuf, Failure> {
    let own = std::env::current_exe().map_err(|error| Failure::failed("can't find this program").because(&error))?;
    // Cargo puts a test into `PROFILE/build/PACKAGE/HASH/out`, and a program into `PROFILE`.
    let is_test = own.parent().is_some_and(|folder| folder.ends_with("out"));
    match own.ancestors().nth(4) {
        Some(folder) if is_test && folder.ends_with("build") => Ok(folder.with_file_name("testbench")),
        _ => Ok(own),
    }
}

/// The build of zk2kraft to test: the value of `--program`, or else this program.
pub fn find_tested_program(given: Option<&Path>) -> Result<PathBuf, Failure> {
    match given {
        Some(path) if path.is_file() => Ok(path.to_owned()),
        Some(path) => Err(Failure::usage(format!("{} is not a file", path.display()))
            .next("give --program the path of a build of zk2kraft")),
        None => find_own_program(),
    }
}

/// A command that has `program` run a controller with the settings in the file `shared`, and `more`. Its own file is written beside
/// `data_dir`.
pub fn controller_command(
    program: &Path,
    shared: &Path,
    more: &Properties,
    data_dir: &Path,
) -> Result<Command, Failure> {
    let settings = more.iter().fold(Properties::read(shared)?, |all, (key, value)| all.with(key, value));
    let file = data_dir.with_added_extension("properties");
    write_controller_file(&file, &settings, data_dir)?;
    let mut command = build_verb_command(program, "controller run");
    command.arg(file);
    Ok(command)
}

/// A command that runs this program with a verb, such as `controller status`. The child is killed when it is dropped.
pub fn this_program(verb: &str) -> Result<Command, Failure> {
    Ok(build_verb_command(&find_own_program()?, verb))
}

/// The same for any build of zk2kraft.
pub fn build_verb_command(program: &Path, verb: &str) -> Command {
    let mut command = Command::new(program);
    command
        .args(crate::typed(&Vec::from_iter(verb.split(' '))))
        .arg("--json")
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .kill_on_drop(true);
    command
}

/// Waits until `controller`, a `controller` process with its log in `data_dir`, is in dual-write.
pub async fn wait_for_dual_write(data_dir: &Path, controller: &mut Child) -> Result<(), Failure> {
    let dual_writes = |status: &Value| status.get("driver_state").and_then(Value::as_str) == Some("DUAL_WRITE");
    wait_for_status(data_dir, controller, "dual write", dual_writes).await
}

/// Waits until the status of `controller`, a `controller` process, meets the condition that `what` describes.
pub async fn wait_for_status(
    data_dir: &Path,
    controller: &mut Child,
    what: &str,
    is_so: impl Fn(&Value) -> bool,
) -> Result<(), Failure> {
    let deadline = Instant::now() + RUN_MAX;
    loop {
        let mut status = this_program("controller status")?;
        status.arg("--data-dir").arg(data_dir);
        let (status, object) = run_for_output(status).await?;
        if status.success() && is_so(&object) {
            return Ok(());
        }
        let ended = controller.try_wait().map_err(|error| Failure::failed("can't watch migrate").because(&error))?;
        if let Some(status) = ended {
            return Err(Failure::failed("migrate ended unexpectedly").why(status.to_string()));
        }
        if Instant::now() > deadline {
            return Err(Failure::failed(format!("migrate never reached {what}")).why(object.to_string()));
        }
        tokio::time::sleep(POLL).await;
    }
}

/// Kills a child process if it still runs, and waits for its end.
pub async fn end(child: &mut Child) {
    // The kill fails if the process has already ended.
    drop(child.start_kill());
    drop(child.wait().await);
}

/// Runs a command to its end. Returns its exit status and the JSON object that it printed (null if none).
pub async fn run_for_output(mut command: Command) -> Result<(ExitStatus, Value), Failure> {
    let output = tokio::time::timeout(RUN_MAX, command.output())
        .await
        .map_err(|_| Failure::failed("a run took too long").why(format!("longer than {} s", RUN_MAX.as_secs())))?
        .map_err(|error| Failure::failed("can't run this program again").because(&error))?;
    let last = String::from_utf8_lossy(&output.stdout).lines().last().unwrap_or_default().to_owned();
    Ok((output.status, serde_json::from_str(&last).unwrap_or_default()))
}

/// Runs a command that must succeed, and returns its JSON object. Another exit code becomes a failure of the same kind.
pub async fn run_to_success(what: &str, command: Command) -> Result<Value, Failure> {
    let (status, object) = run_for_output(command).await?;
    if status.success() {
        return Ok(object);
    }
    let reason = object.get("error").and_then(Value::as_str).unwrap_or("it printed no error").to_owned();
    let failure = Failure::failed(format!("{what} failed ({status})")).why(reason);
    Err(match status.code() {
        Some(4) => {
            let ComparisonCounts { compared, divergent } = counted(&object).unwrap_or_default();
            let failure = Failure::divergent(failure.to_string()).field("verify", object);
            failure.field("compared_znodes", compared).field("divergent_znodes", divergent)
        }
        Some(5) => Failure::damaged(failure.to_string()),
        _ => failure,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_comparison_counts_only_with_both_numbers() {
        let counts = |json: &str| counted(&serde_json::from_str(json).unwrap());
        assert_eq!(counts(r#"{"compared":3,"divergent":1}"#), Some(ComparisonCounts { compared: 3, divergent: 1 }));
        assert_eq!(counts(r#"{"compared":3}"#), None);
        assert_eq!(counts("null"), None);
    }
}
