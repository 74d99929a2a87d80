//! [`Target`]: a daemon's address, parsed from the ways in which people write it.

use std::net::{IpAddr, Ipv6Addr};

use http::uri::{PathAndQuery, Uri};
use percent_encoding::{NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use sync_daemon_store::error::StartError;
use tokio_rustls::rustls::pki_types::ServerName;

use super::size;
use crate::status::PeerStatus;

/// The port of an address that has neither a scheme nor a port.
const DAEMON_PORT: u16 = 7420;
/// The path of the WebSocket endpoint, after the prefix.
const ENDPOINT: &str = "/sync";

/// A daemon's address.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Target {
    is_tls: bool,
    /// A host name in lower case, or an IP address without brackets.
    name: String,
    port: u16,
    /// The WebSocket endpoint or, behind a proxy, possibly the prefix of all routes.
    path: String,
    /// It may hold an access token.
    query: Option<String>,
    /// `?allow_open=true`: the daemon need not show that it belongs.
    allows_open: bool,
    /// `?bandwidth_limit=RATE`, in bytes per second.
    limit: Option<u64>,
    /// Which of the name's addresses to connect to.
    pinned: Option<IpAddr>,
}

impl Target {
    /// Parses `[scheme://]host[:port][/path]`. The scheme is `ws`, `wss`, `http` or `https`.
    pub fn parse(address: &str) -> Result<Target, StartError> {
        let mut target = Target::try_parse(address.trim()).ok_or_else(|| {
            let address = address.split_once('?').map_or(address, |(address, _)| address);
            StartError::Address { address: address.to_owned() }
        })?;
        let invalid = |reason: &str| StartError::Links { reason: reason.to_owned() };
        target.allows_open = match target.take_parameter("allow_open").map(|it| it.to_lowercase()).as_deref()
        {
            None | Some("false" | "0") => false,
            Some("true" | "1" | "") => true,
            Some(_) => return Err(invalid("allow_open is either true or false")),
        };
        let limit = target.take_parameter("bandwidth_limit");
        target.limit = limit.as_deref().map(size::parse_rate).transpose().map_err(invalid)?;
        Ok(target)
    }

    /// Removes a parameter from the query, and returns its value.
    pub(crate) fn take_parameter(&mut self, name: &str) -> Option<String> {
        let pairs = self.query.as_deref()?.split('&');
        let (named, others): (Vec<_>, Vec<_>) = pairs.partition(|pair| pair.split('=').next() == Some(name));
        let value = named.first()?.split_once('=').map_or("", |(_, value)| value);
        let value = percent_decode_str(value).decode_utf8_lossy().into_owned();
        self.query = (!others.is_empty()).then(|| others.join("&"));
        Some(value)
    }

    /// The same target, with a further parameter in its query.
    pub(crate) fn with_parameter(&self, name: &str, value: &str) -> Target {
        let before = self.query.as_ref().map(|query| format!("{query}&")).unwrap_or_default();
        let query = format!("{before}{name}={}", utf8_percent_encode(value, NON_ALPHANUMERIC));
        Target { query: Some(query), ..self.clone() }
    }

