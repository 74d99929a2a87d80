//! `DELETE /v1/doc/NAME`.

use crdt::VersionVector;
use crdt::sync::{DocId, Kind};
use hyper::StatusCode;

use super::Handled;
use super::concern::{self, Concern};
use crate::api::Request;
use crate::api::docs::{gone, not_found, readable_doc};
use crate::api::etag::Preconditions;
use crate::api::problem::Problem;
use crate::api::response::{Response, text};
use crate::error::PeerError;
use crate::lane::driver::Driver;
use crate::peer::Peer;

/// Deletes the document on every peer. With `?disks=`, the answer is that of other writes. Without it, the answer is a
/// line of text, which comes once the deletion is on this daemon's disk, if it has one.
pub(super) async fn delete(request: Request) -> Handled {
    let (doc, peer) = (readable_doc(&request, request.tail())?, request.peer());
    if !request.access().writes(&doc) {
        return Ok(request.forbid(StatusCode::FORBIDDEN, "you may read it but not delete it"));
    }
    if request.query("id").is_some() {
        let detail = "this route deletes the whole document and takes no `id`; \
                      to delete a version, use DELETE /v1/version/NAME?id=ID";
        return Err(Problem::new(StatusCode::BAD_REQUEST, "invalid_parameter", detail).into());
    }
    let concern = request.query("disks").map(|_| Concern::parse(&request)).transpose()?;
    let version = delete_if(peer, &doc, Preconditions::parse(request.headers())).await?;
    if let Some(concern) = concern {
        return Ok(concern::respond(&concern.wait(peer, &doc, &version).await.map_err(Problem::from)?));
    }
    match peer.wait_durable(&doc, &version).await {
        Ok(()) => Ok(text(StatusCode::OK, "durable\n")),
        Err(PeerError::NoStore) => Ok(text(StatusCode::OK, "in memory only\n")),
        Err(error) => Err(Problem::general(StatusCode::SERVICE_UNAVAILABLE, &error.to_string()).into()),
    }
}

/// Deletes a document that meets the preconditions, and returns the version of the deletion.
async fn delete_if(
    peer: &Peer,
    doc: &DocId,
    preconditions: Preconditions,
) -> Result<VersionVector, Box<Response>> {
    let (id, is_unconditional) = (doc.clone(), preconditions.is_empty());
    let delete = move |driver: &mut Driver, now| {
        if driver.node.kind(&id) == Some(Kind::DELETED) {
            return Err(Box::new(gone()));
        } else if let Some(version) = driver.node.version(&id) {
            preconditions.check_write(version)?;
        } else if !is_unconditional {
            return Err(Box::new(not_found()));
        }
        match (driver.node.delete(now, &id), driver.node.kind(&id)) {
            (true, _) => Ok(driver.node.version(&id).cloned().unwrap_or_default()),
            (false, Some(Kind::DELETED)) => Err(Box::new(gone())),
            (false, _) => Err(Box::new(not_found())),
        }
    };
    // A precondition has to see the edits that are in progress, so it waits until the document is in the lane.
    let deleted =
        if is_unconditional { peer.with(doc, delete).await } else { peer.with_doc(doc, delete).await };
    deleted.map_err(Problem::from)?
}
