//! The example apps as users run them: in separate processes, with a daemon that comes and goes, typing lines and reading the
//! output.

use std::io::{BufRead, BufReader, Write};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, Command, Stdio};
use std::sync::mpsc::{Receiver, channel};

use crdt::sync::Interest;
use sync_daemon::{Peer, PeerConfig};

use crate::support::{PATIENCE, Process, client, free_address, within};

/// The path of an example, which `cargo test` builds with the tests.
fn example(name: &str) -> PathBuf {
    let path = Path::new(env!("CARGO_BIN_EXE_sync-daemon")).with_file_name("examples").join(name);
    assert!(path.exists(), "build it first: cargo build -p sync-daemon --example {name}");
    path
}

/// An app with its input and output.
struct App {
    child: Child,
    typed: Option<ChildStdin>,
    read: Receiver<String>,
}

impl App {
    fn start(name: &str, directory: &str, within: &Path, daemon: SocketAddr) -> App {
        let mut child = Command::new(example(name))
            .arg(directory)
            .current_dir(within)
            .env("SYNC_TO", format!("ws://{daemon}"))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let (typed, lines) =
            (child.stdin.take().unwrap(), BufReader::new(child.stdout.take().unwrap()).lines());
        let (send, read) = channel();
        std::thread::spawn(move || lines.map_while(Result::ok).try_for_each(|line| send.send(line)));
        App { child, typed: Some(typed), read }
    }

    fn types(&mut self, line: &str) {
        writeln!(self.typed.as_mut().unwrap(), "{line}").unwrap();
    }

    /// Closes the input, which ends the app.
    fn ends(mut self) {
        drop(self.typed.take());
        assert!(self.child.wait().unwrap().success());
    }

    /// Reads until a line contains this, and returns that line.
    fn reads(&self, wanted: &str) -> String {
        self.reads_all(&[wanted])
    }

    /// Reads until each of these was in some line, in any order, and returns the last line.
    fn reads_all(&self, wanted: &[&str]) -> String {
        let (mut lines, mut wanted) = (Vec::new(), wanted.to_vec());
        while !wanted.is_empty() {
            let Ok(line) = self.read.recv_timeout(PATIENCE) else { panic!("no {wanted:?} in {lines:#?}") };
            wanted.retain(|wanted| !line.contains(wanted));
            lines.push(line);
        }
        lines.pop().unwrap()
    }
}

