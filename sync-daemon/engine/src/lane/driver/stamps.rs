//! [`Stamper`]: notes on each record for the store when it was made, and by whom.

use std::sync::Arc;

use crdt::Delta;
use crdt::internal::sorted::SortedMap;
use crdt::sync::{Authors, Basis, DocId, Kind};
use sync_daemon_store::feed::Stamp;
use sync_daemon_store::platform;
use sync_daemon_store::storage::Record;

/// A delta names its own writers. A tombstone does not, so this remembers them until it goes to the store.
#[derive(Default)]
pub(super) struct Stamper {
    deleters: SortedMap<DocId, Arc<str>>,
}

impl Stamper {
    pub(super) fn record_deleter(&mut self, doc: DocId, subject: Arc<str>) {
        self.deleters.entry(doc).or_insert(subject);
    }

    /// Must be called if a deletion does not take place.
    pub(super) fn forget_deleter(&mut self, doc: &DocId) {
        self.deleters.remove(doc);
    }

    /// `authors` know whom the ids of the document belong to, unless it has left memory.
    pub(super) fn stamp(&mut self, record: &mut Record, authors: Option<&Authors>) {
        let now = platform::wall_clock_ms();
        record.stamp = Some(Arc::new(match record.kind {
            Kind::DELETED => Stamp::new(now, [self.deleters.remove(&record.doc)]),
            _ => Stamp::new(now, writers(&record.delta, authors)),
        }));
    }
}

/// The subjects that the events of a delta came from, and `None` if someone else may have written some of them.
fn writers(delta: &Delta, authors: Option<&Authors>) -> impl Iterator<Item = Option<Arc<str>>> {
    let attributed = Authors::listed_in(delta).unwrap_or_default();
    let has_unattributed = attributed.iter().map(|(events, _)| events.len()).sum::<u64>() < delta.events();
    // The owner of an id is not named for events that someone else has delivered, because they may be forged.
    let has_relayed = attributed.iter().any(|(events, by)| {
        by.basis == Basis::Sender
            && authors.is_none_or(|all| all.owners(events.replica).any(|owner| *owner != by.subject))
    });
    let named = attributed.into_iter().map(|(_, by)| Some(by.subject));
    named.chain((has_unattributed || has_relayed).then_some(None))
}
