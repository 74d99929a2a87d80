//! A local cluster for `demo` and `soak`. Each daemon is a child process that runs this same executable, and
//! each link goes through a proxy that can inject network faults.

mod line;
mod proxy;
#[cfg_attr(not(feature = "fleet"), path = "cluster/without_servers.rs")]
mod servers;
pub(crate) mod topology;

use std::ffi::OsString;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use crdt::sync::Traffic;
use crdt::{ReplicaId, VersionVector};
use sync_daemon::internal::{free_address, http};
use sync_daemon::{Status, VersionToken};
use sync_daemon_store::platform::private;
use tokio::process::{Child, Command};

pub(crate) use line::Line;
pub(crate) use proxy::LinkCondition;
use proxy::Proxy;
pub(crate) use servers::Servers;

const START_TIMEOUT: Duration = Duration::from_secs(60);
/// How long dropping a cluster waits for its killed daemons to exit.
const EXIT_TIMEOUT: Duration = Duration::from_secs(2);
/// The name of a daemon's log file, in its directory.
const LOG: &str = "log";
/// The words with which a daemon logs a refused delta.
const REFUSAL: &str = "cannot sync a document";
/// The file extension of the directory that has a backup of a daemon's store.
const BACKUP: &str = "backup";

/// One of the [`Servers`] of a fleet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Server {
    Database,
    Bus,
}

impl Server {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Server::Database => "database",
            Server::Bus => "bus",
        }
    }
}

/// A daemon in a process of its own.
#[derive(Debug)]
pub(crate) struct Member {
    pub(crate) name: String,
    pub(crate) address: SocketAddr,
    dir: PathBuf,
    peers: Vec<String>,
    /// The offset of its clock, in the notation of `faketime`.
    clock: Option<&'static str>,
    child: Option<Child>,
    /// Traffic of its earlier processes, as last reported before they ended.
    past_traffic: Traffic,
    /// The same for the deltas of other daemons that it has refused.
    past_refusals: u64,
}

impl Member {
    /// Fails if the daemon has ended without being killed since the last call.
    pub(crate) fn check_running(&mut self) -> anyhow::Result<()> {
        if let Some(child) = &mut self.child
            && let Some(status) = child.try_wait()?
        {
            self.child = None;
            bail!("{} ended by itself with {status}: {}", self.name, self.log_tail());
        }
        Ok(())
    }

    /// The last lines of its log.
    fn log_tail(&self) -> String {
        let log = std::fs::read_to_string(self.dir.join(LOG)).unwrap_or_default();
        let lines: Vec<&str> = log.lines().collect();
        lines.get(lines.len().saturating_sub(5)..).unwrap_or_default().join(" | ")
    }
}

/// A link between two daemons.
#[derive(Debug)]
pub(crate) struct Edge {
    pub(crate) a: usize,
    pub(crate) b: usize,
    proxy: Proxy,
}

impl Edge {
    pub(crate) fn is_up(&self) -> bool {
        self.proxy.condition() != LinkCondition::Cut
    }

    pub(crate) fn set(&self, condition: LinkCondition) {
        self.proxy.set(condition);
    }
}

/// All daemons and links. Dropping it ends the daemons.
#[derive(Debug)]
pub(crate) struct Cluster {
    pub(crate) members: Vec<Member>,
    pub(crate) edges: Vec<Edge>,
    /// The servers of a fleet. Without them, each daemon has a data directory.
    pub(crate) servers: Option<Servers>,
    options: &'static [&'static str],
    /// The path of the library that fakes a daemon's clock.
    faketime: Option<String>,
}

impl Cluster {
    /// Starts daemons with `options`. Their clocks are off by `clocks`, in turn, which needs `faketime`.
    pub(crate) async fn start(
        n: usize,
        edges: &[(usize, usize)],
        line: Option<Line>,
        servers: Option<Servers>,
        dir: &Path,
        options: &'static [&'static str],
        clocks: &[&'static str],
    ) -> anyhow::Result<Cluster> {
        let addresses: Vec<SocketAddr> = (0..n).map(|_| free_address()).collect::<Result<_, _>>()?;
        let faketime = if clocks.is_empty() { None } else { Some(faketime().await?) };
        let mut cluster = Cluster { members: Vec::new(), edges: Vec::new(), servers, options, faketime };
        for (i, address) in addresses.iter().enumerate() {
            let name = format!("n{}", i + 1);
            let dir = dir.join(&name);
            // Its documents would not be the ones that this run expects.
            ensure!(
                !dir.exists(),
                "{} already exists from an earlier run; remove it or choose another --keep directory",
                dir.display()
            );
            cluster.members.push(Member {
                name,
                address: *address,
                dir,
                peers: Vec::new(),
                clock: clocks.iter().cycle().nth(i).copied(),
                child: None,
                past_traffic: Traffic::default(),
                past_refusals: 0,
            });
        }
        for &(a, b) in edges {
            let proxy =
                Proxy::start(addresses[b], line).await.context("cannot start the proxy for a link")?;
            cluster.members[a].peers.push(format!("ws://{}", proxy.address()));
            cluster.edges.push(Edge { a, b, proxy });
        }
        for i in 0..n {
            cluster.spawn(i)?;
        }
        for i in 0..n {
            cluster.wait_ready(i).await?;
        }
        Ok(cluster)
    }

