//! [`Table`]: the members and their links, as a last-writer-wins map. Two tables that have exchanged their entries are equal.

use crdt::internal::sorted::{SortedMap, SortedSet};
use crdt::sync::LinkId;
use serde::Serialize;

use super::entry::{Entries, Links, Member, PARTS};

/// The most rows, including retired ones. Further daemons link as usual, but are not remembered.
pub(super) const MAX_MEMBERS: usize = 4096;
/// The largest row and the largest entry of links, as JSON.
const MAX_MEMBER_BYTES: usize = 8 << 10;
const MAX_LINKS_BYTES: usize = 256 << 10;
/// A digest has one number for about this many entries.
const ENTRIES_PER_BUCKET: usize = 8;
const MAX_BUCKETS: usize = 512;

#[derive(Debug, Default)]
pub(super) struct Table {
    members: SortedMap<String, Slot<Member>>,
    links: SortedMap<(String, u8), Slot<Links>>,
    cursor: u64,
}

#[derive(Debug)]
struct Slot<T> {
    entry: T,
    stamp: Stamp,
}

/// What decides whether a neighbour needs an entry.
#[derive(Clone, Copy, Debug)]
struct Stamp {
    /// The table's cursor once it had the entry.
    cursor: u64,
    /// The link on which the entry has come.
    source: Option<LinkId>,
    key_hash: u32,
    hash: u32,
}

impl Table {
    /// How often the table has changed.
    pub(super) fn cursor(&self) -> u64 {
        self.cursor
    }

    pub(super) fn member(&self, id: &str) -> Option<&Member> {
        self.members.get(id).map(|slot| &slot.entry)
    }

    /// All rows, including retired ones, sorted by their ids.
    pub(super) fn rows(&self) -> impl Iterator<Item = &Member> {
        self.members.values().map(|slot| &slot.entry)
    }

    /// The rows that are not retired.
    pub(super) fn members(&self) -> impl Iterator<Item = &Member> {
        self.rows().filter(|member| !member.is_retired)
    }

    /// All rows of the daemons with this store.
    pub(super) fn rows_of_store<'a>(&'a self, store: &'a str) -> impl Iterator<Item = &'a Member> {
        let onward = self.members.onward(&store.to_owned()).map(|(_, slot)| &slot.entry);
        onward.take_while(move |member| member.id.starts_with(store))
    }

    /// Those of them that are not retired.
    pub(super) fn members_of_store<'a>(&'a self, store: &'a str) -> impl Iterator<Item = &'a Member> {
        self.rows_of_store(store).filter(|member| !member.is_retired)
    }

    pub(super) fn links(&self) -> impl Iterator<Item = &Links> {
        self.links.values().map(|slot| &slot.entry)
    }

    /// The links of the daemons that have their rows now. One that has moved to another row no longer updates the old ones.
    pub(super) fn current_links(&self) -> impl Iterator<Item = &Links> {
        let is_current = |links: &&Links| {
            self.member(&links.id).is_some_and(|row| !row.is_retired && row.daemon.replica == links.from)
        };
        self.links().filter(is_current)
    }

    pub(super) fn links_at(&self, id: &str, part: u8) -> Option<&Links> {
        self.links.get(&(id.to_owned(), part)).map(|slot| &slot.entry)
    }

    /// Replaces a row, whatever the clocks of earlier writers have said.
    pub(super) fn write_member(&mut self, now: u64, member: Member) {
        let serial = next_serial(now, self.member(&member.id).map(|known| known.serial));
        self.merge_member(Member { serial, ..member }, None);
    }

    /// The row stays, so that it outranks the copies that other daemons still have.
    pub(super) fn retire(&mut self, now: u64, member: Member) {
        if !member.is_retired {
            self.write_member(now, Member { is_retired: true, ..member });
        }
    }

    pub(super) fn write_links(&mut self, now: u64, links: Links) {
        let serial = next_serial(now, self.links_at(&links.id, links.part).map(|known| known.serial));
        self.merge_links(Links { serial, ..links }, None);
    }

    pub(super) fn merge(&mut self, members: Vec<Member>, links: Vec<Links>, source: Option<LinkId>) {
        // The rows come first, because links are kept only for a daemon that has one.
        for member in members {
            self.merge_member(member, source);
        }
        for links in links {
            self.merge_links(links, source);
        }
    }

    pub(super) fn merge_member(&mut self, member: Member, source: Option<LinkId>) {
        let known = self.member(&member.id);
        let is_valid = !member.daemon.store.is_empty() && member.id.starts_with(&member.daemon.store);
        if !is_valid || known.is_some_and(|known| *known >= member) {
            return;
        }
        let is_new = known.is_none();
        let Some(stamp) = self.stamp(&member.id, &member, MAX_MEMBER_BYTES, source) else { return };
        if is_new && !self.make_room_for(&member) {
            return;
        }
        self.cursor = stamp.cursor;
        self.members.insert(member.id.clone(), Slot { entry: member, stamp });
    }

    fn merge_links(&mut self, links: Links, source: Option<LinkId>) {
        let is_valid = links.part < PARTS && self.members.contains_key(&links.id);
        if !is_valid || self.links_at(&links.id, links.part).is_some_and(|known| *known >= links) {
            return;
        }
        let key = format!("{}/{}", links.id, links.part);
        let Some(stamp) = self.stamp(&key, &links, MAX_LINKS_BYTES, source) else { return };
        self.cursor = stamp.cursor;
        self.links.insert((links.id.clone(), links.part), Slot { entry: links, stamp });
    }

