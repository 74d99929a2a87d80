//! [`Landmarks`]: some past versions of an event graph, with their heads.
//!
//! An event that has seen the heads of a landmark has seen its whole version, so a search for the event's
//! ancestors can stop there. Recent landmarks are close together and older ones ever further apart. A search
//! therefore takes time for what happened since the event, and not for the history before it.

use crdt_core::{Dot, VersionVector};

const IS_TEST: bool = cfg!(all(debug_assertions, feature = "small-blocks"));
/// One of this many offers is taken, and none while the graph has fewer entries.
const SPACING: u64 = if IS_TEST { 2 } else { 32 };
/// A version with more heads makes a poor landmark.
const MAX_HEADS: usize = 16;

/// The landmarks of a graph. Most graphs are too small to have any.
#[derive(Clone, Debug, Default)]
pub(super) struct Landmarks {
    offers: u64,
    /// Oldest first.
    all: Vec<Landmark>,
}

#[derive(Clone, Debug)]
struct Landmark {
    /// Each level occurs a quarter as often as the one below it, and the two newest of each are kept.
    level: u32,
    heads: Vec<Dot>,
    version: VersionVector,
}

impl Landmarks {
    pub(super) const fn new() -> Self {
        Landmarks { offers: 0, all: Vec::new() }
    }

    /// Offers the current version of a graph in which `entries` events have parents.
    pub(super) fn offer(&mut self, entries: usize, heads: &[Dot], version: &VersionVector) {
        if (entries as u64) < SPACING || !(1..=MAX_HEADS).contains(&heads.len()) {
            return;
        }
        if self.offers.is_multiple_of(SPACING) {
            let level = (self.offers / SPACING).trailing_zeros() / 2;
            let mut same_level = (0..self.all.len()).filter(|at| self.all[*at].level == level);
            if let (Some(oldest), Some(_)) = (same_level.next(), same_level.next()) {
                self.all.remove(oldest);
            }
            self.all.push(Landmark { level, heads: heads.to_vec(), version: version.clone() });
        }
        self.offers += 1;
    }

    /// The newest version with more than `events` events whose heads are all seen.
    pub(super) fn newest_within(&self, events: u64, is_seen: impl Fn(Dot) -> bool) -> Option<&VersionVector> {
        let seen = self.all.iter().rfind(|landmark| landmark.heads.iter().all(|head| is_seen(*head)))?;
        (seen.version.total() > events).then_some(&seen.version)
    }
}
