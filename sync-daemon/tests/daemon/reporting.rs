//! What the daemon and its commands report: the log, the verdict on a cluster, and output that is safe for a terminal.
#![cfg(target_os = "linux")] // for /dev/full and the flags of `script`

use std::fs::File;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::SocketAddr;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::process::{Command, Stdio};

use serde_json::{Value, json};
use sync_daemon::{Peer, PeerConfig};

use crate::support::{
    Finished, PROGRAM, Process, client, daemon, free_address, note, program, until_says, url,
};

/// One character of each kind that can control a terminal.
const CONTROLS: &str = "\x1b[2J\x07\r\x7f\u{9b}\u{202e}\u{2066}";
/// The protocol refuses the others in the name of a peer or document.
const NAME: &str = "invoice\u{202e}fdp.exe";

fn command(to: SocketAddr, args: &[&str]) -> Command {
    program(args).env("SYNC_TO", to.to_string()).command()
}

/// Returns the exit code, and standard output followed by standard error.
fn run(to: SocketAddr, args: &[&str]) -> (i32, String) {
    Finished::from(command(to, args).output().unwrap()).code_and_text()
}

fn full_disk() -> File {
    File::options().write(true).open("/dev/full").unwrap()
}

fn closed_pipe() -> OwnedFd {
    std::io::pipe().unwrap().1.into()
}

/// Starts a daemon that writes its banner and its log to `log`.
async fn start_logging_to(dir: &Path, log: OwnedFd, more: &[&str]) -> Process {
    let address = free_address();
    let mut run = command(address, &["run", "--listen", &address.to_string()]);
    run.arg("--data-dir").arg(dir.join("data")).args(more).env("SYNC_LOG", "info");
    let child = run.stdout(log.try_clone().unwrap()).stderr(log).spawn().unwrap();
    let mut process = Process::adopt(child, address);
    process.ready().await;
    process
}

/// Sends SIGTERM, and expects a clean exit.
async fn stop(mut process: Process) {
    process.signal("TERM");
    assert_eq!(process.exit_code().await, Some(0));
}

fn assert_safe(text: &str) {
    assert!(!text.contains(|c: char| CONTROLS.contains(c) && !c.is_ascii_graphic()), "{text:?}");
}

/// A failed write to the log killed the lane that logged, and a blocked one stalled it.
#[tokio::test]
async fn a_daemon_works_and_exits_without_its_log() {
    let (_unread, mut stalled) = UnixStream::pair().unwrap();
    stalled.set_nonblocking(true).unwrap();
    while stalled.write(&[b'\n'; 1024]).is_ok() {}
    stalled.set_nonblocking(false).unwrap();
    for log in [full_disk().into(), closed_pipe(), stalled.into()] {
        let dir = tempfile::tempdir().unwrap();
        let process = start_logging_to(dir.path(), log, &[]).await;
        for value in ["x=1", "x=2"] {
            let (code, said) = run(process.address, &["put", "notes/a", value]);
            assert_eq!(code, 0, "{said}");
        }
        stop(process).await;
    }
}

#[tokio::test]
async fn dropped_lines_are_reported_when_the_log_works_again() {
    let dir = tempfile::tempdir().unwrap();
    let fifo = dir.path().join("log");
    assert!(Command::new("mkfifo").arg(&fifo).status().unwrap().success());
    let first_reader = File::options().read(true).write(true).open(&fifo).unwrap();
    let writer = File::options().write(true).open(&fifo).unwrap();
    drop(first_reader);
    let process = start_logging_to(dir.path(), writer.into(), &[]).await;
    for value in ["x=1", "x=2", "x=3"] {
        assert_eq!(run(process.address, &["put", "notes/a", value]).0, 0);
    }
    let mut second_reader = File::open(&fifo).unwrap();
    stop(process).await;
    let mut log = String::new();
    second_reader.read_to_string(&mut log).unwrap();
    assert!(log.contains("log lines were dropped"), "{log}");
    assert!(log.contains("stopping"), "the last lines are flushed: {log}");
}

