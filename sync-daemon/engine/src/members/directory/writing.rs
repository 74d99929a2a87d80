//! What a daemon writes into the table, which is only what it knows first hand: its own row, its own links, and the rows of
//! the neighbours that cannot speak for themselves. Whenever the table says otherwise, it writes them again.

use crdt::internal::sorted::SortedSet;

use super::placement::Placement;
use super::{Author, Contact, Directory};
use crate::members::entry::{Daemon, Links, Member, PARTS, part_of};

const IS_UNCHECKED: &str = "its access token is missing or limited, or has not been checked yet";
/// A link that adds no path is written only at this age. Most end sooner, as they stand in for a member that is away.
const SETTLES_IN_MS: u64 = 60_000;

impl Directory {
    /// `linked` has the replica ids of this daemon's neighbours.
    pub(super) fn write_what_is_known(&mut self, now: u64, linked: &SortedSet<String>) {
        self.write_own_row(now, linked);
        self.write_rows_of_neighbours(now, linked);
        self.retire_departed(now);
        self.write_own_links(now, linked);
        for contact in self.contacts.values_mut() {
            contact.is_new = false;
        }
    }

    fn placement(&self) -> Placement<'_> {
        Placement { table: &self.table, reached: &self.reached }
    }

    fn write_own_row(&mut self, now: u64, linked: &SortedSet<String>) {
        if self.is_mesh && self.offer.is_none() || self.is_limited() {
            return;
        }
        let id = self.placement().own_id(&self.own, self.own_id.is_none());
        let daemon = self.describe_self(self.table.member(&id));
        // A member knows its user and the other members only once one of them has answered.
        let may_join = self.standing.is_some();
        self.write_row(now, &id, daemon, may_join, linked);
        self.own_id = Some(id);

        // A seed may never dial anybody. With an address that others can dial, it needs no user to recognize itself.
        if self.offer.as_ref().is_some_and(Result::is_ok) {
            for member in self.placement().at_same_address(&self.own) {
                self.table.retire(now, member);
            }
        }
    }

    /// Until this daemon's token has been checked, the verdict from before its start stands.
    fn describe_self(&self, before: Option<&Member>) -> Daemon {
        let mut daemon = self.own.clone();
        let told_user = self.standing.as_ref().and_then(|standing| standing.user.clone());
        daemon.user = told_user.or(daemon.user).or_else(|| before?.daemon.user.clone());

        let was_offering =
            before.is_some_and(|it| it.daemon.offer.is_some() && it.daemon.address == daemon.address);
        let is_checked = self.has_full_rights || self.standing.is_some() || was_offering;
        match self.offer.clone() {
            None => {}
            Some(Err(obstacle)) => daemon.obstacle = Some(obstacle),
            Some(Ok(offer)) if is_checked => daemon.offer = Some(offer),
            Some(Ok(_)) => daemon.obstacle = Some(IS_UNCHECKED.to_owned()),
        }
        // A daemon without a store is not listed, so its address serves only to dial it.
        if !daemon.has_store() && daemon.offer.is_none() {
            daemon.address.clear();
        }
        daemon
    }

    fn write_rows_of_neighbours(&mut self, now: u64, linked: &SortedSet<String>) {
        let expected = self.contacts.values().filter(|contact| contact.author == Author::Nobody);
        let expected = SortedSet::from_iter(expected.map(|contact| contact.daemon.store.as_str()));
        let mut unwritten = Vec::new();
        for contact @ Contact { daemon, author, .. } in self.contacts.values() {
            let is_sibling = self.own.in_fleet && daemon.store == self.own.store;
            let is_left_out = is_sibling || !self.is_mesh && expected.contains(daemon.store.as_str());
            if *author == Author::ThisDaemon && !is_left_out && self.needs_row(contact) {
                unwritten.push(daemon.clone());
            }
        }
        for daemon in unwritten {
            let Some(id) = self.placement().id_of_neighbour(&daemon) else { continue };
            self.write_row(now, &id, daemon, true, linked);
        }
    }

    /// Several daemons may be linked to one that they all describe. Once it has a row, they leave that alone.
    fn needs_row(&self, contact: &Contact) -> bool {
        let daemon = &contact.daemon;
        let rows = self.table.members_of_store(&daemon.store);
        let own_rows = Vec::from_iter(rows.filter(|row| row.daemon.replica == daemon.replica));
        match own_rows[..] {
            // A member whose token has been limited while it runs can no longer withdraw its own offer.
            [row] => contact.is_new && row.daemon.describes_itself() && daemon.has_release(),
            _ => true,
        }
    }

    /// `may_join` says that the daemon's user is known, so that it can replace the member whose disk it succeeds.
    fn write_row(&mut self, now: u64, id: &str, daemon: Daemon, may_join: bool, linked: &SortedSet<String>) {
        let had_joined = self.table.rows_of_store(&daemon.store).any(|member| member.has_joined);
        let mut obsolete = self.placement().duplicates(id, &daemon);
        if may_join && !had_joined {
            // In a mesh, the news of the old daemon's death may still be on its way. A namesake that is running after
            // all gets its row back at once.
            let may_be_dead = |replica: &String| self.is_mesh && !linked.contains(replica);
            obsolete.extend(self.placement().predecessors(&daemon, may_be_dead));
        }
        for member in obsolete {
            self.table.retire(now, member);
        }

        let known = self.table.member(id);
        let serial = known.map_or(0, |known| known.serial);
        let has_joined = had_joined || may_join;
        let member = Member { serial, daemon, id: id.to_owned(), has_joined, is_retired: false };
        if known != Some(&member) {
            self.table.write_member(now, member);
        }
    }

    /// A site that has closed its last link on purpose has left, as after `peers remove`. A trusted member of a
    /// mesh has only chosen other neighbours. If a limited one has done that, its new neighbour writes its row again.
    fn retire_departed(&mut self, now: u64) {
        let parted = std::mem::take(&mut self.parted);
        let rows =
            Vec::from_iter(self.table.members().filter(|it| parted.contains(&it.daemon.replica)).cloned());
        for member in rows {
            self.sightings.part(&member.id);
            if !member.daemon.describes_itself() && !self.is_connected(&member) {
                self.table.retire(now, member);
            }
        }
    }

    /// Each entry goes to every member, so a new link is left out as long as the table has another path to its end.
    fn worth_telling(&self, now: u64, linked: &SortedSet<String>) -> SortedSet<String> {
        let mut told = linked.clone();
        let own_links = self.table.current_links().filter(|links| links.from == self.own.replica);
        let written = SortedSet::from_iter(own_links.flat_map(|links| &links.to));
        for Contact { daemon, since_ms, .. } in self.contacts.values() {
            let is_young = self.is_mesh && now.saturating_sub(*since_ms) < SETTLES_IN_MS;
            if is_young && !written.contains(&daemon.replica) {
                told.remove(&daemon.replica);
            }
        }
        if told.len() < linked.len() {
            let reached = self.reach(&told, &self.leaves());
            told.extend(linked.difference(&reached).cloned());
        }
        told
    }

    fn write_own_links(&mut self, now: u64, linked: &SortedSet<String>) {
        // Members check their quiet links when the table changes. So it changes even if a lost link was never written, as
        // long as it shows another path to the neighbour.
        let mut lost = std::mem::take(&mut self.lost);
        lost.retain(|replica| self.reached.contains(replica) && !linked.contains(replica));
        let Some(id) = &self.own_id else { return };
        let from = &self.own.replica;
        let mut parts = Links::divide(id, from, &self.worth_telling(now, linked), &self.failures);
        for part in 0..PARTS {
            let empty = Links::empty(id, part, from);
            let wanted = parts.remove(&part).unwrap_or_else(|| empty.clone());
            let known = self.table.links_at(id, part).filter(|known| known.from == *from).unwrap_or(&empty);
            let has_lost = lost.iter().any(|replica| part_of(replica) == part);
            if has_lost || (&known.to, &known.failed) != (&wanted.to, &wanted.failed) {
                self.table.write_links(now, wanted);
            }
        }
    }
}
