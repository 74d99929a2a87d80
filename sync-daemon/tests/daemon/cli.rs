//! The command line as users type it: its output and exit codes.

use std::io::BufRead;
use std::process::{Command, Stdio};
use std::time::Instant;

use sync_daemon::Peer;
use sync_daemon::internal::http;

use crate::support::{Finished, PATIENCE, PROGRAM, Process, client, free_address, note, program, within};

fn sync_daemon(args: &[&str]) -> Finished {
    program(args).run_blocking()
}

#[tokio::test(flavor = "multi_thread")]
async fn one_writes_and_another_reads() {
    let dir = tempfile::tempdir().unwrap();
    let daemon = Process::start(dir.path(), free_address(), &[]).await;
    let to = daemon.address.to_string();
    let ok = |args: &[&str]| program(args).to(&to).run_blocking().success();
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
        assert!(refused.err.contains("at most 64 parts"), "{}", refused.err);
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
    alone.fails(5, "durable on 1 of 2 disks so far");
    ok(&["rm", "notes/a", "late", "--disks", "1"]);
    let most = sync_daemon(&["put", "notes/a", "late=1", "--disks", "majority", "--to", &to]);
    most.fails(1, "--cluster-size");

    // An editor changes a word while somebody else writes: both edits stay.
    let edit_with = |editor: &str| {
        let mut edit = program(&["edit", "notes/a", "body"]).to(&to).env("EDITOR", editor).command();
        Finished::from(edit.env_remove("VISUAL").output().unwrap()).success()
    };
    edit_with("sed -i s/rüße/hello/");
    assert_eq!(ok(&["get", "notes/a", "/body"]), "hello! 👋\n");
    // The end of the last line, which many editors write, got into the text.
    assert_eq!(edit_with("sed -i -e '$a\\'"), "nothing has changed\n");

    let fails = |args: &[&str], part: &str| program(args).to(&to).run_blocking().fails(1, part);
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
    let _daemon = Process::start(dir.path(), to.parse().unwrap(), &[]).await;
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
        Process::spawn(dirs[n].path(), addresses[n], &[&["--cluster-size", "3"], more].concat())
    };
    // The third daemon is not connected.
    let mut daemons = vec![start(0, &[]), start(1, &["--peer", &to[0]]), start(2, &[])];
    for daemon in &mut daemons {
        daemon.ready().await;
    }
    let most = sync_daemon(&["put", "notes/a", "x=1", "--disks", "majority", "--to", &to[0]]);
    most.says(0, "durable at 2 daemons");
    let all = sync_daemon(&["put", "notes/b", "x=1", "--disks", "all", "--to", &to[0], "--timeout", "1"]);
    all.fails(5, "of 3 disks so far");

    let said = most.out;
    let token = said.lines().find_map(|line| line.strip_prefix("token ")).unwrap();
    let read = |n: usize, timeout: &str| {
        let get = program(&["get", "notes/a", "/x", "--covers", token, "--timeout", timeout]).to(&to[n]);
        get.command().stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap()
    };
    assert_eq!(Finished::from(read(1, "30").wait_with_output().unwrap()).out, "1\n");
    let early = Finished::from(read(2, "0.2").wait_with_output().unwrap());
    early.fails(5, "have not arrived yet");
    // It waits until the third daemon is connected.
    let waiting = read(2, "30");
    drop(daemons.remove(1));
    daemons.push(start(1, &["--peer", &to[0], "--peer", &to[2]]));
    assert_eq!(Finished::from(waiting.wait_with_output().unwrap()).out, "1\n");
    let all = sync_daemon(&["put", "notes/a", "x=2", "--disks", "all", "--to", &to[0], "--timeout", "30"]);
    assert!(all.out.contains("durable at 3 daemons"), "{}", all.err);
}

