//! [`IdUsers`]: the connected peers that use a replica id, as the shell has found them on all daemons.

use std::sync::Arc;

/// A connected peer that writes or is present under a replica id.
///
/// ```
/// let ada = crdt::sync::IdUser::new(Some("ada".into()));
/// assert!(ada.claimed == 0 && !ada.is_responsive && !ada.is_guess);
/// ```
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct IdUser {
    /// The subject of a client, or `None` for the daemon whose id it is.
    pub subject: Option<Arc<str>>,
    /// The last event under the id that the peer says it holds, but cannot deliver itself.
    pub claimed: u64,
    /// Whether the peer has just been heard from. Otherwise its connection may be dead.
    pub is_responsive: bool,
    /// Whether the peer may only have passed on the events under this id.
    pub is_guess: bool,
}

impl IdUser {
    /// A peer that claims no events, and has not been heard from yet.
    pub fn new(subject: Option<Arc<str>>) -> Self {
        IdUser { subject, claimed: 0, is_responsive: false, is_guess: false }
    }
}

/// Who uses a replica id in a document. See [`Node::set_id_users`](crate::Node::set_id_users).
///
/// ```
/// let nobody = crdt::sync::IdUsers::new(Vec::new(), true);
/// assert!(nobody.found.is_empty() && nobody.is_complete);
/// ```
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct IdUsers {
    /// The users that are known.
    pub found: Vec<IdUser>,
    /// Whether all other daemons have had time to name theirs.
    pub is_complete: bool,
}

impl IdUsers {
    /// A value with these fields.
    pub fn new(found: Vec<IdUser>, is_complete: bool) -> Self {
        IdUsers { found, is_complete }
    }
}
