//! Limits the growth of a document, and recovers the edits of a replica that has fallen behind as a result.

use crdt_core::VersionVector;

use super::Doc;
use crate::api::doc::hosted_collection::HostedCollection;
use crate::api::rebase::Rebase;

impl Doc {
    /// Garbage-collects the history up to the version `stable`.
    ///
    /// This drops what only a replica behind `stable` would need: entries of the removal log, text and list
    /// operations, deleted text, and the parents of events. The content of the document does not change. It
    /// still merges with every replica that has reached the [horizon](Self::gc_horizon), whether or not that
    /// replica has collected garbage itself.
    ///
    /// `stable` must be **causally stable**: every replica that may still write has seen it, and this
    /// document has everything that they wrote before they saw it.
    /// [`MatrixClock::stable`](crdt_core::matrix::MatrixClock::stable) computes such a version for a fixed group
    /// of replicas. [`Leases::stable`](crdt_core::lease::Leases::stable) does so for a changing group, and stops
    /// waiting for replicas that stay away too long. Events in `stable` that this document lacks are ignored.
    ///
    /// A replica that is behind the horizon is sent a snapshot instead of a delta, and its own edits are
    /// rejected with [`ApplyError::Late`](crdt_core::ApplyError::Late). It can replay them on the snapshot with
    /// [`rebase`](Self::rebase).
    ///
    /// Tombstones are dropped by a later collection, after they have [expired](Self::expire_tombstones). The history
    /// kept by [`keep_history`](Self::keep_history) is not collected.
    ///
    /// Inside the `edit` of a `Peer` or a `Client`, no version is stable, because a new device can always appear. There
    /// this only [erases deleted text](Self::erase_deleted), in memory and on disk, and nobody falls behind. It first
    /// deletes what events in `stable` moved to the [trash](Self::trash), which is an edit.
    ///
    /// The time taken is proportional to the amount dropped plus the number of character runs in all texts.
    ///
    /// ```
    /// # use crdt::matrix::MatrixClock;
    /// # use crdt::{Doc, ReplicaId, Replicated};
    /// let [a, b] = [1, 2].map(ReplicaId::from_u128);
    /// let (mut alice, mut bob) = (Doc::new(a), Doc::new(b));
    /// alice.transact(0, |tx| tx.text("note").insert(0, "a very long draft"));
    /// alice.transact(0, |tx| tx.text("note").delete(2..12));
    /// bob.apply(&alice.delta_since(bob.version()))?;
    ///
    /// let mut seen = MatrixClock::new([a, b]);
    /// seen.saw(a, alice.version());
    /// seen.saw(b, bob.version());
    /// alice.collect_garbage(&seen.stable(alice.version()));
    /// assert_eq!(alice.gc_horizon(), bob.version());
    ///
    /// bob.transact(0, |tx| tx.text("note").insert(2, "short ")); // Bob has not forgotten
    /// alice.apply(&bob.delta_since(alice.version()))?;
    /// assert_eq!(alice.text("note").unwrap().to_string(), "a short draft");
    /// # Ok::<(), crdt::ApplyError>(())
    /// ```
    pub fn collect_garbage(&mut self, stable: &VersionVector) {
        let is_hosted = matches!(self.collection, HostedCollection::Hosted(_));
        let has_emptied = is_hosted && self.empty_trash_up_to(stable, 0) > 0;
        let mut stable = stable.clone();
        if has_emptied {
            // The store must have that edit before it erases.
            stable.advance(self.author(), self.state.version().get(self.author()));
        }
        let has_changed = match &mut self.collection {
            HostedCollection::NotHosted => self.state.forget(&stable),
            HostedCollection::Hosted(unsaved) => {
                let has_erased = self.state.erase_deleted(&stable) > 0 || has_emptied;
                if has_erased {
                    unsaved.merge(&stable.meet(self.state.version()));
                }
                has_erased
            }
        };
        if has_changed {
            self.backup.clear();
        }
    }

