//! The HTTP client: a pool of connections that a [`Dialer`] opens.
//!
//! [`daemon`] adds what a request to a daemon needs, and [`web`] what a request to another service needs. The program
//! reaches daemons through `requests`, which adds time limits.

mod connector;
pub mod daemon;
#[cfg(any(feature = "tools", test))]
pub mod requests;
pub(crate) mod web;

use std::error::Error;
use std::fmt;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Incoming;
use hyper::{Request, Response};
use hyper_util::client::legacy::{self, Client};
use hyper_util::rt::{TokioExecutor, TokioTimer};
use sync_daemon_engine::dial::Dialer;

use connector::{Connector, RemoteAddress};

/// The maximum size of a body that [`read_body`] reads.
const MAX_BODY: usize = 1 << 20;
/// How many idle connections to one host are kept: as many as an import uses at once.
const MAX_IDLE: usize = 64;

/// Sends requests over HTTP/1.1. It follows no redirects, and its callers set the time limits. Clones share the pool.
#[derive(Clone, Debug)]
struct HttpClient {
    pool: Client<Connector, Full<Bytes>>,
    dialer: Dialer,
}

impl HttpClient {
    /// `keep_idle` must be shorter than the time after which servers close an idle connection, because a request that
    /// crosses the close fails.
    fn new(dialer: Dialer, keep_idle: Duration) -> Self {
        let pool = Client::builder(TokioExecutor::new())
            .pool_timer(TokioTimer::new())
            .pool_idle_timeout(keep_idle)
            .pool_max_idle_per_host(MAX_IDLE)
            .build(Connector(dialer.clone()));
        HttpClient { pool, dialer }
    }

    /// Sends a request with an absolute URI, and returns once the head of the response has arrived. The request moves to
    /// another connection only if none of it was sent, so a server receives it at most once.
    async fn send(&self, request: Request<Full<Bytes>>) -> Result<Response<Incoming>, SendError> {
        let mut response = self.pool.request(request).await.map_err(SendError)?;
        if let Some(RemoteAddress(address)) = response.extensions_mut().remove() {
            self.dialer.note_answer(address);
        }
        Ok(response)
    }
}

/// Why a request got no response. It is displayed as its cause, because the pool's own message names only a category.
#[derive(Debug)]
struct SendError(legacy::Error);

impl SendError {
    fn cause(&self) -> &(dyn Error + 'static) {
        self.0.source().unwrap_or(&self.0)
    }

    /// Whether the server's answer was not HTTP.
    fn is_parse(&self) -> bool {
        self.cause().downcast_ref().is_some_and(hyper::Error::is_parse)
    }
}

impl fmt::Display for SendError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self.cause(), f)
    }
}

impl Error for SendError {
    fn source(&self) -> Option<&(dyn Error + 'static)> {
        // The dialer's messages already include their causes.
        self.cause().source().filter(|_| !self.0.is_connect())
    }
}

/// Reads the whole body of a response that is expected to be short.
pub(crate) async fn read_body(response: Response<Incoming>) -> Result<Bytes, String> {
    let body = Limited::new(response.into_body(), MAX_BODY).collect().await;
    Ok(body.map_err(|error| format!("cannot read the response: {}", root_cause(&*error)))?.to_bytes())
}

fn root_cause(mut error: &dyn Error) -> String {
    while let Some(source) = error.source() {
        error = source;
    }
    error.to_string()
}
