//! Real ZooKeeper servers on free loopback ports.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::OnceLock;
use std::time::Duration;
use std::{fs, io};

use local_process::{ChildProcess, free_port};
use tempfile::TempDir;
use thiserror::Error;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout};
use zk_session::config::ZkCredentials;

use super::install::{ZooKeeperProgram, ZooKeeperRelease, find_zookeeper};
use super::java::JAVA_QUICK_START;

const MAIN_CLASS: &str = "org.apache.zookeeper.server.quorum.QuorumPeerMain";

/// How long a server may take until it serves requests. It needs a second or two, but gets a small share of the CPU beside
/// tests that run many shell scripts, and a member of an ensemble may need more than one election.
const START_TIMEOUT: Duration = Duration::from_mins(3);

/// The pause between two checks of a server that is starting.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// How many times a start is repeated with other ports because another process took one of ours in between.
const PORT_ATTEMPTS_MAX: usize = 5;

/// How many lines of the log an error shows.
const LOG_TAIL_LINES: usize = 30;

/// The longest answer to a four-letter command that is read, in bytes.
const FOUR_LETTER_ANSWER_MAX: u64 = 1 << 20;

/// Why a server is not running: the reason, and the end of its log.
#[derive(Debug, Error)]
#[error("{0}")]
pub struct ServerError(String);

impl ServerError {
    pub(super) fn new(reason: impl std::fmt::Display) -> Self {
        Self(reason.to_string())
    }
}

impl ServerError {
    fn io(what: &str, error: &io::Error) -> Self {
        Self(format!("{what}: {error}"))
    }
}

/// The options of a server's TLS listener. All files are PEM.
#[derive(Debug, Clone)]
pub struct ServerTls {
    /// The server's private key and certificate chain.
    pub keystore: PathBuf,
    /// The authorities whose client certificates the server trusts.
    pub truststore: PathBuf,
    /// Whether clients need a certificate (mTLS).
    pub client_auth: bool,
}

/// How to start a server. The default starts quickly and is small: 500 ms ticks (session timeouts from 1 to 10 s), no
/// fsync.
#[derive(Debug, Clone)]
pub struct ServerOptions {
    /// The release. Ensembles, TLS and most of `extra` need 3.5 or later.
    pub release: ZooKeeperRelease,
    /// Java's maximum heap size, for example `256m`.
    pub heap: String,
    /// `jute.maxbuffer` in bytes; the server's own default is 1 048 575.
    pub max_buffer: Option<u32>,
    /// Whether writes are synced to disk. Without that they survive a kill of the process, but not a crash of the
    /// machine.
    pub force_sync: bool,
    /// `tickTime`. Session timeouts are limited to between 2 and 20 ticks.
    pub tick: Duration,
    /// If set, the server also listens with TLS, on a port of its own.
    pub tls: Option<ServerTls>,
    /// The users for SASL DIGEST-MD5. Clients may still connect without authentication, unless `extra` forbids it.
    pub sasl: Vec<ZkCredentials>,
    /// Additional lines of `zoo.cfg`.
    pub extra: Vec<String>,
    /// The folder for data and logs, instead of a temporary one.
    pub folder: Option<PathBuf>,
    /// Whether to start quickly but run at half speed, with Java's first compiler only. For measurements, use `false`
    /// and a larger heap.
    pub quick_start: bool,
}

impl Default for ServerOptions {
    fn default() -> Self {
        Self {
            release: ZooKeeperRelease::default(),
            heap: "256m".to_owned(),
            max_buffer: None,
            force_sync: false,
            tick: Duration::from_millis(500),
            tls: None,
            sasl: Vec::new(),
            extra: Vec::new(),
            folder: None,
            quick_start: true,
        }
    }
}

/// The ports of one server.
#[derive(Debug, Clone, Copy)]
struct ServerPorts {
    client: u16,
    secure: u16,
    peer: u16,
    election: u16,
}

/// The folder of a server's files.
enum ServerFolder {
    Temporary(TempDir),
    Given(PathBuf),
}

impl ServerFolder {
    fn path(&self) -> &Path {
        match self {
            Self::Temporary(folder) => folder.path(),
            Self::Given(folder) => folder,
        }
    }
}

/// A real ZooKeeper server. Dropping it kills the process and deletes a temporary folder.
pub struct ZkServer {
    /// Dropped before the folder is removed.
    process: Option<ChildProcess>,
    options: ServerOptions,
    ports: ServerPorts,
    folder: ServerFolder,
    /// The ports of all members, if this is an ensemble.
    members: Vec<ServerPorts>,
    /// The server's id in an ensemble, from 1.
    id: usize,
}

