//! [`Placement`]: decides which row belongs to a daemon, and which rows it makes obsolete.
//!
//! A member is a store, so a restart or a new name changes only the content of its row. Daemons that run on one store at
//! the same time, as copies or as a fleet, get a row each.

use crdt::internal::sorted::SortedSet;

use crate::members::entry::{Daemon, Member};
use crate::members::table::Table;

/// How many digits of a replica id tell apart the rows of one store.
const SUFFIX_DIGITS: usize = 6;

pub(super) struct Placement<'a> {
    pub(super) table: &'a Table,
    /// The replica ids of the daemons that are running.
    pub(super) reached: &'a SortedSet<String>,
}

impl Placement<'_> {
    /// The id of this daemon's own row. `is_starting` says that it has not had one in this run.
    pub(super) fn own_id(&self, own: &Daemon, is_starting: bool) -> String {
        // A running daemon that finds another name in its row has not been renamed: a copy has taken the row.
        self.known_id(own, is_starting).unwrap_or_else(|| self.free_id(own))
    }

    /// The id of the row of a neighbour; `None` if the row of another daemon stands for it.
    pub(super) fn id_of_neighbour(&self, daemon: &Daemon) -> Option<String> {
        let rows = Vec::from_iter(self.table.members_of_store(&daemon.store));
        // A fleet counts as one member, and a bare link does not say whether it leads to one. A namesake is most
        // likely this very daemon before a restart, whose link has not timed out yet.
        let stands_for_it = |other: &&Member| {
            let is_same = daemon.in_fleet || !daemon.has_release() || other.daemon.name == daemon.name;
            is_same && self.is_running(other)
        };
        let has_own_row = rows.iter().any(|row| row.daemon.replica == daemon.replica);
        if !has_own_row && rows.iter().any(stands_for_it) {
            return None;
        }
        Some(self.known_id(daemon, true).unwrap_or_else(|| self.free_id(daemon)))
    }

    /// The row that a daemon has already, or had before its start.
    fn known_id(&self, daemon: &Daemon, may_be_renamed: bool) -> Option<String> {
        let rows = Vec::from_iter(self.table.members_of_store(&daemon.store));
        if let Some(own) = rows.iter().find(|member| member.daemon.replica == daemon.replica) {
            return Some(own.id.clone());
        }
        let vacant = Vec::from_iter(rows.iter().filter(|member| !self.is_running(member)));
        if let Some(namesake) = vacant.iter().find(|member| member.daemon.name == daemon.name) {
            return Some(namesake.id.clone());
        }
        // The daemons of a fleet are interchangeable. Among copies, only the name tells which row is whose.
        let takes_any = daemon.in_fleet || may_be_renamed && rows.len() == 1;
        vacant.first().filter(|_| takes_any).map(|member| member.id.clone())
    }

    /// An id that no member has. Those of retired rows are used again, so that restarts do not fill the table.
    fn free_id(&self, daemon: &Daemon) -> String {
        if self.table.member(&daemon.store).is_none() {
            return daemon.store.clone();
        }
        if let Some(retired) = self.table.rows_of_store(&daemon.store).find(|member| member.is_retired) {
            return retired.id.clone();
        }
        let suffix = daemon.replica.get(daemon.replica.len().saturating_sub(SUFFIX_DIGITS)..);
        format!("{}-{}", daemon.store, suffix.unwrap_or_default())
    }

    /// The other rows of its store that a daemon in the row `id` makes obsolete. Two neighbours may have given it
    /// different rows at once, and a fleet may have shrunk.
    pub(super) fn duplicates(&self, id: &str, daemon: &Daemon) -> Vec<Member> {
        let is_obsolete = |member: &&Member| {
            member.daemon.replica == daemon.replica || daemon.in_fleet && !self.is_running(member)
        };
        let others = self.table.members_of_store(&daemon.store).filter(|member| member.id != id);
        others.filter(is_obsolete).cloned().collect()
    }

    /// The member that a daemon with a new disk replaces. A name is not enough, because it defaults to that of the host.
    /// If no such member is missing, these are the ones that `may_be_dead` all the same.
    pub(super) fn predecessors(&self, new: &Daemon, may_be_dead: impl Fn(&String) -> bool) -> Vec<Member> {
        let is_same_site = |member: &&Member| {
            let old = &member.daemon;
            old.user == new.user && (new.user.is_some() || old.address == new.address)
        };
        let candidates = Vec::from_iter(self.namesakes(new).filter(is_same_site));
        if let Some(missing) = candidates.iter().find(|member| !self.is_running(member)) {
            return vec![Member::clone(missing)];
        }
        candidates.into_iter().filter(|member| may_be_dead(&member.daemon.replica)).cloned().collect()
    }

    /// The missing members with another store, but with this daemon's name and address.
    pub(super) fn at_same_address(&self, new: &Daemon) -> Vec<Member> {
        let is_replaced = |old: &&Member| old.daemon.address == new.address && !self.is_running(old);
        self.namesakes(new).filter(is_replaced).cloned().collect()
    }

    /// A daemon without a store is not listed, and so takes nobody's place.
    fn namesakes(&self, new: &Daemon) -> impl Iterator<Item = &Member> {
        self.table.members().filter(move |member| {
            new.has_store() && member.daemon.store != new.store && member.daemon.name == new.name
        })
    }

    fn is_running(&self, member: &Member) -> bool {
        self.reached.contains(&member.daemon.replica)
    }
}
