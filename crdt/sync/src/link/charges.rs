//! The limits on the memory that the versions of peers may take.

use crate::link::{Fault, Links};
use crate::{Config, LinkId, MAX_FRAME_ENTRIES, Role};

/// The maximum number of version entries charged to one peer, in all documents and lanes together. An entry
/// takes up to 72 bytes.
pub(crate) const MAX_CHARGED: usize = 1 << 21;
/// The allowance in each lane is at least this, which fits eight versions that each fill a frame.
pub(crate) const MIN_CHARGED_PER_LANE: usize = 8 * MAX_FRAME_ENTRIES;
/// The maximum for all peers together. Beyond it, the link with the most is closed.
const MAX_TOTAL_CHARGED: usize = 1 << 22;
/// The total is checked after this many new entries from one peer, because the check scans all links.
const CHECK_TOTAL_EVERY: usize = 1 << 10;

/// How many version entries one peer may be charged. A client allows more, because it tracks everything
/// that it wants until it has it.
pub(crate) fn max_charged_entries(config: &Config) -> usize {
    match config.role {
        Role::Client => MAX_TOTAL_CHARGED,
        Role::Daemon => (MAX_CHARGED / config.lane_count()).max(MIN_CHARGED_PER_LANE),
    }
}

impl Links {
    /// Checks the limits after a message from a peer whose total charge had been `before`. Returns the link to
    /// close, and why.
    pub(crate) fn check_charges(
        &self,
        id: LinkId,
        before: usize,
        config: &Config,
    ) -> Option<(LinkId, Fault)> {
        let link = self.get(&id)?;
        if link.docs.charged_entries() > max_charged_entries(config) {
            return Some((id, "the peer reported too many documents and writers for one connection".into()));
        }
        let charges = || self.iter().map(|(id, link)| (link.docs.total_charge(), id));
        if link.docs.total_charge() / CHECK_TOTAL_EVERY <= before / CHECK_TOTAL_EVERY
            || charges().map(|(entries, _)| entries).sum::<usize>() <= MAX_TOTAL_CHARGED
        {
            return None;
        }
        let (_, largest) = charges().max()?;
        Some((largest, "peers' versions take too much memory, and this peer's take the most".into()))
    }
}
