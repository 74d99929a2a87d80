//! Gateways for the clients of other libraries: y-websocket, Hocuspocus and automerge-repo. Each speaks its
//! own protocol on its own path.
//!
//! A gateway client is not a link of the sync node. Its changes are applied like local edits, and reach the
//! disk and other peers from there. Each change to a document is encoded once for all clients that have the
//! document open. A client that falls behind gets one delta with everything it missed, and nothing is read
//! from a client that does not read.
//!
//! `api/gateways.rs` has their routes. Without the `gateways` feature, `api/no_gateways.rs` takes its place.

pub(crate) mod admit;
pub(crate) mod automerge_repo;
mod fanout;
pub(crate) mod hocuspocus;
pub(crate) mod hub;
mod own_ids;
pub(crate) mod strays;
pub(crate) mod yjs;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use crdt::ReplicaId;
use crdt::sync::{DocId, MAX_TRANSFER};
use futures_util::future::BoxFuture;
use sync_daemon_engine::conn::{End, Incoming};
use sync_daemon_engine::documents::Documents;
use sync_daemon_engine::documents::loading::SEARCH;
use sync_daemon_engine::lane::driver::Driver;
use sync_daemon_engine::lane::waiters::Condition;
use sync_daemon_engine::wire::{Code, Refusal};
use sync_daemon_store::throttle::warn_throttled;
use tokio::sync::oneshot;
use tokio::time::{Instant, Interval, MissedTickBehavior};
use tokio_tungstenite::tungstenite::protocol::frame::coding::CloseCode;

/// The longest message: a whole document may come in one.
pub(crate) const MAX_MESSAGE: usize = MAX_TRANSFER + (64 << 10);
/// How many bytes of received messages are processed at once: many updates cost little more than one.
const AT_ONCE: usize = 64 << 10;
/// How long a y-websocket client waits for the refusal of its room. Versions before 3.1 ignore close codes, and reconnect
/// without backoff whenever a connection was opened.
const REFUSAL_DELAY: Duration = Duration::from_secs(1);

/// Closes a connection and logs why; `client` names its library.
async fn close(incoming: Incoming, client: &str, end: End) {
    match end {
        Ok(reason) => {
            tracing::debug!(client, reason, "a client disconnected");
            incoming.close(CloseCode::Normal, &reason).await;
        }
        Err(refusal) => {
            log_refusal(client, &refusal);
            incoming.close(refusal.code().into(), refusal.reason()).await;
        }
    }
}

/// Closes the connection of a y-websocket client that may not open its room.
pub(crate) async fn refuse(incoming: Incoming, refusal: Refusal) {
    tokio::time::sleep(REFUSAL_DELAY).await;
    close(incoming, "y-websocket", Err(refusal)).await;
}

fn log_refusal(client: &str, refusal: &Refusal) {
    let reason = refusal.reason();
    match refusal.code() {
        Code::Stopping | Code::Retry | Code::Expired => {
            tracing::debug!(client, reason, "closed a client's connection; it may retry")
        }
        Code::Unauthorized => {} // `Caller` has logged it with the client's address
        Code::Unsupported => {
            warn_throttled!(reason, "refused a client with the wrong path or protocol version")
        }
        Code::Invalid | Code::OverLimit | Code::NoRoom => {
            warn_throttled!(client, reason, "rejected a client's message that is invalid or exceeds a limit");
        }
        _ => warn_throttled!(client, reason, "denied a client access to a document"),
    }
}

/// A timer that first fires after one period, and does not make up for missed ones.
fn every(period: Duration) -> Interval {
    let mut timer = tokio::time::interval_at(Instant::now() + period, period);
    timer.set_missed_tick_behavior(MissedTickBehavior::Delay);
    timer
}

/// The presence of a client of this daemon, as others see it: its id, the clock of its last message, and that message; `None`
/// once it has left.
type Shown = (ReplicaId, u64, Option<Vec<u8>>);

/// Publishes presence in a document, and returns the latest known clock of each client.
async fn show(documents: &Documents, doc: &DocId, all: Vec<Shown>) -> Vec<u64> {
    if all.is_empty() {
        return Vec::new();
    }
    let id = doc.clone();
    let shown = documents.with(doc, move |driver, now| {
        let show = |(replica, clock, value)| driver.node.set_presence_of(now, &id, replica, clock, value);
        all.into_iter().map(show).collect()
    });
    shown.await.unwrap_or_default()
}

/// Returns a receiver that fires once a condition holds. `condition` builds it from the document's current
/// state.
async fn when(
    documents: &Documents,
    doc: &DocId,
    condition: impl FnOnce(&Driver, &DocId) -> Condition + Send + 'static,
) -> Result<oneshot::Receiver<()>, Refusal> {
    let ((answer, told), id) = (oneshot::channel(), doc.clone());
    let wait = move |driver: &mut Driver, _| {
        let condition = condition(driver, &id);
        driver.when(id, condition, answer);
    };
    documents.with(doc, wait).await?;
    Ok(told)
}

/// Resolves to `true` once everything in the document now is on disk, or at once without a disk; to `false` if it never will be.
async fn when_saved(documents: &Documents, doc: &DocId) -> Result<BoxFuture<'static, bool>, Refusal> {
    let id = doc.clone();
    Ok(documents.with(doc, move |driver, _| when_saved_in(driver, &id)).await?)
}

/// The same for a caller that is in the document's lane already.
fn when_saved_in(driver: &mut Driver, doc: &DocId) -> BoxFuture<'static, bool> {
    let saved = Arc::new(AtomicBool::new(false));
    let (seen, id) = (Arc::clone(&saved), doc.clone());
    let version = driver.node.version(doc).cloned().unwrap_or_default();
    let is_decided = move |driver: &Driver| {
        seen.store(driver.is_saved(&id, &version), Ordering::Relaxed);
        driver.is_decided(&id, &version)
    };
    let (answer, decided) = oneshot::channel();
    driver.when(doc.clone(), Box::new(is_decided), answer);
    Box::pin(async move { decided.await.is_ok() && saved.load(Ordering::Relaxed) })
}

#[cfg(test)]
mod tests {
    use crdt::doc::AnyDoc;
    use crdt::sync::Kind;

    use super::*;
    use sync_daemon_engine::testing::{daemon_in, start};

    /// With a failed disk, a task waited for each edit to be saved until the connection ended, and each further edit made all of
    /// them check again.
    #[tokio::test]
    async fn waiting_for_a_save_ends_when_the_disk_fails() {
        let (dir, doc) = (tempfile::tempdir().unwrap(), "yjs/room".parse().unwrap());
        let documents = start(daemon_in(dir.path())).await;
        for (client_of_yjs, fails) in [(1, false), (2, true)] {
            if fails {
                documents.with(&doc, |driver, _| driver.fail_store()).await.unwrap();
            }
            let update = [1, 1, client_of_yjs, 0, 4, 1, 1, b't', 1, b'a', 0];
            let take = move |doc: &mut AnyDoc, _| doc.as_yjs_mut().map(|doc| doc.take(&update));
            documents.edit_any(&doc, Kind::YJS, take).await.unwrap().into_value();
            let saved = when_saved(&documents, &doc).await.unwrap();
            assert_eq!(tokio::time::timeout(SEARCH * 10, saved).await, Ok(!fails));
        }
    }
}
