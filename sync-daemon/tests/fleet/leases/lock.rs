//! `sync-daemon lock`.

use std::net::SocketAddr;
use std::process::Stdio;

use futures_util::future::join_all;
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, BufReader};
use tokio::process::Child;

use super::{fence, lease};
use crate::support::{Process, Server, free_address, program, signal, within};

/// A command whose child ignores SIGTERM and keeps the standard output open.
const STUBBORN: &str = "(trap '' TERM; echo started; exec sleep 100) & wait";

fn spawn(to: SocketAddr, flags: &[&str], command: &[&str]) -> Child {
    let lock = program(&["lock", "jobs/a"]).to(to).args(flags).args(&["--"]).args(command);
    lock.async_command().stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap()
}

/// The exit code, and both outputs. They end only when the command and all its children have.
async fn finish(lock: Child) -> (Option<i32>, String) {
    let output = within("the end of the command", lock.wait_with_output()).await.unwrap();
    (output.status.code(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
}

/// Runs a script, and waits until it prints `started`.
async fn start(to: SocketAddr, ttl: &str, script: &str) -> Child {
    let (mut lock, mut line) = (spawn(to, &["--ttl", ttl], &["sh", "-c", script]), [0; 8]);
    within("the start", lock.stdout.as_mut().unwrap().read_exact(&mut line)).await.unwrap();
    assert_eq!(&line, b"started\n");
    lock
}

#[tokio::test(flavor = "multi_thread")]
async fn commands_run_one_at_a_time_with_growing_fencing_numbers() {
    let (daemon, dir) = (Server::start().await, TempDir::new().unwrap());
    let log = dir.path().join("a log; $HOME");
    let script = r#"echo "$SYNC_LEASE $SYNC_FENCE" >> "$1"; sleep 0.1; echo done >> "$1"; exit 7"#;
    let command = ["sh", "-c", script, "sh", log.to_str().unwrap()];
    for (code, output) in
        join_all((0..3).map(|_| finish(spawn(daemon.address, &["--holder", "same"], &command)))).await
    {
        assert_eq!(code, Some(7), "{output}");
    }
    assert_eq!(std::fs::read_to_string(log).unwrap(), "jobs/a 1\ndone\njobs/a 2\ndone\njobs/a 3\ndone\n");
    assert_eq!(lease(daemon.address, "GET jobs/a").await.status, 404);
}

#[tokio::test(flavor = "multi_thread")]
async fn failures_have_exit_codes_of_their_own() {
    let daemon = Server::start().await;
    assert_eq!(finish(spawn(daemon.address, &[], &["no-such-program"])).await.0, Some(127));
    assert_eq!(finish(spawn(daemon.address, &[], &["/"])).await.0, Some(126));
    assert_eq!(finish(spawn(daemon.address, &[], &["sh", "-c", "kill -9 $$"])).await.0, Some(137));
    assert_eq!(finish(spawn(free_address(), &[], &["true"])).await.0, Some(125));

    let held = fence(&lease(daemon.address, "POST jobs/a?holder=ada&ttl=600").await);
    for flags in [&["--no-wait"][..], &["--wait", "0.1"]] {
        let (code, output) = finish(spawn(daemon.address, flags, &["echo", "has run"])).await;
        assert!(
            code == Some(124) && output.contains("ada") && !output.contains("has run"),
            "{code:?} {output}"
        );
    }
    let mut waiting = spawn(daemon.address, &[], &["echo", "has run"]);
    let notice = BufReader::new(waiting.stderr.take().unwrap()).lines().next_line().await.unwrap();
    assert_eq!(notice.unwrap(), "waiting for the lease jobs/a, which ada holds");
    lease(daemon.address, &format!("DELETE jobs/a?fence={held}")).await;
    assert_eq!(finish(waiting).await, (Some(0), "has run\n".to_owned()));
}

#[tokio::test(flavor = "multi_thread")]
async fn signals_reach_the_command_and_it_does_not_outlive_a_killed_lock() {
    let daemon = Server::start().await;
    let lock =
        start(daemon.address, "30", "trap 'exit 9' TERM; echo started; while :; do sleep 0.1; done").await;

    assert!(signal(lock.id().unwrap(), "TERM"));
    assert_eq!(finish(lock).await.0, Some(9));
    assert_eq!(lease(daemon.address, "GET jobs/a").await.status, 404);

    // The pause lets `lock` start its watchdog.
    let lock = start(daemon.address, "30", &format!("sleep 0.5; {STUBBORN}")).await;
    assert!(signal(lock.id().unwrap(), "KILL"));
    assert_eq!(finish(lock).await.0, None);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_command_and_its_children_are_stopped_if_renewals_fail() {
    let dir = TempDir::new().unwrap();
    let daemon = Process::run(&["--data-dir", dir.path().to_str().unwrap()]).await;
    let lock = start(daemon.address, "3", &format!("trap 'echo stopping; exit' TERM; {STUBBORN}")).await;
    daemon.signal("STOP");
    let (code, output) = finish(lock).await;
    assert_eq!(code, Some(123), "{output}");
    assert!(output.starts_with("stopping\n") && output.contains("lost the lease jobs/a"), "{output}");
}
