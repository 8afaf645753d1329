//! Connections from the pod `client`. They share nothing with zk2kraft's own tunnel, which they help to judge.

use std::io;
use std::process::Stdio;

use diagnostics::Failure;
use kafka_protocol::messages::{SaslAuthenticateRequest, SaslHandshakeRequest};
use kafka_wire::network::{ConnectionStream, NetworkListener, NetworkTransport};
use testbed::kafka::{KafkaConnection, check_code};
use tokio::io::join;
use tokio::process::Command;

use super::{ChartKind, KUBECTL};

#[derive(Debug)]
pub(super) struct ClientPodNetwork {
    /// The operator's PATH.
    pub(super) path: String,
    pub(super) kind: ChartKind,
}

async fn log_in(stream: Box<dyn ConnectionStream>) -> Result<Box<dyn ConnectionStream>, Failure> {
    let mut connection = KafkaConnection::over(stream);
    check_code(connection.ask(&SaslHandshakeRequest::default().with_mechanism("PLAIN".into()), 1).await?.error_code)?;
    let login = SaslAuthenticateRequest::default().with_auth_bytes("\0kafka\0kafka-secret".into());
    check_code(connection.ask(&login, 1).await?.error_code)?;
    Ok(connection.into_stream())
}

#[async_trait::async_trait]
impl NetworkTransport for ClientPodNetwork {
    /// Either relay ends with its input.
    async fn connect(&self, host: &str, port: u16) -> io::Result<Box<dyn ConnectionStream>> {
        let relay = match self.kind {
            ChartKind::Variables | ChartKind::Public => {
                format!("bash -c 'exec 3<>/dev/tcp/{host}/{port}; cat <&3 & cat >&3; kill $!'")
            }
            ChartKind::Secured => format!("openssl s_client -quiet -no_ign_eof -nocommands {host}:{port}"),
        };
        let mut shell = Command::new("sh");
        shell.args(["-c", &format!("exec {KUBECTL} exec --stdin client -- {relay}")]).env("PATH", &self.path);
        let mut child = shell.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null()).spawn()?;
        let (output, input) = child.stdout.take().zip(child.stdin.take()).ok_or(io::ErrorKind::BrokenPipe)?;
        let stream = Box::new(join(output, input));
        match self.kind {
            ChartKind::Variables | ChartKind::Public => Ok(stream),
            ChartKind::Secured => log_in(stream).await.map_err(io::Error::other),
        }
    }

    async fn listen(&self, _: &str) -> io::Result<Box<dyn NetworkListener>> {
        Err(io::ErrorKind::Unsupported.into())
    }
}
