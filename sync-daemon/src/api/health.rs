//! The health checks `/healthz` and `/readyz`.

use hyper::StatusCode;

use crate::net::listener::{Reply, text};
use crate::peer::Peer;

/// The answer of `/healthz`, which fails once a task or thread of the peer has died.
pub(crate) fn live(peer: &Peer) -> Reply {
    match peer.supervisor().death() {
        Some(death) => unavailable(&death.summary()),
        None => text(StatusCode::OK, "ok\n"),
    }
}

/// The answer of `/readyz`, which also fails once the store has. The names of quarantined documents and the message of a
/// panic are included only if the client may see all `names`.
pub(crate) async fn ready(peer: &Peer, names: bool) -> Reply {
    if let Some(death) = peer.supervisor().death() {
        return unavailable(&if names { death.to_string() } else { death.summary() });
    }
    match peer.store_failure().await {
        Ok(None) => text(StatusCode::OK, &summary(peer, names)),
        Ok(Some(reason)) => unavailable(&format!("the store has failed: {reason}")),
        Err(error) => unavailable(&error.to_string()),
    }
}

fn unavailable(cause: &str) -> Reply {
    text(StatusCode::SERVICE_UNAVAILABLE, &format!("{cause}\n"))
}

fn summary(peer: &Peer, names: bool) -> String {
    let what = peer.quarantined();
    if what.is_empty() {
        return if peer.has_store() { "ok\n" } else { "ok, in memory only\n" }.to_owned();
    }
    let names = if names { format!(":\n{}", what.join("\n")) } else { String::new() };
    format!("ok, except for damage in quarantine ({} reported){names}\n", what.len())
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::PeerConfig;
    use crate::api::client;
    use crate::lane::driver::Command;

    const PATIENCE: Duration = Duration::from_secs(30);

    async fn start() -> Peer {
        let listen = Some("127.0.0.1:0".parse().unwrap());
        Peer::start(PeerConfig { listen, ..PeerConfig::new("daemon") }).await.unwrap()
    }

    async fn get(peer: &Peer, path: &str) -> (u16, String) {
        let (status, body) =
            client::get(&peer.local_addr().unwrap().to_string(), path, PATIENCE).await.unwrap();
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
