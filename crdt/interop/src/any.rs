//! [`AnyDoc`]: a document of any kind, as a sync node hosts it.

mod conceal;

use crdt_core::authors::{Authors, section};
use crdt_core::{Applied, ApplyError, Delta, ReplicaId, Replicated, Span, VersionVector};
use crdt_doc::{Doc, Scalar, Value, internal};
use crdt_sync::{Deleted, Document, Kind};

#[cfg(feature = "automerge")]
use crate::automerge::AutomergeDoc;
use crate::typed::TypedDoc;
#[cfg(feature = "yjs")]
use crate::yjs::YjsDoc;

/// A document of any kind that this crate supports.
///
/// ```
/// use crdt::doc::AnyDoc;
/// use crdt::sync::{Document, Kind};
/// use crdt::ReplicaId;
/// let doc = AnyDoc::create(Kind::DOC, ReplicaId::from_u128(1)).unwrap();
/// assert!(doc.as_doc().is_some());
/// ```
#[derive(Debug)]
#[non_exhaustive]
#[allow(clippy::large_enum_variant)] // few documents are of another kind
pub enum AnyDoc {
    /// A document of this crate.
    Doc(Doc),
    /// An automerge document.
    #[cfg(feature = "automerge")]
    Automerge(Box<AutomergeDoc>),
    /// A Yjs document.
    #[cfg(feature = "yjs")]
    Yjs(Box<YjsDoc>),
    /// What is left of a document of any kind that was deleted.
    Deleted(Deleted),
    /// A document that holds any other CRDT.
    Typed(Box<TypedDoc>),
}

impl AnyDoc {
    /// The version, with its [heads](VersionVector::heads) if this is a [`Doc`]. For other kinds, the events
    /// since `before` stand in for them: a peer that has these has the edit that made them.
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::sync::{Document, Kind};
    /// # use crdt::{ReplicaId, VersionVector};
    /// let mut doc = AnyDoc::create(Kind::DOC, ReplicaId::from_u128(1)).unwrap();
    /// for writer in 1..=20 {
    ///     doc.set_author(ReplicaId::from_u128(writer));
    ///     doc.as_doc_mut().unwrap().transact(0, |tx| tx.put("n", 1));
    /// }
    /// let version = doc.version_with_heads(&VersionVector::new());
    /// assert_eq!((version.len(), version.heads().len()), (20, 1));
    /// ```
    pub fn version_with_heads(&self, before: &VersionVector) -> VersionVector {
        let version = self.version().clone();
        if let Some(doc) = self.as_doc() {
            return version.with_heads(doc.graph().heads());
        }
        let written: Vec<_> =
            version.since(before).map(|span| crdt_core::Dot::new(span.replica, span.to)).collect();
        version.with_heads(&written)
    }

    /// The document, if it is one of this crate.
    pub fn as_doc(&self) -> Option<&Doc> {
        match self {
            AnyDoc::Doc(doc) => Some(doc),
            _ => None,
        }
    }

    /// The document, to change it, if it is one of this crate.
    pub fn as_doc_mut(&mut self) -> Option<&mut Doc> {
        match self {
            AnyDoc::Doc(doc) => Some(doc),
            _ => None,
        }
    }

    /// The document, to change it, if it is an automerge document.
    #[cfg(feature = "automerge")]
    pub fn as_automerge_mut(&mut self) -> Option<&mut AutomergeDoc> {
        match self {
            AnyDoc::Automerge(doc) => Some(doc),
            _ => None,
        }
    }

    /// The document, to change it, if it is a Yjs document.
    #[cfg(feature = "yjs")]
    pub fn as_yjs_mut(&mut self) -> Option<&mut YjsDoc> {
        match self {
            AnyDoc::Yjs(doc) => Some(doc),
            _ => None,
        }
    }

    /// The document, if it is a typed one.
    pub fn as_typed(&self) -> Option<&TypedDoc> {
        match self {
            AnyDoc::Typed(doc) => Some(doc),
            _ => None,
        }
    }

    /// The document, to change it, if it is a typed one.
    pub fn as_typed_mut(&mut self) -> Option<&mut TypedDoc> {
        match self {
            AnyDoc::Typed(doc) => Some(doc),
            _ => None,
        }
    }

    /// The visible content, as plain data. It is null for a deleted document, and for a typed one, which can be
    /// [read](TypedDoc::view) only with its type.
    pub fn value(&self) -> Value {
        match self {
            AnyDoc::Doc(doc) => doc.value(),
            #[cfg(feature = "automerge")]
            AnyDoc::Automerge(doc) => doc.value(),
            #[cfg(feature = "yjs")]
            AnyDoc::Yjs(doc) => doc.value(),
            AnyDoc::Deleted(_) | AnyDoc::Typed(_) => Scalar::Null.into(),
        }
    }

