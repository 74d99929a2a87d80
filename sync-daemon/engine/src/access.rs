//! Access tokens, and the permissions that a connection has been granted.

use std::fmt;
use std::sync::Arc;

use crdt::sync::{Access, Interest};
use sync_daemon_store::platform;

/// An access token. Anyone who has it may do what it allows, so `Debug` does not show it.
///
/// ```
/// use sync_daemon::AccessToken;
/// let token = AccessToken::from("a.b.c");
/// assert_eq!(format!("{token:?} {token}"), "AccessToken(…) a.b.c");
/// ```
#[derive(Clone, PartialEq, Eq)]
pub struct AccessToken(String);

impl From<&str> for AccessToken {
    fn from(text: &str) -> Self {
        AccessToken(text.trim().to_owned())
    }
}

impl fmt::Display for AccessToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl fmt::Debug for AccessToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("AccessToken(…)")
    }
}

/// Something on which a token's validity depends, such as the key that has signed it.
pub trait Withdrawable: fmt::Debug + Send + Sync {
    fn is_withdrawn(&self) -> bool;
}

/// The permissions of a connection, and what ends them. The default allows nothing.
#[derive(Clone, Debug, Default)]
pub struct Granted {
    pub access: Access,
    /// The `sub` claim.
    subject: Option<Arc<str>>,
    is_admin: bool,
    reads_metrics: bool,
    /// Milliseconds since 1970.
    expires_at: Option<u64>,
    depends_on: Vec<Arc<dyn Withdrawable>>,
}

impl Granted {
    /// Access to documents for a user, until a time in milliseconds since 1970.
    pub fn new(access: Access, subject: Option<Arc<str>>, expires_at: Option<u64>) -> Self {
        Granted { access, subject, expires_at, ..Granted::default() }
    }

    pub fn everything() -> Self {
        Granted::new(Access::everything(), None, None).with_rights(true, true)
    }

    /// Adds the rights to operate the daemon and to read its metrics.
    pub fn with_rights(self, is_admin: bool, reads_metrics: bool) -> Self {
        Granted { is_admin, reads_metrics, ..self }
    }

    /// Makes the permissions end when `condition` is withdrawn.
    pub fn depending_on(mut self, condition: impl Withdrawable + 'static) -> Self {
        self.depends_on.push(Arc::new(condition));
        self
    }

    /// The user that the token names.
    pub fn subject(&self) -> Option<&Arc<str>> {
        self.subject.as_ref()
    }

    /// When the token expires, in milliseconds since 1970.
    pub fn expires_at(&self) -> Option<u64> {
        self.expires_at
    }

    /// Whether the holder may operate the daemon: take backups, change peers and revoke tokens.
    pub fn is_admin(&self) -> bool {
        self.is_admin
    }

    /// Whether the holder may see the daemon's status, which names documents, peers and clients.
    pub fn may_read_status(&self) -> bool {
        self.is_admin || self.access.readable().includes_all(&Interest::everything())
    }

    pub fn may_read_metrics(&self) -> bool {
        self.reads_metrics || self.may_read_status()
    }

    /// Whether the token has expired, it or its user has been revoked, or the key that signed it has been removed.
    pub fn has_expired(&self) -> bool {
        self.expires_at.is_some_and(|at| at <= platform::wall_clock_ms())
            || self.depends_on.iter().any(|condition| condition.is_withdrawn())
    }
}

/// A name for a text that does not reveal it.
pub fn fingerprint(text: &str) -> String {
    let hash = ring::digest::digest(&ring::digest::SHA256, text.as_bytes());
    format!("sha256:{}", data_encoding::HEXLOWER.encode(hash.as_ref()))
}
