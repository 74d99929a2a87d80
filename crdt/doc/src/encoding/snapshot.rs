//! Snapshots: a whole document sent as a delta, to a replica that is new or behind the garbage collection
//! horizon.
//!
//! A snapshot has the same sections as a saved file, so applying it is as fast as loading: the content can be
//! read at once, and the history is decoded when first needed.

use std::collections::BTreeSet;

use crdt_core::codec::Reader;
use crdt_core::context::DotRanges;
use crdt_core::util::sorted_map::collect_small;
use crdt_core::{Applied, ApplyError, Delta, ReplicaId, Replicated, Span, VersionVector};

use crate::compress::Compressed;
use crate::text::{Extent, Text, TextPatch};

use super::delta::{BRIEF, EXPIRED, SHALLOW, SHORT, SNAPSHOT};
use super::file::{Form, check_forgotten, read_forgotten};
use crate::events::recorder::Recorder;
use crate::merge::for_each_touched;
use crate::merge::validate::Source;
use crate::path::Path;
use crate::{Doc, Origin};

/// A document with fewer events is sent as an ordinary delta, which is as small and cheaper to build.
const MIN_EVENTS: u64 = 256;

/// A document with at least this many events, whose texts have at most [`FEW_OPERATIONS`] each, is also sent
/// as an ordinary delta. That copies pasted text instead of compressing it.
const PASTED_EVENTS: u64 = 1 << 16;
const FEW_OPERATIONS: usize = 16;

/// Whether a delta is a snapshot.
pub(crate) fn is_snapshot(delta: &Delta) -> bool {
    delta.body.first().is_some_and(|flags| flags & !(SHALLOW | BRIEF | SHORT | EXPIRED) == SNAPSHOT)
}

