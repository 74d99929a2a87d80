//! The edits of automerge documents that JSON writes and restoring share.
//!
//! | file | contents |
//! |---|---|
//! | `node.rs` | a copy of a value, with its types, ids, marks and blocks |
//! | `paste.rs` | the second step of a write: the edits that carry out a plan |
//! | `plan.rs` | the first step: what corresponds to what |
//! | `runs.rs` | the node of a text that is given in the rich view |
//! | `text.rs` | the diff of a text, block by block |

pub(super) mod node;
pub(super) mod paste;
pub(super) mod plan;
pub(super) mod runs;
pub(super) mod text;

use automerge::transaction::{CommitOptions, Transactable};
use automerge::{AutoCommit, AutomergeError, ObjId, Prop, ROOT, hydrate};
use crdt::automerge::AutomergeDoc;

use node::Node;

#[derive(Debug, thiserror::Error)]
pub(super) enum Error {
    #[error("the document is nested more than {} levels deep", node::MAX_DEPTH)]
    TooDeep,
    #[error("a document must be a map")]
    NotAMap,
    #[error("Automerge refused the edit: {0}")]
    Engine(#[from] AutomergeError),
}

/// Makes the edits of `edit` one change with the time `now`, in milliseconds, or drops them if it fails.
pub(super) fn transact<E>(
    doc: &mut AutomergeDoc,
    now: u64,
    edit: impl FnOnce(&mut AutoCommit) -> Result<(), E>,
) -> Result<(), E> {
    doc.edit(|doc| {
        let result = edit(doc);
        if result.is_ok() {
            commit(doc, now);
        } else {
            doc.rollback();
        }
        result
    })
}

/// Makes the pending edits a change with the time `now`, in milliseconds.
pub(super) fn commit(doc: &mut AutoCommit, now: u64) {
    doc.commit_with(CommitOptions::default().with_time((now / 1000).cast_signed()));
}

/// Edits `doc` so that it has the content of `old`.
pub(super) fn restore(doc: &mut AutomergeDoc, now: u64, old: &AutomergeDoc) -> Result<(), Error> {
    let then = Node::root(old.automerge())?;
    transact(doc, now, |doc| paste::at_root(doc, &then))
}

/// Where a value is written.
#[derive(Clone)]
pub(super) struct Slot {
    pub(super) parent: ObjId,
    pub(super) prop: Prop,
}

impl Slot {
    pub(super) fn new(parent: &ObjId, prop: impl Into<Prop>) -> Self {
        Slot { parent: parent.clone(), prop: prop.into() }
    }

    pub(super) fn in_root(key: &str) -> Self {
        Slot::new(&ROOT, key)
    }

    /// Writes a new value in place of the present one.
    pub(super) fn put(&self, doc: &mut AutoCommit, value: hydrate::Value) -> Result<(), Error> {
        match value {
            hydrate::Value::Scalar(scalar) => doc.put(&self.parent, self.prop.clone(), scalar)?,
            object => _ = doc.batch_create_object(&self.parent, self.prop.clone(), &object, false)?,
        }
        Ok(())
    }

    /// Adds the difference to a counter that shows `old`, or replaces it if that is out of range.
    pub(super) fn set_counter(&self, doc: &mut AutoCommit, old: i64, new: i64) -> Result<(), Error> {
        match new.checked_sub(old) {
            Some(0) => Ok(()),
            Some(difference) => Ok(doc.increment(&self.parent, self.prop.clone(), difference)?),
            None => self.put(doc, automerge::ScalarValue::counter(new).into()),
        }
    }
}
