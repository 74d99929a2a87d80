//! [`Window`]: how many bytes a link may have on its way, so that the line is busy but no queue builds up before it.
//!
//! Sockets, proxies and modems accept minutes of a slow line's data, and a small edit cannot overtake any of that. So
//! a link follows its messages with pings, whose answers show what has arrived and how long it took. If 8 KB took one
//! second, and the link aims at a delay of 1.5 s, the window becomes 12 KB. Every WebSocket peer answers pings.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::Instant;

const MIN_BYTES: usize = 1 << 10;
/// The size before anything is known about the line.
const FIRST_BYTES: usize = 8 << 10;
/// The same for a link between members of a mesh. An import goes to about four of them at once, and a slow line has to carry all
/// that they have sent before any learns of it.
const FIRST_BYTES_IN_MESH: usize = FIRST_BYTES / 4;
const MAX_BYTES: usize = 32 << 20;
/// A window holds this many fragments, each followed by a ping.
const PARTS: usize = 4;
/// The most that one answer multiplies the window by. A traffic shaper lets a short burst pass at any speed.
const MAX_GROWTH: f64 = 8.0;
/// The time that messages may spend in queues, besides half a round trip.
const QUEUE_TIME: Duration = Duration::from_millis(800);
/// A large window that has not been needed for this long starts again, because the line may have changed.
const VALID_FOR: Duration = Duration::from_secs(10);
/// For how long a queue that others cause is accepted, before the link looks whether it is still there.
const SHARED_FOR: Duration = Duration::from_secs(60);
/// The longest such queue, unless even the least window meets a longer one. Two links would otherwise outbid each other.
const MAX_SHARED_QUEUE: Duration = Duration::from_secs(3);

/// A line with a shorter round trip is a local network, unless it proves narrow.
const LOCAL_ROUND_TRIP: Duration = Duration::from_millis(20);
/// A busy machine delays an answer now and then, so a line counts as long only after this many.
const ANSWERS_TO_JUDGE: u8 = 4;
/// A line is narrow once it has been full for this long, with a smaller window than that of about 5 Mbit/s.
const NARROW_AFTER: Duration = Duration::from_secs(2);
const NARROW_BYTES: usize = 512 << 10;
/// A line with this window carries about 100 Mbit/s.
const WIDE_BYTES: usize = 10 << 20;

/// What a link may send now.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Pace {
    Nothing,
    Urgent,
    Anything,
}

/// Bytes since the link came up.
#[derive(Clone, Copy, Debug, Default)]
struct Count {
    all: u64,
    /// Those that were sent at [`Pace::Anything`].
    bulk: u64,
}

/// A ping that has not been answered.
#[derive(Debug)]
struct Ping {
    number: u64,
    at: Instant,
    /// When the first message after the previous ping was sent.
    began: Instant,
    sent: Count,
    /// How many bytes were on their way before it.
    ahead: usize,
    had_least_window: bool,
    received: u64,
}

#[derive(Debug)]
pub(super) struct Window {
    bytes: usize,
    /// The size while nothing is known about the line.
    first_bytes: usize,
    sent: Count,
    arrived: Count,
    /// The bytes that the peer has sent.
    received: u64,
    pings: VecDeque<Ping>,
    /// When the first message after the last ping was sent, and the bytes since then.
    unpinged: Option<(Instant, usize)>,
    /// The least delay of an answer, and the latest.
    round_trip: Option<Duration>,
    last_delay: Duration,
    answers: u8,
    /// The first and the latest of the answers in a row that have found the line full.
    full: Option<(Instant, Instant)>,
    /// While answers are late: the bytes that were on their way before the first of them.
    late_with: Option<usize>,
    /// The delay that other traffic on the line causes, and when that was found.
    shared: Option<(Duration, Instant)>,
    /// When the link last carried enough to justify the window.
    needed_at: Instant,
}

impl Window {
    pub(super) fn new(now: Instant) -> Self {
        Window {
            bytes: FIRST_BYTES,
            first_bytes: FIRST_BYTES,
            sent: Count::default(),
            arrived: Count::default(),
            received: 0,
            pings: VecDeque::new(),
            unpinged: None,
            round_trip: None,
            last_delay: Duration::ZERO,
            answers: 0,
            full: None,
            late_with: None,
            shared: None,
            needed_at: now,
        }
    }

