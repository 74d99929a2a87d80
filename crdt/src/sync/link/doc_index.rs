//! [`Awaited`]: on which links something about a document is awaited, to avoid looking at all links.

use std::collections::BTreeSet;

use crate::sync::{DocId, LinkId};

/// For each document, the links on which something about it is awaited. Usually most documents have none.
#[derive(Clone, Debug, Default)]
pub(crate) struct Awaited(BTreeSet<(DocId, LinkId)>);

impl Awaited {
    pub(crate) fn insert(&mut self, doc: &DocId, link: LinkId) {
        self.0.insert((doc.clone(), link));
    }

    pub(crate) fn remove(&mut self, doc: &DocId, link: LinkId) {
        self.0.remove(&(doc.clone(), link));
    }

    pub(crate) fn contains(&self, doc: &DocId, link: LinkId) -> bool {
        self.0.contains(&(doc.clone(), link))
    }

    /// The links of a document.
    pub(crate) fn of(&self, doc: &DocId) -> Vec<LinkId> {
        let all = (doc.clone(), LinkId(0))..=(doc.clone(), LinkId(u64::MAX));
        self.0.range(all).map(|(_, link)| *link).collect()
    }

    /// The link on which these documents were mentioned is gone. Costs these documents, not everything awaited.
    pub(crate) fn forget<'a>(&mut self, link: LinkId, docs: impl IntoIterator<Item = &'a DocId>) {
        docs.into_iter().for_each(|doc| self.remove(doc, link));
    }
}
