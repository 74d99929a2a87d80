//! Responses that stream server-sent events.

use std::convert::Infallible;
use std::time::Duration;

use axum::body::Body;
use futures_util::{StreamExt, stream};
use hyper::header::HeaderValue;
use serde::Serialize;
use serde_json::json;

use super::response::{self, Endless, Response};

pub(super) const MEDIA_TYPE: &str = "text/event-stream";
/// What is sent when there is nothing else.
pub(super) const HEARTBEAT: &str = ": heartbeat\n\n";
/// The longest silence. It is well below the time after which proxies and the listener close a connection.
pub(super) const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(15);
/// How long an `EventSource` waits before it reconnects, in milliseconds.
const RETRY_MS: u32 = 1000;

/// Where the events of a stream come from. The socket pulls them, so a slow client only falls behind.
pub(super) trait Events: Send + 'static {
    /// Waits for the next events or a heartbeat. The error is the reason why the stream ends.
    fn next_events(&mut self) -> impl Future<Output = Result<String, String>> + Send;
}

/// A response that sends `first`, and then all further events.
pub(super) fn respond(first: &str, events: impl Events) -> Response {
    let first = format!("retry: {RETRY_MS}\n{first}");
    let rest = stream::unfold(Some(events), |events| async {
        let mut events = events?;
        Some(match events.next_events().await {
            Ok(text) => (text, Some(events)),
            Err(reason) => (format!("event: end\n{}", data(&json!({"reason": reason}))), None),
        })
    });
    let mut response = response::ok(MEDIA_TYPE, "");
    *response.body_mut() = Body::from_stream(stream::iter([first]).chain(rest).map(Ok::<_, Infallible>));
    // Otherwise nginx holds events back until its buffer is full.
    response.headers_mut().insert("x-accel-buffering", HeaderValue::from_static("no"));
    response.extensions_mut().insert(Endless);
    response
}

/// The last field of an event. JSON escapes CR and LF, so no text can end the line. It leaves Unicode's
/// separators as they are, but clients that use Python's `splitlines` or the like take those for line breaks.
pub(super) fn data(value: &impl Serialize) -> String {
    let json = serde_json::to_string(value).unwrap_or_default();
    let json =
        json.replace('\u{85}', "\\u0085").replace('\u{2028}', "\\u2028").replace('\u{2029}', "\\u2029");
    format!("data: {json}\n\n")
}
