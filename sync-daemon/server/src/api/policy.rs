//! [`Policy`]: the origins and host names that the API accepts.

mod origin;

use std::net::{IpAddr, SocketAddr};

use hyper::header::{self, HeaderMap};
use sync_daemon_engine::net::address::{Target, is_loopback, split_port};
use sync_daemon_services::auth::reports_remote_client;

use origin::{Origin, Pattern};

/// The headers by which a proxy reveals itself.
const PROXY_HEADERS: [&str; 6] =
    ["forwarded", "via", "x-forwarded-for", "x-forwarded-host", "x-forwarded-proto", "x-real-ip"];

#[derive(Debug)]
pub(crate) struct Policy {
    origins: Vec<Pattern>,
    /// The host names that requests may use, besides IP addresses and `localhost`.
    hosts: Vec<String>,
    public_url: Option<Target>,
    is_tls: bool,
}

/// How far the web page behind a request is trusted.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Page {
    /// The daemon's own page, or a program that is not a browser.
    Own,
    /// A page whose origin the operator has listed. It may use its visitor's cookies.
    Listed,
    /// Any other page. It gets this far because of the origin `*`, or with a request that has no `Origin`
    /// header, such as that for an image. It has to show a token of its own.
    Foreign,
}

impl Policy {
    pub(crate) fn new(
        origins: &[String],
        hosts: &[String],
        public_url: Option<Target>,
        is_tls: bool,
    ) -> Self {
        let policy = Policy { origins: Vec::new(), hosts: Vec::new(), public_url, is_tls };
        if origins.iter().any(|origin| origin.trim() == "*") {
            tracing::warn!("the origin * lets every web page do whatever needs no access token");
        }
        policy.with(origins, hosts)
    }

    pub(super) fn public_url(&self) -> Option<&Target> {
        self.public_url.as_ref()
    }

    /// This policy with other origins and host names. Entries that can never match are logged and left out.
    pub(crate) fn with(&self, origins: &[String], hosts: &[String]) -> Self {
        let ignore = |reason: String| tracing::warn!(reason, "ignoring a setting");
        Policy {
            origins: origins
                .iter()
                .filter_map(|origin| Pattern::parse(origin).map_err(ignore).ok())
                .collect(),
            hosts: hosts.iter().filter_map(|host| parse_host(host).map_err(ignore).ok()).collect(),
            public_url: self.public_url.clone(),
            is_tls: self.is_tls,
        }
    }

    /// Whether the `Host` header names this daemon. This stops DNS rebinding: a web page whose domain
    /// resolves to the daemon counts as same-origin in the browser, but it does send its own host name.
    pub(super) fn is_allowed_host(&self, headers: &HeaderMap) -> bool {
        let Some((name, _)) = host(headers) else { return false };
        let public_name = self.public_url.as_ref().map(Target::name);
        let mut allowed = self.hosts.iter().map(String::as_str).chain(public_name).chain(["localhost"]);
        name.parse::<IpAddr>().is_ok() || allowed.any(|allowed| allowed.eq_ignore_ascii_case(name))
    }

    /// The web page that sent a request, or `None` if it may not connect.
    pub(super) fn page(&self, headers: &HeaderMap) -> Option<Page> {
        let site = headers.get("sec-fetch-site").map(|site| site.as_bytes());
        let Some(origin) = headers.get(header::ORIGIN) else {
            return Some(if matches!(site, Some(b"cross-site" | b"same-site")) {
                Page::Foreign
            } else {
                Page::Own
            });
        };
        let origin = origin.to_str().ok().and_then(Origin::parse);
        // Browsers send `Sec-Fetch-Site` only to HTTPS and loopback URLs, where a name cannot be rebound.
        let is_own =
            site == Some(b"same-origin") || origin.as_ref().is_some_and(|it| self.is_own(it, headers));
        if is_own && self.is_allowed_host(headers) {
            return Some(Page::Own);
        }
        self.origins
            .iter()
            .filter_map(|pattern| pattern.admit(origin.as_ref()))
            .min_by_key(|page| *page != Page::Listed)
    }

    /// Whether this is the origin of the public URL, or of the URL that the request was sent to.
    fn is_own(&self, origin: &Origin, headers: &HeaderMap) -> bool {
        let public_url = self.public_url.as_ref();
        if public_url.is_some_and(|url| origin.is(url.is_tls(), url.name(), Some(url.port()))) {
            return true;
        }
        let Some((name, port)) = host(headers) else { return false };
        // A page that came over plain HTTP may be forged, and must not use a connection that has TLS.
        let is_tls = self.is_tls
            || headers.get("x-forwarded-proto").is_some_and(|scheme| scheme == "https" || scheme == "wss")
            || public_url.is_some_and(|url| url.is_tls() && url.name().eq_ignore_ascii_case(name));
        origin.is(true, name, port) || !is_tls && origin.is(false, name, port)
    }
}

/// The name and the port in the `Host` header.
fn host(headers: &HeaderMap) -> Option<(&str, Option<u16>)> {
    let (name, port) = split_port(headers.get(header::HOST)?.to_str().ok()?);
    Some((name.trim_end_matches('.'), port.map(str::parse).transpose().ok()?))
}

/// Whether a request comes from this machine, and shows no sign of a proxy.
pub(super) fn is_local(address: SocketAddr, headers: &HeaderMap) -> bool {
    let is_local_name = |name: &str| {
        is_loopback(name) || name.parse::<IpAddr>().is_ok_and(|it| it.to_canonical().is_unspecified())
    };
    address.ip().to_canonical().is_loopback()
        && host(headers).is_some_and(|(name, _)| is_local_name(name))
        && !PROXY_HEADERS.iter().any(|name| headers.contains_key(*name))
        && !reports_remote_client(headers)
}

/// The name in a host as people type it, which may have a scheme and a port.
pub(crate) fn parse_host(text: &str) -> Result<String, String> {
    let name = Target::parse(text).map(|target| target.name().trim_end_matches('.').to_owned());
    name.map_err(|_| format!("{text:?} is not a host name: expected one such as sync.example.com"))
}

/// Checks that a host name can match a request.
///
/// # Errors
/// The reason why it cannot.
pub fn check_host(host: &str) -> Result<(), String> {
    parse_host(host).map(drop)
}

/// Checks that an origin, or a pattern of origins, can match a web page.
///
/// # Errors
/// The reason why it cannot.
pub fn check_origin(origin: &str) -> Result<(), String> {
    Pattern::parse(origin).map(drop)
}
