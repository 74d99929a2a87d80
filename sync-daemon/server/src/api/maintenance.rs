//! Maintenance of the store while the daemon runs.

use std::sync::Arc;

use futures_util::FutureExt;
use hyper::StatusCode;
use sync_daemon_engine::documents::Documents;
use sync_daemon_engine::peers::Peers;
use sync_daemon_services::freeing::{self, Compacted};
use sync_daemon_services::versions::Versions;
use sync_daemon_store::embedded::{ReclaimError, StoreState};

use super::Method::Post;
use super::Path::Exact;
use super::docs::flag;
use super::response::{Response, ok, stopping, text};
use super::{Auth, Request, Route, route};

pub(super) const ROUTES: &[Route] =
    &[route(Post, Exact("/v1/compact"), Auth::Admin, |r| compact(r).boxed()).taking(&["free"])];

/// `POST /v1/compact` gives the store's free space back to the file system, and answers when that is done. With
/// `free=true`, it first frees the documents that the daemon no longer carries.
async fn compact(request: Request) -> Response {
    if request.store().shared().is_some() {
        let answer = "this daemon's store is PostgreSQL: the daemons compact documents by themselves, and \
                      PostgreSQL's autovacuum reuses the space\n";
        return text(StatusCode::CONFLICT, answer);
    }
    let Some(store) = request.store().embedded().cloned() else {
        return text(StatusCode::CONFLICT, "this daemon runs in memory, and has no store\n");
    };
    let frees = match flag(&request, "free") {
        Ok(frees) => frees,
        Err(problem) => return problem.into(),
    };
    let versions = request.services().versions.clone();
    let peers = request.services().peers.clone();
    // The work continues if the client or a proxy stops waiting.
    let work = tokio::spawn(free_and_reclaim(request.documents().clone(), versions, peers, store, frees));
    let Ok(result) = work.await else { return stopping() };
    match result {
        Ok(answer) => ok("application/json", serde_json::to_string(&answer).unwrap_or_default() + "\n"),
        Err(error @ ReclaimError::NoRoom) => text(StatusCode::INSUFFICIENT_STORAGE, &format!("{error}\n")),
        Err(error) => text(StatusCode::INTERNAL_SERVER_ERROR, &format!("{error}\n")),
    }
}

async fn free_and_reclaim(
    documents: Documents,
    versions: Versions,
    peers: Peers,
    store: Arc<StoreState>,
    frees: bool,
) -> Result<Compacted, ReclaimError> {
    // Freeing can make the store compact itself before it is asked to.
    let bytes_before = store.disk_usage().store_bytes;
    let mut freed = None;
    if frees {
        let result = freeing::free(&documents, &versions, &peers).await;
        freed = Some(result.map_err(|error| ReclaimError::Failed(error.to_string()))?);
    }
    let mut sizes = store.reclaim().await?;
    sizes.bytes_before = sizes.bytes_before.max(bytes_before);
    let not_carried = freeing::count_not_carried(&documents).await.ok().filter(|count| *count > 0);
    Ok(Compacted { sizes, not_carried, freed })
}