    /// Like [`value`](Self::value), but two states that differ only in their formatting have different values.
    ///
    /// A text with marks or embedded objects is a list of runs. A run is its content alone if it has no marks,
    /// and otherwise `{"insert", "attributes"}`. Blocks and Yjs XML are the JSON of a ProseMirror document.
    ///
    /// ```
    /// # use crdt::doc::{AnyDoc, Expand};
    /// # use crdt::{Doc, ReplicaId};
    /// let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(0, |tx| {
    ///     tx.text("note").insert(0, "The fox");
    ///     tx.text("note").mark(4..7, "bold", true, Expand::After);
    /// });
    /// let json = r#"{"note":["The ",{"attributes":{"bold":true},"insert":"fox"}]}"#;
    /// assert_eq!(AnyDoc::Doc(doc).rich_value().to_string(), json);
    /// ```
    pub fn rich_value(&self) -> Value {
        match self {
            AnyDoc::Doc(doc) => doc.rich_value(),
            #[cfg(feature = "automerge")]
            AnyDoc::Automerge(doc) => doc.rich_value(),
            #[cfg(feature = "yjs")]
            AnyDoc::Yjs(doc) => doc.rich_value(),
            AnyDoc::Deleted(_) | AnyDoc::Typed(_) => self.value(),
        }
    }

    /// Drops the kept history up to `before`, and erases the content that events in `before` deleted. Returns
    /// the number of newly erased characters and Yjs items. The document still merges with every replica.
    ///
    /// Only a [`Doc`](Doc::erase_deleted) and a Yjs document can be trimmed. Other kinds are left as they are.
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::{Doc, ReplicaId, Replicated};
    /// let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(0, |tx| tx.text("note").insert(0, "a long draft"));
    /// doc.transact(0, |tx| tx.text("note").delete(2..7));
    /// let before = doc.version().clone();
    /// assert_eq!(AnyDoc::Doc(doc).trim(&before), 5);
    /// ```
    pub fn trim(&mut self, before: &VersionVector) -> u64 {
        match self {
            AnyDoc::Doc(doc) => {
                doc.trim_history(before);
                doc.erase_deleted(before)
            }
            #[cfg(feature = "yjs")]
            AnyDoc::Yjs(doc) => doc.erase_deleted(before),
            _ => 0,
        }
    }

    /// The replica that edits this document, if it is of a kind that JSON can edit.
    #[doc(hidden)]
    pub fn json_author(&self) -> Option<ReplicaId> {
        match self {
            AnyDoc::Doc(doc) => Some(doc.author()),
            #[cfg(feature = "automerge")]
            AnyDoc::Automerge(doc) => Some(doc.author),
            #[cfg(feature = "yjs")]
            AnyDoc::Yjs(doc) => Some(doc.author),
            AnyDoc::Deleted(_) | AnyDoc::Typed(_) => None,
        }
    }

    /// Writes as another replica from now on. No other replica may ever write as `author`.
    pub fn set_author(&mut self, author: ReplicaId) {
        match self {
            AnyDoc::Doc(doc) => doc.set_author(author),
            #[cfg(feature = "automerge")]
            AnyDoc::Automerge(doc) => doc.set_author(author),
            #[cfg(feature = "yjs")]
            AnyDoc::Yjs(doc) => doc.set_author(author),
            AnyDoc::Deleted(_) => {}
            AnyDoc::Typed(doc) => doc.set_author(author),
        }
    }

    /// The whole document as a [compact delta](Doc::compact_delta), if it is a [`Doc`] that gains from that.
    #[doc(hidden)]
    pub fn in_blocks(&self) -> Option<Delta> {
        let doc = self.as_doc().filter(|doc| doc.gains_from_compact())?;
        Some(section::attach(doc.compact_delta(true), doc.attributions()))
    }

    /// Roughly how many bytes a [`Doc`] takes without its history; `None` if it has more than `most` values.
    #[doc(hidden)]
    pub fn live_bytes(&self, most: usize) -> Option<usize> {
        internal::live_bytes(self.as_doc()?, most)
    }

    /// Whether a delta of a [`Doc`] is what [`in_blocks`](Self::in_blocks) returns.
    #[doc(hidden)]
    pub fn is_in_blocks(delta: &Delta) -> bool {
        // Stripping copies the delta, which most need not pay for.
        let is_whole = delta.spans.iter().all(|span| span.after == 0);
        is_whole && internal::is_compact(&section::strip(delta))
    }

