//! A server under load, in its own process, and its costs.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::Context;

/// How long a server may take to start.
const START_WITHIN: Duration = Duration::from_secs(60);

/// The servers that can be tested.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Kind {
    /// The daemon, with a disk.
    Daemon,
    /// The daemon, in memory only.
    DaemonInMemory,
    /// The daemon, with clients of y-websocket.
    DaemonYWebsocket,
    /// The daemon, with clients of Hocuspocus.
    DaemonHocuspocus,
    /// The daemon, with clients of automerge-repo.
    DaemonAutomergeRepo,
    /// A relay that sends one message per edit.
    WsBroadcast,
    /// A relay that packs edits into messages.
    WsFramed,
    /// Redis publish/subscribe, without storage.
    Redis,
    /// The y-websocket server.
    YWebsocket,
    /// Hocuspocus, with a file for each document.
    Hocuspocus,
    /// The Node server of automerge-repo, with its file store.
    AutomergeRepo,
    /// The same protocol in Rust, with its file store.
    Samod,
}

/// The protocol that a server's clients use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    /// The daemon's protocol.
    Native,
    /// Plain edits, for a relay.
    Raw,
    /// Redis commands.
    Redis,
    /// Messages of y-protocols, each prefixed with the document's name if a connection has several.
    Yjs { named: bool },
    /// Automerge sync messages within those of automerge-repo.
    Automerge,
}

