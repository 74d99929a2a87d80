//! `GET /v1/openapi.json`: the description of the API. `.ci/schemathesis` checks it against a running daemon.

use std::sync::LazyLock;

use futures_util::FutureExt;

use super::response::{self, Response};
use super::{Auth, Method, Path, Route, route};

pub(super) const ROUTES: &[Route] =
    &[route(Method::Get, Path::Exact("/v1/openapi.json"), Auth::Public, |_| get().boxed())];

/// One object with the members of both files. They are joined as text, which keeps their order and layout.
static DOCUMENT: LazyLock<String> = LazyLock::new(|| {
    let operations = include_str!("openapi/operations.json").trim_end().strip_suffix('}').unwrap_or_default();
    let components = include_str!("openapi/components.json").strip_prefix('{').unwrap_or_default();
    format!("{},{components}", operations.trim_end())
});

async fn get() -> Response {
    response::ok("application/json", DOCUMENT.as_str())
}
