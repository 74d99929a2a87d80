//! [`Gauge`]: finds out whether this member's own line is slow.
//!
//! One late answer may be the fault of the other side. If all members answer late at the same time, although few bytes get
//! through, the queue is on the one line that they have in common.
//!
//! Setting up a link takes a slow line several seconds. So a member lets its first link show what the line carries, and
//! only then dials others. To compare that link with something, it times a bare TCP connection to them.
//!
//! During a large first sync, a member counts as slow on any line, because each further link would announce every document too.

use std::time::Duration;

use crdt::internal::sorted::SortedMap;
use crdt::sync::LinkId;
use crdt::sync::mesh::Line;
use futures_util::future::{join, join_all};
use tokio::time::{Instant, sleep, timeout};

use super::stall::Stall;
use crate::dial::Dialer;
use crate::neighbours::Neighbour;
use crate::net::address::Target;

const LOOK_EVERY: Duration = Duration::from_millis(250);
/// The line is tested each time that it has carried this many bytes.
const TEST_AFTER_BYTES: u64 = 8 << 10;
/// An answer is late if it takes this much longer than a round trip.
const QUEUE_TIME: Duration = Duration::from_millis(400);
/// A link that has come up on a full line has never seen its true round trip. Even a satellite's is shorter than this.
const LONGEST_ROUND_TRIP: Duration = Duration::from_millis(700);
/// A timer that is later than this shows that the machine is busy, which delays the answers too.
const TIMER_SLACK: Duration = Duration::from_millis(100);
/// How many more tests must find the line full than find room on it.
const TESTS_TO_JUDGE: u8 = 3;
/// A line that carries more bytes a second than this, about 1 Mbit/s, is not slow.
const SLOW_RATE: f64 = (128 << 10) as f64;
/// For how long a line counts as slow after it was last found full. The time without a link does not count.
const SLOW_FOR: Duration = Duration::from_hours(1);
/// The longest pause in the exchange of a backlog, as a time and a number of round trips.
const PAUSE_IN_BACKLOG: (Duration, u32) = (Duration::from_millis(500), 3);
/// The exchange goes on while the link carries this many bytes within such a time, but it holds up other links only so long.
const BUSY_BYTES: u64 = 2 << 10;
const UNTRIED_AT_MOST: Duration = Duration::from_secs(30);
/// A first sync is large from this size on, for as long as it has this rate in bytes a second, and at most for this time.
const LARGE_SYNC_BYTES: u64 = 256 << 10;
const LARGE_SYNC_RATE: u64 = 32 << 10;
const LARGE_SYNC_AT_MOST: Duration = Duration::from_mins(10);
/// It pauses whenever the disk of either side falls behind.
const PAUSE_IN_LARGE_SYNC: Duration = Duration::from_secs(3);

/// The bytes that some links have carried.
#[derive(Clone, Copy, Debug)]
struct Carried {
    sent: u64,
    received: u64,
}

impl Carried {
    fn by(links: &[Neighbour]) -> Self {
        Carried {
            sent: links.iter().map(|link| link.wire().bytes_out()).sum(),
            received: links.iter().map(|link| link.wire().bytes_in()).sum(),
        }
    }

    /// The bytes in the busier direction.
    fn since(self, earlier: Carried) -> u64 {
        self.sent.saturating_sub(earlier.sent).max(self.received.saturating_sub(earlier.received))
    }
}

/// The result of pinging all neighbours at once.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Finding {
    /// The line is full, and carries little.
    Full,
    /// It carries more than a slow line can.
    Wide,
    /// Some member has answered in time.
    Room,
    /// The test has to be repeated.
    Nothing,
}

/// The last ping of a test on one link.
#[derive(Clone, Copy, Debug)]
struct Ping {
    number: u64,
    /// Whether it is from an earlier test.
    is_overdue: bool,
}

/// Watches the line. It sends nothing while the links are idle.
pub(super) struct Gauge {
    dialer: Dialer,
    /// The bytes that the links have carried since the last test.
    untested: u64,
    full_tests: u8,
    pings: SortedMap<LinkId, Ping>,
    stall: Stall,
    is_untried: bool,
    /// While the line is untried: when it was last seen to be busy, and what it had carried by then.
    busy: Option<(Instant, Carried)>,
    slow_until: Option<Instant>,
}

impl Gauge {
    pub(super) fn new(dialer: Dialer) -> Self {
        Gauge {
            dialer,
            untested: 0,
            full_tests: 0,
            pings: SortedMap::new(),
            stall: Stall::default(),
            is_untried: true,
            busy: None,
            slow_until: None,
        }
    }

    /// Watches the `links` for a moment. `undialed` are the members that wait for the verdict to be dialed.
    pub(super) async fn look(&mut self, links: &[Neighbour], undialed: &[Target]) -> Line {
        // A single link cannot show whose line is full. It can confirm that of a member which keeps to one link.
        let is_telling = links.len() + undialed.len() > 1 || self.slow_until.is_some();
        let is_test_due = self.untested >= TEST_AFTER_BYTES || self.full_tests > 0;
        if is_test_due && is_telling && !links.is_empty() {
            let finding = self.test(links, undialed).await;
            self.record(finding);
        } else {
            let before = Carried::by(links);
            sleep(LOOK_EVERY).await;
            self.untested = self.untested.saturating_add(Carried::by(links).since(before));
            self.full_tests = 0;
        }
        self.verdict(links)
    }

