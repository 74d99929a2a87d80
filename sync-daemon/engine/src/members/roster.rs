//! [`Roster`]: decides which daemons are remembered. It does no I/O.

use crdt::internal::sorted::{SortedMap, SortedSet};

use super::{RetireError, SAVE_EVERY};
use crate::status::MemberStatus;

/// Further daemons link as usual, but are not remembered.
pub(super) const MAX_MEMBERS: usize = 4096;
/// For how long the record of another daemon of the fleet shows that a member is linked there.
const VOUCHED_MS: u64 = 3 * SAVE_EVERY.as_millis() as u64;

#[derive(Debug, Default)]
pub(super) struct Roster {
    members: SortedMap<String, MemberStatus>,
    /// The members that are linked to this daemon itself.
    linked: SortedSet<String>,
    /// The members whose records have to be written or deleted.
    unsaved: SortedSet<String>,
}

impl Roster {
    pub(super) fn statuses(&self) -> Vec<MemberStatus> {
        self.members.values().cloned().collect()
    }

    /// Takes note of the members that are linked now, by their ids. The others are missing from now on.
    pub(super) fn set_linked(&mut self, now: u64, linked: SortedMap<String, MemberStatus>) {
        let before = std::mem::replace(&mut self.linked, linked.keys().cloned().collect());
        for id in before.difference(&self.linked) {
            if let Some(member) = self.members.get_mut(id) {
                member.connected = false;
                member.since_ms = now;
                member.last_seen_ms = now;
                self.unsaved.insert(id.clone());
            }
        }
        for (id, member) in linked {
            let is_same_run = self.members.get(&id).is_some_and(|known| known.replica == member.replica);
            if !is_same_run || !before.contains(&id) {
                self.admit(MemberStatus { connected: true, since_ms: now, last_seen_ms: now, ..member });
            }
        }
    }

    fn admit(&mut self, member: MemberStatus) {
        if !self.members.contains_key(&member.id) {
            if let Some(former) = self.replaced_by(&member) {
                self.forget(&former);
            }
            if self.members.len() >= MAX_MEMBERS {
                return;
            }
        }
        self.unsaved.insert(member.id.clone());
        self.members.insert(member.id.clone(), member);
    }

    /// The missing member that is back with a new disk. A name is not enough, because it defaults to that of the host.
    fn replaced_by(&self, new: &MemberStatus) -> Option<String> {
        let mut missing = self.members.values().filter(|old| !old.connected);
        let is_same_site =
            |old: &MemberStatus| old.user == new.user && (new.user.is_some() || old.address == new.address);
        let old = missing.find(|old| old.name == new.name && is_same_site(old))?;
        Some(old.id.clone())
    }

    pub(super) fn forget(&mut self, id: &str) {
        if self.members.remove(id).is_some() {
            self.unsaved.insert(id.to_owned());
        }
    }

    /// The missing member with this name or id. Without a link of its own, this daemon takes the operator's word for those that
    /// are only `offered` in its mesh.
    pub(super) fn find_missing(
        &self,
        name: &str,
        offered: &[MemberStatus],
    ) -> Result<MemberStatus, RetireError> {
        let remote = offered.iter().filter(|member| !self.members.contains_key(&member.id));
        let known = self.members.values().chain(remote);
        let named = Vec::from_iter(known.filter(|member| member.id == name || member.name == name));
        let missing = Vec::from_iter(named.iter().copied().filter(|member| !member.connected));
        match missing[..] {
            [member] => Ok(member.clone()),
            [] if named.is_empty() => Err(RetireError::Unknown),
            [] => Err(RetireError::Connected),
            _ => Err(RetireError::Ambiguous),
        }
    }

    /// Notes that the linked members are still there.
    pub(super) fn refresh(&mut self, now: u64) {
        for member in self.members.values_mut().filter(|member| self.linked.contains(&member.id)) {
            member.last_seen_ms = now;
            self.unsaved.insert(member.id.clone());
        }
    }

    /// Adopts the stored records, except where this daemon knows better.
    pub(super) fn load(&mut self, now: u64, stored: Vec<MemberStatus>, is_shared: bool) {
        let knows_better = |id: &String| self.linked.contains(id) || self.unsaved.contains(id);
        self.members.retain(|id, _| knows_better(id));
        for mut member in stored.into_iter().filter(|member| !knows_better(&member.id)) {
            member.connected &= is_shared && now.saturating_sub(member.last_seen_ms) < VOUCHED_MS;
            if !member.connected {
                member.since_ms = member.last_seen_ms;
            }
            self.members.insert(member.id.clone(), member);
        }
    }

    /// The records to write, with `None` for those to delete.
    pub(super) fn unsaved(&self) -> Vec<(String, Option<MemberStatus>)> {
        self.unsaved.iter().map(|id| (id.clone(), self.members.get(id).cloned())).collect()
    }

    /// A record that has changed again meanwhile stays unsaved.
    pub(super) fn mark_saved(&mut self, saved: &[(String, Option<MemberStatus>)]) {
        for (id, member) in saved {
            if self.members.get(id) == member.as_ref() {
                self.unsaved.remove(id);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn link(roster: &mut Roster, now: u64, members: &[(&str, &str)]) {
        let mut linked = SortedMap::new();
        for &(id, name) in members {
            let member = MemberStatus { id: id.into(), name: name.into(), ..MemberStatus::default() };
            linked.insert(id.to_owned(), member);
        }
        roster.set_linked(now, linked);
    }

    #[test]
    fn a_new_name_or_a_new_disk_leaves_one_member() {
        for (id, name) in [("1", "store"), ("2", "shop")] {
            let mut roster = Roster::default();
            link(&mut roster, 0, &[("1", "shop")]);
            link(&mut roster, 1, &[]);
            link(&mut roster, 2, &[(id, name)]);
            assert_eq!(roster.statuses().len(), 1);
            assert_eq!(roster.statuses()[0].id, id);
            assert_eq!(roster.statuses()[0].name, name);
        }
    }

    #[test]
    fn a_member_does_not_stand_in_for_its_namesake() {
        let mut roster = Roster::default();
        link(&mut roster, 0, &[("1", "pi"), ("2", "pi")]);
        link(&mut roster, 1, &[]);
        assert!(matches!(roster.find_missing("pi", &[]), Err(RetireError::Ambiguous)));
        link(&mut roster, 2, &[("1", "pi")]);
        assert_eq!(roster.find_missing("pi", &[]).unwrap().id, "2");
    }

    #[test]
    fn only_a_fresh_record_in_a_shared_store_counts_as_a_link() {
        let mut other = Roster::default();
        link(&mut other, 0, &[("1", "shop")]);
        for (now, is_shared, connected) in [(1, true, true), (VOUCHED_MS, true, false), (1, false, false)] {
            let mut roster = Roster::default();
            roster.load(now, other.statuses(), is_shared);
            assert_eq!(roster.statuses()[0].connected, connected);
        }
    }
}
