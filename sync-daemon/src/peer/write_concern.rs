//! How safe an edit must be, how safe it is, and tokens for reads that must see it.

use std::fmt;
use std::str::FromStr;

use crdt::{ReplicaId, VersionVector};
use thiserror::Error;

/// Where an edit must be before it counts as written. Each write chooses between asynchronous, semi-synchronous and synchronous
/// replication; the system has no mode for it.
///
/// Only disks count, and only after an fsync: this peer's own, if it has a store, and those of daemons. A daemon that restarts
/// still counts once, as its store has an id. Copies of a store share that id and count as one disk, even on different machines,
/// which errs on the safe side.
///
/// [`N`](Self::N) counts daemons anywhere in the network. The others count the daemons that this peer is linked to, unless it knows how
/// many the whole network has: [`PeerConfig::cluster_size`](crate::PeerConfig::cluster_size).
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum WriteConcern {
    /// In this peer's memory.
    Memory,
    /// On one disk: this peer's own or, for a peer without a store, that of a daemon it is linked to.
    #[default]
    Local,
    /// On this many disks, of daemons anywhere in the network. Daemons up to this many links away are asked at once, and more distant
    /// ones from half a second later on, so disks behind daemons without a store take longer to find.
    N(usize),
    /// On more than half of the disks: those of all daemons, if their number is known, else this peer's own and those of the
    /// daemons it is linked to.
    Majority,
    /// On all of these disks.
    All,
}

/// The result of waiting for a [`WriteConcern`].
///
/// An edit never fails: this peer has it, and continues to send it to others after the wait is over.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Outcome {
    /// The edit is as safe as requested.
    Acked {
        /// The peers that have it on disk.
        by: Vec<ReplicaId>,
    },
    /// The edit was not that safe in time. It continues to replicate.
    Pending {
        /// The peers that have it on disk so far.
        by: Vec<ReplicaId>,
    },
}

impl Outcome {
    /// Whether the edit is as safe as requested.
    ///
    /// ```
    /// use sync_daemon::Outcome;
    /// assert!(!Outcome::Pending { by: vec![] }.is_acked());
    /// ```
    pub fn is_acked(&self) -> bool {
        matches!(self, Outcome::Acked { .. })
    }
}

/// On which disks events are, and on how many they could be.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Safety {
    /// Whether the events are in memory.
    pub(crate) here: bool,
    /// Whether they are on this peer's own disk, if it has one.
    pub(crate) own: Option<bool>,
    /// Which peers have them on disk, of this one and those that it is linked to.
    pub(crate) by: Vec<ReplicaId>,
    /// How many disks those peers have in total.
    pub(crate) disks: usize,
    /// Which more distant peers have them on disk.
    pub(crate) beyond: Vec<ReplicaId>,
}

impl WriteConcern {
    /// The same concern for a network with this many daemons, which turns [`Majority`](Self::Majority) and [`All`](Self::All) into
    /// a number of disks.
    ///
    /// ```
    /// use sync_daemon::WriteConcern::{All, Local, Majority, N};
    /// assert_eq!([Majority, All, Local].map(|concern| concern.in_cluster(5)), [N(3), N(5), Local]);
    /// ```
    pub fn in_cluster(self, daemons: usize) -> Self {
        match self {
            WriteConcern::Majority => WriteConcern::N(daemons / 2 + 1),
            WriteConcern::All => WriteConcern::N(daemons.max(1)),
            WriteConcern::Memory | WriteConcern::Local | WriteConcern::N(_) => self,
        }
    }

    pub(crate) fn is_met(self, safety: &Safety) -> bool {
        let safe = safety.by.len();
        safety.here
            && match self {
                WriteConcern::Memory => true,
                WriteConcern::Local => safety.own.unwrap_or(safe >= 1),
                WriteConcern::N(n) => safe + safety.beyond.len() >= n,
                WriteConcern::Majority => safe > safety.disks / 2,
                WriteConcern::All => safe >= safety.disks.max(1),
            }
    }
}

impl Safety {
    /// All peers that have them on disk, in order.
    pub(crate) fn everybody(self) -> Vec<ReplicaId> {
        let mut by = [self.by, self.beyond].concat();
        by.sort_unstable();
        by
    }
}

