//! [`Summary`]: a stand-in of bounded size for a version with any number of writers.

use std::fmt;

use crdt::VersionVector;

/// A prime, so that every bit of a replica id affects its group. Daemons must agree on it.
const GROUPS: usize = 31;
const PREFIX: &str = "sum";

/// The writers of a version are divided into groups by their ids, and this is the number of events in each.
///
/// It depends only on the version, so all daemons compute the same one, and every new event changes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Summary(Box<[u64; GROUPS]>);

impl Summary {
    pub(super) fn of(version: &VersionVector) -> Self {
        let mut sums = [0_u64; GROUPS];
        for (replica, seq) in version.iter() {
            let group =
                replica.as_bytes().iter().fold(0, |rest, &byte| (rest * 256 + usize::from(byte)) % GROUPS);
            sums[group] = sums[group].saturating_add(seq);
        }
        Summary(Box::new(sums))
    }

    /// Whether `version` has at least as many events in every group. That is true of each version that covers the
    /// summarized one, and false of each earlier one. A concurrent version passes only if its own events make up
    /// for the missing ones, group by group.
    pub(super) fn is_reached_by(&self, version: &VersionVector) -> bool {
        Summary::of(version).0.iter().zip(self.0.iter()).all(|(here, wanted)| here >= wanted)
    }

    pub(super) fn parse(text: &str) -> Option<Self> {
        let sums = text.strip_prefix(PREFIX)?.strip_prefix('.')?.split('.').map(|sum| sum.parse().ok());
        sums.collect::<Option<Vec<u64>>>()?.try_into().ok().map(Summary)
    }
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(PREFIX)?;
        self.0.iter().try_for_each(|sum| write!(f, ".{sum}"))
    }
}
