//! Asks ZooKeeper's servers who is connected, with their four-letter commands.

use std::collections::BTreeSet;
use std::time::Duration;

use deployment::installation::HoldSearch;
use deployment::setup::MigrationFile;
use kafka_wire::network::{NetworkTransport, TcpTransport};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::{sleep, timeout};

const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);
const ANSWER_BYTES_MAX: u64 = 4 << 20;

/// A count above zero is confirmed after this pause, because it may include a health check, or a session of ours that
/// has just been closed.
const ASK_AGAIN_AFTER: Duration = Duration::from_secs(2);

/// What one server says about its clients, not counting the connection over which we ask.
#[derive(Debug, PartialEq, Eq)]
enum ConnectedClients {
    /// Their addresses.
    Listed(BTreeSet<String>),
    /// Only their number, because the server allows `srvr`, as every server does by default, but not `cons`.
    Counted(u64),
    Unknown,
}

/// Reads lines such as ` /10.0.0.7:51234[1](queued=0,recved=5,sent=5,sid=0x100,...)`. Only a client with a session
/// has a `sid`.
fn parse_connections(answer: &str) -> Option<BTreeSet<String>> {
    if !answer.contains("(queued=") {
        return None;
    }
    let with_session = answer.lines().filter(|line| line.contains("sid=0x"));
    Some(with_session.filter_map(parse_client_address).collect())
}

fn parse_client_address(line: &str) -> Option<String> {
    let (_, after_slash) = line.split_once('/')?;
    let endpoint = after_slash.split('(').next()?;
    let (address, _port) = endpoint.rsplit_once(':')?;
    Some(address.to_owned())
}

fn parse_count(answer: &str) -> Option<u64> {
    let count: u64 = answer.lines().find_map(|line| line.strip_prefix("Connections: "))?.trim().parse().ok()?;
    // Our own connection is counted too.
    Some(count.saturating_sub(1))
}

async fn send_command(network: &dyn NetworkTransport, server: &str, command: &str) -> Option<String> {
    let (host, port) = kafka_config::split_address(server)?;
    let asking = async {
        let mut stream = network.connect(host, port).await.ok()?;
        stream.write_all(command.as_bytes()).await.ok()?;
        let mut answer = Vec::new();
        // Some servers reset the connection after their answer.
        drop(stream.take(ANSWER_BYTES_MAX).read_to_end(&mut answer).await);
        Some(String::from_utf8_lossy(&answer).into_owned())
    };
    timeout(ANSWER_TIMEOUT, asking).await.ok()?
}

async fn ask_server(network: &dyn NetworkTransport, server: &str) -> ConnectedClients {
    if let Some(addresses) = send_command(network, server, "cons").await.and_then(|answer| parse_connections(&answer)) {
        return ConnectedClients::Listed(addresses);
    }
    match send_command(network, server, "srvr").await.and_then(|answer| parse_count(&answer)) {
        Some(count) => ConnectedClients::Counted(count),
        None => ConnectedClients::Unknown,
    }
}

/// Adds the clients of each ZooKeeper server in `zk2kraft.toml`. This process must have no open session, or it would be
/// listed too.
pub(crate) async fn add_connected_clients(file: &MigrationFile, search: &mut HoldSearch) {
    let network: Box<dyn NetworkTransport> = match file.open_tunnel() {
        Ok(Some(tunnel)) => Box::new(tunnel),
        _ => Box::new(TcpTransport),
    };
    for server in file.zookeeper_servers() {
        let mut clients = ask_server(&*network, &server).await;
        if matches!(clients, ConnectedClients::Counted(1..)) {
            sleep(ASK_AGAIN_AFTER).await;
            clients = ask_server(&*network, &server).await;
        }

        let port = server.rsplit(':').next().unwrap_or_default();
        let how = format!("`ss -tn sport = :{port}` there lists them");
        match clients {
            ConnectedClients::Listed(addresses) => {
                search
                    .holds
                    .extend(addresses.iter().map(|address| format!("a client on {address} is connected to {server}")));
            }
            ConnectedClients::Counted(0) => {}
            ConnectedClients::Counted(count) => {
                let clients = diagnostics::counted(count as usize, "client");
                search.holds.insert(format!("{server} has {clients}, and does not allow `cons`: {how}"));
            }
            ConnectedClients::Unknown => {
                search
                    .unjudged
                    .insert(format!("the clients of {server}, because it answers neither `cons` nor `srvr`: {how}"));
                continue;
            }
        }
        search.searched.insert(format!("the clients that are connected to {server} now"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refused_command_is_not_an_empty_list_and_the_one_who_asks_is_no_client() {
        let own = " /127.0.0.1:1[0](queued=0,recved=1,sent=0)\n";
        let other = " /10.0.0.7:2[1](queued=0,recved=5,sent=5,sid=0x100,lop=PING)\n";
        assert_eq!(parse_connections("cons is not executed because it is not in the whitelist."), None);
        assert_eq!(parse_connections(own), Some(BTreeSet::new()));
        assert_eq!(parse_connections(&[own, other].concat()), Some(["10.0.0.7".to_owned()].into()));
        assert_eq!(["Sent: 4\nConnections: 3\n", ""].map(parse_count), [Some(2), None]);
    }
}
