//! Digests: one hash over the versions of all documents that both sides of a link want. Each side sends one
//! when the link comes up and periodically afterwards. A digest that differs starts a search.

use crdt_core::VersionVector;
use crdt_core::codec::{Encode, Writer};

use crate::docs::Docs;
use crate::frame::{Digest, Frame};
use crate::index::{Item, VersionHash};
use crate::link::Wire;
use crate::link::leftovers::Leftovers;
use crate::link::scope::Scope;
use crate::link::summaries::MAX_LISTED;
use crate::{Config, DocId, Document, Kind, Millis};

/// How many frames of a peer may wait for a scoped index. Dropping more is harmless, because the next round
/// finds the same differences.
const MAX_DEFERRED: usize = 16;

/// The exchange of digests on one link.
#[derive(Clone, Debug, Default)]
pub(crate) struct DigestExchange {
    send: bool,
    /// When the next round starts.
    next_at: Option<Millis>,
    /// The number of rounds in a row that needed a follow-up. Each doubles the wait for the next.
    retries: u32,
    /// The number of digests received.
    received: u64,
    /// The hashes in the last digests of both sides.
    ours: [u8; 16],
    theirs: [u8; 16],
    was_equal: bool,
    /// Whether the peer's digest before its last one differed from ours.
    has_searched_before: bool,
    /// How many rounds were left out since our last digest; `None` if the peer may be waiting for another.
    skipped: Option<u32>,
    /// The change feed cursor in our last digest.
    sent_cursor: u64,
    /// Whether our digest waits for a scoped index to be completed.
    send_deferred: bool,
    /// The peer's frames that wait for the same.
    deferred: Vec<Frame>,
}

impl DigestExchange {
    /// Sends a digest now, and sets the time of the next round.
    pub(crate) fn start_round(&mut self, next_at: Millis) {
        (self.send, self.next_at) = (true, Some(next_at));
    }

    /// Returns whether a round is due, and then sets the next for `next_at`.
    pub(crate) fn handle_timeout(
        &mut self,
        now: Millis,
        next_at: Millis,
        has_backlog: bool,
        config: &Config,
    ) -> bool {
        if self.next_at.is_none_or(|at| at > now) {
            return false;
        }
        if has_backlog {
            // A round would only find the differences that are still being exchanged.
            self.next_at = Some(now.saturating_add(config.have_interval.max(1)));
            return false;
        }
        self.next_at = Some(next_at);
        true
    }

    /// Leaves a round out if it would only repeat what both sides have said, up to `limit` times in a row. Returns whether it did.
    pub(super) fn skip_round(&mut self, hash: [u8; 16], limit: u32) -> bool {
        let is_repetition = hash == self.ours && hash == self.theirs;
        self.skipped =
            self.skipped.filter(|rounds| is_repetition && *rounds < limit).map(|rounds| rounds + 1);
        self.skipped.is_some()
    }

    pub(super) fn stage(&mut self, digest: Digest, wire: &mut Wire) {
        self.send = false;
        self.sent_cursor = digest.cursor;
        self.ours = digest.hash;
        self.skipped = Some(0);
        wire.stage(&Frame::Digest(digest));
    }

    /// Makes our digest wait for a scoped index.
    pub(super) fn defer_ours(&mut self) {
        self.send = false;
        self.send_deferred = true;
    }

    /// Sends an extra digest now.
    pub(crate) fn queue(&mut self) {
        self.send = true;
    }

    /// Starts the next round no later than `at`.
    pub(crate) fn expedite(&mut self, at: Millis) {
        self.next_at = self.next_at.map(|next| next.min(at));
        self.skipped = None;
    }

    /// Follows up with another round soon, with exponential backoff from `interval`.
    pub(crate) fn retry_soon(&mut self, now: Millis, interval: Millis) {
        self.expedite(now.saturating_add(interval.saturating_mul(1 << self.retries.min(16))));
        self.retries = self.retries.saturating_add(1);
    }

    /// Whether the current search is the first since the digests were last equal, and will be followed up.
    ///
    /// Counting the follow-ups is not enough, because two daemons need none once their backlog is through.
    pub(super) fn is_first_search(&self) -> bool {
        self.retries == 1 && !self.has_searched_before
    }

    /// Whether the peer's last digest was equal to ours when it arrived.
    pub(crate) fn are_equal(&self) -> bool {
        self.was_equal
    }

    pub(super) fn has_received_any(&self) -> bool {
        self.received > 0
    }

    pub(super) fn record_received(&mut self, hash: [u8; 16], is_equal: bool) {
        // Our last digest may have reached the peer before the change that this one shows.
        if self.has_received_any() && hash != self.theirs {
            self.skipped = None;
        }
        self.has_searched_before = self.has_received_any() && !self.was_equal;
        self.theirs = hash;
        self.was_equal = is_equal;
        self.received += 1;
        if is_equal {
            self.retries = 0;
        }
    }

