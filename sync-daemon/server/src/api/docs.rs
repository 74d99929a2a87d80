//! `GET /v1/doc/NAME`: reading a document as JSON or in its native form.

use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use crdt::doc::{AnyDoc, Value};
use crdt::sync::{DocId, Document, Kind, Millis, OpenError};
use crdt::{Replicated, VersionVector};
use hyper::StatusCode;
use hyper::header::{self, HeaderValue};
use sync_daemon_engine::documents::Documents;
use sync_daemon_engine::lane::driver::Driver;
use sync_daemon_engine::net::budget::Budget;
use sync_daemon_engine::status::describe;
use sync_daemon_services::bases::{Base, Bases, KeepError};
use sync_daemon_services::builtin;
use sync_daemon_services::content::deep::on_large_stack;
use sync_daemon_services::content::{json, native};
use sync_daemon_services::decision::etag::{ETag, Preconditions};
use sync_daemon_services::decision::linearizable::read_stored;
use sync_daemon_services::versions::View;
use sync_daemon_store::error::PeerError;
use sync_daemon_store::reserved::is_reserved;
use sync_daemon_store::version_token::VersionToken;
use tokio::sync::oneshot;

use super::Request;
use super::etag::{add_etag, preconditions};
use super::problem::{Problem, QUARANTINED};
use super::response::{self, Response, problem};
use super::write::{Handled, over_quota, refused, writable_doc};

/// The path of the routes, which the name of the document follows.
pub(super) const ROUTE: &str = "/v1/doc/";
/// How long a request waits for a write by default, and at most.
const DEFAULT_WAIT: Duration = Duration::from_secs(5);
const MAX_WAIT: Duration = Duration::from_secs(60);
/// A read without `?keep=true` does not copy a document that takes more memory than this.
const MAX_COPIED_UNASKED: usize = 16 << 20;
static BUDGET: Budget = response::json_budget();

/// Returns the document: 404 if it does not exist here, 410 if it was deleted, and 406 if only an app can convert
/// its type to JSON.
///
/// With `?path=POINTER`, returns only that part of the JSON. With `?keep=true`, stores what it has read as a base.
/// With `?trash=true`, returns the records in the trash instead.
///
/// With `?covers=TOKEN`, first waits until the document includes the version in the [`VersionToken`]. With `?durable=true`,
/// waits until what it has read is on disk. With `?consistency=linearizable`, reads the latest durable state. Answers
/// 503 if one of these takes over `?wait=SECONDS`.
pub(super) async fn get(request: Request) -> Handled {
    let (doc, documents) = (readable_doc(&request, request.tail())?, request.documents());
    let (is_native, path, must_keep) = (wants_native(&request)?, path(&request)?, flag(&request, "keep")?);
    let is_trash = wants_trash(&request)?;
    if must_keep {
        writable_doc(&request)?;
    }
    // A client that reads a part or the native form seldom writes JSON next, and its read is much cheaper than a copy.
    let may_write_back = !is_native && !is_trash && path.is_empty() && request.access().writes(&doc);
    let read = Read {
        is_native,
        is_trash,
        view: json_view(&request)?,
        path,
        keep_deleted: request.services().keep_deleted.applies_to(&doc),
        preconditions: preconditions(request.headers()),
        bases: (must_keep || may_write_back).then(|| request.bases().clone()),
        must_keep,
        doc: doc.clone(),
    };
    let must_be_durable = flag(&request, "durable")?;
    let wait = wait_time(request.query("wait").and_then(|wait| wait.parse().ok()));
    let is_linearizable = is_linearizable(&request)?;
    wait_until_covered(&request, &doc, wait).await?;
    if is_native {
        let id = doc.clone();
        let remove = move |driver: &mut Driver, now| driver.node.remove_dead_marks(now, &id);
        documents.with_doc(&doc, remove).await.map_err(Problem::from)?;
    }

    let mut response = if is_linearizable {
        read.stored(documents, wait).await?
    } else {
        let (version, response) = read.local(documents).await?;
        if must_be_durable && !documents.wait_saved(&doc, &version, wait).await.map_err(Problem::from)? {
            return Err(not_yet(
                "not_durable",
                "the document's latest edits are not on disk yet; try again later",
            ));
        }
        response
    };
    if let Some(base) = response.extensions_mut().remove::<Arc<Base>>().filter(|_| must_keep) {
        keep(&request, &doc, &base, wait).await?;
    }
    response.headers_mut().insert(header::VARY, HeaderValue::from_static("origin, accept"));
    Ok(response)
}

