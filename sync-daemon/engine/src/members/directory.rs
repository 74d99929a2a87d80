//! [`Directory`]: what one daemon knows about the members. It does no I/O.
//!
//! Each daemon [writes](writing) its own links into the table. A member is connected if a path of links leads to it, so nobody
//! has to report the death of a daemon whose neighbours have died with it.

mod placement;
mod report;
#[cfg(test)]
mod tests;
mod writing;

use crdt::internal::sorted::{SortedMap, SortedSet};
use crdt::sync::LinkId;

use super::RetireError;
use super::entry::{Daemon, Entries, Failure, Links, Member, Offered};
use super::offers::{self, Offer};
use super::sightings::Sightings;
use super::table::Table;
use crate::status::MemberStatus;
pub(crate) use report::Report;

/// Who writes the row of a linked daemon.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Author {
    /// It does so itself, as a trusted member of the mesh.
    Itself,
    /// This daemon does, because the other one is limited, has a bare link, or runs without a mesh.
    ThisDaemon,
    /// Nobody does. A configured peer or a paired device has an alarm of its own.
    Nobody,
}

#[derive(Debug)]
struct Contact {
    daemon: Daemon,
    author: Author,
    since_ms: u64,
    /// Whether there has been no refresh since the link came up.
    is_new: bool,
}

/// What a member that this daemon has dialed makes of its access token.
#[derive(Clone, Debug)]
pub(crate) struct Standing {
    /// Whether that member takes this daemon's entries.
    pub(crate) is_trusted: bool,
    pub(crate) user: Option<String>,
}

/// A row as an earlier run has saved it.
#[derive(Debug)]
pub(super) struct Remembered {
    pub(super) member: Member,
    pub(super) last_seen_ms: u64,
    pub(super) is_connected: bool,
    pub(super) is_neighbour: bool,
}

/// After any change, call [`refresh`](Self::refresh) before reading.
#[derive(Debug)]
pub(crate) struct Directory {
    own: Daemon,
    /// The id of this daemon's row, once it has written one.
    own_id: Option<String>,
    /// Whether the table is replicated.
    is_mesh: bool,
    /// Whether this daemon knows by itself that its token lets it be a full member, or needs none.
    has_full_rights: bool,
    /// What this daemon would offer, or why it has nothing to offer. It is `None` until the mesh has started.
    offer: Option<Result<Offered, String>>,
    standing: Option<Standing>,
    table: Table,
    contacts: SortedMap<LinkId, Contact>,
    /// The replica ids of the daemons that are known from a shared store to be running.
    siblings: Vec<String>,
    /// The replica ids of the neighbours that have left on purpose since the last refresh.
    parted: Vec<String>,
    /// The same for the neighbours that have fallen silent.
    lost: Vec<String>,
    failures: Vec<Failure>,
    /// The replica ids to which a path of links leads, including this daemon's own.
    reached: SortedSet<String>,
    sightings: Sightings,
}

impl Directory {
    pub(super) fn new(own: Daemon, is_mesh: bool) -> Self {
        Directory {
            own,
            own_id: None,
            is_mesh,
            has_full_rights: false,
            offer: None,
            standing: None,
            table: Table::default(),
            contacts: SortedMap::new(),
            siblings: Vec::new(),
            parted: Vec::new(),
            lost: Vec::new(),
            failures: Vec::new(),
            reached: SortedSet::new(),
            sightings: Sightings::default(),
        }
    }

    pub(crate) fn set_offer(&mut self, offer: Result<Offered, String>, token_id: Option<String>) {
        self.offer = Some(offer);
        self.own.token_id = token_id;
    }

    /// What this daemon makes of its own token. A seed may dial nobody who would tell it.
    pub(crate) fn set_own_rights(&mut self, are_full: bool, user: Option<String>) {
        self.has_full_rights = are_full;
        self.own.user = user;
    }

    /// Call this before merging the answer that it has come with.
    pub(crate) fn set_standing(&mut self, standing: Standing) {
        // Nobody takes the row that a limited member has written for itself, and it would hide what the others have there.
        if !standing.is_trusted
            && let Some(id) = self.own_id.take()
        {
            self.table.remove(&id);
        }
        self.standing = Some(standing);
    }

    pub(crate) fn set_failures(&mut self, failures: Vec<Failure>) {
        self.failures = failures;
    }

    pub(super) fn set_siblings(&mut self, replicas: Vec<String>) {
        self.siblings = replicas;
    }

    /// Counts a link from now on. Merge the neighbour's entries first, or outdated ones would make dead members look alive.
    pub(super) fn handle_link_up(&mut self, now: u64, link: LinkId, daemon: Daemon, author: Author) {
        // Two daemons may dial each other, and the link that the other has dialed may have come first.
        if author == Author::Nobody && !self.is_mesh && daemon.store != self.own.store {
            let rows = Vec::from_iter(self.table.rows_of_store(&daemon.store).cloned());
            for member in rows {
                self.table.retire(now, member);
            }
        }
        self.contacts.insert(link, Contact { daemon, author, since_ms: now, is_new: true });
    }

