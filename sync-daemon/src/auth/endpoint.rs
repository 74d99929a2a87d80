//! [`Endpoint`]: a URL of an identity provider or of the app's backend, and the HTTP client for it.

use std::error::Error;
use std::fmt;
use std::net::IpAddr;
use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, Empty, Limited};
use hyper::header::{self, HeaderMap, HeaderValue};
use hyper::{Request, StatusCode, Uri};
use hyper_rustls::{HttpsConnector, HttpsConnectorBuilder};
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::{TokioExecutor, TokioTimer};

use super::invalid;
use crate::error::StartError;
use crate::net::tls;

/// The maximum size of a response body.
const MAX_BODY: usize = 1 << 20;
/// How long an idle connection is kept. Node and gunicorn close theirs after two to five seconds, and a request that crosses
/// the close would fail.
const KEEP_IDLE: Duration = Duration::from_millis(1_500);

/// A URL that answers `GET` with JSON. It is displayed without its query, which may hold a secret.
pub(super) struct Endpoint {
    url: Uri,
    client: Client<HttpsConnector<HttpConnector>, Empty<Bytes>>,
}

impl Endpoint {
    /// `flag` names the setting in messages. `authority` is a file with further certificates to trust.
    pub(super) fn new(flag: &str, url: &str, authority: Option<&Path>) -> Result<Self, StartError> {
        let is_web = |url: &Uri| matches!(url.scheme_str(), Some("http" | "https"));
        let url = url.trim().parse().ok().filter(is_web);
        let url = url.ok_or_else(|| invalid(flag, "expected a URL that starts with https:// or http://"))?;
        if url.authority().is_some_and(|authority| authority.as_str().contains('@')) {
            return Err(invalid(flag, "a user name or password in the URL is not supported"));
        }
        let connector = HttpsConnectorBuilder::new().with_tls_config(tls::client_config(authority)?);
        let client = Client::builder(TokioExecutor::new())
            .pool_timer(TokioTimer::new())
            .pool_idle_timeout(KEEP_IDLE)
            .build(connector.https_or_http().enable_http1().build());
        let endpoint = Endpoint { url, client };
        if endpoint.is_exposed() {
            tracing::warn!(url = %endpoint, "{flag} uses plain HTTP; whoever can alter that traffic can get access");
        }
        Ok(endpoint)
    }

    fn is_exposed(&self) -> bool {
        let host = self.url.host().unwrap_or_default().trim_matches(['[', ']']);
        let is_local =
            host.eq_ignore_ascii_case("localhost") || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
        self.url.scheme_str() == Some("http") && !is_local
    }

    /// The whole URL.
    pub(super) fn url(&self) -> &Uri {
        &self.url
    }

    /// Sends a request, and returns the status and the body of the response. Redirects are not followed.
    pub(super) async fn get(
        &self,
        headers: HeaderMap,
        within: Duration,
    ) -> Result<(StatusCode, Bytes), String> {
        const AGENT: &str = concat!("sync-daemon/", env!("CARGO_PKG_VERSION"));
        let mut request = Request::new(Empty::new());
        (*request.uri_mut(), *request.headers_mut()) = (self.url.clone(), headers);
        request.headers_mut().insert(header::ACCEPT, HeaderValue::from_static("application/json"));
        request.headers_mut().insert(header::USER_AGENT, HeaderValue::from_static(AGENT));
        let exchange = async {
            let response = self.client.request(request).await.map_err(|error| root_cause(&error))?;
            let status = response.status();
            let body = Limited::new(response.into_body(), MAX_BODY).collect().await;
            let body = body.map_err(|error| format!("cannot read the response: {}", root_cause(&*error)))?;
            Ok((status, body.to_bytes()))
        };
        tokio::time::timeout(within, exchange).await.unwrap_or_else(|_| Err("no answer in time".to_owned()))
    }
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let url = self.url.to_string();
        f.write_str(url.split_once('?').map_or(&url, |(url, _)| url))
    }
}

impl fmt::Debug for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// Describes a response with a status that the caller has no use for.
pub(super) fn unexpected(status: StatusCode) -> String {
    let hint = if status.is_redirection() { ", and redirects are not followed" } else { "" };
    format!("the response has the status {status}{hint}")
}

fn root_cause(mut error: &dyn Error) -> String {
    while let Some(source) = error.source() {
        error = source;
    }
    error.to_string()
}