    /// Takes note that the link is one of several that carry the same edits.
    pub(super) fn join_mesh(&mut self) {
        if self.bytes == self.first_bytes {
            self.bytes = FIRST_BYTES_IN_MESH;
        }
        self.first_bytes = FIRST_BYTES_IN_MESH;
    }

    pub(super) fn round_trip(&self) -> Duration {
        self.round_trip.unwrap_or_default()
    }

    /// The latest delay counts only while the link is still sending much.
    pub(super) fn expected_delay(&self) -> Duration {
        if self.awaits_answer() { self.last_delay } else { self.round_trip() }
    }

    pub(super) fn fragment_bytes(&self) -> usize {
        // A single edit is sent as promptly in a mesh as on any other new link.
        if self.bytes == self.first_bytes { FIRST_BYTES / PARTS } else { self.bytes / PARTS }
    }

    pub(super) fn awaits_answer(&self) -> bool {
        !self.pings.is_empty()
    }

    /// Whether compressing would cost more time than it saves.
    pub(super) fn is_fast(&self) -> bool {
        let stays_full = self.full.is_some_and(|(first, latest)| latest - first >= NARROW_AFTER);
        let is_narrow = stays_full && self.bytes < NARROW_BYTES;
        let is_long = self.round_trip() >= LOCAL_ROUND_TRIP && self.answers >= ANSWERS_TO_JUDGE;
        !is_narrow && !is_long || self.bytes >= WIDE_BYTES
    }

    /// Whether it takes another ping to tell a long line from a busy machine.
    pub(super) fn needs_ping(&self) -> bool {
        self.round_trip() >= LOCAL_ROUND_TRIP && self.answers < ANSWERS_TO_JUDGE && !self.awaits_answer()
    }

    pub(super) fn pace(&self) -> Pace {
        let all = (self.sent.all - self.arrived.all) as usize;
        let bulk = (self.sent.bulk - self.arrived.bulk) as usize;
        // Bulk keeps one part of the window however many small edits there are. Without a ping, no room would ever come.
        if all < self.bytes || bulk < self.fragment_bytes() || !self.awaits_answer() {
            Pace::Anything
        } else if all - bulk < self.bytes {
            Pace::Urgent
        } else {
            Pace::Nothing
        }
    }

    /// Shrinks a window that the link has not filled lately.
    pub(super) fn expire(&mut self, now: Instant) {
        if self.bytes > self.first_bytes && now - self.needed_at > VALID_FOR {
            self.bytes = self.first_bytes;
        }
    }

    /// Counts a message. Returns whether a ping must follow it.
    pub(super) fn record_sent(&mut self, now: Instant, bytes: usize, pace: Pace) -> bool {
        self.sent.all += bytes as u64;
        if pace == Pace::Anything {
            self.sent.bulk += bytes as u64;
        }
        let between_pings = self.fragment_bytes();
        let (_, unpinged) = self.unpinged.get_or_insert((now, 0));
        *unpinged += bytes;
        *unpinged >= between_pings
    }

    pub(super) fn record_ping(&mut self, now: Instant, number: u64) {
        self.pings.push_back(Ping {
            number,
            at: now,
            began: self.unpinged.take().map_or(now, |(began, _)| began),
            sent: self.sent,
            ahead: (self.sent.all - self.arrived.all) as usize,
            had_least_window: self.bytes == MIN_BYTES,
            received: self.received,
        });
    }

    pub(super) fn record_received(&mut self, bytes: usize) {
        self.received += bytes as u64;
    }

    /// Handles the answer to a ping and to all earlier ones. Returns whether it was awaited.
    pub(super) fn record_answer(&mut self, now: Instant, number: u64) -> bool {
        let answered = self.pings.partition_point(|ping| ping.number <= number);
        let Some(ping) = self.pings.drain(..answered).next_back() else { return false };
        self.arrived = ping.sent;
        self.last_delay = now - ping.at;
        if self.round_trip.is_none_or(|least| self.last_delay < least) {
            self.round_trip = Some(self.last_delay);
        }
        self.answers = self.answers.saturating_add(1);
        let full_since = self.full.map_or(now, |(first, _)| first);
        self.full = (self.last_delay > QUEUE_TIME / 3).then_some((full_since, now));
        self.look_for_other_traffic(now, &ping);
        self.resize(now, &ping);
        true
    }

