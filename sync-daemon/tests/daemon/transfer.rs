//! The `import` and `export` commands: names, variants of input, bad files, and daemons that refuse.
//!
//! `tests/clients/migration.test.mjs` imports the stores of the real JavaScript servers.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use automerge::transaction::Transactable;
use crdt::counter::PnCounter;
use crdt::sync::Kind;
use serde_json::{Value, json};
use sync_daemon::internal::http;
use sync_daemon::{DocQuery, Peer};
use tempfile::TempDir;
use tokio::process::Command;

use crate::support::{PATIENCE, Process, daemon, free_address, id, pause, program, start_in, url};

/// The Yjs update in which client 1 inserts "hi" into the text `t`.
const YJS_UPDATE: &[u8] = &[1, 1, 1, 0, 4, 1, 1, b't', 2, b'h', b'i', 0];

/// A directory in which commands run.
struct Scratch(TempDir);

impl Scratch {
    fn new() -> Self {
        Scratch(tempfile::tempdir().unwrap())
    }

    fn path(&self, relative: &str) -> std::path::PathBuf {
        self.0.path().join(relative)
    }

    fn write(&self, file: &str, content: impl AsRef<[u8]>) {
        fs::create_dir_all(self.path(file).parent().unwrap()).unwrap();
        fs::write(self.path(file), content).unwrap();
    }

    /// Writes `in/0.json` and so on.
    fn write_many(&self, files: usize) {
        (0..files).for_each(|n| self.write(&format!("in/{n}.json"), json!({ "n": n }).to_string()));
    }

    async fn start(&self, name: &str) -> Peer {
        start_in(self.path(name), daemon(name, &[])).await
    }

    /// Runs a command against the daemon at `to`, checks its exit code, and returns all that it has printed.
    async fn run(&self, to: &str, args: &[&str], code: i32) -> String {
        let finished = program(args).in_dir(&self.0).env("SYNC_TO", to).run().await;
        let text = finished.text();
        assert_eq!(finished.code, Some(code), "{args:?}: {text}");
        // A slow run also prints its progress.
        text.split_inclusive('\n').filter(|line| !line.contains(" of about ")).collect()
    }
}

#[track_caller]
fn assert_says(text: &str, expected: &[&str]) {
    for part in expected {
        assert!(text.contains(part), "expected {part:?} in:\n{text}");
    }
}

/// The kind and value of each document that is not deleted.
async fn contents(peer: &Peer) -> BTreeMap<String, (String, Value)> {
    let mut all = BTreeMap::new();
    for doc in peer.list_docs(&DocQuery::default()).await.unwrap().docs {
        let path = format!("/v1/doc/{}", http::encode_percent(&doc.name));
        let (_, body) = http::get(&url(peer), &path, PATIENCE).await.unwrap();
        if doc.kind != "deleted" {
            all.insert(doc.name, (doc.kind, serde_json::from_str(&body).unwrap()));
        }
    }
    all
}

async fn values(peer: &Peer) -> Value {
    contents(peer).await.into_iter().map(|(name, (_, value))| (name, value)).collect()
}

/// The paths of the files under `dir`, relative to it.
fn files(dir: &Path) -> Vec<String> {
    let within = |entry: fs::DirEntry| {
        let name = entry.file_name().into_string().unwrap();
        if entry.file_type().unwrap().is_dir() {
            files(&entry.path()).iter().map(|file| format!("{name}/{file}")).collect()
        } else {
            vec![name]
        }
    };
    fs::read_dir(dir).unwrap().flat_map(|entry| within(entry.unwrap())).collect()
}

fn automerge_file() -> Vec<u8> {
    let mut doc = automerge::AutoCommit::new();
    doc.put(automerge::ROOT, "title", "hello").unwrap();
    doc.save()
}

