//! [`Readers`]: what a document in memory has prepared for its [readers](crate::conceal).

use crdt_core::Span;

use crate::Document;
use crate::conceal::Conceal;
use crate::docs::delta_cache::DeltaCache;
use crate::docs::slot::Resident;

/// Whether a delta has its deleted content.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Form {
    Whole,
    Concealed,
}

/// Most readers lack the same events, so they share the answers about those, and their deltas.
#[derive(Clone, Debug, Default)]
pub(crate) struct Readers {
    /// The number of events in the document for which the rest holds.
    total: u64,
    deltas: DeltaCache,
    /// The events that were last asked about, and whether some of their content is deleted.
    checked: Option<(Vec<Span>, bool)>,
    /// The arguments of the last search for dead marks.
    searched: Option<(Vec<Span>, bool)>,
}

impl Readers {
    fn catch_up(&mut self, total: u64, doc: &dyn Conceal) {
        if self.total != total {
            (self.total, self.checked, self.searched) = (total, None, None);
            self.deltas.keep_only_large(|until| !doc.has_deleted_since(until));
        }
    }
}

impl<D: Document> Resident<D> {
    /// `None` if the document is sent as it is.
    fn readers(&mut self) -> Option<(&mut Readers, &dyn Conceal)> {
        let total = self.total();
        let doc = self.doc.conceal()?;
        let readers = self.readers.get_or_insert_default();
        readers.catch_up(total, doc);
        Some((readers, doc))
    }

    /// Whether a reader may get these events in the [whole](Form::Whole) form.
    pub(crate) fn is_nothing_deleted_among(&mut self, spans: &[Span]) -> bool {
        let Some((readers, doc)) = self.readers() else { return false };
        readers.checked.take_if(|(asked, _)| asked != spans);
        !readers.checked.get_or_insert_with(|| (spans.to_vec(), doc.has_deleted_among(spans))).1
    }

    /// Whether dead marks should be removed before a reader gets these events. This is true only once for them.
    pub(crate) fn may_have_dead_marks(&mut self, spans: Vec<Span>, or_killed: bool) -> bool {
        let Some((readers, doc)) = self.readers() else { return false };
        if readers.searched.as_ref().is_some_and(|(last, killed)| *last == spans && *killed >= or_killed) {
            return false;
        }
        let is_found = doc.may_have_dead_marks_among(&spans, or_killed);
        readers.searched = Some((spans, or_killed));
        is_found
    }

    /// The document's deltas in one form, and for the concealed one what encodes them.
    pub(crate) fn deltas(&mut self, form: Form) -> (&mut DeltaCache, &D, Option<&dyn Conceal>) {
        let total = self.total();
        let Some(doc) = self.doc.conceal().filter(|_| form == Form::Concealed) else {
            return (&mut self.delta_cache, &self.doc, None);
        };
        let readers = self.readers.get_or_insert_default();
        readers.catch_up(total, doc);
        (&mut readers.deltas, &self.doc, Some(doc))
    }
}
