//! What a released version stored opens, whole, in this one.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use flate2::read::GzDecoder;
use ring::digest::{SHA256, digest};
use serde_json::{Value, json};
use sync_daemon::Status;
use sync_daemon::internal::http;
use tokio::net::TcpListener;

use crate::support::{MERGE, PATIENCE, Process, free_address, get, program, send, until};

fn released(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released").join(path)
}

fn read_json(path: &str) -> Value {
    serde_json::from_slice(&std::fs::read(released(path)).unwrap()).unwrap()
}

pub(crate) fn unpack(sample: &str, dir: &Path) {
    let sample = released(sample);
    for file in ["store.redb", "store.log", "store.log2"] {
        let mut packed = GzDecoder::new(File::open(sample.join(format!("{file}.gz"))).unwrap());
        std::io::copy(&mut packed, &mut File::create(dir.join(file)).unwrap()).unwrap();
    }
}

#[tokio::test]
async fn a_store_of_format_8_has_every_value() {
    let typed = "0123456789".repeat(90) + "!";
    // The digests are those that the released daemon showed. Deleted documents have no value.
    let expected = [
        (
            "automerge:3Nbh97C3AZxbN285WmcreQmh1fHi",
            "f9d25e32",
            json!({"title": "in the tables", "cards": ["a", "b", "in the log"]}),
        ),
        (&"l".repeat(128), "997857fc", json!({"name": "longest"})),
        (&"n".repeat(128), "e2586a8d", json!({"name": "longest"})),
        ("notes/both", "3ad620f4", json!({"first": "tables", "second": "log"})),
        ("notes/deleted", "cab6c51f", Value::Null),
        ("notes/deleted-in-log", "4c5e7a0d", Value::Null),
        ("notes/filler", "62bbb6c3", Value::Null),
        ("notes/log", "216b10d0", json!({"only": "log"})),
        ("notes/tables", "74efa6b5", json!({"city": "Zürich", "count": 3})),
        ("yjs/page", "3f653841", json!({"text": "in the tables and in the log"})),
        ("yjs/typed", "2d7636b2", json!({"text": typed})),
    ];
    let dir = tempfile::tempdir().unwrap();
    unpack("store-format-8", dir.path());
    // The first start upgrades the store, and the second one reads the result.
    for _ in 0..2 {
        let daemon = Process::start(dir.path(), free_address(), &[]).await;
        let host = daemon.address.to_string();
        let get = async |path: &str| http::get(&host, path, PATIENCE).await.unwrap();
        for (name, _, value) in &expected {
            let (code, body) = get(&format!("/v1/doc/{}", http::encode_percent(name))).await;
            match value {
                Value::Null => assert_eq!(code.as_u16(), 410, "{name}: {body}"),
                value => assert_eq!(serde_json::from_str::<Value>(&body).unwrap(), *value, "{name}"),
            }
        }
        let status: Status = serde_json::from_str(&get("/v1/status").await.1).unwrap();
        let listed: Vec<_> = status.docs.iter().map(|doc| (&*doc.name, &*doc.digest)).collect();
        assert_eq!(listed, expected.each_ref().map(|(name, digest, _)| (*name, *digest)));
        assert_eq!((&*status.store, status.quarantined), ("ok", vec![]));
        assert!(status.id.starts_with("953206f9-943a-45d5"), "the store keeps its id: {}", status.id);
    }
}

/// Checks that `actual` has all that `expected` has. Later versions may add fields.
#[track_caller]
fn assert_has(actual: &Value, expected: &Value) {
    match (actual, expected) {
        (Value::Object(_), Value::Object(fields)) => {
            for (key, field) in fields {
                assert_has(&actual[key], field);
            }
        }
        (Value::Array(items), Value::Array(expected_items)) if items.len() == expected_items.len() => {
            for (item, expected_item) in items.iter().zip(expected_items) {
                assert_has(item, expected_item);
            }
        }
        _ => assert_eq!(actual, expected),
    }
}

/// A copy of the store of format 12, and what its daemon answered.
fn store_of_format_12() -> (tempfile::TempDir, Value) {
    let dir = tempfile::tempdir().unwrap();
    unpack("store-format-12/embedded/data", dir.path());
    (dir, read_json("store-format-12/embedded/answers.json"))
}

/// The store's members have addresses that are not this test's. Only a daemon with `--mesh` would dial them.
async fn start_without_mesh(dir: &Path) -> Process {
    Process::start(dir, free_address(), &[]).await
}

