//! The origins of web pages (RFC 6454), and the patterns with which an operator allows them.

use std::net::Ipv6Addr;

use sync_daemon_engine::net::address::{is_host_name, split_port};

use super::Page;

/// An origin in lower case. A port that is the scheme's default is `None`.
#[derive(PartialEq, Eq, Debug)]
pub(super) struct Origin {
    scheme: String,
    host: String,
    port: Option<u16>,
}

impl Origin {
    /// Parses an `Origin` header. Returns `None` for an opaque origin, which is sent as `null` or `file://`.
    pub(super) fn parse(text: &str) -> Option<Origin> {
        let (scheme, authority) = text.split_once("://")?;
        let (host, port) = split_port(authority);
        Origin::new(scheme, host, port.map(str::parse).transpose().ok()?)
    }

    fn new(scheme: &str, host: &str, port: Option<u16>) -> Option<Origin> {
        let is_scheme = scheme.starts_with(|c: char| c.is_ascii_alphabetic())
            && scheme.chars().all(|c| c.is_ascii_alphanumeric() || "+-.".contains(c));
        let host = match host.parse::<Ipv6Addr>() {
            Ok(address) => address.to_string(),
            Err(_) => is_host_name(host).then(|| host.to_ascii_lowercase())?,
        };
        let scheme = is_scheme.then(|| scheme.to_ascii_lowercase())?;
        let port = port.filter(|port| !matches!((scheme.as_str(), port), ("http", 80) | ("https", 443)));
        Some(Origin { scheme, host, port })
    }

    /// Whether this is the origin of a server's own pages.
    pub(super) fn is(&self, is_tls: bool, host: &str, port: Option<u16>) -> bool {
        Origin::new(if is_tls { "https" } else { "http" }, host, port).as_ref() == Some(self)
    }
}

/// One entry of the allowed origins.
#[derive(Debug)]
pub(super) enum Pattern {
    /// `*`.
    Any,
    /// `null` or `file://`: local files, but also any sandboxed frame.
    Opaque,
    Site {
        origin: Origin,
        /// Whether the host began with `*.`, which stands for one or more labels.
        subdomains: bool,
        any_port: bool,
    },
}

impl Pattern {
    /// Parses an origin as people type it. The error says why it could never match.
    pub(super) fn parse(text: &str) -> Result<Pattern, String> {
        let invalid = |why: &str| format!("{text:?} is not a valid origin: {why}");
        let lower = text.trim().to_ascii_lowercase();
        let (scheme, rest) = match lower.split_once("://") {
            None if lower == "*" => return Ok(Pattern::Any),
            None if lower == "null" => return Ok(Pattern::Opaque),
            Some(("file", "" | "/")) => return Ok(Pattern::Opaque),
            None => return Err(invalid("it must start with a scheme, as in https://app.example")),
            Some(("ws" | "wss", _)) => {
                return Err(invalid("expected the address of the web page, with http:// or https://"));
            }
            Some(parts) => parts,
        };
        let authority = rest.trim_end_matches('/');
        if authority.contains(['/', '?', '#']) {
            return Err(invalid(
                "browsers send only the scheme, the host and the port, so leave out the path",
            ));
        }
        let (host, port) = split_port(authority);
        let (host, subdomains) = host.strip_prefix("*.").map_or((host, false), |domain| (domain, true));
        if host.contains('*') || scheme.contains('*') {
            return Err(invalid(
                "* can stand for subdomains or the port, as in https://*.app.example or http://localhost:*",
            ));
        }
        if !host.is_ascii() {
            return Err(invalid("write the host name in Punycode (xn--...), as browsers send it"));
        }
        let any_port = port == Some("*");
        let port = port.filter(|_| !any_port).map(str::parse).transpose();
        let port = port.map_err(|_| invalid("the port must be a number up to 65535, or *"))?;
        let origin = Origin::new(scheme, host, port)
            .ok_or_else(|| invalid("expected scheme://host or scheme://host:port"))?;
        Ok(Pattern::Site { origin, subdomains, any_port })
    }

    /// How far a page with this origin is trusted, or `None` if it does not match.
    pub(super) fn admit(&self, page: Option<&Origin>) -> Option<Page> {
        match (self, page) {
            (Pattern::Any, _) | (Pattern::Opaque, None) => Some(Page::Foreign),
            (Pattern::Site { origin, subdomains, any_port }, Some(page)) => {
                let labels = page.host.strip_suffix(&origin.host)?;
                let has_host =
                    if *subdomains { labels.len() > 1 && labels.ends_with('.') } else { labels.is_empty() };
                (has_host && page.scheme == origin.scheme && (*any_port || page.port == origin.port))
                    .then_some(Page::Listed)
            }
            _ => None,
        }
    }
}