impl Kind {
    /// The name in the report.
    pub fn name(self) -> &'static str {
        match self {
            Kind::Daemon => "sync-daemon (durable)",
            Kind::DaemonInMemory => "sync-daemon (memory)",
            Kind::DaemonYWebsocket => "sync-daemon, by y-websocket (durable)",
            Kind::DaemonHocuspocus => "sync-daemon, by Hocuspocus (durable)",
            Kind::DaemonAutomergeRepo => "sync-daemon, by automerge-repo (durable)",
            Kind::WsBroadcast => "ws-broadcast (limit)",
            Kind::WsFramed => "ws-framed (limit)",
            Kind::Redis => "Redis pub/sub (limit)",
            Kind::YWebsocket => "y-websocket (memory)",
            Kind::Hocuspocus => "Hocuspocus (debounced)",
            Kind::AutomergeRepo => "automerge-repo (debounced)",
            Kind::Samod => "samod (no fsync)",
        }
    }

    pub fn protocol(self) -> Protocol {
        match self {
            Kind::Daemon | Kind::DaemonInMemory => Protocol::Native,
            Kind::WsBroadcast | Kind::WsFramed => Protocol::Raw,
            Kind::Redis => Protocol::Redis,
            Kind::YWebsocket | Kind::DaemonYWebsocket => Protocol::Yjs { named: false },
            Kind::Hocuspocus | Kind::DaemonHocuspocus => Protocol::Yjs { named: true },
            Kind::AutomergeRepo | Kind::Samod | Kind::DaemonAutomergeRepo => Protocol::Automerge,
        }
    }

    /// The path for connections to a room, if the server has rooms.
    pub fn path(self, room: &str) -> String {
        match self {
            Kind::DaemonYWebsocket => format!("yjs/{room}"),
            Kind::DaemonHocuspocus => "hocuspocus".to_owned(),
            Kind::DaemonAutomergeRepo => "automerge-repo".to_owned(),
            _ => room.to_owned(),
        }
    }

    /// Whether it is the daemon.
    fn is_daemon(self) -> bool {
        matches!(
            self,
            Kind::Daemon
                | Kind::DaemonInMemory
                | Kind::DaemonYWebsocket
                | Kind::DaemonHocuspocus
                | Kind::DaemonAutomergeRepo
        )
    }

    /// The server's script in `peers/`, if it has one.
    fn script(self) -> Option<&'static str> {
        match self {
            Kind::YWebsocket => Some("y-websocket.mjs"),
            Kind::Hocuspocus => Some("hocuspocus.mjs"),
            Kind::AutomergeRepo => Some("automerge-repo.mjs"),
            _ => None,
        }
    }

    /// Whether a connection can have several documents.
    pub fn has_names(self) -> bool {
        self.protocol() != Protocol::Yjs { named: false }
    }

    /// Whether documents are written to disk at some point.
    pub fn keeps(self) -> bool {
        match self {
            Kind::Hocuspocus | Kind::AutomergeRepo | Kind::Samod => true,
            _ => self.is_daemon() && self != Kind::DaemonInMemory,
        }
    }

    /// How many documents can have an edit per second here: y-websocket needs two connections for each, and automerge-repo and
    /// samod cannot keep up with a thousand.
    pub fn most_docs(self) -> u64 {
        match self {
            Kind::YWebsocket | Kind::DaemonYWebsocket | Kind::AutomergeRepo | Kind::Samod => 1_000,
            _ => u64::MAX,
        }
    }

    /// How many clients can open a document each at once: samod's work grows faster than the square of their number, and
    /// automerge-repo's server took minutes for 2,000 on a busy machine.
    pub fn most_clients(self) -> usize {
        match self {
            Kind::Samod => 50,
            Kind::AutomergeRepo => 200,
            _ => usize::MAX,
        }
    }

    /// Whether it passes documents on to other servers of its kind.
    pub fn is_linked(self) -> bool {
        matches!(self, Kind::Daemon | Kind::DaemonAutomergeRepo | Kind::AutomergeRepo | Kind::Samod)
    }

    /// The divisor for the number of edits at full speed: automerge changes take long to prepare.
    pub fn flat_share(self) -> u64 {
        if self.protocol() == Protocol::Automerge { 20 } else { 1 }
    }

    /// How many edits may be on their way at full speed; each value gets a run, and the best one counts. A server that makes the
    /// writer wait when it is busy needs no limit.
    pub fn on_the_way(self) -> &'static [Option<usize>] {
        match self {
            Kind::Daemon | Kind::DaemonInMemory | Kind::WsFramed | Kind::Redis => &[None],
            _ => &[None, Some(100), Some(1_000)],
        }
    }

    /// Why the server cannot be run, and how to fix that.
    pub fn missing(self, programs: &Programs) -> Option<String> {
        let folder = programs.peers.display();
        match self.script() {
            Some(_) if !programs.peers.join("node_modules").is_dir() => Some(format!(
                "{} is skipped: install it with `(cd {folder} && npm install --omit=optional --ignore-scripts)`, which needs Node",
                self.name()
            )),
            None if self == Kind::Redis
                && Command::new("redis-server").arg("--version").output().is_err() =>
            {
                Some(format!("{} is skipped: redis-server is not installed", self.name()))
            }
            None if self.is_daemon() && !programs.daemon.is_file() => Some(format!(
                "{} is skipped: {} does not exist; build it with `cargo build --release -p sync-daemon` in the root of the repository",
                self.name(),
                programs.daemon.display()
            )),
            _ => None,
        }
    }
}

/// The paths of the servers.
#[derive(Clone, Debug)]
pub struct Programs {
    /// The path of the daemon.
    pub daemon: PathBuf,
    /// The folder with the scripts of other servers.
    pub peers: PathBuf,
    /// Additional environment variables for servers.
    pub variables: &'static [(&'static str, &'static str)],
}

/// A server process, killed when dropped.
#[derive(Debug)]
pub struct Server {
    pub kind: Kind,
    pub address: SocketAddr,
    child: Child,
}

