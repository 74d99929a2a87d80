//! The command line as users type it: its output and exit codes.

use std::io::BufRead;
use std::process::{Command, Output, Stdio};
use std::time::Instant;

use crate::common::{PATIENCE, Process, client, free_address, note, within};
use sync_daemon::{Peer, http};

fn sync_daemon(args: &[&str]) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_sync-daemon"));
    command.env_remove("SYNC_TO").env_remove("SYNC_CONFIG").args(args).output().unwrap()
}

fn out(output: &Output) -> String {
    String::from_utf8_lossy(&output.stdout).into_owned()
}

fn err(output: &Output) -> String {
    String::from_utf8_lossy(&output.stderr).into_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn one_writes_and_another_reads() {
    let dir = tempfile::tempdir().unwrap();
    let mut daemon = Process::start(dir.path(), free_address());
    daemon.ready().await;
    let to = daemon.address.to_string();
    let ok = |args: &[&str]| {
        let output = sync_daemon(&[args, &["--to", &to]].concat());
        assert!(output.status.success(), "{args:?}: {}", err(&output));
        out(&output)
    };
    let said = ok(&["put", "notes/a", "title=hello", "form/age=36", "form/deep/er=true", "text=\"7\""]);
    assert!(said.contains("durable"), "{said}");
    assert_eq!(ok(&["get", "notes/a", "/title"]), "hello\n");
    assert_eq!(ok(&["get", "notes/a", "/form/age"]), "36\n");
    assert_eq!(ok(&["get", "notes/a", "/form/deep/er"]), "true\n");
    assert_eq!(ok(&["get", "notes/a", "/text", "--json"]), "\"7\"\n");
    // `get` did not know names as the other commands take them.
    assert_eq!(ok(&["get", "notes/a", "form/deep/er"]), "true\n");
    // Numbers lost digits, both stored and shown.
    for (value, shown) in [
        ("13.058051435851553", "13.058051435851553"),
        ("9223372036854775807", "9223372036854775807"),
        ("9223372036854775808", "\"9223372036854775808\""),
    ] {
        ok(&["put", "notes/a", &format!("n~1={value}")]);
        assert_eq!(ok(&["get", "notes/a", "n~1", "--json"]), format!("{shown}\n"));
    }
    ok(&["rm", "notes/a", "n~1"]);
    let deepest = ["k"; 64].join("/");
    ok(&["put", "notes/a", &format!("{deepest}=1")]);
    for (command, argument) in [("put", format!("k/{deepest}=1")), ("rm", format!("k/{deepest}"))] {
        let refused = sync_daemon(&[command, "notes/a", &argument, "--to", &to]);
        assert!(err(&refused).contains("at most 64 parts"), "{}", err(&refused));
    }
    ok(&["rm", "notes/a", "k"]);
    ok(&["edit", "notes/a", "body", "--append", "grüße 👋"]);
    ok(&["edit", "notes/a", "body", "--insert", "5", "!"]);
    ok(&["edit", "notes/a", "body", "--delete", "0", "1"]);
    assert_eq!(ok(&["get", "notes/a", "/body"]), "rüße! 👋\n");
    // Texts inside maps work too, and so do names as `get` uses them.
    for (name, text) in [("/body", "rüße! 👋."), ("form/body", "."), ("/form/deep/body", ".")] {
        ok(&["edit", "notes/a", name, "--append", "."]);
        assert_eq!(
            ok(&["get", "notes/a", &format!("/{}", name.trim_start_matches('/'))]),
            format!("{text}\n")
        );
    }
    ok(&["edit", "notes/a", "body", "--delete", "7", "1"]);
    ok(&["rm", "notes/a", "title", "form/age", "form/body", "form/deep/body"]);
    let all: serde_json::Value = serde_json::from_str(&ok(&["get", "notes/a"])).unwrap();
    assert_eq!(
        all,
        serde_json::json!({ "form": { "deep": { "er": true } }, "text": "7", "body": "rüße! 👋" })
    );
    let status: serde_json::Value = serde_json::from_str(&ok(&["status", "--json"])).unwrap();
    assert_eq!((&status["store"], &status["docs"][0]["name"]), (&"ok".into(), &"notes/a".into()));
    assert!(ok(&["status", "--cluster"]).contains("CONVERGED: 1 daemons, 1 documents"));
    assert!(ok(&["docs"]).contains("notes/a"));

    let alone = sync_daemon(&["put", "notes/a", "late=1", "--disks", "2", "--to", &to, "--timeout", "1"]);
    assert_eq!(alone.status.code(), Some(5));
    assert!(err(&alone).contains("durable on 1 of 2 disks so far"), "{}", err(&alone));
    ok(&["rm", "notes/a", "late", "--disks", "1"]);
    let most = sync_daemon(&["put", "notes/a", "late=1", "--disks", "majority", "--to", &to]);
    assert_eq!(most.status.code(), Some(1));
    assert!(err(&most).contains("--cluster-size"), "{}", err(&most));

    // An editor changes a word while somebody else writes: both edits stay.
    let edit_with = |editor: &str| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_sync-daemon"));
        command.args(["edit", "notes/a", "body", "--to", &to]).env_remove("VISUAL").env("EDITOR", editor);
        let edited = command.output().unwrap();
        assert!(edited.status.success(), "{}", err(&edited));
        out(&edited)
    };
    edit_with("sed -i s/rüße/hello/");
    assert_eq!(ok(&["get", "notes/a", "/body"]), "hello! 👋\n");
    // The end of the last line, which many editors write, got into the text.
    assert_eq!(edit_with("sed -i -e '$a\\'"), "nothing has changed\n");

    let fails = |args: &[&str], part: &str| {
        let output = sync_daemon(&[args, &["--to", &to]].concat());
        assert_eq!((output.status.code(), err(&output).contains(part)), (Some(1), true), "{}", err(&output));
    };
    // A value that was put where a text or a map was got saved but was never shown, and editing a value as text hid it.
    for (name, value) in [("body", "final"), ("form", "1"), ("/body", "last")] {
        ok(&["put", "notes/a", &format!("{name}={value}")]);
        assert_eq!(ok(&["get", "notes/a", &format!("/{}", name.trim_matches('/'))]), format!("{value}\n"));
    }
    fails(&["edit", "notes/a", "body", "--append", "."], "body is not a text");
    fails(&["edit", "notes/a", "form/body", "--append", "."], "form is not a map");
    fails(&["put", "notes/a", "x=1", "form/age=36"], "form is not a map");
    assert_eq!(ok(&["get", "notes/a", "/form"]), "1\n");

    fails(&["get", "notes/none"], "no such document");
    fails(&["delete", "notes/none"], "no such document");

    assert!(ok(&["delete", "notes/a"]).starts_with("deleted notes/a, durable at"));
    drop(daemon);
    let mut daemon = Process::start(dir.path(), to.parse().unwrap());
    daemon.ready().await;
    fails(&["get", "notes/a"], "it was deleted");
    fails(&["delete", "notes/a"], "it was deleted");
    fails(&["put", "notes/a", "x=1"], "the document was deleted, and its name cannot be used again");
    // It waited for changes.
    fails(&["watch", "notes/a"], "the document was deleted");
    assert!(ok(&["docs"]).contains("deleted"));
}

