//! [`HeadTimer`]: makes hyper wait for a request until the connection has been idle for too long, and for its head for as long
//! as that is arriving.

use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use hyper::rt::{Sleep, Timer};
use sync_daemon_engine::net::pulse::Pulse;

use super::idle::Idle;

/// hyper's HTTP/1 server uses its timer for nothing else, so this one ignores the times that it is given.
pub(super) struct HeadTimer {
    pulse: Pulse,
    /// How long the first request may take to begin.
    first: Duration,
    /// The same for the requests after it.
    idle: Idle,
    has_started: AtomicBool,
}

impl HeadTimer {
    pub(super) fn new(pulse: Pulse, first: Duration, idle: Idle) -> Self {
        HeadTimer { pulse, first, idle, has_started: AtomicBool::new(false) }
    }

    fn start(&self) -> Pin<Box<dyn Sleep>> {
        if self.has_started.swap(true, Ordering::Relaxed) {
            Box::pin(Stalled(Box::pin(self.idle.expired(&self.pulse))))
        } else {
            Box::pin(Stalled(Box::pin(self.pulse.stalled_handshake(self.first))))
        }
    }
}

impl Timer for HeadTimer {
    fn sleep(&self, _: Duration) -> Pin<Box<dyn Sleep>> {
        self.start()
    }

    fn sleep_until(&self, _: Instant) -> Pin<Box<dyn Sleep>> {
        self.start()
    }
}

struct Stalled(Pin<Box<dyn Future<Output = ()> + Send + Sync>>);

impl Future for Stalled {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        self.0.as_mut().poll(cx)
    }
}

impl Sleep for Stalled {}
