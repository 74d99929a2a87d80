//! [`VersionToken`]: a version as text, with which a client reads its own writes from any daemon.

mod summary;

use std::fmt;
use std::str::FromStr;

use crdt::{ReplicaId, VersionVector};
use thiserror::Error;

use summary::Summary;

/// The most entries that a [short](VersionToken::short) token lists. Each takes up to 57 bytes.
pub const MAX_LISTED: usize = 16;

/// A version token: the version of a document as text, for read-your-writes consistency.
///
/// A writer gets one from `Written::token` and passes it to a reader, which can then
/// wait until its own copy includes that write. It is not an `AccessToken`.
///
/// ```
/// use crdt::{ReplicaId, VersionVector};
/// # use sync_daemon_store::version_token::VersionToken;
/// let version: VersionVector = [(ReplicaId::from_u128(7), 3)].into_iter().collect();
/// let token = VersionToken::from(version);
/// assert_eq!(token.to_string(), "00000000-0000-0000-0000-000000000007:3");
/// assert_eq!(token.to_string().parse(), Ok(token));
/// assert!("7:3".parse::<VersionToken>().is_err());
/// ```
#[derive(Clone, Debug, Default)]
pub struct VersionToken {
    version: VersionVector,
    /// If there is one, it is the token's text.
    summary: Option<Summary>,
}

/// The text is not a valid [`VersionToken`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, Error)]
#[error("not a write token: expected replica:events,replica:events")]
#[non_exhaustive]
pub struct BadVersionToken;

impl VersionToken {
    /// A token whose text is under 1 KiB. If the heads of the version do not fit, the text is a summary of it.
    /// That takes a document's whole version, since earlier events would satisfy the summary of a part.
    #[doc(hidden)]
    pub fn short(version: VersionVector) -> Self {
        let summary = (version.heads().len() > MAX_LISTED).then(|| Summary::of(&version));
        VersionToken { version, summary }
    }

    /// Whether a copy of the document with this version is recent enough for the token.
    #[doc(hidden)]
    pub fn is_reached_by(&self, version: &VersionVector) -> bool {
        version.covers(&self.version) && self.summary.as_ref().is_none_or(|sums| sums.is_reached_by(version))
    }

    #[doc(hidden)]
    pub fn is_summary(&self) -> bool {
        self.summary.is_some()
    }

    /// The version to wait for. The text of a token has only the [heads](VersionVector::heads) of a long
    /// version, and so does a token that was parsed from it.
    ///
    /// For a document with many writers, the HTTP API and webhooks send a summary, which starts with `sum.`. A token
    /// that was parsed from one has an empty version, so wait for it with
    /// `Documents::wait_for_token`.
    pub fn version(&self) -> &VersionVector {
        &self.version
    }
}

impl From<VersionVector> for VersionToken {
    fn from(version: VersionVector) -> Self {
        VersionToken { version, summary: None }
    }
}

impl From<&VersionVector> for VersionToken {
    fn from(version: &VersionVector) -> Self {
        VersionToken::from(version.clone())
    }
}

/// Tokens are equal if their texts are.
impl PartialEq for VersionToken {
    fn eq(&self, other: &Self) -> bool {
        self.summary == other.summary && (self.is_summary() || self.version.heads() == other.version.heads())
    }
}

impl Eq for VersionToken {}

impl fmt::Display for VersionToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(summary) = &self.summary {
            return summary.fmt(f);
        }
        for (n, (replica, seq)) in self.version.heads().iter().enumerate() {
            let comma = if n == 0 { "" } else { "," };
            write!(f, "{comma}{replica}:{seq}")?;
        }
        Ok(())
    }
}

impl FromStr for VersionToken {
    type Err = BadVersionToken;

    fn from_str(s: &str) -> Result<Self, BadVersionToken> {
        if let summary @ Some(_) = Summary::parse(s) {
            return Ok(VersionToken { version: VersionVector::new(), summary });
        }
        let entry = |part: &str| {
            let (replica, seq) = part.split_once(':')?;
            let seq: u64 = seq.parse().ok().filter(|seq| (1..=crdt::Dot::MAX_SEQ).contains(seq))?;
            Some((replica.parse::<ReplicaId>().ok()?, seq))
        };
        let parts = s.split(',').filter(|_| !s.is_empty());
        let entries = parts.map(entry).collect::<Option<Vec<_>>>().ok_or(BadVersionToken)?;
        Ok(VersionToken::from(VersionVector::from_iter(entries)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn version(writers: u128, seq: u64) -> VersionVector {
        (1..=writers).map(|n| (ReplicaId::from_u128(n), seq)).collect()
    }

    #[test]
    fn a_short_token_is_under_a_kibibyte_and_parses() {
        for writers in [0, 1, 16, 17, 10_000] {
            let token = VersionToken::short(version(writers, crdt::Dot::MAX_SEQ));
            assert!(token.to_string().len() < 1024);
            assert_eq!(token.is_summary(), writers > 16);
            assert_eq!(token.to_string().parse(), Ok(token));
        }
        for text in ["sum", "sum.", "sum.1.2", &format!("sum{}", ".1".repeat(32))] {
            assert_eq!(text.parse::<VersionToken>(), Err(BadVersionToken), "{text}");
        }
    }

    #[test]
    fn a_summary_notices_one_missing_event_despite_many_of_another_writer() {
        let token: VersionToken = VersionToken::short(version(1000, 5)).to_string().parse().unwrap();
        assert!(token.is_reached_by(&version(1000, 5)) && token.is_reached_by(&version(1001, 6)));
        let mut behind = version(999, 5);
        behind.advance(ReplicaId::from_u128(1000), 4);
        assert!(!token.is_reached_by(&behind));
        behind.advance(ReplicaId::from_u128(1), 1_000_000);
        assert!(!token.is_reached_by(&behind));
    }

    #[test]
    fn text_that_is_not_a_token_is_refused() {
        let id = ReplicaId::from_u128(7);
        assert_eq!("".parse(), Ok(VersionToken::default()));
        for text in ["x", ",", &format!("{id}"), &format!("{id}:0"), &format!("{id}:-1"), &format!("{id}:1,")]
        {
            assert_eq!(text.parse::<VersionToken>(), Err(BadVersionToken), "{text}");
        }
        assert_eq!(format!("{id}:{}", u64::MAX).parse::<VersionToken>(), Err(BadVersionToken));
    }
}
