//! The health checks, `GET /healthz` and `GET /readyz`.

use hyper::StatusCode;
use sync_daemon_engine::documents::Documents;
use sync_daemon_store::error::PeerError;

use super::Request;
use super::response::{Response, stopping, text, unavailable};

pub(super) const STANDBY: &str = "this daemon is a standby: another one is active on its database";

/// `/healthz` fails once a task or thread of the peer has died.
pub(super) async fn live(request: Request) -> Response {
    match request.services().tasks.supervisor().death() {
        Some(death) => unavailable(death.summary()),
        None => text(StatusCode::OK, "ok\n"),
    }
}

/// `/readyz` also fails once the store has failed or the daemon is about to stop, and reports quarantined documents.
pub(super) async fn ready(request: Request) -> Response {
    let documents = request.documents();
    // Document names and panic messages are only for clients that may read everything.
    let show_details = request.may_read_all() && request.is_allowed_host();
    if let Some(death) = request.services().tasks.supervisor().death() {
        return unavailable(if show_details { death.to_string() } else { death.summary() });
    }
    if request.services().sockets.is_leaving() {
        return stopping();
    }
    if let Some(reason) = documents.store().outage() {
        // The reason may name hosts and roles.
        return unavailable(if show_details {
            PeerError::Unavailable(reason).to_string()
        } else {
            "the database is unavailable".to_owned()
        });
    } else if documents.store().is_confirmed_standby().await {
        return unavailable(STANDBY);
    }
    match documents.store().failure().await {
        Ok(None) => text(StatusCode::OK, &summary(documents, show_details)),
        Ok(Some(reason)) => unavailable(format!("the store has failed: {reason}")),
        Err(error) => unavailable(error),
    }
}

fn summary(documents: &Documents, show_names: bool) -> String {
    let remarks = [
        (documents.is_read_only(), ", read-only"),
        (!documents.store().exists(), ", in memory only"),
        (documents.store().is_bus_down(), ", but the bus is unavailable"),
    ];
    let remarks =
        String::from_iter(remarks.iter().filter(|(applies, _)| *applies).map(|(_, remark)| *remark));
    let quarantined = documents.store().quarantined();
    if quarantined.is_empty() {
        return format!("ok{remarks}\n");
    }
    let names = if show_names { format!(":\n{}", quarantined.join("\n")) } else { String::new() };
    format!("ok{remarks}, except for damage in quarantine ({} reported){names}\n", quarantined.len())
}
