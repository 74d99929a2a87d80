//! `/sync`: the WebSocket endpoint for daemons and apps that speak the native sync protocol.

use sync_daemon_engine::conn;
use sync_daemon_engine::net::admission::RetryAfter;

use super::Request;
use super::response::{self, Response};

/// Upgrades the connection to a link. Answers 503 with `Retry-After` while too many clients are connecting.
pub(super) async fn connect(request: Request) -> Response {
    if !request.is_upgrade() {
        return response::upgrade_required();
    }
    let ticket = match request.admission().admit().await {
        Ok(ticket) => ticket,
        Err(RetryAfter { seconds }) => {
            request.documents().metrics().limit_hit("admission");
            return response::retry_after(seconds, "too many clients are connecting; try again later\n");
        }
    };
    let lanes = request.documents().lanes().clone();
    let granted = request.granted().cloned().unwrap_or_default();
    request.upgrade(granted, |socket| async move {
        let ws = socket.into_websocket(conn::settings()).await;
        conn::serve(ws, false, Some(ticket), lanes).await;
    })
}
