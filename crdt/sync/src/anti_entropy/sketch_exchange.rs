//! Exchanges a [sketch](super::sketch) over a link. The initiator sends as many cells as the estimated number
//! of differences needs, and the other side requests more until it can decode them.

use crate::anti_entropy::reconcile::Prefix;
use crate::anti_entropy::sketch::{CELLS, Cell, FEWEST, Sketch, decode, more_cells};
use crate::frame::Frame;
use crate::link::Fault;
use crate::node::Node;
use crate::{Document, LinkId, Millis};

/// The state of the exchange on one link.
#[derive(Clone, Debug, Default)]
pub(crate) struct SketchExchange {
    /// Whether we sent a sketch in the last round, and the digests have not been equal since.
    tried: bool,
    /// The peer's cells so far.
    received: Vec<Cell>,
    /// The cells to send: the first, and how many.
    send: Option<(usize, usize)>,
    /// The cells to request, in the same form.
    request: Option<(usize, usize)>,
}

/// The result of receiving cells.
enum Decoded {
    /// More cells are needed, or these belonged to an earlier round.
    NotYet,
    /// The differing documents are in these ranges.
    Ranges(Vec<Prefix>),
    /// Even the whole sketch was not enough.
    Failed,
}

impl SketchExchange {
    /// Begins a round, and sends this many cells if given. Returns whether any are sent: a sketch is not
    /// tried twice in a row, because it would miss the same differences again.
    pub(super) fn start(&mut self, cells: Option<usize>) -> bool {
        self.received.clear();
        let cells = cells.filter(|_| !self.tried);
        self.tried = cells.is_some();
        if let Some(cells) = cells {
            self.send = Some((0, cells));
        }
        self.tried
    }

    /// Records that the digests are equal.
    pub(super) fn mark_resolved(&mut self) {
        self.tried = false;
    }

    fn receive(&mut self, ours: &Sketch, from: u64, cells: &[Cell]) -> Result<Decoded, Fault> {
        if from == 0 {
            self.received.clear();
        } else if from != self.received.len() as u64 {
            return Ok(Decoded::NotYet);
        }
        // Each batch costs an attempt to decode, so batches must not be smaller than requested.
        let total = self.received.len() + cells.len();
        if total > CELLS || total < CELLS && cells.len() < (self.received.len() / 4).max(FEWEST) {
            return Err("the peer sent sketch cells that were not requested".into());
        }
        self.received.extend_from_slice(cells);
        let ranges = decode(ours.fleet(), ours.cells().get(..total).unwrap_or_default(), &self.received);
        if ranges.is_none() && total < CELLS {
            self.request = Some((total, more_cells(total)));
            return Ok(Decoded::NotYet);
        }
        self.received.clear();
        Ok(ranges.map_or(Decoded::Failed, Decoded::Ranges))
    }

    fn handle_request(&mut self, from: u64, count: u64) {
        let from = usize::try_from(from).unwrap_or(CELLS).min(CELLS);
        let count = usize::try_from(count).unwrap_or(CELLS).min(CELLS - from);
        if count > 0 {
            self.send = Some((from, count));
        }
    }

    pub(crate) fn has_work(&self) -> bool {
        self.send.is_some() || self.request.is_some()
    }

    fn next_frame(&mut self, ours: Option<&Sketch>) -> Option<Frame> {
        if let Some((from, count)) = self.send.take() {
            let cells = ours.and_then(|sketch| sketch.cells().get(from..from + count));
            return Some(Frame::Cells { from: from as u64, cells: cells.unwrap_or_default().to_vec() });
        }
        let (from, count) = self.request.take()?;
        Some(Frame::RequestCells { from: from as u64, count: count as u64 })
    }
}

impl<D: Document> Node<D> {
    pub(crate) fn stage_sketch(&mut self, _: Millis, id: LinkId) -> Result<(), Fault> {
        if let Some(link) = self.links.get_mut(&id)
            && let Some(frame) = link.sketch.next_frame(self.anti_entropy.sketch.as_ref())
        {
            link.wire.stage(&frame);
        }
        Ok(())
    }

    pub(crate) fn handle_cells(&mut self, id: LinkId, from: u64, cells: &[Cell]) -> Result<(), Fault> {
        // A sketch covers all documents, so both sides must want all.
        let link = self.links.get_mut(&id).filter(|link| link.scope.shares_all(&self.config.interest));
        let (Some(sketch), Some(link)) = (&self.anti_entropy.sketch, link) else { return Ok(()) };
        match link.sketch.receive(sketch, from, cells)? {
            Decoded::NotYet => {}
            Decoded::Ranges(ranges) => self.announce_or_describe(id, &ranges),
            Decoded::Failed => link.ranges.describe(self.docs.index().opening()),
        }
        Ok(())
    }

    pub(crate) fn handle_request_cells(&mut self, id: LinkId, from: u64, count: u64) {
        if let Some(link) = self.links.get_mut(&id)
            && link.scope.shares_all(&self.config.interest)
            && self.anti_entropy.has_sketch()
        {
            link.sketch.handle_request(from, count);
        }
    }

    /// Announces the one document in each range. A range with none or several is left to range
    /// reconciliation.
    fn announce_or_describe(&mut self, id: LinkId, ranges: &[Prefix]) {
        for range in ranges {
            if let [item] = self.docs.index().items(*range)[..] {
                if let Some(doc) = self.docs.doc_of(&item) {
                    self.announce_difference(id, &doc);
                }
            } else if let Some(link) = self.links.get_mut(&id) {
                link.ranges.describe([*range]);
            }
        }
    }
}