    /// Counts everything as arrived, and learns nothing from that.
    pub(super) fn waive_answers(&mut self) {
        self.pings.clear();
        self.arrived = self.sent;
    }

    /// The delay at which the window neither grows nor shrinks.
    fn aim(&self) -> Duration {
        let unavoidable = self.shared.map_or(self.round_trip(), |(delay, _)| delay);
        unavoidable * 3 / 2 + QUEUE_TIME
    }

    /// If answers stay late with half the bytes on their way, the queue is not ours. Holding back would then only leave
    /// the line to others.
    fn look_for_other_traffic(&mut self, now: Instant, ping: &Ping) {
        self.shared.take_if(|(_, found)| now - *found > SHARED_FOR);
        // The peer's own bulk delays its answers too, but its window gives way as this one does.
        let is_peer_busy = self.received - ping.received >= ping.ahead as u64 / 2;
        if self.last_delay <= self.aim() || is_peer_busy {
            self.late_with = None;
            return;
        }
        let first = *self.late_with.get_or_insert(ping.ahead);
        if ping.had_least_window {
            self.shared = Some((self.last_delay, now));
        } else if ping.ahead <= first / 2 {
            self.shared = Some((self.last_delay.min(self.round_trip() + MAX_SHARED_QUEUE), now));
        }
    }

