//! `POST /v1/reuse/NAME`.

use serde_json::json;

use super::{Handled, writable_doc};
use crate::api::Request;
use crate::api::docs::{deletable_doc, flag, not_found};
use crate::api::problem::Problem;
use crate::api::response;

/// Frees the name of a deleted document. With `?copy=true`, replaces the document that has the name by a copy.
pub(super) async fn reuse(request: Request) -> Handled {
    let doc = writable_doc(&request)?;
    let is_reused = if flag(&request, "copy")? {
        deletable_doc(&request)?;
        if request.documents().version(&doc).await.map_err(Problem::from)?.is_empty() {
            return Err(Box::new(not_found()));
        }
        request.services().versions.copy_to_reused_name(&doc).await.map_err(Problem::from)?;
        true
    } else {
        request.documents().reuse_name(&doc).await.map_err(Problem::from)?
    };
    Ok(response::ok(response::JSON, json!({ "reused": is_reused }).to_string()))
}
