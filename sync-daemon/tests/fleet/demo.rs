//! `demo --fleet`.
#![cfg(target_os = "linux")]

use std::path::Path;
use std::process::Stdio;

use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::Command;

use crate::servers::has_servers;
use crate::support::{program, within};

/// A demo whose temporary files are all in `dir`.
fn demo(dir: &TempDir, script: &str) -> Command {
    // As root, the demo runs PostgreSQL as another user.
    std::fs::set_permissions(dir, std::os::unix::fs::PermissionsExt::from_mode(0o755)).unwrap();
    program(&["demo", "--fleet", "--plain", "--script", script])
        .env("TMPDIR", dir.path())
        .in_dir(dir)
        .async_command()
}

/// Checks that the directory is empty, and that no process runs in it or did so before its files were removed.
fn assert_nothing_is_left(dir: &Path) {
    assert_eq!(std::fs::read_dir(dir).unwrap().count(), 0);
    for process in std::fs::read_dir("/proc").unwrap().flatten() {
        let working_dir = std::fs::read_link(process.path().join("cwd")).unwrap_or_default();
        assert!(!working_dir.starts_with(dir), "{process:?} still runs");
    }
}

#[tokio::test]
async fn the_demo_converges_and_leaves_nothing_behind() {
    let dir = TempDir::new().unwrap();
    let refused = demo(&dir, "").env("PATH", "").output().await.unwrap();
    let said = String::from_utf8_lossy(&refused.stderr);
    assert!(refused.status.code() == Some(1) && said.contains("Redis on PATH; run `apt install"), "{said}");
    if !has_servers() {
        return;
    }

    let script =
        "write n1 20; kill n2; write n2 20; kill bus; write n3 20; restart n2; restart bus; write n1 20";
    let output = within("the demo", demo(&dir, script).output()).await.unwrap();
    assert!(output.status.success() && output.stdout.ends_with(b"CONVERGED 3/3\n"), "{output:?}");
    assert_nothing_is_left(dir.path());

    // Only the demo gets this signal, so it has to stop the servers and daemons itself.
    let mut child = demo(&dir, "wait 60s").stderr(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(child.stderr.take().unwrap()).lines();
    while !within("the start", lines.next_line()).await.unwrap().unwrap().contains("waiting") {}
    Command::new("kill").args(["-s", "INT", &child.id().unwrap().to_string()]).status().await.unwrap();
    assert_eq!(within("the end", child.wait()).await.unwrap().code(), Some(1));
    assert_nothing_is_left(dir.path());
}
