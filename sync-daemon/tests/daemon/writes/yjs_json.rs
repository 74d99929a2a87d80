//! The JSON of Yjs documents and of their versions.

use serde_json::json;
use yrs::{Array, Map, ReadTxn, StateVector, Text, Transact, XmlElementPrelim, XmlFragment};

use crate::support::{BINARY, JSON, Server};

async fn post(server: &Server, doc: &yrs::Doc) {
    let update = doc.transact().encode_state_as_update_v1(&StateVector::default());
    assert!(server.send("POST yjs/a", &[BINARY], update).await.summary().ends_with("durable"));
}

async fn save(server: &Server, doc: &str, name: &str) {
    let reply =
        server.send(&format!("POST /v1/versions/{doc}"), &[JSON], json!({"name": name}).to_string()).await;
    assert_eq!(reply.status, 201, "{}", reply.text());
}

#[tokio::test(flavor = "multi_thread")]
async fn whole_numbers_read_as_integers() {
    let (server, doc) = (Server::start().await, yrs::Doc::with_client_id(7));
    let (list, limit) = (doc.get_or_insert_array("n"), 2f64.powi(53));
    list.push_back(&mut doc.transact_mut(), 1);
    post(&server, &doc).await;
    save(&server, "yjs/a", "before").await;
    for number in [2_147_483_648.0, 1_766_000_000_000.0, limit, -limit, -0.0, 2_147_483_648.5, 1e300] {
        list.push_back(&mut doc.transact_mut(), number);
    }
    post(&server, &doc).await;
    save(&server, "yjs/a", "after").await;

    // `serde_json` tells 1 from 1.0.
    let expected = json!({"n": [1, 1_i64 << 31, 1_766_000_000_000_i64, 1_i64 << 53, -(1_i64 << 53), 0, 2_147_483_648.5, 1e300]});
    for path in [
        "yjs/a",
        "/v1/doc/yjs/a?view=rich",
        "/v1/version/yjs/a?id=after",
        "/v1/version/yjs/a?id=after&view=rich",
    ] {
        assert_eq!(server.get(path).await.json(), expected, "{path}");
    }
    let patch = server.get("/v1/diff/yjs/a?from=before").await.json();
    assert_eq!(patch[1], json!({"op": "add", "path": "/n/2", "value": 1_766_000_000_000_i64}));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_root_type_that_a_restore_has_emptied_is_no_difference() {
    let (server, doc) = (Server::start().await, yrs::Doc::with_client_id(7));
    doc.get_or_insert_text("title").push(&mut doc.transact_mut(), "Plan");
    post(&server, &doc).await;
    save(&server, "yjs/a", "v1").await;
    doc.get_or_insert_map("map").insert(&mut doc.transact_mut(), "key", 1);
    doc.get_or_insert_array("array").push_back(&mut doc.transact_mut(), 1);
    doc.get_or_insert_text("text").push(&mut doc.transact_mut(), "new");
    doc.get_or_insert_xml_fragment("xml").push_back(&mut doc.transact_mut(), XmlElementPrelim::empty("p"));
    post(&server, &doc).await;
    save(&server, "yjs/a", "v2").await;
    assert_eq!(server.send("POST /v1/restore/yjs/a?id=v1", &[], "").await.summary(), "200 durable");
    save(&server, "yjs/a", "v3").await;
    assert_eq!(server.get("yjs/a").await.json()["map"], json!({}));

    for view in ["plain", "rich"] {
        let diff = async |query| server.get(&format!("/v1/diff/yjs/a?{query}&view={view}")).await.json();
        let read = async |id| server.get(&format!("/v1/version/yjs/a?id={id}&view={view}")).await.json();
        for query in ["from=v1", "from=v1&to=v3", "from=v3&to=v1"] {
            assert_eq!(diff(query.to_owned()).await, json!([]), "{query}, {view}");
        }
        // A root type with content on one side is still compared.
        for (from, to) in [("v1", "v2"), ("v2", "v1"), ("v2", "v3"), ("v3", "v2")] {
            let patch: json_patch::Patch =
                serde_json::from_value(diff(format!("from={from}&to={to}")).await).unwrap();
            let mut patched = read(from).await;
            json_patch::patch(&mut patched, &patch).unwrap();
            assert_eq!(patched, read(to).await, "{from} to {to}, {view}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_empty_field_of_a_doc_is_a_difference() {
    let server = Server::start().await;
    server.send("PUT notes/a", &[JSON], r#"{"n": 1}"#).await;
    save(&server, "notes/a", "v1").await;
    server.send("PUT notes/a", &[JSON], r#"{"n": 1, "new": ""}"#).await;
    let patch = server.get("/v1/diff/notes/a?from=v1").await.json();
    assert_eq!(patch, json!([{"op": "add", "path": "/new", "value": ""}]));
}
