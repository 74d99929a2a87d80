//! Admission of new connections: when thousands of clients reconnect at once, a few at a time are let in.
//!
//! A connection takes a place before its WebSocket handshake, and keeps it until it has been sent everything it lacked on
//! arrival, or for a few seconds. Others wait in order for a short time. Those that would wait longer are told when to retry: in
//! the order in which they came, and only as many per second as can be let in.

use std::convert::Infallible;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};
use tokio::time::Instant;

/// How long a connection waits for a place. This is shorter than a client waits for its handshake.
const WAIT_AT_MOST: Duration = Duration::from_secs(2);
/// About how long it takes until one more connection can be let in, which is the interval between retries. A connection that
/// retries too early is told to retry again.
const EACH: Duration = Duration::from_millis(1);
/// The longest time until a retry.
const LATEST: Duration = Duration::from_secs(30);

/// The places for new connections.
#[derive(Clone, Debug)]
pub(crate) struct Arrivals {
    places: Arc<Semaphore>,
    waiting: Arc<AtomicUsize>,
    most_waiting: usize,
    /// The latest retry that was handed out.
    told: Arc<Mutex<Option<Instant>>>,
}

/// A place, which becomes free when this is dropped.
#[derive(Debug)]
pub(crate) struct Arrival(#[allow(dead_code)] OwnedSemaphorePermit);

impl Arrival {
    /// Limits how long the place is held.
    pub(crate) fn for_at_most(self, time: Duration) -> Arriving {
        let (arriving, mut arrived) = oneshot::channel::<Infallible>();
        tokio::spawn(async move {
            let _ = tokio::time::timeout(time, &mut arrived).await;
            drop(self);
        });
        Arriving(arriving)
    }
}

/// A place that becomes free after some time, or when this is dropped.
#[derive(Debug)]
pub(crate) struct Arriving(#[allow(dead_code)] oneshot::Sender<Infallible>);

/// There is no place now: retry later.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct ComeAgain {
    /// The number of seconds to wait.
    pub(crate) seconds: u64,
}

/// Counts a waiting connection until this is dropped.
struct Waiting<'a>(&'a AtomicUsize);

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Arrivals {
    /// Creates this many places. At most `most_waiting` connections can wait for one.
    pub(crate) fn new(places: usize, most_waiting: usize) -> Self {
        let places = Arc::new(Semaphore::new(places.clamp(1, Semaphore::MAX_PERMITS)));
        Arrivals { places, waiting: Arc::default(), most_waiting, told: Arc::default() }
    }

    /// Takes a place, in order of arrival.
    pub(crate) async fn enter(&self) -> Result<Arrival, ComeAgain> {
        let before = self.waiting.fetch_add(1, Ordering::Relaxed);
        let _waiting = Waiting(&self.waiting);
        if before < self.most_waiting
            && let Ok(Ok(place)) =
                tokio::time::timeout(WAIT_AT_MOST, Arc::clone(&self.places).acquire_owned()).await
        {
            return Ok(Arrival(place));
        }
        Err(self.come_again())
    }

    /// Waits for a place for as long as it takes. This is for clients that cannot be told to retry: some give up when their
    /// handshake is refused, and others start another one when it takes long, so they wait after the handshake.
    pub(crate) async fn wait(&self) -> Option<Arrival> {
        Arc::clone(&self.places).acquire_owned().await.ok().map(Arrival)
    }

    /// The time for the next retry, after all those handed out before.
    fn come_again(&self) -> ComeAgain {
        let now = Instant::now();
        let mut told = self.told.lock().unwrap_or_else(PoisonError::into_inner);
        let behind = told.map_or(Duration::ZERO, |until| until.saturating_duration_since(now)) + EACH;
        let behind = behind.min(LATEST);
        *told = Some(now + behind);
        ComeAgain { seconds: behind.as_secs() + 1 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn places_go_to_who_waits_longest_and_others_are_told_to_come_again() {
        let arrivals = Arrivals::new(2, 3);
        let first = arrivals.enter().await.unwrap();
        let second = arrivals.enter().await.unwrap();
        let order = Arc::new(std::sync::Mutex::new(Vec::new()));
        let mut tasks = Vec::new();
        for n in 0..5 {
            let (arrivals, order) = (arrivals.clone(), Arc::clone(&order));
            tasks.push(tokio::spawn(async move {
                let place = arrivals.enter().await;
                order.lock().unwrap().push((n, place.is_ok()));
                place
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
        let Err(ComeAgain { seconds }) = tasks.remove(0).await.unwrap() else { panic!("a third place") };
        assert_eq!(seconds, 1);
        drop((again, next));
        assert!(arrivals.enter().await.is_ok());
    }

    #[tokio::test(start_paused = true)]
    async fn who_cannot_be_told_to_come_again_waits_and_nobody_keeps_a_place_for_long() {
        let arrivals = Arrivals::new(1, 0);
        let first = arrivals.wait().await.unwrap().for_at_most(Duration::from_secs(60));
        let second = tokio::time::timeout(Duration::from_secs(50), arrivals.wait());
        assert!(second.await.is_err());
        drop(first);
        let _kept = arrivals.wait().await.unwrap().for_at_most(Duration::from_secs(60));
        let began = Instant::now();
        assert!(arrivals.wait().await.is_some());
        assert_eq!(began.elapsed().as_secs(), 60);
    }

    #[tokio::test(start_paused = true)]
    async fn who_is_told_to_come_again_comes_when_there_is_room() {
        let arrivals = Arrivals::new(1, 0);
        let mut told = [0; 6];
        for _ in 0..4_000 {
            let Err(ComeAgain { seconds }) = arrivals.enter().await else { panic!("nobody may wait") };
            told[seconds as usize] += 1;
        }
        assert_eq!(told, [0, 999, 1_000, 1_000, 1_000, 1]);
        // Earlier retries do not count any more.
        tokio::time::advance(Duration::from_secs(10)).await;
        assert_eq!(arrivals.enter().await.err(), Some(ComeAgain { seconds: 1 }));
        for _ in 0..100_000 {
            assert!(arrivals.enter().await.err().unwrap().seconds <= LATEST.as_secs() + 1);
        }
    }
}