    fn inner(&self) -> &dyn Replicated {
        match self {
            AnyDoc::Doc(doc) => doc,
            #[cfg(feature = "automerge")]
            AnyDoc::Automerge(doc) => &**doc,
            #[cfg(feature = "yjs")]
            AnyDoc::Yjs(doc) => &**doc,
            AnyDoc::Deleted(doc) => doc,
            AnyDoc::Typed(doc) => &**doc,
        }
    }

    /// Applies a delta with `apply`, which skips its attributions, and records those.
    fn apply_attributed(
        &mut self,
        delta: &Delta,
        apply: impl FnOnce(&mut dyn Replicated) -> Result<Applied, ApplyError>,
    ) -> Result<Applied, ApplyError> {
        let attributed = section::decode(delta)?;
        let applied = apply(self.inner_mut())?;
        for (events, attribution) in attributed {
            let events = Span { to: events.to.min(self.version().get(events.replica)), ..events };
            self.authors_mut().into_iter().for_each(|authors| authors.attribute(events, &attribution));
        }
        Ok(applied)
    }

    fn inner_mut(&mut self) -> &mut dyn Replicated {
        match self {
            AnyDoc::Doc(doc) => doc,
            #[cfg(feature = "automerge")]
            AnyDoc::Automerge(doc) => &mut **doc,
            #[cfg(feature = "yjs")]
            AnyDoc::Yjs(doc) => &mut **doc,
            AnyDoc::Deleted(doc) => doc,
            AnyDoc::Typed(doc) => &mut **doc,
        }
    }
}

impl Replicated for AnyDoc {
    fn version(&self) -> &VersionVector {
        self.inner().version()
    }

    fn delta_between(&self, since: &VersionVector, until: &VersionVector) -> Delta {
        let delta = self.inner().delta_between(since, until);
        match self.authors() {
            Some(authors) => section::attach(delta, authors),
            None => delta,
        }
    }

    fn is_behind(&self, since: &VersionVector) -> bool {
        self.inner().is_behind(since)
    }

    fn step(&self, since: &VersionVector, events: u64) -> VersionVector {
        self.inner().step(since, events)
    }

    fn whole_step(&self, since: &VersionVector, events: u64) -> VersionVector {
        self.inner().whole_step(since, events)
    }

    fn dependencies(&self, delta: &Delta) -> VersionVector {
        self.inner().dependencies(&section::strip(delta))
    }

    fn apply_stored(&mut self, delta: &Delta) -> Result<Applied, ApplyError> {
        self.apply_attributed(delta, |doc| doc.apply_stored(delta))
    }

    fn verify(&self, delta: &Delta) -> Result<(), ApplyError> {
        self.inner().verify(&section::strip(delta))
    }

    fn apply(&mut self, delta: &Delta) -> Result<Applied, ApplyError> {
        self.apply_attributed(delta, |doc| doc.apply(delta))
    }

    fn apply_until(&mut self, delta: &Delta, latest_ms: u64) -> Result<Applied, ApplyError> {
        self.apply_attributed(delta, |doc| doc.apply_until(delta, latest_ms))
    }

    fn part_until(&self, delta: &Delta, latest_ms: u64) -> Option<Delta> {
        let part = self.inner().part_until(&section::strip(delta), latest_ms)?;
        Some(section::attach_listed(part, &section::decode(delta).ok()?))
    }

    fn peer_limit(&self, delta: &Delta, latest_ms: u64) -> u64 {
        self.inner().peer_limit(delta, latest_ms)
    }
}

impl Document for AnyDoc {
    fn create(kind: Kind, author: ReplicaId) -> Option<Self> {
        match kind {
            Kind::DOC => Some(AnyDoc::Doc(Doc::new(author))),
            #[cfg(feature = "automerge")]
            Kind::AUTOMERGE => Some(AnyDoc::Automerge(Box::new(AutomergeDoc::new(author)))),
            #[cfg(feature = "yjs")]
            Kind::YJS => Some(AnyDoc::Yjs(Box::new(YjsDoc::new(author)))),
            Kind::DELETED => Some(AnyDoc::Deleted(Deleted::default())),
            Kind::TYPED => Some(AnyDoc::Typed(Box::new(TypedDoc::new(author)))),
            _ => None,
        }
    }

    fn kind(&self) -> Kind {
        match self {
            AnyDoc::Doc(_) => Kind::DOC,
            #[cfg(feature = "automerge")]
            AnyDoc::Automerge(_) => Kind::AUTOMERGE,
            #[cfg(feature = "yjs")]
            AnyDoc::Yjs(_) => Kind::YJS,
            AnyDoc::Deleted(_) => Kind::DELETED,
            AnyDoc::Typed(_) => Kind::TYPED,
        }
    }