/// With two of three daemons down, the verdict was CONVERGED.
#[tokio::test]
async fn a_cluster_is_converged_only_when_it_is_complete() {
    let dirs = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let [a, b] = [(); 2].map(|()| free_address());
    let status = ["status", "--cluster"];
    let _first = Process::spawn(dirs[0].path(), a, &["--cluster-size", "2"]);
    until_says(a, &status, 3, "NOT CONVERGED: 1 of 2 daemons").await;
    let second = Process::spawn(dirs[1].path(), b, &["--peer", &a.to_string()]);
    until_says(a, &status, 0, "CONVERGED: 2 daemons").await;
    drop(second);
    until_says(a, &status, 3, "NOT CONVERGED: 1 of 2 daemons").await;
    let report: Value = serde_json::from_str(&run(a, &["status", "--cluster", "--json"]).1).unwrap();
    assert_eq!(report["converged"], false);
    assert_eq!(report["problems"], json!(["the cluster size is 2, but only 1 answered"]));
}

#[tokio::test]
async fn a_configured_peer_that_is_down_is_missing() {
    let dirs = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let [a, b] = [(); 2].map(|()| free_address());
    // Both daemons get the same list, so each also has itself as a peer.
    let peers = ["--peer", &a.to_string(), "--peer", &format!("ws://{b}/sync?access_token=secret")];
    let _first = Process::spawn(dirs[0].path(), a, &peers);
    let said = until_says(a, &["status", "--cluster"], 3, &format!("not connected to ws://{b}/sync: ")).await;
    assert!(!said.contains("secret"), "{said}");
    until_says(a, &["status"], 0, &format!("not connected to ws://{b}/sync: ")).await;
    let _second = Process::spawn(dirs[1].path(), b, &peers);
    until_says(a, &["status", "--cluster"], 0, "CONVERGED: 2 daemons").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_daemon_that_does_not_listen_is_asked_through_its_link() {
    let hub = Peer::start(daemon("hub", &[])).await.unwrap();
    let _hidden = Peer::start(PeerConfig { listen: None, ..daemon("hidden", &[url(&hub)]) }).await.unwrap();
    until_says(hub.local_addr().unwrap(), &["status", "--cluster"], 0, "CONVERGED: 2 daemons").await;
}

/// A full disk was reported like a closed pipe: with no message.
#[tokio::test]
async fn commands_report_a_failed_write_to_their_output() {
    let dir = tempfile::tempdir().unwrap();
    let process = Process::start(dir.path(), free_address(), &[]).await;
    let keys = dir.path().join("keys");
    assert_eq!(run(process.address, &["access-token", "--daemon", "--keys", keys.to_str().unwrap()]).0, 0);
    for args in [
        &["put", "a", "x=1"][..],
        &["edit", "a", "body", "--append", "text"],
        &["get", "a"],
        &["get", "a", "body"],
        &["rm", "a", "x"],
        &["docs"],
        &["status"],
        &["status", "--json"],
        &["status", "--cluster"],
        &["run", "--print-config", "--in-memory"],
        &["access-token", "--daemon", "--keys", keys.to_str().unwrap()],
        &["--help"],
        &["--version"],
    ] {
        let full = command(process.address, args).stdout(full_disk()).output().unwrap();
        let said = String::from_utf8(full.stderr).unwrap();
        assert_eq!(full.status.code(), Some(1), "{args:?}: {said}");
        assert!(said.contains("cannot write to standard output: No space left"), "{args:?}: {said}");
        assert_eq!(said.contains("saved in a"), ["put", "edit", "rm"].contains(&args[0]), "{said}");

        let closed = command(process.address, args).stdout(closed_pipe()).output().unwrap();
        assert_eq!((closed.status.code(), closed.stderr), (Some(141), vec![]), "{args:?}");
    }
    let unwritable_error = command(process.address, &["get", "none"]).stderr(full_disk()).status().unwrap();
    assert_eq!(unwritable_error.code(), Some(1));
}

/// `watch` printed the escape sequences in a key, and `status` and the log the controls in a peer's name.
#[tokio::test(flavor = "multi_thread")]
async fn text_from_users_cannot_control_the_terminal() {
    let dir = tempfile::tempdir().unwrap();
    let log = dir.path().join("log");
    let process = start_logging_to(dir.path(), File::create(&log).unwrap().into(), &["--name", NAME]).await;
    let to = process.address;
    let app =
        Peer::start(PeerConfig { name: NAME.to_owned(), ..client(&[format!("ws://{to}")]) }).await.unwrap();
    let key = format!("key{CONTROLS}");

    for flags in [&[][..], &["--json"]] {
        let mut watch = command(to, &["watch", "notes/a", "--count", "1"]);
        let mut watch = watch.args(flags).stdout(Stdio::piped()).spawn().unwrap();
        // The first writes may come before the watch has started.
        for n in 0.. {
            let (key, value) = (key.clone(), format!("{CONTROLS}{n}"));
            let written = app.transact(&note(), move |tx| tx.put(&key, value)).await.unwrap();
            app.wait_durable(&note(), &written.version).await.unwrap();
            if watch.try_wait().unwrap().is_some() {
                break;
            }
        }
        let line = String::from_utf8(watch.wait_with_output().unwrap().stdout).unwrap();
        assert_safe(&line);
        match flags {
            [] => assert!(line.starts_with(r"/key\u{1b}[2J"), "{line}"),
            _ => assert_eq!(serde_json::from_str::<Value>(&line).unwrap()["path"], format!("/{key}")),
        }
    }

    let doc = NAME;
    for args in [
        &["put", doc, &format!("{key}={CONTROLS}")][..],
        &["get", doc],
        &["get", doc, CONTROLS],
        &["docs"],
        &["docs", "--json"],
        &["status"],
        &["status", "--json"],
        &["status", "--cluster"],
        &["status", "--cluster", "--json"],
        &["status", "--timeout", CONTROLS],
    ] {
        let said = run(to, args).1;
        assert_safe(&said);
        assert!(said.contains("202e"), "{args:?}: {said}");
    }
    assert_eq!(serde_json::from_str::<Value>(&run(to, &["get", doc]).1).unwrap(), json!({ &key: CONTROLS }));

    // A single text is data for a pipe, and is escaped only for a terminal, which `script` provides.
    assert_eq!(run(to, &["get", doc, &key]).1, format!("{CONTROLS}\n"));
    let mut script = Command::new("script");
    script.args(["-qec", r#""$PROGRAM" get "$DOC" "$KEY""#, "/dev/null"]).env("SHELL", "/bin/sh");
    script.envs([("PROGRAM", PROGRAM), ("DOC", doc), ("KEY", &key), ("SYNC_TO", &to.to_string())]);
    let shown = String::from_utf8(script.output().unwrap().stdout).unwrap();
    assert_eq!(shown.trim_end(), r"\u{1b}[2J\u{7}\r\u{7f}\u{9b}\u{202e}\u{2066}");

    stop(process).await;
    let log = std::fs::read_to_string(log).unwrap();
    assert_safe(&log);
    assert!(log.contains(r"peer=invoice\u{202e}fdp.exe"), "{log}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_json_log_is_safe_and_keeps_its_values() {
    let dir = tempfile::tempdir().unwrap();
    let log = dir.path().join("log");
    let process =
        start_logging_to(dir.path(), File::create(&log).unwrap().into(), &["--log-format", "json"]).await;
    let config = PeerConfig { name: NAME.to_owned(), ..client(&[format!("ws://{}", process.address)]) };
    let _app = Peer::start(config).await.unwrap();
    until_says(process.address, &["status"], 0, "202e").await;
    stop(process).await;
    let log = std::fs::read_to_string(log).unwrap();
    assert_safe(&log);
    let mut events = log.lines().filter(|line| line.starts_with('{')).map(serde_json::from_str::<Value>);
    assert!(events.any(|event| event.unwrap()["fields"]["peer"] == NAME), "{log}");
}

#[test]
fn an_error_text_from_a_server_is_escaped() {
    let server = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let to = server.local_addr().unwrap();
    std::thread::spawn(move || {
        for stream in server.incoming() {
            let mut stream = stream.unwrap();
            BufReader::new(&stream).lines().find(|line| line.as_ref().unwrap().is_empty());
            let body = format!("no{CONTROLS}\nCONVERGED");
            write!(stream, "HTTP/1.1 403 Forbidden\r\ncontent-length: {}\r\n\r\n{body}", body.len()).unwrap();
        }
    });
    for args in [&["status"][..], &["docs"], &["get", "a"], &["delete", "a"], &["put", "a", "x=1"]] {
        let (code, said) = run(to, args);
        assert_safe(&said);
        assert_eq!((code, said.lines().count()), (1, 1), "{args:?}: {said}");
    }
}