#[tokio::test]
async fn a_store_of_format_12_has_its_compact_document_and_restores_its_trash() {
    let (dir, recorded) = store_of_format_12();
    let sha256 = |n: u32| data_encoding::HEXLOWER.encode(digest(&SHA256, n.to_string().as_bytes()).as_ref());
    let assert_boards = async |daemon: &Process, todo: Value| {
        let mut board = json!({"todo": todo, "done": [{"id": 1, "notes": "milk"}]});
        assert_eq!(get(daemon.address, "board").await.json_with(200), board);
        board["hashes"] = (0..1_100).map(sha256).collect();
        assert_eq!(get(daemon.address, "large").await.json_with(200), board);
    };

    let daemon = start_without_mesh(dir.path()).await;
    assert_boards(&daemon, json!([{"id": 4, "notes": "rice"}])).await;
    assert_eq!(get(daemon.address, "last").await.json_with(200), json!({"only": "log"}));
    for name in ["board", "large"] {
        let trash = get(daemon.address, &format!("{name}?trash=true")).await.json_with(200);
        assert_has(&trash, &recorded["answers"][format!("doc/{name}?trash=true")]);
        // A record returns from the trash with the fields that the write lacks.
        let ids = json!({"todo": [{"id": 2}, {"id": 3}, {"id": 4, "notes": "rice"}]});
        let line = format!("PATCH {name}?declared=true");
        assert_eq!(send(daemon.address, &line, &[MERGE], ids.to_string()).await.summary(), "200 durable");
    }
    drop(daemon);

    let daemon = start_without_mesh(dir.path()).await;
    let todo =
        json!([{"id": 2, "notes": "rye bread"}, {"id": 3, "notes": "tea"}, {"id": 4, "notes": "rice"}]);
    assert_boards(&daemon, todo).await;
    for path in ["board?trash=true", "large?trash=true"] {
        assert_eq!(get(daemon.address, path).await.json_with(200)["trash"], json!([]));
    }
    let status = daemon.status().await;
    assert_eq!((&*status.store, status.quarantined), ("ok", vec![]));
}

#[tokio::test]
async fn a_store_of_format_12_exports_its_dropped_copies() {
    let (dir, recorded) = store_of_format_12();
    let job = json!({"job": {"edits": 2}});
    let expected = [
        ("jobs/automerge", &job),
        ("jobs/doc", &job),
        ("jobs/late", &job),
        ("jobs/typed", &json!(2)),
        ("jobs/yjs", &job),
    ];
    // The first start finds one of the copies in the log, and the second one in the tables.
    for _ in 0..2 {
        let daemon = start_without_mesh(dir.path()).await;
        let listed = get(daemon.address, "/v1/docs?dropped=true").await.json_with(200);
        assert_has(&listed, &recorded["answers"]["docs?dropped=true"]);
        for (name, content) in expected {
            assert_eq!(get(daemon.address, name).await.status, 410, "{name}");
            let exported = program(&["dropped", "export", name]).to(daemon.address).run().await.success();
            assert_eq!(serde_json::from_str::<Value>(&exported).unwrap(), *content, "{name}");
        }
    }
}

#[tokio::test]
async fn a_store_of_format_12_misses_its_members_until_they_are_retired() {
    let (dir, recorded) = store_of_format_12();
    let daemon = start_without_mesh(dir.path()).await;
    until("the members are listed", async || !daemon.status().await.members.is_empty()).await;
    let members = daemon.status().await.members;
    assert_has(&json!(members), &recorded["members"]);
    assert!(members.iter().all(|member| !member.connected && member.last_seen_ms > 0), "{members:?}");

    program(&["peers", "retire", "shop-1"]).to(daemon.address).run().await.says(0, "retired shop-1");
    let names = Vec::from_iter(daemon.status().await.members.into_iter().map(|member| member.name));
    assert_eq!(names, ["shop-2"]);
}

/// Returns an address that hangs up on everybody, and whether it has been dialed.
async fn listen() -> (String, Arc<AtomicBool>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = format!("ws://{}", listener.local_addr().unwrap());
    let is_dialed = Arc::new(AtomicBool::new(false));
    let flag = Arc::clone(&is_dialed);
    tokio::spawn(async move {
        while listener.accept().await.is_ok() {
            flag.store(true, Ordering::SeqCst);
        }
    });
    (address, is_dialed)
}

#[tokio::test]
async fn the_saved_addresses_of_a_mesh_are_dialed_without_a_seed() {
    let mut saved = read_json("mesh-addresses/mesh.json");
    let (mut expected, mut wanted) = (Vec::new(), Vec::new());
    for member in saved["members"].as_array_mut().unwrap() {
        // Any program may have the sample's ports by now, so the daemon gets those of this test instead.
        let (address, is_dialed) = listen().await;
        member["address"] = json!(address);
        if member["is_retired"] == false {
            expected.push(json!({"id": member["store"], "name": member["name"], "address": address}));
        }
        if member["prefixes"] == json!([""]) {
            wanted.push(is_dialed);
        }
    }
    assert_eq!((expected.len(), wanted.len()), (3, 2));
    expected.sort_by_key(|member| member["id"].to_string());
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("mesh.json"), saved.to_string()).unwrap();

    let flags = ["--name", "new", "--mesh", "--cluster", "shops"];
    let daemon = Process::start(dir.path(), free_address(), &flags).await;
    let mut offered = daemon.status().await.mesh;
    offered.retain(|member| member.name != "new");
    assert_has(&json!(offered), &json!(expected));
    let are_dialed = async || wanted.iter().all(|is_dialed| is_dialed.load(Ordering::SeqCst));
    until("the members with all documents are dialed", are_dialed).await;
}