    /// Deletes the records that events in `before` moved to the trash, and returns how many there were.
    pub(crate) fn empty_trash_up_to(&mut self, before: &VersionVector, now_ms: u64) -> usize {
        let records = self.trashed_before(before);
        if !records.is_empty() {
            self.transact(now_ms, |tx| {
                for record in &records {
                    // This fails only for a record that is gone already.
                    let _ = tx.delete_from_trash(record);
                }
            });
        }
        records.len()
    }

    /// Marks the document as one that a peer syncs. Returns the version up to which collections have erased text since
    /// the last call, which is empty if they have not.
    #[doc(hidden)]
    pub fn take_hosted_collection(&mut self) -> VersionVector {
        match std::mem::replace(&mut self.collection, HostedCollection::Hosted(VersionVector::new())) {
            HostedCollection::Hosted(unsaved) => unsaved,
            HostedCollection::NotHosted => VersionVector::new(),
        }
    }

    /// Expires the tombstones of deletions that have been [garbage-collected](Self::collect_garbage), so that a later
    /// collection can drop them.
    ///
    /// The first transaction that edits the document after a collection does this automatically. Call it
    /// yourself on a replica that only reads, or before saving. It writes one event if there is anything to
    /// expire, and changes neither the content nor the reported conflicts.
    ///
    /// - **Deleted characters and list elements** leave tombstones, because an undo may restore them in
    ///   place. A replica that has seen the expiry event no longer inserts between them, and drops them when
    ///   it garbage-collects that event. It keeps the first of each run of adjacent tombstones, and those at
    ///   which a mark starts or ends. The size of a text or list then depends on its content, not on how much
    ///   was deleted.
    /// - **Removals from a [`dw_flag`](crate::MapMut::dw_flag) or an
    ///   [`rw_set`](crate::MapMut::rw_set)** also leave tombstones. These are dropped at once.
    ///
    /// A [cursor](Self::cursor) that is anchored to a dropped character has no position. Undo restores
    /// expired text after its former left neighbour or, if that was dropped too, after the character that the
    /// neighbour's author had typed before it. To keep cursors and undo exact for longer, collect only up to
    /// an older version.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId, Replicated};
    /// let mut doc = Doc::new(ReplicaId::from_u128(1)); // the only replica, so everything is stable
    /// for job in 0..500 {
    ///     doc.transact(job, |tx| tx.list("queue").push(job as i64));
    ///     doc.transact(job, |tx| tx.list("queue").remove(0));
    /// }
    /// doc.collect_garbage(&doc.version().clone());
    /// let with_places = doc.save().len();
    /// doc.expire_tombstones();
    /// doc.collect_garbage(&doc.version().clone());
    /// assert!(doc.save().len() < with_places);
    /// ```
    pub fn expire_tombstones(&mut self) {
        let before = self.start_of_step();
        self.state.expire();
        self.add_to_history(before);
    }

    /// The garbage collection horizon: the version up to which history has been [collected](Self::collect_garbage). A
    /// replica that has not reached this version cannot merge its edits into the document.
    pub fn gc_horizon(&self) -> &VersionVector {
        self.state.forgotten()
    }