/// Writing to a daemon with a full disk, or without one, took the whole timeout.
#[cfg(unix)]
#[tokio::test(flavor = "multi_thread")]
async fn a_write_that_cannot_be_saved_fails_at_once() {
    let dir = tempfile::tempdir().unwrap();
    let in_memory = Process::start(dir.path(), free_address(), &["--in-memory"]).await;
    let fails = |to: &Process, why: &str| {
        let (to, began) = (to.address.to_string(), Instant::now());
        let output = sync_daemon(&["put", "notes/a", "title=hello", "--timeout", "60", "--to", &to]);
        assert_eq!(output.code, Some(1), "{}", output.out);
        assert!(began.elapsed() < PATIENCE, "it took {:?}", began.elapsed());
        let said = output.err;
        assert!(said.contains("has the write in memory only") && said.contains(why), "{said}");
        assert_eq!(sync_daemon(&["get", "notes/a", "/title", "--to", &to]).out, "hello\n");
    };
    fails(&in_memory, "--in-memory");

    // Limits its files to 2 MiB.
    let address = free_address();
    let mut limited = Command::new("sh");
    limited.args(["-c", "trap '' XFSZ; ulimit -f 4096; exec \"$@\"", "sh", PROGRAM, "run"]);
    limited.args(["--listen", &address.to_string(), "--data-dir"]).arg(dir.path());
    let child = limited.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
    let mut full = Process::adopt(child, address);
    full.ready().await;
    let app = Peer::start(client(&[format!("ws://{address}")])).await.unwrap();
    let fill = async {
        for n in 0_u64.. {
            let text: String = (n << 32..)
                .take(8 << 10)
                .map(|n| format!("{:016x}", n.wrapping_mul(0x9e37_79b9_7f4a_7c15)))
                .collect();
            app.transact(&note(), move |tx| tx.put("filler", text)).await.unwrap().into_value();
            let ready = http::get(&address.to_string(), "/readyz", PATIENCE).await.unwrap();
            if !ready.0.is_success() {
                break;
            }
        }
    };
    within("filling the disk", fill).await;
    fails(&full, "the store has failed");
    let verdict = sync_daemon(&["status", "--cluster", "--to", &address.to_string()]);
    assert_eq!(verdict.code, Some(3));
    assert!(verdict.out.contains("the store has failed"), "{}", verdict.out);
}

/// The commands that `run` prints did not work where it listens on all addresses or requires a token.
#[cfg(unix)]
#[test]
fn commands_that_are_shown_work() {
    let dir = tempfile::tempdir().unwrap();
    let keys = dir.path().join("keys");
    let keys = keys.to_str().unwrap();
    let token = sync_daemon(&["access-token", "--keys", keys, "--write", "*"]).out;

    let mut daemon =
        program(&["run", "--listen", "0.0.0.0:0", "--host", "localhost", "--insecure", "--in-memory"])
            .command();
    let daemon = daemon.args(["--keys", keys]).stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
    let mut daemon = Process::adopt(daemon, free_address());
    let said = std::io::BufReader::new(daemon.child.stdout.take().unwrap()).lines().map(Result::unwrap);
    let said: Vec<String> = said.take_while(|line| !line.starts_with("  access")).collect();
    let shown = |command: &str| {
        let line = said.iter().find_map(|line| line.split_once(command)).unwrap().1;
        assert!(line.contains("ws://localhost:"), "{said:?}");
        let line = format!("{PROGRAM} {command}{}", line.replace("TOKEN", token.trim()));
        Finished::from(Command::new("sh").args(["-c", &line]).output().unwrap())
    };
    assert!(shown("put").err.contains("has the write in memory only"), "{said:?}");
    assert!(shown("status").out.contains("1 document, "), "{said:?}");
    assert!(said.iter().any(|line| line.contains("web UI      http://localhost:")), "{said:?}");
}

#[test]
fn an_unreachable_daemon_has_its_own_exit_code() {
    let to = free_address().to_string();
    for args in [&["get", "a"][..], &["status"], &["put", "a", "b=c"]] {
        program(args).to(&to).args(&["--timeout", "0.5"]).run_blocking().fails(4, "cannot reach the daemon");
    }
}

