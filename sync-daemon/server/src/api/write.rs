//! `PUT`, `PATCH` and `POST /v1/doc/NAME`, `PUT /v1/initial/NAME`, and the steps that all writes share.
//! They parse and answer; `decision` in the services makes the write.
//!
//! | module | job |
//! |---|---|
//! | [`pipeline`] | checks a request's rights and parameters, and runs the other steps |
//! | [`conditions`] | reads preconditions and fencing numbers |
//! | [`base`] | reads which version the writer has read |
//! | [`idempotency`] | reads the `Idempotency-Key`, and what a retry has to repeat |
//! | [`concern`] | waits for disks |
//! | [`answer`] | builds the response |
//! | [`refusal`] | gives each refusal its status |
//! | [`delete`] | `DELETE /v1/doc/NAME` |

mod answer;
mod base;
pub(super) mod concern;
pub(super) mod conditions;
mod delete;
mod idempotency;
mod pipeline;
mod refusal;
mod reuse;

use std::time::Duration;

use crdt::internal::ShapeRule;
use crdt::internal::unescape_key;
use crdt::sync::{Kind, MAX_TRANSFER};
use futures_util::FutureExt;
use hyper::StatusCode;
use hyper::header::HeaderValue;
use sync_daemon_services::command::MAX_REQUEST_BYTES;
use sync_daemon_services::content::json::{JsonEdit, JsonError, JsonOptions};
use sync_daemon_services::content::native::kind_for;
use sync_daemon_services::decision::edit::{Edit, is_large, offload_if};
use sync_daemon_services::decision::idempotency::digest;
use sync_daemon_store::storage::kind_name;

use super::Auth::Token;
use super::Method::{Delete, Patch, Post, Put};
use super::Path::Prefix;
use super::docs::JsonView;
use super::problem::Problem;
use super::response::{BINARY, JSON, Response};
use super::{Request, Route, body, docs, route};
pub(super) use pipeline::{Write, writable_doc};
pub(super) use refusal::{over_quota, refused};

pub(super) const ROUTES: &[Route] = &[
    route(Put, Prefix(docs::ROUTE), Token, |r| put(r).map(either).boxed()).taking(&[
        "kind",
        "text",
        "counter",
        "set",
        "key",
        "movable",
        "disks",
        "wait",
        "lease",
        "fence",
        "strings",
        "view",
        "base",
        "conflicts",
        "declared",
        "template",
        "resettable",
        "empty_trash",
    ]),
    route(Patch, Prefix(docs::ROUTE), Token, |r| patch(r).map(either).boxed()).taking(&[
        "text",
        "counter",
        "set",
        "key",
        "movable",
        "disks",
        "wait",
        "lease",
        "fence",
        "strings",
        "view",
        "base",
        "conflicts",
        "declared",
        "template",
        "resettable",
        "empty_trash",
    ]),
    route(Post, Prefix(docs::ROUTE), Token, |r| post(r).map(either).boxed())
        .taking(&["kind", "disks", "wait", "lease", "fence"]),
    route(Put, Prefix("/v1/initial/"), Token, |r| put_initial(r).map(either).boxed()).taking(&[
        "text",
        "counter",
        "set",
        "disks",
        "wait",
        "lease",
        "fence",
        "declared",
        "movable",
        "template",
        "resettable",
    ]),
    route(Post, Prefix("/v1/reuse/"), Token, |r| reuse::reuse(r).map(either).boxed()).taking(&["copy"]),
    route(Delete, Prefix(docs::ROUTE), Token, |r| delete::delete(r).map(either).boxed())
        .taking(&["disks", "wait", "lease", "fence"])
        .advising("it deletes the whole document; to delete a version, use DELETE /v1/version/NAME?id=ID"),
];

const MERGE_PATCH: &str = "application/merge-patch+json";
const JSON_PATCH: &str = "application/json-patch+json";

/// The result of a handler that can be refused at any step.
pub(super) type Handled = Result<Response, Box<Response>>;

/// Parses the body of a request.
type Parse = fn(&[u8]) -> Result<JsonEdit, JsonError>;

pub(super) fn either(handled: Handled) -> Response {
    handled.unwrap_or_else(|refusal| *refusal)
}

