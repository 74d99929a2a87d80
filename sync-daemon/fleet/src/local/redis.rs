//! [`Redis`]: a Redis or Valkey server that stores nothing, alone, as a node of a cluster or as a sentinel.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::PathBuf;
use std::process::{Child, Command};
use std::time::{Duration, Instant};

use super::{START_WITHIN, missing, on_path, spawn};
use anyhow::{Context, ensure};
use sync_daemon_store::platform::private;
use tempfile::TempDir;

const SLOTS: usize = 16_384;
const CONFIG_FILE: &str = "redis.conf";

pub(super) fn program() -> Option<PathBuf> {
    on_path("redis-server").or_else(|| on_path("valkey-server"))
}

/// Dropping it stops the server. Its methods block.
#[derive(Debug)]
pub struct Redis {
    dir: TempDir,
    port: u16,
    options: Vec<String>,
    server: Option<Child>,
}

impl Redis {
    /// Starts a single server without extra arguments.
    pub fn new() -> anyhow::Result<Self> {
        Redis::with(&[])
    }

    /// Starts a server with further command-line options.
    pub fn with(options: &[&str]) -> anyhow::Result<Self> {
        let dir = private::temporary_directory("sync-redis-")?;
        // A sentinel keeps its state there.
        private::create(&dir.path().join(CONFIG_FILE))?;
        let options = options.iter().map(ToString::to_string).collect();
        let mut redis =
            Redis { dir, port: sync_daemon_store::platform::free_address()?.port(), options, server: None };
        redis.start()?;
        Ok(redis)
    }

    /// Starts a sentinel that watches this server under a name, and decides on failovers alone.
    pub fn sentinel(&self, name: &str) -> anyhow::Result<Self> {
        let sentinel = Redis::with(&["--sentinel"])?;
        sentinel.demand(&format!("SENTINEL MONITOR {name} 127.0.0.1 {} 1", self.port))?;
        Ok(sentinel)
    }

    /// Starts a cluster of primaries that share the slots evenly. A node keeps its slots when it is started again.
    pub fn cluster(shards: usize) -> anyhow::Result<Vec<Self>> {
        let mut nodes: Vec<Redis> = Vec::new();
        for shard in 0..shards {
            let node = Redis::cluster_node(&nodes)?;
            let (first, last) = (shard * SLOTS / shards, (shard + 1) * SLOTS / shards - 1);
            node.demand(&format!("CLUSTER ADDSLOTSRANGE {first} {last}"))?;
            nodes.push(node);
        }
        let started = Instant::now();
        for node in &nodes {
            while !node.command("CLUSTER INFO")?.contains("cluster_state:ok") {
                ensure!(started.elapsed() < START_WITHIN, "the cluster has not formed");
                std::thread::sleep(Duration::from_millis(50));
            }
        }
        Ok(nodes)
    }

    /// Starts a node without slots, and introduces it to the others.
    pub fn cluster_node(others: &[Redis]) -> anyhow::Result<Self> {
        // The default, 10,000 above the node's port, may be taken or out of range.
        let gossip_port = sync_daemon_store::platform::free_address()?.port().to_string();
        let options = ["--cluster-enabled", "yes", "--cluster-port", &gossip_port];
        let node = Redis::with(&[&options[..], &["--repl-diskless-sync-delay", "0"]].concat())?;
        // Nodes with equal epochs would first have to settle them.
        node.demand(&format!("CLUSTER SET-CONFIG-EPOCH {}", others.len() + 1))?;
        for other in others {
            other.demand(&format!("CLUSTER MEET 127.0.0.1 {} {gossip_port}", node.port))?;
        }
        Ok(node)
    }

    /// The process id, while the server runs.
    pub fn pid(&self) -> Option<u32> {
        self.server.as_ref().map(Child::id)
    }

    /// The TCP port on `127.0.0.1`.
    pub fn port(&self) -> u16 {
        self.port
    }

    /// The server's `redis://` URL, without credentials.
    pub fn url(&self) -> String {
        format!("redis://127.0.0.1:{}", self.port)
    }

    /// Starts the server unless it runs.
    pub fn start(&mut self) -> anyhow::Result<()> {
        if self.server.is_none() {
            let mut command = Command::new(program().with_context(|| missing().unwrap_or_default())?);
            command.current_dir(self.dir.path()).args([
                CONFIG_FILE,
                "--bind",
                "127.0.0.1",
                "--save",
                "",
                "--port",
            ]);
            command.arg(self.port.to_string()).args(&self.options);
            self.server =
                Some(spawn(&mut command, &self.dir.path().join("log"), &|_| self.command("PING").is_ok())?);
        }
        Ok(())
    }

    /// Kills the server and waits for it to exit. Does nothing if it is stopped.
    pub fn crash(&mut self) -> anyhow::Result<()> {
        if let Some(mut server) = self.server.take() {
            server.kill()?;
            server.wait()?;
        }
        Ok(())
    }

    /// Sends a command as a line of words, and returns the raw reply.
    pub fn command(&self, line: &str) -> anyhow::Result<String> {
        let (mut stream, mut reply) = (TcpStream::connect(("127.0.0.1", self.port))?, String::new());
        // A sentinel has no `QUIT`, but every server hangs up after it has answered a malformed command.
        write!(stream, "{line}\r\n*end\r\n")?;
        stream.read_to_string(&mut reply)?;
        Ok(reply.rsplit_once("-ERR Protocol error").map_or(&*reply, |(reply, _)| reply).trim_end().to_owned())
    }

    /// Sends a command that must succeed.
    pub fn demand(&self, line: &str) -> anyhow::Result<()> {
        let reply = self.command(line)?;
        ensure!(reply == "+OK", "Redis has answered {line} with {reply}");
        Ok(())
    }
}

impl Drop for Redis {
    fn drop(&mut self) {
        let _ = self.crash();
    }
}
