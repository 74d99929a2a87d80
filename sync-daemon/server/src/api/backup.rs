//! `GET /v1/backup`: streams a backup of the running daemon.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use futures_util::{FutureExt, stream};
use hyper::header::HeaderValue;
use sync_daemon_engine::access::Granted;
use sync_daemon_services::backup::ROUTE;
use sync_daemon_services::backup::source::Source;
use sync_daemon_services::metrics::Instruments;

use super::response::{self, Response};
use super::{Auth, Method, Path, Request, Route, route};
use crate::services::Services;

pub(super) const ROUTES: &[Route] =
    &[route(Method::Get, Path::Exact(ROUTE), Auth::Admin, |r| get(r).boxed())];

/// How long the reason for a failure has to reach the client before the connection is broken off.
const LINGER: Duration = Duration::from_secs(1);

/// The state of the response's body.
enum Stream {
    Sending(Box<Transfer>),
    /// The reason was sent. The body must still end with an error, or `curl` would report success.
    Failed(String),
    Ended,
}

struct Transfer {
    source: Source,
    granted: Granted,
    address: SocketAddr,
    metrics: Arc<Instruments>,
    bytes: usize,
}

async fn get(request: Request) -> Response {
    let Services { documents, versions, authenticator, instruments, greeting, .. } = request.services();
    let revocations = authenticator.revocations().clone();
    let source = match Source::begin(documents, versions.clone(), revocations, greeting.clone()).await {
        Ok(source) => source,
        Err(reason) => return response::unavailable(reason),
    };
    let granted = request.granted().cloned().unwrap_or_default();
    let transfer =
        Transfer { source, granted, address: request.address(), metrics: Arc::clone(instruments), bytes: 0 };
    let mut response = response::ok("application/octet-stream", "");
    *response.body_mut() = Body::from_stream(stream::unfold(Stream::Sending(transfer.into()), Stream::next));
    // Otherwise nginx spools the backup to its own disk.
    response.headers_mut().insert("x-accel-buffering", HeaderValue::from_static("no"));
    response
}

impl Stream {
    async fn next(self) -> Option<(io::Result<Vec<u8>>, Stream)> {
        match self {
            Stream::Sending(transfer) => {
                let (chunk, rest) = transfer.advance().await;
                Some((Ok(chunk), rest))
            }
            Stream::Failed(reason) => {
                tokio::time::sleep(LINGER).await;
                Some((Err(io::Error::other(reason)), Stream::Ended))
            }
            Stream::Ended => None,
        }
    }
}

impl Transfer {
    async fn advance(mut self: Box<Self>) -> (Vec<u8>, Stream) {
        let (address, subject) = (self.address, self.granted.subject().cloned());
        let subject = subject.as_deref();
        if self.bytes == 0 {
            tracing::info!(%address, subject, "sending a backup");
        }
        let chunk = if self.granted.has_expired() {
            Err("the access token has expired or was revoked".to_owned())
        } else {
            self.source.next_chunk().await
        };
        let chunk = match chunk {
            Ok(chunk) => chunk,
            Err(reason) => {
                tracing::warn!(%address, subject, reason, "a backup has failed");
                return (self.source.abort(&reason), Stream::Failed(reason));
            }
        };
        self.bytes += chunk.len();
        if !self.source.is_finished() {
            return (chunk, Stream::Sending(self));
        }
        match (self.bytes, self.source.missing()) {
            (bytes, 0) => {
                tracing::info!(%address, subject, bytes, "sent a backup");
                self.metrics.backup_completed();
            }
            (bytes, missing) => {
                tracing::error!(%address, subject, bytes, missing, "sent a backup that lacks damaged documents");
            }
        }
        (chunk, Stream::Ended)
    }
}
