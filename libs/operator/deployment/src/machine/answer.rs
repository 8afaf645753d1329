//! Reads what a command prints, up to a limit, because another machine could keep printing for ever.

use std::io;
use std::process::{Output, Stdio};

use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWriteExt as _};
use tokio::process::Command;

/// The longest answers are a jar, and the listing of a broker with 200,000 replicas.
const ANSWER_MIB_MAX: u64 = 64;

async fn read_bounded(stream: Option<impl AsyncRead + Unpin>) -> io::Result<Vec<u8>> {
    let limit = ANSWER_MIB_MAX << 20;
    let mut bytes = Vec::new();
    if let Some(stream) = stream {
        stream.take(limit + 1).read_to_end(&mut bytes).await?;
    }
    if bytes.len() as u64 > limit {
        return Err(io::Error::other(format!("its answer has more than {ANSWER_MIB_MAX} MiB")));
    }
    Ok(bytes)
}

/// Runs a command with this input, and returns what it has printed. Every answer of another machine, of Kubernetes and
/// of Docker is read here.
///
/// # Errors
/// The command can't be started, or has printed more than 64 MiB to one stream. Its pipes are closed then.
pub async fn collect_answer(command: &mut Command, input: &[u8]) -> io::Result<Output> {
    collect_answer_from(command.stdin(Stdio::piped()), input).await
}

/// Like [`collect_answer`], for a command whose standard input the caller has already set.
pub(super) async fn collect_answer_from(command: &mut Command, input: &[u8]) -> io::Result<Output> {
    let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
    let stdin = child.stdin.take();
    let writing = async {
        if let Some(mut stdin) = stdin {
            // The command may end without reading it.
            drop(stdin.write_all(input).await);
        }
        Ok(())
    };
    let ((), stdout, stderr) =
        tokio::try_join!(writing, read_bounded(child.stdout.take()), read_bounded(child.stderr.take()))?;
    Ok(Output { status: child.wait().await?, stdout, stderr })
}
