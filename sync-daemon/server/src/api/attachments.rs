//! The routes for attachments: `/v1/attachments/NAME` for all of a document, and `/v1/attachment/HASH/NAME` for one.

mod download;
mod range;
mod upload;

use crdt::Doc;
use crdt::doc::AnyDoc;
use crdt::sync::{DocId, Role};
use futures_util::FutureExt;
use hyper::StatusCode;
use serde_json::json;
use sync_daemon_engine::attachments::{Attachment, AttachmentError, Attachments, FileHash};
use sync_daemon_engine::net::budget::Budget;

use super::Auth::Token;
use super::Method::{Delete, Get, Post, Put};
use super::Path::Prefix;
use super::docs::readable_doc;
use super::problem::Problem;
use super::response::{self, Response};
use super::write::{Handled, either};
use super::{Request, Route, route};

pub(super) const ALL: &str = "/v1/attachments/";
pub(super) const ONE: &str = "/v1/attachment/";
const COPY: &str = "copy";

pub(super) const ROUTES: &[Route] = &[
    route(Get, Prefix(ALL), Token, |r| list(r).map(either).boxed()),
    route(Post, Prefix(ALL), Token, |r| upload::post(r).map(either).boxed()),
    route(Get, Prefix(ONE), Token, |r| download::get(r).map(either).boxed()).taking(&[COPY]),
    route(Put, Prefix(ONE), Token, |r| upload::put(r).map(either).boxed()).taking(&[COPY]),
    route(Delete, Prefix(ONE), Token, |r| delete(r).map(either).boxed()).taking(&[COPY]),
];

static BUDGET: Budget = response::json_budget();

async fn list(request: Request) -> Handled {
    let doc = permitted_doc(&request, request.tail())?;
    let mut attachments = request.documents().attachments(&doc).list().await.map_err(Problem::from)?;
    if !request.access().writes(&doc) && !attachments.is_empty() {
        let shown = request.documents().read_any(&doc, move |doc| mentioned_in(doc, attachments));
        attachments = shown.await.map_err(Problem::from)?.unwrap_or_default();
    }
    Ok(response::json(json!({ "attachments": attachments }).to_string(), &BUDGET))
}

/// The files whose hashes a document or its trash shows. An app may keep a hash in any value, such as the URL of an image.
fn mentioned_in(doc: &AnyDoc, mut files: Vec<Attachment>) -> Vec<Attachment> {
    let mut shown = doc.rich_value().to_string();
    shown.extend(doc.as_doc().into_iter().flat_map(Doc::trash).map(|record| record.value.to_string()));
    files.retain(|file| shown.contains(&file.hash.to_string()));
    files
}

async fn delete(request: Request) -> Handled {
    let (hash, doc) = target(&request)?;
    selected(&request, &doc)?.delete(&hash).await.map_err(Problem::from)?;
    Ok(response::ok(response::JSON, json!({ "hash": hash, "deleted": true }).to_string()))
}

/// The attachments of a document, or the one copy that the request names.
fn selected(request: &Request, doc: &DocId) -> Result<Attachments, Problem> {
    let parse = |text: String| {
        let number = u64::from_str_radix(&text, 16).ok().filter(|number| format!("{number:016x}") == text);
        let detail = "`copy` must be 16 lower-case hexadecimal digits";
        number.ok_or_else(|| Problem::new(StatusCode::BAD_REQUEST, "invalid_parameter", detail))
    };
    let number = request.query_all(COPY).next().map(parse).transpose()?;
    Ok(request.documents().attachments(doc).only_copy(number))
}

/// The hash and the document in the path of a request.
fn target(request: &Request) -> Result<(FileHash, DocId), Box<Response>> {
    let (hash, name) = request.tail().split_once('/').unwrap_or((request.tail(), ""));
    let hash = hash.parse().map_err(Problem::from)?;
    Ok((hash, permitted_doc(request, name)?))
}

/// Parses the name of a document, and checks that the client has the right that its method needs.
fn permitted_doc(request: &Request, name: &str) -> Result<DocId, Box<Response>> {
    let (access, is_write) = (request.access(), !request.method().is_safe());
    let refusal = match name.parse() {
        Ok(doc) if !access.reads(&doc) => "the access token does not allow this document",
        Ok(doc) if is_write && !access.writes(&doc) => "you may read it but not change its attachments",
        _ if is_write && request.documents().config().role != Role::Daemon => {
            "only daemons change attachments over HTTP, and this peer is an app"
        }
        Ok(doc) if is_write => {
            request.documents().check_writable(&doc).map_err(Problem::from)?;
            return readable_doc(request, name);
        }
        _ => return readable_doc(request, name),
    };
    Err(Box::new(request.forbid(StatusCode::FORBIDDEN, refusal)))
}

impl From<AttachmentError> for Problem {
    fn from(error: AttachmentError) -> Self {
        let (status, code) = match error {
            AttachmentError::Peer(error) => return error.into(),
            AttachmentError::Name => (StatusCode::BAD_REQUEST, "invalid_name"),
            AttachmentError::Hash => (StatusCode::BAD_REQUEST, "invalid_hash"),
            AttachmentError::MediaType => (StatusCode::BAD_REQUEST, "invalid_media_type"),
            AttachmentError::TooLarge => (StatusCode::PAYLOAD_TOO_LARGE, "too_large"),
            AttachmentError::HashMismatch => (StatusCode::UNPROCESSABLE_ENTITY, "hash_mismatch"),
            AttachmentError::NotFound => (StatusCode::NOT_FOUND, "not_found"),
            AttachmentError::Incomplete { .. } => (StatusCode::NOT_FOUND, "incomplete"),
            AttachmentError::Deleted | AttachmentError::DocumentDeleted => (StatusCode::GONE, "deleted"),
            _ => (StatusCode::INTERNAL_SERVER_ERROR, "internal_error"),
        };
        Problem::new(status, code, error)
    }
}
