//! [`Rebase`]: replays the unsent edits of a replica that has fallen behind the garbage collection horizon.

use super::doc::Doc;
use super::undo::run;
use crate::changes::change::Origin;
use crate::changes::undo::ids::IdMap;
use crate::history::rebase::moves::moved_by_others;
use crate::history::rebase::{RebasedEdit, unsent_edits};
use crate::state::State;
use crate::state::path::Path;

/// A prepared rebase: the target document, and the edits to replay on it. [`Doc::rebase`] returns it.
#[derive(Clone, Debug)]
pub struct Rebase {
    onto: Doc,
    edits: Vec<RebasedEdit>,
    /// The homes of the records that others have moved in the meantime.
    moved: Vec<Path>,
}

impl Rebase {
    pub(super) fn new(stale: &State, onto: Doc) -> Self {
        let edits = unsent_edits(&stale.roused(), &onto.state().roused());
        Rebase { edits, moved: moved_by_others(stale, onto.state()), onto }
    }

    /// The edits that the target document lacks, for review.
    pub fn edits(&self) -> &[RebasedEdit] {
        &self.edits
    }

    /// The target document, without the edits.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId, Replicated};
    /// # let [a, b, c] = [1, 2, 3].map(ReplicaId::from_u128);
    /// # let (mut alice, mut late) = (Doc::new(a), Doc::new(b));
    /// # alice.transact(0, |tx| tx.put("title", "Launch"));
    /// # late.apply(&alice.delta_since(late.version()))?;
    /// late.transact(1, |tx| tx.put("title", "Ship it")); // offline for months
    /// alice.transact(2, |tx| tx.put("title", "Shipped"));
    /// # alice.collect_garbage(&alice.version().clone());
    /// # let mut fresh = Doc::new(c);
    /// # fresh.apply(&alice.delta_since(fresh.version()))?;
    /// let rebase = late.rebase(fresh);
    /// assert_eq!(rebase.document().get("/title"), Some("Shipped".into()));
    /// # Ok::<(), crdt::ApplyError>(())
    /// ```
    pub fn document(&self) -> &Doc {
        &self.onto
    }

    /// Replays the edits that [can be replayed](RebasedEdit::has_place) and that `approve` accepts, as one
    /// transaction by the author of the target document. Returns the resulting document and the skipped
    /// edits.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId, Replicated};
    /// # let [a, b, c] = [1, 2, 3].map(ReplicaId::from_u128);
    /// # let (mut alice, mut late) = (Doc::new(a), Doc::new(b));
    /// # alice.transact(0, |tx| tx.put("title", "Launch"));
    /// # late.apply(&alice.delta_since(late.version()))?;
    /// late.transact(1, |tx| tx.put("title", "Ship it")); // offline for months
    /// alice.transact(2, |tx| tx.put("title", "Shipped"));
    /// # alice.collect_garbage(&alice.version().clone());
    /// # let mut fresh = Doc::new(c);
    /// # fresh.apply(&alice.delta_since(fresh.version()))?;
    /// let rebase = late.rebase(fresh);
    /// let (doc, left) = rebase.apply(3, |edit| edit.path() != "/title"); // not approved
    /// assert_eq!((doc.get("/title"), left.len()), (Some("Shipped".into()), 1));
    /// # Ok::<(), crdt::ApplyError>(())
    /// ```
    pub fn apply(
        self,
        now_ms: u64,
        mut approve: impl FnMut(&RebasedEdit) -> bool,
    ) -> (Doc, Vec<RebasedEdit>) {
        let mut doc = self.onto;
        let (made, left): (Vec<_>, Vec<_>) =
            self.edits.into_iter().partition(|edit| edit.has_place() && approve(edit));
        let mut ids = IdMap::for_rebase();
        doc.transact_with_inverses(now_ms, Origin::Local("rescue".into()), |tx| {
            // Records leave first, because other edits may delete or reuse their places. Those that others have moved
            // return afterwards, or go back to where they came from, as in a merge.
            for home in made.iter().filter_map(RebasedEdit::moved_record).chain(&self.moved) {
                tx.place(home).lift();
            }
            for edit in made {
                run(tx, edit.into_inverse(), &mut ids);
            }
        });
        (doc, left)
    }
}
