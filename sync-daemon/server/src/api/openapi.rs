//! `GET /v1/openapi.json`: the description of the API. `.ci/schemathesis` checks it against a running daemon.
//!
//! `.ci/generated-client` checks it with a real generator. That parses each response as its first media type, so bytes come
//! before JSON, and it cannot choose between two types of request.

use std::sync::LazyLock;

use futures_util::FutureExt;
use serde_json::Value;

use super::response::{self, Response};
use super::{Auth, Method, Path, Request, Route, route};

pub(super) const ROUTES: &[Route] =
    &[route(Method::Get, Path::Exact("/v1/openapi.json"), Auth::Public, |r| get(r).boxed())];

/// One object with the members of both files. They are joined as text, which keeps their order and layout.
static DOCUMENT: LazyLock<String> = LazyLock::new(|| {
    let operations = include_str!("openapi/operations.json").trim_end().strip_suffix('}').unwrap_or_default();
    let components = include_str!("openapi/components.json").strip_prefix('{').unwrap_or_default();
    format!("{},{components}", operations.trim_end())
});

/// The server's URL is relative, which suits any proxy. Some tools need an absolute one, so a public URL replaces it.
async fn get(request: Request) -> Response {
    let public_url = request.api().policy().public_url().cloned();
    let server = Value::from(public_url.map_or("..".to_owned(), |url| url.http_base()));
    response::ok("application/json", DOCUMENT.replacen(r#""url": "..""#, &format!(r#""url": {server}"#), 1))
}
