//! `DELETE /v1/docs?prefix=` and `POST /v1/reuse?prefix=`: deleting all documents under a prefix, and reusing it.

use futures_util::FutureExt;
use hyper::StatusCode;
use serde_json::json;
use sync_daemon_services::prefixes;

use super::Auth::Token;
use super::Method::{Delete, Post};
use super::Path::Exact;
use super::docs::flag;
use super::problem::Problem;
use super::write::{Handled, either};
use super::{Request, Route, response, route};

pub(super) const ROUTES: &[Route] = &[
    route(Delete, Exact("/v1/docs"), Token, |r| delete(r).map(either).boxed())
        .taking(&["prefix", "count_only"]),
    route(Post, Exact("/v1/reuse"), Token, |r| reuse(r).map(either).boxed()).taking(&["prefix"]),
];

async fn delete(request: Request) -> Handled {
    let prefix = permitted_prefix(&request)?;
    let only_counts = flag(&request, "count_only")?;
    let count = if only_counts {
        prefixes::count(request.documents(), &prefix).await
    } else {
        prefixes::delete(request.documents(), &request.services().feed, &prefix).await
    };
    let answer =
        json!({ "prefix": prefix, "documents": count.map_err(Problem::from)?, "deleted": !only_counts });
    Ok(response::ok(response::JSON, answer.to_string()))
}

async fn reuse(request: Request) -> Handled {
    let prefix = permitted_prefix(&request)?;
    let is_reused = prefixes::reuse(request.documents(), &prefix).await.map_err(Problem::from)?;
    Ok(response::ok(response::JSON, json!({ "reused": is_reused }).to_string()))
}

/// The prefix of a request, if the client may write and delete all of it. What an app's backend grants by name does not count.
fn permitted_prefix(request: &Request) -> Result<String, Box<response::Response>> {
    if request.query_all("prefix").count() > 1 {
        return Err(Problem::parameter("prefix", "given only once").into());
    }
    let prefix = request.query("prefix").unwrap_or_default();
    prefixes::check_form(&prefix).map_err(Problem::from)?;
    let all = prefixes::only(&prefix);
    let permissions = request.granted().map(|granted| granted.permissions().clone()).unwrap_or_default();
    let reason = if !permissions.access.write.includes_all(&all) {
        "the access token does not allow writing all documents with this prefix"
    } else if !permissions.delete.includes_all(&all) {
        "you may edit the documents with this prefix but not delete them; that takes the right `sync_delete`"
    } else {
        return Ok(prefix);
    };
    Err(Box::new(request.forbid(StatusCode::FORBIDDEN, reason)))
}
