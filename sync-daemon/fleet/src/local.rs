//! Throwaway PostgreSQL and Redis servers on loopback, started from the programs that are installed.

mod postgres;
mod redis;

use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use sync_daemon_store::platform::private;

pub use postgres::Postgres;
pub use redis::Redis;

/// How long a server has to start.
const START_WITHIN: Duration = Duration::from_secs(60);

/// Says which servers are not installed and how to install them, if any is missing.
pub fn missing() -> Option<String> {
    let missing = [("PostgreSQL", postgres::programs().is_none()), ("Redis", redis::program().is_none())];
    let names =
        Vec::from_iter(missing.into_iter().filter(|(_, is_missing)| *is_missing).map(|(name, _)| name));
    (!names.is_empty()).then(|| {
        format!(
            "cannot find {} on PATH; run `apt install postgresql redis-server` on Debian or Ubuntu, or \
             `brew install postgresql@17 redis` on macOS",
            names.join(" or ")
        )
    })
}

fn on_path(program: &str) -> Option<PathBuf> {
    let file = format!("{program}{}", std::env::consts::EXE_SUFFIX);
    std::env::split_paths(&std::env::var_os("PATH")?).map(|dir| dir.join(&file)).find(|path| path.is_file())
}

/// Runs a program to its end, and returns what it has printed.
fn output(command: &mut Command) -> anyhow::Result<String> {
    let program = Path::new(command.get_program()).display().to_string();
    let output = command.stdin(Stdio::null()).output().with_context(|| format!("cannot run {program}"))?;
    ensure!(
        output.status.success(),
        "{program} has failed: {}",
        String::from_utf8_lossy(&output.stderr).trim()
    );
    Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

/// Starts a server that writes to `log`, and waits until `is_ready` accepts its process id.
fn spawn(command: &mut Command, log: &Path, is_ready: &dyn Fn(u32) -> bool) -> anyhow::Result<Child> {
    let file = private::append(log)?;
    let mut child = command.stdin(Stdio::null()).stdout(file.try_clone()?).stderr(file).spawn()?;
    let started = Instant::now();
    while !is_ready(child.id()) {
        if child.try_wait()?.is_some() || started.elapsed() > START_WITHIN {
            let _ = child.kill().and_then(|()| child.wait());
            let program = Path::new(command.get_program()).display();
            bail!("{program} did not start:\n{}", std::fs::read_to_string(log).unwrap_or_default());
        }
        std::thread::sleep(Duration::from_millis(10));
    }
    Ok(child)
}
