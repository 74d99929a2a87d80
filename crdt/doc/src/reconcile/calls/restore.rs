//! [`Excerpt`], and the calls that take one and write it back.

use crate::api::doc::Doc;
use crate::api::edit::{Destination, ListMut, MapMut};
use crate::reconcile::moves::arrangement::{Arrangement, Waiting};
use crate::reconcile::moves::destination;
use crate::reconcile::part::{Part, path_below};
use crate::reconcile::write::write_part;
use crate::state::nodes::NodeIdx;
use crate::state::path::Path;
use crate::value::convert::ValueError;
use crate::value::pointer::keys_of;

/// A copy of a document or of a part of it, for [`restore`](crate::MapMut::restore). Unlike a [`Value`](crate::Value), it
/// has the types of the containers, the marks of the texts, and the ids of list elements and tree nodes.
///
/// ```
/// # use crdt::{Doc, ReplicaId};
/// let mut doc = Doc::new(ReplicaId::from_u128(1));
/// doc.transact(0, |tx| tx.map("draft").text("body").insert(0, "milk"));
/// let draft = doc.excerpt("/draft").unwrap();
/// doc.transact(1, |tx| tx.restore("/copy", &draft))?;
/// assert_eq!(doc.text("/copy/body").unwrap().to_string(), "milk");
/// # Ok::<(), crdt::doc::ValueError>(())
/// ```
#[derive(Clone, Debug)]
pub struct Excerpt(Part, Arrangement);

impl Excerpt {
    pub(super) fn part(&self) -> &Part {
        &self.0
    }
}

impl Doc {
    /// Copies the value at a JSON pointer that leads through maps and lists. The empty pointer is the whole
    /// document. [`Excerpt`] has an example.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// let doc = Doc::new(ReplicaId::from_u128(1));
    /// assert!(doc.excerpt("").is_some() && doc.excerpt("/draft").is_none());
    /// ```
    pub fn excerpt(&self, pointer: &str) -> Option<Excerpt> {
        let path = path_below(self.state(), Path::default(), &keys_of(pointer))?;
        Some(Excerpt(Part::at(self.state(), &path), Arrangement::of(self.state(), path)))
    }
}

impl MapMut<'_> {
    /// Makes the edits that turn the content at a path into an excerpt, including its container types and marks.
    /// With the excerpt of an earlier state, this rolls a document back by new edits, which sync like any others.
    ///
    /// Only the differences are written, as by [`reconcile`](Self::reconcile), so concurrent edits of the rest
    /// survive. List elements and tree nodes are matched by their ids, and removed nodes come back from the trash.
    /// A node that was purged, or deleted with its tree, gets a new id. A multi-value register gets only the first of
    /// its concurrent values.
    ///
    /// The path leads through existing maps and lists, to any key of a map or to an element of a list. A list
    /// holds only plain values, texts, maps and lists, so another container becomes plain data there.
    ///
    /// # Errors
    /// Nothing is written if the path leads nowhere, if it is empty and the excerpt is not a map, or if the
    /// document would be nested more than [`Doc::MAX_DEPTH`] levels deep.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// let mut alice = Doc::new(ReplicaId::from_u128(1));
    /// alice.transact(0, |tx| tx.text("note").insert(0, "Bring a tent."));
    /// let monday = alice.excerpt("").unwrap();
    /// alice.transact(1, |tx| tx.text("note").set("Bring a caravan."));
    /// let mut bob = alice.fork(ReplicaId::from_u128(2));
    ///
    /// alice.transact(2, |tx| tx.restore("", &monday))?;
    /// bob.transact(2, |tx| tx.text("note").insert(0, "Ada: "));
    /// alice.merge(&bob)?;
    /// assert_eq!(alice.get("/note"), Some("Ada: Bring a tent.".into()));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn restore(&mut self, path: &str, excerpt: &Excerpt) -> Result<(), ValueError> {
        self.0.state().check()?;
        let Excerpt(then, arrangement) = excerpt;
        let mut keys = keys_of(path);
        let mut waiting = Vec::new();
        if self.0.state().nodes().has_moves()
            && self.0.depth() + keys.len() + then.height(true) <= Doc::MAX_DEPTH
            && let Some(top) = self.container_at(&keys)
        {
            waiting = arrangement.restore(&mut self.0, &top);
            // A record may have left a list on the way there.
            if let Some(pointer) = self.0.state().pointer(&top) {
                let all = keys_of(&pointer);
                keys = all[all.len().saturating_sub(keys.len())..].to_vec();
            }
        }
        let mut result = write_part(self, &keys, then);
        for Waiting { record, keys: inner } in waiting {
            let keys = [&keys[..], &inner].concat();
            match then.below(&inner) {
                Some(part) if result.is_ok() && self.replace_copy(&keys, record) => {
                    result = write_part(self, &keys, part);
                }
                _ => self.0.at_node(record).release(),
            }
        }
        result
    }

    /// Puts a lifted record in place of the copy that has been written at some keys. Returns whether it could.
    fn replace_copy(&mut self, keys: &[String], record: NodeIdx) -> bool {
        let Some((mut parent, destination)) = destination(self, keys) else { return false };
        if let Destination::Index(index) = destination {
            ListMut(parent.here()).delete(index);
        }
        parent.put_record(record, destination);
        true
    }
}
