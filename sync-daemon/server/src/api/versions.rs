//! The routes for versions of documents. The OpenAPI document describes them.

use crdt::VersionVector;
use crdt::doc::AnyDoc;
use crdt::sync::DocId;
use futures_util::FutureExt;
use hyper::StatusCode;
use serde::{Deserialize, Serialize};
use sync_daemon_engine::access::Granted;
use sync_daemon_engine::net::budget::Budget;
use sync_daemon_engine::quota::Reservation;
use sync_daemon_services::auth::Denied;
use sync_daemon_services::content::deep::on_large_stack;
use sync_daemon_services::content::native;
use sync_daemon_services::decision::edit::Edit;
use sync_daemon_services::versions::{self, VersionError, VersionQuery};
use sync_daemon_store::error::PeerError;
use sync_daemon_store::platform;

use super::Auth::Token;
use super::Method::{Delete, Get, Post};
use super::Path::Prefix;
use super::docs::{deletable_doc, readable_doc, view, wants_native};
use super::problem::Problem;
use super::response::{self, Response};
use super::write::{Handled, Write, either, over_quota, refused, writable_doc};
use super::{Request, Route, body, etag, route};
use crate::services::Services;

pub(super) const ALL: &str = "/v1/versions/";
pub(super) const ONE: &str = "/v1/version/";
pub(super) const DIFF: &str = "/v1/diff/";

pub(super) const ROUTES: &[Route] = &[
    route(Get, Prefix(ALL), Token, |r| list(r).map(either).boxed()).taking(&["after", "limit"]),
    route(Post, Prefix(ALL), Token, |r| create(r).map(either).boxed()),
    route(Get, Prefix(ONE), Token, |r| read(r).map(either).boxed()).taking(&["id", "format", "view"]),
    route(Delete, Prefix(ONE), Token, |r| delete(r).map(either).boxed()).taking(&["id"]),
    route(Get, Prefix(DIFF), Token, |r| diff(r).map(either).boxed()).taking(&["from", "to", "view"]),
    route(Post, Prefix("/v1/restore/"), Token, |r| restore(r).map(either).boxed())
        .taking(&["id", "disks", "wait", "lease", "fence"]),
];

const JSON_PATCH: &str = "application/json-patch+json";
/// The largest body of a request that creates a version.
const MAX_BODY_BYTES: usize = 16 << 10;

static BUDGET: Budget = response::json_budget();

async fn list(request: Request) -> Handled {
    let doc = permitted_doc(&request)?;
    let mut query = VersionQuery::default();
    query.after = parameter(&request, "after");
    if let Some(limit) = parameter(&request, "limit") {
        let limit = limit.parse().ok().filter(|limit| *limit > 0);
        query.limit = limit.ok_or_else(|| Problem::parameter("limit", "a whole number, at least 1"))?;
    }
    Ok(json(&request.services().versions.list(&doc, &query).await.map_err(Problem::from)?))
}

async fn create(mut request: Request) -> Handled {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    struct NewVersion {
        name: String,
    }
    let doc = writable_doc(&request)?;
    let NewVersion { name } = request.json(MAX_BODY_BYTES, &mut body::WRITES.permit()).await?;
    if request.granted().is_ok_and(Granted::has_expired) {
        return Ok(response::unauthorized(Denied::Expired));
    }
    let Services { documents, versions, .. } = request.services();
    let subject = request.granted().ok().and_then(Granted::subject);
    // Taking a snapshot is expensive, so these checks come first, and the request counts whatever its result.
    let preconditions = etag::preconditions(request.headers());
    // During an outage, saving the version fails below.
    let _ = documents.try_refresh(&doc).await;
    let present = versions.present(&doc).await.map_err(Problem::from)?;
    preconditions.check_read(&present).map_err(refused)?;
    documents.quotas().admit_edit(subject, &doc).map_err(|exceeded| over_quota(&exceeded))?;
    let admit = |state: &VersionVector, bytes: u64| {
        preconditions.check_read(state).map_err(|refusal| Refused(refused(refusal)))?;
        let mut reservation = Reservation::new(documents.quotas().clone(), subject.cloned(), doc.clone());
        reservation
            .add(usize::try_from(bytes).unwrap_or(usize::MAX))
            .map_err(|it| Refused(over_quota(&it)))?;
        reservation.keep();
        Ok::<_, Refused>(())
    };
    let created = versions.create_for(&doc, &name, subject.map(|it| &**it), &admit).await;
    let (info, is_new) = created.map_err(|Refused(response)| response)?;
    let mut response = json(&info);
    if is_new && response.status().is_success() {
        *response.status_mut() = StatusCode::CREATED;
    }
    Ok(response)
}

async fn read(request: Request) -> Handled {
    let (doc, id) = (permitted_doc(&request)?, required(&request, "id")?);
    let (is_native, view) = (wants_native(&request)?, view(&request)?);
    let encode = move |mut old: AnyDoc, _| {
        if !is_native {
            return Ok(response::json(view.value(&old).to_string(), &BUDGET));
        }
        let bytes = native::encode(&mut old, false).map_err(Problem::from)?;
        Ok(response::charged(response::BINARY, bytes, &BUDGET))
    };
    request.services().versions.with_version(&doc, &id, encode).await.map_err(Problem::from)?
}