pub(super) fn flag(request: &Request, name: &str) -> Result<bool, Problem> {
    match request.query(name).map(|text| text.trim().to_ascii_lowercase()).as_deref() {
        None | Some("false" | "0") => Ok(false),
        Some("true" | "1") => Ok(true),
        Some(_) => Err(Problem::parameter(name, "true or false")),
    }
}

/// Stores the base of a read, which counts as an edit.
async fn keep(request: &Request, doc: &DocId, base: &Arc<Base>, wait: Duration) -> Result<(), Box<Response>> {
    if base.is_kept() {
        return Ok(());
    }
    let (documents, subject) = (request.documents(), request.granted().ok().and_then(|it| it.subject()));
    documents.quotas().admit_edit(subject, doc).map_err(|exceeded| over_quota(&exceeded))?;
    let keeping = request.bases().keep(doc, base, subject.map(|subject| &**subject));
    match documents.store().await_decision(wait, keeping).await {
        Some(Ok(())) => Ok(()),
        Some(Err(KeepError::Peer(error))) => Err(Problem::from(error).into()),
        Some(Err(error @ KeepError::TooMany)) => {
            let refusal = problem(StatusCode::TOO_MANY_REQUESTS, "rate_limited", error);
            Err(Box::new(response::with_retry_after(60, refusal)))
        }
        None => Err(not_yet("unavailable", "the database has not stored the base in time; try again later")),
    }
}

fn is_linearizable(request: &Request) -> Result<bool, Problem> {
    match request.query("consistency").map(|text| text.trim().to_ascii_lowercase()).as_deref() {
        None | Some("local") => Ok(false),
        Some("linearizable") => Ok(true),
        Some(_) => Err(Problem::parameter("consistency", "local or linearizable")),
    }
}

/// What a request wants of a document.
#[derive(Clone)]
struct Read {
    doc: DocId,
    is_native: bool,
    is_trash: bool,
    view: JsonView,
    /// The JSON pointer of the part to return, which is empty for the whole document.
    path: String,
    /// Whether the native form of a Yjs document includes deleted content.
    keep_deleted: bool,
    preconditions: Preconditions,
    /// Where to leave a copy of what was read, if a write may follow.
    bases: Option<Bases>,
    must_keep: bool,
}

impl Read {
    /// Reads this daemon's copy, and returns the version that the response shows.
    async fn local(self, documents: &Documents) -> Result<(VersionVector, Response), Box<Response>> {
        if documents.store().shared().is_some() {
            match self.clone().in_lane(documents).await {
                Err(refusal) if refusal.status() == StatusCode::NOT_FOUND => {}
                found => return found,
            }
            // Another daemon may have just created the document.
            documents.try_refresh(&self.doc).await.map_err(Problem::from)?;
        }
        self.in_lane(documents).await
    }

    async fn in_lane(self, documents: &Documents) -> Result<(VersionVector, Response), Box<Response>> {
        let (doc, (reply, response)) = (self.doc.clone(), oneshot::channel());
        let version = documents.with_doc(&doc, move |driver, now| self.begin(driver, now, reply));
        let version = version.await.map_err(Problem::from)??;
        Ok((version, response.await.unwrap_or_else(|_| not_found())))
    }

