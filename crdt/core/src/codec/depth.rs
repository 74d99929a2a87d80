//! [`WithinDepth`].

use super::{Encode, Writer};

/// Encodes a state, and panics if it nests deeper than a reader allows. That is better than a file that never opens.
pub(crate) struct WithinDepth<S>(pub(crate) S);

impl<S: Encode> Encode for WithinDepth<S> {
    fn encode(&self, w: &mut Writer) {
        self.0.encode(w);
        assert!(
            !w.is_too_deep(),
            "this replica would not load again: its value nests deeper than `Reader::MAX_DEPTH`"
        );
    }
}