async fn write_awkward_names(peer: &Peer) {
    let long = ["x".repeat(640), "ü".repeat(320), "a/".repeat(300) + "a", "a/".to_owned() + &"Z".repeat(230)];
    let short = "a|a/b|a.crdt/b|a.json/b|A|A/b|A^1|%41|.|..|../out|a/../../up|/etc/passwd|a//b|a/|..\\up|c:\\x|c:|CON|nul.txt|\
                 com1/x|dot.|space | |é|e\u{301}|.hidden|100%|x?y#z&+|automerge:a/b";
    for name in short.split('|').chain(long.iter().map(String::as_str)) {
        let version = crate::support::bring(peer, name).await;
        peer.wait_durable(&id(name), &version).await.unwrap(); // The listing shows a document once it is durable.
    }
}

#[tokio::test]
async fn every_name_gets_a_file_of_its_own_inside_the_folder_and_comes_back() {
    let scratch = Scratch::new();
    let old = scratch.start("old").await;
    write_awkward_names(&old).await;
    let expected = values(&old).await;
    assert_eq!(expected.as_object().unwrap().len(), 34);
    for format in ["native", "json"] {
        let out = format!("{format}/deep/out");
        assert_says(
            &scratch.run(&url(&old), &["export", "", &out, "--format", format], 0).await,
            &["34 exported"],
        );
        let written = files(&scratch.path(format));
        let folded: BTreeSet<String> = written.iter().map(|file| file.to_lowercase()).collect();
        assert_eq!(folded.iter().filter(|file| !file.ends_with(".name")).count(), 34);
        for file in &written {
            assert!(
                file.starts_with("deep/out/") && file.is_ascii() && !file.contains([':', '\\', ' ', '?']),
                "{file}"
            );
        }
        let new = scratch.start(&format!("new-{format}")).await;
        let mut imported = expected.clone();
        if format == "native" {
            assert_says(
                &scratch.run(&url(&new), &["import", &out], 0).await,
                &["34 documents: 34 imported\n"],
            );
        } else {
            // JSON makes new documents, which cannot have ambiguous names.
            let text = scratch.run(&url(&new), &["import", &out], 1).await;
            assert_says(&text, &["27 imported", "7 failed", "-> a//b: ", "segment"]);
            imported.as_object_mut().unwrap().retain(|name, _| !id(name).is_ambiguous());
        }
        assert_eq!(values(&new).await, imported);
    }
}

#[tokio::test]
async fn every_kind_comes_back_under_any_name() {
    let scratch = Scratch::new();
    let (old, new) = (scratch.start("old").await, scratch.start("new").await);
    for name in ["automerge:4NMNnkMhL8jXrdJ9jamS58PAVdXu", "automerge:no-id", "boards/a"] {
        let edit = |doc: &mut automerge::AutoCommit| doc.put(automerge::ROOT, "n", 1).unwrap();
        old.edit_any(&id(name), Kind::AUTOMERGE, move |doc, _| doc.as_automerge_mut().unwrap().edit(edit))
            .await
            .unwrap()
            .into_value();
    }
    for name in ["yjs/page", "yjs/yjs/page", "yjs/", "page"] {
        old.edit_any(&id(name), Kind::YJS, |doc, _| doc.as_yjs_mut().unwrap().take(YJS_UPDATE).unwrap())
            .await
            .unwrap()
            .into_value();
    }
    for name in ["notes/a", "yjs/doc", "deleted"] {
        old.transact(&id(name), |tx| tx.text("t").insert(0, "grüße")).await.unwrap().into_value();
    }
    old.update(&id("counter"), |n: &mut PnCounter, cx| n.add(7, cx)).await.unwrap().into_value();
    old.delete(&id("deleted")).await.unwrap();

    assert_says(&scratch.run(&url(&old), &["export", "", "out"], 0).await, &["10 documents: 10 exported\n"]);
    let doc =
        crdt::Doc::load(&fs::read(scratch.path("out/notes/a.crdt")).unwrap(), crdt::ReplicaId::MIN).unwrap();
    assert_eq!(doc.text("t").unwrap().to_string(), "grüße");
    assert_says(&scratch.run(&url(&new), &["import", "out"], 0).await, &["10 imported"]);
    assert_eq!(contents(&new).await, contents(&old).await);
    assert_says(&scratch.run(&url(&old), &["import", "out"], 0).await, &["10 unchanged"]);

    scratch.run(&url(&old), &["export", "yjs/page", "json", "--format", "json"], 0).await;
    assert_eq!(fs::read_to_string(scratch.path("json/yjs/page.json")).unwrap(), "{\"t\":\"hi\"}\n");
    let refused = scratch.run(&url(&new), &["import", "json"], 1).await;
    assert_says(&refused, &["JSON cannot be imported as the Yjs document yjs/page"]);
}

