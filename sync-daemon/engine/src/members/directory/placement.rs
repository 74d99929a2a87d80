//! Decides which row belongs to a daemon, and which rows it makes obsolete.
//!
//! A member is a store, so a restart or a new name changes only the content of its row. Daemons that run on one store at
//! the same time, as copies or as a fleet, get a row each.

use crdt::internal::sorted::SortedSet;

use crate::members::entry::{Daemon, Member};
use crate::members::table::Table;

/// How many digits of a replica id tell apart the rows of one store.
const SUFFIX_DIGITS: usize = 6;

/// The id of this daemon's own row. `is_starting` says that it has not had one in this run.
pub(super) fn own_id(table: &Table, reached: &SortedSet<String>, own: &Daemon, is_starting: bool) -> String {
    // A running daemon that finds another name in its row has not been renamed: a copy has taken the row.
    known_id(table, reached, own, is_starting).unwrap_or_else(|| free_id(table, own))
}

/// The id of the row of a neighbour; `None` if the row of another daemon stands for it.
pub(super) fn id_of_neighbour(table: &Table, reached: &SortedSet<String>, daemon: &Daemon) -> Option<String> {
    let is_running = |member: &&Member| !member.is_retired && reached.contains(&member.daemon.replica);
    let mut others = table.rows_of_store(&daemon.store).filter(is_running);
    // A fleet counts as one member, and an outdated daemon does not say whether it is in one. A namesake is most likely
    // this very daemon before a restart, whose link has not timed out yet.
    let stands_for_it = |other: &Member| {
        let is_same = daemon.in_fleet || daemon.is_outdated() || other.daemon.name == daemon.name;
        is_same && other.daemon.replica != daemon.replica
    };
    let has_own_row =
        table.rows_of_store(&daemon.store).any(|row| row.daemon.replica == daemon.replica && !row.is_retired);
    if !has_own_row && others.any(stands_for_it) {
        return None;
    }
    Some(known_id(table, reached, daemon, true).unwrap_or_else(|| free_id(table, daemon)))
}

/// The row that a daemon has already, or had before its start.
fn known_id(
    table: &Table,
    reached: &SortedSet<String>,
    daemon: &Daemon,
    may_be_renamed: bool,
) -> Option<String> {
    let rows = Vec::from_iter(table.rows_of_store(&daemon.store).filter(|member| !member.is_retired));
    let own = rows.iter().find(|member| member.daemon.replica == daemon.replica);
    let vacant = Vec::from_iter(rows.iter().filter(|member| !reached.contains(&member.daemon.replica)));
    let namesake = vacant.iter().find(|member| member.daemon.name == daemon.name);
    // The daemons of a fleet are interchangeable. Among copies, only the name tells which row is whose.
    let takes_any = daemon.in_fleet || may_be_renamed && rows.len() == 1;
    let other = vacant.first().filter(|_| takes_any);
    own.or(namesake.copied()).or(other.copied()).map(|member| member.id.clone())
}

/// An id that no member has. Those of retired rows are used again, so that restarts do not fill the table.
fn free_id(table: &Table, daemon: &Daemon) -> String {
    if table.member(&daemon.store).is_none() {
        return daemon.store.clone();
    }
    if let Some(retired) = table.rows_of_store(&daemon.store).find(|member| member.is_retired) {
        return retired.id.clone();
    }
    let suffix = daemon.replica.get(daemon.replica.len().saturating_sub(SUFFIX_DIGITS)..);
    format!("{}-{}", daemon.store, suffix.unwrap_or_default())
}

/// The other rows of its store that a daemon in the row `id` makes obsolete. Two neighbours may have given it different
/// rows at once, and a fleet may have shrunk.
pub(super) fn duplicates(
    table: &Table,
    reached: &SortedSet<String>,
    id: &str,
    daemon: &Daemon,
) -> Vec<Member> {
    let is_obsolete = |member: &&Member| {
        let replica = &member.daemon.replica;
        *replica == daemon.replica || daemon.in_fleet && !reached.contains(replica)
    };
    let others = table.rows_of_store(&daemon.store).filter(|member| member.id != id && !member.is_retired);
    others.filter(is_obsolete).cloned().collect()
}

/// The members that a daemon with a new disk replaces. A name is not enough, because it defaults to that of the host.
pub(super) fn predecessors(
    table: &Table,
    reached: &SortedSet<String>,
    linked: &SortedSet<String>,
    new: &Daemon,
    is_mesh: bool,
) -> Vec<Member> {
    let is_same_site =
        |old: &Daemon| old.user == new.user && (new.user.is_some() || old.address == new.address);
    let is_namesake = |member: &&Member| {
        let old = &member.daemon;
        old.store != new.store && old.name == new.name && is_same_site(old)
    };
    let namesakes = Vec::from_iter(table.members().filter(is_namesake));
    if !new.has_store() {
        return Vec::new();
    }
    if let Some(missing) = namesakes.iter().find(|member| !reached.contains(&member.daemon.replica)) {
        return vec![Member::clone(missing)];
    }
    // In a mesh, the news of the old daemon's death may still be on its way. A namesake that is running after all gets
    // its row back at once.
    let is_hearsay = |member: &&Member| is_mesh && !linked.contains(&member.daemon.replica);
    namesakes.into_iter().filter(is_hearsay).cloned().collect()
}
