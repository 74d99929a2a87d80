//! Lists, maps and records: the cost of one edit in each setting, and of reading, saving and loading the result.

mod loro;
mod ours;
mod work;
mod yrs;

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use ::loro::{LoroList, LoroMovableList};
use anyhow::{Context, ensure};
use serde_json::Value as Json;

use crate::alloc::counted;
use crate::measure::{ms, report, sampled, timed, us};
use crate::rows::{Peer, Rank};
pub(crate) use work::WORKS;
use work::{Edit, Root, Work};

/// A replica of a document with a list, a map and a map of records.
trait Document: Sized {
    /// The library's own form of a plain value.
    type Value;

    fn new(agent: usize) -> Self;
    fn load(bytes: &[u8], agent: usize) -> Self;
    fn save(&self) -> Vec<u8>;
    /// Makes an edit in a transaction of its own.
    fn edit(&mut self, edit: &Edit);
    /// The same, and returns the message for other replicas.
    fn edit_and_send(&mut self, edit: &Edit) -> Vec<u8>;
    fn apply(&mut self, message: &[u8]);
    /// Subscribes to the changes under a root, and adds the number of their patches to `seen`.
    fn watch(&mut self, root: Root, seen: Arc<AtomicUsize>);
    fn read(&self, root: Root) -> Self::Value;
    fn to_json(value: &Self::Value) -> Json;
}

/// Measures a work. The flag is set in the first run, which also measures memory.
type Measure = fn(&Work, bool) -> anyhow::Result<()>;

const MOVABLE: &str = "loro MovableList";

pub(crate) const PEERS: [(Peer, Measure); 4] = [
    (Peer { name: "crdt Doc (ours)", rank: Rank::Ours }, measure::<ours::Ours>),
    (Peer { name: "yrs", rank: Rank::Rival }, measure::<yrs::Yrs>),
    (Peer { name: "loro", rank: Rank::Rival }, measure::<loro::Loro<LoroList>>),
    (Peer { name: MOVABLE, rank: Rank::Rival }, measure::<loro::Loro<LoroMovableList>>),
];

/// The number of elements, keys or records.
const SIZE: usize = 10_000;

const WRITER: usize = 1;
const READER: usize = 2;

/// Whether a peer runs a work. Loro's second kind of list only differs in the works on lists.
pub(crate) fn takes_part(peer: &str, work: &str) -> bool {
    peer != MOVABLE || work.starts_with("list-")
}

/// Measures all rows of one work for one peer.
pub(crate) fn run(peer: &str, work: &str, first: bool) -> anyhow::Result<()> {
    let found = PEERS.iter().find(|(each, _)| each.name == peer);
    let (_, measure) = found.with_context(|| format!("no peer {peer}"))?;
    let work = Work::named(work, SIZE).with_context(|| format!("no work {work}"))?;
    measure(&work, first)
}

fn measure<D: Document>(work: &Work, first: bool) -> anyhow::Result<()> {
    let edited = edit_alone::<D>(work)?;
    edit_with_subscriber::<D>(work)?;
    send_and_apply::<D>(work)?;
    read_save_and_load(&edited, work)?;
    if first {
        let (_document, live, _) = counted(|| {
            let mut document = prepared::<D>(work);
            edit_all(&mut document, &work.edits);
            document
        });
        report("memory", "", live);
    }
    Ok(())
}

/// A document with the edits that come before the measured ones.
fn prepared<D: Document>(work: &Work) -> D {
    let mut document = D::new(WRITER);
    edit_all(&mut document, &work.setup);
    document
}

fn edit_all(document: &mut impl Document, edits: &[Edit]) {
    for edit in edits {
        document.edit(edit);
    }
}

/// Times something that does a step for each edit of the work, and reports the time of one step.
fn per_edit<T>(row: &str, work: &Work, run: impl FnOnce() -> T) -> T {
    let (result, took) = timed(run);
    report(row, "", us(took) / work.edits.len() as f64);
    result
}

fn edit_alone<D: Document>(work: &Work) -> anyhow::Result<D> {
    let mut document = prepared::<D>(work);
    per_edit("edit", work, || edit_all(&mut document, &work.edits));
    check(&document, work).context("after editing")?;
    Ok(document)
}

fn edit_with_subscriber<D: Document>(work: &Work) -> anyhow::Result<()> {
    let mut document = prepared::<D>(work);
    let seen = Arc::new(AtomicUsize::new(0));
    document.watch(work.root, Arc::clone(&seen));
    per_edit("watched", work, || edit_all(&mut document, &work.edits));

    let patches = seen.load(Relaxed);
    ensure!(patches >= work.edits.len(), "{patches} patches for {} edits", work.edits.len());
    check(&document, work).context("after editing with a subscriber")
}

fn send_and_apply<D: Document>(work: &Work) -> anyhow::Result<()> {
    let mut writer = D::new(WRITER);
    let mut reader = D::new(READER);
    for edit in &work.setup {
        reader.apply(&writer.edit_and_send(edit));
    }

    let messages: Vec<Vec<u8>> =
        per_edit("send", work, || work.edits.iter().map(|edit| writer.edit_and_send(edit)).collect());
    let bytes: usize = messages.iter().map(Vec::len).sum();
    report("message-bytes", "", bytes as f64 / messages.len() as f64);

    per_edit("apply", work, || {
        for message in &messages {
            reader.apply(message);
        }
    });
    check(&reader, work).context("after applying the messages")
}

fn read_save_and_load<D: Document>(document: &D, work: &Work) -> anyhow::Result<()> {
    // Reading and saving run once, because a library may keep the result for the next call.
    let (_value, took) = timed(|| document.read(work.root));
    report("read", "", ms(took));
    let (saved, took) = timed(|| document.save());
    report("save", "", ms(took));
    report("size", "", saved.len() as f64);

    let load_and_read = || {
        let loaded = D::load(&saved, READER);
        (loaded.read(work.root), loaded)
    };
    report("load-read", "", ms(sampled(load_and_read)));
    check(&D::load(&saved, READER), work).context("after loading")
}

fn check<D: Document>(document: &D, work: &Work) -> anyhow::Result<()> {
    let found = D::to_json(&document.read(work.root));
    ensure!(found == work.expected, "the content is not the expected one");
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_library_ends_with_the_expected_content() {
        for name in WORKS {
            let work = Work::named(name, 50).unwrap();
            for (peer, measure) in PEERS {
                measure(&work, true).unwrap_or_else(|error| panic!("{} on {name}: {error:#}", peer.name));
            }
        }
    }
}