    /// Reads the latest durable state.
    async fn stored(self, documents: &Documents, wait: Duration) -> Handled {
        let name = self.doc.clone();
        let respond = move |doc: &mut AnyDoc| {
            if doc.kind() == Kind::DELETED {
                return Ok(gone());
            }
            self.preconditions.check_read(doc.version()).map_err(refused)?;
            let etag = self.etag(doc.version());
            if self.is_cached(&etag) { Ok(not_modified(&etag)) } else { self.encode(doc, &etag) }
        };
        match read_stored(documents, &name, wait, respond).await {
            Ok(response) => response.ok_or_else(not_found)?,
            Err(PeerError::Open(OpenError::Lost)) => Err(quarantined()),
            Err(error) => Err(Box::new(response::with_retry_after(1, Problem::from(error).into()))),
        }
    }

    fn is_cached(&self, etag: &ETag) -> bool {
        // A base can be kept only of a document that is read.
        !self.must_keep && self.preconditions.is_cached(etag)
    }

    fn etag(&self, version: &VersionVector) -> ETag {
        if self.is_native { ETag::of(version).native() } else { ETag::of(version) }
    }

    /// Starts to build the response, and returns the version that it shows.
    fn begin(
        mut self,
        driver: &mut Driver,
        now: Millis,
        reply: oneshot::Sender<Response>,
    ) -> Result<VersionVector, Box<Response>> {
        if driver.is_lost(&self.doc) {
            return Err(quarantined());
        }
        let (id, kind) = (self.doc.clone(), driver.node.kind(&self.doc));
        let version = driver.node.version(&id).filter(|it| !self.is_native || !it.is_empty());
        let version = version.ok_or_else(not_found)?.clone();
        if kind == Some(Kind::DELETED) {
            let _ = reply.send(gone());
            return Ok(version);
        }
        self.preconditions.check_read(&version).map_err(refused)?;
        let etag = self.etag(&version);
        if self.is_cached(&etag) {
            let _ = reply.send(not_modified(&etag));
            return Ok(version);
        }
        if !self.must_keep && driver.node.memory_of(&id) > MAX_COPIED_UNASKED {
            self.bases = None;
        }
        let encode = move |doc: &mut AnyDoc| self.encode(doc, &etag).unwrap_or_else(|refusal| *refusal);
        driver.read_in(now, &id, encode, reply);
        Ok(version)
    }

    fn encode(&self, doc: &mut AnyDoc, etag: &ETag) -> Handled {
        let mut response = if self.is_native {
            let bytes = native::encode(doc, self.keep_deleted).map_err(Problem::from)?;
            response::charged(response::BINARY, bytes, &BUDGET)
        } else if self.is_trash {
            response::json(trash_to_json(doc)?, &BUDGET)
        } else {
            response::json(to_json(doc, self.view, &self.path)?, &BUDGET)
        };
        if response.status().is_success() {
            add_etag(response.headers_mut(), etag);
            if let Some(bases) = &self.bases
                && let Some(base) = bases.copy(&self.doc, doc, None)
            {
                bases.remember(&self.doc, &base);
                response.extensions_mut().insert(base);
            }
        }
        Ok(response)
    }
}

pub(super) fn to_json(doc: &mut AnyDoc, view: JsonView, path: &str) -> Result<String, Box<Response>> {
    // A `Doc` can read one part without loading the others.
    let is_direct = view == JsonView::Plain && !path.is_empty();
    let part = if let AnyDoc::Typed(doc) = doc {
        let json = builtin::to_json(doc)
            .map_err(|error| problem(StatusCode::NOT_ACCEPTABLE, "no_json_form", error))?;
        let json = json.ok_or_else(not_found)?;
        if path.is_empty() {
            return Ok(json);
        }
        serde_json::from_str::<serde_json::Value>(&json)
            .ok()
            .and_then(|json| json.pointer(path).map(ToString::to_string))
    } else if let Some(part) = doc.as_doc().filter(|_| is_direct).and_then(|doc| doc.get(path)) {
        Some(part.to_string())
    } else {
        let part = |value: Value| value.pointer(path).map(ToString::to_string);
        match view {
            JsonView::Plain => part(doc.value()),
            JsonView::Rich => part(doc.rich_value()),
            // The labels double the depth.
            JsonView::Typed => on_large_stack(|| part(json::typed_value(doc)))
                .map_err(|_| Problem::from(PeerError::Panicked))?,
        }
    };
    let missing =
        || problem(StatusCode::NOT_FOUND, "path_not_found", format!("the document has no value at {path:?}"));
    Ok(part.ok_or_else(missing)?)
}

