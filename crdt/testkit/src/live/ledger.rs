//! [`Ledger`]: what is known about the edits of a live system.
//!
//! Nothing here depends on timing. An author has certainly seen its own edits since it started, and the writes that only
//! one edit can have caused. It may have seen any other earlier edit.

use crate::model::Known;
use crate::semantics::{Action, Record, Semantics, Shown, Violation};

#[derive(Clone, Copy, PartialEq, Eq)]
enum Fate {
    /// Its author is still running, so it must reach the others.
    Held,
    Saved,
    /// It has failed, or its author was killed before it was saved.
    Uncertain,
}

/// The edits that a view must have.
#[derive(Clone, Copy)]
pub(super) enum Required {
    /// Those that were reported as saved, and those whose authors are still running.
    SavedOrHeld,
    /// Those that need no storage to survive.
    InMemory,
    Saved,
    Nothing,
}

struct Entry {
    author: u8,
    fate: Fate,
    /// Whether its author has been running ever since.
    is_in_memory: bool,
    record: Option<Record>,
}

#[derive(Default)]
pub(super) struct Ledger {
    entries: Vec<Entry>,
    has_killed_after_save: bool,
}

impl Ledger {
    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    /// Adds an edit. `described` has its action and its author's view before it.
    pub(super) fn add(&mut self, author: u8, described: Option<(Action, Shown)>, has_succeeded: bool) {
        let id = self.entries.len();
        let record = described.map(|(action, before)| {
            let saw = self.seen_by(author, &before);
            Record { id, action, before, saw, may_have_seen: Known::from_iter(0..id), is_optional: false }
        });
        let fate = if has_succeeded { Fate::Held } else { Fate::Uncertain };
        self.entries.push(Entry { author, fate, is_in_memory: has_succeeded, record });
    }

    fn seen_by(&self, author: u8, view: &Shown) -> Known {
        let own = self.entries.iter().filter(|entry| entry.author == author && entry.is_in_memory);
        let entries = if let Shown::Entries(entries) = view { &entries[..] } else { &[] };
        let only_source = |(key, value): &(String, String)| {
            let action = Action::Write(key.clone(), Some(value.clone()));
            let mut sources = self.records().filter(|record| record.action == action);
            sources.next().filter(|_| sources.next().is_none())
        };
        let mut seen = Known::default();
        for record in own.flat_map(|entry| &entry.record).chain(entries.iter().filter_map(only_source)) {
            seen.insert(record.id);
            // Only within one key, because a database need not deliver the writes of different keys in causal order.
            let is_related = |earlier: &&Record| match (&earlier.action, &record.action) {
                (Action::Write(a, _), Action::Write(b, _)) => a == b && record.saw.contains(earlier.id),
                _ => false,
            };
            self.records().filter(is_related).for_each(|earlier| seen.insert(earlier.id));
        }
        seen
    }

    fn records(&self) -> impl Iterator<Item = &Record> {
        self.entries.iter().flat_map(|entry| &entry.record)
    }

    pub(super) fn has_unsaved(&self, author: u8) -> bool {
        self.entries.iter().any(|entry| entry.author == author && entry.fate == Fate::Held)
    }

    pub(super) fn is_all_saved(&self) -> bool {
        self.entries.iter().all(|entry| entry.fate == Fate::Saved)
    }

    pub(super) fn mark_saved(&mut self, author: u8) {
        let held = self.entries.iter_mut().filter(|entry| entry.author == author && entry.fate == Fate::Held);
        held.for_each(|entry| entry.fate = Fate::Saved);
    }

    /// Notes that a replica or the server was killed.
    pub(super) fn mark_killed(&mut self, at: u8) {
        self.has_killed_after_save |= self.entries.iter().any(|entry| entry.fate == Fate::Saved);
        for entry in self.entries.iter_mut().filter(|entry| entry.author == at) {
            entry.is_in_memory = false;
            if entry.fate == Fate::Held {
                entry.fate = Fate::Uncertain;
            }
        }
    }

    pub(super) fn has_killed_after_save(&self) -> bool {
        self.has_killed_after_save
    }

    pub(super) fn has_saved(&self) -> bool {
        self.entries.iter().any(|entry| entry.fate == Fate::Saved)
    }

    /// Checks a view, which must have the `required` edits and may have the others.
    pub(super) fn check(
        &self,
        semantics: Semantics,
        may_interleave: bool,
        view: &Shown,
        required: Required,
    ) -> Result<(), Violation> {
        let record = |entry: &Entry| {
            // A client may keep nothing itself, like that of a database.
            let relies_on_disk =
                !entry.is_in_memory || entry.fate == Fate::Saved && self.has_killed_after_save;
            let is_required = match required {
                Required::SavedOrHeld => entry.fate != Fate::Uncertain,
                Required::InMemory => entry.fate != Fate::Uncertain && !relies_on_disk,
                Required::Saved => entry.fate == Fate::Saved,
                Required::Nothing => false,
            };
            Some(Record { is_optional: !is_required, ..entry.record.clone()? })
        };
        let records = Vec::from_iter(self.entries.iter().filter_map(record));
        semantics.check(&Vec::from_iter(&records), view, may_interleave)
    }
}
