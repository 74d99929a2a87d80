//! The OpenAPI document describes exactly the routes that exist. `.ci/schemathesis` checks their responses.

use std::collections::BTreeSet;

use serde_json::Value;
use sync_daemon::internal::http;
use sync_daemon::{Peer, PeerConfig, PeerOptions};

use crate::support::{PATIENCE, daemon, new_keys};

/// Fetches the document without a token from a daemon that requires one.
async fn document(public_url: Option<&str>) -> Value {
    let mut options = PeerOptions::default();
    options.public_url = public_url.map(str::to_owned);
    let keys = Some(new_keys());
    let peer = Peer::start_with(PeerConfig { keys, ..daemon("a", &[]) }, options).await.unwrap();
    let address = peer.local_addr().unwrap().to_string();
    let (status, body) = http::get(&address, "/v1/openapi.json", PATIENCE).await.unwrap();
    assert_eq!(status, 200, "{body}");
    serde_json::from_str(&body).unwrap()
}

#[tokio::test]
async fn the_document_has_every_route_and_no_other() {
    let mut described = BTreeSet::new();
    for (path, item) in document(None).await["paths"].as_object().unwrap() {
        for method in item.as_object().unwrap().keys().filter(|key| *key != "parameters") {
            described.insert(format!(
                "{} {}",
                method.to_uppercase(),
                path.replace("{hash}/", "").replace("{name}", "*")
            ));
        }
    }
    let is_api = |route: &String| {
        [" /v1/", " /healthz", " /readyz", " /metrics"].iter().any(|path| route.contains(path))
    };
    assert_eq!(described, BTreeSet::from_iter(http::routes().into_iter().filter(is_api)));
}

#[tokio::test]
async fn every_reference_has_a_target_and_every_component_is_used() {
    let document = document(None).await;
    let text = document.to_string();
    let references = text.split(r##""$ref":"#/components/"##).skip(1);
    let used: BTreeSet<String> = references.map(|rest| rest.split('"').next().unwrap().to_owned()).collect();
    let defined = ["headers", "parameters", "responses", "schemas"].into_iter().flat_map(|group| {
        document["components"][group].as_object().unwrap().keys().map(move |name| format!("{group}/{name}"))
    });
    assert_eq!(used, defined.collect());
}

#[tokio::test]
async fn errors_are_described_as_problem_details_under_v1_and_as_text_elsewhere() {
    let document = document(None).await;
    for (path, item) in document["paths"].as_object().unwrap() {
        let operations = item.as_object().unwrap().values();
        let responses = operations.filter_map(|operation| operation["responses"].as_object()).flatten();
        for (status, response) in responses.filter(|(status, _)| status.starts_with(['4', '5'])) {
            let target = response["$ref"].as_str().and_then(|pointer| document.pointer(&pointer[1..]));
            let content = &target.unwrap_or(response)["content"];
            let types = ["application/problem+json", "text/plain"].map(|name| content.get(name).is_some());
            assert_eq!(types, [path.starts_with("/v1/"), !path.starts_with("/v1/")], "{status} of {path}");
        }
    }
}

#[tokio::test]
async fn the_server_is_relative_to_the_document_unless_there_is_a_public_url() {
    for (public_url, server) in
        [(None, ".."), (Some("wss://localhost:8443/crdt/sync"), "https://localhost:8443/crdt")]
    {
        assert_eq!(document(public_url).await["servers"][0]["url"], server);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_schema_of_a_token_shows_both_of_its_forms() {
    let schema = &document(None).await["components"]["schemas"]["Token"];
    let tokens = schema["examples"].as_array().unwrap().iter().map(|text| text.as_str().unwrap());
    let tokens = tokens.map(|text| text.parse::<sync_daemon::VersionToken>().unwrap().to_string());
    assert_eq!(Vec::from_iter(tokens.map(|token| token.starts_with("sum."))), [false, true]);
    assert!(schema.get("pattern").is_none());
}
