//! [`Legacy`]: links to peers whose Hello lacks the bit for long names and large presence.
//!
//! Such a peer closes the link when it reads a name over 128 bytes or presence over 4 KiB, so it is sent neither. Everything else
//! syncs as usual. Documents with long names are found when the two sides compare their documents, and are then left out of the
//! digest, so that the sides can agree.
//!
//! A Hello is sent before the peer's version is known. So the long names in its interest travel in a frame of their own, just
//! before it and in the same message; older peers skip that frame.

use std::collections::BTreeSet;

use crate::sync::anti_entropy::reconcile::Item;
use crate::sync::link::{Fault, Link};
use crate::sync::node::Node;
use crate::sync::{DocId, Document, Interest, LinkId, MAX_INTERESTS, Output, SMALL_PRESENCE_BYTES};

/// The longest name or prefix that peers of every version accept, in bytes.
const SHORT_NAME: usize = 128;
/// How many hidden documents are remembered for a link. With more, the digests of the two sides never agree.
const MAX_HIDDEN: usize = 65_536;
/// How many of them are reported.
const MAX_REPORTED: usize = 8;

/// The state of a link to a peer with the lower limits.
#[derive(Clone, Debug, Default)]
pub(crate) struct Legacy {
    /// Documents that the peer wants, but whose names are too long for it.
    hidden: BTreeSet<DocId>,
}

/// Splits an interest into the part that peers of every version accept, and the rest.
pub(crate) fn split(interest: Interest) -> (Interest, Interest) {
    let (prefixes, long_prefixes) =
        interest.prefixes.into_iter().partition(|prefix| prefix.len() <= SHORT_NAME);
    let (names, long_names) = interest.names.into_iter().partition(|name| name.as_str().len() <= SHORT_NAME);
    (Interest { prefixes, names }, Interest { prefixes: long_prefixes, names: long_names })
}

impl Link {
    /// Whether the peer can read the name of a document.
    pub(crate) fn accepts_name(&self, doc: &DocId) -> bool {
        self.legacy.is_none() || doc.as_str().len() <= SHORT_NAME
    }

    /// The part of an interest that the peer can read.
    pub(crate) fn accepted_names(&self, interest: Interest) -> Interest {
        if self.legacy.is_some() { split(interest).0 } else { interest }
    }

    /// Whether the peer can read this presence.
    pub(crate) fn accepts_presence(&self, doc: &DocId, value: Option<&[u8]>) -> bool {
        let is_small = value.is_none_or(|value| value.len() <= SMALL_PRESENCE_BYTES);
        self.accepts_name(doc) && (is_small || self.legacy.is_none())
    }

    /// The interest in the peer's Hello, together with the part that it sent ahead.
    pub(crate) fn whole_interest(&mut self, in_hello: Interest) -> Result<Interest, Fault> {
        let Some(long) = self.long_interest.take() else { return Ok(in_hello) };
        let whole = in_hello.join(&long);
        if whole.prefixes.len() + whole.names.len() > MAX_INTERESTS {
            return Err("has too many names and prefixes in its interest".into());
        }
        Ok(whole)
    }
}

impl<D: Document> Node<D> {
    /// Whether a document must not be mentioned on a link because of its name. If so, later digests leave it out.
    pub(crate) fn hides(&mut self, id: LinkId, doc: &DocId) -> bool {
        let Some(link) = self.links.get_mut(&id).filter(|link| !link.accepts_name(doc)) else { return false };
        if let Some(Legacy { hidden }) = &mut link.legacy
            && link.peer_interest.includes(doc)
            && hidden.len() < MAX_HIDDEN
            && hidden.insert(doc.clone())
            && hidden.len() <= MAX_REPORTED
        {
            let reason = format!(
                "not sent: the peer is of an older version, with names of at most {SHORT_NAME} bytes"
            );
            self.outputs.push_back(Output::Refused { link: id, doc: doc.clone(), reason });
        }
        true
    }

    /// The hidden documents among those that are compared on a link.
    pub(crate) fn hidden_items(&self, link: &Link) -> Vec<Item> {
        let hidden = link.legacy.iter().flat_map(|legacy| &legacy.hidden);
        let compared =
            hidden.filter(|doc| self.config.interest.includes(doc) && link.peer_interest.includes(doc));
        compared.filter_map(|doc| self.item(doc)).collect()
    }
}
