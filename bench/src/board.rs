//! A board of cards, either large or old: its size, loading, memory, and the cost of a keystroke.

mod automerge;
mod history;
mod loro;
mod ours;
mod yrs;

use std::hint::black_box;
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};

use crate::alloc::counted;
use crate::kept::Kept;
use crate::measure::{Done, LIMIT, ms, report, report_limited, sampled, timed};
use crate::random::Random;
use crate::rows::{Peer, Rank};
pub(crate) use history::WORKS;
use history::{Card, History, Transaction};

/// A document with a list of cards.
trait Board: Sized {
    /// The library's file formats.
    const FORMATS: &'static [&'static str] = &[""];
    /// What an editor keeps while a card's text is open.
    type Text;

    /// Makes the transactions, and returns the document in each of the formats.
    fn write<'a>(transactions: impl Iterator<Item = &'a Transaction>) -> Vec<Vec<u8>>;
    /// Loads a document, to write as `agent`.
    fn load(format: &str, bytes: &[u8], agent: usize) -> Self;
    fn card(&self, index: usize) -> Option<Card>;
    /// Converts the whole document to the library's plain values.
    fn read_all(&self) -> impl Sized;
    fn open(&self, card: usize) -> Self::Text;
    /// Inserts a letter in a transaction of its own, and returns the message for other replicas.
    fn keystroke(&mut self, text: &Self::Text, pos: usize, letter: &str) -> Vec<u8>;
    /// Subscribes to all changes.
    fn watch(&mut self);
    /// Applies a message, and delivers its patches to the subscriber.
    fn apply(&mut self, message: &[u8]);
    /// The number of patches that the subscriber has seen.
    fn seen(&self) -> usize;
}

/// One part of one work, for one library.
#[derive(Debug)]
pub(crate) struct Task<'a> {
    pub(crate) work: &'a str,
    pub(crate) part: &'a str,
    /// Whether this is the first run, which also measures memory.
    pub(crate) first: bool,
    /// The folder for this library's files.
    pub(crate) own: Kept,
}

