//! The health checks, `GET /healthz` and `GET /readyz`.

use hyper::StatusCode;

use super::Request;
use super::response::{Response, stopping, text, unavailable};
use crate::error::PeerError;
use crate::peer::Peer;

pub(super) const STANDBY: &str = "this daemon is a standby: another one is active on its database";

/// `/healthz` fails once a task or thread of the peer has died.
pub(super) async fn live(request: Request) -> Response {
    match request.peer().supervisor().death() {
        Some(death) => unavailable(death.summary()),
        None => text(StatusCode::OK, "ok\n"),
    }
}

/// `/readyz` also fails once the store has failed or the daemon is about to stop, and reports quarantined documents.
pub(super) async fn ready(request: Request) -> Response {
    let peer = request.peer();
    // Document names and panic messages are only for clients that may read everything.
    let show_details = request.may_read_all() && request.is_allowed_host();
    if let Some(death) = peer.supervisor().death() {
        return unavailable(if show_details { death.to_string() } else { death.summary() });
    }
    if peer.is_leaving() {
        return stopping();
    }
    if let Some(reason) = peer.store_outage() {
        // The reason may name hosts and roles.
        return unavailable(if show_details {
            PeerError::Unavailable(reason).to_string()
        } else {
            "the database is unavailable".to_owned()
        });
    } else if peer.is_confirmed_standby().await {
        return unavailable(STANDBY);
    }
    match peer.store_failure().await {
        Ok(None) => text(StatusCode::OK, &summary(peer, show_details)),
        Ok(Some(reason)) => unavailable(format!("the store has failed: {reason}")),
        Err(error) => unavailable(error),
    }
}

fn summary(peer: &Peer, show_names: bool) -> String {
    let remarks = [
        (peer.options().read_only, ", read-only"),
        (!peer.has_store(), ", in memory only"),
        (peer.is_bus_down(), ", but the bus is unavailable"),
    ];
    let remarks =
        String::from_iter(remarks.iter().filter(|(applies, _)| *applies).map(|(_, remark)| *remark));
    let quarantined = peer.quarantined();
    if quarantined.is_empty() {
        return format!("ok{remarks}\n");
    }
    let names = if show_names { format!(":\n{}", quarantined.join("\n")) } else { String::new() };
    format!("ok{remarks}, except for damage in quarantine ({} reported){names}\n", quarantined.len())
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::PeerConfig;
    use crate::http_client::requests;
    use crate::lane::driver::Command;

    const PATIENCE: Duration = Duration::from_secs(30);

    async fn start() -> Peer {
        let listen = Some("127.0.0.1:0".parse().unwrap());
        Peer::start(PeerConfig { listen, ..PeerConfig::new("daemon") }).await.unwrap()
    }

    async fn get(peer: &Peer, path: &str) -> (u16, String) {
        let (status, body) =
            requests::get(&peer.local_addr().unwrap().to_string(), path, PATIENCE).await.unwrap();
        (status.as_u16(), body)
    }

    /// With one of its lanes gone, a daemon refused an eighth of all writes and still reported good health.
    #[tokio::test]
    async fn a_dead_lane_fails_both_checks() {
        let peer = start().await;
        assert_eq!(get(&peer, "/healthz").await.0, 200);
        peer.lanes().unwrap().get(3).unwrap().send(Command::Stop).await.unwrap();
        let noticed = async { while get(&peer, "/healthz").await.0 == 200 {} };
        tokio::time::timeout(PATIENCE, noticed).await.unwrap();
        for path in ["/healthz", "/readyz"] {
            assert_eq!(get(&peer, path).await, (503, "lane 3 has ended unexpectedly\n".to_owned()));
        }
    }

    #[tokio::test]
    async fn a_panic_is_reported_everywhere() {
        let peer = start().await;
        let task = peer.supervisor().watch("a dialer".to_owned(), async { panic!("out of bounds") });
        assert!(tokio::spawn(task).await.unwrap_err().is_panic());
        assert_eq!(get(&peer, "/healthz").await, (503, "a dialer has panicked\n".to_owned()));
        assert_eq!(get(&peer, "/readyz").await, (503, "a dialer has panicked: out of bounds\n".to_owned()));
        assert!(get(&peer, "/metrics").await.1.contains("\nsync_daemon_task_failed 1\n"));
        assert_eq!(peer.status().await.unwrap().failure.unwrap(), "a dialer has panicked: out of bounds");
    }

    #[tokio::test]
    async fn a_shutdown_is_not_a_failure() {
        let peer = start().await;
        peer.shutdown().await;
        assert!(peer.supervisor().death().is_none());
    }
}
