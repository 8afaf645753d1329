//! Finds ZooKeeper's servers for a broker that knows only the one on its own machine, as `localhost:2181`.

use deployment::machine::is_loopback_address;
use diagnostics::Failure;
use zk_session::config::{ConnectString, ServerAddress};

use crate::ZooKeeperTarget;

/// Where every ZooKeeper from 3.5 on lists its members.
const MEMBERS_PATH: &str = "/zookeeper/config";

/// Builds a connect string that names each server once.
fn format_connect_string(servers: impl Iterator<Item = ServerAddress>, chroot: &str) -> String {
    let mut names = Vec::new();
    for name in servers.map(|server| server.to_string()) {
        if !names.contains(&name) {
            names.push(name);
        }
    }
    names.join(",") + chroot
}

/// Replaces the loopback addresses in a connect string with `host`, the broker's machine, so that other machines can
/// use it. Returns `None` if there is nothing to replace.
pub(crate) fn replace_loopback(connect: &str, host: &str) -> Option<String> {
    let connect: ConnectString = connect.parse().ok()?;
    if is_loopback_address(host) || !connect.servers().iter().any(|server| is_loopback_address(&server.host)) {
        return None;
    }
    let rename = |server: &ServerAddress| {
        if is_loopback_address(&server.host) {
            ServerAddress { host: host.to_owned(), port: server.port }
        } else {
            server.clone()
        }
    };
    Some(format_connect_string(connect.servers().iter().map(rename), connect.chroot()))
}

/// Parses lines such as `server.1=zk1:2888:3888:participant;0.0.0.0:2181`. The listed client port may be missing, or
/// may not be the one with TLS. So unless some member lists the port of the `known` server, that port is used for all
/// members.
fn parse_members(text: &str, known: &ServerAddress) -> Vec<ServerAddress> {
    let mut members = Vec::new();
    for (_, member) in text.lines().filter(|line| line.starts_with("server.")).filter_map(|line| line.split_once('=')) {
        let (peer, client) = member.split_once(';').unwrap_or((member, ""));
        let host = match peer.strip_prefix('[') {
            Some(rest) => rest.split(']').next(),
            None => peer.split(':').next(),
        };
        let host =
            host.filter(|host| !is_loopback_address(host) && !["0.0.0.0", "::"].contains(host)).unwrap_or(&known.host);
        members.push((host, client.rsplit(':').next().and_then(|port| port.parse::<u16>().ok())));
    }

    let lists_known_port = members.iter().any(|(_, port)| *port == Some(known.port));
    let choose_port = |listed: Option<u16>| match listed {
        Some(port) if lists_known_port => port,
        _ => known.port,
    };
    members.into_iter().map(|(host, port)| ServerAddress { host: host.to_owned(), port: choose_port(port) }).collect()
}

/// Asks ZooKeeper for its members, and returns a connect string with all of them. A standalone server lists none, so
/// its own address is kept.
///
/// # Errors
/// It can't be asked.
pub(crate) async fn list_members(zookeeper: &ZooKeeperTarget) -> Result<String, Failure> {
    let connect = &zookeeper.settings.client.connect;
    let mut client = zookeeper.settings.client.clone();
    client.connect = connect.with_chroot("")?;
    let session = client.connector()?.connect().await?;
    let listing = session.get_data(MEMBERS_PATH).await.map(|znode| znode.data).unwrap_or_default();
    if let Err(error) = session.close().await {
        tracing::debug!("can't close the ZooKeeper session: {error}");
    }

    let members = match connect.servers() {
        [known] => parse_members(&String::from_utf8_lossy(&listing), known),
        _ => Vec::new(),
    };
    let servers = if members.is_empty() { connect.servers().to_vec() } else { members };
    Ok(format_connect_string(servers.into_iter(), connect.chroot()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_loopback_address_means_the_brokers_machine() {
        for (connect, host, expected) in [
            ("localhost:2181/kafka", "b1", Some("b1:2181/kafka")),
            ("127.0.0.1,b2:2181,[::1]:2181", "b1", Some("b1:2181,b2:2181")),
            ("zk1:2181", "b1", None),
            ("localhost:2181", "127.0.0.1", None),
        ] {
            assert_eq!(replace_loopback(connect, host).as_deref(), expected, "{connect}");
        }
    }

    #[test]
    fn the_members_have_the_port_of_the_known_server_unless_they_name_theirs() {
        let known = ServerAddress { host: "b1".to_owned(), port: 2181 };
        for (listing, expected) in [
            ("server.1=0.0.0.0:2888:3888:participant\nserver.2=b2:2888:3888:participant\nversion=0", "b1:2181,b2:2181"),
            (
                "server.1=b1:1:2:participant;0.0.0.0:2181\nserver.2=[fd::2]:3:4:observer;0.0.0.0:2182",
                "b1:2181,[fd::2]:2182",
            ),
            ("server.1=b1:1:2:participant;0.0.0.0:2281", "b1:2181"),
            ("", ""),
        ] {
            assert_eq!(format_connect_string(parse_members(listing, &known).into_iter(), ""), expected, "{listing}");
        }
    }
}
