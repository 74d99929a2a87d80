//! Compares clocks, and sets, maps and counters as operations, deltas and states, with the crate `crdts`.
//!
//! An argument sets another number of edits. `docs/benchmarks.md` describes the method.

#[path = "../../alloc.rs"]
mod alloc;
mod subjects;

use std::hint::black_box;

use cpu_time::ThreadTime;
use crdt::counter::PnCounter;
use crdt::oplog::{Add, AwSetOp, LwwMapOp, PoLog};
use crdt::replica::Replica;
use crdt::set::AwSet;
use crdt::{ReplicaId, VersionVector};
use crdts::{CmRDT, CvRDT};

use subjects::{Map, Subject, TheirCounter, TheirMap, TheirSet, Theirs};

const WRITERS: usize = 10;
const RUNS: usize = 5;
const ROWS: [&str; 8] = [
    "write, ns",
    "receive, ns",
    "receive a removal, ns",
    "merge states, ns",
    "read one, ns",
    "message, bytes",
    "saved, bytes",
    "memory, bytes",
];

/// The figures of the [`ROWS`], each for one edit. A subject that cannot do something has none for it.
type Figures = [Option<f64>; ROWS.len()];

fn main() {
    let edits = std::env::args().nth(1).map_or(20_000, |edits| edits.parse().expect("a number of edits"));
    println!("| For one of {edits} edits | operations | deltas | `crdts` |\n|---|---:|---:|---:|");
    let (ours, theirs) = (best(|| our_clocks(edits)), best(|| their_clocks(edits)));
    print_row("Clock: compare and merge, ns", [Some(ours), Some(ours), Some(theirs)]);
    compare::<PoLog<AwSetOp<u64>>, Replica<AwSet<u64>>, Theirs<TheirSet>>("Set", edits);
    compare::<PoLog<LwwMapOp<u64, u64>>, Replica<Map>, Theirs<TheirMap>>("Map", edits);
    compare::<PoLog<Add>, Replica<PnCounter>, Theirs<TheirCounter>>("Counter", edits);
}

fn compare<A: Subject, B: Subject, C: Subject>(name: &str, edits: usize) {
    let mut results = [[None; ROWS.len()]; 3];
    // The subjects take turns, so that a busy moment does not hit one alone.
    for _ in 0..RUNS {
        for (least, figures) in results.iter_mut().zip([run::<A>(edits), run::<B>(edits), run::<C>(edits)]) {
            for (least, figure) in least.iter_mut().zip(figures) {
                *least = figure.map(|figure| figure.min(least.unwrap_or(figure)));
            }
        }
    }
    for (row, title) in ROWS.iter().enumerate() {
        print_row(&format!("{name}: {title}"), results.map(|figures| figures[row]));
    }
}

fn print_row(title: &str, figures: [Option<f64>; 3]) {
    let Some(best) = figures.into_iter().flatten().reduce(f64::min) else { return };
    let cell = |figure: f64| {
        let decimals = usize::from(figure < 10.0) + usize::from(figure < 1.0);
        let bold = if figure == best { "**" } else { "" };
        format!("{bold}{figure:.decimals$}{bold}")
    };
    println!("| {title} | {} |", figures.map(|figure| figure.map_or("–".to_owned(), cell)).join(" | "));
}

/// The writers do not hear from each other. A reader receives all their edits, and then their removals.
fn run<S: Subject>(edits: usize) -> Figures {
    let per_edit = |total: f64| total / edits as f64;
    let mut writers = Vec::from_iter((0..WRITERS).map(|writer| S::new(actor(writer))));
    let (messages, write) = timed(|| Vec::from_iter((0..edits).map(|n| writers[n % WRITERS].insert(key(n)))));
    let message_bytes: usize = messages.iter().map(S::message_len).sum();
    let receive_all = |reader: &mut S, messages: Vec<S::Message>| {
        for message in messages {
            reader.receive(message);
        }
    };

    // The copies of the messages are made and freed within the count, so only the reader's memory is left.
    let (_, memory, _) = alloc::counted(|| {
        let mut reader = S::new(actor(WRITERS));
        receive_all(&mut reader, messages.clone());
        reader
    });
    let mut reader = S::new(actor(WRITERS));
    let ((), receive) = timed(|| receive_all(&mut reader, messages));
    assert_eq!(reader.count(), edits);
    let (found, read) = timed(|| (0..edits).filter(|n| black_box(&reader).has(key(*n))).count());
    assert_eq!(found, edits);
    let saved = reader.saved_len();

    let (mut merged, copies) = (S::new(actor(WRITERS)), writers.clone());
    let (can_merge, merge) = timed(|| copies.into_iter().all(|copy| merged.merge(copy)));
    assert_eq!(merged.count(), if can_merge { edits } else { 0 });

    let removals: Option<Vec<_>> = (0..edits).map(|n| writers[n % WRITERS].remove(key(n))).collect();
    let remove = removals.map(|removals| timed(|| receive_all(&mut reader, removals)).1);
    assert_eq!(reader.count(), if remove.is_some() { 0 } else { edits });

    let (merge, sizes) = (can_merge.then_some(merge), [message_bytes, saved].map(|bytes| Some(bytes as f64)));
    [Some(write), Some(receive), remove, merge, Some(read), sizes[0], sizes[1], Some(memory)]
        .map(|total| total.map(per_edit))
}

/// Two concurrent clocks with an entry for each writer: the writer and its number of events.
fn clock_entries(clock: usize) -> impl Iterator<Item = (u128, u64)> {
    (0..WRITERS).map(move |writer| (actor(writer), 5 + ((writer + clock) % 2) as u64))
}

fn our_clocks(times: usize) -> f64 {
    let clock =
        |n| VersionVector::from_iter(clock_entries(n).map(|(id, seq)| (ReplicaId::from_u128(id), seq)));
    let (a, b) = (clock(0), clock(1));
    repeated(times, || {
        assert!(black_box(&a).partial_cmp(&b).is_none());
        black_box(a.clone().merged(&b));
    })
}

fn their_clocks(times: usize) -> f64 {
    let [a, b] = [0, 1].map(|n| {
        let mut clock = crdts::VClock::new();
        for (id, seq) in clock_entries(n) {
            clock.apply(crdts::Dot::new(id, seq));
        }
        clock
    });
    repeated(times, || {
        assert!(black_box(&a).partial_cmp(&b).is_none());
        let mut merged = a.clone();
        merged.merge(b.clone());
        black_box(merged);
    })
}

fn repeated(times: usize, work: impl Fn()) -> f64 {
    let ((), took) = timed(|| {
        for _ in 0..times {
            work();
        }
    });
    took / times as f64
}

fn best(run: impl Fn() -> f64) -> f64 {
    (0..RUNS).map(|_| run()).fold(f64::INFINITY, f64::min)
}

/// Returns the result of `work`, and its processor time in nanoseconds.
fn timed<R>(work: impl FnOnce() -> R) -> (R, f64) {
    let start = ThreadTime::now();
    let result = work();
    (result, start.elapsed().as_secs_f64() * 1e9)
}

/// An id that is as long as a random one.
fn actor(writer: usize) -> u128 {
    u128::from(key(writer + 1)) << 64 | u128::from(key(writer + 101))
}

/// Distinct keys in no order.
fn key(n: usize) -> u64 {
    (n as u64).wrapping_mul(0xd134_2543_de82_ef95)
}