    /// `has_parted` says whether either side has ended the link on purpose.
    pub(super) fn handle_link_down(&mut self, now: u64, link: LinkId, has_parted: bool) {
        // However short the link was, its daemon must be missed.
        if self.contacts.get(&link).is_some_and(|contact| contact.is_new) {
            self.refresh(now);
        }
        let Some(contact) = self.contacts.remove(&link) else { return };
        if has_parted {
            self.parted.push(contact.daemon.replica);
        } else if contact.author == Author::Nobody && !self.is_mesh {
            // A configured peer that stops closes its other link a moment later, and must not become a member meanwhile.
            self.contacts.retain(|_, other| other.daemon.replica != contact.daemon.replica);
        }
    }

    /// Takes note that a link is ending because its daemon has stopped answering.
    pub(super) fn handle_silence(&mut self, link: LinkId) {
        if let Some(contact) = self.contacts.get(&link).filter(|_| self.is_mesh) {
            self.lost.push(contact.daemon.replica.clone());
        }
    }

    /// Forgets all links, as this daemon is stopping.
    pub(super) fn disconnect(&mut self, now: u64) {
        self.refresh(now);
        self.contacts.clear();
    }

    /// Takes entries from a trusted neighbour, or from a shared store.
    pub(crate) fn merge(&mut self, now: u64, entries: Entries, source: Option<LinkId>) {
        self.table.merge(entries.members, entries.links, source);
        for (id, last_seen_ms) in entries.last_seen_ms {
            self.sightings.hear(&id, last_seen_ms.min(now), false);
        }
    }

    /// The rows that a neighbour lacks, given both digests and the entries that it has answered with.
    pub(crate) fn lacked_by(&self, ours: &[u32], theirs: &[u32], answered: &Entries) -> Vec<String> {
        self.table.lacked_by(ours, theirs, &answered.members)
    }

    /// Nobody takes the entries of a limited member. A missing member that its neighbours do not know could therefore
    /// never be retired or replaced, and is dropped. The sites that have dialed this daemon are its own business.
    pub(crate) fn drop_unknown(&mut self, now: u64, ids: &[String]) {
        self.refresh(now);
        for id in ids {
            let is_own_site =
                |row: &Member| self.sightings.of(id).is_neighbour && !row.daemon.describes_itself();
            if self.table.member(id).is_some_and(|row| !self.is_connected(row) && !is_own_site(row)) {
                self.table.remove(id);
            }
        }
    }

    /// Takes the offers in a file of release 0.5.0.
    pub(super) fn merge_offers(&mut self, offers: Vec<Offer>) {
        for offer in offers {
            offers::merge(&mut self.table, offer);
        }
    }

    pub(super) fn remember(&mut self, saved: Remembered) {
        self.sightings.hear(&saved.member.id, saved.last_seen_ms, saved.is_neighbour);
        self.table.merge_member(saved.member, None);
    }

    /// Brings the table up to date with what this daemon knows, and finds out which members are connected.
    pub(super) fn refresh(&mut self, now: u64) {
        let linked = self.linked();
        self.reached = self.reach(&linked, &SortedSet::new());
        self.write_what_is_known(now, &linked);

        for member in self.table.members() {
            let replica = &member.daemon.replica;
            self.sightings.observe(now, &member.id, self.reached.contains(replica), linked.contains(replica));
        }
        self.sightings.retain(|id| self.table.member(id).is_some_and(|member| !member.is_retired));
    }

    fn linked(&self) -> SortedSet<String> {
        let contacts = self.contacts.values().map(|contact| &contact.daemon.replica);
        contacts.chain(&self.siblings).cloned().collect()
    }

    /// The replica ids of the members that keep to one link.
    fn leaves(&self) -> SortedSet<&str> {
        let leaves = self.table.members().filter(|member| member.daemon.uplink().is_some());
        leaves.map(|member| member.daemon.replica.as_str()).collect()
    }

    /// The replica ids to which a path leads that passes through no leaf. If this daemon is one, the path starts at its `uplink`.
    pub(crate) fn backbone(&self, uplink: Option<&str>) -> SortedSet<String> {
        let start = uplink.map_or_else(|| self.linked(), |uplink| SortedSet::from([uplink.to_owned()]));
        self.reach(&start, &self.leaves())
    }

    /// Follows the links from this daemon, and stops at the `ends`. What a daemon says about its links counts only if a path
    /// leads to it.
    fn reach(&self, linked: &SortedSet<String>, ends: &SortedSet<&str>) -> SortedSet<String> {
        let mut onward: SortedMap<&str, Vec<&String>> = SortedMap::new();
        for links in self.table.current_links().filter(|links| !ends.contains(links.from.as_str())) {
            onward.entry(&links.from).or_default().extend(&links.to);
        }
        let mut reached = SortedSet::from([self.own.replica.clone()]);
        let mut next = Vec::from_iter(linked);
        while let Some(replica) = next.pop() {
            if reached.insert(replica.clone()) {
                next.extend(onward.remove(replica.as_str()).unwrap_or_default());
            }
        }
        reached
    }

