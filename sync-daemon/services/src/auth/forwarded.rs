//! [`Forwarded`]: what a check of credentials needs of a client's request, besides its token.

use hyper::header::{self, HeaderMap, HeaderName, HeaderValue};
use percent_encoding::{CONTROLS, utf8_percent_encode};

/// The header with the query of the client's URL.
pub(super) const QUERY: HeaderName = HeaderName::from_static("sync-query");

/// The parts of a request that outlive it, for the checks that a connection needs later.
#[derive(Default)]
pub struct Forwarded {
    /// The cookies, the origin and the query, as headers for the app's backend.
    headers: HeaderMap,
    /// Whether the client is refused because a proxy reports it as remote.
    pub(super) is_remote: bool,
}

impl Forwarded {
    /// The copies do not keep the request's buffer alive.
    pub(super) fn new(headers: &HeaderMap, query: &str) -> Self {
        let mut copies = HeaderMap::new();
        for name in [header::COOKIE, header::ORIGIN] {
            // A proxy that speaks HTTP/2 to the browser may pass each cookie in a line of its own.
            let lines =
                headers.get_all(&name).iter().map(HeaderValue::as_bytes).filter(|line| !line.is_empty());
            let value = HeaderValue::from_bytes(&Vec::from_iter(lines).join(&b"; "[..]));
            copies.extend(value.ok().filter(|value| !value.is_empty()).map(|value| (name, value)));
        }
        // Servers disagree about the bytes of a header that are not ASCII.
        let query = HeaderValue::try_from(utf8_percent_encode(query, CONTROLS).to_string());
        copies.extend(query.ok().filter(|query| !query.is_empty()).map(|query| (QUERY, query)));
        Forwarded { headers: copies, is_remote: false }
    }

    /// For a daemon that serves only its own machine.
    pub(super) fn through_proxies(headers: &HeaderMap) -> Self {
        Forwarded { is_remote: super::reports_remote_client(headers), ..Forwarded::default() }
    }

    /// Whether the backend might recognize the client without a token: by a cookie, or by a parameter of its own.
    pub fn may_identify(&self) -> bool {
        self.headers.contains_key(header::COOKIE) || self.headers.contains_key(QUERY)
    }

    pub(super) fn headers(&self) -> &HeaderMap {
        &self.headers
    }
}