/// A daemon was reported as unreachable when this machine's clock was behind the timestamps of others.
#[tokio::test(flavor = "multi_thread")]
async fn a_clock_that_is_behind_keeps_nobody_from_writing() {
    let dir = tempfile::tempdir().unwrap();
    let daemon = Process::start(dir.path(), free_address(), &["--max-drift-s", "100000"]).await;
    let to = daemon.address.to_string();
    let other = Peer::start(client(&[format!("ws://{to}")])).await.unwrap();
    let write = |doc: &mut crdt::Doc, now| doc.transact(now + 7_200_000, |tx| tx.put("x", 1));
    let written = other.edit(&note(), write).await.unwrap();
    within("durability", other.wait_durable(&note(), &written.version)).await.unwrap();
    sync_daemon(&["put", "notes/a", "x=2", "--to", &to]).success();
    assert_eq!(sync_daemon(&["get", "notes/a", "/x", "--to", &to]).out, "2\n");
}

/// All changes of an edit were printed, even if fewer were requested.
#[tokio::test(flavor = "multi_thread")]
async fn watch_prints_as_many_changes_as_requested() {
    let dir = tempfile::tempdir().unwrap();
    let daemon = Process::start(dir.path(), free_address(), &[]).await;
    let to = daemon.address.to_string();
    let watch = program(&["watch", "notes/a", "--count", "1"]).to(&to);
    let mut watches = watch.command().stdout(Stdio::piped()).spawn().unwrap();
    for n in 0.. {
        // This may be written before the watch has started.
        let values = [format!("x={n}"), format!("y={n}")];
        sync_daemon(&["put", "notes/a", &values[0], &values[1], "--to", &to]).success();
        if watches.try_wait().unwrap().is_some() {
            break;
        }
    }
    let seen = Finished::from(watches.wait_with_output().unwrap()).out;
    assert_eq!(seen.lines().count(), 1, "{seen}");
}

/// `sync-daemon docs | head -1` ended in a panic.
#[cfg(unix)]
#[test]
fn a_closed_output_pipe_ends_the_command_quietly() {
    let (reader, writer) = std::io::pipe().unwrap();
    drop(reader);
    let output =
        Finished::from(program(&["run", "--print-config"]).command().stdout(writer).output().unwrap());
    assert_eq!((output.code, output.err), (Some(141), String::new()));
}

