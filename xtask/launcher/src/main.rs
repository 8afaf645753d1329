//! `cargo xtask VERB`: builds the command-line tool and replaces itself with it.
//!
//! Cargo's alias starts this program, which has no dependencies and is built within a second. So the first call in a
//! fresh clone can announce at once how long the build takes, and show cargo's progress. Verbs that compute for minutes
//! are built with optimization right away, without an unoptimized build first. Only the package that has the verb is
//! built.

use std::env;
use std::ffi::{OsStr, OsString};
use std::io;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

/// The verbs of package `xtask`.
const XTASK_VERBS: [&str; 9] = ["ci", "codegen", "dist", "explore", "fix", "fuzz", "interface", "prove", "test"];

/// Builds `xtask` alone, but its dependencies with the features that they have in the tests, which would otherwise compile
/// them again. Cargo counts the features of development dependencies only if a test is asked for.
const XTASK_AS_IN_TESTS: [&str; 6] = ["--workspace", "--all-features", "--bin", "xtask", "--test", "tools"];

/// The verbs that have a package of the same name.
const SEPARATE_VERBS: [&str; 5] = ["chaos", "demo", "fetch", "fleet", "sim"];

/// Verbs that run long enough to justify an optimized build.
const OPTIMIZED_VERBS: [&str; 2] = ["chaos", "sim"];

/// Flags that only print text, for which any build will do.
const HELP_FLAGS: [&str; 4] = ["--help", "-h", "--list", "--list-mutants"];

/// The verb: the first argument that is not a flag, because only switches can precede it.
fn find_verb(arguments: &[OsString]) -> Option<&OsStr> {
    let is_flag = |argument: &OsStr| argument.as_encoded_bytes().starts_with(b"-");
    arguments.iter().map(OsString::as_os_str).find(|argument| !is_flag(argument))
}

/// The package with the verb. Its program has the same name.
fn choose_package(arguments: &[OsString]) -> &'static str {
    let verb = find_verb(arguments).unwrap_or_default();
    // `demo --to-kafka` needs real brokers, so it has a package of its own.
    let is_tour = arguments.iter().any(|argument| argument == "--to-kafka");
    match SEPARATE_VERBS.into_iter().find(|name| verb == *name) {
        Some("demo") if is_tour => "tour",
        Some(package) => package,
        None if XTASK_VERBS.iter().any(|name| verb == *name) => "xtask",
        None => "testbench",
    }
}

fn is_help_flag(argument: &OsString) -> bool {
    HELP_FLAGS.iter().any(|flag| argument == flag)
}

/// How the program is built.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum BuildProfile {
    /// Builds quickly.
    Dev,
    /// Runs quickly; see `Cargo.toml`.
    Optimized,
    /// As the installed program is built, because `fleet` measures what operators will see.
    Release,
}

impl BuildProfile {
    /// The profile for the verb in these arguments.
    fn of(arguments: &[OsString]) -> Self {
        if arguments.iter().any(is_help_flag) {
            return Self::Dev;
        }
        match find_verb(arguments) {
            Some(verb) if verb == "fleet" => Self::Release,
            Some(verb) if OPTIMIZED_VERBS.iter().any(|name| verb == *name) => Self::Optimized,
            _ => Self::Dev,
        }
    }

    fn name(self) -> &'static str {
        match self {
            Self::Dev => "dev",
            Self::Optimized => "optimized",
            Self::Release => "release",
        }
    }

    /// The folder for this profile, in cargo's target folder.
    fn folder(self) -> &'static str {
        match self {
            Self::Dev => "debug",
            Self::Optimized => "optimized",
            Self::Release => "release",
        }
    }

    /// How long a first build takes.
    fn describe_first_build(self) -> &'static str {
        match self {
            Self::Dev => "building the command line first: two to five minutes on two cores, later calls are quick",
            Self::Optimized | Self::Release => {
                "building with optimization first, because this verb computes for a long time: ten minutes or more on two cores, \
                 later calls are quick"
            }
        }
    }
}

fn main() -> ExitCode {
    let arguments: Vec<OsString> = env::args_os().skip(1).collect();
    match build(choose_package(&arguments), BuildProfile::of(&arguments)) {
        // Cargo has already printed the reason.
        Ok(None) => ExitCode::FAILURE,
        Ok(Some(program)) => {
            // This returns only if the program can't be started. From here on, signals and the exit code are those of
            // the program.
            let error = prepare_command(&program, &program).args(arguments).exec();
            fail(&format!("{} can't be run", program.display()), &error)
        }
        Err(error) => fail("cargo can't be run", &error),
    }
}

fn fail(what: &str, error: &io::Error) -> ExitCode {
    eprintln!("error: {what}\n  why: {error}");
    ExitCode::FAILURE
}

/// Builds the program with visible progress. Returns its path, or nothing if it can't be built.
fn build(package: &str, profile: BuildProfile) -> io::Result<Option<PathBuf>> {
    let program = locate_program(&env::current_exe()?, package, profile);
    // `xtask` builds so quickly that it needs no announcement.
    if !program.exists() && package != "xtask" {
        eprintln!("cargo xtask: {}", profile.describe_first_build());
    }

    let cargo = env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let mut cargo = prepare_command(Path::new(&cargo), &program);
    cargo.args(["build", "--profile", profile.name()]);
    if package == "xtask" {
        cargo.args(XTASK_AS_IN_TESTS);
    } else {
        cargo.args(["--package", package]);
    }
    if cargo.status()?.success() { Ok(Some(program)) } else { Ok(None) }
}

