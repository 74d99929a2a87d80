//! [`Policy`]: the origins and host names that the API accepts.

use std::net::IpAddr;

use hyper::header::{self, HeaderMap};

use crate::config::PeerConfig;

#[derive(Debug)]
pub(super) struct Policy {
    origins: Vec<String>,
    /// The host names that requests may use, besides IP addresses and `localhost`.
    hosts: Vec<String>,
}

impl Policy {
    pub(super) fn new(config: &PeerConfig) -> Self {
        Policy { origins: config.origins.clone(), hosts: config.hosts.clone() }
    }

    /// Whether the `Host` header names this daemon. This stops DNS rebinding: a web page whose domain
    /// resolves to the daemon sends no `Origin` header, but it does send its own host name.
    pub(super) fn is_allowed_host(&self, headers: &HeaderMap) -> bool {
        let Some(host) = headers.get(header::HOST).and_then(|host| host.to_str().ok()) else { return false };
        let name = match host.rsplit_once(':') {
            Some((name, port)) if port.bytes().all(|b| b.is_ascii_digit()) => name,
            _ => host,
        };
        let is_ip_address = name.trim_start_matches('[').trim_end_matches(']').parse::<IpAddr>().is_ok();
        is_ip_address
            || name.eq_ignore_ascii_case("localhost")
            || self.hosts.iter().any(|allowed| allowed.eq_ignore_ascii_case(name))
    }

    /// Whether the web page that sent a request may connect. Programs other than browsers send no origin.
    pub(super) fn is_allowed_origin(&self, headers: &HeaderMap) -> bool {
        let origin = headers.get(header::ORIGIN);
        origin.is_none_or(|origin| self.origins.iter().any(|allowed| allowed.as_bytes() == origin.as_bytes()))
    }
}