    /// Erases the text that events in `before` deleted, and returns the number of newly erased characters.
    ///
    /// A document keeps deleted text, saves it and sends it to new replicas. This overwrites each such
    /// character with U+001A and keeps its id. Unlike [`collect_garbage`](Self::collect_garbage), it is therefore safe for any
    /// version: the document still merges with every replica, however long that was away, and gives the same
    /// content as if nothing had been erased. It writes no event, so other replicas keep their copies of the text.
    ///
    /// Afterwards the document no longer saves to the same bytes as such a replica, and
    /// [`Text::at`](crate::text::Text::at) shows U+001A for erased characters. Overwritten and removed values
    /// need no erasing, because only [kept history](Self::keep_history) holds them. The marks on deleted text
    /// stay until [`erase_deleted_marks`](Self::erase_deleted_marks) removes them. So does the [trash](Self::trash).
    /// Once a record is deleted from there, its text is erased whatever `before` is.
    ///
    /// The time taken is proportional to the history of all texts.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId, Replicated};
    /// let mut alice = Doc::new(ReplicaId::from_u128(1));
    /// alice.transact(0, |tx| tx.text("note").insert(0, "PIN: 4711"));
    /// let mut bob = alice.fork(ReplicaId::from_u128(2));
    /// alice.transact(0, |tx| tx.text("note").delete(5..9));
    /// assert_eq!(alice.erase_deleted(&alice.version().clone()), 4);
    /// assert!(!alice.save().windows(4).any(|bytes| bytes == b"4711"));
    ///
    /// bob.transact(0, |tx| tx.text("note").insert(7, "ask me")); // in the middle of the erased text
    /// alice.merge(&bob)?;
    /// assert_eq!(alice.get("/note"), Some("PIN: ask me".into()));
    /// # Ok::<(), crdt::ApplyError>(())
    /// ```
    pub fn erase_deleted(&mut self, before: &VersionVector) -> u64 {
        let erased = self.state.erase_deleted(before);
        if erased > 0 {
            self.backup.clear();
        }
        erased
    }

    /// Like [`erase_deleted`](Self::erase_deleted), for only the records that were deleted from the trash.
    #[doc(hidden)]
    pub fn erase_emptied_records(&mut self) -> u64 {
        if self.is_declared() { self.erase_deleted(&VersionVector::new()) } else { 0 }
    }

    /// Prepares a rebase: finds the edits that this document has and `onto` lacks, so that they can be
    /// replayed on `onto`.
    ///
    /// Use this when a replica was offline for so long that its peers have [garbage-collected](Self::collect_garbage)
    /// history that it lacks. Merging then fails with [`ApplyError::Behind`](crdt_core::ApplyError::Behind) or
    /// [`ApplyError::Late`](crdt_core::ApplyError::Late). Every edit can be reviewed before it is replayed. Only
    /// new content is written, so nothing that others deleted comes back.
    ///
    /// To get `onto`, create a document with a new author id and apply a peer's snapshot to it. This document
    /// is not changed; discard it once the result of [`Rebase::apply`] is saved.
    ///
    /// Text is inserted between the same neighbours as before. Values are written to the same keys, and
    /// overwrite what others wrote there in the meantime. If others removed a counter, it receives everything
    /// that this replica ever added, as it would in a merge.
    ///
    /// The time taken is proportional to the visible content plus the edits.
    ///
    /// ```
    /// # use crdt::{ApplyError, Doc, ReplicaId, Replicated};
    /// let [a, b, c] = [1, 2, 3].map(ReplicaId::from_u128);
    /// let (mut alice, mut late) = (Doc::new(a), Doc::new(b));
    /// alice.transact(0, |tx| tx.text("note").insert(0, "one two"));
    /// late.apply(&alice.delta_since(late.version()))?;
    /// late.transact(1, |tx| tx.text("note").insert(3, " and a half")); // offline for months
    /// alice.transact(2, |tx| tx.text("note").delete(3..7));
    /// alice.collect_garbage(&alice.version().clone()); // nobody waits for Late
    ///
    /// let theirs = alice.delta_since(late.version());
    /// assert_eq!(late.apply(&theirs), Err(ApplyError::Behind));
    /// let mut fresh = Doc::new(c);
    /// fresh.apply(&theirs)?;
    /// let rebase = late.rebase(fresh);
    /// assert_eq!(rebase.edits()[0].to_string(), r#"/note: insert " and a half""#);
    /// let (late, left) = rebase.apply(3, |_| true);
    /// assert!(left.is_empty());
    ///
    /// alice.apply(&late.delta_since(alice.version()))?;
    /// assert_eq!(alice.text("note").unwrap().to_string(), "one and a half");
    /// # Ok::<(), crdt::ApplyError>(())
    /// ```
    pub fn rebase(&self, onto: Doc) -> Rebase {
        Rebase::new(&self.state, onto)
    }
}