    fn record(&mut self, finding: Finding) {
        self.untested = 0;
        match finding {
            Finding::Full => self.full_tests += 1,
            // The queue of a full line runs empty now and then.
            Finding::Room => self.full_tests = self.full_tests.saturating_sub(1),
            Finding::Wide => {
                self.full_tests = 0;
                self.slow_until = None;
            }
            Finding::Nothing => self.untested = TEST_AFTER_BYTES,
        }
        if self.full_tests == TESTS_TO_JUDGE {
            self.full_tests = 0;
            self.slow_until = Some(Instant::now() + SLOW_FOR);
        }
    }

    fn verdict(&mut self, links: &[Neighbour]) -> Line {
        let now = Instant::now();
        if links.iter().all(Neighbour::has_ended) {
            // The next link may find a backlog.
            self.is_untried = true;
            self.busy = None;
            self.slow_until = self.slow_until.map(|_| now + SLOW_FOR);
        } else if self.is_untried {
            self.is_untried = self.is_exchanging_backlog(links);
        }
        self.slow_until.take_if(|until| *until <= now);

        let is_slow = self.slow_until.is_some() || self.is_untried && links.iter().any(brings_large_sync);
        if self.stall.look(if is_slow { links } else { &[] }) {
            Line::Fast
        } else if is_slow {
            Line::Slow
        } else if self.is_untried {
            Line::Untried
        } else {
            Line::Fast
        }
    }

    fn is_exchanging_backlog(&mut self, links: &[Neighbour]) -> bool {
        let carried = Carried::by(links);
        self.busy.take_if(|(_, before)| carried.since(*before) >= BUSY_BYTES);
        let (busy_at, _) = self.busy.get_or_insert((Instant::now(), carried));
        if links.iter().any(brings_large_sync) {
            return busy_at.elapsed() < PAUSE_IN_LARGE_SYNC;
        }
        let is_busy = links.iter().any(|link| busy_at.elapsed() < allowance(PAUSE_IN_BACKLOG, link));
        is_busy && links.iter().all(|link| link.wire().age() < UNTRIED_AT_MOST)
    }

    async fn test(&mut self, links: &[Neighbour], undialed: &[Target]) -> Finding {
        let Some(round_trip) = links.iter().map(Neighbour::round_trip).max() else { return Finding::Room };
        let allowed = round_trip.min(LONGEST_ROUND_TRIP) + QUEUE_TIME;
        let began = Instant::now();
        let before = Carried::by(links);
        self.ping_all(links);
        let connections = join_all(undialed.iter().map(|target| self.accepts_late(target, allowed)));
        let (are_late, ()) = join(connections, sleep(allowed)).await;

        let carried = Carried::by(links);
        let rate = carried.since(before) as f64 / began.elapsed().as_secs_f64();
        if rate > SLOW_RATE {
            Finding::Wide
        } else if began.elapsed() > allowed + TIMER_SLACK {
            Finding::Nothing
        } else if are_late.contains(&false) || links.iter().any(|link| self.has_answered(link)) {
            Finding::Room
        } else if carried.received == before.received {
            // The line may as well be down.
            Finding::Nothing
        } else {
            Finding::Full
        }
    }

    /// Pings each link again once it has answered. On a very slow line, more pings would fill the queue by themselves.
    fn ping_all(&mut self, links: &[Neighbour]) {
        let mut pings = SortedMap::new();
        for link in links {
            let earlier =
                self.pings.get(&link.link()).filter(|ping| !link.wire().meter().is_answered(ping.number));
            let ping = match earlier {
                Some(ping) => Ping { is_overdue: true, ..*ping },
                None => Ping { number: link.wire().ping_with_number(), is_overdue: false },
            };
            pings.insert(link.link(), ping);
        }
        self.pings = pings;
    }

    /// Whether a link has answered the ping of this test.
    fn has_answered(&self, link: &Neighbour) -> bool {
        let ping = self.pings.get(&link.link());
        ping.is_some_and(|ping| !ping.is_overdue && link.wire().meter().is_answered(ping.number))
    }

    /// Whether a member neither accepts nor refuses a TCP connection in time.
    async fn accepts_late(&self, target: &Target, allowed: Duration) -> bool {
        let connecting = self.dialer.open(target.name(), target.port(), false);
        let Ok(result) = timeout(allowed, connecting).await else { return true };
        if let Ok(stream) = result {
            self.dialer.note_answer(stream.address);
        }
        false
    }
}

fn brings_large_sync(link: &Neighbour) -> bool {
    let (bytes, age) = (link.wire().bytes_in(), link.wire().age());
    age < LARGE_SYNC_AT_MOST && bytes >= LARGE_SYNC_BYTES.max(age.as_secs() * LARGE_SYNC_RATE)
}

fn allowance((time, round_trips): (Duration, u32), link: &Neighbour) -> Duration {
    time + round_trips * link.round_trip()
}