type Measure = fn(&Task<'_>) -> anyhow::Result<()>;

pub(crate) const PEERS: [(Peer, Measure); 4] = [
    (Peer { name: "crdt Doc (ours)", rank: Rank::Ours }, measure::<ours::Cards>),
    (Peer { name: "automerge", rank: Rank::Rival }, measure::<automerge::Cards>),
    (Peer { name: "yrs", rank: Rank::Rival }, measure::<yrs::Cards>),
    (Peer { name: "loro", rank: Rank::Rival }, measure::<loro::Cards>),
];

/// The part that saves the document for the other parts.
pub(crate) const WRITE: &str = "write";

pub(crate) const PARTS: &[&str] = &[WRITE, "load", "type"];

/// The processor time that a library may take to make the transactions of a history.
const WRITE_LIMIT: Duration = Duration::from_secs(150);

/// The number of timed keystrokes. Their total in milliseconds is the time of one in microseconds.
const KEYSTROKES: usize = 1_000;

/// The number of keystrokes in one card, before the writer moves on to another.
const BURST: usize = 20;

/// Agents that are not in any history.
const WRITER: usize = 1 << 24;
const READER: usize = WRITER + 1;

fn measure<B: Board>(task: &Task<'_>) -> anyhow::Result<()> {
    let history = History::named(task.work).with_context(|| format!("no work {}", task.work))?;
    match task.part {
        WRITE => write::<B>(&history, &task.own),
        "load" => load::<B>(&history.cards, &task.own, task.first),
        _ => type_in::<B>(history.cards, &task.own),
    }
}

fn file(format: &str) -> String {
    format!("board-{format}")
}

fn write<B: Board>(history: &History, own: &Kept) -> anyhow::Result<()> {
    let (began, total) = (cpu_time::ProcessTime::now(), history.transactions.len());
    let (mut done, mut took) = (0, Duration::ZERO);
    // Transactions only get slower, so a library can be stopped as soon as its average is too high.
    let in_time = |_: &&Transaction| {
        took = began.elapsed();
        let is_late = took > LIMIT && took.mul_f64(total as f64 / done.max(1) as f64) > WRITE_LIMIT;
        done += usize::from(!is_late);
        !is_late
    };
    let saved = B::write(history.transactions.iter().take_while(in_time));
    if done < total {
        bail!(
            "{done} of {total} transactions took {} s, so all would take over {} s",
            took.as_secs(),
            WRITE_LIMIT.as_secs()
        );
    }
    for (format, bytes) in B::FORMATS.iter().zip(saved) {
        report("size", format, bytes.len() as f64);
        own.write(&file(format), &bytes)?;
    }
    Ok(())
}

fn load<B: Board>(cards: &[Card], own: &Kept, first: bool) -> anyhow::Result<()> {
    for format in B::FORMATS {
        let bytes = own.read(&file(format))?;
        let read_one = || {
            let board = B::load(format, &bytes, READER);
            black_box(board.card(cards.len() / 2));
            board
        };
        let read_all = || {
            let board = B::load(format, &bytes, READER);
            black_box(board.read_all());
            board
        };
        report("load", format, ms(sampled(read_one)));
        report("load-all", format, ms(sampled(read_all)));
        if first {
            report("memory", format, counted(read_one).1);
            let (board, live, _) = counted(read_all);
            report("memory-all", format, live);
            check(&board, cards, (0..cards.len()).rev().step_by(cards.len() / 100 + 1))?;
        }
    }
    Ok(())
}

/// Types in random cards of one replica, and sends each keystroke to another.
fn type_in<B: Board>(mut cards: Vec<Card>, own: &Kept) -> anyhow::Result<()> {
    let format = B::FORMATS[0];
    let bytes = own.read(&file(format))?;
    let [mut writer, mut reader] = [WRITER, READER].map(|agent| B::load(format, &bytes, agent));
    reader.watch();
    let mut random = Random::new(9);
    let opened: Vec<usize> = (0..=KEYSTROKES / BURST).map(|_| random.below(cards.len())).collect();
    let texts: Vec<B::Text> = opened.iter().map(|card| writer.open(*card)).collect();
    let mut keystroke = |i: usize| {
        let expected = &mut cards[opened[i / BURST]].text;
        let message = writer.keystroke(&texts[i / BURST], expected.len(), "x");
        expected.push('x');
        reader.apply(&message);
        message.len()
    };

    let (_, took) = timed(|| keystroke(0));
    report("first-keystroke", "", ms(took));
    let (began, mut sent) = (Instant::now(), 0);
    let (count, took) = timed(|| {
        let in_time = (1..=KEYSTROKES).take_while(|_| began.elapsed() < LIMIT);
        in_time.map(|i| sent += keystroke(i)).count()
    });
    report_limited("keystroke", Done { took, count, of: KEYSTROKES });
    report("message-bytes", "", sent as f64 / count as f64);

    ensure!(reader.seen() > count, "{} patches for {} keystrokes", reader.seen(), count + 1);
    check(&reader, &cards, opened.into_iter())
}

fn check(board: &impl Board, cards: &[Card], indices: impl Iterator<Item = usize>) -> anyhow::Result<()> {
    for index in indices {
        let (found, expected) = (board.card(index), &cards[index]);
        ensure!(found.as_ref() == Some(expected), "card {index} is {found:?}, not {expected:?}");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kept::Scratch;

    fn run<B: Board>(name: &str) {
        let (history, own) = (History::aged(2), Scratch::new(name).unwrap());
        write::<B>(&history, &own.0).unwrap();
        load::<B>(&history.cards, &own.0, true).unwrap();
        type_in::<B>(history.cards, &own.0).unwrap();
    }

    #[test]
    fn every_library_ends_with_the_expected_cards() {
        run::<ours::Cards>("board-ours");
        run::<automerge::Cards>("board-automerge");
        run::<yrs::Cards>("board-yrs");
        run::<loro::Cards>("board-loro");
    }
}
