//! Waiting for conditions, with a deadline.

use std::time::{Duration, Instant};

// Each program says how long a step may take.
pub(crate) use crate::PATIENCE;

/// The shortest time between two checks. Polling without a pause would take the processor from the daemon.
pub(crate) const POLL: Duration = Duration::from_millis(5);

pub(crate) async fn pause() {
    tokio::time::sleep(POLL).await;
}

pub(crate) async fn within<T>(what: &str, work: impl Future<Output = T>) -> T {
    tokio::time::timeout(PATIENCE, work).await.unwrap_or_else(|_| panic!("timed out: {what}"))
}

/// Waits until a condition holds. The longer that takes, the less often it is checked, as a check may start a process.
pub(crate) async fn until(what: &str, mut holds: impl AsyncFnMut() -> bool) {
    let started = Instant::now();
    let poll = async {
        while !holds().await {
            tokio::time::sleep((started.elapsed() / 10).clamp(POLL, 20 * POLL)).await;
        }
    };
    within(what, poll).await;
}
