//! Kafka's clients in other languages than Java, from their own package managers.

use std::path::{Path, PathBuf};

use diagnostics::Failure;

use super::tail;

/// The Python package of librdkafka's makers that contains it.
pub const LIBRDKAFKA: &str = "confluent-kafka==2.16.2";

/// The tested release of franz-go, a client in Go.
pub const FRANZ_GO_VERSION: &str = "v1.22.3";

/// Returns the folder with a package such as [`LIBRDKAFKA`], which is kept in `cache`.
pub fn install_python_package(package: &str, cache: &Path, say: &dyn Fn(&str)) -> Result<PathBuf, Failure> {
    let installed = cache.join(package.replace("==", "-"));
    if installed.exists() {
        return Ok(installed);
    }
    say(&format!("fetching {package} with pip into {}", installed.display()));
    let unfinished =
        tempfile::tempdir_in(cache).map_err(|error| Failure::failed(format!("{}: {error}", cache.display())))?;
    let mut pip = std::process::Command::new("python3");
    pip.args(["-m", "pip", "install", "--only-binary", ":all:", package, "--target"]).arg(unfinished.path());
    let advice = "it needs Python 3 with pip (on Debian: apt-get install python3-pip)";
    let output =
        pip.output().map_err(|error| Failure::failed(format!("{package} can't be fetched: {error}; {advice}")))?;
    if !output.status.success() {
        let said = tail(&String::from_utf8_lossy(&output.stderr), 3);
        return Err(Failure::failed(format!("{package} can't be fetched; {advice}: {said}")));
    }
    // Another process may have been faster.
    match std::fs::rename(unfinished.path(), &installed) {
        Err(error) if !installed.exists() => Err(Failure::failed(format!("{}: {error}", installed.display()))),
        _ => Ok(installed),
    }
}

/// Runs `go` in a folder. It caches what it downloads and compiles.
pub async fn run_go(folder: &Path, arguments: &[&str]) -> Result<(), Failure> {
    let failed = |why: String| {
        Failure::failed("Go's clients can't be compiled").why(why).next("install Go 1.21 or newer: https://go.dev/dl")
    };
    let mut command = tokio::process::Command::new("go");
    let output = command.args(arguments).current_dir(folder).kill_on_drop(true).output().await;
    match output.map_err(|error| failed(format!("go: {error}")))? {
        output if output.status.success() => Ok(()),
        output => Err(failed(tail(&String::from_utf8_lossy(&output.stderr), 8))),
    }
}
