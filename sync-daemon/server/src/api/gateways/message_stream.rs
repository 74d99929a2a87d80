//! [`MessageStream`]: the stateless messages of clients, as server-sent events for a backend.

use std::time::Duration;

use sync_daemon_engine::access::Granted;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

use crate::api::Request;
use crate::api::event_stream::{self, Events, HEARTBEAT, HEARTBEAT_INTERVAL, data};
use crate::api::response::Response;
use crate::gateway::hub::Listener;

/// How often a silent stream checks that its token is still valid.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

pub(super) struct MessageStream {
    listener: Listener,
    granted: Granted,
    draining: watch::Receiver<bool>,
    ends_at: Option<Instant>,
}

impl MessageStream {
    /// Without a `lifetime`, it lasts as long as the token and the daemon do.
    pub(super) fn new(request: &Request, listener: Listener, lifetime: Option<Duration>) -> Self {
        MessageStream {
            listener,
            granted: request.granted().cloned().unwrap_or_default(),
            draining: request.api().draining(),
            ends_at: lifetime.map(|lifetime| Instant::now() + lifetime),
        }
    }

    pub(super) fn into_response(self) -> Response {
        event_stream::respond(": listening\n\n", self)
    }
}

impl Events for MessageStream {
    async fn next_events(&mut self) -> Result<String, String> {
        let heartbeat = Instant::now() + HEARTBEAT_INTERVAL;
        while Instant::now() < heartbeat {
            if self.ends_at.is_some_and(|end| end <= Instant::now()) {
                return Err("the time in `wait` is over".to_owned());
            }
            let check_at = Instant::now() + CHECK_INTERVAL;
            let message = tokio::select! {
                biased;
                _ = self.draining.wait_for(|is_draining| *is_draining) => {
                    return Err("the daemon is stopping".to_owned());
                }
                message = self.listener.next() => {
                    Some(message.ok_or("the stream was read too slowly, and messages were dropped")?)
                }
                () = sleep_until(self.ends_at.map_or(check_at, |end| end.min(check_at))) => None,
            };
            // This comes after the wait, so that nothing sent after the token's end gets out.
            if self.granted.has_expired() {
                return Err(
                    "the access token has expired, was revoked, or has to be checked again".to_owned()
                );
            }
            if let Some(message) = message {
                return Ok(data(&*message));
            }
        }
        Ok(HEARTBEAT.to_owned())
    }
}
