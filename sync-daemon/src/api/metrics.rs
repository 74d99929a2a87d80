//! `GET /metrics`: the peer's metrics in the Prometheus text format.

use super::Request;
use super::response::{self, Response};
use crate::metrics::scrape;

/// `?within=PREFIX` selects the documents that are counted.
pub(super) async fn get(request: Request) -> Response {
    match scrape::text(request.peer(), &request.query("within").unwrap_or_default()).await {
        Ok(text) => response::ok(scrape::CONTENT_TYPE, text),
        Err(error) => response::unavailable(error),
    }
}