impl Server {
    /// Starts a server, and waits until it accepts connections.
    pub async fn start(
        kind: Kind,
        programs: &Programs,
        dir: &Path,
        address: SocketAddr,
        peers: &[SocketAddr],
    ) -> anyhow::Result<Self> {
        let mut command = match (kind, kind.script()) {
            (_, Some(script)) => {
                let mut command = Command::new("node");
                command.arg(programs.peers.join(script)).arg("--data-dir").arg(dir);
                command
            }
            (daemon, _) if daemon.is_daemon() => {
                let mut command = Command::new(&programs.daemon);
                command.arg("run").env("SYNC_LOG", "error");
                if daemon.keeps() {
                    command.arg("--data-dir").arg(dir);
                } else {
                    command.arg("--in-memory");
                }
                command
            }
            (Kind::Samod, _) => {
                let mut command = Command::new(std::env::current_exe()?);
                command.arg("samod").arg("--data-dir").arg(dir);
                command
            }
            (Kind::Redis, _) => {
                let mut command = Command::new("redis-server");
                command.args(["--bind", &address.ip().to_string(), "--port", &address.port().to_string()]);
                // Its clients use many loopback addresses.
                command
                    .args(["--protected-mode", "no", "--save", "", "--appendonly", "no", "--dir"])
                    .arg(dir);
                command
            }
            (relay, _) => {
                let mut command = Command::new(std::env::current_exe()?);
                command.arg("relay");
                if relay == Kind::WsFramed {
                    command.arg("--framed");
                }
                command
            }
        };
        if kind != Kind::Redis {
            command.args(["--listen", &address.to_string()]);
        }
        for peer in peers {
            command.arg("--peer").arg(format!("ws://{peer}"));
        }
        command.envs(programs.variables.iter().copied());
        Server::spawn(kind, command, address).await
    }

    /// Runs a command that listens on `address`, and waits until it accepts connections.
    pub async fn spawn(kind: Kind, mut command: Command, address: SocketAddr) -> anyhow::Result<Self> {
        command.stdin(Stdio::null()).stdout(Stdio::null());
        let child = command.spawn().with_context(|| format!("cannot start {kind:?}"))?;
        let mut server = Server { kind, address, child };
        let started = Instant::now();
        while tokio::net::TcpStream::connect(address).await.is_err() {
            anyhow::ensure!(started.elapsed() < START_WITHIN, "{kind:?} did not start");
            anyhow::ensure!(server.child.try_wait()?.is_none(), "{kind:?} ended");
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        Ok(server)
    }

    fn proc(&self, file: &str) -> anyhow::Result<String> {
        Ok(std::fs::read_to_string(PathBuf::from(format!("/proc/{}/{file}", self.child.id())))?)
    }

    /// The processor time it has used so far, in seconds.
    pub fn cpu(&self) -> anyhow::Result<f64> {
        cpu_of(&self.child.id().to_string())
    }

    /// A value in KiB from `/proc/PID/status`.
    fn memory(&self, name: &str) -> anyhow::Result<u64> {
        let status = self.proc("status")?;
        let line = status.lines().find_map(|line| line.strip_prefix(name)).context("no such line")?;
        Ok(line.trim_start_matches(':').split_whitespace().next().context("no number")?.parse()?)
    }

    /// The peak memory, in KiB.
    pub fn peak_kib(&self) -> u64 {
        self.memory("VmHWM").or_else(|_| self.rss_kib()).unwrap_or(0)
    }

    /// The current memory, in KiB.
    pub fn rss_kib(&self) -> anyhow::Result<u64> {
        self.memory("VmRSS")
    }

    /// The current memory without the pages of the program's code, in KiB.
    pub fn anonymous_kib(&self) -> anyhow::Result<u64> {
        self.memory("RssAnon")
    }

    /// Kills it without warning, and waits until it is gone.
    pub fn kill(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// The processor time of all threads of a process, in seconds. This is exact, while `stat` counts ticks of 10 ms.
fn cpu_of(process: &str) -> anyhow::Result<f64> {
    let mut ms = 0.0;
    for thread in std::fs::read_dir(PathBuf::from(format!("/proc/{process}/task")))? {
        // A thread may end meanwhile.
        let Ok(sched) = std::fs::read_to_string(thread?.path().join("sched")) else { continue };
        let line = sched.lines().find(|line| line.starts_with("se.sum_exec_runtime"));
        let number = line.and_then(|line| line.rsplit(':').next()).context("no time in sched")?;
        ms += number.trim().parse::<f64>()?;
    }
    Ok(ms / 1e3)
}

/// The processor time of this program, which includes all clients.
pub fn own_cpu() -> anyhow::Result<f64> {
    cpu_of("self")
}

impl Drop for Server {
    fn drop(&mut self) {
        self.kill();
    }
}