    fn spawn(&mut self, i: usize) -> anyhow::Result<()> {
        let member = &mut self.members[i];
        private::create_directory(&member.dir)?;
        let log = private::append(&member.dir.join(LOG))?;
        let mut command = daemon(&[], &member.name, member.address)?;
        match &self.servers {
            Some(servers) => command.args(servers.flags()),
            None => command.arg("--data-dir").arg(&member.dir),
        };
        if let (Some(offset), Some(library)) = (member.clock, &self.faketime) {
            // Fake only the time of day: a wrong clock does not change how long a second is.
            command.envs([
                ("FAKETIME", offset),
                ("FAKETIME_DONT_FAKE_MONOTONIC", "1"),
                ("LD_PRELOAD", library),
                // Accept all timestamps, as peers without a limit do.
                ("SYNC_MAX_DRIFT_S", "18446744073709551615"),
            ]);
        }
        command.args(self.options);
        for peer in &member.peers {
            command.args(["--peer", peer]);
        }
        command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log).kill_on_drop(true);
        member.child = Some(command.spawn().context("cannot start a daemon")?);
        Ok(())
    }

    async fn wait_ready(&mut self, i: usize) -> anyhow::Result<()> {
        let started = Instant::now();
        loop {
            let member = &mut self.members[i];
            let host = member.address.to_string();
            if http::get(&host, "/readyz", Duration::from_secs(2))
                .await
                .is_ok_and(|(status, _)| status.is_success())
            {
                return Ok(());
            }
            let ended = member.child.as_mut().and_then(|child| child.try_wait().ok().flatten());
            if ended.is_some() || started.elapsed() > START_TIMEOUT {
                bail!("{} did not start: {}", member.name, member.log_tail());
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    pub(crate) fn is_alive(&self, i: usize) -> bool {
        self.members.get(i).is_some_and(|member| member.child.is_some())
    }

    pub(crate) fn set_link(&self, a: usize, b: usize, up: bool) -> anyhow::Result<()> {
        let edge = self.edges.iter().find(|e| (e.a, e.b) == (a, b) || (e.a, e.b) == (b, a));
        let edge = edge.with_context(|| format!("there is no link between n{} and n{}", a + 1, b + 1))?;
        edge.set(if up { LinkCondition::Healthy } else { LinkCondition::Cut });
        Ok(())
    }

    pub(crate) fn heal_all(&self) {
        for edge in &self.edges {
            edge.set(LinkCondition::Healthy);
        }
    }

    /// Fails if a daemon has ended without being killed. It can then be restarted.
    pub(crate) fn check_running(&mut self) -> anyhow::Result<()> {
        self.members.iter_mut().try_for_each(Member::check_running)
    }

    /// Kills a daemon without warning (SIGKILL, or `TerminateProcess` on Windows).
    pub(crate) async fn kill(&mut self, i: usize) -> anyhow::Result<()> {
        self.members[i].check_running()?;
        if let Ok(status) = self.status(i).await {
            self.members[i].past_traffic += status.daemon_traffic;
            self.members[i].past_refusals += status.refused_deltas;
        }
        match self.members[i].child.take() {
            Some(mut child) => Ok(child.kill().await?),
            None => bail!("n{} is not running", i + 1),
        }
    }

    /// Backs up the store of a daemon that is not running, unless there is a backup already.
    pub(crate) fn back_up(&self, i: usize) -> std::io::Result<()> {
        let dir = &self.members[i].dir;
        let backup = dir.with_extension(BACKUP);
        if backup.exists() { Ok(()) } else { copy_store(dir, &backup) }
    }

    /// Kills a daemon and restarts it from its backup. `false` if there is none.
    pub(crate) async fn restore(&mut self, i: usize) -> anyhow::Result<bool> {
        let dir = self.members[i].dir.clone();
        let backup = dir.with_extension(BACKUP);
        if !backup.exists() {
            return Ok(false);
        }
        self.kill(i).await?;
        copy_store(&backup, &dir)?;
        self.restart(i).await?;
        Ok(true)
    }

    /// Pauses a process, or resumes it. Its sockets stay open while it is paused. Unix only.
    pub(crate) async fn pause(&self, i: usize, paused: bool) -> anyhow::Result<()> {
        let Some(pid) = self.pid(i) else { bail!("n{} is not running", i + 1) };
        let signal = if paused { "-STOP" } else { "-CONT" };
        let done = Command::new("kill").args([signal, &pid.to_string()]).status().await?;
        ensure!(done.success(), "cannot send {signal} to n{}", i + 1);
        Ok(())
    }

    pub(crate) fn pid(&self, i: usize) -> Option<u32> {
        self.members.get(i)?.child.as_ref()?.id()
    }

    pub(crate) async fn restart(&mut self, i: usize) -> anyhow::Result<()> {
        if self.is_alive(i) {
            bail!("n{} is already running", i + 1);
        }
        self.spawn(i)?;
        self.wait_ready(i).await
    }

    pub(crate) async fn status(&self, i: usize) -> anyhow::Result<Status> {
        let host = self.members[i].address.to_string();
        let (_, body) = http::get(&host, "/v1/status", Duration::from_secs(10)).await?;
        Ok(serde_json::from_str(&body)?)
    }

    /// Waits until the members of a mesh have saved each other's addresses.
    pub(crate) async fn wait_joined(&self) -> anyhow::Result<()> {
        let started = Instant::now();
        let knows_all = |member: &Member| {
            let saved = std::fs::read_to_string(member.dir.join("mesh.json")).unwrap_or_default();
            self.members.iter().all(|other| saved.contains(&other.address.to_string()))
        };
        while !self.members.iter().all(knows_all) {
            ensure!(started.elapsed() < START_TIMEOUT, "the daemons did not find each other");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        Ok(())
    }

    /// The links that the members of a mesh have chosen. They pass through no proxy.
    pub(crate) async fn learned_links(&self) -> anyhow::Result<Vec<(usize, usize)>> {
        let mut learned = Vec::new();
        for from in 0..self.members.len() {
            let links = if self.is_alive(from) { self.status(from).await?.links } else { Vec::new() };
            for link in links.iter().filter(|link| link.dialed && link.url.is_none()) {
                let to = self.members.iter().position(|member| member.name == link.name);
                learned.extend(to.map(|to| (from, to)));
            }
        }
        Ok(learned)
    }

    /// Traffic between daemons in both directions, over all their processes.
    pub(crate) async fn traffic(&self) -> anyhow::Result<Traffic> {
        let mut all = Traffic::default();
        for i in 0..self.members.len() {
            all += self.members[i].past_traffic;
            if self.is_alive(i) {
                all += self.status(i).await?.daemon_traffic;
            }
        }
        Ok(all)
    }

    /// Describes each daemon that has refused a delta of another, in any of its processes. All of them are honest, so that
    /// is a fault even if the edits have arrived by another path.
    pub(crate) async fn refusals(&self) -> anyhow::Result<Vec<String>> {
        let mut found = Vec::new();
        for (i, member) in self.members.iter().enumerate() {
            let mut count = member.past_refusals;
            if self.is_alive(i) {
                count += self.status(i).await?.refused_deltas;
            }
            if count > 0 {
                let log = std::fs::read_to_string(member.dir.join(LOG)).unwrap_or_default();
                let logged =
                    log.lines().rfind(|line| line.contains(REFUSAL)).unwrap_or("its log has no cause");
                found.push(format!(
                    "{} has refused deltas of other daemons ({count} in all): {logged}",
                    member.name
                ));
            }
        }
        Ok(found)
    }

    /// The last errors in the daemons' logs, to help find out why something went wrong.
    pub(crate) fn recent_errors(&self) -> Vec<String> {
        let of = |member: &Member| {
            let log = std::fs::read_to_string(member.dir.join(LOG)).unwrap_or_default();
            let errors = log.lines().rev().filter(|line| line.contains(" ERROR ")).take(5);
            errors.map(|line| format!("{}: {line}", member.name)).collect::<Vec<_>>()
        };
        self.members.iter().flat_map(of).collect()
    }

    /// Whether a daemon reports that it has all these events of a document.
    pub(crate) async fn covers(&self, i: usize, doc: &str, version: &VersionVector) -> anyhow::Result<bool> {
        let host = self.members[i].address.to_string();
        let entries: Vec<(ReplicaId, u64)> = version.iter().collect();
        // A token has an entry for each author, and requests have a maximum length.
        for some in entries.chunks(100) {
            let token = VersionToken::from(some.iter().copied().collect::<VersionVector>());
            let path = format!("/v1/doc/{}?covers={token}&wait=1", http::encode_percent(doc));
            if !http::get(&host, &path, Duration::from_secs(60)).await?.0.is_success() {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// A document as JSON, read from a daemon.
    pub(crate) async fn document(&self, i: usize, doc: &str) -> anyhow::Result<serde_json::Value> {
        let host = self.members[i].address.to_string();
        let path = format!("/v1/doc/{}", http::encode_percent(doc));
        let (status, body) = http::get(&host, &path, Duration::from_secs(60)).await?;
        if !status.is_success() {
            bail!("n{} has no {doc}", i + 1);
        }
        Ok(serde_json::from_str(&body)?)
    }

    pub(crate) async fn delete(&self, i: usize, doc: &str) -> anyhow::Result<()> {
        let host = self.members[i].address.to_string();
        let path = format!("/v1/doc/{}", http::encode_percent(doc));
        http::ask(&Default::default(), &host, hyper::Method::DELETE, &path, Duration::from_secs(60)).await?;
        Ok(())
    }
}

impl Drop for Cluster {
    /// Waits for the daemons to exit, because Windows cannot remove their directories while files are open.
    fn drop(&mut self) {
        let mut children: Vec<Child> =
            self.members.iter_mut().filter_map(|member| member.child.take()).collect();
        for child in &mut children {
            let _ = child.start_kill();
        }
        let deadline = Instant::now() + EXIT_TIMEOUT;
        for child in &mut children {
            while matches!(child.try_wait(), Ok(None)) && Instant::now() < deadline {
                std::thread::sleep(Duration::from_millis(5));
            }
        }
    }
}

/// Builds the command that starts a daemon, under `wrapper` (such as `strace`) unless that is empty. The
/// daemon inherits `SYNC_LOG` from the environment, but no other setting.
pub(crate) fn daemon(wrapper: &[OsString], name: &str, address: SocketAddr) -> std::io::Result<Command> {
    let exe = std::env::current_exe()?.into_os_string();
    let mut argv = wrapper.iter().cloned().chain([exe]);
    let mut command = Command::new(argv.next().unwrap_or_default());
    command.args(argv).args(["run", "--name", name, "--listen", &address.to_string()]);
    for (name, _) in std::env::vars_os() {
        if name.as_encoded_bytes().starts_with(b"SYNC_") && name != "SYNC_LOG" {
            command.env_remove(name);
        }
    }
    Ok(command)
}

/// Replaces the files of one store by those of another. The daemon's log file stays.
pub(crate) fn copy_store(from: &Path, to: &Path) -> std::io::Result<()> {
    private::create_directory(to)?;
    let files = |dir: &Path| -> std::io::Result<Vec<PathBuf>> {
        let all = std::fs::read_dir(dir)?.map(|entry| entry.map(|entry| entry.path()));
        all.filter(|path| !path.as_ref().is_ok_and(|path| path.ends_with(LOG))).collect()
    };
    files(to)?.into_iter().try_for_each(std::fs::remove_file)?;
    for file in files(from)? {
        std::fs::copy(&file, to.join(file.file_name().unwrap_or_default()))?;
    }
    Ok(())
}

/// Finds the faketime library. The `faketime` program itself would run between us and the daemon, and receive
/// our signals.
async fn faketime() -> anyhow::Result<String> {
    ensure!(cfg!(target_os = "linux"), "--clocks is only supported on Linux");
    let output = Command::new("faketime").args(["-f", "+0s", "printenv", "LD_PRELOAD"]).output().await;
    let output = output.context("cannot run faketime, which --clocks requires")?;
    let library = String::from_utf8_lossy(&output.stdout).trim().to_owned();
    ensure!(!library.is_empty(), "faketime did not report the path of its library");
    Ok(library)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A second run in the same directory reported edits of the first run as lost.
    #[tokio::test]
    async fn a_directory_of_an_earlier_run_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::create_dir(dir.path().join("n2")).unwrap();
        let refused = Cluster::start(2, &[], None, None, dir.path(), &[], &[]).await.unwrap_err();
        assert!(refused.to_string().contains("earlier run"), "{refused}");
    }

    /// A daemon that had crashed was restarted, and the soak test did not notice.
    #[cfg(unix)]
    #[tokio::test]
    async fn a_daemon_that_ended_by_itself_is_no_daemon_to_kill() {
        let mut child = Command::new("true").spawn().unwrap();
        child.wait().await.unwrap();
        let member = Member {
            name: "n1".to_owned(),
            address: free_address().unwrap(),
            dir: PathBuf::new(),
            peers: Vec::new(),
            clock: None,
            child: Some(child),
            past_traffic: Traffic::default(),
            past_refusals: 0,
        };
        let mut cluster =
            Cluster { members: vec![member], edges: Vec::new(), servers: None, options: &[], faketime: None };
        let seen = cluster.kill(0).await.unwrap_err();
        assert!(seen.to_string().contains("ended by itself"), "{seen}");
        assert!(
            !cluster.is_alive(0) && cluster.check_running().is_ok(),
            "it is reported once, and can be restarted"
        );
    }
}
