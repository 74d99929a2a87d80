use std::collections::{BTreeMap, BTreeSet};

use super::*;
use crate::webhook::payload::EventType;

const SECOND: Millis = 1_000;
const HOUR: Millis = 3_600 * SECOND;
const DOWN: Outcome = Outcome::Failed { retry_after: None };
/// How long the endpoint takes to answer.
const LATENCY: Millis = 50;

/// A schedule with a feed, a disk and an endpoint, in virtual time.
struct World {
    now: Millis,
    schedule: Schedule,
    /// The last change of each document, by its number, which is also its version and its cursor.
    feed: BTreeMap<u64, DocId>,
    latest: BTreeMap<DocId, u64>,
    saved: (Cursor, BTreeMap<DocId, Failure>),
    /// The requests in flight, each with the time of its answer and its version.
    in_flight: BTreeMap<DocId, (Millis, u64)>,
    attempts: Vec<(Millis, DocId)>,
    received: BTreeMap<DocId, u64>,
}

impl World {
    fn new() -> World {
        World {
            now: 0,
            schedule: Schedule::new(SECOND, 10 * SECOND, cursor(0), Vec::new(), 1),
            feed: BTreeMap::new(),
            latest: BTreeMap::new(),
            saved: (cursor(0), BTreeMap::new()),
            in_flight: BTreeMap::new(),
            attempts: Vec::new(),
            received: BTreeMap::new(),
        }
    }

    fn edit(&mut self, name: impl ToString) {
        let doc: DocId = name.to_string().parse().unwrap();
        let number = self.feed.last_key_value().map_or(1, |(last, _)| last + 1);
        if let Some(older) = self.latest.insert(doc.clone(), number) {
            self.feed.remove(&older);
        }
        self.feed.insert(number, doc);
    }

    fn run(&mut self, duration: Millis, mut answer: impl FnMut(&str) -> Outcome) {
        let end = self.now + duration;
        while self.now < end {
            self.read_and_send();
            let answers = self.in_flight.values().map(|(at, _)| *at);
            self.now = answers.chain(self.schedule.next_deadline()).fold(end, Millis::min);
            for (doc, (_, version)) in self.in_flight.extract_if(.., |_, (at, _)| *at <= self.now) {
                let outcome = answer(doc.as_str());
                if outcome == Outcome::Delivered {
                    self.received.insert(doc.clone(), version);
                }
                self.schedule.handle_outcome(self.now, doc, outcome);
            }
        }
    }

    fn read_and_send(&mut self) {
        let read = self.schedule.cursor().position();
        for (number, doc) in self.feed.range(read + 1..).take(self.schedule.room()) {
            let event = Event::new(EventType::Changed, "doc", number.to_string(), self.now);
            self.schedule.handle_change(self.now, doc.clone(), event, cursor(*number));
        }
        while let Some((doc, event)) = self.schedule.poll_send(self.now) {
            self.attempts.push((self.now, doc.clone()));
            let earlier = self.in_flight.insert(doc, (self.now + LATENCY, event.version().parse().unwrap()));
            assert_eq!(earlier, None, "two requests for one document");
        }
        assert!(self.in_flight.len() <= MAX_FIRST_ATTEMPTS + MAX_RETRIES);
        assert!(self.schedule.documents.len() <= MAX_DOCUMENTS);
    }

    fn save(&mut self) {
        let Some(checkpoint) = self.schedule.checkpoint() else { return };
        self.saved.0.clone_from(&checkpoint.cursor);
        for (doc, failure) in checkpoint.failures.clone() {
            self.saved.1.remove(&doc);
            self.saved.1.extend(failure.map(|failure| (doc, failure)));
        }
        self.schedule.handle_saved(checkpoint);
    }

    fn crash(&mut self) {
        let (cursor, failures) = self.saved.clone();
        self.schedule = Schedule::new(SECOND, 10 * SECOND, cursor, Vec::from_iter(failures), self.now);
        self.in_flight.clear();
    }

    fn attempts_for(&self, name: &str) -> Vec<Millis> {
        self.attempts.iter().filter(|(_, doc)| doc.as_str() == name).map(|(at, _)| *at).collect()
    }

    #[track_caller]
    fn assert_all_delivered(&mut self) {
        assert!(self.received == self.latest, "{} of {} received", self.received.len(), self.latest.len());
        assert_eq!(self.schedule.backlog(), Backlog::default());
        self.save();
        assert_eq!(self.saved, (cursor(*self.feed.keys().last().unwrap()), BTreeMap::new()));
    }
}

fn cursor(number: u64) -> Cursor {
    Cursor::at_end(1, number)
}

fn up(_: &str) -> Outcome {
    Outcome::Delivered
}

