//! The web console: its page at `/`, and the files in `console/` that the page loads.

use futures_util::FutureExt;
use hyper::StatusCode;
use hyper::header::{self, HeaderValue};

use super::Auth::Public;
use super::Method::Get;
use super::Path::{Exact, Prefix};
use super::response::{self, Response, text};
use super::{Request, Route, route};

pub(super) const ROUTES: &[Route] = &[
    route(Get, Exact("/"), Public, |r| page(r).boxed()),
    route(Get, Prefix("/console/"), Public, |r| file(r).boxed()),
];

/// The page runs only the daemon's own files, contacts only the daemon, cannot turn text into markup, and
/// cannot be framed.
const CONTENT_SECURITY_POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; \
    img-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; \
    require-trusted-types-for 'script'";

/// Pairs each name with the content of that file.
macro_rules! embed {
    ($($name:literal),* $(,)?) => { &[$(($name, include_str!(concat!("console/", $name)))),*] };
}

const FILES: &[(&str, &str)] = embed![
    "api.js",
    "changes.js",
    "chart.js",
    "clients.js",
    "console.css",
    "devices.js",
    "document.js",
    "dom.js",
    "format.js",
    "graph.js",
    "health.js",
    "icon.svg",
    "layout.js",
    "main.js",
    "network.js",
    "rates.js",
    "search.js",
    "value.js",
    "versions.js",
];

async fn page(_: Request) -> Response {
    serve("text/html; charset=utf-8", include_str!("console/index.html"))
}

async fn file(request: Request) -> Response {
    let Some((name, content)) = FILES.iter().find(|(name, _)| *name == request.tail()) else {
        return text(StatusCode::NOT_FOUND, "not found\n");
    };
    let content_type = match name.rsplit_once('.') {
        Some((_, "css")) => "text/css; charset=utf-8",
        Some((_, "svg")) => "image/svg+xml",
        _ => "text/javascript; charset=utf-8",
    };
    serve(content_type, content)
}

fn serve(content_type: &'static str, content: &'static str) -> Response {
    let mut response = response::ok(content_type, content);
    for (name, value) in [
        (header::CONTENT_SECURITY_POLICY, CONTENT_SECURITY_POLICY),
        (header::X_FRAME_OPTIONS, "DENY"),
        (header::REFERRER_POLICY, "no-referrer"),
    ] {
        response.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    response
}