/// A write waits for a majority of three daemons, and a read for a write made elsewhere.
#[tokio::test(flavor = "multi_thread")]
async fn writes_wait_for_daemons_and_reads_for_writes() {
    let dirs = [(); 3].map(|()| tempfile::tempdir().unwrap());
    let addresses = [(); 3].map(|()| free_address());
    let to = addresses.map(|address| address.to_string());
    let start = |n: usize, more: &[&str]| {
        Process::start_with(dirs[n].path(), addresses[n], &[&["--cluster-size", "3"], more].concat())
    };
    // The third daemon is not connected.
    let mut daemons = vec![start(0, &[]), start(1, &["--peer", &to[0]]), start(2, &[])];
    for daemon in &mut daemons {
        daemon.ready().await;
    }
    let most = sync_daemon(&["put", "notes/a", "x=1", "--disks", "majority", "--to", &to[0]]);
    assert!(most.status.success(), "{}", err(&most));
    assert!(out(&most).contains("durable at 2 daemons"), "{}", out(&most));
    let all = sync_daemon(&["put", "notes/b", "x=1", "--disks", "all", "--to", &to[0], "--timeout", "1"]);
    assert_eq!(all.status.code(), Some(5));
    assert!(err(&all).contains("of 3 disks so far"), "{}", err(&all));

    let said = out(&most);
    let token = said.lines().find_map(|line| line.strip_prefix("token ")).unwrap();
    let read = |n: usize, timeout: &str| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_sync-daemon"));
        command.args(["get", "notes/a", "/x", "--covers", token, "--to", &to[n], "--timeout", timeout]);
        command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap()
    };
    assert_eq!(out(&read(1, "30").wait_with_output().unwrap()), "1\n");
    let early = read(2, "0.2").wait_with_output().unwrap();
    assert_eq!(early.status.code(), Some(5), "{}", err(&early));
    assert!(err(&early).contains("have not arrived yet"), "{}", err(&early));
    // It waits until the third daemon is connected.
    let waiting = read(2, "30");
    drop(daemons.remove(1));
    daemons.push(start(1, &["--peer", &to[0], "--peer", &to[2]]));
    assert_eq!(out(&waiting.wait_with_output().unwrap()), "1\n");
    let all = sync_daemon(&["put", "notes/a", "x=2", "--disks", "all", "--to", &to[0], "--timeout", "30"]);
    assert!(out(&all).contains("durable at 3 daemons"), "{}", err(&all));
}

