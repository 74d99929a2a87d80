//! [`Postgres`]: a PostgreSQL server in a temporary folder.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};

use super::{missing, on_path, output, spawn};
use anyhow::Context;
use sync_daemon_store::platform::private;
use tempfile::TempDir;

/// PostgreSQL refuses to run as root, which then uses this account: `nobody`.
#[cfg(unix)]
const UNPRIVILEGED: u32 = 65_534;

/// The index of the line in `postmaster.pid` that says whether the server accepts connections.
const STATUS_LINE: usize = 7;

/// The folder with `initdb` and the other programs. Debian keeps them off PATH.
pub(super) fn programs() -> Option<PathBuf> {
    let on_path = on_path("initdb").and_then(|initdb| Some(initdb.canonicalize().ok()?.parent()?.to_owned()));
    on_path.or_else(|| {
        let versions = std::fs::read_dir("/usr/lib/postgresql").ok()?.flatten();
        versions.map(|version| version.path().join("bin")).filter(|bin| bin.join("initdb").is_file()).max()
    })
}

/// Dropping it stops the server and removes its files. Its methods block.
#[derive(Debug)]
pub struct Postgres {
    programs: PathBuf,
    dir: TempDir,
    port: u16,
    server: Option<Child>,
}

impl Postgres {
    /// Creates and starts a server that lets the user `sync` in without a password.
    pub fn new() -> anyhow::Result<Self> {
        let mut postgres = Postgres::initialized(&[])?;
        postgres.start()?;
        Ok(postgres)
    }

    /// Like [`Self::new`], but copies the files that the first call has left in `cache`, which is quicker than
    /// `initdb`. Such servers have small buffers, and the same system identifier, as if they had been restored from one backup.
    pub fn from_template(cache: &Path) -> anyhow::Result<Self> {
        if cfg!(not(unix)) {
            return Postgres::new();
        }
        let copy = |from: &Path, to: &Path| output(Command::new("cp").arg("-a").args([from, to]));
        let mut postgres = Postgres::empty()?;
        let template =
            cache.join(output(postgres.command("initdb")?.arg("--version"))?.replace(['/', ' '], "-"));
        if !template.exists() {
            let unfinished = private::temporary_directory_in(cache, "unfinished-")?;
            // A short test writes little, and would spend its time copying and clearing the default sizes.
            let small = Postgres::initialized(&["--wal-segsize=1"])?;
            small.configure("shared_buffers = 16MB")?;
            copy(&small.data_dir(), &unfinished.path().join("data"))?;
            // This fails if another caller was quicker.
            let _ = std::fs::rename(unfinished.path().join("data"), &template);
        }
        copy(&template, &postgres.data_dir())?;
        postgres.start()?;
        Ok(postgres)
    }

    fn initialized(more_options: &[&str]) -> anyhow::Result<Self> {
        let postgres = Postgres::empty()?;
        let options = ["--username=sync", "--auth=trust", "--encoding=UTF8", "--no-locale", "--no-sync"];
        output(postgres.command("initdb")?.args(options).args(more_options))?;
        postgres.configure("listen_addresses = '127.0.0.1'\nunix_socket_directories = ''")?;
        Ok(postgres)
    }

    /// Starts a standby of this server, and makes commits here wait for it.
    pub fn synchronous_standby(&self) -> anyhow::Result<Self> {
        let mut standby = Postgres::empty()?;
        let options =
            ["--write-recovery-conf", "--checkpoint=fast", "--no-sync", "--dbname", &self.url(), "--pgdata"];
        output(standby.command("pg_basebackup")?.args(options).arg(standby.data_dir()))?;
        // This server may itself have waited for a standby.
        standby.override_settings("synchronous_standby_names = ''")?;
        standby.start()?;
        self.sql("ALTER SYSTEM SET synchronous_standby_names = '*'")?;
        self.sql("SELECT pg_reload_conf()")?;
        for _ in 0..1200 {
            if self.sql("SELECT count(*) FROM pg_stat_replication WHERE sync_state = 'sync'")? != "0" {
                return Ok(standby);
            }
            std::thread::sleep(std::time::Duration::from_millis(50));
        }
        anyhow::bail!("the standby has not become synchronous")
    }