/// A call of cargo, or of the `built` program. Both get the same environment, because verbs such as `test` call cargo too.
fn prepare_command(program: &Path, built: &Path) -> Command {
    let mut command = command_without_package_variables(program);
    if env::var_os("CARGO_INCREMENTAL").is_none() && !built.parent().is_some_and(has_incremental_data) {
        command.env("CARGO_INCREMENTAL", "0");
    }
    command
}

/// Whether a folder of built programs has incremental compilation data for our crates. Such data makes the first build
/// over ten percent slower, and a build after an edit four times as fast, so it only pays off for developers: those who
/// have already run cargo directly. It can't be disabled for the first build only, because cargo rebuilds everything
/// when the setting changes.
fn has_incremental_data(folder: &Path) -> bool {
    let Ok(entries) = folder.join("incremental").read_dir() else { return false };
    // Cargo's alias always builds this program itself incrementally.
    entries.flatten().any(|entry| !entry.file_name().as_encoded_bytes().starts_with(b"xtask_launcher-"))
}

/// The path of the program. This launcher is in `TARGET/debug`, wherever cargo's `TARGET` is.
fn locate_program(launcher: &Path, package: &str, profile: BuildProfile) -> PathBuf {
    let target = launcher.parent().and_then(Path::parent).unwrap_or_else(|| Path::new("target"));
    target.join(profile.folder()).join(package)
}

/// Variables with which cargo describes the launcher's own package. Some build scripts read them, so passing them on
/// would make cargo rebuild their crates.
const PACKAGE_VARIABLES: [&str; 6] =
    ["CARGO_PKG_", "CARGO_MANIFEST_", "CARGO_BIN_NAME", "CARGO_CRATE_NAME", "CARGO_PRIMARY_PACKAGE", "OUT_DIR"];

/// A command with the environment that a shell would provide.
fn command_without_package_variables(program: &Path) -> Command {
    let mut command = Command::new(program);
    for (name, _) in env::vars_os() {
        if is_package_variable(&name) {
            command.env_remove(name);
        }
    }
    command
}

fn is_package_variable(name: &OsStr) -> bool {
    name.to_str().is_some_and(|name| PACKAGE_VARIABLES.iter().any(|prefix| name.starts_with(prefix)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_computes_is_optimized_and_what_only_tells_is_not() {
        for (line, profile) in [
            ("", BuildProfile::Dev),
            ("demo", BuildProfile::Dev),
            ("demo --topics 5", BuildProfile::Dev),
            ("sim --seconds 60", BuildProfile::Optimized),
            ("--json chaos --kills 3", BuildProfile::Optimized),
            ("fleet --brokers 5", BuildProfile::Release),
            ("sim --help", BuildProfile::Dev),
            ("sim --list-mutants", BuildProfile::Dev),
            ("chaos --list", BuildProfile::Dev),
            ("test sim", BuildProfile::Dev),
        ] {
            let arguments: Vec<OsString> = line.split_whitespace().map(OsString::from).collect();
            assert_eq!(BuildProfile::of(&arguments), profile, "{line}");
        }
    }

    #[test]
    fn the_command_line_lies_beside_this_program() {
        let launcher = Path::new("/elsewhere/debug/xtask-launcher");
        assert_eq!(locate_program(launcher, "xtask", BuildProfile::Dev), Path::new("/elsewhere/debug/xtask"));
        assert_eq!(
            locate_program(launcher, "testbench", BuildProfile::Optimized),
            Path::new("/elsewhere/optimized/testbench")
        );
    }

    #[test]
    fn each_verb_is_built_with_no_more_than_it_needs() {
        for (line, expected) in [
            ("ci tests", "xtask"),
            ("--json test sim", "xtask"),
            ("sim --seed 1", "sim"),
            ("interop faults", "testbench"),
            ("--help", "testbench"),
            ("demo", "demo"),
            ("--json demo --controllers 3", "demo"),
            ("demo --to-kafka", "tour"),
            ("demo --help", "demo"),
            ("ci demo", "xtask"),
        ] {
            let arguments: Vec<OsString> = line.split_whitespace().map(OsString::from).collect();
            assert_eq!(choose_package(&arguments), expected, "{line}");
        }
    }

    #[test]
    fn incremental_compilation_is_for_those_who_have_used_cargo_by_itself() {
        let folder = env::temp_dir().join(format!("xtask-launcher-{}", std::process::id()));
        assert!(!has_incremental_data(&folder), "a fresh clone");
        std::fs::create_dir_all(folder.join("incremental/xtask_launcher-1a2b")).unwrap();
        assert!(!has_incremental_data(&folder), "cargo's alias has built this program");
        std::fs::create_dir(folder.join("incremental/metadata_core-3c4d")).unwrap();
        assert!(has_incremental_data(&folder));
        std::fs::remove_dir_all(&folder).unwrap();
    }

    #[test]
    fn the_command_line_does_not_learn_of_this_package() {
        for name in ["CARGO_PKG_NAME", "CARGO_PKG_VERSION", "CARGO_MANIFEST_DIR", "CARGO_MANIFEST_PATH", "OUT_DIR"] {
            assert!(is_package_variable(OsStr::new(name)), "{name}");
        }
        for name in ["CARGO_HOME", "CARGO_TARGET_DIR", "CARGO", "CARGO_INCREMENTAL", "PATH"] {
            assert!(!is_package_variable(OsStr::new(name)), "{name}");
        }
        let removed = command_without_package_variables(Path::new("cargo"));
        assert!(removed.get_envs().any(|(name, value)| name == "CARGO_MANIFEST_DIR" && value.is_none()));
    }
}