/// Writing to a daemon with a full disk, or without one, took the whole timeout.
#[cfg(unix)]
#[tokio::test(flavor = "multi_thread")]
async fn a_write_that_cannot_be_saved_fails_at_once() {
    let dir = tempfile::tempdir().unwrap();
    let mut in_memory = Process::start_with(dir.path(), free_address(), &["--in-memory"]);
    in_memory.ready().await;
    let fails = |to: &Process, why: &str| {
        let (to, began) = (to.address.to_string(), Instant::now());
        let output = sync_daemon(&["put", "notes/a", "title=hello", "--timeout", "60", "--to", &to]);
        assert_eq!(output.status.code(), Some(1), "{}", out(&output));
        assert!(began.elapsed() < PATIENCE, "it took {:?}", began.elapsed());
        let said = err(&output);
        assert!(said.contains("has the write in memory only") && said.contains(why), "{said}");
        assert_eq!(out(&sync_daemon(&["get", "notes/a", "/title", "--to", &to])), "hello\n");
    };
    fails(&in_memory, "--in-memory");

    // Limits its files to 2 MiB.
    let address = free_address();
    let mut limited = Command::new("sh");
    limited.args([
        "-c",
        "trap '' XFSZ; ulimit -f 4096; exec \"$@\"",
        "sh",
        env!("CARGO_BIN_EXE_sync-daemon"),
        "run",
    ]);
    limited.args(["--listen", &address.to_string(), "--data-dir"]).arg(dir.path());
    let child = limited.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
    let mut full = Process { child, address };
    full.ready().await;
    let app = Peer::start(client(&[format!("ws://{address}")])).await.unwrap();
    let fill = async {
        for n in 0_u64.. {
            let text: String = (n << 32..)
                .take(8 << 10)
                .map(|n| format!("{:016x}", n.wrapping_mul(0x9e37_79b9_7f4a_7c15)))
                .collect();
            app.transact(&note(), move |tx| tx.put("filler", text)).await.unwrap();
            let ready = http::get(&address.to_string(), "/readyz", PATIENCE).await.unwrap();
            if !ready.0.is_success() {
                break;
            }
        }
    };
    within("filling the disk", fill).await;
    fails(&full, "the store has failed");
    let verdict = sync_daemon(&["status", "--cluster", "--to", &address.to_string()]);
    assert_eq!(verdict.status.code(), Some(3));
    assert!(out(&verdict).contains("the store has failed"), "{}", out(&verdict));
}

