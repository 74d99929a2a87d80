//! [Yjs](https://yjs.dev) documents as a [`Replicated`] type, and the protocols of Yjs clients.
//!
//! [`YjsDoc`] accepts and produces Yjs updates without running Yjs: it stores each item as the client wrote
//! it. Each clock tick of an item is one event of its client, so a client can connect to any replica and
//! duplicates are recognized. Yjs assigns no ids to deletions, so each deleted range becomes an event of the
//! replica that first received it.
//!
//! One Yjs transaction therefore has events of two authors, and nothing records which events belong together.
//! Editors delete content that looks invalid in half a transaction, so a document must move only between
//! states that its writers had. Apply updates with [`YjsDoc::take_whole`], and send a client or another
//! replica everything that it lacks at once.
//!
//! [`Message`] is the WebSocket protocol of the `y-websocket` provider.
//!
//! ```
//! use crdt::yjs::{Message, YjsDoc};
//! use crdt::{ReplicaId, Replicated, VersionVector};
//!
//! // What Yjs makes of `doc.getText('t').insert(0, 'A')`.
//! let update = [1, 1, 11, 0, 4, 1, 1, b't', 1, b'A', 0];
//! let mut a = YjsDoc::new(ReplicaId::from_u128(1));
//! let mut b = YjsDoc::new(ReplicaId::from_u128(2));
//! assert!(a.take(&update)?);
//! b.apply(&a.delta_since(b.version()))?;
//! assert_eq!(b.value().to_string(), r#"{"t":"A"}"#);
//!
//! // A client says that it has nothing; this is the answer.
//! let [Message::Ask(version)] = &Message::read(&[0, 0, 1, 0])?[..] else { panic!() };
//! assert_eq!(b.update_since(version), update);
//! # Ok::<(), crdt::ApplyError>(())
//! ```

mod block;
mod export;
mod mask;
mod message;
mod redact;
mod update;
mod v2;
mod view;

use std::borrow::Cow;

use crdt_core::authors::{Authors, section};
use crdt_core::codec::{DecodeError, Reader, Writer};
use crdt_core::context::DotRanges;
use crdt_core::internal::sorted::SortedMap;
use crdt_core::{Applied, ApplyError, Delta, Dot, ReplicaId, Replicated, Span, VersionVector};
use crdt_doc::internal::Lineage;
use crdt_doc::{Scalar, Value};
use crdt_sync::MAX_CLIENTS;

use block::{Block, IdFormat};
pub use mask::Masked;
pub use message::{Awareness, Hocuspocus, Message};
use update::{Blocks, Update};
#[doc(hidden)]
pub use view::edit;

const FORMAT: u8 = 1;

/// A replicated Yjs document.
///
/// | Replica A | Replica B, concurrently | Merged result |
/// |---|---|---|
/// | insert in a text or an array | insert at the same position | both insertions |
/// | put a key | put the same key | the same value wins on every replica |
/// | delete a key or an element | edit inside it | it is deleted |
///
/// Applying an update takes `O(log n)` time for each item in it. The cost of a delta is proportional to its
/// content, plus a search in the items of each client that has new events. Deleted content is kept until it is
/// [erased](Self::erase_deleted).
///
/// Source: the merge rules are those of Yjs 13 (Nicolaescu, Jahns, Derntl, Klamma, "Near Real-Time
/// Peer-to-Peer Shared Editing on Extensible Data Types", 2016).
///
/// ```
/// use crdt::yjs::YjsDoc;
/// use crdt::{ReplicaId, Replicated};
/// let mut doc = YjsDoc::new(ReplicaId::from_u128(1));
/// doc.take(&[1, 1, 11, 0, 4, 1, 1, b't', 2, b'h', b'i', 0])?;
/// assert_eq!(doc.version().total(), 2); // each character is an event
/// # Ok::<(), crdt::ApplyError>(())
/// ```
#[derive(Clone, Debug)]
pub struct YjsDoc {
    pub(crate) author: ReplicaId,
    version: VersionVector,
    /// What each client wrote, without gaps.
    written: SortedMap<ReplicaId, Vec<Block>>,
    /// What was deleted, by who heard of it first: one event each.
    heard: SortedMap<ReplicaId, Vec<Span>>,
    deleted: DotRanges,
    weight: redact::Weight,
    pub(crate) lineage: Lineage,
    pub(crate) authors: Authors,
}

