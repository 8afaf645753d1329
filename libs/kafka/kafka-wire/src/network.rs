//! The network as a trait: how a controller connects to brokers, and accepts their connections.

use std::fmt::Debug;
use std::io;
use std::net::SocketAddr;

use async_trait::async_trait;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};

/// The transport of a connection.
pub trait ConnectionStream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> ConnectionStream for T {}

/// Opens and accepts connections. TLS and SASL run on top of them. [`TcpTransport`] is the real one; a simulator has its own.
#[async_trait]
pub trait NetworkTransport: Debug + Send + Sync {
    /// Opens a connection. There is no time limit.
    ///
    /// # Errors
    /// Return `ConnectionRefused` only if the remote machine reports that no process listens on that port, because the
    /// caller then considers the broker to be down.
    async fn connect(&self, host: &str, port: u16) -> io::Result<Box<dyn ConnectionStream>>;

    /// Listens at `address` (`host:port`; port 0 for any free port), until the result is dropped.
    ///
    /// # Errors
    /// The address can't be resolved, or is in use.
    async fn listen(&self, address: &str) -> io::Result<Box<dyn NetworkListener>>;
}

/// An address at which connections arrive.
#[async_trait]
pub trait NetworkListener: Send {
    /// The address, with the port that was chosen.
    ///
    /// # Errors
    /// The system does not report it.
    fn address(&self) -> io::Result<SocketAddr>;

    /// The next connection, and its remote address. This is cancel-safe: dropping the future loses no connection.
    ///
    /// # Errors
    /// For example, the process has too many open files. A later call may succeed.
    async fn accept(&mut self) -> io::Result<(Box<dyn ConnectionStream>, SocketAddr)>;
}

/// The operating system's network, without Nagle's algorithm.
#[derive(Debug, Clone, Copy)]
pub struct TcpTransport;

fn disable_nagle(stream: TcpStream) -> io::Result<Box<dyn ConnectionStream>> {
    stream.set_nodelay(true)?;
    Ok(Box::new(stream))
}

#[async_trait]
impl NetworkTransport for TcpTransport {
    async fn connect(&self, host: &str, port: u16) -> io::Result<Box<dyn ConnectionStream>> {
        disable_nagle(TcpStream::connect((host, port)).await?)
    }

    async fn listen(&self, address: &str) -> io::Result<Box<dyn NetworkListener>> {
        Ok(Box::new(TcpListener::bind(address).await?))
    }
}

#[async_trait]
impl NetworkListener for TcpListener {
    fn address(&self) -> io::Result<SocketAddr> {
        self.local_addr()
    }

    async fn accept(&mut self) -> io::Result<(Box<dyn ConnectionStream>, SocketAddr)> {
        let (stream, address) = TcpListener::accept(self).await?;
        Ok((disable_nagle(stream)?, address))
    }
}