/// The commands that `run` prints did not work where it listens on all addresses or requires a token.
#[cfg(unix)]
#[test]
fn commands_that_are_shown_work() {
    let dir = tempfile::tempdir().unwrap();
    let keys = dir.path().join("keys");
    let keys = keys.to_str().unwrap();
    let token = out(&sync_daemon(&["access-token", "--keys", keys, "--write", "*"]));
    let program = env!("CARGO_BIN_EXE_sync-daemon");
    let mut daemon = Command::new(program);
    daemon.args(["run", "--listen", "0.0.0.0:0", "--host", "localhost", "--insecure", "--in-memory"]);
    let daemon = daemon.args(["--keys", keys]).stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
    let mut daemon = Process { child: daemon, address: free_address() };
    let said = std::io::BufReader::new(daemon.child.stdout.take().unwrap()).lines().map(Result::unwrap);
    let said: Vec<String> = said.take_while(|line| !line.starts_with("  access")).collect();
    let shown = |command: &str| {
        let line = said.iter().find_map(|line| line.split_once(command)).unwrap().1;
        assert!(line.contains("ws://localhost:"), "{said:?}");
        let line = format!("{program} {command}{}", line.replace("TOKEN", token.trim()));
        Command::new("sh").args(["-c", &line]).output().unwrap()
    };
    assert!(err(&shown("put")).contains("has the write in memory only"), "{said:?}");
    assert!(out(&shown("status")).contains("1 document, "), "{said:?}");
    assert!(said.iter().any(|line| line.contains("web UI      http://localhost:")), "{said:?}");
}

#[test]
fn what_cannot_be_reached_has_an_exit_code_of_its_own() {
    let to = free_address().to_string();
    for args in [&["get", "a"][..], &["status"], &["put", "a", "b=c"]] {
        let output = sync_daemon(&[args, &["--to", &to, "--timeout", "0.5"]].concat());
        assert_eq!(output.status.code(), Some(4), "{args:?}: {}", err(&output));
        assert!(err(&output).contains("cannot reach the daemon"), "{}", err(&output));
    }
}

/// A daemon was reported as unreachable when this machine's clock was behind the timestamps of others.
#[tokio::test(flavor = "multi_thread")]
async fn a_clock_that_is_behind_keeps_nobody_from_writing() {
    let dir = tempfile::tempdir().unwrap();
    let mut daemon = Process::start_with(dir.path(), free_address(), &["--max-drift-s", "100000"]);
    daemon.ready().await;
    let to = daemon.address.to_string();
    let other = Peer::start(client(&[format!("ws://{to}")])).await.unwrap();
    let write = |doc: &mut crdt::Doc, now| doc.transact(now + 7_200_000, |tx| tx.put("x", 1));
    let written = other.edit(&note(), write).await.unwrap();
    within("durability", other.wait_durable(&note(), &written.version)).await.unwrap();
    let output = sync_daemon(&["put", "notes/a", "x=2", "--to", &to]);
    assert!(output.status.success(), "{}", err(&output));
    assert_eq!(out(&sync_daemon(&["get", "notes/a", "/x", "--to", &to])), "2\n");
}

/// All changes of an edit were printed, even if fewer were requested.
#[tokio::test(flavor = "multi_thread")]
async fn watch_prints_as_many_changes_as_requested() {
    let dir = tempfile::tempdir().unwrap();
    let mut daemon = Process::start(dir.path(), free_address());
    daemon.ready().await;
    let to = daemon.address.to_string();
    let mut watches = Command::new(env!("CARGO_BIN_EXE_sync-daemon"));
    watches.args(["watch", "notes/a", "--count", "1", "--to", &to]).stdout(Stdio::piped());
    let mut watches = watches.spawn().unwrap();
    for n in 0.. {
        // This may be written before the watch has started.
        let values = [format!("x={n}"), format!("y={n}")];
        assert!(sync_daemon(&["put", "notes/a", &values[0], &values[1], "--to", &to]).status.success());
        if watches.try_wait().unwrap().is_some() {
            break;
        }
    }
    let seen = out(&watches.wait_with_output().unwrap());
    assert_eq!(seen.lines().count(), 1, "{seen}");
}

/// `sync-daemon docs | head -1` ended in a panic.
#[cfg(unix)]
#[test]
fn a_reader_may_have_had_enough() {
    let (reader, writer) = std::io::pipe().unwrap();
    drop(reader);
    let mut command = Command::new(env!("CARGO_BIN_EXE_sync-daemon"));
    let child = command.args(["run", "--print-config"]).stdout(writer).stderr(Stdio::piped());
    let output = child.spawn().unwrap().wait_with_output().unwrap();
    assert_eq!((output.status.code(), err(&output)), (Some(141), String::new()));
}