    fn resize(&mut self, now: Instant, ping: &Ping) {
        let aim = self.aim();
        let carried_in_aim = |took: Duration| {
            let factor = aim.div_duration_f64(took).min(MAX_GROWTH);
            (ping.ahead as f64 * factor) as usize
        };
        let fitting = if self.last_delay > aim {
            // One lost packet delays an answer too, so a single one does not close the window.
            carried_in_aim(self.last_delay).clamp(self.bytes / 2, self.bytes)
        } else {
            // Messages that trickled out over a minute say nothing about what the line carries in a round trip.
            carried_in_aim(now - ping.began)
        };
        if fitting >= self.bytes / 2 {
            self.needed_at = now;
        }
        // With bulk in both directions, the larger window gives way first. The smaller one would otherwise never recover.
        let is_smaller = self.received - ping.received > 2 * self.bytes as u64;
        if self.last_delay > aim && !is_smaller || fitting > self.bytes {
            // A shaper may let all of a mesh's first window pass at once, so that only earns the usual first one.
            let most = if self.bytes == FIRST_BYTES_IN_MESH { FIRST_BYTES } else { MAX_BYTES };
            self.bytes = fitting.clamp(MIN_BYTES, most);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Sends bulk over a line with an endless queue for two simulated minutes. Returns the share of the line that was
    /// used, and the queue at the end in seconds.
    fn fill(window: &mut Window, now: &mut Instant, rate: f64, round_trip: Duration) -> (f64, f64) {
        let began = *now;
        let sent_before = window.sent.all;
        let mut free_at = began;
        let mut answers = VecDeque::new();
        let mut queue = Duration::ZERO;
        loop {
            while window.pace() == Pace::Anything && *now - began < Duration::from_mins(2) {
                let bytes = window.fragment_bytes();
                free_at = free_at.max(*now) + Duration::from_secs_f64(bytes as f64 / rate);
                queue = free_at - *now;
                assert!(window.record_sent(*now, bytes, Pace::Anything));
                window.record_ping(*now, window.sent.all);
                answers.push_back((free_at + round_trip, window.sent.all));
            }
            let Some((at, number)) = answers.pop_front() else { break };
            *now = at;
            window.record_answer(at, number);
        }
        let capacity = (*now - began).as_secs_f64() * rate;
        ((window.sent.all - sent_before) as f64 / capacity, queue.as_secs_f64())
    }

    #[test]
    fn a_line_is_kept_busy_with_a_short_queue() {
        let lines =
            [(500.0, 600, 12.0), (8e3, 600, 2.5), (8e3, 3_000, 5.0), (125e3, 60, 1.5), (1e7, 100, 1.5)];
        for (rate, round_trip, longest_queue) in lines {
            let mut now = Instant::now();
            let (used, queue) =
                fill(&mut Window::new(now), &mut now, rate, Duration::from_millis(round_trip));
            assert!(used > 0.9, "{rate} bytes a second: {used}");
            assert!(queue < longest_queue, "{rate} bytes a second: {queue}");
        }
    }

    #[test]
    fn a_link_of_a_mesh_begins_with_less_and_still_fills_its_line() {
        let mut now = Instant::now();
        let mut window = Window::new(now);
        window.join_mesh();
        let mut burst = 0;
        while window.pace() == Pace::Anything {
            burst += 128;
            if window.record_sent(now, 128, Pace::Anything) {
                window.record_ping(now, window.sent.all);
            }
        }
        assert_eq!(burst, FIRST_BYTES_IN_MESH);
        window.record_answer(now + Duration::from_millis(1), window.sent.all);
        assert_eq!(window.bytes, FIRST_BYTES);
        let (used, _) = fill(&mut window, &mut now, 1e7, Duration::from_millis(100));
        assert!(used > 0.9, "{used}");
    }

    enum Arrival {
        Ping { number: u64, bytes: usize },
        Pong(u64),
    }

    #[test]
    fn bulk_in_both_directions_keeps_both_queues_short() {
        for rates in [[8e3, 8e3], [8e3, 64e3]] {
            let began = Instant::now();
            let latency = Duration::from_millis(300);
            let mut now = began;
            let mut windows = [Window::new(now), Window::new(now)];
            let mut free_at = [now; 2];
            // What each side has sent.
            let mut lines = [VecDeque::new(), VecDeque::new()];
            while now - began < Duration::from_mins(10) {
                for (side, window) in windows.iter_mut().enumerate() {
                    while window.pace() == Pace::Anything {
                        let bytes = window.fragment_bytes();
                        free_at[side] =
                            free_at[side].max(now) + Duration::from_secs_f64(bytes as f64 / rates[side]);
                        window.record_sent(now, bytes, Pace::Anything);
                        let number = window.sent.all;
                        window.record_ping(now, number);
                        lines[side].push_back((free_at[side] + latency, Arrival::Ping { number, bytes }));
                    }
                    let queue = free_at[side] - now;
                    assert!(queue < Duration::from_secs(6), "{queue:?} at {rates:?}");
                }
                let from = (0..2)
                    .filter(|side| !lines[*side].is_empty())
                    .min_by_key(|side| lines[*side][0].0)
                    .unwrap();
                let to = 1 - from;
                let (at, arrival) = lines[from].pop_front().unwrap();
                now = at;
                match arrival {
                    Arrival::Pong(number) => assert!(windows[to].record_answer(now, number)),
                    Arrival::Ping { number, bytes } => {
                        windows[to].record_received(bytes);
                        lines[to].push_back((free_at[to].max(now) + latency, Arrival::Pong(number)));
                    }
                }
            }
            for (window, rate) in windows.iter().zip(rates) {
                let used = window.sent.all as f64 / rate / 600.0;
                assert!(used > 0.7, "{used} at {rates:?}");
            }
        }
    }

    #[test]
    fn a_queue_that_others_cause_does_not_starve_the_link() {
        let mut now = Instant::now();
        let mut window = Window::new(now);
        fill(&mut window, &mut now, 125e3, Duration::from_millis(60));
        let (used, _) = fill(&mut window, &mut now, 125e3, Duration::from_secs(2));
        assert!(used > 0.6, "{used}");
    }

    #[test]
    fn only_a_long_or_narrow_line_is_worth_compressing() {
        for (rate, round_trip, is_fast) in
            [(5e6, 1, true), (2e5, 1, false), (5e6, 60, false), (1e8, 60, true)]
        {
            let mut now = Instant::now();
            let mut window = Window::new(now);
            fill(&mut window, &mut now, rate, Duration::from_millis(round_trip));
            assert_eq!(window.is_fast(), is_fast, "{rate} bytes a second, {round_trip} ms");
        }
    }

    #[test]
    fn one_late_answer_does_not_make_a_line_long() {
        let now = Instant::now();
        let mut window = Window::new(now);
        window.record_ping(now, 1);
        window.record_answer(now + Duration::from_millis(500), 1);
        assert!(window.is_fast());
        assert!(window.needs_ping());
    }

    #[test]
    fn typing_does_not_open_the_window() {
        let mut now = Instant::now();
        let mut window = Window::new(now);
        for number in 0..10_000 {
            now += Duration::from_millis(200);
            if window.record_sent(now, 50, Pace::Anything) {
                window.record_ping(now, number);
                window.record_answer(now + Duration::from_millis(20), number);
            }
        }
        assert_eq!(window.bytes, FIRST_BYTES);
    }
}