    fn try_parse(address: &str) -> Option<Target> {
        let address = address.split_once('#').map_or(address, |(address, _)| address);
        let (address, query) =
            address.split_once('?').map_or((address, None), |(it, query)| (it, Some(query)));
        let (scheme, rest) = address.split_once("://").map_or((None, address), |(it, rest)| (Some(it), rest));
        let (is_tls, default_port) = match scheme.map(str::to_ascii_lowercase).as_deref() {
            None => (false, DAEMON_PORT),
            Some("ws" | "http") => (false, 80),
            Some("wss" | "https") => (true, 443),
            Some(_) => return None,
        };
        let (authority, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
        let (name, port) = split_port(authority);
        // A lone number is a port without its host, although resolvers take it for an IPv4 address.
        let is_name = is_host_name(name) && !name.bytes().all(|byte| byte.is_ascii_digit());
        let is_ipv6 = name.split('%').next().is_some_and(|address| address.parse::<Ipv6Addr>().is_ok());
        let target = Target {
            is_tls,
            name: (is_name || is_ipv6).then(|| name.to_ascii_lowercase())?,
            port: port.map_or(Some(default_port), |port| port.parse().ok())?,
            path: if matches!(path, "" | "/") { ENDPOINT } else { path }.to_owned(),
            query: query.map(str::to_owned),
            allows_open: false,
            limit: None,
            pinned: None,
        };
        target.with_query(target.path.clone()).parse::<PathAndQuery>().ok()?;
        let can_match_certificate = ServerName::try_from(target.name()).is_ok();
        (!is_tls || can_match_certificate).then_some(target)
    }

    /// Whether the connection is encrypted, as with `wss://`.
    pub fn is_tls(&self) -> bool {
        self.is_tls
    }

    /// A host name in lower case, or an IP address without brackets.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The TCP port, which is a default if the address names none.
    pub fn port(&self) -> u16 {
        self.port
    }

    pub(crate) fn allows_open(&self) -> bool {
        self.allows_open
    }

    pub(crate) fn limit(&self) -> Option<u64> {
        self.limit
    }

    pub(crate) fn pinned(&self) -> Option<IpAddr> {
        self.pinned
    }

    /// The daemon at one of the addresses of this name.
    pub(crate) fn pinned_to(&self, address: IpAddr) -> Target {
        Target { pinned: Some(address), ..self.clone() }
    }

    /// `host:port`.
    pub fn host_header(&self) -> String {
        join_port(&self.name, self.port)
    }

    /// What a proxy puts before the paths of the daemon's routes, without a trailing slash.
    fn prefix(&self) -> &str {
        let path = self.path.trim_end_matches('/');
        path.trim_suffix(ENDPOINT)
    }

    /// Whether the daemon's routes are below a path, as behind a proxy.
    fn has_prefix(&self) -> bool {
        !self.prefix().is_empty()
    }

    /// The path and query for a route such as `/v1/status?list=0`.
    fn route(&self, route: &str) -> String {
        self.with_query(format!("{}{route}", self.prefix()))
    }

    /// The absolute URI of a route.
    pub fn http_uri(&self, route: &str) -> http::Result<Uri> {
        let scheme = if self.is_tls { "https" } else { "http" };
        Uri::builder().scheme(scheme).authority(self.host_header()).path_and_query(self.route(route)).build()
    }

    fn with_query(&self, url: String) -> String {
        match &self.query {
            Some(query) => format!("{url}{}{query}", if url.contains('?') { '&' } else { '?' }),
            None => url,
        }
    }

    fn url_of(&self, path: &str) -> String {
        format!("{}://{}{path}", if self.is_tls { "wss" } else { "ws" }, self.host_header())
    }

    /// The HTTP URL that the paths of routes follow.
    pub fn http_base(&self) -> String {
        self.url_of(self.prefix()).replacen("ws", "http", 1)
    }

    /// The WebSocket URL, with the path as it was given.
    pub fn url(&self) -> String {
        self.with_query(self.url_of(&self.path))
    }

    /// The WebSocket URL if the path is a prefix, unless the path ends in the endpoint already.
    pub(crate) fn url_under_prefix(&self) -> Option<String> {
        (!self.path.trim_end_matches('/').ends_with(ENDPOINT)).then(|| self.url_of(&self.route(ENDPOINT)))
    }

    /// The URL for a daemon to announce. With a prefix it names the endpoint, which saves a dialer its first attempt.
    pub fn announced(&self) -> String {
        self.url_of(&if self.has_prefix() { format!("{}{ENDPOINT}", self.prefix()) } else { String::new() })
    }

    /// The host, the port and the prefix, for messages.
    pub fn display(&self) -> String {
        format!("{}{}", self.host_header(), self.prefix())
    }

    /// The status of this target before the first attempt to connect. Its URL omits the query, and has a pinned address as
    /// its fragment.
    pub fn status(&self) -> PeerStatus {
        let fragment = self.pinned.map(|address| format!("#{address}")).unwrap_or_default();
        PeerStatus::new(self.url_of(&self.path) + &fragment)
    }
}

/// `host:port`, with brackets around an IPv6 address.
pub fn join_port(host: &str, port: u16) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

/// Splits `host:port` or `host`, and removes the brackets of an IPv6 address.
pub fn split_port(authority: &str) -> (&str, Option<&str>) {
    match authority.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
        Some((address, "")) => (address, None),
        Some((address, rest)) => {
            rest.strip_prefix(':').map_or((authority, None), |port| (address, Some(port)))
        }
        None if authority.parse::<Ipv6Addr>().is_ok() => (authority, None),
        None => authority.rsplit_once(':').map_or((authority, None), |(host, port)| (host, Some(port))),
    }
}

/// Whether a host, without brackets or a port, is `localhost` or a loopback address.
pub fn is_loopback(host: &str) -> bool {
    host.eq_ignore_ascii_case("localhost")
        || host.parse::<IpAddr>().is_ok_and(|address| address.to_canonical().is_loopback())
}

/// Whether this can be a DNS name or an IPv4 address.
pub fn is_host_name(name: &str) -> bool {
    !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(&byte))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_read_as_people_write_them() {
        for (address, url, status_route) in [
            ("127.0.0.1:7420", "ws://127.0.0.1:7420/sync", "/v1/status"),
            (" WS://Sync.Example:1/ ", "ws://sync.example:1/sync", "/v1/status"),
            ("sync.example", "ws://sync.example:7420/sync", "/v1/status"),
            ("http://sync.example", "ws://sync.example:80/sync", "/v1/status"),
            ("::1", "ws://[::1]:7420/sync", "/v1/status"),
            ("wss://[::1]", "wss://[::1]:443/sync", "/v1/status"),
            ("https://a/#token", "wss://a:443/sync", "/v1/status"),
            ("https://a/Crdt/", "wss://a:443/Crdt/", "/Crdt/v1/status"),
            ("ws://a:1/crdt/sync/", "ws://a:1/crdt/sync/", "/crdt/v1/status"),
            ("ws://a:1/resync", "ws://a:1/resync", "/resync/v1/status"),
            ("a:1?allow_open=true&k=v&bandwidth_limit=1MB", "ws://a:1/sync?k=v", "/v1/status?k=v"),
            ("a:1?access_token=x", "ws://a:1/sync?access_token=x", "/v1/status?access_token=x"),
        ] {
            let target = Target::parse(address).unwrap();
            assert_eq!((target.url(), target.route("/v1/status")), (url.to_owned(), status_route.to_owned()));
        }
        for bad in [
            "",
            "7420",
            "ftp://a:1",
            ":7420",
            "wss://",
            "a:b",
            "a:70000",
            "a b",
            "u:p@a:1",
            "a:1/b c",
            "[::1]x",
            "a:1?allow_open=perhaps",
            "a:1?bandwidth_limit=0",
        ] {
            assert!(Target::parse(bad).is_err(), "{bad}");
        }
    }
}