#[test]
fn wrong_usage_is_explained() {
    for (args, code, part) in [
        (&[][..], 2, "sync-daemon demo"),
        (&["frob"], 2, "unrecognized subcommand"),
        (&["put", "a", "novalue"], 2, "not of the form name=value"),
        (&["run", "--config", "/no/such/file"], 1, "cannot read the configuration file /no/such/file"),
        (&["run", "--listen", "0.0.0.0:0", "--data-dir", "/tmp"], 1, "--insecure"),
        (&["run", "--peer", "host:nonsense", "--print-config"], 1, "not a valid peer address"),
        (&["run", "--listen", "localhost:7999", "--print-config"], 0, ""),
        (&["run", "--listen", "7999"], 2, "expected an IP address and a port"),
        (&["run", "--only", ""], 2, "expected the beginning of a document's name"),
        (&["put", "a", "b=c", "--disks", "0"], 2, "expected a number from 1 to 1000, majority, or all"),
        (&["get", "a", "--covers", "7:3"], 2, "not a write token: expected replica:events"),
    ] {
        let output = sync_daemon(args);
        assert_eq!(output.status.code(), Some(code), "{args:?}: {}", err(&output));
        assert!(err(&output).contains(part), "{args:?}: {}", err(&output));
    }
}

#[test]
fn the_configuration_file_is_validated_like_the_flags() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("sync.toml");
    for (line, part) in [
        ("cluster-size = 0", "`cluster-size`"),
        ("listen = \"7420\"", "`listen`"),
        ("peers = [\"ftp://a:1\"]", "not a valid peer address"),
    ] {
        std::fs::write(&file, line).unwrap();
        let output = sync_daemon(&["run", "--print-config", "--config", file.to_str().unwrap()]);
        assert_eq!(output.status.code(), Some(1), "{line}");
        assert!(err(&output).contains(part), "{line}: {}", err(&output));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn reading_and_writing_commands_name_the_same_cause_for_a_failed_connection() {
    let dir = tempfile::tempdir().unwrap();
    let mut daemon = Process::start(dir.path(), free_address());
    daemon.ready().await;
    let (closed, plain) = (free_address().to_string(), format!("wss://{}", daemon.address));
    for (to, cause) in [(closed, "refused"), (plain, "try ws:// in place of wss://")] {
        for command in [&["get", "a"][..], &["put", "a", "b=c"]] {
            let output = sync_daemon(&[command, &["--to", &to, "--timeout", "2"]].concat());
            assert_eq!(output.status.code(), Some(4), "{command:?} {to}: {}", err(&output));
            assert!(err(&output).contains(cause), "{command:?} {to}: {}", err(&output));
        }
    }
    let output = sync_daemon(&["put", "a", "b=c", "--to", &format!("ws://{}/wrong", daemon.address)]);
    assert!(err(&output).contains("check the URL"), "{}", err(&output));
}

#[test]
fn a_peer_that_is_down_is_logged_with_the_reason() {
    let peer = format!("ws://{}", free_address());
    let mut command = Command::new(env!("CARGO_BIN_EXE_sync-daemon"));
    command.args(["run", "--in-memory", "--listen", "127.0.0.1:0", "--peer", &peer]);
    let mut daemon = command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
    let mut log = std::io::BufReader::new(daemon.stderr.take().unwrap()).lines().map(Result::unwrap);
    let warning = log.find(|line| line.contains("WARN")).unwrap();
    daemon.kill().unwrap();
    daemon.wait().unwrap();
    assert!(warning.contains(&peer) && warning.contains("refused"), "{warning}");
}

#[test]
fn a_configuration_is_checked_and_shown() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("sync.toml");
    let path = file.to_str().unwrap();
    std::fs::write(
        &file,
        "name = \"kitchen\"\nmax-drift-s = 5\ncluster-size = 3\nlisten = \"127.0.0.1:7999\"\npeers = [\"ws://127.0.0.1:1\"]\n",
    )
    .unwrap();
    let shown =
        sync_daemon(&["run", "--config", path, "--data-dir", "d", "--name", "hall", "--print-config"]);
    let text = out(&shown);
    assert!(text.contains("name = \"hall\""), "a flag goes before the file: {text}");
    assert!(text.contains("max-drift-s = 5") && text.contains("cluster-size = 3"), "{text}");
    assert!(text.contains("127.0.0.1:7999") && text.contains("ws://127.0.0.1:1"), "{text}");
    assert!(text.contains("data-dir = \"d\""), "{text}");
    // The output is a configuration file with the same effect. The keys were missing from it.
    let keys = dir.path().join("keys");
    let keys = keys.to_str().unwrap();
    assert!(sync_daemon(&["access-token", "--keys", keys, "--write", "*"]).status.success());
    let more = ["--keys", keys, "--host", "sync.example", "--ca", "ca.pem", "--fleet-secret", "hidden"];
    let shown = out(&sync_daemon(&[&["run", "--config", path, "--print-config"], &more[..]].concat()));
    assert!(shown.contains(keys) && shown.contains("sync.example") && shown.contains("ca.pem"), "{shown}");
    assert!(!shown.contains("hidden") && shown.contains("\n# "), "{shown}");
    let saved = dir.path().join("saved.toml");
    std::fs::write(&saved, &shown).unwrap();
    let again = out(&sync_daemon(&["run", "--config", saved.to_str().unwrap(), "--print-config"]));
    assert_eq!(
        again.lines().collect::<Vec<_>>(),
        shown.lines().filter(|line| !line.starts_with('#')).collect::<Vec<_>>()
    );
    let nowhere = sync_daemon(&["run", "--config", path, "--data-dir", "d", "--in-memory", "--print-config"]);
    assert!(nowhere.status.success() && !out(&nowhere).contains("data-dir"), "{}", out(&nowhere));
    std::fs::write(&file, "name = \"kitchen\"\nlisen = \"127.0.0.1:7999\"\n").unwrap();
    let refused = sync_daemon(&["run", "--config", path]);
    assert_eq!(refused.status.code(), Some(1));
    let text = err(&refused);
    assert!(text.contains("lisen") && text.contains("line 2"), "{text}");
}

