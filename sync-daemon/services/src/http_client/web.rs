//! [`WebClient`]: requests to other services: identity providers, the app's backend and webhook endpoints.

use std::fmt;
use std::net::IpAddr;
use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use data_encoding::BASE64;
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::header::{self, HeaderMap, HeaderValue};
use hyper::{Method, Request, Response, StatusCode, Uri};
use percent_encoding::percent_decode_str;
use sync_daemon_engine::dial::{Credentials, Dialer};
use sync_daemon_store::error::StartError;

use super::{HttpClient, root_cause};

/// How long an idle connection is kept. Node and gunicorn close theirs after two to five seconds.
const KEEP_IDLE: Duration = Duration::from_millis(1_500);
const AGENT: &str = concat!("sync-daemon/", env!("CARGO_PKG_VERSION"));

/// An `http` or `https` URL. It is displayed without its credentials and its query, which may hold a secret.
#[derive(Clone)]
pub(crate) struct WebUrl {
    /// The URL without its credentials.
    uri: Uri,
    /// The credentials, for basic authentication.
    authorization: Option<HeaderValue>,
}

impl WebUrl {
    /// The error does not quote the text.
    pub(crate) fn parse(text: &str) -> Result<Self, &'static str> {
        const EXPECTED: &str = "expected a URL that starts with https:// or http://";
        let is_web = |uri: &Uri| matches!(uri.scheme_str(), Some("http" | "https"));
        let mut parts = text.trim().parse().ok().filter(is_web).ok_or(EXPECTED)?.into_parts();
        let authority = parts.authority.take().ok_or(EXPECTED)?;
        let (credentials, address) = authority.as_str().rsplit_once('@').unzip();
        let address = address.unwrap_or(authority.as_str());
        parts.authority = address.parse().ok();
        let uri = Uri::from_parts(parts).map_err(|_| EXPECTED)?;
        let host = uri.host().filter(|host| !host.is_empty()).ok_or("the URL has no host")?;
        // The client would use the default port in place of an invalid one.
        if uri.port().is_none() && address.trim_end_matches(':') != host {
            return Err("the port in the URL is not a number up to 65535");
        }
        Ok(WebUrl { uri, authorization: credentials.and_then(basic_authorization) })
    }

    /// The URL with its query, but without its credentials.
    pub(crate) fn uri(&self) -> &Uri {
        &self.uri
    }

    pub(crate) fn has_credentials(&self) -> bool {
        self.authorization.is_some()
    }

    /// Whether requests leave this machine without TLS.
    pub(crate) fn is_exposed(&self) -> bool {
        let host = self.uri.host().unwrap_or_default().trim_matches(['[', ']']);
        let is_local =
            host.eq_ignore_ascii_case("localhost") || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
        self.uri.scheme_str() == Some("http") && !is_local
    }
}

impl fmt::Display for WebUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let url = self.uri.to_string();
        f.write_str(url.split_once('?').map_or(&url, |(url, _)| url))
    }
}

impl fmt::Debug for WebUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

fn basic_authorization(credentials: &str) -> Option<HeaderValue> {
    let mut pair: Vec<u8> = percent_decode_str(credentials).collect();
    pair.extend((!credentials.contains(':')).then_some(b':'));
    let mut value = HeaderValue::try_from(format!("Basic {}", BASE64.encode(&pair))).ok()?;
    value.set_sensitive(true);
    Some(value)
}

/// A client with a pool of connections. It follows no redirects, and its callers set the timeouts.
#[derive(Clone, Debug)]
pub(crate) struct WebClient(HttpClient);

impl WebClient {
    /// `authority` is a file with further certificates to trust.
    pub(crate) fn new(authority: Option<&Path>) -> Result<Self, StartError> {
        let credentials = Credentials { access_token: None, authority: authority.map(Path::to_owned) };
        let dialer = Dialer::new(&credentials, &[])?.direct();
        dialer.load_authorities()?;
        Ok(WebClient(HttpClient::new(dialer, KEEP_IDLE)))
    }

    /// Sends a request, and returns once the head of the response has arrived.
    pub(crate) async fn send(
        &self,
        method: Method,
        url: &WebUrl,
        mut headers: HeaderMap,
        body: Bytes,
    ) -> Result<Response<Incoming>, String> {
        headers.insert(header::USER_AGENT, HeaderValue::from_static(AGENT));
        headers.extend(url.authorization.clone().map(|value| (header::AUTHORIZATION, value)));
        let mut request = Request::new(Full::new(body));
        (*request.method_mut(), *request.uri_mut(), *request.headers_mut()) =
            (method, url.uri.clone(), headers);
        // The root cause leaves out the dialer's advice, which is about the addresses of daemons.
        self.0.send(request).await.map_err(|error| root_cause(error.cause()))
    }
}

/// Describes a response with a status that the caller has no use for.
pub(crate) fn unexpected(status: StatusCode) -> String {
    let hint = if status.is_redirection() { ", and redirects are not followed" } else { "" };
    format!("the response has the status {status}{hint}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credentials_become_a_header_and_are_not_displayed() {
        let url = WebUrl::parse(" HTTPS://Aladdin:open%20sesame@[::1]:8443/hook?code=secret\n").unwrap();
        assert_eq!(format!("{url} {url:?}"), "https://[::1]:8443/hook https://[::1]:8443/hook");
        assert_eq!(url.uri(), "https://[::1]:8443/hook?code=secret");
        assert_eq!(url.authorization.unwrap(), "Basic QWxhZGRpbjpvcGVuIHNlc2FtZQ==");
    }

    #[test]
    fn text_that_is_not_a_web_url_is_refused() {
        for text in
            ["", "localhost:3000", "/hook", "ws://a", "http://", "http://:80", "http://u@", "http://a:99999"]
        {
            assert!(WebUrl::parse(text).is_err(), "{text}");
        }
    }
}