/// Reads `?trash=`. It takes only the right to read, because the native form has the trash too.
fn wants_trash(request: &Request) -> Result<bool, Problem> {
    if !flag(request, "trash")? {
        return Ok(false);
    }
    if wants_native(request)? || json_view(request)? != JsonView::Plain || !path(request)?.is_empty() {
        return Err(Problem::parameter("trash", "left out for a path, a view or the native form"));
    }
    Ok(true)
}

fn trash_to_json(doc: &AnyDoc) -> Result<String, Problem> {
    let doc = doc
        .as_doc()
        .ok_or_else(|| Problem::new(StatusCode::CONFLICT, "wrong_kind", "only a Doc has a trash"))?;
    let records = doc.trash().into_iter().map(|record| {
        serde_json::json!({
            "value": json::from_value(record.value),
            "from": record.from,
            "deleted_at_ms": record.deleted_at_ms,
            "deleted_by": record.deleted_by.to_string(),
        })
    });
    Ok(serde_json::json!({"trash": Vec::from_iter(records)}).to_string())
}

/// The JSON pointer in `?path=`.
fn path(request: &Request) -> Result<String, Problem> {
    let path = request.query("path").unwrap_or_default();
    let has_valid_escapes = path.split('~').skip(1).all(|rest| rest.starts_with(['0', '1']));
    if path.is_empty() {
        Ok(path)
    } else if !path.starts_with('/') || !has_valid_escapes {
        Err(Problem::parameter("path", "a JSON pointer that starts with a slash, such as /cards/0"))
    } else if wants_native(request)? {
        Err(Problem::parameter("path", "left out for the native form, which has no parts"))
    } else {
        Ok(path)
    }
}

fn quarantined() -> Box<Response> {
    Box::new(response::with_retry_after(
        5,
        problem(StatusCode::SERVICE_UNAVAILABLE, "quarantined", QUARANTINED),
    ))
}

fn not_modified(etag: &ETag) -> Response {
    let mut response = Response::new(Body::empty());
    *response.status_mut() = StatusCode::NOT_MODIFIED;
    add_etag(response.headers_mut(), etag);
    response
}

/// The views in which a document can be read and written.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum JsonView {
    Plain,
    Rich,
    Typed,
}

/// The view that `?view=` asks for.
pub(super) fn json_view(request: &Request) -> Result<JsonView, Problem> {
    match request.query("view").map(|view| view.trim().to_ascii_lowercase()).as_deref() {
        None | Some("plain" | "") => Ok(JsonView::Plain),
        Some("rich") => Ok(JsonView::Rich),
        Some("typed") => Ok(JsonView::Typed),
        Some(_) => Err(Problem::parameter("view", "plain, rich or typed")),
    }
}

/// The view of a version that `?view=` asks for.
pub(super) fn view(request: &Request) -> Result<View, Problem> {
    match json_view(request) {
        Ok(JsonView::Plain) => Ok(View::Plain),
        Ok(JsonView::Rich) => Ok(View::Rich),
        _ => Err(Problem::parameter("view", "plain or rich")),
    }
}

/// Whether the client asks for the native form, with `?format=` or with `Accept`.
pub(super) fn wants_native(request: &Request) -> Result<bool, Problem> {
    match request.query("format").map(|format| format.trim().to_ascii_lowercase()).as_deref() {
        None => Ok(request.accepts(response::BINARY)),
        Some("native") => Ok(true),
        Some("json") => Ok(false),
        Some(_) => Err(Problem::parameter("format", "json or native")),
    }
}