/// Creates the document, or reconciles it to the JSON value in the body.
async fn put(request: Request) -> Handled {
    put_json(request, JsonEdit::parse_put_lazily).await
}

/// Gives the document the initial content in the body, and creates it if necessary.
async fn put_initial(request: Request) -> Handled {
    put_json(request, JsonEdit::parse_initial).await
}

async fn put_json(request: Request, parse: Parse) -> Handled {
    let write = Write::begin(&request)?;
    if request.media_type() != JSON {
        return Err(request.unsupported_media_type(JSON).into());
    }
    let kind = kind_to_create(&request, &write)?;
    write_json(request, write, parse, Some(kind)).await
}

/// Applies a merge patch or a JSON patch to an existing document.
async fn patch(request: Request) -> Handled {
    let write = Write::begin(&request)?;
    let parse = match request.media_type().as_str() {
        MERGE_PATCH => JsonEdit::parse_merge_patch,
        JSON_PATCH => JsonEdit::parse_json_patch,
        JSON => parse_either_patch,
        _ => {
            let problem = request.unsupported_media_type(&format!("{MERGE_PATCH}, {JSON_PATCH} or {JSON}"));
            return Ok(with_accept_patch(problem.into()));
        }
    };
    write_json(request, write, parse, None).await
}

/// For generated clients, which cannot choose between two types: an array is a JSON patch, and anything else a merge patch.
fn parse_either_patch(text: &[u8]) -> Result<JsonEdit, JsonError> {
    let is_array = crdt_input::decode(text).is_ok_and(|text| text.trim_start().starts_with('['));
    if is_array { JsonEdit::parse_json_patch(text) } else { JsonEdit::parse_merge_patch(text) }
}

/// Merges a native update into the document, which it creates if necessary.
async fn post(mut request: Request) -> Handled {
    let write = Write::begin(&request)?;
    if request.media_type() != BINARY {
        return Err(request.unsupported_media_type(&format!("{BINARY} (JSON needs PUT or PATCH)")).into());
    }
    let (kind, mut permit) = (kind_to_create(&request, &write)?, body::WRITES.permit());
    let update = request.body(MAX_TRANSFER, &mut permit).await?;
    let is_keyed = write.has_key();
    let build = move || {
        let digest = is_keyed.then(|| digest([&update[..]]));
        Edit::native(update).with_digest(digest)
    };
    let edit = offload_if(is_large(permit.held()), build).await.map_err(Problem::from)?;
    Ok(write.run(edit.creating(Some(kind)).holding(permit)).await?.respond())
}

async fn write_json(mut request: Request, write: Write, parse: Parse, creates: Option<Kind>) -> Handled {
    let (options, mut permit) = (json_options(&request)?.for_document(write.doc()), body::WRITES.permit());
    let text = request.body(MAX_REQUEST_BYTES, &mut permit).await?;
    let found = base::find(&request, write.intent()).await;
    let (is_keyed, has_base) = (write.has_key(), base::requested(&request).is_some());
    let base = match found {
        Ok(base) => base,
        // The base may have expired after the request was carried out.
        Err(refusal) => {
            let identity = offload_if(is_large(text.len()), move || base::identity(&text)).await;
            let identity = identity.map_err(Problem::from)?;
            return Ok(write.replay_or(&identity, refusal).await?.respond());
        }
    };
    let build = move || {
        let identity = has_base.then(|| base::identity(&text));
        let digest = is_keyed.then(|| digest([identity.as_deref().unwrap_or(&text)]));
        parse(&text).map(|json| Edit::json(json, options).on(base).with_digest(digest))
    };
    let parsed = offload_if(is_large(permit.held()), build).await.map_err(Problem::from)?;
    let edit = parsed.map_err(Problem::from)?;
    Ok(write.run(edit.creating(creates).holding(permit)).await?.respond())
}

/// Adds a rule for one value of its parameter.
fn with_rule(options: JsonOptions, rule: &ShapeRule, pointer: &str) -> Result<JsonOptions, Problem> {
    if !matches!(rule, ShapeRule::Key(_)) {
        if !pointer.starts_with('/') {
            return Err(Problem::parameter(
                rule.name(),
                "a JSON pointer that starts with a slash, such as /body",
            ));
        }
        return Ok(options.rule(rule.clone(), pointer));
    }
    // The pointer of a key names both the list and the field.
    let parts = pointer.rsplit_once("/*/");
    let Some((list, field)) = parts.filter(|(list, field)| list.starts_with('/') && !field.contains('/'))
    else {
        return Err(Problem::parameter(
            rule.name(),
            "a JSON pointer to a field of all elements of a list, such as /rows/*/sku",
        ));
    };
    Ok(options.key(list, &unescape_key(field)))
}

