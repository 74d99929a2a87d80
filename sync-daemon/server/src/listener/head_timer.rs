//! [`HeadTimer`]: makes hyper wait for the head of a request for as long as that is arriving.

use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use hyper::rt::{Sleep, Timer};
use sync_daemon_engine::internal::net::pulse::Pulse;

/// hyper's HTTP/1 server uses its timer for nothing else, so this one ignores the times that it is given.
pub(super) struct HeadTimer {
    pulse: Pulse,
    /// How long the connection may be idle before a request begins.
    idle: Duration,
}

impl HeadTimer {
    pub(super) fn new(pulse: Pulse, idle: Duration) -> Self {
        HeadTimer { pulse, idle }
    }

    fn start(&self) -> Pin<Box<dyn Sleep>> {
        Box::pin(Stalled(Box::pin(self.pulse.stalled_handshake(self.idle))))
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