/// Finds the program once per process, because it may have to be downloaded.
fn program(release: ZooKeeperRelease) -> Result<&'static ZooKeeperProgram, ServerError> {
    static PROGRAMS: [OnceLock<Result<ZooKeeperProgram, ServerError>>; ZooKeeperRelease::ALL.len()] =
        [const { OnceLock::new() }; _];
    let found =
        PROGRAMS[release as usize].get_or_init(|| find_zookeeper(release, &|message| tracing::warn!("{message}")));
    found.as_ref().map_err(ServerError::new)
}

/// Finds the program without blocking the runtime.
async fn find_program(release: ZooKeeperRelease) -> Result<(), ServerError> {
    let found = tokio::task::spawn_blocking(move || program(release).map(drop)).await;
    found.unwrap_or_else(|_| Err(ServerError("the search for a ZooKeeper ended early".to_owned())))
}

/// Four ports that are free now.
fn free_ports() -> io::Result<ServerPorts> {
    Ok(ServerPorts { client: free_port()?, secure: free_port()?, peer: free_port()?, election: free_port()? })
}

impl ZkServer {
    /// Starts a standalone server and waits until it serves.
    ///
    /// # Errors
    /// There is no ZooKeeper to start, or it didn't serve requests within three minutes; the message
    /// contains the end of its log.
    pub async fn start(options: ServerOptions) -> Result<Self, ServerError> {
        find_program(options.release).await?;
        for _ in 1..PORT_ATTEMPTS_MAX {
            let mut server = Self::new(options.clone())?;
            match server.run().await {
                Err(_) if server.lost_a_port() => {}
                result => return result.map(|()| server),
            }
        }
        let mut server = Self::new(options)?;
        server.run().await.map(|()| server)
    }

    fn new(options: ServerOptions) -> Result<Self, ServerError> {
        let folder = match &options.folder {
            Some(folder) => ServerFolder::Given(folder.clone()),
            None => ServerFolder::Temporary(
                TempDir::with_prefix("zookeeper-").map_err(|error| ServerError::io("no temporary folder", &error))?,
            ),
        };
        let ports = free_ports().map_err(|error| ServerError::io("no free port", &error))?;
        Ok(Self { process: None, options, ports, folder, members: Vec::new(), id: 0 })
    }

    /// `127.0.0.1:PORT`, which is a valid connect string.
    pub fn address(&self) -> String {
        self.socket_address().to_string()
    }

    /// The client port's address.
    pub fn socket_address(&self) -> SocketAddr {
        (Ipv4Addr::LOCALHOST, self.ports.client).into()
    }

    /// `localhost:PORT` of the TLS listener, which only exists if the options enable it.
    pub fn secure_address(&self) -> String {
        format!("localhost:{}", self.ports.secure)
    }

    /// The folder with `zoo.cfg`, the data and the log.
    pub fn folder(&self) -> &Path {
        self.folder.path()
    }

    /// The id of the Java process while it runs.
    pub fn pid(&self) -> Option<u32> {
        self.process.as_ref().map(ChildProcess::pid)
    }

    /// Kills the server (SIGKILL) and waits until the process has ended.
    pub fn kill(&mut self) {
        self.process = None;
    }

    /// Restarts the server with the same data and ports, and waits until it serves requests. If it still runs, it is
    /// killed first.
    ///
    /// # Errors
    /// As for [`ZkServer::start`].
    pub async fn restart(&mut self) -> Result<(), ServerError> {
        self.kill();
        self.run().await
    }

    /// Starts the process without waiting for anything.
    fn launch(&mut self) -> Result<(), ServerError> {
        let program = program(self.options.release)?;
        let folder = self.folder.path().to_path_buf();
        self.write_files(&folder).map_err(|error| ServerError::io(&folder.display().to_string(), &error))?;
        let log = fs::File::create(self.log_file())
            .and_then(|log| Ok((log.try_clone()?, log)))
            .map_err(|error| ServerError::io(&self.log_file().display().to_string(), &error))?;
        let arguments = self.arguments(program, &folder);
        let process = ChildProcess::spawn(&program.java, &arguments, |command| {
            command.current_dir(&folder).stdin(Stdio::null()).stdout(log.0).stderr(log.1);
        });
        let process = process.map_err(|error| ServerError::io("ZooKeeper can't be started", &error))?;
        self.process = Some(process);
        Ok(())
    }

    async fn run(&mut self) -> Result<(), ServerError> {
        self.launch()?;
        self.wait_until_serving().await
    }

