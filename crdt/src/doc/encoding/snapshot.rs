//! A whole document as a delta, for replicas that have nothing of it.
//!
//! Its body is the same as in a file, behind the version, so applying it costs the same as loading: the document can
//! be read at once, and its history is decoded when first needed.

use std::collections::BTreeSet;

use crate::clock::context::DotRanges;
use crate::clock::id::{ReplicaId, Span};
use crate::clock::version::VersionVector;
use crate::codec::Reader;
use crate::codec::compress::Packed;
use crate::delta::{Applied, ApplyError, Delta, Replicated};
use crate::text::{Extent, Text, TextPatch};
use crate::util::sorted_map::few;

use super::delta::{BRIEF, EXPIRED, SHALLOW, SHORT, WHOLE};
use super::file::{Form, check_forgotten, read_forgotten};
use crate::doc::events::recorder::Record;
use crate::doc::merge::validate::Source;
use crate::doc::path::Path;
use crate::doc::{Doc, Origin};

/// A document with fewer events is sent as operations: they are as short, and cheaper.
const MIN_EVENTS: u64 = 256;

/// So is one with at least this many events in texts of few operations: pasted text is copied, not compressed.
const PASTED_EVENTS: u64 = 1 << 16;
const FEW_OPERATIONS: usize = 16;

/// Whether a delta is a whole document.
pub(in crate::doc) fn is_whole(delta: &Delta) -> bool {
    delta.body.first().is_some_and(|flags| flags & !(SHALLOW | BRIEF | SHORT | EXPIRED) == WHOLE)
}

/// How long the parts of a whole document are together, unpacked; 0 for any other delta. Only lengths are read.
#[cfg(feature = "sync")]
pub(in crate::doc) fn unpacked(delta: &Delta) -> usize {
    let mut r = Reader::new(&delta.body, &[]);
    if !is_whole(delta) {
        return 0;
    }
    let is_shallow = r.u8().is_ok_and(|flags| flags & SHALLOW != 0);
    delta.spans.iter().filter(|_| is_shallow).for_each(|_| drop(r.u64()));
    let mut all = 0_u64;
    while let (Ok(len), Ok(_)) = (r.u64(), r.bytes()) {
        all = all.saturating_add(len);
    }
    usize::try_from(all).unwrap_or(usize::MAX)
}

impl Doc {
    /// Whether a replica at `since` must or should be sent the whole document: if it lacks forgotten events, or if it
    /// has nothing yet and the document contains text.
    pub(in crate::doc) fn goes_whole(&self, since: &VersionVector, until: &VersionVector) -> bool {
        let version = self.version();
        let much = || version.total() >= MIN_EVENTS && !self.texts.is_empty() && !self.is_pasted();
        let knows_any = || since.iter().any(|(replica, _)| version.get(replica) > 0);
        self.is_behind(since) || until == version && !knows_any() && much()
    }

    /// Whether it is long but was made by few operations.
    fn is_pasted(&self) -> bool {
        self.version().total() >= PASTED_EVENTS
            && self.texts.iter().all(|(_, text)| text.is_of_operations(FEW_OPERATIONS))
    }

    /// The whole document as a delta.
    pub(crate) fn whole(&self) -> Delta {
        let events = self.graph.remembered();
        let all: Vec<Span> = events.iter().map(|span| Span { after: 0, ..*span }).collect();
        let shallow = !self.forgotten().is_empty();
        let mut w = Delta::writer(&all);
        let expired = if self.has_expired() { EXPIRED } else { 0 };
        w.u8(WHOLE | BRIEF | SHORT | expired | if shallow { SHALLOW } else { 0 });
        if shallow {
            events.iter().for_each(|span| w.u64(span.after));
        }
        let mut parts = self.parts(&events, Packed::quick);
        Packed::limit(&mut parts);
        parts.iter().for_each(|part| part.encode(&mut w));
        Delta::from_writer(all, w)
    }

    /// The document in a delta, with no author yet.
    pub(in crate::doc) fn read_whole(delta: &Delta) -> Result<Doc, ApplyError> {
        let mut doc = Doc::new(ReplicaId::MIN);
        let mut r = Reader::new(&delta.body, &[]);
        let flags = r.u8()?;
        let has = |flag| flags & flag != 0;
        let form = Form { shallow: has(SHALLOW), brief: has(BRIEF), short: has(SHORT) };
        if !delta.others.is_empty() || delta.spans.iter().any(|span| span.after > 0) {
            return Err(r.invalid("an incomplete document in place of a whole one").into());
        }
        let mut events = delta.spans.clone();
        if form.shallow {
            for span in &mut events {
                span.after = read_forgotten(&mut r, span)?;
            }
        }
        check_forgotten(&events, &r, form.shallow)?;
        doc.read(events, &mut r, form)?;
        Ok(doc)
    }