    /// Whether both sides had a cursor in their first digests, so that the change feeds can be used.
    pub(super) fn both_have_cursors(&self, theirs: &Digest) -> bool {
        self.received == 1 && theirs.cursor > 0 && self.sent_cursor > 0
    }

    pub(crate) fn defer(&mut self, frame: Frame) {
        if self.deferred.len() < MAX_DEFERRED {
            self.deferred.push(frame);
        }
    }

    /// Continues after the scoped index is complete, and returns the frames that waited for it.
    pub(crate) fn resume(&mut self) -> Vec<Frame> {
        self.send |= std::mem::take(&mut self.send_deferred);
        std::mem::take(&mut self.deferred)
    }

    pub(crate) fn has_work(&self) -> bool {
        self.send
    }

    pub(crate) fn deadline(&self) -> Option<Millis> {
        self.next_at
    }

    /// Shifts the timer so that `now` is 0, and stops it if it is at `never` or later.
    #[cfg(feature = "testkit")]
    pub(crate) fn normalize(&mut self, now: Millis, never: Millis) {
        self.next_at = self.next_at.filter(|at| *at < never).map(|at| at.saturating_sub(now));
        // The checker skips no rounds.
        self.ours = [0; 16];
        self.theirs = [0; 16];
        self.was_equal = false;
        self.has_searched_before = false;
        self.skipped = None;
    }
}

/// A hash over the names and versions of all non-empty documents that both sides of a link want. It counts the peer's
/// `leftovers` as if they were here.
pub(crate) fn digest<D: Document>(
    scope: &Scope,
    leftovers: Option<&Leftovers>,
    docs: &mut Docs<D>,
    config: &Config,
) -> [u8; 16] {
    let ours = &config.interest;
    // The digest identifies which documents it covers, because an interest may change while it is in flight.
    let covered = if scope.shares_all(ours) { 0 } else { ours.meet(scope.interest()).fingerprint() };
    let leftovers = leftovers.filter(|_| !D::IS_CLIENT_ONLY).into_iter().flat_map(Leftovers::iter);
    let leftovers =
        leftovers.filter(|(doc, _, version)| !version.is_empty() && ours.includes(doc) && scope.wants(doc));
    let [first, second] = match docs.index_for(scope.compared(config)) {
        Some(index) => {
            let added = leftovers.map(|(doc, kind, version)| Item::new(doc, kind, VersionHash::of(version)));
            [index.fingerprint_with(&Vec::from_iter(added), &[]), covered]
        }
        None => {
            let shared = scope.shared_docs(docs, ours);
            let here =
                shared.iter().filter_map(|doc| docs.get(doc).map(|slot| (doc, slot.kind(), slot.version())));
            let mut all = Vec::from_iter(here);
            if !D::IS_CLIENT_ONLY {
                for leftover in leftovers {
                    all.push(leftover);
                }
                all.sort_by_key(|(doc, ..)| *doc);
            }
            hash_each(&all, covered)
        }
    };
    (u128::from(first) << 64 | u128::from(second)).to_be_bytes()
}

/// Hashes the shared documents one by one, for links that share too few to keep an index.
fn hash_each(shared: &[(&DocId, Kind, &VersionVector)], covered: u64) -> [u64; 2] {
    let mut hashes = [0xcbf2_9ce4_8422_2325u64, 0x6c62_272e_07bb_0142 ^ covered];
    for (doc, kind, version) in shared.iter().filter(|(.., version)| !version.is_empty()) {
        let mut w = Writer::new();
        w.str(doc.as_str());
        w.u8(kind.0);
        if version.len() > MAX_LISTED {
            w.raw(&version.fingerprint().to_be_bytes());
        } else {
            version.encode(&mut w);
            for (replica, _) in version.iter() {
                w.raw(replica.as_bytes());
            }
        }
        for byte in w.into_body() {
            hashes[0] = (hashes[0] ^ u64::from(byte)).wrapping_mul(0x0000_0100_0000_01b3);
            hashes[1] = (hashes[1].rotate_left(5) ^ u64::from(byte)).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        }
    }
    hashes
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Regression test: after exactly one round with a backlog, every later search counted as the first. A daemon then never
    /// announced again the documents whose announcements a new site had ignored, and that site's first sync did not end.
    #[test]
    fn a_search_without_a_follow_up_ends_the_first_one() {
        let mut digests = DigestExchange::default();
        digests.record_received([1; 16], false);
        digests.retry_soon(0, 500);
        assert!(digests.is_first_search());

        digests.record_received([2; 16], false);
        assert!(!digests.is_first_search());

        digests.record_received([3; 16], true);
        digests.record_received([4; 16], false);
        digests.retry_soon(1_000, 500);
        assert!(digests.is_first_search());
    }
}
