//! `?base=ETAG`: names the version that a writer has read.

use sync_daemon_services::decision::base::OnBase;
use sync_daemon_services::decision::etag::ETag;
use sync_daemon_services::decision::intent::Intent;

use super::refused;
use crate::api::Request;
use crate::api::problem::Problem;
use crate::api::response::Response;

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
pub(super) async fn find(request: &Request, intent: &Intent) -> Result<Option<OnBase>, Box<Response>> {
    let Some(etag) = requested(request) else { return Ok(None) };
    let tag = etag.version_tag();
    if tag.is_empty() || !tag.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return Err(Problem::parameter("base", "the `ETag` of a read of this document").into());
    }
    let found = OnBase::find(intent, request.bases(), &tag.to_ascii_lowercase()).await;
    found.map(Some).map_err(refused)
}