    fn is_watched(&self) -> bool {
        self.as_doc().is_some_and(Doc::is_watched)
    }

    fn replace_author(&mut self, author: ReplicaId) -> bool {
        let Some(doc) = self.as_doc_mut() else { return false };
        doc.set_author(author);
        true
    }

    fn needs_atomic_delivery(kind: Kind) -> bool {
        kind == Kind::YJS
    }

    fn base_memory(kind: Kind) -> usize {
        // Automerge allocates each of its columns and indexes as soon as it has one operation.
        if kind == Kind::AUTOMERGE { 44 << 10 } else { 4 << 10 }
    }

    fn weight(&self, delta: &Delta) -> usize {
        let compressed = self.as_doc().map_or(0, |_| internal::compressed_weight(&section::strip(delta)));
        delta.body.len().max(compressed)
    }

    fn freed_bytes(&self, delta: &Delta) -> usize {
        self.as_doc().map_or(0, |doc| internal::freed_bytes(doc, &section::strip(delta)))
    }

    fn without_history(kind: Kind, delta: &Delta) -> Option<Delta> {
        let plain = (kind == Kind::DOC).then(|| section::strip(delta))?;
        let events = internal::without_history(&plain)?;
        let attributed = section::decode(delta).unwrap_or_default();
        Some(section::attach_listed(events, &attributed))
    }

    const HAS_RUNS: bool = true;

    fn with_runs(kind: Kind, delta: &Delta) -> Option<Delta> {
        (kind == Kind::DOC).then(|| internal::with_runs(delta))?
    }

    fn without_runs(kind: Kind, delta: &mut Delta) -> Result<(), crdt_core::codec::DecodeError> {
        if kind == Kind::DOC { internal::without_runs(delta) } else { Ok(()) }
    }

    const READS_COMPACT: bool = true;

    fn to_compact(&self) -> Option<Delta> {
        // Encoding may be what finds the damage.
        let delta = self.in_blocks()?;
        self.as_doc()?.damage().is_none().then_some(delta)
    }

    fn is_compact(kind: Kind, delta: &Delta) -> bool {
        kind == Kind::DOC && Self::is_in_blocks(delta)
    }

    fn expand_compact(delta: &Delta) -> Result<Delta, ApplyError> {
        let attributed = section::decode(delta)?;
        let snapshot = Doc::checked_snapshot(&section::strip(delta))?;
        Ok(section::attach_listed(snapshot, &attributed))
    }

    fn conceal(&self) -> Option<&dyn crdt_sync::internal::Conceal> {
        let is_concealed = self.as_doc().map_or(self.kind() == Kind::YJS, |doc| !doc.keeps_history());
        is_concealed.then_some(self)
    }

    fn remove_dead_marks(&mut self) {
        if let Some(doc) = self.as_doc_mut() {
            doc.remove_dead_marks();
        }
    }

    fn authors(&self) -> Option<&Authors> {
        match self {
            AnyDoc::Doc(doc) => Some(doc.attributions()),
            #[cfg(feature = "automerge")]
            AnyDoc::Automerge(doc) => Some(&doc.authors),
            #[cfg(feature = "yjs")]
            AnyDoc::Yjs(doc) => Some(&doc.authors),
            AnyDoc::Deleted(_) => None,
            AnyDoc::Typed(doc) => Some(&doc.authors),
        }
    }

    fn authors_mut(&mut self) -> Option<&mut Authors> {
        match self {
            AnyDoc::Doc(doc) => Some(doc.attributions_mut()),
            #[cfg(feature = "automerge")]
            AnyDoc::Automerge(doc) => Some(&mut doc.authors),
            #[cfg(feature = "yjs")]
            AnyDoc::Yjs(doc) => Some(&mut doc.authors),
            AnyDoc::Deleted(_) => None,
            AnyDoc::Typed(doc) => Some(&mut doc.authors),
        }
    }

    fn screen(&self, delta: &Delta, subject: Option<&str>) -> Result<Option<Delta>, ApplyError> {
        // The other kinds skip the events that they have.
        self.as_doc().map_or(Ok(None), |doc| doc.screen(delta, subject))
    }

    fn screen_on_copy(&self, delta: &Delta) -> Option<Delta> {
        let here = self.as_doc()?;
        let mut copy = here.fork(ReplicaId::MIN);
        copy.verify(delta).and_then(|()| copy.apply(delta)).ok()?;
        (!here.contradicts(&copy)).then(|| copy.delta_since(here.version()))
    }
}