impl YjsDoc {
    /// Creates an empty document that records deletions as events of `author`. No other replica may ever use
    /// the same id.
    pub fn new(author: ReplicaId) -> Self {
        YjsDoc {
            author,
            version: VersionVector::new(),
            written: SortedMap::new(),
            heard: SortedMap::new(),
            deleted: DotRanges::new(),
            weight: redact::Weight::default(),
            lineage: Lineage::default(),
            authors: Authors::default(),
        }
    }

    /// Sets the replica id under which later deletions are recorded. The rule for ids in [`YjsDoc::new`]
    /// applies.
    pub fn set_author(&mut self, author: ReplicaId) {
        self.author = author;
    }

    /// Applies as much as possible of a Yjs update in the version 1 encoding.
    ///
    /// Returns `true` if the whole update was applied. Otherwise, earlier events are missing, and you should
    /// [request](Message::Ask) them from the client.
    ///
    /// # Errors
    /// Returns [`ApplyError::Invalid`] if the bytes are not a valid update, and [`ApplyError::Refused`] if
    /// the document would have too many clients. In both cases, the document is unchanged.
    ///
    /// ```
    /// # use crdt::{ReplicaId, yjs::YjsDoc};
    /// let mut doc = YjsDoc::new(ReplicaId::from_u128(1));
    /// let (a, b) = ([1, 1, 11, 0, 4, 1, 1, b't', 1, b'A', 0], [1, 1, 11, 1, 0x84, 11, 0, 1, b'B', 0]);
    /// assert!(!doc.take(&b)?); // B depends on A
    /// assert!(doc.take(&a)? && doc.take(&b)?);
    /// assert_eq!(doc.value().to_string(), r#"{"t":"AB"}"#);
    /// # Ok::<(), crdt::ApplyError>(())
    /// ```
    pub fn take(&mut self, update: &[u8]) -> Result<bool, ApplyError> {
        self.integrate(Update::read(update)?)
    }

    /// Applies an update atomically. Returns `false` and changes nothing if the update depends on or deletes
    /// content that has not arrived yet.
    ///
    /// Unlike [`take`](Self::take), this never leaves part of a transaction in the document.
    ///
    /// # Errors
    /// Returns the same errors as [`take`](Self::take).
    ///
    /// ```
    /// # use crdt::{ReplicaId, Replicated, yjs::YjsDoc};
    /// let mut doc = YjsDoc::new(ReplicaId::from_u128(1));
    /// let a = [1, 1, 11, 0, 4, 1, 1, b't', 1, b'A', 0];
    /// let b_for_a = [1, 1, 12, 0, 0x84, 11, 0, 1, b'B', 1, 11, 1, 0, 1]; // another client replaces A with B
    /// assert!(!doc.take_whole(&b_for_a)? && doc.version().is_empty());
    /// assert!(doc.take_whole(&a)? && doc.take_whole(&b_for_a)?);
    /// assert_eq!(doc.value().to_string(), r#"{"t":"B"}"#);
    /// # Ok::<(), crdt::ApplyError>(())
    /// ```
    pub fn take_whole(&mut self, update: &[u8]) -> Result<bool, ApplyError> {
        self.take_reaching(update, &VersionVector::new())
    }

    /// Like [`take_whole`](Self::take_whole), but applies the update only if the document then covers
    /// `version`, such as the state vector of the client that sent the update.
    ///
    /// # Errors
    /// Returns the same errors as [`take`](Self::take).
    ///
    /// ```
    /// # use crdt::{ReplicaId, Replicated, yjs::YjsDoc};
    /// let [mut client, mut server] = [1, 2].map(|n| YjsDoc::new(ReplicaId::from_u128(n)));
    /// let (a, b) = ([1, 1, 11, 0, 4, 1, 1, b't', 1, b'A', 0], [1, 1, 11, 1, 0x84, 11, 0, 1, b'B', 0]);
    /// assert!(client.take(&a)? && client.take(&b)?);
    /// assert!(!server.take_reaching(&a, client.version())?); // B would be missing
    /// assert!(server.take_reaching(&client.update_since(server.version()), client.version())?);
    /// # Ok::<(), crdt::ApplyError>(())
    /// ```
    pub fn take_reaching(&mut self, update: &[u8], version: &VersionVector) -> Result<bool, ApplyError> {
        let update = Update::read(update)?;
        if update.leads(&self.version, version) { self.integrate(update) } else { Ok(false) }
    }