/// Reads the parameters that say how JSON is written, such as `?text=` and `?declared=`.
fn json_options(request: &Request) -> Result<JsonOptions, Problem> {
    let mut options = JsonOptions::default();
    for (name, rule) in ShapeRule::of_http() {
        for pointer in request.query_all(name) {
            options = with_rule(options, rule, &pointer)?;
        }
    }
    if docs::flag(request, "declared")? {
        options = options.declared();
    }
    if let Some(age) = trash_age(request)? {
        options = options.empty_trash(age);
    }
    match request.query("strings").as_deref() {
        None => {}
        Some("plain") => options = options.plain_strings(),
        Some(_) => return Err(Problem::parameter("strings", "plain")),
    }
    if skips_conflicts(request)? {
        options = options.skip_conflicts();
    }
    options = match docs::json_view(request)? {
        JsonView::Plain => options,
        JsonView::Rich => options.rich(),
        JsonView::Typed => options.typed(),
    };
    options.check()?;
    Ok(options)
}

/// Reads `?conflicts=`.
fn skips_conflicts(request: &Request) -> Result<bool, Problem> {
    let Some(choice) = request.query("conflicts") else { return Ok(false) };
    // Such a write would revert the edits of others, which its writer wants to keep.
    if base::requested(request).is_none() {
        return Err(Problem::parameter("conflicts", "given together with a `base`"));
    }
    match choice.trim().to_ascii_lowercase().as_str() {
        "refuse" => Ok(false),
        "skip" => Ok(true),
        _ => Err(Problem::parameter("conflicts", "refuse or skip")),
    }
}

/// The age in `?empty_trash=`.
fn trash_age(request: &Request) -> Result<Option<Duration>, Problem> {
    let Some(text) = request.query("empty_trash") else { return Ok(None) };
    // Somebody may have restored a record that is in the trash of the base.
    if base::requested(request).is_some() {
        return Err(Problem::parameter("empty_trash", "left out of a write with a `base`"));
    }
    let seconds =
        text.trim().parse().map_err(|_| Problem::parameter("empty_trash", "a whole number of seconds"))?;
    Ok(Some(Duration::from_secs(seconds)))
}

/// The kind that the document gets if it does not exist: the one in `?kind=`, or that of its name.
fn kind_to_create(request: &Request, write: &Write) -> Result<Kind, Problem> {
    let Some(name) = request.query("kind") else { return Ok(kind_for(write.doc())) };
    let mut kinds = [Kind::DOC, Kind::AUTOMERGE, Kind::YJS, Kind::TYPED].into_iter();
    let kind = kinds.find(|kind| kind_name(*kind).eq_ignore_ascii_case(name.trim()));
    kind.ok_or_else(|| Problem::parameter("kind", "doc, automerge, yjs or typed"))
}

/// Adds the header that lists the types of patches.
pub(super) fn with_accept_patch(mut response: Response) -> Response {
    let types = HeaderValue::try_from(format!("{MERGE_PATCH}, {JSON_PATCH}")).ok();
    response
        .headers_mut()
        .extend(types.map(|types| (hyper::header::HeaderName::from_static("accept-patch"), types)));
    response
}

impl From<JsonError> for Problem {
    fn from(error: JsonError) -> Self {
        let status = StatusCode::from_u16(error.status()).unwrap_or(StatusCode::BAD_REQUEST);
        Problem::new(status, error.code(), &error).with_conflicts(error.conflicts())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A route lists its parameters in the order in which a refusal names them, so it cannot take them from the table.
    #[test]
    fn a_put_and_a_patch_take_every_rule() {
        for route in &ROUTES[..2] {
            let known = route.parameters.unwrap_or_default();
            for (name, _) in ShapeRule::of_http() {
                assert!(known.contains(&name), "{:?} does not take {name}", route.method);
            }
        }
    }
}