#[test]
fn a_burst_is_sent_once_after_the_debounce_time() {
    let mut world = World::new();
    for _ in 0..5 {
        world.edit("a");
        world.run(500, up);
    }
    world.run(HOUR, up);
    assert_eq!(world.attempts_for("a"), [3 * SECOND]);
    world.assert_all_delivered();
}

#[test]
fn a_document_that_is_edited_without_pause_is_sent_after_the_maximum_delay() {
    let mut world = World::new();
    for _ in 0..250 {
        world.edit("a");
        world.run(100, up);
    }
    world.run(HOUR, up);
    assert_eq!(world.attempts_for("a"), [10_000, 20_100, 25_900]);
    world.assert_all_delivered();
}

#[test]
fn an_outage_of_an_hour_misses_nothing_and_costs_few_requests() {
    let mut world = World::new();
    for second in 0..3_600 {
        (0..3).for_each(|n| world.edit(3 * second + n));
        world.edit("busy");
        world.run(SECOND, |_| DOWN);
    }
    let backlog = world.schedule.backlog();
    assert_eq!((backlog.documents, backlog.since), (MAX_DOCUMENTS, Some(0)));
    assert!(world.attempts.len() < 3_600, "{} requests", world.attempts.len());

    world.run(MAX_QUEUE_PAUSE + LATENCY, up);
    assert!(!world.received.is_empty());
    world.run(60 * SECOND, up);
    world.assert_all_delivered();
}

#[test]
fn pauses_double_up_to_a_limit_and_have_jitter() {
    let mut world = World::new();
    world.edit("a");
    world.run(HOUR, |_| DOWN);
    let pauses = Vec::from_iter(world.attempts_for("a").windows(2).map(|pair| pair[1] - pair[0] - LATENCY));
    let longest = [1, 1, 2, 4, 8, 16].into_iter().chain(std::iter::repeat(30)).map(|n| n * SECOND);
    assert!(pauses.iter().zip(longest).all(|(pause, most)| (most / 2..=most).contains(pause)), "{pauses:?}");
    assert!(BTreeSet::from_iter(&pauses).len() > 100, "{pauses:?}");
}

#[test]
fn retry_after_pauses_all_requests_for_up_to_an_hour() {
    for (asked, pause) in [(120 * SECOND, 120 * SECOND), (Millis::MAX, HOUR)] {
        let mut world = World::new();
        world.edit("a");
        world.run(2 * SECOND, |_| Outcome::Failed { retry_after: Some(asked) });
        world.edit("b");
        world.run(2 * HOUR, up);
        let resumed = SECOND + LATENCY + pause;
        assert_eq!(
            (world.attempts_for("a"), world.attempts_for("b")),
            (vec![SECOND, resumed], vec![resumed])
        );
    }
}

#[test]
fn a_document_that_always_fails_delays_no_other_and_survives_a_restart() {
    for failure in [Outcome::Rejected, DOWN] {
        let answer = |name: &str| if name == "bad" { failure } else { Outcome::Delivered };
        let mut world = World::new();
        world.edit("bad");
        for n in 0..360 {
            world.run(10 * SECOND, answer);
            world.edit(n);
        }
        world.run(10 * SECOND, answer);
        assert!((0..360).all(|n| world.attempts_for(&n.to_string()) == [(n + 1) * 10 * SECOND + SECOND]));
        assert!((12..60).contains(&world.attempts_for("bad").len()), "{:?}", world.attempts_for("bad"));

        world.save();
        world.crash();
        assert_eq!(world.schedule.backlog(), Backlog { documents: 1, failing: 1, since: Some(0) });
        world.attempts.clear();
        world.run(HOUR, up);
        assert_eq!(world.attempts.len(), 1, "the others are not sent again");
        world.assert_all_delivered();
    }
}

#[test]
fn thousands_of_rejected_documents_do_not_pause_the_others() {
    let mut world = World::new();
    (0..2_000).for_each(|n| world.edit(n));
    world.edit("good");
    world.run(10 * SECOND, |name| if name == "good" { Outcome::Delivered } else { Outcome::Rejected });
    assert_eq!((world.received.len(), world.schedule.backlog().failing), (1, 2_000));
}

#[test]
fn random_edits_failures_and_crashes_lose_nothing() {
    for seed in 0..100 {
        let (mut world, mut random) = (World::new(), fastrand::Rng::with_seed(seed));
        for _ in 0..200 {
            match random.u8(..20) {
                0 => world.crash(),
                1..5 => world.save(),
                5..12 => world.edit(random.u8(..25)),
                _ => world.run(random.u64(1..700), |_| {
                    random.choice([Outcome::Delivered, Outcome::Delivered, Outcome::Rejected, DOWN]).unwrap()
                }),
            }
        }
        world.run(HOUR, up);
        world.assert_all_delivered();
    }
}
