//! [`Token`]: a version as text, with which a client reads its own writes from any daemon.

use std::fmt;
use std::str::FromStr;

use crdt::{ReplicaId, VersionVector};
use thiserror::Error;

/// A version token: the version of a document as text, for read-your-writes consistency.
///
/// A writer gets one from [`Written::token`](crate::Written::token) and passes it to a reader, which can then
/// wait until its own copy includes that write. It is not an [`AccessToken`](crate::AccessToken), and is also
/// exported as `VersionToken`.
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
#[derive(Clone, Debug, Default)]
pub struct Token(VersionVector);

/// The text is not a valid version [`Token`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, Error)]
#[error("not a write token: expected replica:events,replica:events")]
#[non_exhaustive]
pub struct BadToken;

impl Token {
    /// The version to wait for. The text of a token has only the [heads](VersionVector::heads) of a long
    /// version, and so does a token that was parsed from it.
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

/// Tokens are equal if their texts are.
impl PartialEq for Token {
    fn eq(&self, other: &Self) -> bool {
        self.0.heads() == other.0.heads()
    }
}

impl Eq for Token {}

impl fmt::Display for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (n, (replica, seq)) in self.0.heads().iter().enumerate() {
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
