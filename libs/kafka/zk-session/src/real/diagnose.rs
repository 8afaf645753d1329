//! Finds out why there is no session. The underlying client only reports "timeout", but an operator needs to know what
//! each server does.

use std::io::{ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream, ToSocketAddrs};
use std::time::Duration;

use crate::config::{ServerAddress, ZkClientConfig};

/// How long each step of probing a server may take.
const PROBE_TIMEOUT: Duration = Duration::from_millis(500);

/// The most servers that are probed, so that an error stays bounded in time and length.
const PROBES_MAX: usize = 5;

/// Describes what each server does: it refuses connections, is silent, is not serving, or is serving after all. Blocks
/// for at most a few seconds.
pub(super) fn probe_servers(config: &ZkClientConfig) -> String {
    let servers = config.connect.servers().iter().take(PROBES_MAX);
    let findings: Vec<_> = servers.map(|server| format!("{server} {}", probe(server, config.tls.is_some()))).collect();
    findings.join("; ")
}

fn probe(server: &ServerAddress, tls: bool) -> String {
    let addresses: Vec<SocketAddr> = match (server.host.as_str(), server.port).to_socket_addrs() {
        Ok(addresses) => addresses.collect(),
        Err(error) => return format!("has no address ({error})"),
    };
    let mut refusal = "has no address".to_owned();
    for address in addresses {
        match TcpStream::connect_timeout(&address, PROBE_TIMEOUT) {
            Ok(stream) if tls => return describe_tls_server(stream),
            Ok(stream) => return probe_with_srvr(stream),
            Err(error) if error.kind() == ErrorKind::ConnectionRefused => {
                refusal = "refuses connections (is ZooKeeper running there?)".to_owned();
            }
            Err(error) => refusal = format!("is not reachable ({error})"),
        }
    }
    refusal
}

fn describe_tls_server(_stream: TcpStream) -> String {
    "accepts connections but gave no session (does it speak TLS on this port, and does its certificate name this host \
     and come from the truststore's authority?)"
        .to_owned()
}

/// Sends the four-letter command `srvr`, which every server answers by default, and describes the server by its answer.
fn probe_with_srvr(mut stream: TcpStream) -> String {
    let mut answer = [0; 1024];
    let read_result = stream
        .set_read_timeout(Some(PROBE_TIMEOUT))
        .and_then(|()| stream.set_write_timeout(Some(PROBE_TIMEOUT)))
        .and_then(|()| stream.write_all(b"srvr"))
        .and_then(|()| stream.read(&mut answer));
    let answer = match read_result {
        Ok(length) => String::from_utf8_lossy(answer.get(..length).unwrap_or_default()).into_owned(),
        Err(_) => String::new(),
    };
    if answer.contains("not currently serving requests") {
        "is not serving requests (no quorum?)".to_owned()
    } else if answer.contains("Zookeeper version") {
        "is serving but gave no session in time (overloaded, or does it require authentication?)".to_owned()
    } else {
        "accepts connections but gave no session (is it ZooKeeper, and does the port want TLS?)".to_owned()
    }
}
