//! `DELETE /v1/doc/NAME`.

use hyper::StatusCode;
use sync_daemon_services::decision;
use sync_daemon_store::error::PeerError;

use super::concern::{self, Concern};
use super::conditions::Conditions;
use super::{Handled, refused};
use crate::api::Request;
use crate::api::docs::{deletable_doc, wait_time};
use crate::api::problem::Problem;
use crate::api::response::text;

/// Deletes the document on every peer. With `?disks=`, the answer is that of other writes. Without it, the answer is a
/// line of text, which comes once the deletion is on this daemon's disk, if it has one.
pub(super) async fn delete(request: Request) -> Handled {
    let (doc, documents) = (deletable_doc(&request)?, request.documents());
    let concern = request.query("disks").map(|_| Concern::parse(&request)).transpose()?;
    let conditions = Conditions::parse(&request)?;
    let wait = wait_time(request.query("wait").and_then(|wait| wait.trim().parse().ok()));
    let intent = conditions.into_intent(&request, doc.clone(), wait)?;
    let version = decision::delete::delete(&intent).await.map_err(refused)?;
    if let Some(concern) = concern {
        return Ok(concern::respond(&concern.wait(documents, &doc, &version).await.map_err(Problem::from)?));
    }
    match documents.wait_durable(&doc, &version).await {
        Ok(()) => {
            // A daemon that is linked next must not get the attachments. After a failure, the regular sweep removes them.
            if documents.store().embedded().is_some() {
                let _ = documents.sweep_attachments(&doc).await;
            }
            Ok(text(StatusCode::OK, "durable\n"))
        }
        Err(PeerError::NoStore) => Ok(text(StatusCode::OK, "in memory only\n")),
        Err(error) => Err(Problem::general(StatusCode::SERVICE_UNAVAILABLE, &error.to_string()).into()),
    }
}