/// A version as text. Pass it from a peer that wrote to one that reads, and the read can wait until it sees that write.
///
/// ```
/// use crdt::{ReplicaId, VersionVector};
/// use sync_daemon::Token;
/// let version: VersionVector = [(ReplicaId::from_u128(7), 3)].into_iter().collect();
/// let token = Token::from(version);
/// assert_eq!(token.to_string(), "00000000-0000-0000-0000-000000000007:3");
/// assert_eq!(token.to_string().parse(), Ok(token));
/// assert!("7:3".parse::<Token>().is_err());
/// ```
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Token(VersionVector);

/// The text is not a token.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Error)]
#[error("not a write token: expected replica:events,replica:events")]
#[non_exhaustive]
pub struct BadToken;

impl Token {
    /// The version to wait for.
    pub fn version(&self) -> &VersionVector {
        &self.0
    }
}

impl From<VersionVector> for Token {
    fn from(version: VersionVector) -> Self {
        Token(version)
    }
}

impl From<&VersionVector> for Token {
    fn from(version: &VersionVector) -> Self {
        Token(version.clone())
    }
}

impl fmt::Display for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (n, (replica, seq)) in self.0.iter().enumerate() {
            let comma = if n == 0 { "" } else { "," };
            write!(f, "{comma}{replica}:{seq}")?;
        }
        Ok(())
    }
}

impl FromStr for Token {
    type Err = BadToken;

    fn from_str(s: &str) -> Result<Self, BadToken> {
        let entry = |part: &str| {
            let (replica, seq) = part.split_once(':')?;
            let seq: u64 = seq.parse().ok().filter(|seq| (1..=crdt::Dot::MAX_SEQ).contains(seq))?;
            Some((replica.parse::<ReplicaId>().ok()?, seq))
        };
        let parts = s.split(',').filter(|_| !s.is_empty());
        let entries = parts.map(entry).collect::<Option<Vec<_>>>().ok_or(BadToken)?;
        Ok(Token(entries.into_iter().collect()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn safety(disks: usize, safe: u128) -> Safety {
        let by = (0..safe).map(ReplicaId::from_u128).collect();
        Safety { here: true, own: None, by, disks, beyond: vec![] }
    }

    #[test]
    fn distant_disks_count_only_towards_a_number() {
        let safety = Safety { beyond: vec![ReplicaId::from_u128(9)], ..safety(3, 1) };
        let met = [WriteConcern::N(2), WriteConcern::Majority, WriteConcern::All].map(|c| c.is_met(&safety));
        assert_eq!(met, [true, false, false]);
        assert_eq!(safety.everybody(), [0, 9].map(ReplicaId::from_u128));
    }

    #[test]
    fn each_concern_needs_this_many_disks() {
        use WriteConcern::{All, Local, Majority, Memory, N};
        for (concern, disks, enough) in [
            (Memory, 3, 0),
            (Local, 3, 1),
            (N(2), 3, 2),
            (Majority, 3, 2),
            (Majority, 4, 3),
            (Majority, 1, 1),
            (All, 3, 3),
            (All, 0, 1),
        ] {
            for safe in 0..=4 {
                let met = concern.is_met(&safety(disks, safe));
                assert_eq!(met, safe >= enough, "{concern:?} of {disks}, on {safe}");
            }
            assert!(!concern.is_met(&Safety { here: false, ..safety(disks, 4) }));
        }
        // The disk of another peer does not count as this peer's own.
        for own in [false, true] {
            assert_eq!(WriteConcern::Local.is_met(&Safety { own: Some(own), ..safety(2, 1) }), own);
        }
    }

    #[test]
    fn text_that_is_not_a_token_is_refused() {
        let id = ReplicaId::from_u128(7);
        assert_eq!("".parse(), Ok(Token::default()));
        for text in ["x", ",", &format!("{id}"), &format!("{id}:0"), &format!("{id}:-1"), &format!("{id}:1,")]
        {
            assert_eq!(text.parse::<Token>(), Err(BadToken), "{text}");
        }
        assert_eq!(format!("{id}:{}", u64::MAX).parse::<Token>(), Err(BadToken));
    }
}
