//! The headers that name versions of a document.

use hyper::header::{self, HeaderMap, HeaderName, HeaderValue};
use sync_daemon_services::decision::etag::{ETag, Preconditions};

/// Reads `If-Match` and `If-None-Match`.
pub(super) fn preconditions(headers: &HeaderMap) -> Preconditions {
    Preconditions::new(tags(headers, header::IF_MATCH), tags(headers, header::IF_NONE_MATCH))
}

fn tags(headers: &HeaderMap, name: HeaderName) -> Option<Vec<ETag>> {
    let lists = headers.get(&name).map(|_| headers.get_all(&name))?;
    let entries = lists.iter().flat_map(|list| list.to_str().unwrap_or_default().split(','));
    Some(entries.map(|entry| ETag::parse(entry.trim())).collect())
}

pub(super) fn add_etag(headers: &mut HeaderMap, etag: &ETag) {
    headers.extend(HeaderValue::try_from(etag.quoted()).ok().map(|tag| (header::ETAG, tag)));
}
