//! Access tokens, and the permissions that a connection has been granted.

pub mod belonging;
pub mod identity;
pub(crate) mod link;

use std::fmt;
use std::sync::Arc;

use crdt::sync::{Access, DocId, Interest};
use futures_util::future::BoxFuture;
use futures_util::{StreamExt, TryStreamExt, stream};
use sync_daemon_store::platform;

/// How many documents of one connection the app's backend is asked about at a time.
const QUESTIONS_AT_ONCE: usize = 32;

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

impl AccessToken {
    /// The header and the claims of a JSON Web Token, and its signature. All of any other token may be secret.
    fn signed_parts(&self) -> Option<(&str, Vec<u8>)> {
        let (signed, signature) = self.0.rsplit_once('.')?;
        let signature = data_encoding::BASE64URL_NOPAD.decode(signature.as_bytes()).ok()?;
        (signed.starts_with("ey") && signed.contains('.') && !signature.is_empty())
            .then_some((signed, signature))
    }

    /// The value of an `Authorization` header.
    pub(crate) fn bearer(&self) -> Option<http::HeaderValue> {
        let mut value = http::HeaderValue::try_from(format!("Bearer {self}")).ok()?;
        value.set_sensitive(true);
        Some(value)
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
    /// Whether the tokens that depend on it are no longer valid.
    fn is_withdrawn(&self) -> bool;
}

/// What a client may do with one document. Each level includes those before it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub enum Level {
    /// The client may not even read it.
    #[default]
    None,
    /// The client may receive it, but not change it.
    Read,
    /// The client may change its content.
    Edit,
    /// The client may delete the whole document.
    Delete,
}

/// What a client may do with documents.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Permissions {
    /// The documents that it may read and edit if it knows their names.
    pub access: Access,
    /// The documents whose names it may find out, if it may read them.
    pub list: Interest,
    /// The documents that it may delete, if it may edit them.
    pub delete: Interest,
}

impl Permissions {
    /// Allows reading, editing, listing and deleting every document.
    pub fn everything() -> Self {
        Permissions {
            access: Access::everything(),
            list: Interest::everything(),
            delete: Interest::everything(),
        }
    }

    /// The highest level for a document. The right to delete counts only with the right to write.
    pub fn level(&self, doc: &DocId) -> Level {
        if self.access.writes(doc) {
            if self.delete.includes(&doc.name()) { Level::Delete } else { Level::Edit }
        } else if self.access.reads(doc) {
            Level::Read
        } else {
            Level::None
        }
    }

    /// Adds the documents of `other`, but not its right to connect as a daemon.
    pub fn add(&mut self, other: &Permissions) {
        self.access.read = self.access.read.join(&other.access.read);
        self.access.write = self.access.write.join(&other.access.write);
        self.list = self.list.join(&other.list);
        self.delete = self.delete.join(&other.delete);
    }
}

/// Decides about single documents while a connection lasts. It is withdrawn when one of its answers no longer holds.
pub trait Arbiter: Withdrawable {
    /// Finds out what the client may do with a document, unless it has been granted something there already.
    /// An error is the reason why the client has to connect again.
    fn ask<'a>(&'a self, doc: &'a DocId) -> BoxFuture<'a, Result<(), String>>;

    /// The answer so far.
    fn level(&self, doc: &DocId) -> Level;

    /// Whether the question about a document has got no answer.
    fn has_failed(&self, doc: &DocId) -> bool;

    /// Whether the question about the documents that may be listed has got no answer.
    fn has_failed_to_list(&self) -> bool;
}

/// The permissions of a connection, and what ends them. The default allows nothing.
#[derive(Clone, Debug, Default)]
pub struct Granted {
    permissions: Permissions,
    arbiter: Option<Arc<dyn Arbiter>>,
    /// Whether the client may only read, whatever the arbiter says.
    is_read_only: bool,
    /// The `sub` claim.
    subject: Option<Arc<str>>,
    is_admin: bool,
    reads_metrics: bool,
    exchanges_messages: bool,
    /// Milliseconds since 1970.
    expires_at: Option<u64>,
    depends_on: Vec<Arc<dyn Withdrawable>>,
}

impl Granted {
    /// Permissions for a user, until a time in milliseconds since 1970.
    pub fn new(permissions: Permissions, subject: Option<Arc<str>>, expires_at: Option<u64>) -> Self {
        Granted { permissions, subject, expires_at, ..Granted::default() }
    }

    /// Full rights to every document, without a subject or an expiry.
    pub fn everything() -> Self {
        Granted::new(Permissions::everything(), None, None).with_rights(true, true)
    }

    /// Adds the documents of `other`, and ends when that does at the latest.
    pub fn with_documents_of(mut self, other: &Granted) -> Self {
        self.permissions.add(&other.permissions);
        self.expires_at = self.expires_at.into_iter().chain(other.expires_at).min();
        self
    }

    /// Adds an arbiter, which can raise the level of a document above what the permissions give.
    pub fn with_arbiter(self, arbiter: Arc<dyn Arbiter>) -> Self {
        Granted { arbiter: Some(arbiter), ..self }
    }

    /// Takes away every right to change documents.
    pub fn only_reading(mut self) -> Self {
        let access = &mut self.permissions.access;
        access.read = access.readable();
        access.write = Interest::default();
        Granted { is_read_only: true, ..self }
    }

