//! `zk2kraft tool connect`: the other end of a verb that runs on another machine.

use std::io;
use std::path::{Path, PathBuf};

use diagnostics::Failure;
use terminal::{VerbOutcome, VerbResult};
use tokio::io::{AsyncWriteExt as _, copy, stdin, stdout};
use tokio::net::UnixStream;

#[derive(clap::Args)]
pub struct ConnectArgs {
    /// The controller's data directory on this machine, or its parent folder
    #[arg(long, value_name = "DIR")]
    data_dir: PathBuf,
}

/// The directory itself, or those in it: as a service, a controller has a folder that is named
/// after its id.
fn list_candidates(dir: &Path) -> io::Result<Vec<PathBuf>> {
    let is_data_dir = |dir: &Path| if dir.is_dir() { dir.join("meta.properties").try_exists() } else { Ok(false) };
    if !dir.try_exists()? {
        return Ok(Vec::new());
    }
    if is_data_dir(dir)? {
        return Ok(vec![dir.to_owned()]);
    }
    let (mut found, mut unreadable) = (Vec::new(), None);
    for entry in std::fs::read_dir(dir)? {
        let path = entry?.path();
        match is_data_dir(&path) {
            Ok(is) => found.extend(is.then_some(path)),
            Err(error) => unreadable = Some(error),
        }
    }
    // The folder may have others that are closed to us, such as lost+found.
    unreadable.filter(|_| found.is_empty()).map_or(Ok(found), Err)
}

async fn open(args: &ConnectArgs) -> Result<UnixStream, Failure> {
    let there = args.data_dir.display();
    let candidates = list_candidates(&args.data_dir).map_err(|error| {
        Failure::failed(format!("{there} can't be looked at"))
            .because(&error)
            .next("run this as the controller's user or as root, for example with --reach 'ssh {host} sudo'")
    })?;
    let mut running = Vec::new();
    for dir in candidates {
        running.extend(control_protocol::connect(&dir).await?);
    }
    match (running.pop(), running.is_empty()) {
        (Some(stream), true) => Ok(stream),
        (None, _) => Err(Failure::failed(format!("no controller runs in {there}"))
            .next("`zk2kraft migrate` starts those of zk2kraft.toml")),
        (Some(_), false) => {
            Err(Failure::usage(format!("several controllers run in {there}")).next("name the directory of one"))
        }
    }
}

/// Connects standard input and output with the controller's socket, until either side ends.
pub(crate) async fn run(args: ConnectArgs) -> VerbResult {
    let lost = |error| Failure::failed("the connection broke").because(&error);
    let (mut input, mut output) = (stdin(), stdout());
    let stream = match open(&args).await {
        Ok(stream) => stream,
        Err(failure) => {
            // The verb at the other end reads it as an answer.
            let what = failure.to_string();
            output
                .write_all(&control_protocol::write_failure_line(&failure)?)
                .await
                .and(output.flush().await)
                .map_err(lost)?;
            return Err(Failure::failed(what));
        }
    };
    let (mut answers, mut requests) = stream.into_split();
    tokio::select! {
        ended = copy(&mut answers, &mut output) => ended.map_err(lost)?,
        ended = copy(&mut input, &mut requests) => ended.map_err(lost)?,
    };
    output.flush().await.map_err(lost)?;
    Ok(VerbOutcome::printed())
}

#[cfg(test)]
mod on_files {
    use std::fs;
    use std::os::unix::fs::symlink;

    use super::*;

    /// A link to itself stands in for missing permissions, because those don't stop root.
    #[tokio::test]
    async fn a_directory_that_can_not_be_looked_at_is_not_reported_as_one_without_a_controller() {
        let outer = tempfile::tempdir().unwrap();
        let refusal =
            async || open(&ConnectArgs { data_dir: outer.path().to_owned() }).await.unwrap_err().what().to_owned();
        assert!(refusal().await.starts_with("no controller runs in"));

        let [closed, open] = ["3000", "3001"].map(|name| outer.path().join(name));
        fs::create_dir(&closed).unwrap();
        symlink("meta.properties", closed.join("meta.properties")).unwrap();
        assert!(refusal().await.ends_with("can't be looked at"));

        fs::create_dir(&open).unwrap();
        fs::write(open.join("meta.properties"), "").unwrap();
        assert_eq!(list_candidates(outer.path()).unwrap(), [open]);
    }
}