    /// Applies an update without the items of some clients, if the rest has new items and none of them depends
    /// on anything that is missing. Returns whether it was applied. The update's deletions are applied with it,
    /// as far as their content is here.
    ///
    /// # Errors
    /// Returns the same errors as [`take`](Self::take).
    ///
    /// ```
    /// # use crdt::{ReplicaId, yjs::YjsDoc};
    /// let mut doc = YjsDoc::new(ReplicaId::from_u128(1));
    /// let both = [2, 1, 12, 0, 4, 1, 1, b'b', 1, b'B', 1, 11, 0, 4, 1, 1, b'a', 1, b'A', 0];
    /// assert!(doc.take_without(&both, |replica| YjsDoc::client_id(replica) == Some(11))?);
    /// assert_eq!(doc.value().to_string(), r#"{"b":"B"}"#);
    /// # Ok::<(), crdt::ApplyError>(())
    /// ```
    pub fn take_without(
        &mut self,
        update: &[u8],
        omit: impl Fn(ReplicaId) -> bool,
    ) -> Result<bool, ApplyError> {
        let Update { mut written, deleted } = Update::read(update)?;
        written.retain(|(client, _)| !omit(*client));
        let items = Update { written, deleted: DotRanges::new() };
        if items.new_events(&self.version).is_empty() || !items.leads(&self.version, &VersionVector::new()) {
            return Ok(false);
        }
        self.integrate(Update { deleted, ..items }).map(|_| true)
    }

    /// The events of the items in an update that this document lacks, sorted by replica.
    ///
    /// # Errors
    /// Returns [`ApplyError::Invalid`] if the bytes are not a valid update.
    ///
    /// ```
    /// # use crdt::{ReplicaId, yjs::YjsDoc};
    /// let doc = YjsDoc::new(ReplicaId::from_u128(1));
    /// let new = doc.new_events(&[1, 1, 11, 0, 4, 1, 1, b't', 2, b'h', b'i', 0])?;
    /// assert_eq!((YjsDoc::client_id(new[0].replica), new[0].len()), (Some(11), 2));
    /// # Ok::<(), crdt::ApplyError>(())
    /// ```
    pub fn new_events(&self, update: &[u8]) -> Result<Vec<Span>, ApplyError> {
        Ok(Update::read(update)?.new_events(&self.version))
    }

    /// The Yjs client id that a replica stands for; `None` for a replica that records deletions. See
    /// [`new_events`](Self::new_events) for an example.
    pub fn client_id(replica: ReplicaId) -> Option<u64> {
        block::client(replica)
    }

    /// Which subjects the events came from.
    pub fn authors_mut(&mut self) -> &mut Authors {
        &mut self.authors
    }

    /// Applies as much of an update as follows what is here, and returns whether that was all of it.
    fn integrate(&mut self, Update { written, deleted }: Update) -> Result<bool, ApplyError> {
        let new = written.iter().filter(|(client, _)| self.version.get(*client) == 0).count();
        if new > 0 && self.version.len() + new > MAX_CLIENTS {
            return Err(ApplyError::Refused("the document has too many clients"));
        }
        let mut whole = true;
        for (client, blocks) in written {
            whole &= blocks.into_iter().all(|block| self.write(client, block));
        }
        let known = deleted.meet(&self.deleted);
        let mut known = known.iter_ranges().peekable();
        let mut news = Vec::new();
        for span in deleted.iter_ranges() {
            let (mut at, end) = (span.after, span.to.min(self.version.get(span.replica)));
            whole &= end == span.to;
            while let Some(known) =
                known.next_if(|known| (known.replica, known.to) <= (span.replica, span.to))
            {
                news.push(Span { after: at, to: known.after, ..span });
                at = known.to;
            }
            news.push(Span { after: at, to: end, ..span });
        }
        news.retain(|span| span.after < span.to);
        let (author, last) = (self.author, self.version.get(self.author));
        self.delete((last + 1..).map(|seq| Dot::new(author, seq)).zip(news));
        Ok(whole)
    }