/// The decompressed size of a snapshot, read from its section headers; 0 for any other delta.
pub(crate) fn unpacked(delta: &Delta) -> usize {
    let mut r = Reader::new(&delta.body, &[]);
    if !is_snapshot(delta) {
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
    /// Whether to send a snapshot to a replica at `since`. It needs one if it is behind the horizon, and
    /// benefits from one if it has nothing yet and the document contains text.
    pub(crate) fn needs_snapshot(&self, since: &VersionVector, until: &VersionVector) -> bool {
        let version = self.version();
        let much = || version.total() >= MIN_EVENTS && !self.texts.is_empty() && !self.is_pasted();
        let knows_any = || since.iter().any(|(replica, _)| version.get(replica) > 0);
        self.is_behind(since) || until == version && !knows_any() && much()
    }

    /// Whether the document is long but was written in few operations. Erased text does not count, as it
    /// compresses to almost nothing.
    fn is_pasted(&self) -> bool {
        self.version().total() >= PASTED_EVENTS
            && self.texts.iter().all(|(_, text)| text.has_at_most_ops(FEW_OPERATIONS) && !text.has_erased())
    }

    /// Encodes the document as a snapshot.
    #[doc(hidden)]
    pub fn snapshot(&self) -> Delta {
        let events = self.graph.remembered();
        let all: Vec<Span> = events.iter().map(|span| Span { after: 0, ..*span }).collect();
        let shallow = !self.forgotten().is_empty();
        let mut w = Delta::writer(&all);
        let expired = if self.has_expired() { EXPIRED } else { 0 };
        w.u8(SNAPSHOT | BRIEF | SHORT | expired | if shallow { SHALLOW } else { 0 });
        if shallow {
            events.iter().for_each(|span| w.u64(span.after));
        }
        let mut parts = self.parts(&events, Compressed::quick);
        Compressed::limit(&mut parts);
        parts.iter().for_each(|part| part.encode(&mut w));
        Delta::from_writer(all, w)
    }

    /// Decodes a snapshot into a document that has no author yet.
    pub(crate) fn decode_snapshot(delta: &Delta) -> Result<Doc, ApplyError> {
        let mut doc = Doc::new(ReplicaId::MIN);
        let mut r = Reader::new(&delta.body, &[]);
        let flags = r.u8()?;
        let has = |flag| flags & flag != 0;
        let form = Form { shallow: has(SHALLOW), brief: has(BRIEF), short: has(SHORT) };
        if !delta.others.is_empty() || delta.spans.iter().any(|span| span.after > 0) {
            return Err(r.invalid("the snapshot does not contain the complete document").into());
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

    /// Applies a snapshot. If this document is empty or behind the snapshot's horizon, the snapshot replaces
    /// it. Otherwise the missing events are extracted and merged, which decodes the snapshot's history.
    pub(crate) fn apply_snapshot(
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
        let mut snapshot = Doc::decode_snapshot(delta)?;
        if !snapshot.version().covers(&here) && !self.descends_from_horizon(&mut snapshot) {
            return Err(ApplyError::Behind);
        }
        if known {
            return Ok(Applied::default());
        }
        self.validate_timestamps(delta, &snapshot.root, latest_ms).map_err(|error| match error {
            // A shallow snapshot cannot be applied in part, so all of its authors have to wait.
            ApplyError::Early(mut early) if !snapshot.forgotten().is_empty() => {
                let latest = early.values().max().copied().unwrap_or_default();
                early.extend(delta.spans.iter().map(|span| (span.replica, latest)));
                ApplyError::Early(early)
            }
            error => error,
        })?;
        if !here.is_empty() && here.covers(snapshot.forgotten()) {
            return self.apply_from(&snapshot.encode_delta(&here, snapshot.version()), u64::MAX, source);
        }
        self.replace_with(snapshot);
        Ok(Applied { novel: self.version().since(&here).collect() })
    }

    /// Whether every local event that the snapshot lacks was written after seeing the snapshot's horizon.
    fn descends_from_horizon(&self, snapshot: &mut Doc) -> bool {
        let unseen: Vec<Span> = self.version().since(snapshot.version()).collect();
        let parents = self.graph.parents_in(&unseen);
        let ordered = snapshot.graph.order(&unseen, &parents);
        self.version().covers(snapshot.forgotten())
            && (snapshot.forgotten().is_empty()
                || ordered.is_ok_and(|ordered| snapshot.graph.check_horizon(&ordered, &parents).is_ok()))
    }

    /// Replaces the content of this document by a snapshot that includes all of its events.
    fn replace_with(&mut self, snapshot: Doc) {
        self.observers.begin_change();
        let recorder = self.observers.wants_merges().then(|| {
            let mut recorder = self.note_replacement(&snapshot);
            recorder.new_events = snapshot.version().since(self.version()).collect();
            recorder
        });
        self.expiring.merge(snapshot.forgotten());
        (self.graph, self.root, self.removals) = (snapshot.graph, snapshot.root, snapshot.removals);
        (self.texts, self.marks) = (snapshot.texts, snapshot.marks);
        if let Some(recorder) = recorder {
            self.notify(Origin::Remote, &recorder);
        }
    }

    /// Records what will change when `snapshot` replaces this document.
    fn note_replacement(&self, snapshot: &Doc) -> Recorder {
        let mut recorder = Recorder::new(true, None);
        let ended: DotRanges = snapshot.version().since(&VersionVector::new()).collect();
        for_each_touched(&self.root, &snapshot.root, &ended, |path, key, here, there| {
            recorder.before_join(path, key, [here, there], &ended, &self.root, &self.texts);
            recorder.moves(path, here, there);
        });
        let paths: BTreeSet<Path> = collect_small(self.texts.paths().chain(snapshot.texts.paths()).cloned());
        for path in &paths {
            if path.is_list() {
                recorder.whole_list(path, &self.root, &self.texts);
                let come = snapshot.texts.get(path).into_iter().flat_map(Text::dots);
                recorder.list(path, &self.root, &self.texts, come);
            } else if self.marks.contains_key(path) || snapshot.marks.contains_key(path) {
                self.note_rich_replacement(path, snapshot.texts.get(path), &mut recorder);
            } else {
                let text = |doc: &Doc| doc.texts.get(path).map(Text::to_string).unwrap_or_default();
                let patches = replacement(&text(self), &text(snapshot));
                patches.into_iter().for_each(|patch| recorder.text(path, patch));
            }
        }
        recorder
    }

    /// Records that a text with marks will be replaced: all of the new text counts as inserted, with all its
    /// attributes.
    fn note_rich_replacement(&self, path: &Path, snapshot: Option<&Text>, recorder: &mut Recorder) {
        if let Some(text) = self.texts.get(path).filter(|text| !text.is_empty()) {
            recorder.text(path, text.deletion(0..text.len()));
        }
        if let Some(text) = snapshot.filter(|text| !text.is_empty()) {
            recorder.text(path, TextPatch::Insert { pos: Extent::default(), text: text.to_string() });
            recorder.inserted(path, text.stretches(0..text.len()));
        }
    }
}

/// The patches that turn `old` into `new` by replacing the text between their common prefix and suffix.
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