async fn delete(request: Request) -> Handled {
    let (doc, id) = (deletable_doc(&request)?, required(&request, "id")?);
    request.services().versions.delete(&doc, &id).await.map_err(Problem::from)?;
    let mut response = Response::default();
    *response.status_mut() = StatusCode::NO_CONTENT;
    Ok(response)
}

async fn diff(request: Request) -> Handled {
    let (doc, from) = (permitted_doc(&request)?, required(&request, "from")?);
    let (to, view) = (parameter(&request, "to"), view(&request)?);
    let patch =
        request.services().versions.compare(&doc, &from, to.as_deref(), view).await.map_err(Problem::from)?;
    let body =
        platform::offload(|| on_large_stack(move || serde_json::to_vec(&patch).unwrap_or_default()).ok())
            .await
            .flatten();
    Ok(response::charged(JSON_PATCH, body.ok_or_else(|| Problem::from(PeerError::Panicked))?, &BUDGET))
}

async fn restore(request: Request) -> Handled {
    #[derive(Serialize)]
    struct Undo {
        #[serde(skip_serializing_if = "Option::is_none")]
        undo: Option<String>,
    }
    let (mut write, id) = (Write::begin(&request)?, required(&request, "id")?);
    let (edit, undo) = match begin_restore(&request, &mut write, &id).await {
        Ok(begun) => begun,
        // A repeated request gets its first answer even if the document has changed or the version is gone.
        Err(refusal) => return Ok(write.replay_or(id.as_bytes(), refusal).await?.respond()),
    };
    let answer = match write.run(edit.identified_by(id.as_bytes())).await {
        // The restore may still be waiting for the store.
        Err(failure) if failure.status().is_server_error() => return Err(failure),
        answer => answer,
    };
    let undo = undo.version().await.map(|version| version.id);
    Ok(answer?.respond_with(&Undo { undo }))
}

async fn begin_restore(
    request: &Request,
    write: &mut Write,
    id: &str,
) -> Result<(Edit, versions::Undo), Box<Response>> {
    let subject = request.granted().ok().and_then(Granted::subject);
    write.intent().check_early().await.map_err(refused)?;
    request.services().versions.present(write.doc()).await.map_err(Problem::from)?;
    write.admit()?;
    let (pending, undo) = request
        .services()
        .versions
        .begin_restore(write.doc(), id, subject.map(|it| &**it))
        .await
        .map_err(Problem::from)?;
    Ok((Edit::restore(pending), undo))
}

/// The document in the path of a request, if the client may see its versions. This also works where nothing can be written.
fn permitted_doc(request: &Request) -> Result<DocId, Box<Response>> {
    let doc = readable_doc(request, request.tail())?;
    if !request.access().writes(&doc) {
        let reason = "you may read it but not its saved versions, which have deleted content; that takes the right to write";
        return Err(Box::new(request.forbid(StatusCode::FORBIDDEN, reason)));
    }
    Ok(doc)
}

/// The value of a parameter, unless it is missing or blank.
fn parameter(request: &Request, name: &str) -> Option<String> {
    request.query(name).map(|value| value.trim().to_owned()).filter(|value| !value.is_empty())
}

fn required(request: &Request, name: &str) -> Result<String, Problem> {
    parameter(request, name).ok_or_else(|| Problem::parameter(name, "the id or the name of a version"))
}

fn json(value: &impl Serialize) -> Response {
    response::json(serde_json::to_string(value).unwrap_or_default(), &BUDGET)
}

/// The answer to a request that saves no version.
struct Refused(Box<Response>);

impl From<VersionError> for Refused {
    fn from(error: VersionError) -> Self {
        Refused(Problem::from(error).into())
    }
}

impl From<VersionError> for Problem {
    fn from(error: VersionError) -> Self {
        let (status, code) = match error {
            VersionError::Peer(error) => return error.into(),
            VersionError::NoStore => (StatusCode::CONFLICT, "no_store"),
            VersionError::NoDocument => (StatusCode::NOT_FOUND, "not_found"),
            VersionError::NotFound(_) => (StatusCode::NOT_FOUND, "version_not_found"),
            VersionError::Deleted => (StatusCode::GONE, "deleted"),
            VersionError::UnsupportedKind => (StatusCode::CONFLICT, "wrong_kind"),
            VersionError::InvalidName => (StatusCode::BAD_REQUEST, "invalid_version_name"),
            VersionError::InvalidPage => (StatusCode::BAD_REQUEST, "invalid_parameter"),
            VersionError::NameTaken(_) => (StatusCode::CONFLICT, "version_name_taken"),
            VersionError::TooMany => (StatusCode::CONFLICT, "too_many_versions"),
            VersionError::NotRestorable(_) => (StatusCode::UNPROCESSABLE_ENTITY, "not_restorable"),
            VersionError::NotDurable => (StatusCode::SERVICE_UNAVAILABLE, "not_durable"),
            _ => (StatusCode::SERVICE_UNAVAILABLE, "unavailable"),
        };
        Problem::new(status, code, error)
    }
}
