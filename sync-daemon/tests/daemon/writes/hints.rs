//! The advice in the refusal of a valid body that has the wrong name or content type.

use automerge::transaction::Transactable;
use automerge::{AutoCommit, ROOT};

use crate::support::{BINARY, JSON, MERGE, PATCH, Server, yjs_update};

#[tokio::test(flavor = "multi_thread")]
async fn an_update_of_another_library_for_a_doc_is_told_the_right_names() {
    let (server, mut automerge) = (Server::start().await, AutoCommit::new());
    automerge.put(ROOT, "n", 1).unwrap();
    server.send("PUT notes/a", &[JSON], r#"{"n": 1}"#).await;
    for update in [yjs_update(7, "hello"), automerge.save()] {
        for line in ["POST welcome", "POST notes/a"] {
            let reply = server.send(line, &[BINARY], &update).await;
            let detail = reply.field("detail");
            assert_eq!(reply.summary(), "400 invalid_update");
            assert!(detail.contains("`yjs/ROOM`") && detail.contains("`automerge:ID`"), "{detail}");
        }
    }
    let detail = server.send("POST yjs/a", &[BINARY], [1, 1, 7]).await.field("detail");
    assert!(!detail.contains("yjs/ROOM"), "{detail}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_patch_with_the_wrong_content_type_is_told_the_right_one() {
    let (server, operations) = (Server::start().await, r#"[{"op": "remove", "path": "/n"}]"#);
    server.send("PUT notes/a", &[JSON], r#"{"n": 1}"#).await;
    for (line, content_type, body, ending) in [
        ("PATCH notes/a", MERGE, operations, "`Content-Type: application/json-patch+json`, or `put --patch`"),
        ("PUT notes/a", JSON, operations, "`Content-Type: application/json-patch+json`, or `put --patch`"),
        (
            "PATCH notes/a",
            PATCH,
            r#"{"n": 2}"#,
            "`Content-Type: application/merge-patch+json`, or `put --merge`",
        ),
        ("PUT notes/a", JSON, "[1]", "not an array"),
        ("PATCH notes/a", PATCH, r#"{"op": "remove", "path": "/n"}"#, "an array of operations"),
    ] {
        let detail = server.send(line, &[content_type], body).await.field("detail");
        assert!(detail.ends_with(ending), "{line} {body}: {detail}");
    }
    assert_eq!(server.get("notes/a").await.text().trim(), r#"{"n":1}"#);
}
