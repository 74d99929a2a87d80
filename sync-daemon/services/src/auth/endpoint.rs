//! [`Endpoint`]: a URL of an identity provider or of the app's backend, and the HTTP client for it.

use std::fmt;
use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use hyper::header::{self, HeaderMap, HeaderValue};
use hyper::{Method, StatusCode, Uri};
use sync_daemon_store::error::StartError;

use super::invalid;
use crate::http_client::read_body;
pub(super) use crate::http_client::web::unexpected;
use crate::http_client::web::{WebClient, WebUrl};

/// A URL that answers `GET` with JSON. It is displayed without its query, which may hold a secret.
pub(super) struct Endpoint {
    url: WebUrl,
    client: WebClient,
}

impl Endpoint {
    /// `flag` names the setting in messages. `authority` is a file with further certificates to trust.
    pub(super) fn new(flag: &str, url: &str, authority: Option<&Path>) -> Result<Self, StartError> {
        let url = WebUrl::parse(url).map_err(|cause| invalid(flag, cause))?;
        if url.has_credentials() {
            return Err(invalid(flag, "a user name or password in the URL is not supported"));
        }
        let client = WebClient::new(authority)?;
        if url.is_exposed() {
            tracing::warn!(%url, "{flag} uses plain HTTP; whoever can alter that traffic can get access");
        }
        Ok(Endpoint { url, client })
    }

    /// Another URL, with the same client.
    pub(super) fn at(&self, url: &str) -> Result<Self, &'static str> {
        Ok(Endpoint { url: WebUrl::parse(url)?, client: self.client.clone() })
    }

    /// The whole URL.
    pub(super) fn url(&self) -> &Uri {
        self.url.uri()
    }

    /// Sends a request, and returns the status and the body of the response. Redirects are not followed.
    pub(super) async fn get(
        &self,
        mut headers: HeaderMap,
        within: Duration,
    ) -> Result<(StatusCode, Bytes), String> {
        headers.insert(header::ACCEPT, HeaderValue::from_static("application/json"));
        let exchange = async {
            let response = self.client.send(Method::GET, &self.url, headers, Bytes::new()).await?;
            Ok((response.status(), read_body(response).await?))
        };
        tokio::time::timeout(within, exchange).await.unwrap_or_else(|_| Err("no answer in time".to_owned()))
    }
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.url.fmt(f)
    }
}

impl fmt::Debug for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