/// When the write failed, the edited text was lost with its temporary file.
#[tokio::test(flavor = "multi_thread")]
async fn what_was_typed_is_kept_when_it_cannot_be_written() {
    let dir = tempfile::tempdir().unwrap();
    let mut daemon = Process::start(dir.path(), free_address());
    daemon.ready().await;
    let to = daemon.address.to_string();
    assert!(sync_daemon(&["edit", "notes/a", "body", "--append", "milk", "--to", &to]).status.success());
    let program = env!("CARGO_BIN_EXE_sync-daemon");
    let editor = dir.path().join("editor");
    // Somebody deletes the document meanwhile.
    let script = format!("printf ' and bread' >> \"$1\"\n{program} delete notes/a --to {to}\n");
    std::fs::write(&editor, script).unwrap();
    let output = Command::new(program)
        .args(["edit", "notes/a", "body", "--to", &to])
        .env("EDITOR", format!("sh {}", editor.display()))
        .env_remove("VISUAL")
        .output()
        .unwrap();
    assert_eq!(output.status.code(), Some(1), "{}", err(&output));
    let said = err(&output);
    let path = said
        .split("your text is in ")
        .nth(1)
        .unwrap()
        .split_whitespace()
        .next()
        .unwrap()
        .trim_end_matches(':');
    assert_eq!(std::fs::read_to_string(path).unwrap(), "milk and bread");
    std::fs::remove_file(path).unwrap();
}

/// A document of another kind with the name of a room locked out the room's clients for good.
#[test]
fn documents_of_other_libraries_are_left_to_them() {
    for (name, advice) in
        [("yjs/room", "POST a Yjs update"), ("automerge:4NMNnkMhL8jXrdJ9jamS58PAVdXu", "use `put --file`")]
    {
        for command in [
            &["put", name, "x=1"][..],
            &["rm", name, "x"],
            &["add", name, "1"],
            &["edit", name, "body", "--append", "x"],
        ] {
            let output = sync_daemon(&[command, &["--to", "127.0.0.1:1"]].concat());
            assert!(output.status.code() == Some(1) && err(&output).contains(advice), "{}", err(&output));
        }
    }
}
