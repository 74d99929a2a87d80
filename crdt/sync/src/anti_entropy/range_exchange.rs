//! Runs [range-based reconciliation](super::reconcile) over a link, in Reconcile frames.

use std::collections::{BTreeMap, BTreeSet};

use crdt_core::util::sort::LeanCollect;

use crate::anti_entropy::reconcile::{Message, Prefix};
use crate::frame::Frame;
use crate::link::Fault;
use crate::node::Node;
use crate::{Document, LinkId, Millis};

/// The maximum number of ranges in each queue of a link. The next round finds the others.
pub(super) const MAX_RANGES: usize = 65_536;

/// The Reconcile frames to send on one link.
#[derive(Clone, Debug, Default)]
pub(crate) struct RangeExchange {
    /// Ranges that differ, and that we must describe in more detail.
    to_describe: BTreeSet<Prefix>,
    /// The hashes of the peer's documents that we lack, by range. The peer must announce them.
    lacking: BTreeMap<Prefix, Vec<u64>>,
}

impl RangeExchange {
    pub(super) fn describe(&mut self, ranges: impl IntoIterator<Item = Prefix>) {
        self.to_describe.extend(ranges);
    }

    fn ask_for(&mut self, range: Prefix, hashes: Vec<u64>) {
        if !hashes.is_empty() && self.lacking.len() < MAX_RANGES {
            self.lacking.insert(range, hashes);
        }
    }

    fn is_full(&self) -> bool {
        self.to_describe.len() >= MAX_RANGES
    }

    pub(crate) fn has_work(&self) -> bool {
        !self.to_describe.is_empty() || !self.lacking.is_empty()
    }
}

impl<D: Document> Node<D> {
    pub(crate) fn stage_reconcile(&mut self, _: Millis, id: LinkId) -> Result<(), Fault> {
        let Some(link) = self.links.get_mut(&id) else { return Ok(()) };
        let message = match link.ranges.to_describe.pop_first() {
            Some(range) => self.index_for(id).map(|index| index.describe(range)),
            None => link.ranges.lacking.pop_first().map(|(prefix, hashes)| Message::Lacks { prefix, hashes }),
        };
        if let (Some(message), Some(link)) = (message, self.links.get_mut(&id)) {
            link.wire.stage(&Frame::Reconcile(message));
        }
        Ok(())
    }

    /// Compares the peer's description of a range with ours, and narrows down or announces what differs.
    pub(super) fn handle_reconcile(&mut self, now: Millis, id: LinkId, message: &Message) {
        if self.links.get(&id).is_none_or(|link| link.ranges.is_full()) {
            return;
        }
        let Some(index) = self.index_for(id) else { return };
        let (mut differing, mut lacking, mut missing_range, mut items) = (Vec::new(), None, None, Vec::new());
        match message {
            Message::Parts { prefix, parts } => differing = index.differing(*prefix, parts),
            Message::Items { prefix, hashes } if hashes.is_empty() => missing_range = Some(*prefix),
            Message::Items { prefix, .. } if index.is_large(*prefix) => differing.push(*prefix),
            Message::Items { prefix, hashes } => {
                let (ours, theirs) = index.compare(*prefix, hashes);
                (items, lacking) = (ours, Some((*prefix, theirs)));
            }
            // Only small ranges are listed by hashes. If this one has grown since, the next round handles it.
            Message::Lacks { prefix, hashes } if hashes.is_empty() || index.is_large(*prefix) => {}
            Message::Lacks { prefix, hashes } => {
                let asked: BTreeSet<u64> = hashes.iter().copied().lean_collect();
                items = index.items(*prefix);
                items.retain(|item| asked.contains(&item.hash()));
            }
        }
        let Some(link) = self.links.get_mut(&id) else { return };
        link.ranges.describe(differing);
        if let Some((range, hashes)) = lacking {
            link.ranges.ask_for(range, hashes);
        }
        if let Some(range) = missing_range {
            link.differences.push_range(range);
        }
        if link.has_room_for_differences() {
            self.announce_items(now, id, &items);
        } else {
            link.differences.push_items(items);
        }
    }
}