impl Drop for App {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

#[test]
fn a_chat_survives_airplane_mode_and_tells_who_has_what() {
    let (dir, address) = (tempfile::tempdir().unwrap(), free_address());
    let data = dir.path().join("server");
    let mut ada = App::start("chat", "ada", dir.path(), address);
    ada.reads("offline");
    ada.types("is anybody there?");
    ada.reads("ada: is anybody there?");
    ada.reads("1 message waits");
    let twice = Command::new(example("chat")).arg("ada").current_dir(dir.path()).output().unwrap();
    let said = String::from_utf8_lossy(&twice.stderr).into_owned();
    assert!(
        twice.status.code() == Some(1)
            && said.starts_with("error: ")
            && said.contains("another process is using"),
        "{said}"
    );
    drop(ada); // killed, with its edits on disk

    let daemon = Process::spawn(&data, address, &[]);
    let mut ada = App::start("chat", "ada", dir.path(), address);
    ada.reads("ada: is anybody there?");
    ada.reads("online");
    let mut bob = App::start("chat", "bob", dir.path(), address);
    // Apps report now and then whether they are online. If bob never reported "online", he would not report "offline" again
    // below.
    bob.reads_all(&["ada: is anybody there?", "online"]);
    ada.reads("bob is here");
    ada.types(r#"hello "bob" \o/"#);
    bob.reads(r#"ada: hello "bob" \o/"#); // quotes and backslashes were shown escaped
    ada.reads("✓ bob has it");

    drop(daemon);
    let offline = ada.reads("offline");
    bob.reads("offline");
    ada.types("written without");
    bob.types("me too");
    // If the daemon ended before it confirmed everything, this was already reported.
    if !offline.contains(" wait") {
        ada.reads(" wait");
    }
    let _daemon = Process::spawn(&data, address, &[]);
    ada.reads("bob: me too");
    bob.reads("ada: written without");
}

/// An app that had sent everything and was restarted offline told its user that its whole history was waiting.
#[tokio::test]
async fn a_chat_that_starts_offline_knows_what_was_sent() {
    let (dir, address) = (tempfile::tempdir().unwrap(), free_address());
    let daemon = Process::spawn(&dir.path().join("server"), address, &[]);
    let mut ada = App::start("chat", "ada", dir.path(), address);
    ada.types("hello");
    ada.reads("ada: hello");
    ada.ends();
    // Runs the same app as a peer, to see when the daemon has confirmed that everything is safe.
    let room: crdt::sync::DocId = "chat".parse().unwrap();
    let config =
        PeerConfig { data_dir: Some(dir.path().join("ada")), ..client(&[format!("ws://{address}")]) };
    let app = Peer::start(PeerConfig { interest: Interest::one(room.clone()), ..config }).await.unwrap();
    let version = app.version(&room).await.unwrap();
    assert!(!version.is_empty());
    within("durability", app.wait_durable(&room, &version)).await.unwrap();
    app.shutdown().await;
    drop(daemon);

    let mut ada = App::start("chat", "ada", dir.path(), address);
    assert_eq!(ada.reads("offline").trim(), "· offline");
    ada.types("and now?");
    assert_eq!(ada.reads("offline").trim(), "· offline, 1 message waits");
    ada.types("anybody?");
    assert_eq!(ada.reads("offline").trim(), "· offline, 2 messages wait");
    ada.ends();
    let ada = App::start("chat", "ada", dir.path(), address);
    assert_eq!(ada.reads("offline").trim(), "· offline, 2 messages wait");
}

#[tokio::test]
async fn offline_board_edits_on_two_devices_merge() {
    let (dir, address) = (tempfile::tempdir().unwrap(), free_address());
    let run = |args: &[&str]| {
        Command::new(example("todo"))
            .args(args)
            .current_dir(dir.path())
            .env("SYNC_TO", format!("ws://{address}"))
            .output()
            .unwrap()
    };
    let todo = |args: &[&str]| {
        let output = run(args);
        assert!(output.status.success(), "{args:?}");
        String::from_utf8(output.stdout).unwrap()
    };
    assert!(todo(&["mine", "add", "milk"]).contains("offline"));
    assert!(todo(&["yours", "add", "bread"]).contains("offline"));
    assert_eq!(run(&["mine", "done", "2"]).status.code(), Some(1), "there is no such item");
    // The app claimed that a daemon had saved the edit, although it does not carry the document.
    let other = Process::start(&dir.path().join("other"), address, &["--only", "notes/"]).await;
    let refused = todo(&["mine", "list"]);
    assert!(refused.contains("kept here: ") && refused.contains("notes/"), "{refused}");
    drop(other);
    let _daemon = Process::spawn(&dir.path().join("server"), address, &[]);
    assert!(todo(&["mine", "list"]).contains("saved here and on the daemon"));
    let both = todo(&["yours", "list"]);
    assert!(both.contains("milk") && both.contains("bread"), "{both}");
    assert_eq!(todo(&["mine", "list"]), both);
}

#[test]
fn a_form_is_undone_and_tells_of_conflicts() {
    let (dir, address) = (tempfile::tempdir().unwrap(), free_address());
    let mut ada = App::start("form", "ada", dir.path(), address);
    let mut bob = App::start("form", "bob", dir.path(), address);
    ada.reads("offline");
    bob.reads("offline");
    bob.reads("the form is empty");
    bob.types("=nameless");
    bob.reads("NAME=VALUE");
    bob.types("age=36");
    bob.types("show");
    bob.reads("36");
    bob.types("undo");
    bob.reads("the form is empty");
    ada.types("name=Ada");
    bob.types("name=Augusta");
    let _daemon = Process::spawn(&dir.path().join("server"), address, &[]);
    ada.reads("conflict at /name");
    bob.reads("conflict at /name");
    ada.types("conflicts");
    ada.reads("/name");
    ada.types("quit");
    assert!(ada.child.wait().unwrap().success());
}