    /// Returns `true` if the document already contains everything in the update.
    ///
    /// # Errors
    /// Returns [`ApplyError::Invalid`] if the bytes are not a valid update.
    pub fn has(&self, update: &[u8]) -> Result<bool, ApplyError> {
        let Update { written, deleted } = Update::read(update)?;
        let mut ends = written.iter().filter_map(|(client, blocks)| Some((*client, blocks.last()?.to)));
        Ok(ends.all(|(client, to)| to <= self.version.get(client))
            && deleted.iter_ranges().all(|span| self.deleted.contains_span(span)))
    }

    /// Returns a Yjs update with everything that a replica at version `since` lacks.
    ///
    /// The update includes deleted content, which clients with `gc: false` need for snapshots. For all other
    /// clients, use [`live_update_since`](Self::live_update_since).
    pub fn update_since(&self, since: &VersionVector) -> Vec<u8> {
        self.update_between(since, &self.version)
    }

    /// Returns a Yjs update with everything that a replica at version `since` lacks, but with deleted content
    /// replaced by its length. Yjs itself sends the same after its garbage collection.
    pub fn live_update_since(&self, since: &VersionVector) -> Vec<u8> {
        let (blocks, deleted) = self.between(since, &self.version);
        Update::write(&redact::redact(blocks, &self.deleted), deleted.iter_ranges())
    }

    /// Returns a Yjs update with the events that are in `until` but not in `since`.
    ///
    /// Unless the document was once at version `until`, the update may end in the middle of a transaction,
    /// and must not be sent to an editor.
    ///
    /// ```
    /// # use crdt::{ReplicaId, Replicated, VersionVector, yjs::YjsDoc};
    /// let mut doc = YjsDoc::new(ReplicaId::from_u128(1));
    /// let nothing = VersionVector::new();
    /// doc.take(&[1, 1, 11, 0, 4, 1, 1, b't', 2, b'h', b'i', 0])?;
    /// let first = doc.step(&nothing, 1);
    /// assert_eq!(doc.update_between(&nothing, &first), [1, 1, 11, 0, 4, 1, 1, b't', 1, b'h', 0]);
    /// # Ok::<(), crdt::ApplyError>(())
    /// ```
    pub fn update_between(&self, since: &VersionVector, until: &VersionVector) -> Vec<u8> {
        let (blocks, deleted) = self.between(since, &until.meet(&self.version));
        Update::write(&blocks, deleted.iter_ranges())
    }

    /// Returns an update with the whole document, except for the items that Yjs does not show yet because their
    /// neighbours are missing. `None` if ordering the items takes too long; see [`value`](Self::value).
    ///
    /// ```
    /// # use crdt::{ReplicaId, yjs::YjsDoc};
    /// let mut doc = YjsDoc::new(ReplicaId::from_u128(1));
    /// let a = [1, 1, 11, 0, 4, 1, 1, b't', 1, b'A', 0];
    /// doc.take(&a)?;
    /// doc.take(&[1, 1, 12, 0, 0x84, 13, 0, 1, b'B', 0])?; // follows an item of client 13
    /// assert_eq!(doc.update_without_pending().unwrap(), a);
    /// # Ok::<(), crdt::ApplyError>(())
    /// ```
    pub fn update_without_pending(&self) -> Option<Vec<u8>> {
        let shown = view::View::of(self)?.integrated();
        let clip = |span: Span| Span { to: span.to.min(shown.get(span.replica)), ..span };
        let deleted = self.deleted.iter_ranges().map(clip).filter(|span| span.after < span.to);
        Some(Update::write(&self.between(&VersionVector::new(), &shown).0, deleted))
    }

