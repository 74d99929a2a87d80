//! [`Pool`]: sends many requests to a daemon at once over keep-alive connections, and retries them.

use std::cell::Cell;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use crdt::sync::DocId;
use hyper::header::{ACCEPT, CONTENT_TYPE, HeaderValue, RETRY_AFTER};
use hyper::{Method, Request, StatusCode};
use sync_daemon::internal::backoff::{Backoff, jitter};
use sync_daemon::internal::http::{self, Answer, Connection};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::cli::client::Client;

/// How many requests are in flight. The daemon makes all that wait durable with one fsync.
pub(super) const MAX_REQUESTS: usize = 64;
/// How long the daemon may wait for its disk. Proxies commonly end a request after a minute.
pub(super) const DISK_WAIT: Duration = Duration::from_secs(25);
/// How many bytes of documents are in flight, unless one document alone has more.
const MAX_BYTES: u32 = 32 << 20;
/// The pause before a retry starts at the first of these, and doubles up to the second.
const FIRST_PAUSE: Duration = Duration::from_millis(20);
const MAX_PAUSE: Duration = Duration::from_secs(2);
/// How long a rate limit may refuse all requests, in addition to `--timeout`.
const RATE_LIMIT_PATIENCE: Duration = Duration::from_secs(60);

const NOT_A_DAEMON: &str = "a proxy or another server answered; check the path in --to";

/// Bounds the bytes in flight. Clones share the bound.
#[derive(Clone)]
pub(super) struct ByteBudget(Arc<Semaphore>);

impl ByteBudget {
    pub(super) fn new() -> Self {
        ByteBudget(Arc::new(Semaphore::new(MAX_BYTES as usize)))
    }

    /// Waits until there is room for these bytes, and keeps it until the result is dropped.
    pub(super) async fn reserve(&self, bytes: u64) -> Option<OwnedSemaphorePermit> {
        let bytes = u32::try_from(bytes).unwrap_or(MAX_BYTES).min(MAX_BYTES);
        Arc::clone(&self.0).acquire_many_owned(bytes).await.ok()
    }
}

/// How a request about one document has ended.
pub(super) enum Reply {
    Accepted(Vec<u8>),
    Refused {
        status: StatusCode,
        reason: String,
    },
    /// The daemon runs, but no attempt got an answer.
    Lost(anyhow::Error),
}

pub(super) struct Pool<'a> {
    client: &'a Client,
    connection: Connection,
    /// When the daemon last gave an answer other than 429.
    last_served: Cell<Instant>,
}

impl<'a> Pool<'a> {
    /// Checks that the daemon is there and accepts the token.
    pub(super) async fn connect(client: &'a Client) -> anyhow::Result<Self> {
        let (status, body) = client.request(Method::GET, "/v1/docs?limit=1", client.timeout()).await?;
        if !status.is_success() {
            return Err(client.refused(status, &body));
        }
        let connection = Connection::new(&client.credentials(), client.address())?;
        Ok(Pool { client, connection, last_served: Cell::new(Instant::now()) })
    }

    /// Sends a request that is safe to repeat, and repeats it after transient errors.
    ///
    /// # Errors
    /// If other requests would fail too: the daemon is unreachable, refuses the token, or cannot store anything.
    pub(super) async fn send(&self, request: &Request<Bytes>) -> anyhow::Result<Reply> {
        let mut backoff = Backoff::new(FIRST_PAUSE, MAX_PAUSE);
        let mut failing_since = None;
        loop {
            let (reply, retry_after) = match self.attempt(request).await {
                Ok(answered) => answered,
                Err(error) => (Reply::Lost(error), None),
            };
            match &reply {
                Reply::Refused { status, reason } if self.is_fatal(*status) => {
                    return Err(self.client.refused(*status, reason));
                }
                Reply::Refused { status: StatusCode::TOO_MANY_REQUESTS, .. } => failing_since = None,
                Reply::Accepted(_) => return Ok(reply),
                Reply::Refused { status, .. } if !is_transient(*status) => return Ok(reply),
                _ if failing_since.get_or_insert_with(Instant::now).elapsed() >= self.client.timeout() => {
                    return self.check_ready().await.map(|()| reply);
                }
                _ => {}
            }
            let wait = retry_after.unwrap_or_default().clamp(backoff.advance(), MAX_PAUSE);
            tokio::time::sleep(jitter(wait, 0.5..1.5)).await;
        }
    }

    /// Sends the request once. Also returns the pause that the answer asks for.
    async fn attempt(&self, request: &Request<Bytes>) -> anyhow::Result<(Reply, Option<Duration>)> {
        let answer = self.connection.send(request.clone(), self.client.timeout() + DISK_WAIT).await?;
        let status = answer.status();
        let seconds = answer.headers().get(RETRY_AFTER).and_then(|value| value.to_str().ok()?.parse().ok());
        let reply = read_reply(request, answer).await?;
        if status != StatusCode::TOO_MANY_REQUESTS {
            self.last_served.set(Instant::now());
        }
        Ok((reply, seconds.map(Duration::from_secs)))
    }

    fn is_fatal(&self, status: StatusCode) -> bool {
        match status {
            StatusCode::UNAUTHORIZED
            | StatusCode::METHOD_NOT_ALLOWED
            | StatusCode::NOT_IMPLEMENTED
            | StatusCode::INSUFFICIENT_STORAGE => true,
            StatusCode::TOO_MANY_REQUESTS => {
                self.last_served.get().elapsed() > self.client.timeout() + RATE_LIMIT_PATIENCE
            }
            _ => false,
        }
    }

    /// Tells a daemon that is down from one that fails for a single document.
    async fn check_ready(&self) -> anyhow::Result<()> {
        let (status, body) = self.client.request(Method::GET, "/readyz", self.client.timeout()).await?;
        if status.is_server_error() { Err(self.client.refused(status, &body)) } else { Ok(()) }
    }
}

async fn read_reply(request: &Request<Bytes>, answer: Answer) -> anyhow::Result<Reply> {
    let status = answer.status();
    if status.is_success() {
        let media_type = answer.headers().get(CONTENT_TYPE).map_or(&[][..], HeaderValue::as_bytes);
        let is_as_asked =
            request.headers().get(ACCEPT).is_none_or(|asked| media_type.starts_with(asked.as_bytes()));
        let body = answer.bytes().await?;
        // The page of another server must not be saved as a document.
        return Ok(if is_as_asked {
            Reply::Accepted(body)
        } else {
            Reply::Refused { status: StatusCode::NOT_IMPLEMENTED, reason: NOT_A_DAEMON.to_owned() }
        });
    }
    let problem = answer.problem().await?;
    let is_foreign = problem.code.is_empty();
    let reason =
        if is_foreign { format!("a proxy or another server answered {status}") } else { problem.detail };
    Ok(Reply::Refused { status, reason })
}

fn is_transient(status: StatusCode) -> bool {
    status.is_server_error() || status == StatusCode::REQUEST_TIMEOUT
}

/// The path of a document in the HTTP API.
pub(super) fn doc_path(name: &DocId) -> String {
    format!("/v1/doc/{}", http::encode_percent(name.as_str()))
}