    /// Applies a whole document. Costs its visible content if this document has nothing that the other lacks;
    /// otherwise what is new in it and its history.
    pub(in crate::doc) fn apply_whole(
        &mut self,
        delta: &Delta,
        latest_ms: u64,
        source: Source,
    ) -> Result<Applied, ApplyError> {
        let here = self.version().clone();
        let known = delta.is_known_to(&here);
        if known && delta.body.first().is_some_and(|flags| flags & SHALLOW == 0) {
            return Ok(Applied::default());
        }
        let mut whole = Doc::read_whole(delta)?;
        if !whole.version().covers(&here) && !self.goes_on_from(&mut whole) {
            return Err(ApplyError::Behind);
        }
        if known {
            return Ok(Applied::default());
        }
        self.admit_stamps(delta, &whole.tree, latest_ms).map_err(|error| match error {
            // A document that has forgotten events cannot be applied in part, so all of its authors have to wait.
            ApplyError::Early(mut early) if !whole.forgotten().is_empty() => {
                let latest = early.values().max().copied().unwrap_or_default();
                early.extend(delta.spans.iter().map(|span| (span.replica, latest)));
                ApplyError::Early(early)
            }
            error => error,
        })?;
        if !here.is_empty() && here.covers(whole.forgotten()) {
            return self.apply_from(&whole.plain_delta(&here, whole.version()), u64::MAX, source);
        }
        self.become_whole(whole);
        if let Some(history) = &mut self.history {
            history.add(delta);
        }
        Ok(Applied { novel: self.version().since(&here).collect() })
    }

    /// Whether everything that is here and not in another document was written after seeing what that one has
    /// forgotten.
    fn goes_on_from(&self, whole: &mut Doc) -> bool {
        let unseen: Vec<Span> = self.version().since(whole.version()).collect();
        let parents = self.graph.parents_in(&unseen);
        let ordered = whole.graph.order(&unseen, &parents);
        self.version().covers(whole.forgotten())
            && (whole.forgotten().is_empty()
                || ordered.is_ok_and(|ordered| whole.graph.admit(&ordered, &parents).is_ok()))
    }

    /// Replaces the content of this document by that of another, which has seen all of it.
    fn become_whole(&mut self, whole: Doc) {
        let watched = self.patches.is_some() || !self.subscribers.is_empty();
        let record = watched.then(|| {
            let mut record = self.note_replacement(&whole);
            record.news = whole.version().since(self.version()).collect();
            record
        });
        self.expiring.merge(whole.forgotten());
        (self.graph, self.tree, self.removals) = (whole.graph, whole.tree, whole.removals);
        (self.texts, self.marks) = (whole.texts, whole.marks);
        if let Some(record) = record {
            self.notify(Origin::Remote, &record);
        }
    }

    /// What will change when `whole` replaces this document.
    fn note_replacement(&self, whole: &Doc) -> Record {
        let mut record = Record::new(true, None);
        let ended: DotRanges = whole.version().since(&VersionVector::new()).collect();
        self.each_change(&whole.tree, &ended, |path, key, here, there| {
            self.note_change(path, key, [here, there], &ended, &mut record);
            record.moves(path, here, there);
        });
        let paths: BTreeSet<Path> = few(self.texts.paths().chain(whole.texts.paths()).cloned());
        for path in &paths {
            if path.is_list() {
                record.whole_list(path, &self.tree, &self.texts);
                let come = whole.texts.get(path).into_iter().flat_map(Text::dots);
                record.list(path, &self.tree, &self.texts, come);
            } else if self.marks.contains_key(path) || whole.marks.contains_key(path) {
                self.note_rich_replacement(path, whole.texts.get(path), &mut record);
            } else {
                let text = |doc: &Doc| doc.texts.get(path).map(Text::to_string).unwrap_or_default();
                let patches = replacement(&text(self), &text(whole));
                patches.into_iter().for_each(|patch| record.text(path, patch));
            }
        }
        record
    }

    /// Records that a text with marks will be replaced: all of the new text counts as inserted, with all its
    /// attributes.
    fn note_rich_replacement(&self, path: &Path, whole: Option<&Text>, record: &mut Record) {
        if let Some(text) = self.texts.get(path).filter(|text| !text.is_empty()) {
            record.text(path, text.deletion(0..text.len()));
        }
        if let Some(text) = whole.filter(|text| !text.is_empty()) {
            record.text(path, TextPatch::Insert { pos: Extent::default(), text: text.to_string() });
            record.inserted(path, text.stretches(0..text.len()));
        }
    }
}

/// The patches from one text to another: what is between their common prefix and suffix.
fn replacement(old: &str, new: &str) -> Vec<TextPatch> {
    let same = |(a, b): &(char, char)| a == b;
    let len = |common: (char, char)| common.0.len_utf8();
    let (before, old) = old.split_at(old.chars().zip(new.chars()).take_while(same).map(len).sum());
    let new = &new[before.len()..];
    let behind: usize = old.chars().rev().zip(new.chars().rev()).take_while(same).map(len).sum();
    let (gone, come) = (&old[..old.len() - behind], &new[..new.len() - behind]);
    let pos = Extent::of(before);
    let delete = (!gone.is_empty()).then(|| TextPatch::Delete { pos, len: Extent::of(gone) });
    let insert = (!come.is_empty()).then(|| TextPatch::Insert { pos, text: come.to_owned() });
    delete.into_iter().chain(insert).collect()
}
