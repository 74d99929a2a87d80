//! [`Throttle`]: when a link may send, given its window and its bandwidth limit.
//!
//! Under a limit, a message is written at once, and the link then owes the time that it would have taken. While it is
//! in debt or its window is full, it sends only what is urgent. So a small edit finds little before it on the line.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use sync_daemon_store::lanes::LANES;
use tokio::sync::Notify;
use tokio::time::Instant;

pub(crate) use super::window::Pace;
use super::window::Window;

/// How much unused time a link may make up for, since timers fire late.
const BURST: Duration = Duration::from_millis(50);
/// How long a woken lane has to take its turn before the next one is woken.
const HEAD_START: Duration = Duration::from_millis(2);
/// The debt in bytes above which even urgent messages wait. It exceeds what one message of bulk data causes.
const MAX_DEBT: f64 = (256 << 10) as f64;

/// The default has no bandwidth limit.
#[derive(Debug)]
pub struct Throttle {
    state: Mutex<State>,
    /// Notified when a lane begins to wait, or the window gets room.
    changed: Notify,
}

#[derive(Debug)]
struct State {
    window: Window,
    bytes_per_second: Option<f64>,
    paid_at: Instant,
    /// The lane that was woken last, and when the next one may be.
    woken: usize,
    next_wake: Instant,
    /// The lanes that have more to send, one bit for each.
    waiting: u8,
}

impl State {
    fn is_fast(&self) -> bool {
        self.bytes_per_second.is_none() && self.window.is_fast()
    }

    /// Takes the lanes whose turn it is, one bit for each.
    fn next_turn(&mut self, now: Instant) -> u8 {
        if self.is_fast() {
            return std::mem::take(&mut self.waiting);
        }
        let mut lanes = (1..=LANES).map(|step| (self.woken + step) % LANES);
        let Some(lane) = lanes.find(|lane| self.waiting & (1 << lane) != 0) else { return 0 };
        self.woken = lane;
        self.next_wake = now + HEAD_START;
        self.waiting &= !(1 << lane);
        1 << lane
    }
}

impl Default for Throttle {
    fn default() -> Self {
        let now = Instant::now();
        let window = Window::new(now);
        let state =
            State { window, bytes_per_second: None, paid_at: now, woken: 0, next_wake: now, waiting: 0 };
        Throttle { state: Mutex::new(state), changed: Notify::new() }
    }
}

impl Throttle {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Sets the limit of a new link, in bytes per second.
    pub fn limit_to(&self, limit: Option<u64>) {
        self.state().bytes_per_second = limit.map(|limit| limit as f64);
    }

    /// Takes note that the link is between two members of a mesh.
    pub(crate) fn join_mesh(&self) {
        self.state().window.join_mesh();
    }

    /// What the link may send now, and in fragments of which size.
    pub(crate) fn pace(&self) -> (Pace, usize) {
        let mut state = self.state();
        let now = Instant::now();
        state.window.expire(now);
        let debt = state.paid_at.saturating_duration_since(now);
        let within_limit = match debt.as_secs_f64() * state.bytes_per_second.unwrap_or(0.0) {
            0.0 => Pace::Anything,
            MAX_DEBT.. => Pace::Nothing,
            _ => Pace::Urgent,
        };
        (within_limit.min(state.window.pace()), state.window.fragment_bytes())
    }

    /// When the bandwidth limit has allowed for all that was sent so far.
    pub(super) fn paid_at(&self) -> Instant {
        self.state().paid_at
    }

    /// Whether bytes on this link cost less than compressing them would.
    pub(super) fn is_fast(&self) -> bool {
        self.state().is_fast()
    }

    pub(super) fn round_trip(&self) -> Duration {
        self.state().window.round_trip()
    }

    /// How long the answer to a ping will probably take.
    pub(crate) fn expected_delay(&self) -> Duration {
        self.state().window.expected_delay()
    }

    /// Counts a message that was sent at this pace. Returns whether a ping must follow it.
    pub(super) fn charge(&self, bytes: usize, pace: Pace) -> bool {
        let mut state = self.state();
        let now = Instant::now();
        if let Some(rate) = state.bytes_per_second {
            let from = state.paid_at.max(now.checked_sub(BURST).unwrap_or(now));
            state.paid_at = from + Duration::from_secs_f64(bytes as f64 / rate);
        }
        state.window.record_sent(now, bytes, pace)
    }

    pub(super) fn record_ping(&self, number: u64) {
        self.state().window.record_ping(Instant::now(), number);
    }

    pub(crate) fn record_received(&self, bytes: usize) {
        self.state().window.record_received(bytes);
    }

    pub(super) fn needs_ping(&self) -> bool {
        self.state().window.needs_ping()
    }

    pub(super) fn awaits_answer(&self) -> bool {
        self.state().window.awaits_answer()
    }

    /// Handles the answer to a ping.
    pub(super) fn record_answer(&self, number: u64) {
        let mut state = self.state();
        let is_news = state.window.record_answer(Instant::now(), number);
        if is_news && state.waiting != 0 {
            self.changed.notify_one();
        }
    }

    /// Lets the link go on sending when the answers to its pings are held up for reasons that it cannot help.
    pub(crate) fn waive_answers(&self) {
        self.state().window.waive_answers();
        self.changed.notify_one();
    }

    /// Has [`until_paid`](Self::until_paid) return this lane.
    pub(crate) fn wake_when_paid(&self, lane: usize) {
        self.state().waiting |= 1 << lane;
        self.changed.notify_one();
    }

    /// Waits until lanes have more to send and may do so. Returns their bits. Lanes take turns. Cancel safe.
    pub(crate) async fn until_paid(&self) -> u8 {
        loop {
            let due = {
                let mut state = self.state();
                let now = Instant::now();
                let has_turn = state.waiting != 0 && state.window.pace() == Pace::Anything;
                let due = state.paid_at.max(state.next_wake);
                if has_turn && due <= now {
                    return state.next_turn(now);
                }
                has_turn.then_some(due)
            };
            match due {
                Some(due) => tokio::time::sleep_until(due).await,
                None => self.changed.notified().await,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn bulk_waits_for_the_debt_and_urgent_messages_only_for_a_large_one() {
        let (throttle, began) = (Throttle::default(), Instant::now());
        throttle.limit_to(Some(100_000));
        throttle.charge(100_000, Pace::Anything);
        assert_eq!(throttle.pace().0, Pace::Urgent);
        throttle.charge(200_000, Pace::Anything);
        assert_eq!(throttle.pace().0, Pace::Nothing);
        [2, 5].into_iter().for_each(|lane| throttle.wake_when_paid(lane));
        assert_eq!((throttle.until_paid().await, began.elapsed().as_secs()), (1 << 2, 3));
        assert_eq!(throttle.pace().0, Pace::Anything);
        throttle.wake_when_paid(2);
        assert_eq!(throttle.until_paid().await, 1 << 5);

        tokio::time::advance(Duration::from_secs(60)).await;
        throttle.charge(10_000, Pace::Anything);
        assert_eq!(throttle.pace().0, Pace::Urgent, "an idle link saves up next to nothing");
    }
}