#[test]
fn wrong_usage_is_explained() {
    for (args, code, part) in [
        (&[][..], 2, "sync-daemon demo"),
        (&["frob"], 2, "unrecognized subcommand"),
        (&["put", "a", "novalue"], 2, "not of the form name=value"),
        (&["run", "--config", "/no/such/file"], 1, "cannot read the configuration file /no/such/file"),
        (&["run", "--listen", "0.0.0.0:0", "--data-dir", "/tmp"], 1, "--no-auth"),
        (&["run", "--peer", "host:nonsense", "--print-config"], 1, "not a valid peer address"),
        (&["run", "--listen", "localhost:7999", "--print-config"], 0, ""),
        (&["run", "--listen", "7999"], 2, "expected an IP address and a port"),
        (&["run", "--only", ""], 2, "expected the beginning of a document's name"),
        (&["put", "a", "b=c", "--disks", "0"], 2, "expected a number from 1 to 1000, majority, or all"),
        (&["get", "a", "--covers", "7:3"], 2, "not a write token: expected replica:events"),
    ] {
        sync_daemon(args).fails(code, part);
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
        sync_daemon(&["run", "--print-config", "--config", file.to_str().unwrap()]).fails(1, part);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn reading_and_writing_commands_name_the_same_cause_for_a_failed_connection() {
    let dir = tempfile::tempdir().unwrap();
    let daemon = Process::start(dir.path(), free_address(), &[]).await;
    let (closed, plain) = (free_address().to_string(), format!("wss://{}", daemon.address));
    for (to, cause) in [(closed, "refused"), (plain, "try ws:// in place of wss://")] {
        for command in [&["get", "a"][..], &["put", "a", "b=c"]] {
            program(command).to(&to).args(&["--timeout", "2"]).run_blocking().fails(4, cause);
        }
    }
    let output = sync_daemon(&["put", "a", "b=c", "--to", &format!("ws://{}/wrong", daemon.address)]);
    assert!(output.err.contains("check the URL"), "{}", output.err);
}

#[test]
fn a_peer_that_is_down_is_logged_with_the_reason() {
    let peer = format!("ws://{}", free_address());
    let mut command = program(&["run", "--in-memory", "--listen", "127.0.0.1:0", "--peer", &peer]).command();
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
    let text = shown.out;
    assert!(text.contains("name = \"hall\""), "a flag goes before the file: {text}");
    assert!(text.contains("max-drift-s = 5") && text.contains("cluster-size = 3"), "{text}");
    assert!(text.contains("127.0.0.1:7999") && text.contains("ws://127.0.0.1:1"), "{text}");
    assert!(text.contains("data-dir = \"d\""), "{text}");
    // The output is a configuration file with the same effect. The keys were missing from it.
    let keys = dir.path().join("keys");
    let keys = keys.to_str().unwrap();
    sync_daemon(&["access-token", "--keys", keys, "--write", "*"]).success();
    let more = ["--keys", keys, "--host", "sync.example", "--ca", "ca.pem", "--sketch-secret", "hidden"];
    let shown = sync_daemon(&[&["run", "--config", path, "--print-config"], &more[..]].concat()).out;
    assert!(shown.contains(keys) && shown.contains("sync.example") && shown.contains("ca.pem"), "{shown}");
    assert!(!shown.contains("hidden") && shown.contains("\n# "), "{shown}");
    let saved = dir.path().join("saved.toml");
    std::fs::write(&saved, &shown).unwrap();
    let again = sync_daemon(&["run", "--config", saved.to_str().unwrap(), "--print-config"]).out;
    assert_eq!(
        again.lines().collect::<Vec<_>>(),
        shown.lines().filter(|line| !line.starts_with('#')).collect::<Vec<_>>()
    );
    let nowhere = sync_daemon(&["run", "--config", path, "--data-dir", "d", "--in-memory", "--print-config"]);
    assert!(nowhere.code == Some(0) && !nowhere.out.contains("data-dir"), "{}", nowhere.out);
    std::fs::write(&file, "name = \"kitchen\"\nlisen = \"127.0.0.1:7999\"\n").unwrap();
    let refused = sync_daemon(&["run", "--config", path]);
    assert_eq!(refused.code, Some(1));
    let text = refused.err;
    assert!(text.contains("lisen") && text.contains("line 2"), "{text}");
}

/// When the write failed, the edited text was lost with its temporary file.
#[tokio::test(flavor = "multi_thread")]
async fn edited_text_is_kept_when_the_write_fails() {
    let dir = tempfile::tempdir().unwrap();
    let daemon = Process::start(dir.path(), free_address(), &[]).await;
    let to = daemon.address.to_string();
    sync_daemon(&["edit", "notes/a", "body", "--append", "milk", "--to", &to]).success();

    let editor = dir.path().join("editor");
    // Somebody deletes the document meanwhile.
    let script = format!("printf ' and bread' >> \"$1\"\n{PROGRAM} delete notes/a --to {to}\n");
    std::fs::write(&editor, script).unwrap();
    let edit =
        program(&["edit", "notes/a", "body"]).to(&to).env("EDITOR", format!("sh {}", editor.display()));
    let output = Finished::from(edit.command().env_remove("VISUAL").output().unwrap());
    assert_eq!(output.code, Some(1), "{}", output.err);
    let said = output.err;
    let (_, rest) = said.split_once("your text is in ").unwrap();
    let path = rest.split_whitespace().next().unwrap().trim_end_matches(':');
    assert_eq!(std::fs::read_to_string(path).unwrap(), "milk and bread");
    std::fs::remove_file(path).unwrap();
}

/// A document of another kind with the name of a room locked out the room's clients for good.
#[test]
fn documents_of_other_libraries_are_left_to_them() {
    for (name, advice) in
        [("yjs/room", "a Yjs client"), ("automerge:4NMNnkMhL8jXrdJ9jamS58PAVdXu", "use `put --file`")]
    {
        for command in [
            &["put", name, "x=1"][..],
            &["rm", name, "x"],
            &["add", name, "1"],
            &["edit", name, "body", "--append", "x"],
        ] {
            program(command).to("127.0.0.1:1").run_blocking().fails(1, advice);
        }
    }
}
