//! `GET /metrics`: the peer's metrics in the Prometheus text format.

use sync_daemon_services::metrics::scrape;

use super::Request;
use super::response::{self, Response};

/// `?within=PREFIX` selects the documents that are counted.
pub(super) async fn get(request: Request) -> Response {
    let services = request.services();
    let status = match services.monitor.status(&request.query("within").unwrap_or_default(), 0).await {
        Ok(status) => status,
        Err(error) => return response::unavailable(error),
    };
    let expiry = request.api().tls().and_then(|tls| tls.expiry());
    response::ok(scrape::CONTENT_TYPE, scrape::text(&status, request.store(), &services.instruments, expiry))
}