    /// The permissions that need no [decision](Self::decide).
    pub fn permissions(&self) -> &Permissions {
        &self.permissions
    }

    /// The documents that may be read and edited without a [decision](Self::decide), and whether the holder may be a daemon.
    pub fn access(&self) -> &Access {
        &self.permissions.access
    }

    /// The documents that listings and the change feed may show.
    pub fn listable(&self) -> Interest {
        self.access().readable().meet(&self.permissions.list)
    }

    /// Whether [`decide`](Self::decide) may grant more.
    pub fn has_arbiter(&self) -> bool {
        self.arbiter.is_some()
    }

    /// Asks the app's backend about those of these documents for which it could allow more. A connection that is about
    /// many documents calls this before it looks at the [level](Self::level) of one.
    pub async fn decide<'a>(&self, docs: impl IntoIterator<Item = &'a DocId>) -> Result<(), String> {
        let Some(arbiter) = &self.arbiter else { return Ok(()) };
        let open = docs.into_iter().filter(|doc| !self.access().writes(doc));
        // Permissions belong to a name, whichever document has it.
        let names = Vec::from_iter(open.map(DocId::name));
        let questions = Vec::from_iter(names.iter().map(|doc| arbiter.ask(doc)));
        stream::iter(questions).buffer_unordered(QUESTIONS_AT_ONCE).try_collect().await
    }

    /// Whether the client may not read a document only because the backend has failed to answer. The permissions end as
    /// soon as it does answer.
    pub fn is_undecided(&self, doc: &DocId) -> bool {
        self.arbiter.as_ref().is_some_and(|arbiter| arbiter.has_failed(&doc.name())) && !self.reads(doc)
    }

    /// Whether the client might be allowed to list more, had the backend answered.
    pub(crate) fn is_listing_undecided(&self) -> bool {
        self.arbiter.as_ref().is_some_and(|arbiter| arbiter.has_failed_to_list())
    }

    /// The higher of what the permissions and the arbiter allow; at most `Read` if the grant is read-only.
    pub fn level(&self, doc: &DocId) -> Level {
        let decided = self.arbiter.as_ref().map_or(Level::None, |arbiter| arbiter.level(&doc.name()));
        let level = self.permissions.level(doc).max(decided);
        if self.is_read_only { level.min(Level::Read) } else { level }
    }

    /// Whether the level for the document is at least `Read`.
    pub fn reads(&self, doc: &DocId) -> bool {
        self.level(doc) >= Level::Read
    }

    /// Whether the level for the document is at least `Edit`.
    pub fn writes(&self, doc: &DocId) -> bool {
        self.level(doc) >= Level::Edit
    }

    /// Adds the rights to operate the daemon and to read its metrics.
    pub fn with_rights(self, is_admin: bool, reads_metrics: bool) -> Self {
        Granted { is_admin, reads_metrics, ..self }
    }

    /// Adds the right to send and receive the stateless messages of rooms.
    pub fn with_messages(self, exchanges_messages: bool) -> Self {
        Granted { exchanges_messages, ..self }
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

    /// Whether the holder may act as the backend of the rooms that it may write. An operator is trusted with everything,
    /// and a daemon carries these messages anyway.
    pub fn may_exchange_messages(&self) -> bool {
        self.exchanges_messages || self.is_admin || self.access().daemon
    }

    /// Whether the holder may see the daemon's status, which names documents, peers and clients.
    pub fn may_read_status(&self) -> bool {
        self.is_admin || self.listable().includes_all(&Interest::everything())
    }

    /// Whether it has the right to metrics, or to the status, which includes it.
    pub fn may_read_metrics(&self) -> bool {
        self.reads_metrics || self.may_read_status()
    }

    /// Whether the permissions have ended, because their time is up or they were [withdrawn](Self::is_withdrawn).
    pub fn has_expired(&self) -> bool {
        self.expires_at.is_some_and(|at| at <= platform::wall_clock_ms()) || self.is_withdrawn()
    }

    /// Whether the token or its user has been revoked, its key has been removed, or the app's backend has taken back an
    /// answer. Unlike expiry, this also ends requests that are in progress.
    pub fn is_withdrawn(&self) -> bool {
        self.is_revoked() || self.has_withdrawn_answer()
    }

    /// Whether the only trouble is an answer of the backend that no longer holds. The same credentials may then work again.
    pub fn needs_new_answer(&self) -> bool {
        self.has_withdrawn_answer() && !self.is_revoked()
    }

    fn is_revoked(&self) -> bool {
        self.depends_on.iter().any(|condition| condition.is_withdrawn())
    }

    fn has_withdrawn_answer(&self) -> bool {
        self.arbiter.as_ref().is_some_and(|arbiter| arbiter.is_withdrawn())
    }
}

/// A name for a text that does not reveal it.
pub fn fingerprint(text: &str) -> String {
    let hash = ring::digest::digest(&ring::digest::SHA256, text.as_bytes());
    format!("sha256:{}", data_encoding::HEXLOWER.encode(hash.as_ref()))
}

/// 16 hexadecimal digits of the [`fingerprint`], for names in which a collision would do no harm.
pub fn short_fingerprint(text: &str) -> String {
    fingerprint(text).trim_start_matches("sha256:").chars().take(16).collect()
}
