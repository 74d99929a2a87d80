//! [`Lineage`]: detects that an edit has replaced a document by a different one.

use std::sync::Arc;

/// A mark that a document gets before a checked edit. Clones keep it; new, loaded and forked documents have none.
#[derive(Clone, Debug, Default)]
pub enum Lineage {
    /// No checked edit has seen the document.
    #[default]
    Unmarked,
    /// The mark, which is compared by address.
    Marked(Arc<()>),
    /// The inner document was replaced, and no longer matches the version.
    Broken,
}

impl Lineage {
    /// Replaces the mark by a unique one, and returns a copy.
    pub fn renew(&mut self) -> Lineage {
        *self = Lineage::Marked(Arc::new(()));
        self.clone()
    }
}
