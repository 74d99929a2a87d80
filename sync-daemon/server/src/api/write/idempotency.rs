//! `Idempotency-Key`: reads the key, and what a retry has to repeat. The digests are stored, so they must not change.

use hyper::StatusCode;
use hyper::header::{IF_MATCH, IF_NONE_MATCH};
use sync_daemon_services::decision::idempotency::{KeyedRequest, digest};
use sync_daemon_services::decision::intent::Intent;

use super::base;
use crate::api::Request;
use crate::api::problem::Problem;

const HEADER: &str = "idempotency-key";
const MAX_KEY_BYTES: usize = 255;

/// `None` if the request has neither a key nor a base.
pub(super) fn parse(request: &Request, intent: &Intent) -> Result<Option<KeyedRequest>, Problem> {
    let (key, base) = (key_in(request)?, base::requested(request));
    if key.is_none() && base.is_none() {
        return Ok(None);
    }
    let header = |name| request.headers().get(name).map_or(&[][..], |value| value.as_bytes());
    let values = |name| Vec::from_iter(request.query_all(name)).join("&");
    let mut parameters = Vec::from(["text", "counter", "kind"].map(values));
    // A request without these has the digest that earlier versions have stored for it.
    let later = ["set", "key"].map(values);
    if later.iter().any(|values| !values.is_empty()) {
        parameters.extend(later);
    }
    for name in ["movable", "declared", "template", "resettable", "empty_trash", "conflicts"] {
        parameters.extend(request.query_all(name).map(|value| format!("{name}={value}")));
    }
    if let Some(base) = base {
        parameters.extend([base.version_tag().to_ascii_lowercase(), values("view"), values("strings")]);
    }
    let media_type = request.media_type();
    let head = [
        request.method().as_str().as_bytes(),
        media_type.as_bytes(),
        header(IF_MATCH),
        header(IF_NONE_MATCH),
    ];
    let head = digest(head.into_iter().chain(parameters.iter().map(String::as_bytes)));
    Ok(Some(KeyedRequest::new(request.idempotency_keys(), intent, key, head)))
}

/// The value of the header.
fn key_in(request: &Request) -> Result<Option<&[u8]>, Problem> {
    let Some(key) = request.headers().get(HEADER) else { return Ok(None) };
    // The header's specification puts the key in quotes, which most clients leave out.
    let key = key.as_bytes();
    let key = key.strip_prefix(b"\"").and_then(|key| key.strip_suffix(b"\"")).unwrap_or(key);
    if !(1..=MAX_KEY_BYTES).contains(&key.len()) {
        let detail = format!("an Idempotency-Key must have 1 to {MAX_KEY_BYTES} bytes");
        return Err(Problem::new(StatusCode::BAD_REQUEST, "invalid_idempotency_key", detail));
    }
    Ok(Some(key))
}
