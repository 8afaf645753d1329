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
const TOOLS: [&str; 8] = ["ci", "codegen", "dist", "explore", "fix", "fuzz", "prove", "test"];

/// The verbs that have a package of the same name.
const SEPARATE_VERBS: [&str; 5] = ["chaos", "demo", "fetch", "fleet", "sim"];

/// Verbs that run long enough to justify an optimized build.
const COMPUTING: [&str; 2] = ["chaos", "sim"];

/// Flags that only print text, for which any build will do.
const ASKING: [&str; 4] = ["--help", "-h", "--list", "--list-mutants"];

/// The verb: the first argument that is not a flag, because only switches can precede it.
fn verb(arguments: &[OsString]) -> Option<&OsStr> {
    let is_flag = |argument: &OsStr| argument.as_encoded_bytes().starts_with(b"-");
    arguments.iter().map(OsString::as_os_str).find(|argument| !is_flag(argument))
}

/// The package with the verb. Its program has the same name.
fn choose_package(arguments: &[OsString]) -> &'static str {
    let verb = verb(arguments).unwrap_or_default();
    // That demo needs real brokers.
    let is_tour = arguments.iter().any(|argument| argument == "--to-kafka");
    match SEPARATE_VERBS.into_iter().find(|name| verb == *name) {
        Some("demo") if is_tour => "tour",
        Some(package) => package,
        None if TOOLS.iter().any(|name| verb == *name) => "xtask",
        None => "testbench",
    }
}

fn asks(argument: &OsString) -> bool {
    ASKING.iter().any(|flag| argument == flag)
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
        match verb(arguments).filter(|_| !arguments.iter().any(asks)) {
            Some(verb) if verb == "fleet" => Self::Release,
            Some(verb) if COMPUTING.iter().any(|name| verb == *name) => Self::Optimized,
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
    fn first_build(self) -> &'static str {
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
    let program = program(&env::current_exe()?, package, profile);
    // The tools are built in almost no time.
    if !program.exists() && package != "xtask" {
        eprintln!("cargo xtask: {}", profile.first_build());
    }
    let cargo = env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let mut cargo = prepare_command(Path::new(&cargo), &program);
    cargo.args(["build", "--profile", profile.name(), "--package", package]);
    Ok(cargo.status()?.success().then_some(program))
}

/// A call of cargo, or of the `built` program. Both get the same environment, because verbs such as `test` call cargo too.
fn prepare_command(program: &Path, built: &Path) -> Command {
    let mut command = without_own_package(program);
    if env::var_os("CARGO_INCREMENTAL").is_none() && !built.parent().is_some_and(compiled_incrementally) {
        command.env("CARGO_INCREMENTAL", "0");
    }
    command
}

/// Whether a folder of built programs has incremental compilation data for our crates. Such data makes the first build
/// over ten percent slower, and a build after an edit four times as fast, so it only pays off for developers: those who
/// have already run cargo directly. It can't be disabled for the first build only, because cargo rebuilds everything
/// when the setting changes.
fn compiled_incrementally(folder: &Path) -> bool {
    let Ok(kept) = folder.join("incremental").read_dir() else { return false };
    // Cargo's alias always builds this program itself incrementally.
    kept.flatten().any(|entry| !entry.file_name().as_encoded_bytes().starts_with(b"xtask_launcher-"))
}

/// The path of the program. This launcher is in `TARGET/debug`, wherever cargo's `TARGET` is.
fn program(own: &Path, package: &str, profile: BuildProfile) -> PathBuf {
    let target = own.parent().and_then(Path::parent).unwrap_or_else(|| Path::new("target"));
    target.join(profile.folder()).join(package)
}

/// Variables with which cargo describes the launcher's own package. Some build scripts read them, so passing them on
/// would make cargo rebuild their crates.
const OWN_PACKAGE: [&str; 6] =
    ["CARGO_PKG_", "CARGO_MANIFEST_", "CARGO_BIN_NAME", "CARGO_CRATE_NAME", "CARGO_PRIMARY_PACKAGE", "OUT_DIR"];

/// A command with the environment that a shell would provide.
fn without_own_package(program: &Path) -> Command {
    let mut command = Command::new(program);
    for (name, _) in env::vars_os() {
        if is_own_package(&name) {
            command.env_remove(name);
        }
    }
    command
}

fn is_own_package(name: &OsStr) -> bool {
    name.to_str().is_some_and(|name| OWN_PACKAGE.iter().any(|own| name.starts_with(own)))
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
        let own = Path::new("/elsewhere/debug/xtask-launcher");
        assert_eq!(program(own, "xtask", BuildProfile::Dev), Path::new("/elsewhere/debug/xtask"));
        assert_eq!(program(own, "testbench", BuildProfile::Optimized), Path::new("/elsewhere/optimized/testbench"));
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
        assert!(!compiled_incrementally(&folder), "a fresh clone");
        std::fs::create_dir_all(folder.join("incremental/xtask_launcher-1a2b")).unwrap();
        assert!(!compiled_incrementally(&folder), "cargo's alias has built this program");
        std::fs::create_dir(folder.join("incremental/metadata_core-3c4d")).unwrap();
        assert!(compiled_incrementally(&folder));
        std::fs::remove_dir_all(&folder).unwrap();
    }

    #[test]
    fn the_command_line_does_not_learn_of_this_package() {
        for name in ["CARGO_PKG_NAME", "CARGO_PKG_VERSION", "CARGO_MANIFEST_DIR", "CARGO_MANIFEST_PATH", "OUT_DIR"] {
            assert!(is_own_package(OsStr::new(name)), "{name}");
        }
        for name in ["CARGO_HOME", "CARGO_TARGET_DIR", "CARGO", "CARGO_INCREMENTAL", "PATH"] {
            assert!(!is_own_package(OsStr::new(name)), "{name}");
        }
        let removed = without_own_package(Path::new("cargo"));
        assert!(removed.get_envs().any(|(name, value)| name == "CARGO_MANIFEST_DIR" && value.is_none()));
    }
}
