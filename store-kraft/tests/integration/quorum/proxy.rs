//! A route between two controllers that can be cut.

use std::net::SocketAddr;
use std::sync::Arc;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinHandle;

/// Forwards connections to an address. While it is cut, connections hang: nothing is refused and nothing arrives.
#[derive(Debug)]
pub(crate) struct Route {
    pub(crate) address: SocketAddr,
    open: Arc<watch::Sender<bool>>,
    accepting: JoinHandle<()>,
}

impl Route {
    pub(crate) async fn to(target: SocketAddr) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let open = Arc::new(watch::Sender::new(true));
        let watched = Arc::clone(&open);
        let accepting = tokio::spawn(async move {
            while let Ok((from, _)) = listener.accept().await {
                tokio::spawn(forward(from, target, watched.subscribe()));
            }
        });
        Self { address, open, accepting }
    }

    pub(crate) fn cut(&self) {
        self.open.send_replace(false);
    }

    pub(crate) fn repair(&self) {
        self.open.send_replace(true);
    }
}

impl Drop for Route {
    fn drop(&mut self) {
        self.accepting.abort();
    }
}

async fn forward(mut from: TcpStream, target: SocketAddr, mut open: watch::Receiver<bool>) {
    if open.wait_for(|open| *open).await.is_err() {
        return;
    }
    let Ok(mut to) = TcpStream::connect(target).await else { return };
    let mut watched = open.clone();
    let (requests, to_sender) = from.split();
    let (answers, to_target) = to.split();
    let both_ways = async { tokio::try_join!(pass_on(requests, to_target, &open), pass_on(answers, to_sender, &open)) };
    tokio::select! {
        _ = both_ways => return,
        _ = watched.wait_for(|open| !*open) => {}
    }
    // Data in transit is lost, and the other side keeps waiting, as behind a dead router.
    let _ = open.wait_for(|open| *open).await;
}

/// Looks at the route after each read, because what is sent right after a cut can arrive before this task has been told of that.
async fn pass_on(mut from: ReadHalf<'_>, mut to: WriteHalf<'_>, open: &watch::Receiver<bool>) -> std::io::Result<()> {
    let mut buffer = vec![0; 1 << 16];
    loop {
        let count = from.read(&mut buffer).await?;
        if !*open.borrow() {
            return std::future::pending().await;
        }
        if count == 0 {
            return to.shutdown().await;
        }
        to.write_all(&buffer[..count]).await?;
    }
}
