//! Query strings as HTTP libraries write them, and misspelled parameters.

use std::collections::BTreeSet;

use serde_json::Value;
use sync_daemon::internal::http;

use crate::support::{JSON, Server};

/// `?disk=2` was ignored, and `DELETE /v1/doc/NAME?id=draft` deleted the document instead of a version.
#[tokio::test(flavor = "multi_thread")]
async fn an_unknown_parameter_is_refused_and_changes_nothing() {
    let server = Server::start().await;
    assert_eq!(server.send("PUT a?_=1", &[JSON], r#"{"n":1}"#).await.status, 201);
    for (line, hint) in [
        (
            "PUT a?disk=2",
            "`disk`; this request takes kind, text, counter, set, key, movable, disks, wait, lease, fence",
        ),
        ("GET /v1/changes?since=now", "`since`"),
        ("GET /v1/docs?prefx", "`prefx`"),
        ("POST /v1/restore/a?version=draft", "`version`"),
        ("DELETE a?id=draft", "/v1/version/NAME"),
        ("DELETE a?dry_run=true", "`dry_run`"),
        ("DELETE a?lease", "fence"),
    ] {
        let reply = server.send(line, &[JSON, "accept: application/json"], r#"{"n":2}"#).await;
        assert_eq!(reply.summary(), "400 invalid_parameter", "{line}");
        assert!(reply.field("detail").contains(hint), "{}", reply.text());
    }
    assert_eq!(server.get("a?_any=1").await.json()["n"], 1);
}

/// The names of the query parameters that the OpenAPI document gives a route, if it has the route.
fn described(document: &Value, method: &str, path: &str) -> Option<BTreeSet<String>> {
    let item =
        ["{name}", "{hash}/{name}"].iter().find_map(|tail| document["paths"].get(path.replace('*', tail)))?;
    let operation = item.get(method.to_lowercase())?;
    let parameters =
        [item, operation].into_iter().filter_map(|it| it["parameters"].as_array()).flatten().map(
            |parameter| {
                parameter["$ref"].as_str().map_or(parameter, |target| document.pointer(&target[1..]).unwrap())
            },
        );
    assert!(operation["responses"].get("400").is_some(), "{method} {path}");
    Some(
        parameters
            .filter(|it| it["in"] == "query")
            .map(|it| it["name"].as_str().unwrap().to_owned())
            .collect(),
    )
}

/// Most routes ignored what they did not know, so `DELETE /v1/doc/NAME?dry_run=true` deleted the document.
#[tokio::test(flavor = "multi_thread")]
async fn every_route_takes_the_parameters_that_are_described_and_no_others() {
    let server = Server::start().await;
    let document = server.get("/v1/openapi.json").await.json();
    let mut lenient = Vec::new();
    for route in http::routes() {
        let reply = server.send(&format!("{}?dry_run=true", route.replace('*', "a")), &[], "").await;
        let Some((_, known)) = reply.text().split_once("unknown parameter `dry_run`; this request takes ")
        else {
            lenient.push(route);
            continue;
        };
        assert_eq!(reply.status, 400, "{route}");
        let known = known.split([';', '"', '\n']).next().unwrap().split(", ").filter(|name| *name != "none");
        let (method, path) = route.split_once(' ').unwrap();
        let described = described(&document, method, path).unwrap_or_default();
        assert_eq!(BTreeSet::from_iter(known.map(str::to_owned)), described, "{route}");
    }
    lenient.sort();
    assert_eq!(lenient, ["GET /automerge-repo", "GET /hocuspocus", "GET /sync", "GET /yjs/*"]);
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