    /// The stamp for the next change; `None` if the entry is too large.
    fn stamp(
        &self,
        key: &str,
        entry: &impl Serialize,
        limit: usize,
        source: Option<LinkId>,
    ) -> Option<Stamp> {
        let json = serde_json::to_vec(entry).ok().filter(|json| json.len() <= limit)?;
        Some(Stamp { cursor: self.cursor + 1, source, key_hash: hash(key.as_bytes()), hash: hash(&json) })
    }

    /// A full table drops its oldest row that nobody would miss. Returns whether there is room.
    fn make_room_for(&mut self, new: &Member) -> bool {
        if self.members.len() < MAX_MEMBERS {
            return true;
        }
        let is_listed = |member: &Member| !member.is_retired && member.daemon.has_store();
        let spare = self.rows().filter(|member| !is_listed(member)).min_by_key(|member| member.serial);
        // Otherwise two full tables could keep handing each other the rows that they have dropped.
        let spare = spare.filter(|spare| is_listed(new) || spare.serial < new.serial);
        let Some(id) = spare.map(|spare| spare.id.clone()) else { return false };
        self.remove(&id);
        true
    }

    /// Drops a row and its links from this table alone.
    pub(super) fn remove(&mut self, id: &str) {
        self.members.remove(id);
        self.links.retain(|(owner, _), _| owner != id);
    }

    /// Hashes of the entries, by which a new neighbour finds those that differ.
    pub(super) fn digest(&self) -> Vec<u32> {
        let entries = self.members.len() + self.links.len();
        self.digest_of(entries / ENTRIES_PER_BUCKET)
    }

    /// The same with a given length, which is kept within the limits.
    pub(super) fn digest_of(&self, buckets: usize) -> Vec<u32> {
        let buckets = buckets.clamp(1, MAX_BUCKETS);
        let mut digest = vec![0; buckets];
        let of_members = self.members.values().map(|slot| slot.stamp);
        for stamp in of_members.chain(self.links.values().map(|slot| slot.stamp)) {
            digest[stamp.key_hash as usize % buckets] ^= stamp.hash;
        }
        digest
    }

    /// The entries that a table with this digest may lack.
    pub(super) fn differing(&self, digest: &[u32]) -> Entries {
        if digest.is_empty() || digest.len() > MAX_BUCKETS {
            return self.select(|_| true);
        }
        let own = self.digest_of(digest.len());
        self.select(|stamp| {
            let bucket = stamp.key_hash as usize % digest.len();
            own[bucket] != digest[bucket]
        })
    }

    /// The ids of the rows that another table lacks. It has answered the digest `ours` with its own and with these rows.
    pub(super) fn lacked_by(&self, ours: &[u32], theirs: &[u32], answered: &[Member]) -> Vec<String> {
        if ours.is_empty() || ours.len() != theirs.len() {
            return Vec::new();
        }
        let answered = SortedSet::from_iter(answered.iter().map(|member| &member.id));
        let is_lacked = |(id, slot): &(&String, &Slot<Member>)| {
            let bucket = slot.stamp.key_hash as usize % ours.len();
            ours[bucket] != theirs[bucket] && !answered.contains(id)
        };
        self.members.iter().filter(is_lacked).map(|(id, _)| id.clone()).collect()
    }

    /// The entries that have arrived since the table had this cursor, except from the link that asks for them.
    pub(super) fn since(&self, cursor: u64, asker: LinkId) -> Entries {
        self.select(|stamp| stamp.cursor > cursor && stamp.source != Some(asker))
    }

    fn select(&self, is_wanted: impl Fn(&Stamp) -> bool) -> Entries {
        let members = self.members.values().filter(|slot| is_wanted(&slot.stamp));
        let links = self.links.values().filter(|slot| is_wanted(&slot.stamp));
        Entries {
            members: members.map(|slot| slot.entry.clone()).collect(),
            links: links.map(|slot| slot.entry.clone()).collect(),
            last_seen_ms: Vec::new(),
        }
    }
}

/// With the time as its serial, a daemon that has lost its table still outranks its own earlier entries.
fn next_serial(now: u64, known: Option<u64>) -> u64 {
    known.map_or(now, |known| now.max(known.saturating_add(1)))
}

fn hash(bytes: &[u8]) -> u32 {
    let hash = ring::digest::digest(&ring::digest::SHA256, bytes);
    hash.as_ref().first_chunk().copied().map_or(0, u32::from_be_bytes)
}

#[cfg(test)]
mod tests {
    use super::super::entry::Daemon;
    use super::*;

    fn row(number: usize) -> Member {
        let id = format!("{number:016x}");
        Member {
            serial: 1,
            daemon: Daemon { store: id.clone(), ..Daemon::default() },
            id,
            ..Member::default()
        }
    }

    #[test]
    fn a_full_table_drops_only_retired_rows() {
        let mut table = Table::default();
        table.merge((0..=MAX_MEMBERS).map(row).collect(), Vec::new(), None);
        assert!(table.member(&row(MAX_MEMBERS).id).is_none());

        table.retire(2, row(7));
        table.merge_member(row(MAX_MEMBERS), None);
        assert_eq!(table.members().count(), MAX_MEMBERS);
        assert!(table.member(&row(7).id).is_none());
    }

    #[test]
    fn invalid_entries_change_nothing() {
        let mut table = Table::default();
        table.merge_member(row(0), None);
        let mut large = row(1);
        large.daemon.name = "x".repeat(MAX_MEMBER_BYTES);
        let members = vec![Member::default(), Member { id: "other".to_owned(), ..row(2) }, large];
        let links = vec![Links::empty(&row(0).id, PARTS, "from"), Links::empty(&row(3).id, 0, "from")];
        table.merge(members, links, None);
        assert_eq!(table.cursor(), 1);
        for buckets in [0, 1, MAX_BUCKETS + 1] {
            assert_eq!(table.differing(&vec![0; buckets]).members, [row(0)]);
        }
    }
}
