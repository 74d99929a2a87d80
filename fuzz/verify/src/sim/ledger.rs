//! What was written and what was called durable, what daemons show at the end, and the laws that compare the two.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use crdt::{Span, VersionVector};

use super::deletion::{Deletion, PREFIX};

/// The documents that are written to. One daemon deletes the [prefix](PREFIX) of the last three.
pub(crate) const DOCS: [&str; 6] = ["a", "b", "c", "old/a", "old/b", "old/c"];

/// An edit: which document, and its number, which is the key that it puts there.
pub(crate) type Edit = (usize, u64);

/// What one daemon shows: for each document its version, its keys, and all of it as bytes.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Shown {
    pub(crate) versions: Vec<VersionVector>,
    pub(crate) keys: Vec<BTreeSet<u64>>,
    pub(crate) bytes: Vec<Vec<u8>>,
}

/// Where an edit was made.
#[derive(Debug, Hash)]
pub(crate) struct Origin {
    pub(crate) node: usize,
    /// Its events. They are empty until the daemon has accepted the edit.
    pub(crate) events: Vec<Span>,
    /// Whether its daemon knew of the deletion, so that the edit can only be one for the reused prefix.
    pub(crate) is_after_deletion: bool,
}

#[derive(Debug, Default)]
pub(crate) struct Ledger {
    pub(crate) next: u64,
    pub(crate) written: BTreeMap<Edit, Origin>,
    pub(crate) durable: BTreeSet<Edit>,
    /// For each document, the events that some daemon has got from another.
    pub(crate) received: [VersionVector; DOCS.len()],
    /// The edits that are in the dropped copies of any daemon at the end.
    pub(crate) dropped: BTreeSet<Edit>,
    pub(crate) deletion: Deletion,
    /// The faults are over: show what you have.
    pub(crate) settling: bool,
    pub(crate) shown: BTreeMap<usize, Shown>,
    /// Whose disks fail, or will soon.
    pub(crate) failing: BTreeSet<usize>,
    /// Something that must not happen.
    pub(crate) broken: Option<String>,
    pub(crate) story: Vec<String>,
}

/// The ledger, as all hosts of one world share it.
pub(crate) type Shared = Rc<RefCell<Ledger>>;

impl Ledger {
    /// Notes that a daemon is back at a backup, which has only the edits that were `durable` when it was made.
    pub(crate) fn restore(&mut self, node: usize, durable: &BTreeSet<Edit>) {
        self.durable.retain(|edit| self.written[edit].node != node || durable.contains(edit));
    }

    /// Whether all of `nodes` daemons show the same.
    pub(crate) fn agree(&self, nodes: usize) -> bool {
        let Some(first) = self.shown.get(&0) else { return false };
        self.shown.len() == nodes && self.shown.values().all(|shown| shown == first)
    }

    /// What is missing from what all show, or is there and must not be.
    pub(crate) fn check(&self) -> Result<(), String> {
        let Some(shown) = self.shown.get(&0) else { return Err("nothing is shown".to_owned()) };
        let there: BTreeSet<Edit> = shown
            .keys
            .iter()
            .enumerate()
            .flat_map(|(doc, keys)| keys.iter().map(move |key| (doc, *key)))
            .collect();
        if let Some((doc, key)) = self.durable.difference(&there).find(|edit| !self.may_be_gone(edit)) {
            return Err(format!("edit {key} of {} was called durable and is gone", DOCS[*doc]));
        }
        for edit @ (doc, key) in &there {
            if !self.written.contains_key(edit) {
                return Err(format!("edit {key} of {} is there, and nobody wrote it", DOCS[*doc]));
            }
            if DOCS[*doc].starts_with(PREFIX) && self.deletion.is_before_reuse(*key) {
                return Err(format!("edit {key} of {} has outlived the deletion of its prefix", DOCS[*doc]));
            }
        }
        Ok(())
    }

    /// The deletion may take an edit if the deleter has made it, if another daemon has had it, or if it is kept as a copy.
    fn may_be_gone(&self, edit @ (doc, _): &Edit) -> bool {
        let origin = &self.written[edit];
        if !DOCS[*doc].starts_with(PREFIX) || origin.is_after_deletion {
            return false;
        }
        let is_received = origin.events.iter().all(|span| self.received[*doc].get(span.replica) >= span.to);
        origin.node == self.deletion.node() || is_received || self.dropped.contains(edit)
    }
}
