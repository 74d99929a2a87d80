//! Configuring a daemon, changing it while it runs, and stopping it.

mod peers;
#[cfg(unix)]
mod reloading;
mod settings;
#[cfg(unix)]
mod stopping;

use std::fs::File;
use std::net::SocketAddr;
use std::process::{Command, Stdio};

use serde_json::Value;
use sync_daemon::http;
use tempfile::TempDir;

use crate::common::{PATIENCE, Process, free_address, pause, within};

/// The program in a directory that is also its home, without the variables of the test's own environment.
fn program(dir: &TempDir) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_sync-daemon"));
    for (name, _) in std::env::vars().filter(|(name, _)| name.starts_with("SYNC_")) {
        command.env_remove(name);
    }
    command.current_dir(dir).env("HOME", dir.path()).env("USERPROFILE", dir.path()).stdin(Stdio::null());
    command
}

/// Returns the output of a command that succeeds, or else its exit code and its error message.
fn run(command: &mut Command) -> Result<String, (i32, String)> {
    let output = command.output().unwrap();
    let (out, err) = (String::from_utf8(output.stdout).unwrap(), String::from_utf8(output.stderr).unwrap());
    if output.status.success() { Ok(out + &err) } else { Err((output.status.code().unwrap(), err)) }
}

async fn until(what: &str, mut condition: impl AsyncFnMut() -> bool) {
    let poll = async {
        while !condition().await {
            pause().await;
        }
    };
    within(what, poll).await;
}

/// A daemon with a configuration file and a log file in its own directory.
struct Daemon {
    process: Option<Process>,
    address: SocketAddr,
    /// The token that commands show.
    token: String,
    dir: TempDir,
}

impl Daemon {
    fn new() -> Daemon {
        Daemon { process: None, address: free_address(), token: String::new(), dir: TempDir::new().unwrap() }
    }

    async fn start(config: &str) -> Daemon {
        let mut daemon = Daemon::new();
        daemon.configure(config);
        daemon.restart().await;
        daemon
    }

    fn write(&self, name: &str, content: impl AsRef<[u8]>) {
        std::fs::write(self.dir.path().join(name), content).unwrap();
    }

    fn configure(&self, config: &str) {
        self.write("sync.toml", format!("{config}\nlisten = '{}'\ndata-dir = 'data'\n", self.address));
    }

    /// Kills the daemon if it runs, and starts it without waiting.
    fn spawn(&mut self, variables: &[(&str, &str)]) -> &mut Process {
        self.process = None;
        let mut command = program(&self.dir);
        command.args(["run", "--config", "sync.toml"]).envs(variables.iter().copied());
        command.stdout(Stdio::null()).stderr(File::create(self.dir.path().join("log")).unwrap());
        self.process.insert(Process { child: command.spawn().unwrap(), address: self.address })
    }

    async fn restart(&mut self) {
        self.spawn(&[]).ready().await;
    }

    fn url(&self) -> String {
        format!("ws://{}", self.address)
    }

    fn command(&self, args: &[&str]) -> Result<String, (i32, String)> {
        run(program(&self.dir).args(args).env("SYNC_TO", self.url()).env("SYNC_ACCESS_TOKEN", &self.token))
    }

    async fn get(&self, path: &str) -> (u16, String) {
        let path = format!("{path}?access_token={}", self.token);
        let (status, body) = http::get(&self.url(), &path, PATIENCE).await.unwrap();
        (status.as_u16(), body)
    }

    async fn links(&self) -> usize {
        let status: Value = serde_json::from_str(&self.get("/v1/status").await.1).unwrap();
        status["links"].as_array().unwrap().len()
    }

    async fn until_links(&self, count: usize) {
        until("the change of links", async || self.links().await == count).await;
    }

    #[cfg(unix)]
    fn log(&self) -> String {
        std::fs::read_to_string(self.dir.path().join("log")).unwrap()
    }

    #[cfg(unix)]
    async fn until_logged(&self, text: &str, times: usize) {
        until(text, async || self.log().matches(text).count() >= times).await;
    }

    #[cfg(unix)]
    fn signal(&self, name: &str) {
        let id = self.process.as_ref().unwrap().child.id();
        assert!(Command::new("sh").args(["-c", &format!("kill -{name} {id}")]).status().unwrap().success());
    }

    #[cfg(unix)]
    async fn exit_code(&mut self) -> Option<i32> {
        let child = &mut self.process.as_mut().unwrap().child;
        until("the daemon's exit", async || child.try_wait().unwrap().is_some()).await;
        child.wait().unwrap().code()
    }
}