/// Handles `?covers=`. Fails if the document does not reach that version in time.
async fn wait_until_covered(request: &Request, doc: &DocId, wait: Duration) -> Result<(), Box<Response>> {
    let Some(token) = request.query("covers").filter(|token| !token.is_empty()) else { return Ok(()) };
    let token: VersionToken =
        token.parse().map_err(|error| Problem::new(StatusCode::BAD_REQUEST, "invalid_parameter", error))?;
    if request.documents().wait_for_token(doc, &token, wait).await.map_err(response::unavailable)? {
        return Ok(());
    }
    Err(not_yet("not_covered", "the requested writes have not arrived yet; try again later"))
}

/// A 503 response that tells the client to retry in a second.
pub(super) fn not_yet(code: &'static str, detail: &str) -> Box<Response> {
    Box::new(response::with_retry_after(1, problem(StatusCode::SERVICE_UNAVAILABLE, code, detail)))
}

/// How long to wait for a client that asks for this many seconds.
pub(super) fn wait_time(seconds: Option<f64>) -> Duration {
    let seconds =
        seconds.filter(|seconds| *seconds >= 0.0).map(|seconds| seconds.min(MAX_WAIT.as_secs_f64()));
    seconds.and_then(|seconds| Duration::try_from_secs_f64(seconds).ok()).unwrap_or(DEFAULT_WAIT)
}

/// Parses the name of a document or a lease, and checks that the client may read it.
pub(super) fn permitted_name(request: &Request, name: &str) -> Result<DocId, Box<Response>> {
    let Ok(id) = name.parse::<DocId>() else {
        return Err(Box::new(problem(StatusCode::BAD_REQUEST, "invalid_name", "not a document name")));
    };
    if is_reserved(name) {
        let detail = "names that start with U+FDD0 are reserved for attachments";
        return Err(Box::new(problem(StatusCode::BAD_REQUEST, "invalid_name", detail)));
    }
    let access = request.access();
    if !access.reads(&id) {
        let allowed = describe(&access.readable());
        let reason = format!("the access token does not allow this document; it allows {allowed}");
        return Err(Box::new(request.forbid(StatusCode::MISDIRECTED_REQUEST, &reason)));
    }
    Ok(id)
}

/// Parses a document name, and checks that the client may read the document and that the daemon carries it.
pub(crate) fn readable_doc(request: &Request, name: &str) -> Result<DocId, Box<Response>> {
    let (id, config) = (permitted_name(request, name)?, request.documents().config());
    if !config.carries(&id) {
        // A client learns only about the documents that it may read.
        let carried = describe(&config.interest.meet(&request.access().readable()));
        let reason = format!("this daemon does not carry it, but only {carried}; ask another daemon\n");
        return Err(Box::new(problem(StatusCode::MISDIRECTED_REQUEST, "not_carried", reason)));
    }
    request.documents().prefixes().check_open(&id).map_err(Problem::from)?;
    Ok(request.holder_of(id))
}

/// The document in the path of a request, if the client may delete it and its versions.
pub(super) fn deletable_doc(request: &Request) -> Result<DocId, Box<Response>> {
    let doc = readable_doc(request, request.tail())?;
    request.documents().check_writable(&doc).map_err(Problem::from)?;
    let reason = match request.access().writes(&doc) {
        true if request.may_delete(&doc) => return Ok(doc),
        true => "you may edit it but not delete it; that takes the right `sync_delete`",
        false => "you may read it but not delete it",
    };
    Err(Box::new(request.forbid(StatusCode::FORBIDDEN, reason)))
}

pub(crate) fn gone() -> Response {
    problem(StatusCode::GONE, "deleted", "it was deleted")
}

pub(super) fn not_found() -> Response {
    problem(StatusCode::NOT_FOUND, "not_found", "no such document")
}
