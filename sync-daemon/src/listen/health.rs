//! The health checks `/healthz` and `/readyz`.

use hyper::StatusCode;

use super::{Reply, text};
use crate::peer::Peer;

/// The answer of `/healthz`.
pub(super) fn live(_peer: &Peer) -> Reply {
    text(StatusCode::OK, "ok\n")
}

/// The answer of `/readyz`. It counts the quarantined documents, and lists them if the client may see their `names`.
pub(super) async fn ready(peer: &Peer, names: bool) -> Reply {
    match peer.store_failure().await {
        Ok(None) => text(StatusCode::OK, &summary(peer, names)),
        Ok(Some(reason)) => {
            text(StatusCode::SERVICE_UNAVAILABLE, &format!("the store has failed: {reason}\n"))
        }
        Err(error) => text(StatusCode::SERVICE_UNAVAILABLE, &format!("{error}\n")),
    }
}

fn summary(peer: &Peer, names: bool) -> String {
    let what = peer.quarantined();
    if what.is_empty() {
        return if peer.has_store() { "ok\n" } else { "ok, in memory only\n" }.to_owned();
    }
    let names = if names { format!(":\n{}", what.join("\n")) } else { String::new() };
    format!("ok, except for {} unreadable documents in quarantine{names}\n", what.len())
}
