//! Admission control: when thousands of clients reconnect at once, only a few at a time do their initial
//! sync.
//!
//! A connection takes a slot before its WebSocket handshake, and keeps it until it has been sent everything
//! that it lacked, or for a few seconds at most. Other connections wait in line for a short time. Those that
//! would wait longer are told when to retry, in order of arrival and at the rate at which they can be
//! admitted.

use std::convert::Infallible;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};
use tokio::time::Instant;

/// How long a connection waits for a slot. This is shorter than a client's handshake timeout.
const MAX_WAIT: Duration = Duration::from_secs(2);
/// About how long it takes until one more connection can be let in, which is the interval between retries. A connection that
/// retries too early is told to retry again.
const RETRY_SPACING: Duration = Duration::from_millis(1);
/// The longest time until a retry.
const MAX_RETRY_AFTER: Duration = Duration::from_secs(30);

/// The slots for new connections. Clones share them.
#[derive(Clone, Debug)]
pub struct Admission {
    slots: Arc<Semaphore>,
    waiting: Arc<AtomicUsize>,
    max_waiting: usize,
    /// The latest retry that was handed out.
    last_retry: Arc<Mutex<Option<Instant>>>,
}

/// Holds a slot until it is dropped.
#[derive(Debug)]
pub struct Ticket(#[allow(dead_code)] OwnedSemaphorePermit);

impl Ticket {
    /// Limits how long the slot is held.
    pub(crate) fn expire_after(self, time: Duration) -> TimedTicket {
        let (arriving, mut arrived) = oneshot::channel::<Infallible>();
        tokio::spawn(async move {
            let _ = tokio::time::timeout(time, &mut arrived).await;
            drop(self);
        });
        TimedTicket(arriving)
    }
}

/// Holds a slot until it is dropped or its time is up.
#[derive(Debug)]
pub(crate) struct TimedTicket(#[allow(dead_code)] oneshot::Sender<Infallible>);

/// No slot is free, and the client should retry later.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct RetryAfter {
    /// The number of seconds to wait.
    pub seconds: u64,
}

/// Counts a waiting connection until this is dropped.
struct Waiting<'a>(&'a AtomicUsize);

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Admission {
    /// Creates this many slots. At most `max_waiting` connections can wait for one.
    pub fn new(slots: usize, max_waiting: usize) -> Self {
        let slots = Arc::new(Semaphore::new(slots.clamp(1, Semaphore::MAX_PERMITS)));
        Admission { slots, waiting: Arc::default(), max_waiting, last_retry: Arc::default() }
    }

    /// Takes a slot, in order of arrival.
    pub async fn admit(&self) -> Result<Ticket, RetryAfter> {
        let before = self.waiting.fetch_add(1, Ordering::Relaxed);
        let _waiting = Waiting(&self.waiting);
        if before < self.max_waiting
            && let Ok(Ok(slot)) =
                tokio::time::timeout(MAX_WAIT, Arc::clone(&self.slots).acquire_owned()).await
        {
            return Ok(Ticket(slot));
        }
        Err(self.retry_after())
    }

    /// Waits for a slot without a timeout. This is for clients that cannot be told to retry: some give up
    /// when their handshake is refused, and others start a second one if it takes long. So they wait after
    /// the handshake.
    pub(crate) async fn wait(&self) -> Option<Ticket> {
        Arc::clone(&self.slots).acquire_owned().await.ok().map(Ticket)
    }

    /// The time for the next retry, after all those handed out before.
    fn retry_after(&self) -> RetryAfter {
        let now = Instant::now();
        let mut last_retry = self.last_retry.lock().unwrap_or_else(PoisonError::into_inner);
        let behind =
            last_retry.map_or(Duration::ZERO, |until| until.saturating_duration_since(now)) + RETRY_SPACING;
        let behind = behind.min(MAX_RETRY_AFTER);
        *last_retry = Some(now + behind);
        RetryAfter { seconds: behind.as_secs() + 1 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn slots_go_to_the_longest_waiting_and_others_are_told_to_retry() {
        let admission = Admission::new(2, 3);
        let first = admission.admit().await.unwrap();
        let second = admission.admit().await.unwrap();
        let order = Arc::new(std::sync::Mutex::new(Vec::new()));
        let mut tasks = Vec::new();
        for n in 0..5 {
            let (admission, order) = (admission.clone(), Arc::clone(&order));
            tasks.push(tokio::spawn(async move {
                let slot = admission.admit().await;
                order.lock().unwrap().push((n, slot.is_ok()));
                slot
            }));
            tokio::task::yield_now().await;
        }
        // Three wait; the others are told to retry at once.
        assert_eq!(*order.lock().unwrap(), [(3, false), (4, false)]);
        drop(first);
        let again = tasks.remove(0).await.unwrap().unwrap();
        drop(second);
        let next = tasks.remove(0).await.unwrap().unwrap();
        assert_eq!(order.lock().unwrap()[2..], [(0, true), (1, true)]);
        // The last one waits in vain.
        let Err(RetryAfter { seconds }) = tasks.remove(0).await.unwrap() else { panic!("a third place") };
        assert_eq!(seconds, 1);
        drop((again, next));
        assert!(admission.admit().await.is_ok());
    }

    #[tokio::test(start_paused = true)]
    async fn clients_that_cannot_retry_wait_and_tickets_expire() {
        let admission = Admission::new(1, 0);
        let first = admission.wait().await.unwrap().expire_after(Duration::from_secs(60));
        let second = tokio::time::timeout(Duration::from_secs(50), admission.wait());
        assert!(second.await.is_err());
        drop(first);
        let _kept = admission.wait().await.unwrap().expire_after(Duration::from_secs(60));
        let began = Instant::now();
        assert!(admission.wait().await.is_some());
        assert_eq!(began.elapsed().as_secs(), 60);
    }

    #[tokio::test(start_paused = true)]
    async fn retries_are_spread_out() {
        let admission = Admission::new(1, 0);
        let mut told = [0; 6];
        for _ in 0..4_000 {
            let Err(RetryAfter { seconds }) = admission.admit().await else { panic!("nobody may wait") };
            told[seconds as usize] += 1;
        }
        assert_eq!(told, [0, 999, 1_000, 1_000, 1_000, 1]);
        // Earlier retries do not count any more.
        tokio::time::advance(Duration::from_secs(10)).await;
        assert_eq!(admission.admit().await.err(), Some(RetryAfter { seconds: 1 }));
        for _ in 0..100_000 {
            assert!(admission.admit().await.err().unwrap().seconds <= MAX_RETRY_AFTER.as_secs() + 1);
        }
    }
}
