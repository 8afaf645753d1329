//! `cargo xtask zookeeper`: a real ZooKeeper in the foreground.

mod forward;

use std::fs::{self, File, TryLockError};
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use diagnostics::{Failure, describe_error_chain};
use serde_json::json;
use terminal::{InterruptSignal, Shell, VerbOutcome, VerbResult};
use testbed::zookeeper::{HEAP, TICK, start_in_task};
use tokio::net::TcpStream;
use zk_servers::server::{ServerOptions, ZkEnsemble, ZkServer};

use self::forward::PortForwarder;

/// Pause between two checks that the servers still run.
const LOOK_INTERVAL: Duration = Duration::from_secs(1);
/// Lines to show from the log of a server that has ended by itself.
const LOG_LINES: usize = 8;

#[derive(clap::Args)]
pub(crate) struct ServerArgs {
    /// Port on 127.0.0.1 to listen on [default: a free one]
    #[arg(long, value_name = "PORT", value_parser = clap::value_parser!(u16).range(1..), conflicts_with = "ensemble")]
    port: Option<u16>,

    /// Keep the data in this directory, and sync each write to disk [default: a temporary folder]
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,

    /// Number of servers in the ensemble; an even number tolerates no more failures than the odd one below it
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u8).range(1..=9))]
    ensemble: Option<u8>,

    /// Largest request that the servers accept (ZooKeeper's jute.maxbuffer)
    #[arg(long, value_name = "BYTES")]
    jute_maxbuffer: Option<u32>,

    /// Largest Java heap of each server
    #[arg(long, default_value = HEAP, value_name = "SIZE")]
    heap: String,
}

pub(crate) async fn run(args: ServerArgs, shell: &Shell) -> VerbResult {
    let interrupt = InterruptSignal::listen()?;
    // Two ensembles in one folder would destroy each other's data.
    let _lock = args.data_dir.as_deref().map(lock).transpose()?;
    let port = match args.port {
        Some(port) => Some(PortForwarder::bind(port).await.map_err(|error| port_taken(port, &error))?),
        None => None,
    };
    let running = interrupt.run_unless_requested(RunningServers::start(&args)).await?;
    let connect = match args.port {
        Some(port) => format!("127.0.0.1:{port}"),
        None => running.connect(),
    };
    announce(&args, &running, &connect, shell);
    tokio::select! {
        () = interrupt.wait_until_requested() => {
            shell.note("stopping ZooKeeper");
            Ok(VerbOutcome::printed())
        }
        failure = running.watch(shell) => {
            // Ctrl-C in a terminal reaches the servers as well, and they may end first.
            if interrupt.is_requested() { Ok(VerbOutcome::printed()) } else { Err(failure) }
        }
        error = forward_to(port, &running) => Err(Failure::failed("can't accept connections anymore").because(&error)),
    }
}

fn announce(args: &ServerArgs, running: &RunningServers, connect: &str, shell: &Shell) {
    let servers = running.servers();
    for server in servers {
        shell.note(format_args!("server at {}, in {}", server.address(), server.folder().display()));
    }
    if args.data_dir.is_none() {
        shell.note("its data is deleted when it stops; use --data-dir to keep it");
    }
    shell.print_line(format_args!("ZooKeeper is ready: --zookeeper {connect}   (Ctrl-C stops it)"));
    let servers: Vec<_> = servers
        .iter()
        .map(|server| json!({"address": server.address(), "pid": server.pid(), "folder": server.folder()}))
        .collect();
    let ready =
        VerbOutcome::done().field("connect", connect).field("servers", servers).field("data_dir", &args.data_dir);
    if let Some(fields) = ready.into_fields() {
        shell.print_object(true, fields);
    }
}

/// The servers, alone or as an ensemble.
enum RunningServers {
    One(Box<ZkServer>),
    Several(ZkEnsemble),
}

impl RunningServers {
    async fn start(args: &ServerArgs) -> Result<Self, Failure> {
        let options = ServerOptions {
            heap: args.heap.clone(),
            max_buffer: args.jute_maxbuffer,
            force_sync: args.data_dir.is_some(),
            tick: TICK,
            folder: args.data_dir.clone(),
            ..ServerOptions::default()
        };
        match args.ensemble {
            Some(count) => start_in_task(ZkEnsemble::start(count.into(), options)).await.map(Self::Several),
            None => start_in_task(ZkServer::start(options)).await.map(|server| Self::One(Box::new(server))),
        }
    }

    fn servers(&self) -> &[ZkServer] {
        match self {
            Self::One(server) => std::slice::from_ref(server.as_ref()),
            Self::Several(ensemble) => ensemble.servers(),
        }
    }

    fn connect(&self) -> String {
        self.servers().iter().map(ZkServer::address).collect::<Vec<_>>().join(",")
    }

    /// Monitors the servers. Returns when the last one has ended. A suspended server still has its port.
    async fn watch(&self, shell: &Shell) -> Failure {
        let mut gone = vec![false; self.servers().len()];
        loop {
            tokio::time::sleep(LOOK_INTERVAL).await;
            for (server, gone) in self.servers().iter().zip(&mut gone) {
                let refused = is_refusing(server.socket_address()).await;
                if refused && !*gone {
                    shell.note(format_args!("the server at {} has ended", server.address()));
                }
                *gone = refused;
            }
            if gone.iter().all(|gone| *gone) {
                let logs = self.servers().iter().filter_map(|server| last_lines(&server.log_tail()));
                return Failure::failed("ZooKeeper ended unexpectedly").whys(logs);
            }
        }
    }
}

/// The last lines of a log, if it exists.
fn last_lines(log: &str) -> Option<String> {
    let lines: Vec<_> = log.lines().filter(|line| !line.trim().is_empty()).collect();
    let last = lines.get(lines.len().saturating_sub(LOG_LINES)..)?.join("\n");
    (!last.is_empty()).then_some(last)
}

async fn is_refusing(address: SocketAddr) -> bool {
    TcpStream::connect(address).await.is_err_and(|error| error.kind() == io::ErrorKind::ConnectionRefused)
}

/// Forwards connections to the first server; waits forever if there is no port to forward.
async fn forward_to(port: Option<PortForwarder>, running: &RunningServers) -> io::Error {
    match (port, running.servers().first()) {
        (Some(forwarder), Some(server)) => forwarder.run(server.socket_address()).await,
        _ => std::future::pending().await,
    }
}

fn lock(folder: &Path) -> Result<File, Failure> {
    let file = folder.join("lock");
    let opened = fs::create_dir_all(folder).and_then(|()| File::create(&file));
    let opened =
        opened.map_err(|error| Failure::failed(format!("{} can't be used", folder.display())).because(&error))?;
    match opened.try_lock() {
        Ok(()) => Ok(opened),
        Err(TryLockError::WouldBlock) => Err(Failure::blocked(format!("{} is in use", folder.display()))
            .why("another ZooKeeper is running on it")
            .next("stop that one, or name another --data-dir")),
        Err(TryLockError::Error(error)) => {
            Err(Failure::failed(format!("{} can't be locked", file.display())).because(&error))
        }
    }
}

fn port_taken(port: u16, error: &io::Error) -> Failure {
    let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
    Failure::failed(format!("can't listen on {address}")).whys(describe_error_chain(error)).next("name another --port")
}
