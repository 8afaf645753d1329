//! Compiles our few Java classes, with a compiler that needs no JDK.

use std::fs;
use std::path::{Path, PathBuf};

use diagnostics::Failure;
use zk_servers::{JAVA_QUICK_START, MavenArtifact};

use super::tail;

/// Number of lines to show of the compiler's complaints.
const TAIL_LINES: usize = 8;

/// The compiler's own jar, which must be among those that it compiles against.
pub fn compiler_artifact() -> MavenArtifact {
    MavenArtifact::new("org.eclipse.jdt", "ecj", "3.36.0")
}

/// Compiles `sources`, each a file's name and its text, against the class path `jars`. Returns the folder of the classes,
/// which is in `folder`. Blocks for some seconds.
///
/// # Errors
/// The files can't be written, or the compiler fails.
pub fn compile(java: &str, jars: &str, sources: &[(&str, &str)], folder: &Path) -> Result<PathBuf, Failure> {
    let source_folder = folder.join("java");
    let classes = folder.join("classes");
    let unwritten = |error: std::io::Error| Failure::failed(format!("{}: {error}", folder.display()));
    fs::create_dir_all(&source_folder).map_err(unwritten)?;
    for (name, text) in sources {
        fs::write(source_folder.join(name), text).map_err(unwritten)?;
    }
    let compiled = std::process::Command::new(java)
        .args(JAVA_QUICK_START)
        .args(["-cp", jars, "org.eclipse.jdt.internal.compiler.batch.Main"])
        .args(["-17", "-nowarn", "-proc:none", "-cp", jars, "-d"])
        .args([&classes, &source_folder])
        .output()
        .map_err(unwritten)?;
    if compiled.status.success() {
        Ok(classes)
    } else {
        Err(Failure::failed(format!(
            "our classes don't compile: {}",
            tail(&String::from_utf8_lossy(&compiled.stderr), TAIL_LINES)
        )))
    }
}