    fn empty() -> anyhow::Result<Self> {
        let programs = programs().with_context(|| missing().unwrap_or_default())?;
        let dir = private::temporary_directory("sync-postgres-")?;
        #[cfg(unix)]
        if std::os::unix::fs::MetadataExt::uid(&dir.path().metadata()?) == 0 {
            std::os::unix::fs::chown(dir.path(), Some(UNPRIVILEGED), Some(UNPRIVILEGED))?;
        }
        Ok(Postgres {
            programs,
            dir,
            port: sync_daemon_store::platform::free_address()?.port(),
            server: None,
        })
    }

    /// The folder of the server's files, which belongs to the user that runs it.
    pub fn data_dir(&self) -> PathBuf {
        self.dir.path().join("data")
    }

    /// The TCP port on `127.0.0.1`.
    pub fn port(&self) -> u16 {
        self.port
    }

    /// The URL of the database `postgres` for the user `sync`, without a password.
    pub fn url(&self) -> String {
        format!("postgres://sync@127.0.0.1:{}/postgres", self.port)
    }

    /// Adds lines to the server's configuration. They apply from its next start.
    pub fn configure(&self, lines: &str) -> anyhow::Result<()> {
        append(&self.data_dir().join("postgresql.conf"), lines)
    }

    /// Overrides what `ALTER SYSTEM` has set.
    fn override_settings(&self, lines: &str) -> anyhow::Result<()> {
        append(&self.data_dir().join("postgresql.auto.conf"), lines)
    }

    /// Starts the server unless it runs.
    pub fn start(&mut self) -> anyhow::Result<()> {
        if self.server.is_none() {
            let is_ready = |pid| self.is_ready(pid);
            let mut command = self.command("postgres")?;
            self.server = Some(spawn(
                command.args(["-p", &self.port.to_string()]),
                &self.dir.path().join("log"),
                &is_ready,
            )?);
        }
        Ok(())
    }

    /// Whether the server with this process id accepts connections. `pg_ctl` reads the same file, and running
    /// `pg_isready` again and again would take more time than the start itself.
    fn is_ready(&self, pid: u32) -> bool {
        let file = std::fs::read_to_string(self.data_dir().join("postmaster.pid")).unwrap_or_default();
        // A server that was killed leaves its file behind.
        let is_ours = file.lines().next() == Some(&pid.to_string());
        let status = file.lines().nth(STATUS_LINE).map(str::trim);
        is_ours && status == Some("ready")
    }

    /// Ends the server as a crash would.
    pub fn crash(&mut self) -> anyhow::Result<()> {
        if let Some(mut server) = self.server.take() {
            // This fails if Ctrl-C has stopped the server already.
            if output(self.command("pg_ctl")?.args(["stop", "--mode=immediate", "--no-wait"])).is_err() {
                let _ = server.kill();
            }
            server.wait()?;
        }
        Ok(())
    }

    /// Makes a standby the primary.
    pub fn promote(&self) -> anyhow::Result<()> {
        output(self.command("pg_ctl")?.arg("promote")).map(drop)
    }

    /// Runs SQL with `psql`, and returns the rows as lines.
    pub fn sql(&self, statements: &str) -> anyhow::Result<String> {
        // A client can run as any user, which spares the caller a slow fork.
        output(Command::new(self.programs.join("psql")).args(["-XAtq", "-d", &self.url(), "-c", statements]))
    }

    /// A command for one of PostgreSQL's programs, run by the owner of the files.
    pub fn command(&self, program: &str) -> anyhow::Result<Command> {
        let mut command = Command::new(self.programs.join(program));
        command.current_dir(self.dir.path()).env("PGDATA", self.data_dir());
        #[cfg(unix)]
        {
            use std::os::unix::fs::MetadataExt;
            use std::os::unix::process::CommandExt;
            if self.dir.path().metadata()?.uid() == UNPRIVILEGED {
                command.uid(UNPRIVILEGED).gid(UNPRIVILEGED);
            }
        }
        Ok(command)
    }
}

fn append(file: &Path, lines: &str) -> anyhow::Result<()> {
    Ok(writeln!(std::fs::File::options().append(true).open(file)?, "{lines}")?)
}

impl Drop for Postgres {
    fn drop(&mut self) {
        let _ = self.crash();
    }
}
