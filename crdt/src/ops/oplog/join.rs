//! Joins two logs that were never compacted, so that a saved log can stand in for its operations.

use super::{PoLog, PureOp};
use crate::clock::id::ReplicaId;
use crate::ops::causal::CausalBuffer;

impl<O: PureOp> PoLog<O> {
    /// Writes as `author` from now on.
    pub(crate) fn set_author(&mut self, author: ReplicaId) {
        self.author = author;
    }

    /// Whether some operations have lost their ids to [`compact`](Self::compact).
    pub(crate) fn is_compacted(&self) -> bool {
        !self.stable.is_empty()
    }

    /// Gives the same result as delivering the operations that only `other` has seen.
    ///
    /// An operation that a log has seen but does not hold was overridden there. Whatever overrides an
    /// operation has seen it, so no operation is overridden only in the union of the two logs.
    pub(crate) fn join(&mut self, other: PoLog<O>) {
        let (ours, theirs) = (self.buffer.seen(), other.buffer.seen());
        self.ops.retain(|dot, _| !theirs.contains(*dot) || other.ops.contains_key(dot));
        self.ops.extend(other.ops.into_iter().filter(|(dot, _)| !ours.contains(*dot)));
        self.buffer = CausalBuffer::after(ours.clone().merged(theirs), 0);
        self.clock.observe(other.clock);
    }
}
