//! [`Stall`]: notices within seconds that the one link of a slow member has fallen silent.
//!
//! The link itself may take 45 seconds to end. A member with several links loses nothing meanwhile, but this one must find
//! another way for its edits before that.

use std::time::Duration;

use crdt::sync::LinkId;
use tokio::time::Instant;

use crate::neighbours::Neighbour;

/// The member cannot know whether edits are waiting for it, so it pings a link that has been quiet for this long.
const PING_AFTER: Duration = Duration::from_secs(12);
/// How long an answer may take, beside the delays of the line. A probe and its answer wait for over a second.
const PATIENCE: Duration = Duration::from_millis(2_500);

/// A link, how many bytes it had received, and when that was first seen.
#[derive(Clone, Copy, Debug)]
struct Heard {
    link: LinkId,
    bytes: u64,
    at: Instant,
}

#[derive(Debug, Default)]
pub(super) struct Stall {
    heard: Option<Heard>,
    /// Since when that link has owed an answer without being heard.
    owed_since: Option<Instant>,
    has_stalled: bool,
}

impl Stall {
    /// Returns whether the link that was the member's only one is silent. Call it several times a second.
    pub(super) fn look(&mut self, links: &[Neighbour]) -> bool {
        let is_unchanged = |link: &&Neighbour| {
            self.heard.is_some_and(|heard| heard.link == link.link() && heard.bytes == link.wire().bytes_in())
        };
        let Some((link, heard)) = links.iter().find(is_unchanged).zip(self.heard) else {
            *self = Stall::default();
            if let [link] = links {
                self.heard =
                    Some(Heard { link: link.link(), bytes: link.wire().bytes_in(), at: Instant::now() });
            }
            return false;
        };

        let wire = link.wire();
        if !wire.meter().awaits_answer() {
            if heard.at.elapsed() >= PING_AFTER {
                wire.ping_with_number();
            }
            return false;
        }
        // A full line is silent for as long as its queue takes, and for longer when it loses a packet.
        let patience = PATIENCE + 3 * wire.throttle().expected_delay();
        let owed_since = *self.owed_since.get_or_insert_with(Instant::now);
        self.has_stalled |= owed_since.elapsed() > patience;
        self.has_stalled
    }
}
