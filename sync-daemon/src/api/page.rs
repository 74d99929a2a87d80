//! `GET /`: a web page that shows the peer's links and documents.

use hyper::header::{self, HeaderValue};

use super::Request;
use super::response::{self, Response};

/// The page runs only its own code, and contacts only this daemon.
const CONTENT_SECURITY_POLICY: &str =
    "default-src 'none'; script-src 'unsafe-inline'; style-src 'unsafe-inline'; connect-src 'self'";

pub(super) async fn get(_: Request) -> Response {
    let mut response = response::ok("text/html; charset=utf-8", include_str!("page.html"));
    let policy = HeaderValue::from_static(CONTENT_SECURITY_POLICY);
    response.headers_mut().insert(header::CONTENT_SECURITY_POLICY, policy);
    response
}
