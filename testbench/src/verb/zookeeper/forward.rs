//! Forwards a given port to a server that listens on a port of its own choice.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};

use tokio::net::{TcpListener, TcpStream};

/// Forwards every connection to its port to one server, byte by byte.
pub(super) struct PortForwarder(TcpListener);

impl PortForwarder {
    /// Binds the port on 127.0.0.1.
    pub(super) async fn bind(port: u16) -> io::Result<Self> {
        TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await.map(Self)
    }

    /// Serves until accepting a connection fails. Open connections end with the runtime.
    pub(super) async fn run(self, server: SocketAddr) -> io::Error {
        loop {
            let mut client = match self.0.accept().await {
                Ok((client, _)) => client,
                Err(error) => return error,
            };
            tokio::spawn(async move {
                // However it ends, both sides notice, because the sockets are closed.
                if let Ok(mut server) = TcpStream::connect(server).await {
                    // Many small requests go back and forth, and none should wait for the next to fill a packet. If it
                    // can't be set, they are only slower.
                    let _ = (client.set_nodelay(true), server.set_nodelay(true));
                    drop(tokio::io::copy_bidirectional(&mut client, &mut server).await);
                }
            });
        }
    }
}
