//! [`Redis`]: a Redis or Valkey server that stores nothing.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::PathBuf;
use std::process::{Child, Command};

use anyhow::Context;
use tempfile::TempDir;

use super::{missing, on_path, spawn};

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
    pub fn new() -> anyhow::Result<Self> {
        Redis::with(&[])
    }

    /// Starts a server with further command-line options.
    pub fn with(options: &[&str]) -> anyhow::Result<Self> {
        let dir = tempfile::Builder::new().prefix("sync-redis-").tempdir()?;
        let options = options.iter().map(ToString::to_string).collect();
        let mut redis = Redis { dir, port: crate::free_address()?.port(), options, server: None };
        redis.start()?;
        Ok(redis)
    }

    pub fn port(&self) -> u16 {
        self.port
    }

    pub fn url(&self) -> String {
        format!("redis://127.0.0.1:{}", self.port)
    }

    /// Starts the server unless it runs.
    pub fn start(&mut self) -> anyhow::Result<()> {
        if self.server.is_none() {
            let mut command = Command::new(program().with_context(|| missing().unwrap_or_default())?);
            command.current_dir(self.dir.path()).args(["--bind", "127.0.0.1", "--save", "", "--port"]);
            command.arg(self.port.to_string()).args(&self.options);
            self.server =
                Some(spawn(&mut command, &self.dir.path().join("log"), &|| self.command("PING").is_ok())?);
        }
        Ok(())
    }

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
        write!(stream, "{line}\r\nQUIT\r\n")?;
        stream.read_to_string(&mut reply)?;
        Ok(reply.strip_suffix("+OK\r\n").unwrap_or(&reply).trim_end().to_owned())
    }
}

impl Drop for Redis {
    fn drop(&mut self) {
        let _ = self.crash();
    }
}
