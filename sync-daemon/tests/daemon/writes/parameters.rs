//! Query strings as HTTP libraries write them, and misspelled parameters.

use super::{JSON, Server};

/// `?disk=2` was ignored, and `DELETE /v1/doc/NAME?id=draft` deleted the document instead of a version.
#[tokio::test(flavor = "multi_thread")]
async fn an_unknown_parameter_is_refused_and_changes_nothing() {
    let server = Server::start().await;
    assert_eq!(server.send("PUT a?_=1", &[JSON], r#"{"n":1}"#).await.status, 201);
    for (line, hint) in [
        ("PUT a?disk=2", "`disk`; this request takes kind, text, counter, disks, wait, lease, fence"),
        ("GET /v1/changes?since=now", "`since`"),
        ("GET /v1/docs?prefx", "`prefx`"),
        ("POST /v1/restore/a?version=draft", "`version`"),
        ("DELETE a?id=draft", "/v1/version/NAME"),
    ] {
        let reply = server.send(line, &[JSON, "accept: application/json"], r#"{"n":2}"#).await;
        assert_eq!(reply.summary(), "400 invalid_parameter", "{line}");
        assert!(reply.field("detail").contains(hint), "{}", reply.text());
    }
    assert_eq!(server.get("a?any=1").await.json()["n"], 1);
}

/// A prefix that `URLSearchParams` had encoded matched nothing.
#[tokio::test(flavor = "multi_thread")]
async fn a_plus_is_a_space_in_a_query_but_not_in_a_path() {
    let server = Server::start().await;
    for name in ["my%20doc", "my+doc"] {
        assert_eq!(server.send(&format!("PUT {name}"), &[JSON], r#"{"n":1}"#).await.status, 201);
    }
    for (prefix, name) in [("my+d", "my doc"), ("my%2Bd", "my+doc")] {
        assert_eq!(server.get(&format!("/v1/docs?prefix={prefix}")).await.json()["docs"][0]["name"], name);
        assert_eq!(
            server.get(&format!("/v1/changes?prefix={prefix}")).await.json()["changes"][0]["doc"],
            name
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_parameter_of_event_source_polyfills_overrides_the_cursor() {
    let server = Server::start().await;
    let start = server.get("/v1/changes").await.field("cursor");
    server.send("PUT a", &[JSON], r#"{"n":1}"#).await;
    let page = server.get(&format!("/v1/changes?cursor=now&lastEventId={start}")).await;
    assert_eq!(page.json()["changes"][0]["doc"], "a");
}
