//! Quotas: limits on the documents, bytes, connections and edits of a prefix or a subject.
//!
//! | module | job |
//! |---|---|
//! | [`rules`] | finds the accounts that a document or a subject is charged to, and their limits |
//! | [`ledger`] | keeps the usage of each account, without I/O |
//! | [`keeper`] | shares the ledger among lanes and connections, and logs and counts refusals |
//! | [`allowance`] | charges one connection |
//! | [`mirrored`] | names the documents that may not be changed here at all |
//! | [`reservation`] | holds room for the write of one HTTP request |
//! | [`totals`] | estimates what a fleet has stored for each account, without I/O |

mod allowance;
pub mod keeper;
mod ledger;
mod mirrored;
mod reservation;
mod rules;
pub mod totals;

pub use allowance::Allowance;
pub use keeper::Quotas;
pub use ledger::fleet::Counts;
pub use ledger::{Exceeded, Limit};
pub use mirrored::Mirrored;
pub use reservation::Reservation;

/// Limits for the clients of a daemon. `None` sets no limit; [`u64::MAX`] also lifts one that a wider scope
/// sets for each folder or subject. Other daemons are never limited. The members of a fleet share each limit.
///
/// ```
/// use sync_daemon::{PeerOptions, Quota, QuotaScope};
/// let mut quota = Quota::new(QuotaScope::EachFolder("teams/".into()));
/// quota.documents = Some(10_000);
/// quota.bytes = Some(1 << 30);
/// let mut options = PeerOptions::default();
/// options.quotas.push(quota);
/// ```
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Quota {
    /// Whose usage is limited.
    pub scope: QuotaScope,
    /// The number of documents. Deleted ones do not count.
    pub documents: Option<u64>,
    /// The size of the stored documents, with their history.
    pub bytes: Option<u64>,
    /// The number of open WebSocket connections.
    pub connections: Option<u64>,
    /// The average rate of edits. Connections that exceed it are slowed down.
    pub edits_per_second: Option<u64>,
}

impl Quota {
    /// A quota without any limit.
    pub fn new(scope: QuotaScope) -> Self {
        Quota { scope, documents: None, bytes: None, connections: None, edits_per_second: None }
    }
}

/// Whose usage a [`Quota`] limits.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum QuotaScope {
    /// All documents whose names start with this prefix, together.
    Prefix(String),
    /// Each folder directly below this prefix by itself: for `teams/`, these are `teams/a/`, `teams/b/` and so on.
    EachFolder(String),
    /// The clients whose tokens name this subject. A document counts for the first subject that writes to it.
    Subject(String),
    /// Each subject by itself.
    EachSubject,
}
