//! `?base=ETAG`: a write is made on the version that its writer has read.

use std::sync::Arc;

use crdt::Replicated;
use crdt::doc::AnyDoc;
use crdt::sync::DocId;
use hyper::StatusCode;
use sync_daemon_engine::internal::documents::Documents;
use sync_daemon_services::internal::bases::{Base, Bases};
use sync_daemon_services::internal::content::json::{self, Conflict, JsonEdit, JsonOptions};
use sync_daemon_store::internal::throttle::warn_throttled;

use super::Write;
use crate::api::Request;
use crate::api::docs::{gone, not_yet};
use crate::api::etag::ETag;
use crate::api::problem::Problem;
use crate::api::response::Response;

/// The version that a write is made on.
pub(super) struct OnBase {
    bases: Bases,
    doc: DocId,
    subject: Option<Arc<str>>,
    base: Arc<Base>,
    /// The base with the edit in it. This is what the writer's JSON now stands for, so it can be the next base.
    result: Option<Arc<Base>>,
    /// The changes that the edit has left out.
    conflicts: Vec<Conflict>,
}

/// The tag in `?base=`.
pub(super) fn requested(request: &Request) -> Option<ETag> {
    request.query("base").map(|text| ETag::parse(text.trim()))
}

/// What tells a body from others on the same base. A retry may have the keys of its objects in another order.
pub(super) fn identity(body: &[u8]) -> Vec<u8> {
    let json = serde_json::from_slice::<serde_json::Value>(body);
    json.and_then(|json| serde_json::to_vec(&json)).unwrap_or_else(|_| body.to_vec())
}

/// Finds the base that a request names, and waits until the document here includes it.
pub(super) async fn find(request: &Request, write: &Write) -> Result<Option<OnBase>, Box<Response>> {
    let Some(etag) = requested(request) else { return Ok(None) };
    let tag = etag.version_tag();
    if tag.is_empty() || !tag.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return Err(Problem::parameter("base", "the `ETag` of a read of this document").into());
    }
    let (documents, bases, doc) = (request.documents(), request.bases().clone(), write.doc().clone());
    let tag = tag.to_ascii_lowercase();
    let found = documents.store().await_decision(write.patience(), bases.find(&doc, &tag)).await;
    let found = found.ok_or_else(|| not_yet("unavailable", "the database has not answered in time"))?;
    let Some(base) = found.map_err(Problem::from)? else {
        return Err(if documents.is_deleted(&doc).await { Box::new(gone()) } else { unknown().into() });
    };
    catch_up(documents, write, &base).await?;
    let subject = request.granted().ok().and_then(|granted| granted.subject()).cloned();
    Ok(Some(OnBase { bases, doc, subject, base, result: None, conflicts: Vec::new() }))
}

/// Another member of a fleet may have served the read, with edits that have not arrived here yet. If they do not
/// arrive, the edit itself is refused.
async fn catch_up(documents: &Documents, write: &Write, base: &Base) -> Result<(), Problem> {
    let doc = write.doc();
    if documents.version(doc).await?.covers(base.version()) || documents.is_deleted(doc).await {
        return Ok(());
    }
    documents.try_refresh(doc).await?;
    let arrival = tokio::time::timeout(write.patience(), documents.wait_covers(doc, base.version()));
    Ok(arrival.await.unwrap_or(Ok(()))?)
}

fn unknown() -> Problem {
    let detail = "this daemon does not have that version of the document; read it again with `keep=true`, and write \
                  within an hour to the same daemon or fleet";
    Problem::new(StatusCode::CONFLICT, "unknown_base", detail)
}

impl OnBase {
    /// Makes an edit on the base, and merges it into the document.
    pub(super) fn write(
        &mut self,
        doc: &mut AnyDoc,
        now: u64,
        edit: &JsonEdit,
        options: &JsonOptions,
        admit: &mut dyn FnMut(usize) -> bool,
    ) -> Result<(), Problem> {
        let mut earlier = None;
        self.conflicts.clear();
        if doc.version() == self.base.version() {
            json::write_if(doc, now, edit, options, admit)?;
        } else {
            let base = earlier.insert(self.base.load().ok_or_else(unknown)?);
            self.conflicts = json::write_on(doc, base, now, edit, options, admit)?;
        }
        self.result = self.bases.copy(&self.doc, earlier.as_ref().unwrap_or(doc), Some(&self.base));
        Ok(())
    }

    /// The tag of the base with the edit in it.
    pub(super) fn etag(&self) -> Option<ETag> {
        self.result.as_ref().map(|result| ETag::of(result.version()))
    }

    pub(super) fn conflicts(&self) -> &[Conflict] {
        &self.conflicts
    }

    /// Makes the result a base, once the edit stands. It is stored if its own base was.
    pub(super) async fn finish(self) {
        let Some(result) = self.result else { return };
        self.bases.remember(&self.doc, &result);
        if self.base.is_kept()
            && let Err(error) = self.bases.keep(&self.doc, &result, self.subject.as_deref()).await
        {
            // The write has been made, and the next one is told if it lacks its base.
            warn_throttled!(%error, "cannot store the result of a write as a base");
        }
    }
}