    /// For an update that this document has, the part of its version that another replica needs to have that update.
    ///
    /// # Errors
    /// Returns [`ApplyError::Invalid`] if the bytes are not a valid update.
    ///
    /// ```
    /// # use crdt::{ReplicaId, yjs::YjsDoc};
    /// let mut doc = YjsDoc::new(ReplicaId::from_u128(1));
    /// let [a, b] = [11, 12].map(|client| [1, 1, client, 0, 4, 1, 1, b't', 1, b'A', 0]);
    /// doc.take(&a)?;
    /// doc.take(&b)?;
    /// assert_eq!(doc.version_with(&a)?.len(), 1);
    /// # Ok::<(), crdt::ApplyError>(())
    /// ```
    pub fn version_with(&self, update: &[u8]) -> Result<VersionVector, ApplyError> {
        let update = Update::read(update)?;
        let items = update.new_events(&VersionVector::new()).into_iter().map(|span| (span.replica, span.to));
        let deleters = self.heard.keys().filter(|_| !update.deleted.is_empty());
        Ok(items.chain(deleters.map(|replica| (*replica, self.version.get(*replica)))).collect())
    }

    /// What was written and what was deleted between two versions, of which the second is here.
    fn between(&self, since: &VersionVector, until: &VersionVector) -> (Blocks<'_>, DotRanges) {
        let (mut written, mut deleted) = (Blocks::new(), Vec::new());
        for span in until.since(since) {
            if block::client(span.replica).is_some() {
                written.insert(span.replica, self.blocks(span).collect());
            } else {
                deleted.extend_from_slice(self.heard(span));
            }
        }
        (written, deleted.into_iter().collect())
    }

    /// The content as plain data. Updates do not record the class of a root type: it is shown as a map if it has only keys, a text if it
    /// has characters, XML if it has elements, and otherwise a list.
    ///
    /// Each type is shown as `toJSON` of Yjs 13 shows it: XML as a string with its marks as tags, and a `Y.Text` as its characters,
    /// without marks and embeds. Where that would omit attributes or children, as with Lexical, Slate and Yjs 14, the type is shown as
    /// `{"name", "attrs", "children"}`. Types are shown to a depth of 512.
    ///
    /// The cost is proportional to everything ever written, and quadratic in the number of concurrent
    /// insertions at one position. If that would take more than about a second, the result is null. Yjs
    /// clients cannot open such a document either.
    pub fn value(&self) -> Value {
        view::View::of(self).map_or_else(|| Scalar::Null.into(), |view| view.value())
    }

    /// What a client wrote in these events.
    fn blocks(&self, span: Span) -> impl Iterator<Item = Cow<'_, Block>> {
        let all = self.written.get(&span.replica).map_or(&[][..], Vec::as_slice);
        let from = all.partition_point(|block| block.to <= span.after);
        let within = all[from..].iter().take_while(move |block| block.after < span.to);
        within.map(move |block| block.part(span.replica, span.after, span.to))
    }

    /// What was deleted by these events.
    fn heard(&self, span: Span) -> &[Span] {
        let all = self.heard.get(&span.replica).map_or(&[][..], Vec::as_slice);
        all.get(span.after as usize..span.to as usize).unwrap_or_default()
    }

    /// Notes what a client wrote, as far as it is new; whether all before it is here.
    fn write(&mut self, client: ReplicaId, block: Block) -> bool {
        let has = self.version.get(client);
        if block.after > has {
            return false;
        }
        if block.to > has {
            let new = if block.after == has { block } else { block.part(client, has, block.to).into_owned() };
            self.version.advance(client, new.to);
            self.weight.add(&new);
            Block::push(self.written.entry(client).or_default(), client, new);
        }
        true
    }

    /// Notes what was deleted by which events.
    fn delete(&mut self, news: impl Iterator<Item = (Dot, Span)>) {
        let note = |(event, span): (Dot, Span)| {
            self.version.advance(event.replica, event.seq);
            self.heard.entry(event.replica).or_default().push(span);
            span
        };
        let deleted: DotRanges = news.map(note).collect();
        self.weigh_deletions(&deleted);
        self.deleted.extend(&deleted);
    }
}