    /// Waits until the server reports that it serves requests; "imok" would come before there is a quorum.
    async fn wait_until_serving(&self) -> Result<(), ServerError> {
        let deadline = Instant::now() + START_TIMEOUT;
        loop {
            if self.read_mode().await.is_some() {
                return Ok(());
            }
            if let Some(status) = self.process.as_ref().and_then(ChildProcess::poll_exit_status) {
                return Err(ServerError(format!("ZooKeeper ended at once ({status}):\n{}", self.log_tail())));
            }
            if Instant::now() >= deadline {
                let seconds = START_TIMEOUT.as_secs();
                return Err(ServerError(format!("ZooKeeper didn't serve within {seconds} s:\n{}", self.log_tail())));
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// `standalone`, `leader` or `follower`; `None` while it doesn't serve requests.
    pub async fn read_mode(&self) -> Option<String> {
        let answer = self.send_four_letter_word("srvr").await.ok()?;
        let mode = answer.lines().find_map(|line| line.strip_prefix("Mode: "))?;
        Some(mode.trim().to_owned())
    }

    /// Pauses the process (SIGSTOP): connections stay open, but nothing is answered.
    ///
    /// # Errors
    /// The process doesn't run.
    pub fn pause(&self) -> io::Result<()> {
        self.signal("STOP")
    }

    /// Resumes a paused process (SIGCONT).
    ///
    /// # Errors
    /// The process doesn't run.
    pub fn unpause(&self) -> io::Result<()> {
        self.signal("CONT")
    }

    fn signal(&self, name: &str) -> io::Result<()> {
        match &self.process {
            Some(process) => process.signal(name),
            None => Err(io::Error::new(io::ErrorKind::NotFound, "the server doesn't run")),
        }
    }

    /// The answer to one of ZooKeeper's four-letter commands, for example `mntr`.
    ///
    /// # Errors
    /// There is no connection, or no complete answer within 2 s.
    pub async fn send_four_letter_word(&self, command: &str) -> io::Result<String> {
        let ask = async {
            let mut stream = TcpStream::connect(self.socket_address()).await?;
            stream.write_all(command.as_bytes()).await?;
            let mut answer = String::new();
            stream.take(FOUR_LETTER_ANSWER_MAX).read_to_string(&mut answer).await?;
            Ok(answer)
        };
        timeout(Duration::from_secs(2), ask).await.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
    }

    fn log_file(&self) -> PathBuf {
        self.folder.path().join("zookeeper.log")
    }

    fn log(&self) -> String {
        fs::read(self.log_file()).map(|log| String::from_utf8_lossy(&log).into_owned()).unwrap_or_default()
    }

    /// The end of the log of the current or last run.
    pub fn log_tail(&self) -> String {
        let log = self.log();
        let lines: Vec<_> = log.lines().collect();
        lines[lines.len().saturating_sub(LOG_TAIL_LINES)..].join("\n")
    }

    fn lost_a_port(&self) -> bool {
        self.log().contains("Address already in use")
    }

    fn arguments(&self, program: &ZooKeeperProgram, folder: &Path) -> Vec<String> {
        let mut arguments = vec![
            format!("-Xmx{}", self.options.heap),
            format!("-Dzookeeper.forceSync={}", if self.options.force_sync { "yes" } else { "no" }),
        ];
        if self.options.quick_start {
            arguments.extend(JAVA_QUICK_START.map(str::to_owned));
        }
        if !self.members.is_empty() {
            // Notifications that are lost during an election are repeated after a pause that doubles up to this limit,
            // which is a minute by default.
            arguments.push("-Dzookeeper.fastleader.maxNotificationInterval=500".to_owned());
        }
        if let Some(max_buffer) = self.options.max_buffer {
            arguments.push(format!("-Djute.maxbuffer={max_buffer}"));
        }
        if !self.options.sasl.is_empty() {
            let jaas = folder.join("jaas.conf");
            arguments.push(format!("-Djava.security.auth.login.config={}", jaas.display()));
        }
        let config = folder.join("zoo.cfg").display().to_string();
        arguments.extend(["-cp".to_owned(), program.class_path.clone(), MAIN_CLASS.to_owned(), config]);
        arguments
    }

    fn write_files(&self, folder: &Path) -> io::Result<()> {
        let data = folder.join("data");
        fs::create_dir_all(&data)?;
        fs::write(folder.join("zoo.cfg"), self.zoo_cfg(&data))?;
        if self.id > 0 {
            fs::write(data.join("myid"), self.id.to_string())?;
        }
        if !self.options.sasl.is_empty() {
            fs::write(folder.join("jaas.conf"), self.jaas())?;
        }
        Ok(())
    }

    fn zoo_cfg(&self, data: &Path) -> String {
        let mut lines = vec![
            format!("tickTime={}", self.options.tick.as_millis()),
            format!("dataDir={}", data.display()),
            "admin.enableServer=false".to_owned(),
            "maxClientCnxns=0".to_owned(),
            "4lw.commands.whitelist=srvr,ruok,mntr,cons,dump,wchp,isro".to_owned(),
        ];
        if self.members.is_empty() {
            lines.push(format!("clientPort={}", self.ports.client));
            lines.push("clientPortAddress=127.0.0.1".to_owned());
        } else {
            // A new leader may give up for a reason that a retry resolves (ZOOKEEPER-4685, seen with 3.8.0 on a busy
            // machine): short limits make it retry sooner.
            lines.extend(["initLimit=8", "syncLimit=8", "standaloneEnabled=false"].map(str::to_owned));
            for (i, member) in self.members.iter().enumerate() {
                let ServerPorts { client, peer, election, .. } = member;
                lines.push(format!("server.{}=127.0.0.1:{peer}:{election};127.0.0.1:{client}", i + 1));
            }
        }
        if let Some(tls) = &self.options.tls {
            lines.push(format!("secureClientPort={}", self.ports.secure));
            lines.push("secureClientPortAddress=127.0.0.1".to_owned());
            lines.push("serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory".to_owned());
            for (store, file) in [("keyStore", &tls.keystore), ("trustStore", &tls.truststore)] {
                lines.push(format!("ssl.{store}.location={}", file.display()));
                lines.push(format!("ssl.{store}.type=PEM"));
            }
            lines.push(format!("ssl.clientAuth={}", if tls.client_auth { "need" } else { "none" }));
        }
        if !self.options.sasl.is_empty() {
            lines.push("authProvider.sasl=org.apache.zookeeper.server.auth.SASLAuthenticationProvider".to_owned());
        }
        lines.extend(self.options.extra.iter().cloned());
        lines.push(String::new());
        lines.join("\n")
    }

    /// The users, in the file format of Java's login modules.
    fn jaas(&self) -> String {
        let quoted = |text: &str| text.replace('\\', "\\\\").replace('"', "\\\"");
        let users = self
            .options
            .sasl
            .iter()
            .map(|user| format!("    user_{}=\"{}\"", user.user, quoted(user.password.expose())));
        let users = users.collect::<Vec<_>>().join("\n");
        format!("Server {{\n  org.apache.zookeeper.server.auth.DigestLoginModule required\n{users};\n}};\n")
    }
}

/// Several real servers that form an ensemble. Dropping it kills all of them.
pub struct ZkEnsemble {
    servers: Vec<ZkServer>,
}

impl ZkEnsemble {
    /// Starts `count` servers and waits until all of them serve.
    ///
    /// # Errors
    /// As for [`ZkServer::start`].
    pub async fn start(count: usize, options: ServerOptions) -> Result<Self, ServerError> {
        find_program(options.release).await?;
        for _ in 1..PORT_ATTEMPTS_MAX {
            let mut ensemble = Self::new(count, &options)?;
            match ensemble.run().await {
                Err(_) if ensemble.servers.iter().any(ZkServer::lost_a_port) => {}
                result => return result.map(|()| ensemble),
            }
        }
        let mut ensemble = Self::new(count, &options)?;
        ensemble.run().await.map(|()| ensemble)
    }

    fn new(count: usize, options: &ServerOptions) -> Result<Self, ServerError> {
        let own_folder = |i: usize| ServerOptions {
            folder: options.folder.as_ref().map(|folder| folder.join(format!("server-{i}"))),
            ..options.clone()
        };
        let mut servers = (1..=count).map(|i| ZkServer::new(own_folder(i))).collect::<Result<Vec<_>, _>>()?;
        let members: Vec<_> = servers.iter().map(|server| server.ports).collect();
        for (i, server) in servers.iter_mut().enumerate() {
            server.members.clone_from(&members);
            server.id = i + 1;
        }
        Ok(Self { servers })
    }

    async fn run(&mut self) -> Result<(), ServerError> {
        for server in &mut self.servers {
            server.launch()?;
        }
        for server in &self.servers {
            server.wait_until_serving().await?;
        }
        Ok(())
    }

    /// The addresses of all servers, which are a valid connect string.
    pub fn address(&self) -> String {
        self.servers.iter().map(ZkServer::address).collect::<Vec<_>>().join(",")
    }

    /// The servers, in the order of their ids.
    pub fn servers(&self) -> &[ZkServer] {
        &self.servers
    }

    /// The servers, in order to kill, pause and restart them.
    pub fn servers_mut(&mut self) -> &mut [ZkServer] {
        &mut self.servers
    }

    /// The index of the leader, if there is one.
    pub async fn find_leader(&self) -> Option<usize> {
        for (i, server) in self.servers.iter().enumerate() {
            if server.read_mode().await.as_deref() == Some("leader") {
                return Some(i);
            }
        }
        None
    }

    /// Restarts a server and waits until it serves requests, which needs a majority.
    ///
    /// # Errors
    /// The same as for [`ZkServer::start`], and if there is no server `index`.
    pub async fn restart(&mut self, index: usize) -> Result<(), ServerError> {
        match self.servers.get_mut(index) {
            Some(server) => server.restart().await,
            None => Err(ServerError(format!("the ensemble has no server {index}"))),
        }
    }
}