#[tokio::test]
async fn ordinary_variants_of_files_are_read() {
    let scratch = Scratch::new();
    let peer = scratch.start("data").await;
    let utf16: Vec<u8> = "\u{feff}{\"n\": \"ü\"}".encode_utf16().flat_map(u16::to_le_bytes).collect();
    scratch.write("in/bom.JSON", "\u{feff}{\r\n  \"n\": 1\r\n}\r\n");
    scratch.write("in/Größe 100%/v1.2.json", utf16);
    scratch.write("in/a%2Fb.Yjs", YJS_UPDATE);
    scratch.write("in/yjs/c.bin", YJS_UPDATE);
    scratch.write("in/4NMNnkMhL8jXrdJ9jamS58PAVdXu.bin", automerge_file());
    scratch.write("in/room.2024", YJS_UPDATE);
    scratch.write("in/._bom.JSON", "what macOS adds to an archive");
    scratch.write("in/.git/config.json", "{}");

    let text = scratch.run(&url(&peer), &["import", "in", "--prefix", "p/"], 0).await;
    assert_says(
        &text,
        &["5 documents: 5 imported; skipped 1 other file", "skipped: room.2024: its extension"],
    );
    scratch.run(&url(&peer), &["import", "in", "--from", "YJS", "--prefix", "yjs/p/"], 1).await;
    scratch.run(&url(&peer), &["import", "in/bom.JSON"], 0).await;
    let hi = json!({ "t": "hi" });
    let expected = json!({
        "p/bom": { "n": 1 }, "bom": { "n": 1 }, "p/Größe 100%/v1.2": { "n": "ü" },
        "yjs/p/a/b": hi, "yjs/p/c": hi, "yjs/p/room.2024": hi,
        "automerge:4NMNnkMhL8jXrdJ9jamS58PAVdXu": { "title": "hello" },
    });
    assert_eq!(values(&peer).await, expected);
}

