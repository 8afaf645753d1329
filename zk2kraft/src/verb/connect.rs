//! `zk2kraft controller connect`: the other end of a verb that runs on another machine.

use std::path::{Path, PathBuf};

use diagnostics::Failure;
use terminal::{VerbOutcome, VerbResult};
use tokio::io::{AsyncWriteExt as _, copy, stdin, stdout};
use tokio::net::UnixStream;

#[derive(clap::Args)]
pub struct ConnectArgs {
    /// The data directory of a controller on this machine
    #[arg(long, value_name = "DIR")]
    pub(super) data_dir: PathBuf,
}

async fn open(data_dir: &Path) -> Result<UnixStream, Failure> {
    let dir_name = data_dir.display();
    data_dir.join("meta.properties").try_exists().map_err(|error| {
        Failure::failed(format!("can't access {dir_name}"))
            .because(&error)
            .next("run this as the controller's user or as root: see `reach` in zk2kraft.toml")
    })?;
    control_protocol::connect(data_dir).await?.ok_or_else(|| {
        Failure::failed(format!("no controller runs in {dir_name}"))
            .next("`zk2kraft migrate` starts those of zk2kraft.toml")
    })
}

/// Connects standard input and output with the controller's socket, until either side ends.
pub(crate) async fn run(args: ConnectArgs) -> VerbResult {
    let lost = |error| Failure::failed("the connection broke").because(&error);
    let mut input = stdin();
    let mut output = stdout();
    let stream = match open(&args.data_dir).await {
        Ok(stream) => stream,
        Err(failure) => {
            // Write the failure in the control protocol, so that the verb on the other machine reads it as the answer.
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
    use std::os::unix::fs::symlink;

    use super::*;

    /// A link to itself stands in for missing permissions, because those don't stop root.
    #[tokio::test]
    async fn a_directory_that_can_not_be_accessed_is_not_reported_as_one_without_a_controller() {
        let outer = tempfile::tempdir().unwrap();
        let refusal = async || open(outer.path()).await.unwrap_err().what().to_owned();
        assert!(refusal().await.starts_with("no controller runs in"));

        symlink("meta.properties", outer.path().join("meta.properties")).unwrap();
        assert!(refusal().await.contains("can't access"));
    }
}