    /// Whether the other members are known not to take this daemon's entries.
    fn is_limited(&self) -> bool {
        self.standing.as_ref().is_some_and(|standing| !standing.is_trusted)
    }

    fn is_connected(&self, member: &Member) -> bool {
        self.reached.contains(&member.daemon.replica)
    }

    /// Retires the member with this name or id, which must not be connected.
    pub(super) fn retire(&mut self, now: u64, name: &str) -> Result<MemberStatus, RetireError> {
        let listed = report::members(self, now);
        let named = Vec::from_iter(listed.iter().filter(|it| it.status.id == name || it.status.name == name));
        let absent = Vec::from_iter(named.iter().filter(|it| !it.status.connected));
        let member = match absent[..] {
            [member] => member,
            [] if named.is_empty() => return Err(RetireError::Unknown),
            [] => return Err(RetireError::Connected),
            _ => return Err(RetireError::Ambiguous),
        };
        // No other member would hear of it. Only a site that has dialed this daemon is its own business.
        let is_own_site =
            member.status.neighbour && !member.rows.iter().any(|row| row.daemon.describes_itself());
        if self.is_limited() && !is_own_site {
            return Err(RetireError::Limited);
        }
        let status = member.status.clone();
        let rows = Vec::from_iter(member.rows.iter().copied().cloned());
        for row in rows {
            self.table.retire(now, row);
        }
        Ok(status)
    }

    /// The members as the status shows them.
    pub(super) fn report(&self, now: u64) -> Report {
        report::of(self, now)
    }

    /// How often the table has changed.
    pub(crate) fn cursor(&self) -> u64 {
        self.table.cursor()
    }

    pub(crate) fn digest(&self) -> Vec<u32> {
        self.table.digest()
    }

    /// A digest that can be compared with that of a neighbour.
    pub(crate) fn digest_like(&self, theirs: &[u32]) -> Vec<u32> {
        self.table.digest_of(theirs.len())
    }

    /// The entries that a neighbour with this digest may lack.
    pub(crate) fn differing(&self, digest: &[u32]) -> Entries {
        self.with_sightings(self.table.differing(digest))
    }

    /// The entries that are news to a neighbour that has had all up to this cursor.
    pub(crate) fn since(&self, cursor: u64, asker: LinkId) -> Entries {
        self.with_sightings(self.table.since(cursor, asker))
    }

    fn with_sightings(&self, mut entries: Entries) -> Entries {
        for member in &entries.members {
            let sighting = self.sightings.of(&member.id);
            if !sighting.is_connected && sighting.since_ms > 0 {
                entries.last_seen_ms.push((member.id.clone(), sighting.since_ms));
            }
        }
        entries
    }

    /// The members that may be dialed, by their addresses, each with the serial of its row.
    pub(crate) fn offering(&self) -> SortedMap<&str, (u64, &Daemon)> {
        let mut members = Vec::from_iter(self.table.members().filter(|member| member.daemon.offer.is_some()));
        // An address may have passed to another member. Of two entries for it, the later one stays in the map.
        members.sort_by_key(|member| (self.is_connected(member), member.serial));
        let mut offering = SortedMap::new();
        for member in members {
            offering.insert(member.daemon.address.as_str(), (member.serial, &member.daemon));
        }
        offering
    }

    /// The members to which a path of links leads, including this daemon.
    pub(crate) fn connected(&self) -> impl Iterator<Item = &Daemon> {
        self.table.members().filter(|member| self.is_connected(member)).map(|member| &member.daemon)
    }

    /// Whether a path of links leads to the daemon with this replica id.
    pub(crate) fn reaches(&self, replica: &str) -> bool {
        self.reached.contains(replica)
    }

    /// Whether the table has more than a daemon on its own needs to remember.
    pub(super) fn is_worth_saving(&self) -> bool {
        let is_other = |member: &Member| member.daemon.store != self.own.store || !member.daemon.in_fleet;
        let own_id = self.own_id.as_ref();
        self.is_mesh || self.table.rows().any(|member| Some(&member.id) != own_id && is_other(member))
    }

    pub(super) fn remembered(&self) -> Vec<Remembered> {
        let remembered = |member: &Member| {
            let sighting = self.sightings.of(&member.id);
            Remembered {
                member: member.clone(),
                last_seen_ms: if sighting.is_connected { 0 } else { sighting.since_ms },
                is_connected: sighting.is_connected,
                is_neighbour: sighting.is_neighbour,
            }
        };
        self.table.rows().map(remembered).collect()
    }

    pub(super) fn links(&self) -> Vec<Links> {
        self.table.links().cloned().collect()
    }
}