#[tokio::test]
async fn json_overwrites_edits_only_on_request_and_deleted_documents_stay_deleted() {
    let scratch = Scratch::new();
    let peer = scratch.start("data").await;
    scratch.write("in/a.json", r#"{"body": "hello"}"#);
    scratch.write("in/b.json", r#"{"n": 1}"#);
    let text = scratch.run(&url(&peer), &["import", "in", "--dry-run"], 0).await;
    assert_says(&text, &["a.json -> a\n", "2 documents: 2 valid"]);
    assert_eq!(values(&peer).await, json!({}));

    scratch.run(&url(&peer), &["import", "in", "--text", "body"], 0).await;
    peer.transact(&id("a"), |tx| tx.text("body").insert(5, " world")).await.unwrap().into_value();
    peer.delete(&id("b")).await.unwrap();
    let text = scratch.run(&url(&peer), &["import", "in"], 0).await;
    assert_says(&text, &["1 already on the daemon and kept (see --overwrite)", "deleted: b.json -> b"]);
    assert_eq!(values(&peer).await, json!({ "a": { "body": "hello world" } }));
    scratch.run(&url(&peer), &["import", "in", "--overwrite"], 0).await;
    assert_eq!(values(&peer).await, json!({ "a": { "body": "hello" } }));
}

/// Both files of a document used to be sent. If the JSON came first, the two merged and the content was duplicated.
#[tokio::test]
async fn a_native_file_is_preferred_to_the_json_of_its_document() {
    let scratch = Scratch::new();
    let (old, new) = (scratch.start("old").await, scratch.start("new").await);
    for name in ["t1", &"a".repeat(300)] {
        old.transact(&id(name), |tx| tx.text("t").insert(0, "stale")).await.unwrap().into_value();
    }
    scratch.write("in/page.yjs", YJS_UPDATE);
    scratch.write("in/4NMNnkMhL8jXrdJ9jamS58PAVdXu.automerge", automerge_file());
    scratch.run(&url(&old), &["import", "in"], 0).await;
    scratch.run(&url(&old), &["export", "", "both", "--format", "json"], 0).await;
    old.transact(&id("t1"), |tx| tx.text("t").insert(0, "not ")).await.unwrap().into_value();
    scratch.run(&url(&old), &["export", "", "both"], 0).await;
    fs::rename(scratch.path("both/t1.crdt"), scratch.path("both/t1.bin")).unwrap();

    for (flags, outcome) in
        [(&["--dry-run"][..], "valid"), (&[], "imported"), (&["--overwrite"], "unchanged")]
    {
        let text = scratch.run(&url(&new), &[&["import", "both"], flags].concat(), 0).await;
        let summary = format!("4 documents: 4 {outcome}; skipped 4 JSON files in favor of native files\n");
        assert_says(&text, &[&summary, "skipped: t1.json -> t1: the native file t1.bin is used instead"]);
    }
    assert_eq!(contents(&new).await, contents(&old).await);
}

#[tokio::test]
async fn files_for_one_document_fail_unless_they_merge() {
    let scratch = Scratch::new();
    let peer = scratch.start("data").await;
    for file in ["a b.json", "a%20b.json", "c/d.json", "c%2Fd.JSON", "alone.json"] {
        scratch.write(&format!("in/{file}"), r#"{"n": 1}"#);
    }
    for file in ["room.yjs", "yjs/room.bin", "mixed.yjs"] {
        scratch.write(&format!("in/{file}"), YJS_UPDATE);
    }
    scratch.write("in/yjs/mixed.crdt", "CRDT");
    for flag in ["--dry-run", "--overwrite"] {
        let text = scratch.run(&url(&peer), &["import", "in", flag], 1).await;
        let expected = [
            "failed: a b.json -> a b: a%20b.json is for the same document",
            "failed: a%20b.json -> a b: a b.json is for the same document",
            "failed: c/d.json -> c/d: c%2Fd.JSON is for the same document",
            "failed: mixed.yjs -> yjs/mixed: yjs/mixed.crdt is for the same document",
            "6 failed",
        ];
        assert_says(&text, &expected);
    }
    assert_eq!(values(&peer).await, json!({ "alone": { "n": 1 }, "yjs/room": { "t": "hi" } }));
}

#[tokio::test]
async fn the_storage_of_a_server_is_never_read_as_files() {
    let scratch = Scratch::new();
    let chunks = "srv/am/4N/MNnkMhL8jXrdJ9jamS58PAVdXu/snapshot";
    scratch.write(&format!("{chunks}/0a1b"), automerge_file());
    let database = rusqlite::Connection::open(scratch.path("srv/db.sqlite")).unwrap();
    database.execute_batch("PRAGMA journal_mode = WAL; CREATE TABLE documents (name, data)").unwrap();
    let check = async |args: &[&str]| scratch.run("", &[&["import", "--dry-run"], args].concat(), 1).await;
    for args in [&["srv"][..], &["srv", "--from", "automerge"]] {
        let text = check(args).await;
        assert_says(
            &text,
            &["import srv/db.sqlite by itself", "import srv/am by itself", "found no documents"],
        );
        assert_eq!(text.lines().count(), 3, "{text}");
    }
    assert_says(&check(&["srv/am", "--from", "automerge"]).await, &["use --from automerge-repo"]);
    assert_says(&check(&["srv/db.sqlite", "--from", "yjs"]).await, &["use --from hocuspocus"]);
    for part in Path::new(chunks).ancestors().take(3) {
        let text = check(&[part.to_str().unwrap(), "--from", "automerge"]).await;
        assert_says(&text, &["srv/am; import that directory"]);
    }
    scratch.write("srv/a.json", "{}");
    let text = scratch.run("", &["import", "srv", "--dry-run"], 0).await;
    assert_says(&text, &["1 document: 1 valid; skipped 2 stores to import separately\n"]);
}

#[tokio::test]
async fn a_prefix_may_end_in_a_star_and_an_empty_export_says_so() {
    let scratch = Scratch::new();
    let peer = scratch.start("data").await;
    let to = url(&peer);
    scratch.write("in/a.json", "{\"n\": 1}");
    scratch.run(&to, &["import", "in", "--prefix", "notes/*"], 0).await;
    for prefix in ["notes/*", "*"] {
        assert_eq!(scratch.run(&to, &["export", prefix, "out"], 0).await, "1 document: 1 exported\n");
        assert_says(&scratch.run(&to, &["docs", prefix], 0).await, &["notes/a"]);
        let watch = ["watch", "--prefix", prefix, "--from-start", "--count", "1"];
        assert_says(&scratch.run(&to, &watch, 0).await, &["notes/a"]);
    }
    let text = scratch.run(&to, &["export", "nodes/*", "out"], 0).await;
    assert_says(&text, &["found no documents whose names start with 'nodes/'", "the token may read"]);
}

#[tokio::test]
async fn restore_points_to_the_command_for_versions() {
    let scratch = Scratch::new();
    for (args, code) in [(&["restore", "notes/a", "draft"][..], 2), (&["restore", "--help"], 0)] {
        assert_says(&scratch.run("", args, code).await, &["versions restore"]);
    }
}

#[tokio::test]
async fn each_bad_file_is_named_and_the_rest_is_imported() {
    let scratch = Scratch::new();
    let peer = scratch.start("data").await;
    let saved = automerge_file();
    let bad: [(&str, &[u8], &str); 11] = [
        ("empty.yjs", b"", "it is empty"),
        ("cut.yjs", &YJS_UPDATE[..9], "not a valid Yjs update"),
        ("other.crdt", b"\x01\x02", "not a valid Doc"),
        ("text.crdt", b"hello", "neither base64 nor hex"),
        ("cut.automerge", &saved[..saved.len() - 1], "it is cut short"),
        ("text.automerge", b"aGVsbG8=", "not in Automerge's format"),
        ("comma.json", b"{\n\"a\": 1,}", "line 2"),
        ("list.json", b"[1]", "object"),
        ("latin1.json", b"{\"a\": \"\xfc\"}", "not UTF-8"),
        ("escape%1B[2J.json", b"{}", "cannot be the name of a document"),
        ("huge.yjs", b"", "accepts at most 64.0 MiB"),
    ];
    bad.iter().for_each(|(file, content, _)| scratch.write(&format!("in/{file}"), content));
    fs::File::create(scratch.path("in/huge.yjs")).unwrap().set_len(65 << 20).unwrap();
    scratch.write("in/good.yjs", YJS_UPDATE);
    scratch.write("in/4NMNnkMhL8jXrdJ9jamS58PAVdXu.automerge", [&saved[..], &saved[..20]].concat());

    for (flags, good) in [(&["--dry-run"][..], "1 valid"), (&[], "1 imported")] {
        let text = scratch.run(&url(&peer), &[&["import", "in"], flags].concat(), 1).await;
        assert_says(&text, &[&format!("13 documents: {good}, 1 incomplete, 11 failed"), "incomplete: 4NMN"]);
        assert!(!text.contains('\x1b'), "{text}");
        for (file, _, cause) in bad {
            let line = text.lines().find(|line| line.starts_with(&format!("failed: {file}")));
            assert_says(line.unwrap_or(file), &[cause]);
        }
    }
    let expected =
        json!({ "yjs/good": { "t": "hi" }, "automerge:4NMNnkMhL8jXrdJ9jamS58PAVdXu": { "title": "hello" } });
    assert_eq!(values(&peer).await, expected);
}

#[tokio::test]
async fn bad_rows_and_wrong_sources_are_explained() {
    let scratch = Scratch::new();
    let database = rusqlite::Connection::open(scratch.path("db")).unwrap();
    database.execute("CREATE TABLE pages (name, data)", []).unwrap();
    let check = async |args: &[&str]| scratch.run("", &[&["import", "--dry-run"], args].concat(), 1).await;
    assert_says(&check(&["db"]).await, &["cannot import db", "no such table: documents"]);

    database.execute("ALTER TABLE pages RENAME TO documents", []).unwrap();
    let rows =
        "INSERT INTO documents VALUES ('text', 'x'), (NULL, ?1), ('cut', x'0101'), (7, ?1), ('good', ?1)";
    database.execute(rows, [YJS_UPDATE]).unwrap();
    let causes =
        ["row 1 (text): its data is not a blob", "row 2: its name is not text", "yjs/cut: not a valid Yjs"];
    assert_says(&check(&["db"]).await, &[&causes[..], &["-> yjs/7\n", "2 valid, 3 failed"]].concat());

    scratch.write("in/README.md", "# Notes");
    scratch.write("repo/st/orage-adapter-id", "an id");
    assert_says(&check(&["in"]).await, &["found no documents in in"]);
    assert_says(&check(&["missing"]).await, &["cannot import missing"]);
    assert_says(&check(&["in/README.md", "--from", "hocuspocus"]).await, &["not a SQLite database"]);
    assert_says(&check(&["repo", "--prefix", "a/"]).await, &["--prefix does not apply"]);
    scratch.write("empty.sqlite", "");
    assert_says(&check(&["empty.sqlite"]).await, &["cannot import empty.sqlite", "it is empty"]);
}

#[tokio::test]
async fn the_summary_says_that_a_damaged_database_was_not_read_to_its_end() {
    const PAGE: usize = 4096;
    let scratch = Scratch::new();
    let database = rusqlite::Connection::open(scratch.path("db")).unwrap();
    database.execute("CREATE TABLE documents (name, data)", []).unwrap();
    let rows = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 500) \
                INSERT INTO documents SELECT i, ?1 FROM n";
    database.execute(rows, [YJS_UPDATE]).unwrap();
    drop(database);

    // The fourth page has the rows in the middle, and the second is the root of the table.
    for (page, before) in [(3, " valid"), (1, "0 documents")] {
        let mut bytes = fs::read(scratch.path("db")).unwrap();
        bytes[page * PAGE..][..PAGE].fill(0);
        scratch.write("db", bytes);
        let text = scratch.run("", &["import", "db", "--dry-run"], 1).await;
        let summary = format!("{before}; the source was not read to its end");
        assert_says(&text, &["unread: ", summary.as_str()]);
        let text = scratch.run("", &["import", "db", "--dry-run", "--json"], 1).await;
        assert_says(&text, &[r#""finished":false"#, r#""unread":1"#]);
    }
}

#[cfg(unix)]
#[tokio::test]
async fn links_and_special_files_neither_hang_an_import_nor_redirect_an_export() {
    use std::os::unix::fs::symlink;
    let scratch = Scratch::new();
    let peer = scratch.start("data").await;
    scratch.write("in/notes/a.json", r#"{"n": 1}"#);
    for (target, link) in [("..", "notes/up"), ("notes/a.json", "b.json"), ("loop.json", "loop.json")] {
        symlink(target, scratch.path("in").join(link)).unwrap();
    }
    assert!(Command::new("mkfifo").arg(scratch.path("in/pipe.yjs")).status().await.unwrap().success());
    let text = scratch.run(&url(&peer), &["import", "in"], 1).await;
    assert_says(
        &text,
        &["2 imported, 2 failed", "pipe.yjs: it is not a regular file", "up: it is a link to a folder"],
    );
    assert_says(&scratch.run(&url(&peer), &["import", "in/pipe.yjs"], 1).await, &["nor a regular file"]);

    scratch.write("elsewhere/file", "untouched");
    fs::create_dir(scratch.path("out")).unwrap();
    symlink("../elsewhere", scratch.path("out/notes")).unwrap();
    symlink("../elsewhere/file", scratch.path("out/b.crdt")).unwrap();
    let text = scratch.run(&url(&peer), &["export", "", "out"], 1).await;
    assert_says(
        &text,
        &["1 exported, 1 failed", "failed: notes/a: cannot write to out/notes: it is a symbolic link"],
    );
    assert_eq!(files(&scratch.path("elsewhere")), ["file"]);
    assert_eq!(fs::read_to_string(scratch.path("elsewhere/file")).unwrap(), "untouched");
    assert!(fs::symlink_metadata(scratch.path("out/b.crdt")).unwrap().is_file());
}

#[tokio::test]
async fn a_rate_limit_is_waited_for_and_a_refused_token_stops_at_once() {
    let scratch = Scratch::new();
    scratch.write_many(30);
    scratch.write("keys", "the-signing-key-of-the-tests-of-imports");
    let (address, keys) = (free_address(), scratch.path("keys"));
    let flags = ["--keys", keys.to_str().unwrap(), "--quota", "* edits=20"];
    let to = address.to_string();
    assert_says(&scratch.run(&to, &["import", "in"], 4).await, &["cannot reach the daemon"]);
    let _process = Process::start(&scratch.path("data"), address, &flags).await;
    assert_says(&scratch.run(&to, &["import", "in"], 1).await, &["refused", "--access-token"]);

    scratch.write("in/secret/a.json", "{}");
    let grants = ["access-token", "--keys", "keys", "--write", "0*", "--write", "1*", "--write", "2*"];
    let token = scratch.run(&to, &grants, 0).await;
    let text = scratch.run(&to, &["import", "in", "--access-token", token.lines().next().unwrap()], 1).await;
    assert_says(
        &text,
        &["23 imported, 8 failed", "secret/a: the daemon refused it: the access token does not allow"],
    );
}

#[tokio::test]
async fn an_import_outlasts_a_restart_of_the_daemon_and_stops_if_it_stays_down() {
    let scratch = Scratch::new();
    scratch.write_many(20);
    let address = free_address();
    let to = address.to_string();
    let start = |flags| Process::spawn(&scratch.path("data"), address, flags);
    // The quota holds the import back until the daemon is killed.
    let kill_at_first = async |process: Process, prefix: &str| {
        let list = format!("/v1/docs?prefix={prefix}");
        while !http::get(&to, &list, PATIENCE).await.unwrap().1.contains("\"name\"") {
            pause().await;
        }
        drop(process);
    };
    let mut slow = start(&["--quota", "* edits=1"]);
    slow.ready().await;
    let import = scratch.run(&to, &["import", "in", "--prefix", "a/", "--timeout", "0.5"], 4);
    let (text, ()) = tokio::join!(import, kill_at_first(slow, "a/"));
    assert_says(&text, &["stopped after", "cannot reach the daemon"]);

    let mut slow = start(&["--quota", "* edits=1"]);
    slow.ready().await;
    let restart = async {
        kill_at_first(slow, "b/").await;
        start(&[])
    };
    let (_, _process) =
        tokio::join!(scratch.run(&to, &["import", "in", "--prefix", "b/", "--timeout", "30"], 0), restart);
    assert_says(&scratch.run(&to, &["export", "b/", "out"], 0).await, &["20 exported"]);
}
