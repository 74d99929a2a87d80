//! [`RequestBody`]: reads the body of a request within limits on its size, its time and the memory of all bodies.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use axum::body::Body;
use bytes::Bytes;
use http_body_util::BodyExt;
use hyper::body::Body as _;
use hyper::{HeaderMap, StatusCode, header};
use sync_daemon_engine::metrics::Metrics;
use sync_daemon_engine::net::budget::{Budget, Permit};
use tokio::time::{Instant, timeout, timeout_at};

use super::problem::Problem;
use super::response::{self, Response};

/// How long a client may take to send the next stretch of a body.
const BODY_TIMEOUT: Duration = Duration::from_secs(60);
/// A stretch has this many bytes, or this fraction of what has arrived, so that a trickle cannot hold much memory.
const MIN_STRETCH: usize = 4 << 10;
const STRETCH_DIVISOR: usize = 256;
/// How long the rest of a refused body is discarded, and after how long a silence that ends.
const DISCARD_TIME: Duration = Duration::from_secs(10);
const DISCARD_SILENCE: Duration = Duration::from_millis(500);

/// The bodies of all writes that are being received or applied.
pub(super) static WRITES: Budget = Budget::new(128 << 20);

pub(super) struct RequestBody {
    /// The mutex is never locked. It lets handlers hold a reference to the request across an `await`.
    body: Mutex<Body>,
    /// Whether the client is sending the body. With `Expect: 100-continue`, it waits until the body is read.
    is_arriving: bool,
    /// What has arrived beyond the last part that was read.
    ahead: Bytes,
}

impl RequestBody {
    pub(super) fn new(body: Body, headers: &HeaderMap) -> Self {
        let is_arriving = !body.is_end_stream() && !headers.contains_key(header::EXPECT);
        RequestBody { body: Mutex::new(body), is_arriving, ahead: Bytes::new() }
    }

    fn body(&mut self) -> &mut Body {
        self.body.get_mut().unwrap_or_else(PoisonError::into_inner)
    }

    /// Reads at most `limit` bytes, which are charged to `permit`.
    pub(super) async fn read(
        &mut self,
        limit: usize,
        permit: &mut Permit,
        metrics: &Metrics,
    ) -> Result<Vec<u8>, Box<Response>> {
        if self.body().size_hint().lower() > limit as u64 {
            return Err(too_large(limit, metrics).into());
        }
        let bytes = self.read_part(limit.saturating_add(1), permit, metrics).await?;
        if bytes.len() > limit { Err(too_large(limit, metrics).into()) } else { Ok(bytes) }
    }

    pub(super) fn length(&mut self) -> Option<u64> {
        self.body().size_hint().exact()
    }

    /// Reads the next `length` bytes, or fewer at the end. They are charged to `permit`.
    pub(super) async fn read_part(
        &mut self,
        length: usize,
        permit: &mut Permit,
        metrics: &Metrics,
    ) -> Result<Vec<u8>, Box<Response>> {
        self.is_arriving = true;
        let mut deadline = Instant::now() + BODY_TIMEOUT;
        let mut stretch_end = MIN_STRETCH;
        let mut bytes = Vec::new();
        while bytes.len() < length {
            if self.ahead.is_empty() {
                let next = timeout_at(deadline, self.body().frame()).await.map_err(|_| too_slow())?;
                let Some(frame) = next else {
                    self.is_arriving = false;
                    break;
                };
                let frame =
                    frame.map_err(|_| Problem::general(StatusCode::BAD_REQUEST, "the body is incomplete"))?;
                self.ahead = frame.into_data().unwrap_or_default();
            }
            let data = self.ahead.split_to(self.ahead.len().min(length - bytes.len()));
            if !permit.resize(bytes.len() + data.len()) {
                metrics.limit_hit("request_memory");
                let detail = "too many large requests are in progress";
                let refusal = response::problem(StatusCode::TOO_MANY_REQUESTS, "busy", detail);
                return Err(Box::new(response::with_retry_after(1, refusal)));
            }
            bytes.extend_from_slice(&data);
            if bytes.len() >= stretch_end {
                deadline = Instant::now() + BODY_TIMEOUT;
                stretch_end = bytes.len() + MIN_STRETCH.max(bytes.len() / STRETCH_DIVISOR);
            }
        }
        Ok(bytes)
    }
}

/// Discards what has not been read. Closing the connection instead would reset it, and a client that is still
/// sending would report that in place of the response.
impl Drop for RequestBody {
    fn drop(&mut self) {
        if self.is_arriving
            && let Ok(runtime) = tokio::runtime::Handle::try_current()
        {
            let mut body = std::mem::take(self.body());
            let discard =
                async move { while let Ok(Some(Ok(_))) = timeout(DISCARD_SILENCE, body.frame()).await {} };
            runtime.spawn(timeout(DISCARD_TIME, discard));
        }
    }
}

fn too_slow() -> Problem {
    Problem::new(StatusCode::REQUEST_TIMEOUT, "body_timeout", "the body did not arrive in time")
}

fn too_large(limit: usize, metrics: &Metrics) -> Problem {
    metrics.limit_hit("request_size");
    let (size, unit) = if limit >= 1 << 20 { (limit >> 20, "MiB") } else { (limit, "bytes") };
    Problem::new(StatusCode::PAYLOAD_TOO_LARGE, "too_large", format!("the body is larger than {size} {unit}"))
}