impl YjsDoc {
    /// The delta with these events. `write_blocks` writes those of a client.
    fn delta_of(&self, spans: Vec<Span>, write_blocks: impl Fn(Span, &mut Writer)) -> Delta {
        let mut w = Delta::writer(&spans);
        w.u8(FORMAT);
        for span in &spans {
            if block::client(span.replica).is_some() {
                write_blocks(*span, &mut w);
            } else {
                for deleted in self.heard(*span) {
                    w.replica(deleted.replica);
                    w.u64(deleted.after);
                    w.u64(deleted.len());
                }
            }
        }
        Delta::from_writer(spans, w)
    }
}

impl Replicated for YjsDoc {
    fn version(&self) -> &VersionVector {
        &self.version
    }

    fn delta_between(&self, since: &VersionVector, until: &VersionVector) -> Delta {
        let spans = until.meet(&self.version).since(since).collect();
        self.delta_of(spans, |span, w| self.blocks(span).for_each(|block| block.write(w, IdFormat::Table)))
    }

    /// Steps through the insertions first, then through the deletions. A step can split a transaction, so a
    /// `sync::Node` uses steps only for a delta that exceeds the largest transfer.
    fn step(&self, since: &VersionVector, events: u64) -> VersionVector {
        let (mut until, mut left) = (since.meet(&self.version), events.max(1));
        let spans: Vec<Span> = self.version.since(since).collect();
        let (written, heard): (Vec<Span>, Vec<Span>) =
            spans.into_iter().partition(|span| block::client(span.replica).is_some());
        for span in written {
            for block in self.blocks(span) {
                until.advance(span.replica, block.after + block.whole(left));
                left = left.saturating_sub(block.cost());
                if left == 0 {
                    return until;
                }
            }
        }
        for span in heard {
            until.advance(span.replica, span.to.min(span.after + left));
            left = left.saturating_sub(span.len());
            if left == 0 {
                break;
            }
        }
        until
    }

    fn apply(&mut self, delta: &Delta) -> Result<Applied, ApplyError> {
        if delta.is_known_to(&self.version) {
            return Ok(Applied::default());
        }
        let (written, deleted) = decode(&section::strip(delta))?;
        let mut after = self.version.clone();
        for span in &delta.spans {
            if span.after > self.version.get(span.replica) {
                return Err(ApplyError::Missing);
            }
            after.advance(span.replica, span.to);
        }
        if deleted.iter().any(|(_, span)| after.get(span.replica) < span.to) {
            return Err(ApplyError::Missing);
        }
        let before = self.version.clone();
        for (client, blocks) in written {
            for block in blocks {
                self.write(client, block);
            }
        }
        self.delete(deleted.into_iter().filter(|(event, _)| !before.contains(*event)));
        Ok(Applied { novel: self.version.since(&before).collect() })
    }
}

type Parts = (Vec<(ReplicaId, Vec<Block>)>, Vec<(Dot, Span)>);

/// What clients wrote, and what was deleted by which events.
fn decode(delta: &Delta) -> Result<Parts, DecodeError> {
    let table = delta.table();
    let mut r = Reader::new(&delta.body, &table);
    match r.u8()? {
        FORMAT => {}
        found => return Err(DecodeError::Version { found: found.into(), known: FORMAT.into() }),
    }
    let (mut written, mut deleted) = (Vec::new(), Vec::new());
    for span in &delta.spans {
        let (mut at, mut blocks) = (span.after, Vec::new());
        while at < span.to {
            if block::client(span.replica).is_some() {
                let block = Block::read(&mut r, at, IdFormat::Table)?;
                let block = block.filter(|block| block.to <= span.to);
                let block = block.ok_or_else(|| r.invalid("items do not match the delta's spans"))?;
                at = block.to;
                Block::push_mended(&mut blocks, span.replica, block);
            } else {
                let (replica, after, len) =
                    (r.replica()?, block::read_clock(&mut r)?, block::read_clock(&mut r)?);
                if block::client(replica).is_none() || len == 0 {
                    return Err(r.invalid("a deletion is empty or does not refer to a Yjs client"));
                }
                at += 1;
                deleted.push((Dot::new(span.replica, at), Span { replica, after, to: after + len }));
            }
        }
        written.push((span.replica, blocks));
    }
    r.end()?;
    Ok((written, deleted))
}
