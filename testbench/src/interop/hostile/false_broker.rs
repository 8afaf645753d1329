//! A client of an open ZooKeeper registers a broker that accepts every login, and then logs in at the controller as the
//! super user. For the listener between brokers it borrows a real broker's address, so that the controller's own login
//! there succeeds.

use std::convert::Infallible;

use cluster::{ClusterFixture as _, ScenarioRun, wait_until};
use diagnostics::Failure;
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use kafka_protocol::messages::MetadataRequest;
use testbed::reserve_port;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

use super::forged_registration::run_while_registered;
use super::secured_cluster::{ATTACKER, SecuredCluster, log_in, log_in_with};

/// The controller uses its three brokers in turn.
const LOGINS: usize = 9;

pub(super) async fn run(run: &ScenarioRun) -> Result<(), Failure> {
    let SecuredCluster { cluster, clients, .. } = &SecuredCluster::start(run, "").await?;
    let zookeeper = format!("--zookeeper={}", cluster.zookeeper.server.address());
    let preflight = cluster.attempt(&format!("check {zookeeper}")).await?;
    run.check("`check` warns that anyone may register", preflight.has_finding("BROKER_LIST_OPEN"), &preflight);

    let real = cluster.brokers[0].address_at("INTERNAL").and_then(|address| address.rsplit_once(':')?.1.parse().ok());
    let real = real.ok_or_else(|| Failure::failed("broker 0 has no listener INTERNAL"))?;
    let own = reserve_port()?;
    let impostor = TcpListener::bind(("127.0.0.1", own)).await.map_err(|error| Failure::failed(error.to_string()))?;
    let listeners = [("INTERNAL", "SASL_PLAINTEXT", real), ("CLIENTS", "SASL_PLAINTEXT", own)];
    run_while_registered(cluster, &listeners, None, async || {
        let is_listed = async || {
            let Ok(mut connection) = log_in(ATTACKER, clients, "broker").await else { return false };
            let list = connection.ask(&MetadataRequest::default(), 9).await;
            list.is_ok_and(|metadata| metadata.brokers.iter().any(|broker| broker.node_id.0 == 77))
        };
        let attack = async {
            wait_until("the brokers know the false one", is_listed).await?;
            for (password, expected) in [("wrong", 0), ("broker-secret", LOGINS)] {
                let mut accepted = 0;
                for _ in 0..LOGINS {
                    accepted += usize::from(log_in_with(ATTACKER, clients, ["broker", password], 1).await.is_ok());
                }
                let name = format!("{expected} of {LOGINS} logins with the password `{password}` succeed");
                run.check(&name, accepted == expected, accepted);
            }
            Ok(())
        };
        tokio::select! {
            outcome = attack => outcome,
            error = accept_all_logins(&impostor) => Err(Failure::failed(error.to_string())),
        }
    })
    .await?;
    cluster.check_works().await
}

/// Runs until the listener fails.
async fn accept_all_logins(listener: &TcpListener) -> std::io::Error {
    let mut open = FuturesUnordered::new();
    loop {
        tokio::select! {
            accepted = listener.accept() => match accepted {
                Ok((stream, _)) => open.push(accept_login(stream)),
                Err(error) => return error,
            },
            Some(_) = open.next() => {}
        }
    }
}

/// Answers version 1 of SaslHandshake and SaslAuthenticate without an error, and ends at any other request.
async fn accept_login(mut stream: TcpStream) -> std::io::Result<Infallible> {
    loop {
        let mut request = vec![0; stream.read_u32().await?.clamp(8, 1 << 16) as usize];
        stream.read_exact(&mut request).await?;
        let body: &[u8] = match request[..2] {
            [0, 17] => b"\0\0\0\0\0\x01\0\x05PLAIN",
            [0, 36] => &[0; 16],
            _ => return Err(std::io::ErrorKind::Unsupported.into()),
        };
        stream.write_u32(u32::try_from(4 + body.len()).map_err(std::io::Error::other)?).await?;
        stream.write_all(&[&request[4..8], body].concat()).await?;
    }
}
